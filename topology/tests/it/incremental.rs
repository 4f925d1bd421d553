//! Checks that an updated view equals a view rendered from scratch, after any sequence of events.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use proptest::prelude::*;
use topology::cluster::ClusterWriter;
use topology::demo::synthetic::SyntheticHost;
use topology::describe::detail::ViewEdges;
use topology::describe::summary::CompactWriter;
use topology::model::fact::{
    Direction, Fact, Flow, FlowKey, FlowOwner, InterfaceAddress, Listener, ListenerKey, Namespace, Protocol, RemoteName,
};
use topology::model::graph::{FactChange, HostGraph};
use topology::model::metrics::{FlowMetrics, MetricBlock};
use topology::model::services::{RulePattern, ServiceRule};
use topology::view::options::{ContainerRoleFilter, ContainerStateFilter, UnconnectedNodes, ViewOptions};
use topology::{Cluster, HostId, HostLiveness, Netns, Node, NodeId, ProcessId, Threads, Timestamp, View, ViewKind};

const HOSTS: u32 = 3;

/// One more peer, with the facts of the first host. This is what the cluster sees if a peer loses its key and returns
/// with another id.
const TWIN: u32 = HOSTS;

/// An event in the cluster.
#[derive(Clone, Debug)]
pub(crate) enum Event {
    /// A host publishes some of its facts.
    Say { host: u32, from: usize, count: usize },
    /// A host removes some of its facts.
    Unsay { host: u32, from: usize, count: usize },
    /// A host publishes the changes of one step, see [`SyntheticHost::churn`].
    Churn { host: u32, step: u32 },
    /// A host removes all its facts and publishes some of them again. All these changes arrive together.
    Replace { host: u32, from: usize, count: usize },
    /// The liveness of a host changes.
    Life { host: u32, life: HostLiveness },
    /// The cluster forgets a host.
    Forget { host: u32 },
    /// The views are updated and checked. Each update covers all events since the previous update.
    Look,
}

fn life() -> impl Strategy<Value = HostLiveness> {
    let since = (0_u64..3).prop_map(Timestamp);
    prop_oneof![
        Just(HostLiveness::Live),
        since.clone().prop_map(|since| HostLiveness::Suspect { since }),
        since.prop_map(|since| HostLiveness::Gone { since }),
    ]
}

pub(crate) fn event() -> impl Strategy<Value = Event> {
    let some = (0..=TWIN, 0_usize..540, 1_usize..400);
    prop_oneof![
        4 => some.clone().prop_map(|(host, from, count)| Event::Say { host, from, count }),
        3 => some.clone().prop_map(|(host, from, count)| Event::Unsay { host, from, count }),
        1 => some.prop_map(|(host, from, count)| Event::Replace { host, from, count }),
        3 => (0..=TWIN, life()).prop_map(|(host, life)| Event::Life { host, life }),
        3 => (0..=TWIN, 0_u32..9).prop_map(|(host, step)| Event::Churn { host, step }),
        1 => (0..=TWIN).prop_map(|host| Event::Forget { host }),
        4 => Just(Event::Look),
    ]
}

fn host(number: u32) -> (SyntheticHost, HostId) {
    let host = SyntheticHost::new(number % HOSTS, HOSTS);
    let twin = || HostId::new("twin").expect("an id");
    let peer = if number == TWIN { twin() } else { host.peer() };
    (host, peer)
}

