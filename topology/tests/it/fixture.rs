//! Clusters written as text, and views rendered as text.
//!
//! ```text
//! host a 10.0.0.1/24                       the following lines are facts of host a
//! container web 172.17.0.2 image=nginx:1.27 publish=8080:80 state=exited
//! container db 172.17.0.3 started=later    it started after all flows
//! container c1 name=web compose=shop/web   its id follows from `c1`; it has the labels of a Compose service
//! container s1 10.1.0.2 pod=shop/web-0 sandbox=yes cluster=one    of a pod, whose UID is its name
//! process 20 nginx in web listen 80        listens on every address of its namespace
//! process 30 curl                          in no container
//! process 31 sh parent 30
//! flow 30 -> 172.17.0.2:80                 outgoing
//! flow 20:80 <- 172.17.0.1                 incoming
//! flow net:web -> 172.17.0.9:80            the process is unknown, the namespace is known
//! flow 30 -> 172.17.0.2:80 via 10.0.0.1:8080 as 172.17.0.1      `via`: the client connected to this address
//!                                                               `as`: the server sees the client at this address
//! flow fwd:10.0.0.3:80 <- 10.0.0.1 via 10.0.0.2:30080           forwarded to a server on another host
//! flow 30 -> 10.0.0.2:80 remote left                            it has the mark `remote_has_left`
//! process 40 dns at inner listen udp/53    in a namespace without a container; a `flow` line writes `53/udp`
//! process 50 docker-proxy args -proto,tcp  commas stand for spaces
//! namespace web 172.17.0.2/16              addresses of a namespace, with or without a container
//! namespace dns 10.0.0.53/24@eth0,macvlan  the interface, and `macvlan` or `default` (it has the default route)
//! name 203.0.113.9 a.example.com,b.example.com reverse=c.example.com
//! name 203.0.113.9 a.example.com@web       only a DNS answer to the namespace of `web` has this name
//! service .example.com Example             a DNS suffix or a network, and the service's name
//! ```
//!
//! Flow number n of a host has 10·n open connections.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use topology::cluster::ClusterWriter;
use topology::cluster::resolve::Relation;
use topology::describe::summary::Summary;
use topology::model::fact::{
    Container, ContainerState, Direction, Fact, Flow, FlowKey, FlowOwner, Host, InterfaceAddress, Listener,
    ListenerKey, Namespace, PodOwner, Port, Process, Protocol, RemoteName,
};
use topology::model::graph::FactChange;
use topology::model::metrics::{FlowMetrics, MetricBlock};
use topology::model::services::{RulePattern, ServiceRule};
use topology::{
    Cluster, ClusterId, ContainerId, Endpoint, HostId, Netns, ProcessId, Timestamp, View, ViewKind, ViewOptions,
};

/// The time at which everything is rendered.
pub(crate) const NOW: Timestamp = Timestamp(1_800_000_000_000);

const ROOT: Netns = Netns(1);

struct Scribe {
    peer: HostId,
    changes: Vec<FactChange>,
    netns: BTreeMap<String, Netns>,
    processes: BTreeMap<u32, Process>,
    rules: Vec<ServiceRule>,
    serial: u32,
}

/// The cluster that a text describes.
pub(crate) fn cluster(text: &str) -> Cluster {
    let mut writer = ClusterWriter::default();
    write(&mut writer, text);
    writer.cluster()
}

/// Adds the facts of a text to a cluster.
pub(crate) fn write(writer: &mut ClusterWriter, text: &str) {
    let mut scribe: Option<Scribe> = None;
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let words: Vec<&str> = line.split_whitespace().collect();
        if words[0] == "host" {
            flush(writer, scribe.take());
            scribe = Some(Scribe::new(&words[1..]));
        } else {
            let scribe = scribe.as_mut().expect("the first line is a host");
            match words[0] {
                "container" => scribe.container(&words[1..]),
                "process" => scribe.process(&words[1..]),
                "flow" => scribe.flow(&words[1..]),
                "namespace" => scribe.namespace(&words[1..]),
                "name" => scribe.name(&words[1..]),
                "service" => scribe.service(&words[1..]),
                other => panic!("unknown keyword {other} in {line:?}"),
            }
        }
    }
    flush(writer, scribe);
}

fn flush(writer: &mut ClusterWriter, scribe: Option<Scribe>) {
    if let Some(scribe) = scribe {
        let serials: Vec<u32> = (1..=scribe.serial).collect();
        let open = serials.iter().map(|serial| 10 * serial).collect();
        let metrics = MetricBlock::Flows(FlowMetrics { at: NOW, serials, open, ..FlowMetrics::default() });
        let rules = Fact::Services(scribe.rules);
        writer.apply(&scribe.peer, scribe.changes.into_iter().chain([FactChange::put(rules)]));
        writer.add_metrics(&scribe.peer, [metrics]);
    }
}

