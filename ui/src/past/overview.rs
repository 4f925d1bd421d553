//! `GET /api/history`: which times are recorded, how much changed when, and the state of both files.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use history::recording::Recording;
use history::relations::Relations;
use serde_json::{Value, json};
use tokio::task::spawn_blocking;
use topology::Timestamp;

use super::{PastError, Period};
use crate::http::client::Client;
use crate::http::error::{ApiError, bad_parameter};
use crate::http::params::Params;
use crate::past::PastApi;

/// The recording counts changes by the minute.
const DEFAULT_STEP: Duration = Duration::from_secs(60);

/// Maximum length of a step that a client can ask for: a year.
const STEP_SECS_MAX: u64 = 365 * 24 * 3600;

/// `GET /api/history`. A peer without a recording answers only with the state of its table of relations.
pub(crate) async fn serve(
    State(api): State<Arc<PastApi>>,
    client: Client,
    Params(query): Params,
) -> Result<Json<Value>, ApiError> {
    let relations = api.history.relations.clone();
    if api.history.recording.is_none() {
        let relations = relations.ok_or(PastError::NotStored)?;
        let state = spawn_blocking(move || table_state(&relations)).await.map_err(PastError::from)?;
        return Ok(Json(json!({ "bytes": 0, "bytesMax": 0, "relations": state })));
    }
    let (past, now) = (api.past()?, api.server.clock.now());
    let period = Period::parse(&query, now)?;
    let step = query.get("step").map_or(Ok(DEFAULT_STEP), |text| parse_step(text))?;
    let overview = move |recording: &Recording| overview(recording, relations.as_deref(), period, step, now);
    Ok(Json(past.query(client, overview).await?))
}

fn parse_step(text: &str) -> Result<Duration, ApiError> {
    let step = text.parse().ok().filter(|seconds| *seconds <= STEP_SECS_MAX).map(Duration::from_secs);
    step.ok_or_else(|| bad_parameter("step", text, "it is a whole number of seconds, at most a year"))
}

/// If the file cannot be read, the answer has no activity and names the problem.
fn overview(
    recording: &Recording,
    relations: Option<&Relations>,
    period: Period,
    step: Duration,
    now: Timestamp,
) -> Value {
    let text = |time: Option<Timestamp>| time.map(|time| time.to_string());
    let status = recording.status();
    let from = period.start(status.from);
    let (first_step, step, changes, gaps, failure) = match recording.activity(from, period.to, step) {
        Ok(activity) => (activity.from, activity.step, activity.changes, activity.gaps, None),
        Err(error) => (from, step, Vec::new(), Vec::new(), Some(error.to_string())),
    };
    let gaps = gaps.iter().map(|(from, to)| json!({ "from": from.to_string(), "to": to.to_string() }));
    json!({
        "from": text(status.from),
        "to": text(status.to),
        "now": now.to_string(),
        "bytes": status.bytes,
        "bytesMax": status.bytes_max,
        "problem": status.problem.or(failure),
        "relations": relations.map(table_state),
        "activity": { "from": first_step.to_string(), "stepSeconds": step.as_secs(), "changes": changes },
        "gaps": gaps.collect::<Vec<_>>(),
    })
}

fn table_state(relations: &Relations) -> Value {
    let status = relations.status();
    json!({
        "knownSince": status.known_since.map(|time| time.to_string()),
        "bytes": status.bytes,
        "bytesMax": status.bytes_max,
        "problem": status.problem,
    })
}
