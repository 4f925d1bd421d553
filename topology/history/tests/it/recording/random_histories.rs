//! After any history, and on any path through it, a replay has the facts and the views that the live cluster had.

use proptest::prelude::*;
use proptest::sample::Index;
use topology::demo::synthetic::SyntheticHost;
use topology::model::fact::{Namespace, ProbeStatus, RemoteName, SourceMode, SourceState, SourceStatus};
use topology::model::services::{RulePattern, ServiceRule};
use topology::{ClockOffset, Netns, Node, NodeId, View, ViewKind, ViewOptions};

use super::*;

const HOSTS: [&str; 3] = ["a", "b", "c"];

#[derive(Clone, Copy, Debug)]
enum Event {
    Put {
        host: usize,
        from: usize,
        count: usize,
    },
    Remove {
        host: usize,
        from: usize,
        count: usize,
    },
    Churn {
        host: usize,
        step: u32,
    },
    Life {
        host: usize,
        life: HostLiveness,
    },
    Clock {
        host: usize,
        seconds: i64,
    },
    Forget {
        host: usize,
    },
    /// Time passes without a commit.
    Wait {
        ms: u64,
    },
    /// Time passes with commits, so snapshots are taken.
    Run {
        ms: u64,
    },
    /// Large changes fill a third of the file, so the oldest rows are deleted.
    Fill,
    Restart {
        after_ms: u64,
    },
    ClockStep {
        minutes: i64,
    },
    /// The replay goes to the time of an earlier observation, or a little later.
    Look {
        observation: Index,
        later_ms: u64,
    },
}

fn event() -> impl Strategy<Value = Event> {
    let host = || 0..HOSTS.len();
    let since = Timestamp(7);
    let some = || (host(), 0..70_usize, prop_oneof![1..4_usize, 1..70_usize]);
    let lives = vec![HostLiveness::Live, HostLiveness::Suspect { since }, HostLiveness::Gone { since }];
    prop_oneof![
        8 => some().prop_map(|(host, from, count)| Event::Put { host, from, count }),
        5 => some().prop_map(|(host, from, count)| Event::Remove { host, from, count }),
        3 => (host(), 0..4_u32).prop_map(|(host, step)| Event::Churn { host, step }),
        2 => (host(), prop::sample::select(lives)).prop_map(|(host, life)| Event::Life { host, life }),
        1 => (host(), -2..2_i64).prop_map(|(host, seconds)| Event::Clock { host, seconds }),
        1 => host().prop_map(|host| Event::Forget { host }),
        6 => (0..3_u64).prop_map(|ms| Event::Wait { ms }),
        8 => prop_oneof![0..2_u64, 0..6 * MINUTE].prop_map(|ms| Event::Run { ms }),
        2 => Just(Event::Fill),
        1 => (0..MINUTE).prop_map(|after_ms| Event::Restart { after_ms }),
        1 => prop::sample::select(vec![-7, -1, 3, 1_000_000]).prop_map(|minutes| Event::ClockStep { minutes }),
        8 => (any::<Index>(), 0..2_u64).prop_map(|(observation, later_ms)| Event::Look { observation, later_ms }),
    ]
}

fn synthetic(host: usize) -> SyntheticHost {
    SyntheticHost::new(host as u32, HOSTS.len() as u32)
}

/// About 70 facts of all kinds.
fn some_facts(host: usize) -> Vec<Fact> {
    let mut kind = None;
    let mut seen = 0;
    let mut facts = synthetic(host).facts();
    facts.retain(|fact| {
        let is_first = kind.replace(std::mem::discriminant(fact)) != kind;
        seen = if is_first { 1 } else { seen + 1 };
        seen <= if matches!(fact, Fact::Flow(_) | Fact::Process(_)) { 24 } else { 5 }
    });
    let source = SourceStatus { state: SourceState::Off, mode: SourceMode::None, reason: "no daemon".into() };
    let pattern = RulePattern::Suffix("example.com".into());
    let names = vec!["www.example.com".into()];
    facts.extend([
        Fact::Summary(MetricSummary { at: START, cpu: 1, memory_kib: 2, load1: 3 }),
        Fact::Status(ProbeStatus::of([("docker".to_owned(), source)].into())),
        Fact::Namespace(Namespace { netns: Netns(7), networks: Vec::new() }),
        Fact::RemoteName(RemoteName { address: [203, 0, 113, 3].into(), names, receivers: Vec::new(), reverse: None }),
        Fact::Services(vec![ServiceRule { pattern, name: None, icon: None, group: None }]),
    ]);
    facts
}

/// A peer, and what its recording should contain.
struct Model {
    peer: Peer,
    facts: [Vec<Fact>; 3],
    /// The observations of each run.
    runs: Vec<Vec<(Timestamp, Cluster)>>,
    has_clock_gone_back: bool,
    /// A replay with views that follow it.
    viewer: Option<(Replay, [View; 3])>,
}