/// The id of a container, by host and name.
pub(crate) fn container_id(host: &str, name: &str) -> ContainerId {
    let hex: String = format!("{host}/{name}").bytes().map(|byte| format!("{byte:02x}")).collect();
    ContainerId::new(&format!("{hex:0<64}")).expect("hexadecimal digits")
}

/// The peer on a host.
pub(crate) fn peer(host: &str) -> HostId {
    HostId::new(&format!("peer-{host}")).expect("printable")
}

fn network(text: &str) -> InterfaceAddress {
    let (text, interface) = text.split_once('@').unwrap_or((text, "eth0"));
    let (ip, prefix) = text.split_once('/').expect("address/prefix");
    let (interface, property) = interface.split_once(',').unwrap_or((interface, ""));
    InterfaceAddress {
        has_default_route: property == "default",
        is_subinterface: property == "macvlan",
        ..InterfaceAddress::new(interface, address(ip), prefix.parse().expect("bits"))
    }
}

/// Splits a port such as `udp/53` or `53/udp` into protocol and port. Without a protocol, it is a TCP port.
fn protocol(text: &str) -> (Protocol, &str) {
    let udp = text.strip_suffix("/udp").or_else(|| text.strip_prefix("udp/"));
    udp.map_or((Protocol::Tcp, text), |rest| (Protocol::Udp, rest))
}

fn address(text: &str) -> IpAddr {
    text.parse().unwrap_or_else(|_| panic!("not an address: {text}"))
}

impl Scribe {
    fn new(words: &[&str]) -> Self {
        let host = Host {
            name: words[0].into(),
            netns: Some(ROOT),
            memory_bytes: 1 << 30,
            booted_at: Timestamp(NOW.0 - 3_600_000),
            networks: words[1..].iter().map(|text| network(text)).collect(),
            ..Host::default()
        };
        Self {
            peer: peer(words[0]),
            changes: vec![FactChange::put(Fact::Host(host))],
            netns: BTreeMap::from([("host".to_owned(), ROOT)]),
            processes: BTreeMap::new(),
            rules: Vec::new(),
            serial: 0,
        }
    }

    fn host(&self) -> &str {
        self.peer.as_str().trim_start_matches("peer-")
    }

    fn container(&mut self, words: &[&str]) {
        let name = words[0];
        let mut container = Container::new(container_id(self.host(), name));
        container.name = name.into();
        container.hostname = name.into();
        container.image = "busybox:1.36".into();
        container.network_mode = "bridge".into();
        let netns = Netns(100 + self.netns.len() as u64);
        self.netns.insert(name.into(), netns);
        for word in &words[1..] {
            match word.split_once('=') {
                None => container.networks.entry("bridge".into()).or_default().push(address(word)),
                Some(("image", image)) => container.image = image.into(),
                Some(("hostname", name)) => container.hostname = name.into(),
                Some(("init", pid)) => container.init_pid = Some(pid.parse().expect("a pid")),
                Some(("started", "before")) => container.started_at = Some(Timestamp(1)),
                Some(("started", "later")) => container.started_at = Some(Timestamp(NOW.0 + 1000)),
                Some(("label", label)) => drop(container.labels.insert(label.into(), "system".into())),
                Some(("name", name)) => container.name = name.into(),
                Some(("compose", name)) => {
                    let labels = ["project", "service"].map(|label| format!("com.docker.compose.{label}"));
                    container.labels.extend(labels.into_iter().zip(name.split('/').map(str::to_owned)));
                }
                Some(("pod", pod)) => {
                    let (namespace, pod) = pod.split_once('/').expect("namespace/pod");
                    let names =
                        [("pod.namespace", namespace), ("pod.name", pod), ("pod.uid", pod), ("container.name", name)];
                    container
                        .labels
                        .extend(names.map(|(label, value)| (format!("io.kubernetes.{label}"), value.to_owned())));
                }
                Some(("sandbox", _)) => {
                    container.labels.insert("io.kubernetes.docker.type".into(), "podsandbox".into());
                }
                Some(("cluster", id)) => {
                    container.owner =
                        Some(PodOwner { cluster: ClusterId::new(id).expect("an id"), workload: None }.into());
                }
                Some(("state", "exited")) => container.state = ContainerState::Exited(1),
                Some(("state", "paused")) => container.state = ContainerState::Paused,
                Some(("runtime", runtime)) => container.runtime = runtime.into(),
                Some(("publish", ports)) => container.ports.push(published(ports)),
                Some(("network", "host")) => {
                    container.network_mode = "host".into();
                    self.netns.insert(name.into(), ROOT);
                }
                Some(("network", other)) => {
                    container.network_mode = format!("container:{other}");
                    self.netns.insert(name.into(), self.netns[other]);
                }
                Some(other) => panic!("unknown option {other:?}"),
            }
        }
        self.changes.push(FactChange::put(Fact::Container(container)));
    }