/// Facts about flows, namespaces, DNS names and services. Some of the flows use address translation. Namespaces of different
/// hosts have an address in common. Some addresses belong to a known service only while a certain host publishes its rules.
fn translated(number: u32) -> Vec<Fact> {
    let own = format!("10.0.0.{}", number + 1);
    let next = format!("10.0.0.{}", (number + 1) % HOSTS + 1);
    let inside = format!("10.0.9.{}", number + 1);
    let next_inside = format!("10.0.9.{}", (number + 1) % HOSTS + 1);
    let mask = format!("192.0.2.{}", number + 1);
    let next_mask = format!("192.0.2.{}", (number + 1) % HOSTS + 1);
    let [out, incoming] = [Direction::Outgoing, Direction::Incoming];
    let flows = [
        // process, direction, remote address, port, address that the client connected to, masquerade address
        (0, out, &*next_inside, 8000, None, None),
        (0, incoming, &*next_inside, 8000, None, None),
        (2, out, &*next, 9999, None, Some(&*mask)),
        (2, out, "192.0.2.2", 80, None, None),
        (0, incoming, &*next_mask, 8000, Some(format!("{own}:9999")), None),
        (4, incoming, &*next_mask, 8000, Some(format!("{own}:9998")), None),
        (2, out, &*next, 9998, None, None),
        (2, out, "10.96.0.1", 80, None, None),
        (4, incoming, &*next, 8000, Some("10.96.0.1:80".to_owned()), None),
        (2, out, "172.17.0.2", 8000, None, None),
        (2, out, "10.0.9.77", 8000, None, None),
        (2, out, "fe80::2", 8000, None, None),
        (4, out, "127.0.0.1", 8000, None, None),
        (4, incoming, "127.0.0.1", 8000, None, None),
        (2, out, "203.0.113.77", 443, None, None),
        (2, out, "10.0.200.1", 443, None, None),
    ];
    let mut facts: Vec<Fact> = (1000..).zip(flows).map(|(serial, spec)| Fact::Flow(flow(serial, spec))).collect();
    let namespaces = [
        // namespace, its networks, its address in 10.0.9.0/24
        (0, vec!["172.17.0.2/16", "fe80::2/64"], Some(&inside)),
        (1, vec!["10.0.9.77/24", "203.0.113.77/32"], None),
        (2, vec!["172.17.0.4/16"], None),
        (90, vec!["172.17.0.2/16", "172.17.0.1/16", "fe80::2/64"], None),
    ];
    facts.extend(namespaces.map(|(namespace, networks, inside)| {
        let inside = inside.map(|inside| network(&format!("{inside}/24")));
        let networks = networks.into_iter().map(network).chain(inside).collect();
        Fact::Namespace(Namespace { netns: netns(namespace), networks })
    }));
    let key = ListenerKey { netns: netns(90), protocol: Protocol::Tcp, address: ip("0.0.0.0"), port: 8000 };
    facts.push(Fact::Listener(Listener { key, v6_only: false, owners: vec![process(100)] }));
    let names = vec![format!("www-{number}.example.com")];
    // The flow to this address belongs to namespace 1, so the name counts for this flow.
    let receivers = vec![[netns(1)].into()];
    facts.push(Fact::RemoteName(RemoteName { address: ip("203.0.113.77"), names, receivers, reverse: None }));
    let patterns = [
        RulePattern::Net { address: ip("10.0.200.0"), prefix: 24 },
        RulePattern::Suffix("example.com".into()),
        RulePattern::Net { address: ip("203.0.113.0"), prefix: 24 },
    ];
    let rules = patterns.into_iter().skip(number as usize);
    let name = Some(format!("rule of {number}"));
    facts.push(Fact::Services(
        rules.map(|pattern| ServiceRule { pattern, name: name.clone(), icon: None, group: None }).collect(),
    ));
    facts
}

/// The namespace of the synthetic container with this number. There is no container 90, so namespace 90 has no owner.
fn netns(container: u32) -> Netns {
    Netns(4_026_532_000 + u64::from(container))
}

fn process(number: u32) -> ProcessId {
    ProcessId { pid: 100 + number, start: 5000 + u64::from(number) }
}

fn ip(text: &str) -> std::net::IpAddr {
    text.parse().expect("an address")
}

fn network(text: &str) -> InterfaceAddress {
    let (address, prefix) = text.split_once('/').expect("a prefix");
    InterfaceAddress::new("eth0", ip(address), prefix.parse().expect("bits"))
}

type FlowSpec<'a> = (u32, Direction, &'a str, u16, Option<String>, Option<&'a str>);

