/** The parts of a container's details that its summary does not have, in the format of a real peer. */

/** The port of each program. Others use 8080. */
const PORTS = { nginx: 80, redis: 6379, postgres: 5432, kafka: 9092, minio: 9000, mongo: 27017 };

const portOf = (node) => PORTS[node.rank] ?? (node.pseudo ? 443 : 8080);

/** `statsOf` returns the statistics of the edge between two nodes, or `null`. */
export function detailsOf(node, clients, servers, statsOf) {
  const inbound = clients.map((client) => ({
    other: client,
    port: portOf(node),
    stats: statsOf(client, node),
  }));
  const outbound = servers.map((server) => ({
    other: server,
    port: portOf(server),
    stats: statsOf(node, server),
  }));
  // A client's view of an edge is the opposite of the server's view.
  const mirrored = inbound.map(({ stats, ...row }) => ({
    ...row,
    stats: stats && { ...stats, sent: stats.received, received: stats.sent },
  }));
  return {
    tables: node.pseudo ? [] : tablesOf(node),
    ports: node.pseudo ? [] : portsOf(node),
    children: node.pseudo ? [] : [processes(node.label)],
    connections: [
      connections("incoming-connections", "Inbound", mirrored),
      connections("outgoing-connections", "Outbound", outbound),
    ],
  };
}

/** The open ports of a host, and who uses them. */
export function hostConnections() {
  const internet = { id: "in-theinternet", label: "The Internet", labelMinor: "Inbound connections" };
  const stats = { open: 12, sent: 1_400_000, received: 19_000 };
  return {
    ports: [port(22, "sshd"), port(80, "nginx", { published: ["0.0.0.0:8088"] })],
    connections: [
      connections("incoming-connections", "Inbound", [
        { other: internet, port: 80, stats, remote: "198.51.100.7" },
      ]),
    ],
  };
}

function port(number, program, more) {
  return {
    protocol: "tcp",
    port: number,
    addresses: ["0.0.0.0"],
    published: [],
    programs: [program],
    ...more,
  };
}

function portsOf(node) {
  return [
    port(portOf(node), node.rank, node.rank === "nginx" ? { published: ["0.0.0.0:8088"] } : {}),
    port(9100, "metrics", { addresses: ["127.0.0.1"] }),
  ];
}

function tablesOf({ label }) {
  const labels = {
    "com.docker.compose.config-hash": "6f1d2c0e9b7a4f35d8e6c1b2a3948576",
    "com.docker.compose.container-number": "1",
    "com.docker.compose.project": "shop",
    "com.docker.compose.project.working_dir": "/srv/shop",
    "com.docker.compose.service": label,
    "com.docker.compose.version": "2.29.1",
    "org.opencontainers.image.source": `https://git.example.com/shop/${label}`,
  };
  const environment = { DATABASE_PASSWORD: "***", LOG_LEVEL: "info", PATH: "/usr/local/bin:/usr/bin:/bin" };
  const mounts = {
    "/var/lib/data": "volume shop_data",
    "/etc/app/config.yaml": "/srv/shop/config.yaml, read-only",
  };
  return [
    table("docker_mount_", "Mounts", mounts),
    table("docker_label_", "Docker labels", labels),
    table("docker_env_", "Environment variables", environment),
  ];
}

function table(id, label, entries) {
  return {
    id,
    label,
    type: "property-list",
    columns: null,
    rows: Object.entries(entries).map(([name, value]) => ({
      id: `${id}${name}`,
      entries: { label: name, value },
    })),
    truncationCount: 0,
  };
}

function connections(id, label, rows) {
  return {
    id,
    topologyId: "containers",
    label,
    columns: [
      { id: "port", label: "Port", dataType: "number" },
      { id: "count", label: "Count", dataType: "number", defaultSort: true },
      { id: "open", label: "Open now", dataType: "number" },
      { id: "sent", label: "Sent/s", dataType: "filesize" },
      { id: "received", label: "Received/s", dataType: "filesize" },
      { id: "rtt", label: "RTT (ms)", dataType: "number" },
      { id: "retransmits", label: "Retransmits", dataType: "number" },
      { id: "last_seen", label: "Last seen", dataType: "datetime" },
    ],
    connections: rows.map(({ other, port, stats, remote }) => ({
      id: `${id}-${other.id}`,
      nodeId: other.id,
      label: other.label,
      labelMinor: other.labelMinor,
      metadata: Object.entries({
        port,
        remote,
        count: stats?.open,
        open: stats?.open,
        sent: stats?.sent,
        received: stats?.received,
        rtt: 0.18,
        retransmits: 2,
        last_seen: new Date().toISOString(),
      })
        .filter(([, value]) => value !== undefined && value !== null)
        .map(([column, value]) => ({ id: column, value: String(value) })),
    })),
  };
}

function processes(name) {
  const metric = (id, label, format, value) => ({ id, label, format, value, priority: 1, samples: null });
  return {
    topologyId: "processes",
    label: "Processes",
    columns: [
      { id: "pid", label: "PID", dataType: "number" },
      { id: "process_cpu_usage_percent", label: "CPU", dataType: "number", defaultSort: true },
      { id: "process_memory_usage_bytes", label: "Memory", dataType: "number" },
    ],
    nodes: [1, 7, 8, 9, 10, 11, 12].map((pid) => ({
      id: `tokyo;${pid}`,
      label: pid === 1 ? name : `worker-${pid}`,
      shape: "square",
      metadata: [{ id: "pid", label: "PID", value: String(pid), dataType: "number" }],
      metrics: [
        metric("process_cpu_usage_percent", "CPU", "percent", (pid * 7.3) % 19),
        metric("process_memory_usage_bytes", "Memory", "filesize", pid * 3_100_000),
      ],
    })),
  };
}
