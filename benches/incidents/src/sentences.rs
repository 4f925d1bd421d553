//! Keeps one sentence of each kind and basis in a snapshot, so that a reviewer can read them all on one page.

use std::collections::BTreeMap;

use diagnosis::{Kind, Problem, diagnose};
use serde_json::{Value, from_value, json};
use topology::cluster::ClusterWriter;
use topology::model::fact::{Fact, Host, Object, ObjectKind, Symptom, SymptomEndpoint, Trouble};
use topology::model::graph::FactChange;
use topology::{ClusterId, HostId, Timestamp};

/// Made-up facts add the kinds that no recording has.
pub(crate) fn check(recorded: impl Iterator<Item = Problem>) {
    let mut sentences = BTreeMap::<Kind, BTreeMap<_, _>>::new();
    for problem in recorded.chain(symptoms().chain(troubles()).flat_map(problems_of)) {
        sentences.entry(problem.kind).or_default().entry(problem.basis).or_insert(problem.summary);
    }
    let lines = Kind::ALL.iter().map(|kind| {
        let all = sentences
            .remove(kind)
            .unwrap_or_default()
            .into_values()
            .chain(kind.words().map(|words| format!("…: {words}")));
        Vec::from_iter([kind.to_string()].into_iter().chain(all)).join("\n    ")
    });
    insta::assert_snapshot!("all", Vec::from_iter(lines).join("\n"));
}

fn symptoms() -> impl Iterator<Item = Fact> {
    let exits =
        ["failed_start", "start_limit"].map(|cause| json!({ "crashed": { "at": 1, "code": 1, "cause": cause } }));
    let states = ["oom_kill", "paused", "wrong_clock", "large_packets_lost"].map(Value::from);
    let limits = ["conntrack", "memory", "accept_queue"]
        .map(|limit| json!({ "exhausted": { "limit": limit, "object": "80", "max": 1 << 26 } }));
    let certificate = json!({ "name": "shop.test", "port": 443, "not_before": 0, "not_after": 1_800_000_000_000_u64 });
    let certificates =
        [false, true].map(|it| json!({ "certificate_overdue": { "certificate": certificate, "has_expired": it } }));
    let edges = [("refused", true), ("unreachable", true), ("no-such-name", true), ("no-such-name", false)].map(|(failure, has_worked)| {
        let destination = if failure == "no-such-name" { "db" } else { "10.0.0.2:5432" };
        json!({ "failing": { "failure": failure, "destination": destination, "server": { "name": "shop/db" }, "has_worked": has_worked } })
    });
    let others =
        [json!({ "port_closed": 443 }), json!({ "alert": { "rule": "cpu > 90% for 5m", "values": "cpu: 97%" } })];
    [&exits[..], &states, &limits, &certificates, &edges, &others].concat().into_iter().map(|kind| {
        let subject = SymptomEndpoint::outside("shop/api".to_owned());
        Fact::Symptom(Symptom::new(1, subject, from_value(kind).expect("a symptom"), Timestamp(1)))
    })
}

fn troubles() -> impl Iterator<Item = Fact> {
    let kinds =
        ["evicted", "missing_image", "node_not_ready", "not_ready", "not_starting", "stuck_rollout", "unschedulable"];
    kinds.into_iter().map(|kind| {
        let trouble = Trouble {
            kind: from_value(kind.into()).expect("a kind"),
            detail: "REASON".to_owned(),
            since: Timestamp(1),
        };
        Fact::Pod(Object {
            cluster: ClusterId::new("main").expect("a short name"),
            namespace: "shop".to_owned(),
            name: "api".to_owned(),
            kind: ObjectKind::Node,
            trouble: Some(trouble.into()),
        })
    })
}

fn problems_of(fact: Fact) -> Vec<Problem> {
    let mut writer = ClusterWriter::default();
    writer.apply(&HostId::new("peer").expect("a short name"), [Fact::Host(Host::default()), fact].map(FactChange::put));
    diagnose(&writer.cluster())
}
