//! Checks that the edges and problems after small changes equal those of a resolution from scratch. Most facts are random. They have few
//! different ids, addresses and ports, so most of them concern each other.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use diagnosis::diagnose;
use proptest::prelude::*;
use proptest::sample::select;
use topology::cluster::ClusterWriter;
use topology::model::fact::{
    Container, ContainerHealth, ContainerState, Direction, Fact, Flow, FlowKey, FlowOwner, Host, InterfaceAddress,
    Listener, ListenerKey, Member, Namespace, Port, Process, Protocol, RemoteName, Symptom, SymptomEndpoint,
    SymptomKind, UnixListener, WatchOffer,
};
use topology::model::graph::FactChange;
use topology::model::services::{RulePattern, ServiceRule};
use topology::model::workload::labels;
use topology::{Cluster, ClusterId, ContainerId, FactKey, HostId, HostLiveness, Netns, ProcessId, Timestamp};

use crate::fixture;
use crate::incremental::{afresh, facts_of};

const HOSTS: u8 = 3;

/// The namespace 0 is that of the host. Each other one belongs to the container with the same number.
const NAMESPACES: u8 = 4;

/// The first process of a container has the container's number.
const PROCESSES: u8 = 10;

const PORTS: &[u16] = &[80, 8080];
const INSIDE: &[[u8; 4]] = &[[172, 17, 0, 2], [172, 17, 0, 3], [10, 0, 9, 1], [10, 0, 9, 2], [10, 0, 9, 3]];
const OF_HOSTS: &[[u8; 4]] = &[[10, 0, 0, 0], [10, 0, 0, 1], [10, 0, 0, 2]];
const OTHER: &[[u8; 4]] = &[[127, 0, 0, 1], [172, 17, 0, 1], [10, 0, 0, 99], [203, 0, 113, 1]];

const ALL_INTERFACES: &[[u8; 4]] = &[[0; 4]];

/// The shares of IPv6 addresses, UDP sockets and containers in pods in one test case. A case that mixed them evenly would have few
/// facts that concern each other.
#[derive(Clone, Copy, Debug)]
struct Mix {
    ipv6: f64,
    udp: f64,
    pods: f64,
}

fn mix() -> impl Strategy<Value = Mix> {
    prop::array::uniform3(select(&[0.0, 0.0, 0.5, 1.0][..])).prop_map(|[ipv6, udp, pods]| Mix { ipv6, udp, pods })
}

/// An IPv6 address with the same role. The addresses of one /24 network get the same /64 network.
fn ipv6([a, b, c, d]: [u8; 4]) -> IpAddr {
    IpAddr::V6(match a {
        0 => Ipv6Addr::UNSPECIFIED,
        127 => Ipv6Addr::LOCALHOST,
        203 => Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, d.into()),
        _ => Ipv6Addr::new(0xfd00, a.into(), b.into(), c.into(), 0, 0, 1, d.into()),
    })
}

fn address(mix: Mix, of: &'static [[u8; 4]]) -> impl Strategy<Value = IpAddr> {
    (select(of), prop::bool::weighted(mix.ipv6))
        .prop_map(|(address, is_ipv6)| if is_ipv6 { ipv6(address) } else { address.into() })
}

fn any_address(mix: Mix) -> impl Strategy<Value = IpAddr> {
    prop_oneof![address(mix, INSIDE), address(mix, OF_HOSTS), address(mix, OTHER)]
}

fn protocol(mix: Mix) -> impl Strategy<Value = Protocol> {
    prop::bool::weighted(mix.udp).prop_map(|is_udp| if is_udp { Protocol::Udp } else { Protocol::Tcp })
}

fn interface(name: &str, address: IpAddr) -> InterfaceAddress {
    InterfaceAddress::new(name, address, if address.is_ipv4() { 24 } else { 64 })
}

fn seldom<T: std::fmt::Debug>(value: impl Strategy<Value = T>) -> impl Strategy<Value = Option<T>> {
    prop::option::weighted(0.15, value)
}

fn container_id(number: u8) -> ContainerId {
    ContainerId::new(&format!("c{number}")).expect("an id")
}

fn process_id(number: u8) -> ProcessId {
    ProcessId { pid: number.into(), start: 1 }
}

fn netns_of(process: u8) -> Netns {
    Netns((process % NAMESPACES).into())
}

fn host_at(addresses: impl IntoIterator<Item = IpAddr>) -> Fact {
    let mut networks =
        vec![InterfaceAddress::new("docker0", [172, 17, 0, 1].into(), 16), interface("docker0", ipv6([172, 17, 0, 1]))];
    networks.extend(addresses.into_iter().map(|address| interface("eth0", address)));
    Fact::Host(Host { netns: Some(Netns(0)), networks, ..Host::default() })
}