    fn process(&mut self, words: &[&str]) {
        let pid: u32 = words[0].parse().expect("a pid");
        let mut process = Process::new(ProcessId { pid, start: u64::from(pid) });
        process.name = words[1].into();
        process.netns = Some(ROOT);
        let mut rest = words[2..].iter();
        while let Some(word) = rest.next() {
            let value = rest.next().expect("each option has a value");
            match *word {
                "in" => {
                    process.container = Some(container_id(self.host(), value));
                    process.netns = Some(self.netns[*value]);
                }
                "at" => process.netns = Some(self.namespace_of(value)),
                "parent" => process.parent = value.parse().expect("a pid"),
                "args" => process.command_line = value.replace(',', " "),
                "listen" => self.listener(process.netns.expect("set above"), process.id, value),
                other => panic!("unknown option {other}"),
            }
        }
        self.processes.insert(pid, process.clone());
        self.changes.push(FactChange::put(Fact::Process(process)));
    }

    fn listener(&mut self, netns: Netns, owner: ProcessId, at: &str) {
        let (protocol, at) = protocol(at);
        let at = at.parse().unwrap_or_else(|_| SocketAddr::from((Ipv4Addr::UNSPECIFIED, at.parse().expect("a port"))));
        let key = ListenerKey { netns, protocol, address: at.ip(), port: at.port() };
        self.changes.push(FactChange::put(Fact::Listener(Listener { key, v6_only: false, owners: vec![owner] })));
    }

    fn flow(&mut self, words: &[&str]) {
        let (protocol, direction, owner, remote, port) = match words {
            [owner, "->", to, ..] => {
                let (protocol, to) = protocol(to);
                let to: SocketAddr = to.parse().unwrap_or_else(|_| panic!("not address:port: {to}"));
                (protocol, Direction::Outgoing, *owner, to.ip(), to.port())
            }
            [owner, "<-", from, ..] => {
                let (protocol, owner) = protocol(owner);
                let (owner, port) = owner.rsplit_once(':').expect("owner:port");
                (protocol, Direction::Incoming, owner, address(from), port.parse().expect("a port"))
            }
            other => panic!("not a flow: {other:?}"),
        };
        let (owner, netns) = match owner.strip_prefix("net:") {
            Some(name) => (FlowOwner::Netns(self.netns[name]), self.netns[name]),
            None if let Some(server) = owner.strip_prefix("fwd:") => (FlowOwner::Forwarded(address(server)), ROOT),
            None => {
                let process = &self.processes[&owner.parse().expect("a pid")];
                (FlowOwner::Process(process.id), process.netns.expect("every process in these texts has a namespace"))
            }
        };
        self.serial += 1;
        let key = FlowKey { owner, direction, protocol, remote, port };
        let mut flow = Flow::new(key, self.serial, netns, NOW);
        for pair in words[3..].chunks(2) {
            match *pair {
                ["via", named] => flow.via = Some(named.parse().expect("address:port")),
                ["remote", "left"] => flow.remote_has_left = true,
                ["as", seen] => flow.masquerade = Some(address(seen)),
                ref other => panic!("unknown option {other:?}"),
            }
        }
        self.changes.push(FactChange::put(Fact::Flow(flow)));
    }

    /// The namespace with this name. Creates it if it does not exist.
    fn namespace_of(&mut self, name: &str) -> Netns {
        let next = Netns(100 + self.netns.len() as u64);
        *self.netns.entry(name.into()).or_insert(next)
    }

    fn namespace(&mut self, words: &[&str]) {
        let netns = self.namespace_of(words[0]);
        let networks = words[1..].iter().map(|text| network(text)).collect();
        self.changes.push(FactChange::put(Fact::Namespace(Namespace { netns, networks })));
    }

    fn name(&mut self, words: &[&str]) {
        let reverse = words.iter().find_map(|word| word.strip_prefix("reverse=")).map(str::to_owned);
        let asked = words[1..].iter().filter(|word| !word.contains('='));
        let mut names = Vec::new();
        let mut receivers = Vec::new();
        for name in asked.flat_map(|names| names.split(',')) {
            let (name, receiver) = name.split_once('@').map_or((name, None), |(name, of)| (name, Some(self.netns[of])));
            names.push(name.to_owned());
            receivers.extend(receiver.map(|netns| [netns].into()));
        }
        let fact = RemoteName { address: address(words[0]), names, receivers, reverse };
        self.changes.push(FactChange::put(Fact::RemoteName(fact)));
    }

