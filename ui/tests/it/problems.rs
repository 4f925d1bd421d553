//! Open, ended and silenced problems in `/api/problems`, and the other shared settings.

use access::{Role, TokenClaims};
use axum::http::StatusCode;
use diagnosis::{Cause, Kind, Severity};
use serde_json::Value;
use shared_settings::{Decision, Entry, Keypair, SharedCheck, Write};
use topology::model::fact::{
    Expected, Fact, Host, Monitoring, ProbeStatus, SharedChecks, Symptom, SymptomEndpoint, SymptomKind,
};
use topology::model::graph::FactChange;
use topology::{FactKey, HostId, HostLiveness, Timestamp};

use crate::harness::{Served, peer};
use crate::hosts::{HostOptions, TestHost, TestMesh, bearer, delegation, login};

const PAUSED: Cause = Cause { kind: Kind::Paused, severity: Severity::Warning };
const SILENCE: Decision = Decision::Silence { cause: PAUSED, until: None };

pub(crate) fn paused(serial: u32, name: &str) -> Fact {
    Fact::Symptom(Symptom::new(serial, SymptomEndpoint::outside(name.to_owned()), SymptomKind::Paused, Timestamp(1)))
}

/// Waits until the list has this number of open problems.
pub(crate) async fn wait_problems(served: &Served, count: usize) -> Value {
    let listed = async || {
        let problems = served.get("/api/problems").await.json()["problems"].take();
        (problems.as_array()?.len() == count).then_some(problems)
    };
    testwait::eventually("the problems", listed).await
}

#[tokio::test]
async fn an_ended_problem_is_listed_on_request_with_its_summary() {
    let mut served = Served::start().await;
    served.put(paused(1, "shop/db"));
    served.put(paused(2, "shop/web"));
    let before = wait_problems(&served, 2).await;
    served.write(|writer| writer.apply(&peer(), [FactChange::Remove(FactKey::Symptom(1))]));
    wait_problems(&served, 1).await;
    let after = served.get("/api/problems?since=1d").await.json()["problems"].take();
    assert_eq!((&after[0], &after[1]["summary"]), (&before[1], &before[0]["summary"]));
    assert!(after[1]["until"].is_string(), "{after}");
    for (problem, reference) in [(&after[1], &before[0]["reference"]), (&after[0], &before[1]["id"])] {
        let found =
            served.get(&format!("/api/problems?reference={}", reference.as_str().expect("a text"))).await.json();
        assert_eq!(found["problems"], Value::from(vec![problem.clone()]));
    }
    assert!(served.get("/api/problems?reference=unknown").await.json()["problems"][0].is_null());
    assert_eq!(served.get("/api/problems?since=soon").await.status, StatusCode::BAD_REQUEST);
}

fn now() -> Timestamp {
    Timestamp(jiff::Timestamp::now().as_millisecond().unsigned_abs())
}

/// A peer with a real ID.
struct Member {
    id: HostId,
    host: TestHost,
}

/// Two peers. Both see that `shop/db` is paused on the host `a`, and `shop/web` on the host `b`.
async fn two_hosts() -> [Member; 2] {
    let mesh = TestMesh::default();
    let start = async || {
        let key = Keypair::generate_ed25519();
        let id = HostId::new(&key.public().to_peer_id().to_string()).expect("an ID");
        let options = HostOptions { view_without_login: true, peer_key: Some(key), ..HostOptions::default() };
        Member { host: TestHost::start(id.as_str(), &mesh, options).await, id }
    };
    let mut members = [start().await, start().await];
    let hosts = [(members[0].id.clone(), "a", "shop/db"), (members[1].id.clone(), "b", "shop/web")];
    for Member { host, .. } in &mut members {
        for (id, name, subject) in &hosts {
            let facts = [Fact::Host(Host { name: (*name).to_owned(), ..Host::default() }), paused(1, subject)];
            host.served.write(|writer| writer.apply(id, facts.map(FactChange::put)));
        }
        wait_problems(&host.served, 2).await;
    }
    members
}

impl Member {
    /// Returns the status and the body.
    async fn write(&self, token: &str, subject: &str, decision: Decision) -> (u16, String) {
        // Of two writes in one millisecond, either can win.
        let last = now();
        let at = testwait::eventually("the next millisecond", async || Some(now()).filter(|now| *now > last)).await;
        let path = Write { at, subject: subject.to_owned(), decision }.request(&self.id);
        let response = self.host.served.ask("POST", &path, &[("authorization", &bearer(token))]).await;
        (response.status.as_u16(), response.json().to_string())
    }

