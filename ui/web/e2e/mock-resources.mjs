/** Spreads the containers of the mock peer over hosts of different sizes, and gives all of them processes and plausible usage. */
import { hostNode, random } from "./synthetic.mjs";

const MIB = 1024 * 1024;
const SIZES = [8, 16, 4, 32, 8, 2];
const NAMES = ["tokyo", "osaka", "kyoto", "nagoya"];
const DAEMONS = ["dockerd", "containerd", "systemd", "sshd", "scope", "journald", "cron", "chronyd"];

const IDS = {
  host: ["host_cpu_usage_percent", "host_mem_usage_bytes"],
  container: ["docker_cpu_total_usage", "docker_memory_usage"],
  process: ["process_cpu_usage_percent", "process_memory_usage_bytes"],
};

export class MockResources {
  /** Call it before a client connects. */
  constructor(mock, hostCount) {
    this.mock = mock;
    mock.resources = this;
    /** The ids of the hosts whose details were requested. */
    this.requested = new Set();
    this.machines = Array.from({ length: hostCount }, (_, i) => ({
      name: NAMES[i] ?? `host-${i + 1}`,
      cpus: SIZES[i % SIZES.length],
      containers: [],
    }));
    const containers = [...mock.nodes.values()].filter(({ pseudo }) => !pseudo);
    containers.forEach((node, i) => {
      const machine = this.machines[Math.floor((i * hostCount) / containers.length)];
      machine.containers.push(node);
      node.labelMinor = machine.name;
      node.parents = [
        node.parents[0],
        { id: `${machine.name};<host>`, label: machine.name, topologyId: "hosts" },
      ];
    });
    this.machineOf = new Map(this.machines.map((machine) => [machine.name, machine]));
    for (const node of containers) node.metrics = this.metricsOf(node);
    mock.hosts = this.machines.map((machine) => this.hostOf(machine));
  }

  /** Most containers are nearly idle, and a few are busy. */
  metricsOf({ label, labelMinor }) {
    const { cpus, containers } = this.machineOf.get(labelMinor);
    const roll = random([...label].reduce((hash, char) => Math.imul(hash, 31) + char.charCodeAt(0), 0));
    const wave = 1 + 0.25 * Math.sin(this.mock.tick / 3 + 6 * roll());
    const room = Math.min(1, 12 / containers.length);
    const cpu = 0.02 * 1000 ** (roll() ** 2) * wave * Math.sqrt(room);
    return metrics("container", cpus, cpu, 20 * 40 ** roll() * room * Math.sqrt(cpus) * MIB);
  }

  hostOf({ name, cpus, containers }) {
    const sum = (i) => containers.reduce((total, node) => total + node.metrics[i].value, 0);
    const node = hostNode(name);
    node.metadata.push({ id: "host_cpus", label: "CPUs", value: String(cpus), priority: 12.7 });
    node.metrics.unshift(...metrics("host", cpus, Math.min(100, sum(0) + 3), sum(1) + 900 * MIB));
    return node;
  }

  /** The children in the details of a host. The workers of `postgres` share memory, so their sum exceeds that of their container. */
  childrenOf(id) {
    this.requested.add(id);
    const { name, cpus, containers } = this.machineOf.get(id.split(";")[0]);
    let pid = 100;
    const process = (label, parents, cpu, memory) => ({
      id: `${name};${(pid += 1)}`,
      label,
      labelMinor: `${name} (${pid})`,
      metadata: [{ id: "pid", label: "PID", value: String(pid) }],
      parents: [...parents, { id, label: name, topologyId: "hosts" }],
      metrics: metrics("process", cpus, cpu, memory),
    });
    const processes = containers.flatMap(({ id, label, rank, metrics: [cpu, memory] }) =>
      [0.55, 0.25, 0.08, 0.01].map((share) => {
        const bytes = share * memory.value * (rank === "postgres" ? 2 : 1);
        return process(rank, [{ id, label, topologyId: "containers" }], share * cpu.value, bytes);
      }),
    );
    processes.push(...DAEMONS.map((label, i) => process(label, [], 1.2 / 2 ** i, (300 * MIB) / 2 ** i)));
    return [
      { topologyId: "containers", label: "Containers", columns: [], nodes: containers },
      { topologyId: "processes", label: "Processes", columns: [], nodes: processes },
    ];
  }
}

/** A host has 2 GiB for each CPU. */
function metrics(kind, cpus, cpu, memory) {
  const [cpuId, memoryId] = IDS[kind];
  return [
    { id: cpuId, label: "CPU", format: "percent", value: cpu, max: 100, priority: 1 },
    { id: memoryId, label: "Memory", format: "filesize", value: memory, max: cpus * 2048 * MIB, priority: 2 },
  ];
}
