//! `GET /api/problems`: what is broken, and why. See [`diagnosis`].

use std::sync::Arc;
use std::time::Duration;

use api::map::Problems;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::Response;
use diagnosis::{Problem, Silences, diagnose, new_errors, unknowns};
use tokio::time::sleep;
use topology::{Cluster, Timestamp};

use crate::http::encoding::shared_json::SharedJson;
use crate::http::error::ApiError;
use crate::http::params::Params;
use crate::http::shared_params::{At, EndedSince, OutageReference};
use crate::http::time_parameter::optional_time;
use crate::map::shown::Shown;
use crate::map::{MapApi, notifiers, sites};

/// Time between two looks at the cluster.
const INTERVAL: Duration = Duration::from_secs(2);

/// The problems of all hosts, the worst first. Within one severity, the open ones come before the ended ones.
#[utoipa::path(get, path = "/api/problems", params(At, EndedSince, OutageReference), responses((status = 200, body = Problems)))]
pub(crate) async fn problems(
    State(api): State<Arc<MapApi>>,
    shown: Shown,
    Params(query): Params,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let since = optional_time(&query, "since", shown.now())?;
    let response = || SharedJson::new(&list(&api, &shown, since, query.get("reference").map(String::as_str)));
    Ok(shown.server().if_changed(&headers, shown.server().renders.run(response).await))
}

impl MapApi {
    /// Feeds the log with the problems of the cluster. Runs until it is dropped.
    pub(crate) async fn follow_problems(&self) {
        loop {
            sleep(INTERVAL).await;
            self.update_problems();
        }
    }

    /// Gives the log the current problems. The service feeds that of a tenant.
    pub(crate) fn update_problems(&self) {
        let cluster = self.server.cluster.borrow().clone();
        // A peer that starts has not heard of the other hosts yet, so it gives no verdict.
        let own = cluster.hosts().find(|(peer, _)| peer.as_str() == self.server.about.id);
        if !self.is_tenant && own.is_none_or(|(_, own)| own.has_complete_facts()) {
            self.problems.observe(&cluster, &diagnose(&cluster), &self.auth.settings.silences(&cluster));
        }
    }
}

/// Applies the silences at once, although the tracker learns of a new one only in its next round.
pub(crate) fn apply(silences: &Silences, cluster: &Cluster, problems: &mut Vec<Problem>, now: Timestamp) {
    problems.retain(|problem| silences.dismissal(cluster, problem).is_none_or(|dismissal| dismissal.from > now));
    for problem in problems {
        problem.silence = silences.covering(cluster, problem, now).cloned();
    }
}

fn list(api: &MapApi, shown: &Shown, ended_since: Option<Timestamp>, reference: Option<&str>) -> Problems {
    let cluster = shown.cluster();
    let now = shown.now();
    let mut problems = if shown.is_live() { api.problems.tracker().current() } else { diagnose(&cluster) };
    let silences = api.auth.settings.silences(&cluster);
    apply(&silences, &cluster, &mut problems, now);
    let silences = silences.listed(&cluster, &problems, now);
    let mut unknowns = unknowns(&cluster);
    unknowns.extend(sites::unknowns(&cluster, &shown.watched()));
    unknowns.retain(|unknown| problems.iter().all(|problem| problem.summary != *unknown));
    let new_errors = new_errors(&cluster);
    let tracker = api.problems.tracker();
    if let Some(reference) = reference {
        let found = tracker.find(reference);
        let open = found
            .as_ref()
            .and_then(|found| problems.into_iter().find(|open| found.until.is_none() && open.id == found.id));
        return Problems {
            problems: open.or(found).into_iter().collect(),
            silences,
            unknowns,
            new_errors,
            watched_since: None,
            notify_advice: None,
        };
    }
    if let Some(since) = ended_since {
        problems.extend(
            tracker
                .past()
                .into_iter()
                .filter(|problem| problem.until.is_some_and(|until| (since..=now).contains(&until))),
        );
    }
    problems.sort_by_key(|problem| problem.severity);
    // A tenant is also watched while its page does not run.
    let knows_start = ended_since.is_some() && !api.is_tenant;
    let watched_since = knows_start.then(|| api.server.started.to_string());
    let notify_advice = notifiers::single_sender_advice(&cluster).filter(|_| !api.is_tenant);
    Problems { problems, silences, unknowns, new_errors, watched_since, notify_advice }
}
