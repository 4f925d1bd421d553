//! Open, ended and silenced problems in `/api/problems`.

use access::{Role, TokenClaims};
use axum::http::StatusCode;
use jiff::SignedDuration;
use serde_json::Value;
use testwait::WAIT_MAX;
use tokio::time::timeout;
use topology::model::fact::{Container, Fact, Silence, Symptom, SymptomEndpoint, SymptomKind};
use topology::model::graph::FactChange;
use topology::{FactKey, HostId, Timestamp};

use crate::harness::{Served, id, peer};
use crate::hosts::{HostOptions, TestHost, TestMesh, bearer, delegation, login};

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
async fn an_ended_problem_is_listed_on_request_with_its_evidence() {
    let mut served = Served::start().await;
    served.put(paused(1, "shop/db"));
    served.put(paused(2, "shop/web"));
    let before = wait_problems(&served, 2).await;
    served.write(|writer| writer.apply(&peer(), [FactChange::Remove(FactKey::Symptom(1))]));
    wait_problems(&served, 1).await;
    let after = served.get("/api/problems?since=1d").await.json()["problems"].take();
    assert_eq!((&after[0], &after[1]["evidence"]), (&before[1], &before[0]["evidence"]));
    assert!(after[1]["until"].is_string(), "{after}");
    for (problem, reference) in [(&after[1], &before[0]["reference"]), (&after[0], &before[1]["id"])] {
        let found =
            served.get(&format!("/api/problems?reference={}", reference.as_str().expect("a text"))).await.json();
        assert_eq!(found["problems"], Value::from(vec![problem.clone()]));
    }
    assert!(served.get("/api/problems?reference=unknown").await.json()["problems"][0].is_null());
    assert_eq!(served.get("/api/problems?since=soon").await.status, StatusCode::BAD_REQUEST);
}

fn host_id(name: &str) -> HostId {
    HostId::new(name).expect("an ID")
}

/// Two peers. Both see that `shop/db` is paused on the first host, and `shop/web` on the second one.
async fn two_hosts() -> [TestHost; 2] {
    let mesh = TestMesh::default();
    let start = |id| TestHost::start(id, &mesh, HostOptions { view_without_login: true, ..HostOptions::default() });
    let mut hosts = [start("peer-a").await, start("peer-b").await];
    for host in &mut hosts {
        host.served.put(paused(1, "shop/db"));
        host.served.write(|writer| writer.apply(&host_id("peer-b"), [FactChange::put(paused(1, "shop/web"))]));
        wait_problems(&host.served, 2).await;
    }
    hosts
}

/// Asks a host for a silence. Returns the status and the body.
async fn silence(host: &TestHost, token: &str, subject: &str, hours: i64) -> (u16, String) {
    let from = jiff::Timestamp::now();
    let path = host
        .path(&format!("silences?subject={subject}&from={from}&until={}", from + SignedDuration::from_hours(hours)));
    let response = host.served.ask("POST", &path, &[("authorization", &bearer(token))]).await;
    (response.status.as_u16(), response.json().to_string())
}

fn stored(host: &TestHost) -> Vec<Silence> {
    host.silences.changes().borrow().values().cloned().collect()
}

/// Does the work of the mesh.
fn publish(to: &mut TestHost, origin: &str, silences: impl IntoIterator<Item = Silence>) {
    to.served
        .write(|writer| writer.apply(&host_id(origin), silences.into_iter().map(Fact::Silence).map(FactChange::put)));
}

async fn wait_stored(host: &TestHost, is_wanted: impl Fn(&[&Silence]) -> bool) {
    let mut changes = host.silences.changes();
    let found = timeout(WAIT_MAX, changes.wait_for(|all| is_wanted(&Vec::from_iter(all.values()))));
    assert!(found.await.is_ok(), "{:?}", stored(host));
}

async fn silenced(host: &TestHost) -> Vec<Value> {
    let problems = host.served.get("/api/problems").await.json()["problems"].take();
    let problems = problems.as_array().expect("a list").iter();
    problems.filter(|problem| problem["silence"].is_object()).map(|problem| problem["subject"].clone()).collect()
}