impl Model {
    fn apply(&mut self, event: Event) {
        let facts = |host: usize, from, count| self.facts[host].iter().cycle().skip(from).take(count).cloned();
        let writer = &mut self.peer.writer;
        match event {
            Event::Put { host, from, count } => {
                writer.apply(&id(HOSTS[host]), facts(host, from, count).map(FactChange::put));
            }
            Event::Remove { host, from, count } => {
                writer.apply(&id(HOSTS[host]), facts(host, from, count).map(|fact| FactChange::Remove(fact.key())));
            }
            Event::Churn { host, step } => {
                writer.apply(&id(HOSTS[host]), synthetic(host).churn(step).into_iter().take(5));
            }
            Event::Life { host, life } => writer.set_life(&id(HOSTS[host]), life),
            Event::Clock { host, seconds } => {
                writer.set_clock(&id(HOSTS[host]), ClockOffset { ahead_ms: seconds * 1000 });
            }
            Event::Forget { host } => writer.forget(&id(HOSTS[host])),
            Event::Wait { ms } => _ = self.peer.wait(ms),
            Event::Run { ms } => _ = self.peer.run_for(ms),
            Event::Fill => self.fill(),
            Event::Restart { after_ms } => self.restart(after_ms),
            Event::ClockStep { minutes } => {
                self.peer.now.0 = self.peer.now.0.saturating_add_signed(minutes * 60_000);
                self.has_clock_gone_back |= minutes < 0;
                self.runs.push(Vec::new());
            }
            Event::Look { observation, later_ms } => {
                let times: Vec<_> = self.runs.iter().flatten().map(|(at, _)| at.0 + later_ms).collect();
                self.look(Timestamp(*observation.get(&times)));
            }
        }
        self.observe();
    }

    fn observe(&mut self) {
        self.peer.change(|_| {});
        self.runs.last_mut().unwrap().push((self.peer.now, self.peer.writer.cluster()));
    }

    fn fill(&mut self) {
        for _ in 0..3 {
            let fact = large_container("large", 90_000, self.peer.now.0);
            for change in [FactChange::put(fact), FactChange::Remove(container_key("large"))] {
                self.peer.writer.apply(&id("a"), [change]);
                self.observe();
                self.peer.wait(SECOND);
            }
            self.peer.run_for(10 * SECOND);
        }
    }

    fn restart(&mut self, after_ms: u64) {
        self.viewer = None;
        // After this time, the end of the run is stored even if nothing has changed.
        self.peer.run_for(30 * SECOND);
        self.observe();
        self.peer.commit();
        self.peer.restart_after(after_ms);
        self.runs.push(Vec::new());
    }

    fn look(&mut self, at: Timestamp) {
        let kinds = [ViewKind::Hosts, ViewKind::Containers, ViewKind::Processes];
        let new_views = || kinds.map(|kind| View::new(kind, ViewOptions::defaults(kind)));
        let (replay, views) =
            self.viewer.get_or_insert_with(|| (Replay::new(self.peer.recording.clone()), new_views()));
        let moment = replay.go_to(at).unwrap();
        views.iter_mut().for_each(|view| _ = view.update(&moment.cluster));

        let covers = |(age, run): &(usize, &Vec<(Timestamp, Cluster)>)| {
            (run[0].0.0..=run[run.len() - 1].0.0 + if *age == 0 { 10 * SECOND } else { 0 }).contains(&at.0)
        };
        let run = self.runs.iter().rev().enumerate().find(covers);
        let live = run.and_then(|(_, run)| run.iter().rfind(|(time, _)| *time <= at));
        let Some((_, live)) = live.filter(|_| moment.is_recorded) else {
            let is_deleted = self.has_clock_gone_back || Some(at) < self.peer.recording.status().from;
            assert!(!moment.is_recorded && (live.is_none() || is_deleted), "at {at}");
            return assert!(recorded_hosts(&moment.cluster).is_empty());
        };
        assert!(recorded_hosts(&moment.cluster) == recorded_hosts(live), "at {at}");
        for view in views {
            assert_eq!(nodes(view), nodes(&View::of(live, view.kind(), ViewOptions::defaults(view.kind()))), "at {at}");
        }
    }
}

/// The nodes of a view, without those of unknown hosts.
fn nodes(view: &View) -> BTreeMap<NodeId, Arc<Node>> {
    let known = view.nodes().filter(|node| node.life != HostLiveness::Unknown);
    known.map(|node| (node.id.clone(), node.clone())).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 16, ..ProptestConfig::default() })]

    #[test]
    fn a_replay_has_the_facts_and_views_of_the_live_cluster(events in prop::collection::vec(event(), 40..120)) {
        let peer = Peer::with_file("map.db", MIB);
        let facts = [0, 1, 2].map(some_facts);
        let mut model = Model { peer, facts, runs: vec![Vec::new()], has_clock_gone_back: false, viewer: None };
        (0..HOSTS.len()).for_each(|host| model.apply(Event::Put { host, from: 0, count: 70 }));
        events.into_iter().for_each(|event| model.apply(event));
        if let Some(from) = model.peer.recording.status().from {
            model.look(from);
        }
    }
}