fn host(mix: Mix) -> impl Strategy<Value = Fact> {
    prop::collection::vec(address(mix, OF_HOSTS), 0..3).prop_map(host_at)
}

/// The labels of a container in one of two pods.
fn pod_labels() -> impl Strategy<Value = Vec<(&'static str, &'static str)>> {
    (select(&["a", "b"][..]), select(&[labels::POD_SANDBOX, (labels::POD_CONTAINER, "app")][..])).prop_map(
        |(pod, role)| vec![(labels::POD_NAMESPACE, "shop"), (labels::POD_NAME, pod), (labels::POD_UID, pod), role],
    )
}

fn container(mix: Mix) -> impl Strategy<Value = Fact> {
    let published = prop::option::of(address(mix, ALL_INTERFACES).prop_map(|address| SocketAddr::new(address, 8080)));
    let port =
        (protocol(mix), published).prop_map(|(protocol, published)| Port { container_port: 80, protocol, published });
    let labels = (prop::bool::weighted(mix.pods), pod_labels()).prop_map(|(is_in_pod, labels)| {
        labels.into_iter().filter(|_| is_in_pod).map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    });
    (1..NAMESPACES, address(mix, INSIDE), port, any::<bool>(), labels, seldom(Just(ContainerState::Exited(0))))
        .prop_map(|(number, address, port, has_pid, labels, ended)| {
            Fact::Container(Container {
                networks: [("bridge".into(), vec![address])].into(),
                ports: vec![port],
                state: ended.unwrap_or(ContainerState::Running),
                init_pid: has_pid.then_some(number.into()),
                labels,
                ..Container::new(container_id(number))
            })
        })
}

fn process(mix: Mix) -> impl Strategy<Value = Fact> {
    (0..PROCESSES, 0..PROCESSES, seldom(address(mix, INSIDE)), seldom(0..NAMESPACES)).prop_map(
        |(number, parent, proxy_to, shared)| {
            let proxy =
                |to| format!("-proto tcp -host-ip 0.0.0.0 -host-port 8080 -container-ip {to} -container-port 80");
            Fact::Process(Process {
                name: if proxy_to.is_some() { "docker-proxy" } else { "app" }.into(),
                command_line: proxy_to.map_or_default(proxy),
                parent: parent.into(),
                container: (number % NAMESPACES > 0).then(|| container_id(number % NAMESPACES)),
                netns: Some(netns_of(shared.unwrap_or(number))),
                ..Process::new(process_id(number))
            })
        },
    )
}

fn listener(mix: Mix) -> impl Strategy<Value = Fact> {
    (0..PROCESSES, protocol(mix), address(mix, ALL_INTERFACES), select(PORTS)).prop_map(
        |(owner, protocol, address, port)| {
            let key = ListenerKey { netns: netns_of(owner), protocol, address, port };
            Fact::Listener(Listener { key, v6_only: false, owners: vec![process_id(owner)] })
        },
    )
}

fn flow(mix: Mix) -> impl Strategy<Value = Fact> {
    let key = (
        0..PROCESSES + NAMESPACES,
        select(&[Direction::Incoming, Direction::Outgoing][..]),
        protocol(mix),
        any_address(mix),
        select(PORTS),
    );
    let translated = || prop_oneof![6 => address(mix, OF_HOSTS), 1 => any_address(mix)];
    let via = prop::option::of((translated(), select(PORTS)));
    (key, via, seldom(translated()), seldom(Just(())), seldom(any_address(mix)), any::<u32>()).prop_map(
        |((number, direction, protocol, remote, port), via, masquerade, has_left, forwarded_to, serial)| {
            let netns = netns_of(number);
            let owner =
                if number < PROCESSES { FlowOwner::Process(process_id(number)) } else { FlowOwner::Netns(netns) };
            let owner = forwarded_to.map_or(owner, FlowOwner::Forwarded);
            let key = FlowKey { owner, direction, protocol, remote, port };
            let via = via.map(SocketAddr::from);
            let remote_has_left = has_left.is_some();
            Fact::Flow(Flow { via, masquerade, remote_has_left, ..Flow::new(key, serial, netns, Timestamp(10)) })
        },
    )
}

fn namespace(mix: Mix) -> impl Strategy<Value = Fact> {
    (1..NAMESPACES, select(&["eth0", "lo"][..]), prop_oneof![3 => address(mix, INSIDE), 1 => any_address(mix)])
        .prop_map(|(number, name, address)| {
            Fact::Namespace(Namespace { netns: netns_of(number), networks: vec![interface(name, address)] })
        })
}

