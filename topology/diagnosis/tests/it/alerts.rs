//! Compares the alerts that the hosts raise, each on its own, with the same search on the whole cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use diagnosis::{Detector, LogFindings, Moment};
use proptest::prelude::*;
use proptest::sample::select;
use topology::demo::Demo;
use topology::model::fact::{SymptomEndpoint, SymptomKind};
use topology::search::{AlertRule, Search};
use topology::{Cluster, HostId, NodeSubject, Timestamp, Timing, View, ViewKind, ViewOptions};

const START: Timestamp = Timestamp(1_800_000_000_000);

/// A host, and its own name or that of one of its workloads.
type Subject = (HostId, String);

fn number() -> impl Strategy<Value = String> {
    let percent = (select(&["cpu", "memory", "disk", "errors"][..]), select(&["1%", "5%", "30%", "60%", "100%"][..]));
    let bytes = (select(&["memory", "network-in"][..]), select(&["10KB", "50MB", "300MB"][..]));
    let count = (select(&["restarts", "load", "requests"][..]), select(&["0", "1", "20"][..]));
    let age = (Just("age"), select(&["1h", "3d"][..]));
    (prop_oneof![3 => percent, 2 => bytes, 2 => count, 1 => age], select(&[">", ">=", "<", "<="][..]))
        .prop_map(|((field, limit), comparison)| format!("{field} {comparison} {limit}"))
}

fn word() -> impl Strategy<Value = String> {
    let states = select(&["state:running", "state:exited", "health:healthy", "health:unhealthy"][..]);
    let names = select(&["host:1", "host:2", "postgres", "image:redis", "name:api", "project:shop", "port:80"][..]);
    prop_oneof![states, names].prop_map(str::to_owned)
}

fn search() -> impl Strategy<Value = String> {
    let edge = (select(&["talks-to", "used-by"][..]), word()).prop_map(|(edge, other)| format!("{edge}:({other})"));
    prop_oneof![3 => number(), 2 => word(), 2 => edge].prop_recursive(2, 4, 2, |part| {
        prop_oneof![
            3 => (part.clone(), part.clone()).prop_map(|(one, other)| format!("({one} and {other})")),
            2 => (part.clone(), part.clone()).prop_map(|(one, other)| format!("({one} or {other})")),
            1 => part.prop_map(|part| format!("-({part})")),
        ]
    })
}

/// What a person sees who types the search into the page.
fn shown(search: &str, kinds: &[ViewKind], cluster: &Cluster, now: Timestamp) -> BTreeSet<Subject> {
    let search = Search::parse(search).unwrap();
    let mut subjects = BTreeSet::new();
    for kind in kinds {
        let view = View::of(cluster, *kind, ViewOptions::default());
        for id in search.find(&view, cluster, now).matches.keys() {
            let subject = &view.node(id).unwrap().subject;
            let host = subject.peer().and_then(|peer| cluster.host(peer));
            let Some(graph) = host.filter(|host| host.life.is_live()).map(|host| &host.graph) else { continue };
            let endpoint = match subject {
                NodeSubject::Host { .. } => SymptomEndpoint::of_host(graph),
                NodeSubject::Container { container, .. } => SymptomEndpoint::of_container(graph, container),
                _ => continue,
            };
            subjects.insert((graph.peer.clone(), endpoint.name));
        }
    }
    subjects
}

/// The alerts of all live hosts, after the cluster has not changed for a minute.
fn firing(rule: &AlertRule, cluster: &Cluster, now: Timestamp) -> BTreeSet<Subject> {
    let mut subjects = BTreeSet::new();
    for (peer, _) in cluster.hosts().filter(|(_, host)| host.life.is_live()) {
        let mut detector = Detector::new(peer.clone(), Timing::REAL);
        detector.set_alerts(vec![rule.clone()]);
        for uptime in [Duration::ZERO, Duration::from_secs(60)] {
            detector.round(Moment { uptime, at: now }, cluster, &[], &LogFindings::default());
        }
        let alerts = detector.symptoms().iter().filter(|symptom| matches!(symptom.kind, SymptomKind::Alert { .. }));
        subjects.extend(alerts.map(|alert| (peer.clone(), alert.subject.name.clone())));
    }
    subjects
}

proptest! {
    #[test]
    fn an_alert_fires_for_what_its_search_shows_and_a_refused_one_would_show_nothing(
        search in search(),
        containers in 5_u32..55,
        seed: u64,
        seconds in 0_u64..900,
    ) {
        let now = Timestamp(START.0 + 1000 * seconds);
        let mut demo = Demo::new(containers, seed, START);
        demo.advance(now);
        let cluster = demo.cluster();

        // `-state:running` finds each host, because a host has no state. The page offers no alert in that view.
        let is_negated = search.contains("-(");
        let both = [ViewKind::Hosts, ViewKind::Containers];
        match format!("{search} for 10s").parse::<AlertRule>() {
            Ok(rule) => {
                let kinds = if is_negated { rule.views() } else { &both };
                prop_assert_eq!(firing(&rule, &cluster, now), shown(&search, kinds, &cluster, now));
            }
            Err(error) if error.problem.contains("never fire") && !is_negated => {
                prop_assert_eq!(shown(&search, &both, &cluster, now), BTreeSet::new(), "{}", error);
            }
            Err(_) => {}
        }
    }
}
