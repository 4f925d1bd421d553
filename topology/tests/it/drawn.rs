//! Views draw exactly the edges that follow from the relations.

use std::collections::BTreeSet;

use proptest::prelude::*;
use topology::cluster::ClusterWriter;
use topology::model::fact::Container;
use topology::model::image_name::image_name;
use topology::model::workload::Workload;
use topology::view::ViewMembers;
use topology::view::options::{ContainerStateFilter, ViewOptions};
use topology::{Cluster, Endpoint, HostId, NodeId, View, ViewKind};

use crate::fixture::{cluster, relations, write};
use crate::incremental::{event, happen};

/// An edge of a view.
type Drawn = (NodeId, NodeId);

/// The node that stands for an endpoint in a view. `internet` is the node that stands for the Internet at this end of an
/// edge.
fn node_of(cluster: &Cluster, kind: ViewKind, endpoint: &Endpoint, internet: NodeId) -> Option<NodeId> {
    match (kind, endpoint) {
        (_, Endpoint::Internet) => Some(internet),
        (_, Endpoint::Service(service)) => Some(NodeId::Service(service.name.clone())),
        (_, Endpoint::Unknown { network, prefix }) => Some(NodeId::Unknown(*network, *prefix)),
        (ViewKind::Hosts, inside) => inside.peer().cloned().map(NodeId::Host),
        (ViewKind::Processes, Endpoint::Process { peer, process, .. }) => {
            Some(NodeId::Process(peer.clone(), process.id.pid))
        }
        (ViewKind::ProcessesByName, Endpoint::Process { process, .. }) => {
            Some(NodeId::ProcessName(process.name.as_str().into()))
        }
        (ViewKind::Processes | ViewKind::ProcessesByName, _) | (_, Endpoint::Host(_)) => None,
        (_, Endpoint::Process { peer, container: None, .. }) => Some(NodeId::Uncontained(peer.clone())),
        (_, inside) => node_of_container(kind, inside.peer()?, cluster.host(inside.peer()?)?.container_of(inside)?),
    }
}

/// These clusters have no pods and no projects.
fn node_of_container(kind: ViewKind, peer: &HostId, container: &Container) -> Option<NodeId> {
    Some(match kind {
        ViewKind::ContainersByImage => NodeId::ImageName(image_name(&container.image).into()),
        ViewKind::ContainersByHostname => NodeId::Hostname(container.hostname.as_str().into()),
        ViewKind::Workloads => NodeId::Workload(format!("{peer}//{}", Workload::of(container).name).into()),
        ViewKind::Pods | ViewKind::Services => return None,
        _ => NodeId::Container(container.id.clone()),
    })
}

/// The edges that a view must have according to the relations.
fn expected_edges(cluster: &Cluster, kind: ViewKind) -> BTreeSet<Drawn> {
    let edges = cluster.relations();
    let edges = edges.iter().filter_map(|relation| {
        let client = node_of(cluster, kind, &relation.client, NodeId::InternetIn)?;
        Some((client, node_of(cluster, kind, &relation.server, NodeId::InternetOut)?))
    });
    edges.collect()
}

fn drawn(view: &View) -> BTreeSet<Drawn> {
    let targets = |node: &std::sync::Arc<topology::Node>| {
        let source = node.id.clone();
        node.adjacency.clone().into_iter().map(move |target| (source.clone(), target))
    };
    view.nodes().flat_map(targets).collect()
}

/// The nodes of a view that leaves out stopped containers and uncontained processes.
fn shown(cluster: &Cluster, kind: ViewKind) -> BTreeSet<NodeId> {
    let of_host = |entry: &topology::cluster::HostEntry| -> Vec<NodeId> {
        let containers = entry.graph.containers.values().filter(|container| container.state.is_running());
        containers.filter_map(|container| node_of_container(kind, &entry.graph.peer, container)).collect()
    };
    match kind.members() {
        ViewMembers::Containers => cluster.hosts().flat_map(|(_, entry)| of_host(entry)).collect(),
        _ => View::of(cluster, kind, ViewOptions::default()).nodes().map(|node| node.id.clone()).collect(),
    }
}

/// Differences between the edges of all views and the edges that follow from the relations, as text.
pub(crate) fn wrong(cluster: &Cluster) -> Vec<String> {
    let mut wrong = Vec::new();
    for kind in ViewKind::ALL {
        let expected = expected_edges(cluster, kind);
        let drawn = drawn(&View::of(cluster, kind, ViewOptions::default()));
        let name = |(from, to): &Drawn| format!("{from} -> {to}");
        wrong.extend(expected.difference(&drawn).map(|edge| format!("{kind:?}: {} is missing", name(edge))));
        wrong.extend(drawn.difference(&expected).map(|edge| format!("{kind:?}: {} has no relation", name(edge))));
        let strict =
            ViewOptions { stopped: ContainerStateFilter::Running, hide_uncontained: true, ..ViewOptions::default() };
        let filtered = self::drawn(&View::of(cluster, kind, strict));
        let shown = shown(cluster, kind);
        let is_shown = |id: &NodeId| id.is_outside() || shown.contains(id);
        let want: BTreeSet<Drawn> = expected.into_iter().filter(|(from, to)| is_shown(from) && is_shown(to)).collect();
        let differing = want.symmetric_difference(&filtered);
        wrong.extend(differing.map(|edge| format!("{kind:?}, filtered: {} differs", name(edge))));
    }
    wrong
}

