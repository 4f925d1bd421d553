//! `GET /api/problems`: what is broken, and why. See [`topology::problems`].

use std::sync::Arc;

use api::map::Problems;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::Response;

use crate::http::encoding::shared_json::SharedJson;
use crate::http::error::ApiError;
use crate::http::params::Params;
use crate::http::shared_params::{At, EndedSince};
use crate::http::time_parameter::optional_time;
use crate::map::MapApi;
use crate::map::shown::Shown;

/// The problems of all hosts, the worst first. Within one severity, the open ones come before the ended ones.
#[utoipa::path(get, path = "/api/problems", params(At, EndedSince), responses((status = 200, body = Problems)))]
pub(crate) async fn problems(
    State(api): State<Arc<MapApi>>,
    shown: Shown,
    Params(query): Params,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let since = optional_time(&query, "since", shown.now())?;
    let response = || {
        let cluster = shown.cluster();
        let now = shown.now();
        let mut problems = topology::problems::of(&cluster);
        if shown.is_live() {
            // Otherwise a problem that has just ended would be in neither list.
            api.problems.observe(&problems, now);
        }
        let silences = api.auth.silences.mark(&cluster, &mut problems, now);
        // After a failover, the cluster lacks the hosts that have not returned.
        let is_missing = |problem: &topology::problems::Problem| {
            problem.is_of_lost_hosts() && problem.hosts().all(|id| cluster.host(id).is_none())
        };
        problems.extend(api.stored_problems.iter().flat_map(|log| log.open_problems()).filter(is_missing));
        let log = api.stored_problems.as_ref().unwrap_or(&api.problems);
        problems.extend(since.into_iter().flat_map(|since| log.ended_between(since, now)));
        problems.sort_by_key(|problem| problem.severity);
        SharedJson::new(&Problems { problems, silences })
    };
    Ok(shown.server().if_changed(&headers, shown.server().renders.run(response).await))
}
