/** The answers of the mock peer to `api/sharing` and `api/unwatched`. Both are empty until `fill` is called. */

export class MockSharing {
  constructor(mock) {
    this.mock = mock;
    this.groups = { networks: [], volumes: [], namespaces: [], omitted: 0 };
    this.unwatched = { total: 0, machines: [], command: "sudo scope launch 192.0.2.7" };
  }

  /** Gives each project a network, a volume and a host name. One more network has all containers. */
  fill() {
    const containers = [...this.mock.nodes.values()].filter(({ pseudo }) => !pseudo);
    const valueOf = (node, id) => node.metadata.find((row) => row.id === id)?.value ?? "";
    const projects = new Map();
    for (const node of containers) {
      const project = valueOf(node, "compose_project");
      if (!projects.get(project)?.push(node)) projects.set(project, [node]);
    }
    const jobs = projects.get("") ?? [];
    projects.delete("");
    this.groups.networks.push({ ...group("monitoring", containers), host: "" });
    for (const [project, nodes] of projects) {
      const of = (...services) => nodes.filter((node) => services.includes(valueOf(node, "compose_service")));
      this.groups.networks.push(group(`${project}_default`, nodes));
      this.groups.volumes.push(
        group(`${project}_uploads`, of("api", "worker"), of("web", "backup"), "/uploads"),
      );
      for (const node of of("web")) node.metadata.push(servedAt(`https://${project}.example.org`));
    }
    if (projects.has("edge") && jobs.length > 0) {
      const [, monitor] = projects.get("edge");
      this.groups.namespaces.push(group(monitor.label, [monitor, jobs[0]]));
    }
    this.unwatched.machines = [
      machine("192.0.2.20", "nas.lan", { serves: [445, 2049] }),
      machine("192.0.2.21", "", { serves: [5432], uses: [443] }),
      machine("192.0.2.130", "laptop.lan", { uses: [22, 443] }),
      machine("192.0.2.200", "printer.lan", { serves: [631] }),
    ];
    this.unwatched.total = this.unwatched.machines.length;
  }
}

/** The row of a container with its addresses at a proxy. */
function servedAt(value) {
  return { id: "proxy_urls", label: "Served at", value, priority: 1, dataType: "urls" };
}

function group(name, nodes, readers = [], detail = "") {
  const member = ({ id, label }) => ({ id, label, detail });
  const members = [...nodes.map(member), ...readers.map((node) => ({ ...member(node), readOnly: true }))];
  return { id: name, name, host: nodes[0]?.labelMinor ?? "", members };
}

function machine(address, name, ports) {
  return { address, name, network: "192.0.2.0/24", hosts: ["tokyo"], serves: [], uses: [], ...ports };
}
