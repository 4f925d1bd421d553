//! Checks that the edges after small changes equal those of a resolution from scratch. The facts are random. They have few
//! different ids, addresses and ports, so most of them concern each other.

use std::net::{IpAddr, SocketAddr};

use proptest::prelude::*;
use proptest::sample::select;
use topology::cluster::ClusterWriter;
use topology::model::fact::{
    Container, Direction, Fact, Flow, FlowKey, FlowOwner, Host, InterfaceAddress, Listener, ListenerKey, Namespace,
    Port, Process, Protocol, RemoteName,
};
use topology::model::graph::FactChange;
use topology::model::services::{RulePattern, ServiceRule};
use topology::{Cluster, ContainerId, FactKey, HostId, HostLiveness, Netns, ProcessId, Timestamp};

use crate::incremental::afresh;

const HOSTS: u8 = 3;

/// The namespace 0 is that of the host. Each other one belongs to the container with the same number.
const NAMESPACES: u8 = 4;

/// The first process of a container has the container's number.
const PROCESSES: u8 = 10;

const PORTS: &[u16] = &[80, 8080];
const INSIDE: &[[u8; 4]] = &[[172, 17, 0, 2], [172, 17, 0, 3], [10, 0, 9, 1], [10, 0, 9, 2], [10, 0, 9, 3]];
const OF_HOSTS: &[[u8; 4]] = &[[10, 0, 0, 0], [10, 0, 0, 1], [10, 0, 0, 2]];
const OTHER: &[[u8; 4]] = &[[127, 0, 0, 1], [172, 17, 0, 1], [10, 0, 0, 99], [203, 0, 113, 1]];

fn address(of: &'static [[u8; 4]]) -> impl Strategy<Value = IpAddr> {
    select(of).prop_map(IpAddr::from)
}

fn any_address() -> impl Strategy<Value = IpAddr> {
    prop_oneof![address(INSIDE), address(OF_HOSTS), address(OTHER)]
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
    let mut networks = vec![InterfaceAddress::new("docker0", [172, 17, 0, 1].into(), 16)];
    networks.extend(addresses.into_iter().map(|address| InterfaceAddress::new("eth0", address, 24)));
    Fact::Host(Host { netns: Some(Netns(0)), networks, ..Host::default() })
}

fn host() -> impl Strategy<Value = Fact> {
    prop::collection::vec(address(OF_HOSTS), 0..3).prop_map(host_at)
}

fn container() -> impl Strategy<Value = Fact> {
    (1..NAMESPACES, address(INSIDE), any::<bool>(), any::<bool>()).prop_map(
        |(number, address, is_published, has_pid)| {
            let published = is_published.then(|| SocketAddr::from(([0; 4], 8080)));
            Fact::Container(Container {
                networks: [("bridge".into(), vec![address])].into(),
                ports: vec![Port { container_port: 80, protocol: Protocol::Tcp, published }],
                init_pid: has_pid.then_some(number.into()),
                ..Container::new(container_id(number))
            })
        },
    )
}

fn process() -> impl Strategy<Value = Fact> {
    (0..PROCESSES, 0..PROCESSES, seldom(address(INSIDE))).prop_map(|(number, parent, proxy_to)| {
        let proxy = |to| format!("-proto tcp -host-ip 0.0.0.0 -host-port 8080 -container-ip {to} -container-port 80");
        Fact::Process(Process {
            name: if proxy_to.is_some() { "docker-proxy" } else { "app" }.into(),
            command_line: proxy_to.map(proxy).unwrap_or_default(),
            parent: parent.into(),
            container: (number % NAMESPACES > 0).then(|| container_id(number % NAMESPACES)),
            netns: Some(netns_of(number)),
            ..Process::new(process_id(number))
        })
    })
}

fn listener() -> impl Strategy<Value = Fact> {
    (0..PROCESSES, select(PORTS)).prop_map(|(owner, port)| {
        let key = ListenerKey { netns: netns_of(owner), protocol: Protocol::Tcp, address: [0; 4].into(), port };
        Fact::Listener(Listener { key, v6_only: false, owners: vec![process_id(owner)] })
    })
}

fn flow() -> impl Strategy<Value = Fact> {
    let key = (
        0..PROCESSES + NAMESPACES,
        select(&[Direction::Incoming, Direction::Outgoing][..]),
        any_address(),
        select(PORTS),
    );
    let via = prop::option::of((address(OF_HOSTS), select(PORTS)));
    (key, via, seldom(address(OF_HOSTS)), seldom(Just(())), any::<u32>()).prop_map(
        |((number, direction, remote, port), via, masquerade, has_left, serial)| {
            let netns = netns_of(number);
            let owner =
                if number < PROCESSES { FlowOwner::Process(process_id(number)) } else { FlowOwner::Netns(netns) };
            let key = FlowKey { owner, direction, protocol: Protocol::Tcp, remote, port };
            let (via, remote_has_left) = (via.map(SocketAddr::from), has_left.is_some());
            Fact::Flow(Flow { via, masquerade, remote_has_left, ..Flow::new(key, serial, netns, Timestamp(10)) })
        },
    )
}

