//! The charts of a host, a workload or a site, for up to a year. Each host stores its own, so this peer asks them and combines their lines.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::past::Trend;
use axum::Json;
use axum::extract::State;
use futures_util::future::join_all;
use history::trends::{TrendPeriod, TrendSubject};
use topology::view::Projection;
use topology::{Cluster, HostId, NodeId, ViewKind};

use super::stored_metrics::{HOSTS_MAX, Placement, fetch_history, subject_of};
use super::{PastApi, PastError, marks};
use crate::History;
use crate::http::client::Client;
use crate::http::error::{ApiError, bad_parameter};
use crate::http::params::Params;
use crate::server::MapHosts;
use crate::server::clock;

/// Maximum number of lines of a response. Another host could send any number.
const LINES_MAX: usize = 128;

/// One request, on its way to the hosts.
#[derive(Clone, Copy)]
struct TrendQuery<'a> {
    api: &'a PastApi,
    client: Client,
    period: TrendPeriod,
}

/// The metrics of a host, a workload or a site, for up to a year.
#[utoipa::path(get, path = "/api/history/trends", responses((status = 200, body = Trend)),
    params(("of" = String, Query, description = "The ID of the node of a host or a workload, or the URL of a site. A container stands for its workload."), ("period" = inline(Option<TrendPeriod>), Query)))]
pub(crate) async fn of_cluster(
    State(api): State<Arc<PastApi>>,
    client: Client,
    Params(parameters): Params,
) -> Result<Json<Trend>, ApiError> {
    let query = TrendQuery::parse(&api, client, &parameters)?;
    let id = parameters.get("of").map_or("", String::as_str);
    let cluster = api.cluster();
    let node = node_of(&cluster, id);
    let mut trend = match &node {
        Some((_, NodeId::Host(host))) => query.of_host(host, TrendSubject::HOST).await,
        Some((_, node)) if let Some(placement) = Placement::of(&cluster, node) => query.of_workload(&placement).await,
        _ => query.of_site(&cluster, id).await,
    };
    if let Some(name) = node.and_then(|(kind, node)| subject_of(&cluster, kind, &node)) {
        trend.marks.extend(marks::of_problems(&api.problems.tracker(), &name, trend.from, clock::now()));
    }
    Ok(Json(Trend { marks: marks::ordered(trend.marks), ..trend }))
}

/// The host or the workload that an ID stands for, with its view.
fn node_of(cluster: &Cluster, id: &str) -> Option<(ViewKind, NodeId)> {
    if let Some(NodeId::Container(id)) = NodeId::parse(ViewKind::Containers, id) {
        let (peer, container) =
            cluster.hosts().find_map(|(peer, host)| Some((peer, host.graph.containers.get(&id)?)))?;
        return Some((ViewKind::Workloads, Projection::new(ViewKind::Workloads, cluster).container(peer, container)?));
    }
    [ViewKind::Hosts, ViewKind::Workloads].into_iter().find_map(|kind| Some((kind, NodeId::parse(kind, id)?)))
}

/// For peers: the trends of a host, or of its workload or site with the number `subject`.
#[utoipa::path(get, path = "/api/hosts/{host}/history/trends", responses((status = 200, body = Trend)),
    params(("subject" = Option<u64>, Query), ("period" = inline(Option<TrendPeriod>), Query)))]
pub(crate) async fn of_this_host(
    State(api): State<Arc<PastApi>>,
    client: Client,
    Params(parameters): Params,
) -> Result<Json<Trend>, ApiError> {
    let subject = parameters.get("subject").map_or("0", String::as_str);
    let subject = subject.parse().map(TrendSubject).map_err(|_| bad_parameter("subject", subject, "it is a number"))?;
    Ok(Json(TrendQuery::parse(&api, client, &parameters)?.read(&api.history, subject).await?))
}

impl<'a> TrendQuery<'a> {
    fn parse(api: &'a PastApi, client: Client, parameters: &BTreeMap<String, String>) -> Result<Self, ApiError> {
        api.past()?;
        let name = parameters.get("period").map_or("hour", String::as_str);
        let period = TrendPeriod::ALL.into_iter().find(|period| period.to_string() == name);
        Ok(Self {
            api,
            client,
            period: period.ok_or_else(|| bad_parameter("period", name, "it is hour, day, week, month or year"))?,
        })
    }

