//! The stored metrics of a node, for charts that reach back further than the live metrics.
//!
//! Only the host of a node stores all of its metrics, so this peer asks that host. If the host does not respond, this peer uses its own
//! recording, which has the summaries of all hosts. The metrics of a workload are combined from those of its hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use api::ErrorCode;
use api::past::{Series, StoredMetrics};
use axum::Json;
use axum::body::to_bytes;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use futures_util::future::join_all;
use history::recording::{Measured, POINTS_MAX, Recording};
use rpc::connection::PeerConnection;
use serde::de::DeserializeOwned;
use tokio::time::timeout;
use topology::cluster::HostEntry;
use topology::model::clock_offset::ClockOffset;
use topology::model::fact::{Container, SymptomEndpoint};
use topology::model::workload::Workload;
use topology::view::{Projection, condition};
use topology::{
    Cluster, ContainerId, HostId, HostLiveness, MetricSample, NodeId, NodeSubject, Timestamp, ViewKind, replica_metrics,
};

use super::{PastError, Period, marks};
use crate::http::client::Client;
use crate::http::error::{ApiError, bad_parameter, quoted};
use crate::http::params::{Params, path_parameters};
use crate::http::shared_params::{At, Between};
use crate::http::time_parameter::optional_time;
use crate::past::PastApi;
use crate::past::stores::History;
use crate::past::time::PastTime;
use crate::server::{MapHosts, clock};
use crate::views::error::ViewError;
use crate::views::params::kind;

/// Time for which a chart waits for another host.
const FETCH_DEADLINE: Duration = Duration::from_secs(3);

/// Maximum size of the response of another host. A series of 500 samples has about 30 KB.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// Maximum number of hosts that one chart of a workload asks. Those with its replicas come first.
pub(super) const HOSTS_MAX: usize = 32;

/// Time between two stored samples, in milliseconds.
const STORED_STEP_MS: u64 = 15_000;

/// The samples that a request wants from a host.
#[derive(Clone)]
struct Selection {
    measured: Measured,
    period: Period,
    /// When the process was created. Earlier samples of a pid belong to another process.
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
    let period = Period::parse(&query, clock::now())?;
    let node = NodeId::parse(kind, &id).ok_or_else(|| ViewError::NoNode { kind, id: quoted(&id) })?;
    let of_one_host = async |host: &HostId, measured| {
        let found = find_at(&api, client, &node, time.0.unwrap_or(period.to)).await?;
        let (host, created) = found.unwrap_or_else(|| (host.clone(), None));
        let created = created.filter(|_| matches!(measured, Measured::Process(_)));
        Ok::<_, ApiError>(of_host(&api, client, host, Selection { measured, period, created }).await?)
    };
    let mut stored = match &node {
        NodeId::Host(host) => of_one_host(host, Measured::Host).await?,
        NodeId::Process(host, pid) => of_one_host(host, Measured::Process(*pid)).await?,
        NodeId::Container(id) => of_one_host(own, Measured::Container(id.clone())).await?,
        NodeId::Workload(_) => of_workload(&api, client, &node, period).await?,
        // Groups and pseudo nodes have no metrics.
        _ => empty(period),
    };
    if let Some(subject) = subject_of(&api.cluster(), kind, &node) {
        stored.marks.extend(marks::of_problems(&api.problems.tracker(), &subject, stored.from, stored.to));
    }
    Ok(Json(StoredMetrics { marks: marks::ordered(stored.marks), ..stored }))
}

fn empty(period: Period) -> StoredMetrics {
    StoredMetrics { from: period.start(None), to: period.to, metrics: Vec::new(), marks: Vec::new(), problem: None }
}

async fn of_host(
    api: &PastApi,
    client: Client,
    host: HostId,
    selection: Selection,
) -> Result<StoredMetrics, PastError> {
    let mut problem = None;
    if host != *api.past()?.recording.own() && api.server.hosts == MapHosts::Peers {
        match fetch(api, &host, &selection).await {
            Ok(metrics) => return Ok(metrics),
            Err(reason) => problem = Some(format!("only a summary of the host is shown: {reason}")),
        }
    }
    Ok(StoredMetrics { problem, ..read(api, client, host, selection).await? })
}