fn namespace() -> impl Strategy<Value = Fact> {
    (1..NAMESPACES, select(&["eth0", "lo"][..]), address(INSIDE)).prop_map(|(number, interface, address)| {
        Fact::Namespace(Namespace {
            netns: netns_of(number),
            networks: vec![InterfaceAddress::new(interface, address, 24)],
        })
    })
}

fn remote_name() -> impl Strategy<Value = Fact> {
    (address(OTHER), select(&["a.example.com", "b.example.com"][..])).prop_map(|(address, name)| {
        Fact::RemoteName(RemoteName { address, names: vec![name.into()], receivers: Vec::new(), reverse: None })
    })
}

fn fact() -> impl Strategy<Value = Fact> {
    prop_oneof![2 => container(), 6 => process(), 3 => listener(), 16 => flow(), 1 => namespace(), 1 => remote_name(), 1 => host()]
}

#[derive(Clone, Debug)]
enum Change {
    Put(Box<Fact>),
    /// Removes the fact with this number, modulo the number of facts.
    Remove(usize),
    /// A container gets another start time and keeps its addresses.
    Restart(u8, Timestamp),
    Liveness(HostLiveness),
}

fn change() -> impl Strategy<Value = Change> {
    prop_oneof![
        1 => select(vec![HostLiveness::Live, HostLiveness::Gone { since: Timestamp(1) }]).prop_map(Change::Liveness),
        10 => fact().prop_map(|fact| Change::Put(Box::new(fact))),
        6 => any::<usize>().prop_map(Change::Remove),
        2 => (1..NAMESPACES, 0..20_u64).prop_map(|(number, at)| Change::Restart(number, Timestamp(at))),
    ]
}

fn host_id(number: u8) -> HostId {
    HostId::new(&format!("host-{number}")).expect("an id")
}

/// Each host begins with its own address, and with a rule that makes each DNS name a service.
fn initial_facts(number: u8) -> [Fact; 2] {
    let rule = ServiceRule { pattern: RulePattern::Suffix("example.com".into()), name: None, icon: None, group: None };
    [host_at([[10, 0, 0, number].into()]), Fact::Services(vec![rule])]
}

fn fact_change(cluster: &Cluster, host: &HostId, change: Change) -> Option<FactChange> {
    let graph = &cluster.host(host)?.graph;
    match change {
        Change::Liveness(_) => None,
        Change::Put(fact) => Some(FactChange::Put(fact)),
        Change::Remove(number) => {
            let mut keys: Vec<FactKey> = graph.flows.values().map(|flow| FactKey::Flow(flow.key)).collect();
            keys.extend(graph.containers.keys().cloned().map(FactKey::Container));
            keys.extend(graph.processes.keys().copied().map(FactKey::Process));
            keys.extend(graph.listeners.keys().copied().map(FactKey::Listener));
            keys.extend(graph.namespaces.keys().copied().map(FactKey::Namespace));
            keys.extend(graph.names.keys().copied().map(FactKey::RemoteName));
            Some(FactChange::Remove(keys.swap_remove(number.checked_rem(keys.len())?)))
        }
        Change::Restart(number, at) => {
            let container = Container::clone(graph.containers.get(&container_id(number))?);
            Some(FactChange::put(Fact::Container(Container { started_at: Some(at), ..container })))
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn the_edges_after_small_changes_equal_those_of_a_resolution_from_scratch(
        first_facts in prop::collection::vec((0..HOSTS, fact().prop_filter("no host", |it| !matches!(it, Fact::Host(_)))), 0..300),
        steps in prop::collection::vec(prop::collection::vec((0..HOSTS, change()), 1..3), 1..40),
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
                writer.apply(&host_id(host), fact_change(&cluster, &host_id(host), change));
            }
            cluster = writer.cluster();
            let afresh = afresh(&cluster);
            for ((peer, entry), (_, scratch)) in cluster.hosts().zip(afresh.hosts()) {
                let difference = entry.edges.iter().zip(scratch.edges.iter()).find(|(a, b)| a != b);
                prop_assert!(entry.edges == scratch.edges, "edges of {}: {:#?}", peer, difference);
            }
            prop_assert!(cluster.relations() == afresh.relations(), "relations");
        }
    }
}