fn remote_name(mix: Mix) -> impl Strategy<Value = Fact> {
    (address(mix, OTHER), select(&["a.example.com", "b.example.com"][..])).prop_map(|(address, name)| {
        Fact::RemoteName(RemoteName { address, names: vec![name.into()], receivers: Vec::new(), reverse: None })
    })
}

fn member(cluster: &str) -> Fact {
    let cluster = ClusterId::new(cluster).expect("an id");
    Fact::Member(Member { cluster, node: String::new(), offer: WatchOffer::Standby, stale_since: None })
}

fn unix_socket() -> impl Strategy<Value = Fact> {
    (0..PROCESSES, 0..2_u8, any::<bool>()).prop_map(|(number, socket, is_listener)| {
        let address = ipv6([100, 0, 0, socket]);
        if is_listener {
            return Fact::UnixListener(UnixListener {
                address,
                path: "/run/app.sock".into(),
                owner: process_id(number),
            });
        }
        let owner = FlowOwner::Process(process_id(number));
        let key = FlowKey { owner, direction: Direction::Outgoing, protocol: Protocol::Unix, remote: address, port: 0 };
        Fact::Flow(Flow::new(key, number.into(), netns_of(number), Timestamp(10)))
    })
}

fn fact(mix: Mix) -> impl Strategy<Value = Fact> {
    prop_oneof![2 => container(mix), 6 => process(mix), 3 => listener(mix), 16 => flow(mix), 1 => namespace(mix), 1 => remote_name(mix), 1 => host(mix), 1 => unix_socket()]
}

#[derive(Clone, Debug)]
enum Change {
    Put(Box<Fact>),
    /// Removes the fact with this number, modulo the number of facts.
    Remove(usize),
    /// A container gets another start time and keeps its addresses.
    Restart(u8, Timestamp),
    /// The connections of the flow with this number close, or open again.
    Toggle(usize),
    Liveness(HostLiveness),
    /// The host is forgotten, and returns with the same facts.
    Forget,
    /// The container with this number gets a symptom.
    Symptom(u8, SymptomKind),
}

fn change(mix: Mix) -> impl Strategy<Value = Change> {
    prop_oneof![
        1 => select(vec![HostLiveness::Live, HostLiveness::Gone { since: Timestamp(1) }]).prop_map(Change::Liveness),
        1 => Just(Change::Forget),
        1 => select(&["one", "two"][..]).prop_map(|cluster| Change::Put(Box::new(member(cluster)))),
        10 => fact(mix).prop_map(|fact| Change::Put(Box::new(fact))),
        2 => (1..NAMESPACES, select(vec![SymptomKind::Unhealthy, SymptomKind::Paused])).prop_map(|(number, kind)| Change::Symptom(number, kind)),
        2 => any::<usize>().prop_map(Change::Toggle),
        6 => any::<usize>().prop_map(Change::Remove),
        2 => (1..NAMESPACES, 0..20_u64).prop_map(|(number, at)| Change::Restart(number, Timestamp(at))),
    ]
}

fn host_id(number: u8) -> HostId {
    HostId::new(&format!("host-{number}")).expect("an id")
}

/// Each host begins with its own addresses, and with a rule that makes each DNS name a service.
fn initial_facts(number: u8) -> [Fact; 2] {
    let rule = ServiceRule { pattern: RulePattern::Suffix("example.com".into()), name: None, icon: None, group: None };
    [host_at([[10, 0, 0, number].into(), ipv6([10, 0, 0, number])]), Fact::Services(vec![rule])]
}