/// The hosts to ask about a workload. Replicas move, so hosts without one are asked too.
pub(super) struct Placement<'a> {
    /// See [`Workload::key`].
    pub(super) key: u32,
    pub(super) hosts: Vec<&'a HostId>,
    pub(super) with_replicas: BTreeSet<&'a HostId>,
}

impl<'a> Placement<'a> {
    /// `None` if the node is no workload.
    pub(super) fn of(cluster: &'a Cluster, node: &'a NodeId) -> Option<Self> {
        let NodeId::Workload(path) = node else { return None };
        let [place, project, name] = path.splitn(3, '/').collect::<Vec<_>>()[..] else { return None };
        let is_in_place = |host: &&HostEntry| {
            place.is_empty() || host.graph.peer.as_str() == place || host.graph.members.contains_key(place)
        };
        let with_replicas: BTreeSet<_> =
            containers_of(cluster, ViewKind::Workloads, node).map(|(host, _)| &host.graph.peer).collect();
        let mut hosts =
            Vec::from_iter(cluster.hosts().map(|(_, host)| host).filter(is_in_place).map(|host| &host.graph.peer));
        hosts.sort_by_key(|host| !with_replicas.contains(host));
        hosts.truncate(HOSTS_MAX);
        Some(Self { key: Workload::key_of(project, name), hosts, with_replicas })
    }

    pub(super) fn problem(&self) -> Option<String> {
        let hosts = self.with_replicas.len();
        (hosts > HOSTS_MAX).then(|| format!("only the replicas on {HOSTS_MAX} of {hosts} hosts are shown"))
    }
}

async fn of_workload(api: &PastApi, client: Client, node: &NodeId, period: Period) -> Result<StoredMetrics, PastError> {
    let cluster = api.cluster();
    let Some(placement) = Placement::of(&cluster, node) else { return Ok(empty(period)) };
    let selection = Selection { measured: Measured::Workload(placement.key), period, created: None };
    let Placement { hosts, with_replicas, .. } = &placement;
    let responses = join_all(hosts.iter().map(|host| of_host(api, client, (*host).clone(), selection.clone()))).await;

    let mut stored = empty(period);
    let mut by_id = BTreeMap::<String, Vec<Vec<MetricSample>>>::new();
    for (host, response) in hosts.iter().zip(responses) {
        let StoredMetrics { from, metrics, marks, problem, .. } = response?;
        stored.from = stored.from.min(from);
        stored.marks.extend(marks);
        stored.problem = stored.problem.or(problem.filter(|_| with_replicas.contains(host)));
        for series in metrics {
            by_id.entry(series.id).or_default().push(series.samples);
        }
    }
    stored.problem = placement.problem().or(stored.problem);
    let step_ms = ((stored.to.0 - stored.from.0) / POINTS_MAX as u64).max(STORED_STEP_MS);
    let combined =
        |(id, all): (String, Vec<_>)| Series { samples: replica_metrics::combined_samples(&id, &all, step_ms), id };
    Ok(StoredMetrics { metrics: by_id.into_iter().map(combined).collect(), ..stored })
}

/// The containers that a node stands for or contains, with their hosts.
fn containers_of<'a>(
    cluster: &'a Cluster,
    kind: ViewKind,
    node: &'a NodeId,
) -> impl Iterator<Item = (&'a HostEntry, &'a Container)> {
    let ids = Projection::new(kind, cluster);
    let all =
        cluster.hosts().flat_map(|(_, host)| host.graph.containers.values().map(move |container| (host, &**container)));
    all.filter(move |(host, container)| ids.has_container(node, &host.graph.peer, container))
}

/// The name by which problems know a node.
pub(super) fn subject_of(cluster: &Cluster, kind: ViewKind, node: &NodeId) -> Option<String> {
    if let NodeId::Host(host) = node {
        return Some(cluster.host(host)?.graph.name().to_owned());
    }
    let (host, container) = containers_of(cluster, kind, node).next()?;
    Some(SymptomEndpoint::of_container(&host.graph, container).name)
}