    fn operator(&self) -> String {
        self.host.session(Role::Lifecycle)
    }

    fn own_token(&self) -> String {
        self.host.key.sign(&login(Role::Lifecycle))
    }

    fn entries(&self) -> Vec<Entry> {
        self.host.settings.changes().borrow().entries().cloned().collect()
    }

    /// Does the work of the mesh.
    fn learn(&self, entries: Vec<Entry>) {
        entries.into_iter().for_each(|entry| drop(self.host.settings.learn(entry)));
    }

    async fn problems(&self) -> Value {
        self.host.served.get("/api/problems").await.json()
    }

    async fn silenced(&self) -> Vec<Value> {
        let problems = self.problems().await["problems"].take();
        let problems = problems.as_array().expect("a list").iter();
        problems.filter(|problem| problem["silence"].is_object()).map(|problem| problem["subject"].clone()).collect()
    }
}

#[tokio::test]
async fn a_silence_of_the_operator_covers_each_host_that_has_verified_it() {
    let [a, b] = two_hosts().await;
    assert_eq!(a.write(&a.operator(), "shop/web", SILENCE).await, (200, r#"{"isForAllHosts":true}"#.into()));
    assert_eq!(a.silenced().await, ["shop/web"]);
    let first = a.entries().remove(0);
    b.learn(vec![Entry { request: first.request.replace("web", "db"), ..first.clone() }, first.clone()]);
    assert_eq!(b.silenced().await, ["shop/web"]);

    let (status, reason) = a.write(&a.own_token(), "shop/web", Decision::EndSilence).await;
    assert!(status == 409 && reason.contains("operator key"), "{status} {reason}");
    assert_eq!(a.write(&a.operator(), "shop/web", Decision::EndSilence).await.0, 200);
    b.learn([a.entries(), vec![first]].concat());
    assert_eq!(b.silenced().await, [""; 0], "an ended silence returns");
}

#[tokio::test]
async fn a_token_for_one_host_silences_only_this_host() {
    let [a, b] = two_hosts().await;
    let limited = delegation(TokenClaims { hosts: vec![a.id.to_string()], ..login(Role::Host) }).session(&a.host.key);
    let for_days = |days: u64| Decision::Silence { cause: PAUSED, until: Some(Timestamp(now().0 + days * 86_400_000)) };
    for token in [a.own_token(), limited] {
        assert_eq!(a.write(&token, "shop/web", SILENCE).await.0, 409);
        assert_eq!(a.write(&token, "shop/db", for_days(31)).await.0, 400);
        assert_eq!(a.write(&token, "shop/db", for_days(1)).await, (200, r#"{"isForAllHosts":false}"#.into()));
    }
    let maintenance = Decision::Maintenance { from: now(), until: Timestamp(now().0 + 60_000), reason: String::new() };
    assert_eq!(a.write(&a.own_token(), "shop", maintenance).await.0, 200);
    b.learn(a.entries());
    assert_eq!(b.silenced().await, ["shop/db"], "the project has a workload on another host too");
    let (status, reason) = b.write(&b.own_token(), "shop/db", Decision::EndSilence).await;
    assert!(status == 409 && reason.contains("another host has written"), "{status} {reason}");
}

#[tokio::test]
async fn a_check_that_would_not_run_or_would_replace_another_is_refused() {
    let [mut a, _] = two_hosts().await;
    let add = async |a: &Member, token: String, url: &str, host: Option<&str>| {
        let check = SharedCheck { check: url.parse().expect("a URL"), host: host.map(str::to_owned) };
        a.write(&token, url, Decision::AddCheck(check)).await
    };
    let (status, reason) = add(&a, a.operator(), "https://shop/", None).await;
    assert!(status == 409 && reason.contains("--no-checks"), "{status} {reason}");
    let willing = Fact::Monitoring(Monitoring { shared_checks: SharedChecks::All, ..Monitoring::default() });
    a.host.served.write(|writer| writer.apply(&a.id, [FactChange::put(willing)]));
    assert_eq!(add(&a, a.operator(), "https://shop/?token=aaaa-1111", None).await.0, 200);

    let cases = [
        (a.host.session(Role::Logs), "https://other/", None, "lifecycle"),
        (a.operator(), "http://127.0.0.1/", Some("a"), "host"),
        (a.operator(), "https://shop/?token=bbbb-2222", None, "another token"),
        (a.own_token(), "https://shop/?token=aaaa-1111", None, "set for all hosts"),
        (a.own_token(), "https://other/", Some("b"), "another host"),
        (a.operator(), "https://other/", Some("c"), "no host is called c"),
    ];
    for (token, url, host, want) in cases {
        let (status, reason) = add(&a, token, url, host).await;
        assert!((400..500).contains(&status) && reason.contains(want), "{url}: {status} {reason}");
    }
    assert_eq!(a.entries().len(), 1);
    let unknowns = a.problems().await["unknowns"].to_string();
    assert!(unknowns.contains("No host runs the check of https://shop") && !unknowns.contains("aaaa"), "{unknowns}");
}

#[tokio::test]
async fn the_list_of_alerts_names_the_hosts_that_lack_a_rule() {
    const RULE: &str = "disk > 85% for 10m";
    let [mut a, _] = two_hosts().await;
    assert_eq!(a.write(&a.operator(), RULE, Decision::AddAlert(RULE.parse().expect("a rule"))).await.0, 200);
    let applied = Monitoring { shared_alerts: [Monitoring::alert_id(RULE)].into(), ..Monitoring::default() };
    for host in [&a.id, &peer()] {
        a.host.served.write(|writer| writer.apply(host, [FactChange::put(Fact::Monitoring(applied.clone()))]));
    }
    let alerts = a.host.served.get("/api/alerts").await.json();
    assert!(alerts["rules"][0]["notes"].to_string().contains("It has not reached b yet"), "{alerts}");
    assert!(alerts["advice"].to_string().contains("Nobody would be told"), "{alerts}");
}

#[tokio::test]
async fn a_dismissed_problem_ends_with_a_note() {
    let [a, _] = two_hosts().await;
    assert_eq!(a.write(&a.host.session(Role::Logs), "shop/db", Decision::Dismiss(PAUSED)).await.0, 403);
    assert_eq!(a.write(&a.own_token(), "shop/db", Decision::Dismiss(PAUSED)).await.0, 200);
    assert_eq!(wait_problems(&a.host.served, 1).await[0]["subject"], "shop/web");
    let note = async || {
        let ended = a.host.served.get("/api/problems?reference=shop/db").await.json();
        ended["problems"][0]["endNote"].as_str().map(str::to_owned)
    };
    assert!(testwait::eventually("the end", note).await.contains("dismissed"));
}

#[tokio::test]
async fn only_the_operator_removes_another_host_and_only_a_lost_one() {
    let [mut a, b] = two_hosts().await;
    let (status, reason) = a.write(&a.operator(), b.id.as_str(), Decision::RemoveHost).await;
    assert!(status == 409 && reason.contains("b responds"), "{status} {reason}");
    a.host.served.write(|writer| writer.set_life(&b.id, HostLiveness::Gone { since: Timestamp(1) }));
    let (status, reason) = a.write(&a.own_token(), b.id.as_str(), Decision::RemoveHost).await;
    assert!(status == 409 && reason.contains("operator key"), "{status} {reason}");
    assert_eq!(a.write(&a.operator(), b.id.as_str(), Decision::RemoveHost).await.0, 200);
    assert!(a.host.settings.changes().borrow().removed_at(&b.id, now()).is_some());
}

#[tokio::test]
async fn a_stopped_source_and_a_silent_host_are_unknowns() {
    let [mut a, b] = two_hosts().await;
    assert_eq!(a.problems().await["unknowns"], Value::Array(Vec::new()));
    let status = Fact::Status(ProbeStatus { stopped: ["docker".to_owned()].into(), ..ProbeStatus::default() });
    a.host.served.write(|writer| {
        writer.apply(&a.id, [FactChange::put(status)]);
        writer.apply(&b.id, [FactChange::put(Fact::Expected(Expected { is_restarting: true }))]);
        writer.set_life(&b.id, HostLiveness::Suspect { since: now() });
    });
    let mut unknowns: Vec<String> = serde_json::from_value(a.problems().await["unknowns"].take()).expect("texts");
    unknowns.sort();
    assert_eq!(unknowns, ["The source docker of a has stopped working", "b was shut down, and is expected back"]);
}