/// A flow of a synthetic process in a container. Each container has two processes.
fn flow(serial: u32, (owner, direction, remote, port, via, masquerade): FlowSpec<'_>) -> Flow {
    let key = FlowKey {
        owner: FlowOwner::Process(process(owner)),
        direction,
        protocol: Protocol::Tcp,
        remote: ip(remote),
        port,
    };
    let mut flow = Flow::new(key, serial, netns(owner / 2), Timestamp(0));
    flow.via = via.map(|via| via.parse::<SocketAddr>().expect("address and port"));
    flow.masquerade = masquerade.map(ip);
    flow
}

fn facts(number: u32) -> Vec<Fact> {
    let number = number % HOSTS;
    let mut facts = SyntheticHost::new(number, HOSTS).facts();
    facts.extend(translated(number));
    facts
}

pub(crate) fn happen(writer: &mut ClusterWriter, event: &Event) {
    let some = |host: &u32, from: &usize, count: &usize| -> Vec<Fact> {
        facts(*host).into_iter().cycle().skip(*from).take(*count).collect()
    };
    match event {
        Event::Say { host: number, from, count } => {
            let (_, peer) = host(*number);
            writer.apply(&peer, some(number, from, count).into_iter().map(FactChange::put));
        }
        Event::Unsay { host: number, from, count } => {
            let (_, peer) = host(*number);
            writer.apply(&peer, some(number, from, count).iter().map(|fact| FactChange::Remove(fact.key())));
        }
        Event::Replace { host: number, from, count } => {
            let (_, peer) = host(*number);
            let old = facts(*number).into_iter().map(|fact| FactChange::Remove(fact.key()));
            writer.apply(&peer, old.chain(some(number, from, count).into_iter().map(FactChange::put)));
        }
        Event::Churn { host: number, step } => {
            let (host, peer) = host(*number);
            // Port 9998 of this host leads to the server of this flow only in even steps.
            let publisher = translated(number % HOSTS).into_iter().find_map(|fact| match fact {
                Fact::Flow(mut flow) if flow.via.is_some_and(|via| via.port() == 9998) => {
                    flow.via = flow.via.filter(|_| step % 2 == 0);
                    Some(FactChange::put(Fact::Flow(flow)))
                }
                _ => None,
            });
            writer.apply(&peer, host.churn(*step).into_iter().chain(publisher));
        }
        Event::Life { host: number, life } => writer.set_life(&host(*number).1, *life),
        Event::Forget { host: number } => writer.forget(&host(*number).1),
        Event::Look => {}
    }
}

pub(crate) fn views() -> Vec<View> {
    let strict = ViewOptions {
        system: ContainerRoleFilter::Application,
        stopped: ContainerStateFilter::Running,
        hide_uncontained: true,
        unconnected: UnconnectedNodes::Hide,
    };
    let kinds = ViewKind::ALL.into_iter();
    kinds.flat_map(|kind| [ViewOptions::default(), strict].map(|options| View::new(kind, options))).collect()
}

fn nodes(view: &View) -> BTreeMap<NodeId, Arc<Node>> {
    view.nodes().map(|node| (node.id.clone(), node.clone())).collect()
}

/// A cluster with the same facts and liveness, resolved from scratch.
pub(crate) fn afresh(cluster: &Cluster) -> Cluster {
    let mut writer = ClusterWriter::default();
    for (peer, entry) in cluster.hosts() {
        writer.set_life(peer, entry.life);
        writer.apply(peer, facts_of(&entry.graph).map(FactChange::put));
    }
    writer.cluster()
}

