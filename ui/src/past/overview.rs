//! `GET /api/history`: which times are recorded, how much changed when, and the state of both files.

use std::sync::Arc;
use std::time::Duration;

use api::past::{Activity, FileState, Overview, Recorded};
use axum::Json;
use axum::extract::State;
use history::changes::ChangeStore;
use history::recording::Recording;
use topology::Timestamp;

use super::{PastError, Period};
use crate::http::client::Client;
use crate::http::error::{ApiError, bad_parameter};
use crate::http::params::Params;
use crate::http::shared_params::Between;
use crate::past::PastApi;
use crate::server::clock;

/// The recording counts changes by the minute.
const DEFAULT_STEP: Duration = Duration::from_secs(60);

/// Maximum length of a step that a client can ask for: a year.
const STEP_SECS_MAX: u64 = 365 * 24 * 3600;

/// Which times are recorded, and how much has changed when.
#[utoipa::path(get, path = "/api/history", responses((status = 200, body = Overview)),
    params(Between, ("step" = Option<u64>, Query, description = "Seconds per step of the activity. The default is 60.")))]
pub(crate) async fn serve(
    State(api): State<Arc<PastApi>>,
    client: Client,
    Params(query): Params,
) -> Result<Json<Overview>, ApiError> {
    let store = api.history.changes.clone();
    if api.history.recording.is_none() {
        let store = store.ok_or(PastError::NotStored)?;
        let state = api.table_queue.run(client, move || store_state(&store)).await.map_err(PastError::from)?;
        return Ok(Json(Overview { change_store: Some(state), ..Overview::default() }));
    }
    let past = api.past()?;
    let now = clock::now();
    let period = Period::parse(&query, now)?;
    let step = query.get("step").map_or(Ok(DEFAULT_STEP), |text| parse_step(text))?;
    let trends = api.history.trends.clone();
    let overview = move |recording: &Recording| {
        let mut overview = overview(recording, store.as_deref(), period, step, now);
        // The trends share the size limit of the recording, so people know them as a part of it.
        if let Some(recorded) = overview.recording.as_mut().filter(|recorded| recorded.problem.is_none()) {
            recorded.problem = trends.and_then(|trends| trends.problem());
        }
        overview
    };
    Ok(Json(past.query(client, overview).await?))
}

fn parse_step(text: &str) -> Result<Duration, ApiError> {
    let step = text.parse().ok().filter(|seconds| *seconds <= STEP_SECS_MAX).map(Duration::from_secs);
    step.ok_or_else(|| bad_parameter("step", text, "it is a whole number of seconds, at most a year"))
}

/// If the file cannot be read, the response has no activity and names the problem.
fn overview(
    recording: &Recording,
    store: Option<&ChangeStore>,
    period: Period,
    step: Duration,
    now: Timestamp,
) -> Overview {
    let status = recording.status();
    let from = period.start(status.from);
    let (first_step, step, changes, gaps, failure) = match recording.activity(from, period.to, step) {
        Ok(activity) => (activity.from, activity.step, activity.changes, activity.gaps, None),
        Err(error) => (from, step, Vec::new(), Vec::new(), Some(error.to_string())),
    };
    let recorded = Recorded {
        from: status.from,
        to: status.to,
        now,
        problem: status.problem.or(failure),
        activity: Activity { from: first_step, step_seconds: step.as_secs(), changes },
        gaps: gaps.into_iter().map(|(from, to)| api::past::Period { from, to }).collect(),
    };
    Overview {
        bytes: status.bytes,
        bytes_max: status.bytes_max,
        change_store: store.map(store_state),
        recording: Some(recorded),
    }
}

fn store_state(store: &ChangeStore) -> FileState {
    let status = store.status();
    FileState {
        known_since: status.known_since,
        bytes: status.bytes,
        bytes_max: status.bytes_max,
        problem: status.problem,
    }
}