/// For peers: the stored metrics of a host, or of its `container`, `pid` or `workload`.
#[utoipa::path(get, path = "/api/hosts/{host}/history/metrics", responses((status = 200, body = StoredMetrics)),
    params(Between, ("container" = Option<String>, Query), ("pid" = Option<u32>, Query), ("workload" = Option<u32>, Query)))]
pub(crate) async fn of_this_host(
    State(api): State<Arc<PastApi>>,
    client: Client,
    Params(query): Params,
) -> Result<Json<StoredMetrics>, ApiError> {
    let own = api.past()?.recording.own().clone();
    let selection = Selection::parse(&query, clock::now())?;
    Ok(Json(read(&api, client, own, selection).await?))
}

impl Selection {
    fn parse(query: &BTreeMap<String, String>, now: Timestamp) -> Result<Self, ApiError> {
        let number = |name, text: &String| text.parse().map_err(|_| bad_parameter(name, text, "it is a number"));
        let measured = match ["container", "pid", "workload"].map(|name| query.get(name)) {
            [Some(id), ..] => Measured::Container(
                ContainerId::new(id).map_err(|_| bad_parameter("container", id, "it is a full ID"))?,
            ),
            [_, Some(pid), _] => Measured::Process(number("pid", pid)?),
            [.., Some(key)] => Measured::Workload(number("workload", key)?),
            _ => Measured::Host,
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
            Measured::Workload(key) => Some(format!("workload={key}")),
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
    let workload = match &measured {
        Measured::Workload(key) => Some(*key),
        Measured::Container(id) => {
            api.cluster().host(&host).and_then(|host| host.graph.containers.get(id)).map(|own| Workload::of(own).key())
        }
        Measured::Host | Measured::Process(_) => None,
    };
    let History { changes, recording, .. } = api.server.demo_hosts.get(&host).unwrap_or(&api.history).clone();
    let query = move |own: &Recording| {
        let recording = recording.as_deref().unwrap_or(own);
        let to = period.to;
        let from = period.start(recording.status().from).max(created.unwrap_or_default()).min(to);
        let metrics = recording.metrics(&host, &measured, from, to)?.into_iter().map(|series| Series {
            id: series.id.to_owned(),
            samples: series.samples.into_iter().map(|(date, value)| MetricSample { date, value }).collect(),
        });
        let changed = changes.zip(workload).filter(|_| host == *recording.own());
        let marks = changed.map(|(changes, workload)| marks::of_changes(&changes, workload, from, to));
        Ok(StoredMetrics { from, to, metrics: metrics.collect(), marks: marks.unwrap_or_default(), problem: None })
    };
    api.past()?.query(client, query).await?
}

/// Asks another host, and converts the times of its response. The error is a text for people.
async fn fetch(api: &PastApi, host: &HostId, selection: &Selection) -> Result<StoredMetrics, String> {
    let (mut response, clock): (StoredMetrics, _) =
        fetch_history(api, host, |clock| format!("/api/hosts/{host}/history/metrics?{}", selection.query(clock)))
            .await?;
    for sample in response.metrics.iter_mut().flat_map(|series| &mut series.samples) {
        sample.date = clock.ours(sample.date);
    }
    response.marks.iter_mut().for_each(|mark| mark.at = clock.ours(mark.at));
    let to = selection.period.to;
    Ok(StoredMetrics { from: clock.ours(response.from).min(to), to, problem: None, ..response })
}

/// Gets a document of the history of another host, and the clock of that host. The error is a text for people.
pub(super) async fn fetch_history<T: DeserializeOwned>(
    api: &PastApi,
    host: &HostId,
    path: impl FnOnce(ClockOffset) -> String,
) -> Result<(T, ClockOffset), String> {
    let clock = match api.cluster().host(host) {
        Some(entry) if !matches!(entry.life, HostLiveness::Gone { .. }) => entry.clock,
        _ => return Err("the host is gone".to_owned()),
    };
    let asked = timeout(FETCH_DEADLINE, ask(api, host, path(clock))).await;
    Ok((asked.map_err(|_| format!("the host did not respond within {} s", FETCH_DEADLINE.as_secs()))??, clock))
}

async fn ask<T: DeserializeOwned>(api: &PastApi, host: &HostId, path: String) -> Result<T, String> {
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
