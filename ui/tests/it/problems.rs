//! Open and ended problems in `/api/problems`.

use axum::http::StatusCode;
use topology::model::fact::{Fact, Party, Symptom, SymptomKind};
use topology::model::graph::FactChange;
use topology::{FactKey, Timestamp};

use crate::harness::{Served, peer};

pub(crate) fn paused(serial: u32, name: &str) -> Fact {
    let (subject, kind) = (Party::outside(name.to_owned()), SymptomKind::Paused);
    Fact::Symptom(Symptom { serial, subject, kind, since: Timestamp(1), is_in_use: false, change: String::new() })
}

#[tokio::test]
async fn an_ended_problem_is_listed_on_request_with_its_evidence() {
    let mut served = Served::start().await;
    served.put(paused(1, "shop/db"));
    served.put(paused(2, "shop/web"));
    let before = served.get("/api/problems").await.json()["problems"].take();
    served.write(|writer| writer.apply(&peer(), [FactChange::Remove(FactKey::Symptom(1))]));
    let after = served.get("/api/problems?since=1d").await.json()["problems"].take();
    assert_eq!((&after[0], &after[1]["evidence"]), (&before[1], &before[0]["evidence"]));
    assert!(after[1]["until"].is_string(), "{after}");
    assert!(served.get("/api/problems").await.json()["problems"][1].is_null());
    assert_eq!(served.get("/api/problems?since=soon").await.status, StatusCode::BAD_REQUEST);
}
