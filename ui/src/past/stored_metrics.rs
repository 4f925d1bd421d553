//! The stored metrics of a node, for charts that reach back further than the metrics.
//!
//! Only the host of a node stores all of its metrics, so this peer asks that host. If the host does not respond, this peer uses its own
//! recording, which has the summaries of all hosts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api::ErrorCode;
use api::past::{Series, StoredMetrics};
use axum::Json;
use axum::body::to_bytes;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use history::recording::{Measured, Recording};
use rpc::connection::PeerConnection;
use tokio::time::timeout;
use topology::model::clock_offset::ClockOffset;
use topology::view::condition;
use topology::{Cluster, ContainerId, HostId, HostLiveness, MetricSample, NodeId, NodeSubject, Timestamp};

use super::{PastError, Period};
use crate::http::client::Client;
use crate::http::error::{ApiError, bad_parameter, quoted};
use crate::http::params::{Params, path_parameters};
use crate::http::shared_params::{At, Between};
use crate::http::time_parameter::optional_time;
use crate::past::PastApi;
use crate::past::time::PastTime;
use crate::server::MapHosts;
use crate::views::error::ViewError;
use crate::views::params::kind;

/// Time for which a chart waits for another host.
const FETCH_DEADLINE: Duration = Duration::from_secs(3);

/// Maximum size of the response of another host. A series of 500 samples has about 30 KB.
const RESPONSE_BYTES_MAX: usize = 512 * 1024;

/// The samples that a request wants from a host.
#[derive(Clone)]
struct Selection {
    measured: Measured,
    period: Period,
    /// When the container or process was created. Earlier samples of a pid belong to another process.
    created: Option<Timestamp>,
}

/// The stored metrics of a node.
#[utoipa::path(get, path = "/api/history/metrics/{t}/{*id}", params(Between, At), responses((status = 200, body = StoredMetrics)))]
pub(crate) async fn of_node(
    State(api): State<Arc<PastApi>>,
    client: Client,
    time: PastTime,
    path: Result<Path<(String, String)>, PathRejection>,
    Params(query): Params,
) -> Result<Json<StoredMetrics>, ApiError> {
    let (topology, id) = path_parameters(path)?;
    let kind = kind(&topology)?;
    let own = api.past()?.recording.own();
    let period = Period::parse(&query, api.server.clock.now())?;
    let node = NodeId::parse(kind, &id).ok_or_else(|| ViewError::NoNode { kind, id: quoted(&id) })?;
    let (host, measured) = match &node {
        NodeId::Host(host) => (host, Measured::Host),
        NodeId::Process(host, pid) => (host, Measured::Process(*pid)),
        NodeId::Container(id) => (own, Measured::Container(id.clone())),
        // Groups and pseudo nodes have no metrics.
        _ => {
            return Ok(Json(StoredMetrics {
                from: period.start(None),
                to: period.to,
                metrics: Vec::new(),
                problem: None,
            }));
        }
    };
    let found = find_at(&api, client, &node, time.0.unwrap_or(period.to)).await?;
    let (host, created) = found.unwrap_or_else(|| (host.clone(), None));
    let selection = Selection { measured, period, created };
    let mut problem = None;
    if host != *own && api.server.hosts == MapHosts::Peers {
        match fetch(&api, &host, &selection).await {
            Ok(metrics) => return Ok(Json(metrics)),
            Err(reason) => problem = Some(format!("only this peer's record of the host is shown: {reason}")),
        }
    }
    Ok(Json(StoredMetrics { problem, ..read(&api, client, host, selection).await? }))
}

/// For peers: the stored metrics of a host, or of its `container` or `pid`.
#[utoipa::path(get, path = "/api/hosts/{host}/history/metrics", responses((status = 200, body = StoredMetrics)),
    params(Between, ("container" = Option<String>, Query), ("pid" = Option<u32>, Query)))]
pub(crate) async fn of_this_host(
    State(api): State<Arc<PastApi>>,
    client: Client,
    Params(query): Params,
) -> Result<Json<StoredMetrics>, ApiError> {
    let own = api.past()?.recording.own().clone();
    let selection = Selection::parse(&query, api.server.clock.now())?;
    Ok(Json(read(&api, client, own, selection).await?))
}

impl Selection {
    fn parse(query: &BTreeMap<String, String>, now: Timestamp) -> Result<Self, ApiError> {
        let measured = match (query.get("container"), query.get("pid")) {
            (Some(id), _) => Measured::Container(
                ContainerId::new(id).map_err(|_| bad_parameter("container", id, "it is a full ID"))?,
            ),
            (None, Some(pid)) => {
                Measured::Process(pid.parse().map_err(|_| bad_parameter("pid", pid, "it is a number"))?)
            }
            (None, None) => Measured::Host,
        };
        Ok(Self { measured, period: Period::parse(query, now)?, created: optional_time(query, "created", now)? })
    }