pub(crate) fn facts_of(graph: &HostGraph) -> impl Iterator<Item = Fact> {
    graph.changed_keys(&HostGraph::new(graph.peer.clone())).into_iter().filter_map(|key| graph.fact(&key))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn an_updated_view_equals_a_view_rendered_from_scratch(
        events in prop::collection::vec(event(), 1..20),
        threads in 1..=2_usize,
    ) {
        let mut writer = ClusterWriter::with_threads(Threads::start(threads));
        let mut views = views();
        let mut shown: Vec<BTreeMap<NodeId, Arc<Node>>> = vec![BTreeMap::new(); views.len()];
        for event in events.iter().chain([&Event::Look]) {
            happen(&mut writer, event);
            if !matches!(event, Event::Look) {
                continue;
            }
            let cluster = writer.cluster();
            for (view, shown) in views.iter_mut().zip(&mut shown) {
                let diff = view.update(&cluster);
                for node in diff.added {
                    prop_assert!(shown.insert(node.id.clone(), node).is_none(), "added twice");
                }
                for node in diff.updated {
                    let old = shown.insert(node.id.clone(), node.clone());
                    prop_assert!(old.is_some_and(|old| old != node), "updated without a difference");
                }
                for id in diff.removed {
                    prop_assert!(shown.remove(&id).is_some(), "removed twice");
                }
                prop_assert_eq!(&nodes(view), &*shown, "the diffs add up to the view");
            }
        }
        let cluster = writer.cluster();
        let afresh = afresh(&cluster);
        for ((peer, entry), (_, scratch)) in cluster.hosts().zip(afresh.hosts()) {
            prop_assert_eq!(&entry.edges, &scratch.edges, "edges of {}", peer);
        }
        prop_assert_eq!(cluster.relations(), afresh.relations());
        let scratch = self::views();
        for (view, mut scratch) in views.iter().zip(scratch) {
            scratch.update(&afresh);
            prop_assert_eq!(nodes(view), nodes(&scratch), "{:?}", view.kind());
            prop_assert_eq!(view.stats(), scratch.stats(), "{:?}", view.kind());
        }
    }
}

#[test]
fn several_threads_give_the_same_edges_and_text_as_one() {
    let hosts: Vec<_> = (0..40).map(|number| SyntheticHost::new(number, 40)).collect();
    let peers: Vec<_> = hosts.iter().map(|host| host.peer()).collect();
    let mut one = ClusterWriter::default();
    let mut two = ClusterWriter::with_threads(Threads::start(2));
    for step in 0..3 {
        let changes = |host: &SyntheticHost| if step == 0 { host.changes() } else { host.churn(step) };
        let changed = || peers.iter().zip(hosts.iter().map(changes)).skip(step as usize);
        changed().for_each(|(peer, changes)| one.apply(peer, changes));
        two.apply_all(changed().collect(), |changes| changes);
        let [one, two] = [&mut one, &mut two].map(|writer| {
            let cluster = writer.cluster();
            let view = View::of(&cluster, ViewKind::Containers, ViewOptions::default());
            let nodes = nodes(&view);
            let mut writer = CompactWriter::new(&cluster, Timestamp(0));
            let texts = writer.write(&(0..).zip(nodes.values().map(Arc::as_ref)).collect::<Vec<_>>());
            assert!(texts.len() > 100 && texts.len() == nodes.len());
            (serde_json::to_string(&(texts, writer.row_kinds())).expect("JSON"), ViewEdges::of_view(&view, &cluster))
        });
        assert!(one == two && !one.1.edges.is_empty(), "step {step}");
    }
}

#[test]
fn new_metrics_do_not_rebuild_the_relations() {
    let hosts = [SyntheticHost::new(0, 2), SyntheticHost::new(1, 2)];
    let mut writer = ClusterWriter::default();
    for host in &hosts {
        writer.apply(&host.peer(), host.facts().into_iter().map(FactChange::put));
    }
    let first = writer.cluster();
    let shared = |a: &Cluster, b: &Cluster| Arc::ptr_eq(&a.relations(), &b.relations());
    assert!(shared(&first, &first.clone()));
    let fact = hosts[0].facts().into_iter().find(|fact| matches!(fact, Fact::Flow(_))).expect("it has flows");
    let key = fact.key();
    writer.add_metrics(&hosts[0].peer(), [MetricBlock::Flows(FlowMetrics::default())]);
    assert!(shared(&first, &writer.cluster()), "only metrics changed");
    writer.apply(&hosts[0].peer(), [FactChange::Remove(key)]);
    let second = writer.cluster();
    assert!(!shared(&first, &second), "a fact was removed");
    writer.forget(&hosts[1].peer());
    assert!(!shared(&second, &writer.cluster()), "a host was removed");
}