    fn service(&mut self, words: &[&str]) {
        let pattern = match words[0].split_once('/') {
            Some((net, prefix)) => RulePattern::Net { address: address(net), prefix: prefix.parse().expect("bits") },
            None => RulePattern::Suffix(words[0].trim_start_matches('.').into()),
        };
        let name = words.get(1).map(|&name| name.to_owned());
        self.rules.push(ServiceRule { pattern, name, icon: None, group: None });
    }
}

/// `[ADDRESS:]HOST_PORT:CONTAINER_PORT`.
fn published(ports: &str) -> Port {
    let (outside, inside) = ports.rsplit_once(':').expect("host port:container port");
    let outside =
        outside.parse().unwrap_or_else(|_| SocketAddr::from((Ipv4Addr::UNSPECIFIED, outside.parse().expect("a port"))));
    Port { container_port: inside.parse().expect("a port"), protocol: Protocol::Tcp, published: Some(outside) }
}

/// A view with the options of a query, one node per line: `label (minor) shape -> label, label`. An `s` after the shape
/// means that the node is drawn as a stack.
pub(crate) fn draw(cluster: &Cluster, kind: ViewKind, query: &str) -> String {
    let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
    let query = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    let view = View::of(cluster, kind, ViewOptions::from_query(kind, &query));
    let summaries: BTreeMap<_, _> =
        view.nodes().map(|node| (node.id.clone(), Summary::of(node, cluster, NOW))).collect();
    let mut lines: Vec<String> = summaries.values().map(|summary| line(summary, &summaries)).collect();
    lines.sort();
    lines.join("\n")
}

fn line(summary: &Summary, all: &BTreeMap<topology::NodeId, Summary>) -> String {
    let name = |summary: &Summary| match summary.label_minor.as_str() {
        "" => summary.label.clone(),
        minor => format!("{} ({minor})", summary.label),
    };
    let stack = if summary.stack { "s" } else { "" };
    let targets: Vec<String> = summary.adjacency.iter().map(|id| name(&all[id])).collect();
    let arrow = if targets.is_empty() { String::new() } else { format!(" -> {}", targets.join(", ")) };
    format!("{} {}{stack}{arrow}", name(summary), summary.shape)
}

/// All relations, one per line: `CONTAINER/PROCESS@HOST -> PROCESS@HOST tcp 80 at ADDRESS [a1|b1|b2]`. The brackets
/// have three parts: the flows of the client's end and of the server's end that belong only to this relation, and then the
/// flows of both ends that also belong to other relations. `a1` is the flow with serial 1 of host a. A line ends with
/// `confirmed` if both ends report the relation.
pub(crate) fn relations(cluster: &Cluster) -> String {
    let lines: Vec<String> = cluster.relations().iter().map(relation).collect();
    lines.join("\n")
}

fn relation(relation: &Relation) -> String {
    let Relation { client, server, protocol, port, remote, .. } = relation;
    let [client, server] = [client, server].map(endpoint);
    let together = [&*relation.shared_client_flows, &*relation.shared_server_flows].concat();
    let flows = [&relation.client_flows, &relation.server_flows, &together].map(|flows| {
        let names =
            flows.iter().map(|flow| format!("{}{}", flow.peer.as_str().trim_start_matches("peer-"), flow.serial));
        names.collect::<Vec<_>>().join(" ")
    });
    let confirmed = if relation.is_confirmed() { " confirmed" } else { "" };
    format!("{client} -> {server} {} {port} at {remote} [{}]{confirmed}", protocol.as_str(), flows.join("|"))
}

fn endpoint(endpoint: &Endpoint) -> String {
    let host = |peer: &HostId| peer.as_str().trim_start_matches("peer-").to_owned();
    match endpoint {
        Endpoint::Process { peer, process, container } => {
            let container = container.iter().map(|container| format!("{}/", container.name())).collect::<String>();
            format!("{container}{}@{}", process.name, host(peer))
        }
        Endpoint::Container { peer, container } => format!("{}@{}", container.name(), host(peer)),
        Endpoint::Host(peer) => format!("@{}", host(peer)),
        Endpoint::Service(service) => format!("service {}", service.name),
        Endpoint::Unknown { network, prefix } => format!("unknown {network}/{prefix}"),
        Endpoint::Internet => "Internet".into(),
    }
}
