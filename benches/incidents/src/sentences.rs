//! A snapshot test with one problem summary for each kind and basis, so that a reviewer can read them all on one page.

use std::collections::BTreeMap;

use diagnosis::{Basis, Kind, Problem, diagnose};
use serde::de::DeserializeOwned;
use serde_json::{Value, from_value, json};
use topology::cluster::ClusterWriter;
use topology::model::fact::{Container, Fact, Host, Object, ObjectKind, Symptom, SymptomEndpoint, Trouble};
use topology::model::graph::FactChange;
use topology::model::metrics::{ErrorCode, RequestProtocol};
use topology::{ClusterId, HostId, Timestamp};

/// Made-up facts add the kinds that no recording has.
pub(crate) fn check(recorded: impl Iterator<Item = Problem>) {
    let mut sentences = BTreeMap::<Kind, BTreeMap<_, _>>::new();
    let made_up = symptoms().chain(troubles()).map(|fact| vec![fact]).chain(connections());
    for problem in recorded.chain(made_up.flat_map(problems_of)) {
        sentences.entry(problem.kind).or_default().entry(problem.basis).or_insert(problem.summary);
    }
    for error in errors() {
        let requests = json!({
            "client": "shop/web", "port": 80, "worse": { "errors": [100, 0] }, "error": error,
            "is_severe": true, "is_from_start": false, "has_good_replica": false,
        });
        let problem = problems_of(vec![symptom(1, json!({ "degraded": requests }))]).remove(0);
        sentences.entry(error.class()).or_default().insert(Basis::DeepestImpact, problem.summary);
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
    let others = [
        json!({ "port_closed": 443 }),
        json!({ "alert": { "rule": "cpu > 90% for 5m", "metric": "CPU usage of", "values": "is 97%" } }),
    ];
    [&exits[..], &states, &limits, &certificates, &others].concat().into_iter().map(|kind| symptom(1, kind))
}

fn symptom(serial: u32, kind: Value) -> Fact {
    let subject = SymptomEndpoint::outside("shop/api".to_owned());
    Fact::Symptom(Symptom::new(serial, subject, parsed(kind), Timestamp(1)))
}

/// One code of each class that has a sentence.
fn errors() -> impl Iterator<Item = ErrorCode> {
    let of_mysql = [1021, 1036, 1037, 1040, 1045, 1053, 1054, 1205].map(|number| (RequestProtocol::Mysql, number));
    let of_tls = [40, 45, 48].map(|number| (RequestProtocol::Tls, number));
    of_mysql.into_iter().chain(of_tls).map(|(protocol, number)| ErrorCode { protocol, number })
}

fn connections() -> [Vec<Fact>; 7] {
    let edge = |serial, failure, to, server: &Value, has_worked| {
        let edge = json!({ "failure": failure, "destination": to, "server": server, "has_worked": has_worked });
        symptom(serial, json!({ "failing": edge }))
    };
    let [db, cache] = ["shop/db", "shop/cache"].map(|name| json!({ "name": name }));
    let refused = |server| edge(1, "refused", "10.0.0.2:5432", server, true);
    let local = json!({ "name": "peer/db", "host": "peer", "container": "db" });
    let restarted =
        Container { name: "db".into(), started_at: Some(Timestamp(90_000)), ..Container::new(parsed("db".into())) };
    let service = json!({ "addresses": ["10.0.0.2"], "ports": [{ "protocol": "tcp", "port": 5432 }], "ready": 0 });
    let service = json!({ "cluster": "main", "namespace": "shop", "name": "db", "kind": { "service": service } });
    [
        vec![refused(&db)],
        vec![edge(1, "unreachable", "10.0.0.2:5432", &db, true)],
        vec![edge(1, "no-such-name", "db", &db, true)],
        vec![edge(1, "no-such-name", "db", &db, false)],
        vec![edge(1, "lookup-error", "db", &db, true), edge(2, "lookup-error", "cache", &cache, true)],
        vec![refused(&local), Fact::Container(restarted)],
        vec![
            refused(&db),
            Fact::Member(parsed(json!({ "cluster": "main", "node": "peer", "offer": "watches" }))),
            Fact::Object(parsed(service)),
            Fact::CompleteSet(parsed(json!({ "cluster": "main" }))),
        ],
    ]
}

fn parsed<T: DeserializeOwned>(value: Value) -> T {
    from_value(value).expect("a valid sample")
}

fn troubles() -> impl Iterator<Item = Fact> {
    let kinds = [
        "evicted",
        "initializing",
        "no_endpoints",
        "missing_image",
        "node_not_ready",
        "not_ready",
        "not_starting",
        "stuck_rollout",
        "unschedulable",
    ];
    kinds.into_iter().map(|kind| {
        let trouble = Trouble { kind: parsed(kind.into()), detail: "REASON".to_owned(), since: Timestamp(1) };
        Fact::Pod(Object {
            cluster: ClusterId::new("main").expect("a short name"),
            namespace: "shop".to_owned(),
            name: "api".to_owned(),
            kind: ObjectKind::Node,
            trouble: Some(trouble.into()),
            pending: None,
        })
    })
}

fn problems_of(mut facts: Vec<Fact>) -> Vec<Problem> {
    let mut writer = ClusterWriter::default();
    facts.push(Fact::Host(Host::default()));
    writer.apply(&HostId::new("peer").expect("a short name"), facts.into_iter().map(FactChange::put));
    diagnose(&writer.cluster())
}
