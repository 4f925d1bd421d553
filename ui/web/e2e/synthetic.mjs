/** Nodes for the mock peer, and clusters of any size for `tests/quality.test.ts`. The same seed gives the same nodes. */

const NAMES = ["client", "web", "api", "redis"];
/** Names of projects. If there are more projects, the names get numbers. */
const PROJECTS = [
  "shop",
  "blog",
  "mail",
  "wiki",
  "billing",
  "search",
  "photos",
  "tickets",
  "accounts",
  "maps",
];
/** Known services outside the cluster: label, icon and group. */
const SERVICES_OUTSIDE = [
  ["db.example.net", "database", "Example Cloud"],
  ["Example Storage", "storage", "Example Cloud"],
  ["queue.example.net", "queue", "Example Cloud"],
  ["registry.example.com", "registry", "Example"],
  ["login.example.com", "identity", "Example"],
];

/** Mulberry32, a small pseudo-random number generator. */
function random(seed) {
  let state = seed >>> 0;
  return () => {
    state = (state + 0x6d2b79f5) >>> 0;
    let t = Math.imul(state ^ (state >>> 15), state | 1);
    t ^= t + Math.imul(t ^ (t >>> 7), t | 61);
    return ((t ^ (t >>> 14)) >>> 0) / 2 ** 32;
  };
}

/** A container in the format of the API's node summaries. */
export function container(
  name,
  { image = name, host = "tokyo", adjacency = [], id, state = "Running", project, service } = {},
) {
  const nodeId = id ?? `${hex(name).repeat(8)};<container>`;
  return {
    id: nodeId,
    label: name,
    labelMinor: host,
    rank: image,
    shape: "hexagon",
    adjacency,
    metadata: [
      { id: "docker_image_name", label: "Image name", value: `${image}:latest`, priority: 2 },
      ...(project
        ? [{ id: "compose_project", label: "Compose project", value: project, priority: 3.5 }]
        : []),
      ...(service
        ? [{ id: "compose_service", label: "Compose service", value: service, priority: 3.6 }]
        : []),
      { id: "docker_container_state_human", label: "State", value: state, priority: 4 },
      { id: "docker_container_uptime", label: "Uptime", value: "7384", priority: 5, dataType: "duration" },
    ],
    parents: [
      { id: `${image};<container_image>`, label: image, topologyId: "containers-by-image" },
      { id: `${host};<host>`, label: host, topologyId: "hosts" },
    ],
    metrics: [
      {
        id: "docker_cpu_total_usage",
        label: "CPU",
        format: "percent",
        priority: 1,
        value: 18,
        min: 0,
        max: 100,
      },
    ],
  };
}

/** Four containers in a chain: client → web → api → redis. */
export function chain() {
  const nodes = NAMES.map((name) =>
    container(name, { image: { client: "alpine", web: "nginx", api: "node", redis: "redis" }[name] }),
  );
  nodes.forEach((node, i) => (node.adjacency = nodes[i + 1] ? [nodes[i + 1].id] : []));
  return nodes;
}

/**
 * Generates `count` containers and some things outside the cluster. Most containers belong to projects of 6 to 20 containers. A
 * proxy connects the Internet to the projects, and a monitoring server connects to their exporters.
 */
export function cluster(count, seed = 7) {
  const roll = random(seed);
  const outside = [internet(), ...services()];
  const proxy = container("edge-proxy-1", { image: "traefik", project: "edge", service: "proxy" });
  const monitor = container("edge-monitor-1", { image: "prometheus", project: "edge", service: "monitor" });
  outside[0].adjacency.push(proxy.id);
  const containers = [proxy, monitor];
  const jobs = Math.floor(count * 0.08);
  for (let i = 0; containers.length < count - jobs; i++) {
    const name =
      PROJECTS[i % PROJECTS.length] + (i < PROJECTS.length ? "" : Math.floor(i / PROJECTS.length) + 1);
    const project = makeProject(name, host(Math.floor((i * count) / 600)), roll);
    const room = project.slice(0, count - jobs - containers.length);
    proxy.adjacency.push(room[0].id);
    for (const node of room) if (node.rank === "exporter") monitor.adjacency.push(node.id);
    if (roll() < 0.4) room.at(-1).adjacency.push(outside[1 + (i % SERVICES_OUTSIDE.length)].id);
    containers.push(...room);
  }
  for (let i = 0; i < jobs; i++) containers.push(container(`job-${i + 1}`, { image: "batch" }));
  const used = new Set(containers.flatMap(({ adjacency }) => adjacency));
  return [...outside.filter(({ id, adjacency }) => adjacency.length > 0 || used.has(id)), ...containers];
}

/** The services of a project: image, maximum number of containers, and the services that they connect to. */
const SERVICES = {
  web: ["nginx", 3, ["api"]],
  api: ["node", 3, ["db", "cache", "queue"]],
  db: ["postgres", 1, []],
  cache: ["redis", 1, []],
  worker: ["python", 6, ["db", "queue"]],
  queue: ["rabbitmq", 1, []],
  exporter: ["exporter", 1, ["db"]],
  cron: ["alpine", 1, []],
  backup: ["restic", 1, ["db"]],
  admin: ["adminer", 1, ["db"]],
};

function makeProject(project, on, roll) {
  const made = {};
  for (const [service, [image, most]] of Object.entries(SERVICES)) {
    // Every project has the first three services. Some have no others.
    if (Object.keys(made).length >= 3 && roll() < 0.3) continue;
    const replicas = 1 + Math.floor(roll() * most);
    made[service] = Array.from({ length: replicas }, (_, i) =>
      container(`${project}-${service}-${i + 1}`, { image, host: on, project, service }),
    );
  }
  for (const [service, nodes] of Object.entries(made)) {
    const targets = SERVICES[service][2].flatMap((other) => made[other] ?? []);
    for (const node of nodes) node.adjacency.push(...targets.map(({ id }) => id));
  }
  return Object.values(made).flat();
}

function internet() {
  return {
    id: "in-theinternet",
    label: "The Internet",
    labelMinor: "Inbound connections",
    rank: "in-theinternet",
    shape: "cloud",
    pseudo: true,
    adjacency: [],
  };
}

function services() {
  return SERVICES_OUTSIDE.map(([label, icon, group]) => ({
    id: `service-${label}`,
    label,
    labelMinor: group,
    rank: label,
    shape: "cloud",
    icon,
    pseudo: true,
    adjacency: [],
  }));
}

export function hostNode(name) {
  return {
    id: `${name};<host>`,
    label: name,
    labelMinor: "example.net",
    rank: "example.net",
    shape: "circle",
    metadata: [
      { id: "kernel_version", label: "Kernel version", value: "6.12.9", priority: 1 },
      { id: "uptime", label: "Uptime", value: "345600", priority: 2, dataType: "duration" },
    ],
    adjacency: [],
  };
}

const host = (i) => ["tokyo", "osaka", "kyoto", "nagoya"][i % 4];

/** A hash of `name` with eight hexadecimal digits. */
function hex(name) {
  let value = 0x811c9dc5;
  for (const char of name) value = Math.imul(value ^ char.codePointAt(0), 0x01000193);
  return (value >>> 0).toString(16).padStart(8, "0");
}