fn fact_change(cluster: &Cluster, host: &HostId, change: Change) -> Option<FactChange> {
    let graph = &cluster.host(host)?.graph;
    match change {
        Change::Liveness(_) | Change::Forget => None,
        Change::Put(fact) => Some(FactChange::Put(fact)),
        Change::Remove(number) => {
            let mut keys: Vec<FactKey> = graph.flows.values().map(|flow| FactKey::Flow(flow.key)).collect();
            keys.extend(graph.containers.keys().cloned().map(FactKey::Container));
            keys.extend(graph.processes.keys().copied().map(FactKey::Process));
            keys.extend(graph.listeners.keys().copied().map(FactKey::Listener));
            keys.extend(graph.namespaces.keys().copied().map(FactKey::Namespace));
            keys.extend(graph.unix_listeners.keys().copied().map(FactKey::UnixListener));
            keys.extend(graph.members.keys().cloned().map(FactKey::Member));
            keys.extend(graph.names.keys().copied().map(FactKey::RemoteName));
            keys.extend(graph.symptoms.keys().copied().map(FactKey::Symptom));
            Some(FactChange::Remove(keys.swap_remove(number.checked_rem(keys.len())?)))
        }
        Change::Toggle(number) => {
            let flow = graph.flows.values().nth(number.checked_rem(graph.flows.len())?)?;
            Some(FactChange::put(Fact::Flow(Flow { open: !flow.open, ..flow.clone() })))
        }
        Change::Symptom(number, kind) => {
            let subject = SymptomEndpoint::of_container(graph, graph.containers.get(&container_id(number))?);
            let serial = number.into();
            let since = Timestamp(5);
            Some(FactChange::put(Fact::Symptom(Symptom {
                serial,
                subject,
                kind,
                since,
                is_in_use: true,
                is_outage: false,
                is_early: false,
                quiet_since: None,
                servers: Vec::new(),
            })))
        }
        Change::Restart(number, at) => {
            let container = Container::clone(graph.containers.get(&container_id(number))?);
            Some(FactChange::put(Fact::Container(Container { started_at: Some(at), ..container })))
        }
    }
}

/// The number of a host, and a fact or a change of this host.
type OnHost<T> = (u8, T);

/// The first facts, and then the steps.
fn history(mix: Mix) -> impl Strategy<Value = (Vec<OnHost<Fact>>, Vec<Vec<OnHost<Change>>>)> {
    let first_fact = fact(mix).prop_filter("no host", |fact| !matches!(fact, Fact::Host(_)));
    let step = prop::collection::vec((0..HOSTS, change(mix)), 1..5);
    (prop::collection::vec((0..HOSTS, first_fact), 0..300), prop::collection::vec(step, 1..40))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn the_edges_after_small_changes_equal_those_of_a_resolution_from_scratch(
        (first_facts, steps) in mix().prop_flat_map(history),
    ) {
        let mut writer = ClusterWriter::default();
        for (host, fact) in (0..HOSTS).flat_map(|host| initial_facts(host).map(|fact| (host, fact))).chain(first_facts) {
            writer.apply(&host_id(host), [FactChange::put(fact)]);
        }
        let mut cluster = writer.cluster();
        for step in steps {
            for (host, change) in step {
                if let Change::Liveness(life) = change {
                    writer.set_life(&host_id(host), life);
                }
                if let (Change::Forget, Some(entry)) = (&change, cluster.host(&host_id(host))) {
                    writer.forget(&host_id(host));
                    writer.apply(&host_id(host), facts_of(&entry.graph).map(FactChange::put));
                }
                writer.apply(&host_id(host), fact_change(&cluster, &host_id(host), change));
            }
            cluster = writer.cluster();
            let afresh = afresh(&cluster);
            for ((peer, entry), (_, scratch)) in cluster.hosts().zip(afresh.hosts()) {
                let difference = entry.edges.values().zip(scratch.edges.values()).find(|(a, b)| a != b);
                prop_assert!(entry.edges == scratch.edges, "edges of {}: {:#?}", peer, difference);
            }
            prop_assert!(cluster.relations() == afresh.relations(), "relations");
            prop_assert_eq!(diagnose(&cluster), diagnose(&afresh));
        }
    }
}