#[tokio::test]
async fn a_silence_of_the_operator_covers_each_host_that_has_verified_it() {
    let [a, mut b] = two_hosts().await;
    assert_eq!(
        silence(&a, &a.session(Role::Lifecycle), "shop/web", 1).await,
        (200, r#"{"isForAllHosts":true}"#.into())
    );
    let first = stored(&a).remove(0);
    assert_eq!(silenced(&a).await, ["shop/web"]);

    let mut proof = first.proof.clone().expect("a proof");
    proof.request = proof.request.replace("shop/web", "shop/db");
    let forged = Silence { subject: "shop/db".to_owned(), proof: Some(proof), ..first.clone() };
    publish(&mut b, "peer-0", [forged]);
    publish(&mut b, "peer-1", [Silence { subject: "shop/db".to_owned(), ..first.clone() }]);
    wait_stored(&b, |all| !all.is_empty()).await;
    assert_eq!((stored(&b), silenced(&b).await), (stored(&a), vec!["shop/web".into()]));

    let (status, reason) = silence(&a, &a.key.sign(&login(Role::Host)), "shop/web", 0).await;
    assert!(status == 409 && reason.contains("operator key"), "{status} {reason}");
    assert_eq!(silence(&a, &a.session(Role::Lifecycle), "shop/web", 0).await.0, 200);
    publish(&mut b, "peer-a", stored(&a));
    publish(&mut b, "peer-z", [first.clone()]);
    wait_stored(&b, |all| *all[0] != first).await;
    assert_eq!((stored(&b), silenced(&b).await), (stored(&a), vec![]), "an ended silence returns");
}

#[tokio::test]
async fn a_token_for_one_host_silences_only_this_host() {
    let [a, mut b] = two_hosts().await;
    let limited = delegation(TokenClaims { hosts: vec!["peer-a".to_owned()], ..login(Role::Host) }).session(&a.key);
    for token in [a.key.sign(&login(Role::Lifecycle)), limited] {
        assert_eq!(silence(&a, &token, "shop/web", 1).await.0, 409);
        assert_eq!(silence(&a, &token, "shop/db", 31 * 24).await.0, 400);
        assert_eq!(silence(&a, &token, "shop/db", 1).await, (200, r#"{"isForAllHosts":false}"#.into()));
    }
    let own = stored(&a).remove(0);
    publish(&mut b, "peer-a", [Silence { subject: "shop/web".to_owned(), ..own.clone() }]);
    assert_eq!(silenced(&b).await, [""; 0]);
    publish(&mut b, "peer-a", [Silence { subject: "a".to_owned(), ..own }]);
    assert_eq!(silenced(&b).await, ["shop/db"], "the name of a host stands for its workloads");
    assert_eq!(silence(&b, &b.session(Role::Lifecycle), "a", 0).await.0, 200);
    assert_eq!(silenced(&b).await, [""; 0], "the operator cannot end the silence of a lost host");
}

#[tokio::test]
async fn a_label_silences_a_workload_until_it_has_a_container_without_it() {
    let [mut a, _] = two_hosts().await;
    let plain = |digit, name: &str| Container { name: name.to_owned(), ..Container::new(id(digit)) };
    let labelled = |digit, name| {
        Fact::Container(Container {
            labels: [(Silence::LABEL.to_owned(), "true".to_owned())].into(),
            ..plain(digit, name)
        })
    };
    let namesakes = [Fact::Container(plain('a', "db")), labelled('b', "db")];
    let facts = namesakes.into_iter().chain([labelled('d', "removed"), labelled('e', "replaced")]);
    a.served.write(|writer| writer.apply(&peer(), facts.map(FactChange::put)));
    wait_stored(&a, |all| all.len() == 2).await;
    let changes =
        [FactChange::Remove(FactKey::Container(id('d'))), FactChange::put(Fact::Container(plain('e', "replaced")))];
    a.served.write(|writer| writer.apply(&peer(), changes));
    wait_stored(&a, |all| all.len() == 1).await;
    assert_eq!(stored(&a)[0].subject, "a/removed");
}