    /// The query that [`Self::parse`] reads, with times by the clock of another host.
    fn query(&self, clock: ClockOffset) -> String {
        let Period { from, to } = self.period;
        let times = [("from", from.map(|from| from.min(to))), ("to", Some(to)), ("created", self.created)];
        let times = times.into_iter().filter_map(|(name, time)| Some(format!("{name}={}", clock.theirs(time?))));
        let part = match &self.measured {
            Measured::Host => None,
            Measured::Container(id) => Some(format!("container={id}")),
            Measured::Process(pid) => Some(format!("pid={pid}")),
        };
        times.chain(part).collect::<Vec<_>>().join("&")
    }
}

/// The host of a node, and when the node was created if it is a container or a process.
type Found = Option<(HostId, Option<Timestamp>)>;

/// Finds a node that existed at `at`. Usually it still exists, and then no replay is needed.
async fn find_at(api: &Arc<PastApi>, client: Client, node: &NodeId, at: Timestamp) -> Result<Found, ApiError> {
    match find(&api.cluster(), node) {
        Some((host, created)) if created <= Some(at) => Ok(Some((host, created))),
        present => Ok(find(&api.past()?.replay_at(client, at).await?.views.cluster(), node).or(present)),
    }
}

fn find(cluster: &Cluster, node: &NodeId) -> Found {
    let subject = match node {
        NodeId::Host(host) => return Some((host.clone(), None)),
        NodeId::Process(peer, pid) => {
            let graph = &cluster.host(peer)?.graph;
            let host = graph.host.clone();
            let process = graph.process(*pid)?.clone();
            NodeSubject::Process { peer: peer.clone(), host, process, container: None }
        }
        NodeId::Container(id) => {
            let hosts =
                cluster.hosts().filter_map(|(peer, entry)| Some((peer, entry, entry.graph.containers.get(id)?)));
            let (peer, entry, container) = hosts.min_by_key(|(_, entry, _)| entry.life != HostLiveness::Live)?;
            NodeSubject::Container { peer: peer.clone(), host: entry.graph.host.clone(), container: container.clone() }
        }
        _ => return None,
    };
    Some((subject.peer()?.clone(), condition::created_at(&subject, cluster)))
}

/// Reads the recording of this peer.
async fn read(api: &PastApi, client: Client, host: HostId, selection: Selection) -> Result<StoredMetrics, PastError> {
    let Selection { measured, period, created } = selection;
    let query = move |recording: &Recording| {
        let to = period.to;
        let from = period.start(recording.status().from).max(created.unwrap_or_default()).min(to);
        let metrics = recording.metrics(&host, &measured, from, to)?.into_iter().map(|series| Series {
            id: series.id.to_owned(),
            samples: series.samples.into_iter().map(|(date, value)| MetricSample { date, value }).collect(),
        });
        Ok(StoredMetrics { from, to, metrics: metrics.collect(), problem: None })
    };
    api.past()?.query(client, query).await?
}

/// Asks another host, and converts the times of its response. The error is a text for people.
async fn fetch(api: &PastApi, host: &HostId, selection: &Selection) -> Result<StoredMetrics, String> {
    let clock = match api.cluster().host(host) {
        Some(entry) if !matches!(entry.life, HostLiveness::Gone { .. }) => entry.clock,
        _ => return Err("the host is gone".to_owned()),
    };
    let path = format!("/api/hosts/{host}/history/metrics?{}", selection.query(clock));
    let asked = timeout(FETCH_DEADLINE, ask(api, host, path)).await;
    let mut response =
        asked.map_err(|_| format!("the host did not respond within {} s", FETCH_DEADLINE.as_secs()))??;
    for sample in response.metrics.iter_mut().flat_map(|series| &mut series.samples) {
        sample.date = clock.ours(sample.date);
    }
    let to = selection.period.to;
    Ok(StoredMetrics { from: clock.ours(response.from).min(to), to, problem: None, ..response })
}

async fn ask(api: &PastApi, host: &HostId, path: String) -> Result<StoredMetrics, String> {
    let mut peer = PeerConnection::open(&api.rpc, host).await.map_err(|error| error.to_string())?;
    let response = peer.get(&path).await.map_err(|error| error.to_string())?;
    match response.status() {
        status if status.is_success() => {}
        status if status == ErrorCode::NoHistory.status() => {
            return Err("the host runs with --history 0".to_owned());
        }
        status => return Err(format!("the host responded with the status {status}")),
    }
    let body = to_bytes(response.into_body(), RESPONSE_BYTES_MAX).await.ok();
    body.and_then(|body| serde_json::from_slice(&body).ok())
        .ok_or_else(|| "the host sent a malformed response".to_owned())
}