/// Random facts seldom form these clusters, in which an edge depends on a distant fact.
const DISTANT_DEPENDENCIES: [&str; 11] = [
    // A host forwards connections to a server on a third host.
    "host a 10.0.0.1/24 \n process 10 app \n flow 10 -> 10.0.0.2:30080
    host b 10.0.0.2/24 \n flow fwd:10.0.0.3:80 <- 10.0.0.1 via 10.0.0.2:30080
    host c 10.0.0.3/24 \n process 30 db listen 80",
    // Two hosts have separate networks with the same range, as long as both have the address of the client.
    "host a 10.0.0.1/24 \n container app 10.9.0.2 init=10 \n process 10 app in app \n namespace app 10.9.0.2/24 \n flow 10 -> 10.9.0.3:80
    host b 10.0.0.2/24 \n container twin 10.9.0.2 \n container db 10.9.0.3",
    // The same, if the client appears at a masquerade address.
    "host a 10.0.0.1/24 \n container db 10.9.0.2 init=20 \n process 20 db in db listen 80 \n namespace db 10.9.0.2/24 \n flow 20:80 <- 10.9.0.7
    host b 10.0.0.2/24 \n container twin 10.9.0.2 \n process 30 app \n flow 30 -> 10.9.0.2:80 as 10.9.0.7",
    // A container of the server's host has the address of the client.
    "host a 10.0.0.1/24 \n process 10 app \n flow 10 -> 10.0.0.2:80
    host b 10.0.0.2/24 \n container twin 10.0.0.1 \n process 20 master listen 80 \n process 21 worker \n flow 21:80 <- 10.0.0.1",
    // The loopback interface of a container has the address of another one.
    "host a 10.0.0.1/24 \n container other 10.1.0.9 init=5 \n process 5 idle in other \n container app 10.1.0.2 init=10 \n process 10 app in app
    process 11 db in app listen 80 \n namespace app 10.1.0.9/32@lo \n flow 10 -> 10.1.0.9:80",
    // A worker confirms a marked flow only if it descends from the listener.
    "host a 10.0.0.1/24 \n process 10 app \n flow 10 -> 10.0.0.2:80 remote left
    host b 10.0.0.2/24 \n process 20 master listen 80 \n process 21 pool parent 20 \n process 22 worker parent 21 \n flow 22:80 <- 10.0.0.1",
    // A newer flow explains the report of the server.
    "host a 10.0.0.1/24 \n process 10 old \n process 11 new \n flow 10 -> 10.0.0.2:80 remote left \n flow 11 -> 10.0.0.2:80
    host b 10.0.0.2/24 \n process 20 db listen 80 \n flow 20:80 <- 10.0.0.1",
    // The flow of a docker-proxy leads to the server in the container.
    "host a 10.0.0.1/24 \n container web 172.17.0.2 init=20 publish=8080:80 \n process 20 init in web \n process 21 nginx in web listen 80
    process 50 docker-proxy listen 8080 \n flow 50:8080 <- 203.0.113.1",
    // Only the address translation shows where a port leads. The flow of the server has lost its process.
    "host a 10.0.0.1/24 \n process 10 app \n flow 10 -> 10.0.0.2:30080
    host b 10.0.0.2/24 \n container db 10.1.0.2 init=20 \n process 20 init in db \n process 21 db in db listen 80
    flow net:db:80 <- 10.0.0.9 via 10.0.0.2:30080",
    // The address of the server is in a namespace without a container, and the host accepts the connections.
    "host a 10.0.0.1/24 \n process 10 app \n flow 10 -> 10.0.0.9:80
    host b 10.0.0.2/24 \n namespace inner 10.0.0.9/24 \n process 20 proxy \n flow 20:80 <- 10.0.0.1",
    // The container of a client has no process with a flow.
    "host a 10.0.0.1/24 \n container app 10.1.0.2 init=10 \n process 10 app in app \n flow net:app -> 10.0.0.2:80
    host b 10.0.0.2/24 \n process 20 db listen 80 \n flow 20:80 <- 10.1.0.2",
];

#[test]
fn the_edges_follow_each_single_fact_that_is_removed_changed_or_restored() {
    for text in DISTANT_DEPENDENCIES {
        let mut writer = ClusterWriter::default();
        fixture::write(&mut writer, text);
        for (host, entry) in writer.cluster().hosts() {
            for fact in facts_of(&entry.graph) {
                let mut changes = vec![FactChange::Remove(fact.key())];
                if let Fact::Container(container) = &fact {
                    let versions = [
                        Container { name: "renamed".into(), ..container.clone() },
                        Container { init_pid: None, ..container.clone() },
                        Container { network_mode: "host".into(), ..container.clone() },
                    ];
                    changes.extend(versions.map(Fact::Container).map(FactChange::put));
                }
                for change in changes.into_iter().flat_map(|change| [change, FactChange::put(fact.clone())]) {
                    writer.apply(host, [change.clone()]);
                    let cluster = writer.cluster();
                    let edges =
                        |cluster: &Cluster| Vec::from_iter(cluster.hosts().map(|(_, entry)| entry.edges.clone()));
                    assert_eq!(edges(&cluster), edges(&afresh(&cluster)), "{text}\nafter {change:?}");
                }
            }
        }
    }
}

#[test]
fn the_health_and_the_counters_of_a_container_change_no_edge() {
    for text in DISTANT_DEPENDENCIES {
        let mut writer = ClusterWriter::default();
        fixture::write(&mut writer, text);
        let before = writer.cluster();
        for (host, entry) in before.hosts() {
            for container in entry.graph.containers.values() {
                let health = Some(ContainerHealth::Unhealthy);
                let changed = Container { health, restart_count: 1, ..Container::clone(container) };
                writer.apply(host, [FactChange::put(Fact::Container(changed))]);
            }
        }
        for ((_, old), (_, new)) in before.hosts().zip(writer.cluster().hosts()) {
            assert!(new.edges.is_shared_with(&old.edges), "{text}");
        }
    }
}
