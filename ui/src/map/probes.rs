//! `GET /api/probes`: the hosts, and the state of their sources.

use api::status::{Probe, ProbeSource};
use axum::Json;
use axum::response::{IntoResponse as _, Response};
use topology::HostId;
use topology::cluster::HostEntry;
use topology::model::fact::SourceState;
use topology::model::services::RejectedHostRules;

use crate::http::encoding::shared_json::SharedJson;
use crate::http::params::Params;
use crate::http::shared_params::At;
use crate::map::shown::Shown;

/// The hosts, and the state of their sources.
///
/// With `?sparse`, the response is only `true` or `false`: whether there is a host.
#[utoipa::path(get, path = "/api/probes", params(At), responses((status = 200, body = Vec<Probe>)))]
pub(crate) async fn probes(shown: Shown, Params(query): Params) -> Response {
    let cluster = shown.cluster();
    if query.contains_key("sparse") {
        return Json(cluster.hosts().len() > 0).into_response();
    }
    let peers = shown.mesh();
    let probe = |(peer, entry): (&HostId, &HostEntry)| {
        let read = entry.host_samples().next_back().map(|sample| entry.clock.ours(sample.at));
        let is_own = peer.as_str() == shown.server().about.id;
        Probe {
            id: peer.clone(),
            hostname: entry.graph.name().to_owned(),
            version: entry.graph.host.scope_version.clone(),
            last_seen: if is_own { read.or(Some(shown.now())) } else { peers.last_seen(peer).or(read) },
            stale: entry.life.stale(),
            sources: sources(entry).chain(cluster.rejected_service_rules(peer).map(rejected_rules)).collect(),
        }
    };
    let render = || SharedJson::new(&cluster.hosts().map(probe).collect::<Vec<_>>());
    shown.server().renders.run(render).await.into_response()
}

fn sources(entry: &HostEntry) -> impl Iterator<Item = ProbeSource> {
    let newest = entry.metrics.host().next_back();
    entry.graph.status.sources.iter().map(move |(name, source)| ProbeSource {
        name: name.clone(),
        state: source.state,
        mode: source.mode.clone(),
        reason: source.reason.clone(),
        cpu_percent: newest.and_then(|block| block.cost(name)),
        lost: newest.and_then(|block| block.lost(name)),
    })
}

/// Reports service rules of a host that are not used. This entry comes from the local peer and not from the host, because each peer
/// combines the rules of all hosts itself.
fn rejected_rules(rejected: &RejectedHostRules) -> ProbeSource {
    let name = "services".into();
    let mode = "rules".into();
    let reason = rejected.to_string();
    ProbeSource { name, state: SourceState::Degraded, mode, reason, cpu_percent: None, lost: None }
}