    fn empty(self, problem: Option<String>) -> Trend {
        let from = self.period.start(clock::now());
        Trend { from, step_seconds: self.period.steps().0, lines: Vec::new(), marks: Vec::new(), problem }
    }

    async fn of_workload(self, placement: &Placement<'_>) -> Trend {
        let responses =
            join_all(placement.hosts.iter().map(|host| self.of_host(host, TrendSubject::workload(placement.key))))
                .await;
        let mut sum = self.empty(placement.problem());
        for (host, trend) in placement.hosts.iter().zip(responses) {
            sum.marks.extend(trend.marks);
            sum.problem = sum.problem.or(trend.problem.filter(|_| placement.with_replicas.contains(host)));
            for line in trend.lines {
                match sum.lines.iter_mut().find(|known| (&known.metric, &known.object) == (&line.metric, &line.object))
                {
                    Some(known) => known.combine(&line),
                    None => sum.lines.push(line),
                }
            }
        }
        sum
    }

    /// Each host that checks the site has its own lines.
    async fn of_site(self, cluster: &Cluster, url: &str) -> Trend {
        let mut hosts = Vec::from_iter(cluster.sites().remove(url).into_iter().flatten().map(|(host, _)| &host.graph));
        hosts.dedup_by_key(|host| host.peer.clone());
        hosts.truncate(HOSTS_MAX);
        let responses = join_all(hosts.iter().map(|host| self.of_host(&host.peer, TrendSubject::site(url)))).await;
        let mut all = self.empty(None);
        for (host, mut trend) in hosts.into_iter().zip(responses) {
            trend.lines.iter_mut().for_each(|line| line.object = host.name().to_owned());
            all.lines.extend(trend.lines);
            all.problem = all.problem.or(trend.problem);
        }
        all
    }

    /// A failure becomes the problem of an empty trend.
    async fn of_host(self, host: &HostId, subject: TrendSubject) -> Trend {
        let server = &self.api.server;
        let result = if server.hosts == MapHosts::Peers && host.as_str() != server.about.id {
            self.fetch(host, subject).await
        } else {
            let history = server.demo_hosts.get(host).unwrap_or(&self.api.history);
            self.read(history, subject).await.map_err(|error| error.to_string())
        };
        result.unwrap_or_else(|reason| self.empty(Some(format!("values are missing: {reason}"))))
    }

    /// The lines of each host end at its own present, so only the marks depend on its clock.
    async fn fetch(self, host: &HostId, subject: TrendSubject) -> Result<Trend, String> {
        let path = |_| format!("/api/hosts/{host}/history/trends?subject={}&period={}", subject.0, self.period);
        let (Trend { mut lines, mut marks, problem, .. }, clock) = fetch_history(self.api, host, path).await?;
        lines.truncate(LINES_MAX);
        lines.iter_mut().for_each(|line| line.points.resize(self.period.steps().1 as usize, None));
        marks.iter_mut().for_each(|mark| mark.at = clock.ours(mark.at));
        Ok(Trend { lines, marks, ..self.empty(problem) })
    }

    async fn read(self, history: &History, subject: TrendSubject) -> Result<Trend, PastError> {
        let Self { api, client, period } = self;
        let empty = self.empty(None);
        let History { changes, trends: Some(trends), .. } = history.clone() else { return Ok(empty) };
        let now = clock::now();
        let workload = u32::try_from(subject.0).ok().filter(|_| subject != TrendSubject::HOST);
        let read = move || {
            let marks = changes.zip(workload).map(|(changes, key)| marks::of_changes(&changes, key, empty.from, now));
            Ok(Trend {
                lines: trends.lines(subject, period, now)?,
                marks: marks.unwrap_or_default(),
                problem: trends.problem(),
                ..empty
            })
        };
        api.past()?.queue.run(client, read).await?
    }
}
