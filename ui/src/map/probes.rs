//! `GET /api/probes`: the hosts, and the state of their sources.

use std::borrow::Cow;

use axum::Json;
use axum::response::{IntoResponse as _, Response};
use serde::Serialize;
use topology::cluster::HostEntry;
use topology::model::fact::SourceState;
use topology::model::services::RejectedHostRules;
use topology::{HostId, StaleSince, Timestamp};

use crate::http::encoding::shared_json::SharedJson;
use crate::http::params::Params;
use crate::map::shown::Shown;
use crate::peers::MeshReport;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Probe<'a> {
    id: &'a HostId,
    hostname: &'a str,
    version: &'a str,
    /// Time of the last contact in RFC 3339, by the local clock. `None` if neither the mesh nor the metrics of the host
    /// contain a time.
    last_seen: Option<String>,
    /// `None` if the host is live.
    #[serde(skip_serializing_if = "Option::is_none")]
    stale: Option<StaleSince>,
    sources: Vec<ProbeSource<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ProbeSource<'a> {
    name: &'a str,
    state: SourceState,
    mode: &'a str,
    reason: Cow<'a, str>,
    /// Percent of one CPU. `None` until it has been measured, and while this peer does not fetch the gauges of the host.
    cpu_percent: Option<f64>,
    /// Number of events that the source has missed since it started. `None` if it does not count them.
    lost: Option<u64>,
}

impl<'a> Probe<'a> {
    fn of(
        peer: &'a HostId,
        entry: &'a HostEntry,
        refused: Option<&RejectedHostRules>,
        own: &str,
        peers: &MeshReport,
        now: Timestamp,
    ) -> Self {
        let newest = entry.gauges.host().next_back();
        let sources = entry.graph.status.sources.iter().map(|(name, source)| ProbeSource {
            name,
            state: source.state,
            mode: &source.mode,
            reason: source.reason.as_str().into(),
            cpu_percent: newest.and_then(|block| block.cost(name)),
            lost: newest.and_then(|block| block.lost(name)),
        });
        let read = entry.host_samples().next_back().map(|sample| entry.clock.ours(sample.at));
        let last_seen = if peer.as_str() == own { read.or(Some(now)) } else { peers.heard_at(peer).or(read) };
        Self {
            id: peer,
            hostname: entry.graph.name(),
            version: &entry.graph.host.scope_version,
            last_seen: last_seen.map(|at| at.to_string()),
            stale: entry.life.stale(),
            sources: sources.chain(refused.map(ProbeSource::of_services)).collect(),
        }
    }
}

impl ProbeSource<'_> {
    /// Reports service rules of a host that are not used. This entry comes from the local peer and not from the host,
    /// because each peer combines the rules of all hosts itself.
    fn of_services(refused: &RejectedHostRules) -> Self {
        let reason = refused.to_string().into();
        Self { name: "services", state: SourceState::Degraded, mode: "rules", reason, cpu_percent: None, lost: None }
    }
}

/// `GET /api/probes`.
pub(crate) async fn probes(shown: Shown, Params(query): Params) -> Response {
    let cluster = shown.cluster();
    if query.contains_key("sparse") {
        return Json(cluster.hosts().len() > 0).into_response();
    }
    let (own, peers) = (&shown.server().about.id, shown.mesh());
    let probes: Vec<_> = cluster
        .hosts()
        .map(|(peer, entry)| Probe::of(peer, entry, cluster.rejected_service_rules(peer), own, &peers, shown.now()))
        .collect();
    SharedJson::new(&probes).into_response()
}