/// Many kinds of flows between a host, the other host and unknown addresses. For example, some ports lead to several
/// containers, some servers have no listener, and some clients are masqueraded. `client` is the pid of the connecting
/// process.
fn lines(own: u8, other: u8, client: u32) -> Vec<String> {
    let addresses = [format!("10.0.0.{own}"), format!("10.0.0.{other}"), "172.17.0.1".into(), "172.17.0.3".into()];
    let unknown = ["10.0.0.9", "172.17.0.9", "203.0.113.9", "10.0.0.100"].map(str::to_owned);
    let remotes = || addresses.iter().chain(&unknown);
    let mut lines = Vec::new();
    for remote in remotes() {
        lines.push(format!("flow {client} -> {remote}:80"));
        lines.push(format!("flow {client} -> {remote}:8080 as 10.0.0.{own}"));
        lines.push(format!("flow 40:80 <- {remote}"));
        for server in [31, 32, 33] {
            lines.push(format!("flow {server}:80 <- {remote} via 10.0.0.{own}:8080"));
            lines.push(format!("flow {server}:8080 <- {remote} via 10.0.0.100:80"));
        }
    }
    lines.extend(["one", "two"].map(|name| format!("flow net:{name}:80 <- 10.0.0.{other} via 10.0.0.{own}:8080")));
    lines.extend([format!("flow {client} -> 127.0.0.1:80"), "flow 31:80 <- 127.0.0.1".into()]);
    lines
}

/// A host with its containers and processes. `listening` contains the indexes of the processes that listen. If it
/// contains 6, container `two` publishes a port.
fn things(own: u8, listening: &[usize]) -> String {
    let listen = |number| if listening.contains(&number) { " listen 80" } else { "" };
    let processes = [(20, "curl", ""), (40, "sshd", ""), (30, "wget", " in one"), (31, "nginx", " in one")];
    let processes = processes.into_iter().chain([(32, "worker", " in two"), (33, "worker", " in two")]);
    let processes = (0..).zip(processes).map(|(at, (pid, name, place))| {
        let listen = listen(at);
        format!("process {pid} {name}{place}{listen}\n")
    });
    let processes: String = processes.collect();
    let publish = if listening.contains(&6) { " publish=8080:80" } else { "" };
    format!(
        "host {own} 10.0.0.{own}/24 172.17.0.1/16
        container one 172.17.0.2 image=wget init=30
        container two 172.17.0.3{publish} image=worker init=32
        {processes}"
    )
}

/// Two hosts with a random selection of the flows from [`lines`].
fn two_hosts() -> impl Strategy<Value = String> {
    let host = |own: u8, other: u8| {
        let listening = prop::sample::subsequence((0..7).collect::<Vec<usize>>(), 0..=7);
        // Each host has up to two clients. If several servers see both clients at the same address, it is unknown which
        // client reached which server.
        let both = move |(one, two)| [lines(own, other, one), lines(own, other, two)].concat();
        let clients = (prop::sample::select(vec![20, 30, 32]), prop::sample::select(vec![20, 30, 32]));
        let lines = clients.prop_flat_map(move |clients| prop::sample::subsequence(both(clients), 1..14));
        (listening, lines)
            .prop_map(move |(listening, lines)| format!("{}{}", things(own, &listening), lines.join("\n")))
    };
    (host(1, 2), host(2, 1)).prop_map(|(a, b)| format!("{a}\n{b}"))
}

#[test]
fn ambiguous_edges_are_not_drawn() {
    let balanced = "host 1 10.0.0.1/24
        process 20 curl
        process 21 wget
        flow 20 -> 10.0.0.2:8090
        flow 21 -> TARGET:8090
        host 2 10.0.0.2/24 172.18.0.1/16
        container one 172.18.0.3 init=31
        container two 172.18.0.4 init=32
        container three 172.18.0.5 init=33
        process 31 oned in one
        process 32 twod in two
        process 33 threed in three listen 8090
        flow 31:80 <- 10.0.0.1 via 10.0.0.2:8090
        flow 32:80 <- 10.0.0.1 via 10.0.0.2:8090
        flow 33:8090 <- 10.0.0.1";
    let cases = [
        // columns: address that `wget` connects to, expected edges
        // `wget` uses another service with the same port, without address translation.
        ("172.18.0.5", "curl -> oned, curl -> twod, wget -> threed"),
        // Both clients use the balanced port, and perhaps each of them reached only one of the two servers.
        ("10.0.0.2", ""),
    ];
    for (target, want) in cases {
        let cluster = cluster(&balanced.replace("TARGET", target));
        assert_eq!(wrong(&cluster), Vec::<String>::new(), "{target}\n{}", relations(&cluster));
        let drawn = drawn(&View::of(&cluster, ViewKind::ProcessesByName, ViewOptions::default()));
        let drawn: Vec<String> = drawn.iter().map(|(from, to)| format!("{from} -> {to}")).collect();
        assert_eq!(drawn.join(", "), want, "{target}\n{}", relations(&cluster));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    #[test]
    fn views_match_relations_with_balancing_and_masquerade(text in two_hosts()) {
        let cluster = cluster(&text);
        prop_assert_eq!(wrong(&cluster), Vec::<String>::new(), "{}\n{}", text, relations(&cluster));
        // Apply one host first, so that edges exist before the other host's facts arrive.
        let (a, b) = text.split_at(text.find("\nhost 2").expect("two hosts"));
        for halves in [[a, b], [b, a]] {
            let mut writer = ClusterWriter::default();
            for half in halves {
                write(&mut writer, half);
                drop(writer.cluster());
            }
            prop_assert_eq!(wrong(&writer.cluster()), Vec::<String>::new(), "{}", text);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn views_match_relations_after_any_events(events in prop::collection::vec(event(), 1..20)) {
        let mut writer = ClusterWriter::default();
        events.iter().for_each(|event| happen(&mut writer, event));
        let cluster = writer.cluster();
        prop_assert_eq!(wrong(&cluster), Vec::<String>::new());
    }
}
