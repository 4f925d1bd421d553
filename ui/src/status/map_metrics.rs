//! The map in `/metrics`: the disks, containers, workloads and sites of this host, their edges, and the problems of all hosts.
//!
//! Each request creates the series anew, so they end with their subjects. Only the URL of a site can have an address or a port.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;

use api::printable::fitted;
use api::sites::{Availability, SiteRow};
use diagnosis::{Problem, Severity};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use topology::cluster::HostEntry;
use topology::model::fact::{Direction, SymptomEndpoint};
use topology::model::metrics::{ContainerMetrics, RequestMetrics, RequestSample};
use topology::{Cluster, Endpoint, HostId, MetricValue};

/// Maximum number of series of one metric.
const SERIES_MAX: usize = 1000;

/// Maximum width of the value of a label.
const LABEL_COLUMNS_MAX: usize = 128;

/// The name of a metric without the prefix, and its help text.
type Metric = (&'static str, &'static str);

const RUNNING: Metric = ("container_running", "1 if a container has processes, otherwise 0");
const CPU: Metric = ("container_cpu_ratio", "CPU usage of a container, as part of all CPUs of its host");
const MEMORY: Metric = ("container_memory_bytes", "Memory of a container, without inactive file pages");
const MEMORY_LIMIT: Metric = ("container_memory_limit_bytes", "Memory limit of a container, or the memory of its host");
const RESTARTS: Metric = ("workload_restarts", "Automatic restarts of the current replicas of a workload");
/// These metrics of a workload or a host are those of its charts. The columns are their IDs there, and a divisor.
#[rustfmt::skip]
const OF_CHARTS: [(&str, f64, Metric); 8] = [
    ("docker_cpu_total_usage", 100.0, ("workload_cpu_ratio", "CPU usage of a workload, as part of all CPUs of its host")),
    ("docker_memory_usage", 1.0, ("workload_memory_bytes", "Memory of a workload")),
    ("requests_per_second", 1.0, ("workload_requests_per_second", "Requests that a workload has served in the last 15 s")),
    ("request_errors_percent", 100.0, ("workload_request_error_ratio", "The part of these that failed, in its worst replica")),
    ("request_latency_seconds", 1.0, ("workload_request_latency_p95_seconds", "95th percentile of their time to the first byte, in its slowest replica")),
    ("host_disk_usage_percent", 100.0, ("host_disk_used_ratio", "Used space of the fullest file system of this host")),
    ("host_disk_read", 1.0, ("host_disk_read_bytes_per_second", "Reads from the disks of this host")),
    ("host_disk_written", 1.0, ("host_disk_written_bytes_per_second", "Writes to the disks of this host")),
];
const OPEN: Metric = ("edge_open_connections", "Open connections from a client to a server");
const ENDED: Metric = ("edge_ended_connections", "Connections from a client to a server that ended in the last 15 s");
const REQUESTS: Metric = ("edge_requests_per_second", "Requests from a client to a server, in the last 15 s");
const ERRORS: Metric =
    ("edge_request_errors_per_second", "Of these, the ones that failed; absent if the status is unknown");
const ERROR_CLASSES: Metric =
    ("edge_request_errors", "Errors from a client to a server in the last 15 s, for their most frequent classes");
const WAITING: Metric =
    ("edge_waiting_requests", "Requests from a client to a server that have waited for a second or more");
const WAITED: Metric = ("edge_waiting_seconds", "Age of the oldest of them");
const LATENCY: Metric = ("edge_request_latency_p95_seconds", "95th percentile of their time to the first byte");
const SITE_UP: Metric = ("site_up", "1 if a site is up for this host, and 0 if it is down; absent without a verdict");
const SITE_RESPONSE: Metric = ("site_response_seconds", "Duration of the last check of a site, until its response");
const SITE_DAY: Metric = ("site_uptime_day_ratio", "The part of the checked time of 24 hours in which a site was up");
const SITE_MONTH: Metric = ("site_uptime_month_ratio", "The same for 30 days");
const SITE_EXPIRY: Metric = ("site_certificate_expiry_timestamp_seconds", "When the certificate of a site expires");
const PROBLEMS: Metric = ("problems", "Open problems of all hosts");
const PROBLEM: Metric = ("problem", "1 for each open problem of all hosts");
const OMITTED: Metric = ("omitted_samples", "Values that were left out, because their metric has too many series");

type Labels = Vec<(&'static str, String)>;

/// The values of all series.
#[derive(Default)]
struct Samples(BTreeMap<Metric, BTreeMap<Labels, f64>>);

/// The metrics of the map. `own` is the peer ID of this host.
pub(super) fn registry(cluster: &Cluster, own: &str, problems: &[Problem], sites: &[SiteRow]) -> Registry {
    let mut samples = Samples::default();
    if let Some(host) = HostId::new(own).ok().and_then(|own| cluster.host(&own)) {
        samples.add_chart_values(&[], MetricValue::of_disks(&host.metrics));
        samples.add_containers(host);
        samples.add_edges(cluster, host);
    }
    sites.iter().for_each(|site| samples.add_site(site));
    samples.add_problems(problems);
    let mut registry = Registry::with_prefix("scope");
    for ((name, help), series) in samples.0 {
        let family = Family::<Labels, Gauge<f64, AtomicU64>>::default();
        for (labels, value) in series {
            family.get_or_create(&labels).set(value);
        }
        registry.register(name, help, family);
    }
    registry
}

impl Samples {
    /// Values with equal labels are summed.
    fn add(&mut self, metric: Metric, labels: &[(&'static str, &str)], value: f64) {
        // The conversion to the format of Prometheus looks for comments.
        let text = |text: &str| fitted(text, LABEL_COLUMNS_MAX).replace('#', "_");
        let labels: Labels = labels.iter().map(|(name, value)| (*name, text(value))).collect();
        let series = self.0.entry(metric).or_default();
        if series.len() < SERIES_MAX || series.contains_key(&labels) {
            *series.entry(labels).or_default() += value;
        } else {
            self.add(OMITTED, &[("metric", metric.0)], 1.0);
        }
    }

    fn add_containers(&mut self, host: &HostEntry) {
        let measured: BTreeMap<_, _> = host.metrics.newest().0.into_iter().flat_map(ContainerMetrics::rows).collect();
        let mut replicas = BTreeMap::<String, Vec<u64>>::new();
        for container in host
            .graph
            .containers
            .values()
            .filter(|container| !container.is_system_unit() && !topology::model::workload::is_sandbox(container))
        {
            let workload = SymptomEndpoint::of_container(&host.graph, container).name;
            let name = if container.name.is_empty() { container.id.short() } else { &container.name };
            let labels = [("container", name), ("workload", &*workload)];
            let runs = container.state.has_processes();
            self.add(RUNNING, &labels, f64::from(u8::from(runs)));
            if let Some(sample) = measured.get(&container.id.prefix()).filter(|_| runs) {
                self.add(CPU, &labels, f64::from(sample.cpu) / 10_000.0);
                self.add(MEMORY, &labels, sample.memory_kib as f64 * 1024.0);
                self.add(MEMORY_LIMIT, &labels, sample.memory_max_kib as f64 * 1024.0);
                replicas.entry(workload.clone()).or_default().push(container.id.prefix());
            }
            if container.state.is_running() {
                self.add(RESTARTS, &[("workload", &workload)], container.restart_count as f64);
            }
        }
        for (workload, replicas) in replicas {
            self.add_chart_values(&[("workload", &workload)], MetricValue::of_containers(&replicas, &host.metrics));
        }
    }

    fn add_chart_values(&mut self, labels: &[(&'static str, &str)], values: Vec<MetricValue>) {
        for MetricValue { id, value, .. } in values {
            if let Some((_, divisor, metric)) = OF_CHARTS.iter().find(|(other, ..)| *other == id) {
                self.add(*metric, labels, value / divisor);
            }
        }
    }

    /// The host of the client reports an edge, if there is one. So a sum over all hosts counts each connection once.
    fn add_edges(&mut self, cluster: &Cluster, host: &HostEntry) {
        let mut requests = BTreeMap::<(String, String), RequestSample>::new();
        for edge in host
            .edges
            .values()
            .filter(|edge| edge.flow.direction == Direction::Outgoing || edge.client.peer().is_none())
        {
            let (Some(client), Some(server), Some(flow)) =
                (name_of(cluster, &edge.client), name_of(cluster, &edge.server), host.metrics.flow(edge.serial))
            else {
                continue;
            };
            let labels = [("client", &*client), ("server", &*server)];
            self.add(OPEN, &labels, flow.open.into());
            self.add(ENDED, &labels, flow.ended.into());
            if let Some(sample) = host.metrics.requests(edge.serial, 0) {
                requests.entry((client, server)).and_modify(|sum| sum.add(sample)).or_insert_with(|| sample.clone());
            }
        }
        for ((client, server), sample) in requests {
            let RequestMetrics { rate, error_percent, p95_micros, waiting, waited_micros, .. } = sample.metrics();
            for (code, count) in &sample.recent.details.errors {
                let labels = [("client", &*client), ("server", &*server), ("class", &code.class().to_string())];
                self.add(ERROR_CLASSES, &labels, f64::from(*count));
            }
            let seconds = |micros: u64| micros as f64 / 1e6;
            let errors = rate.zip(error_percent).map(|(rate, percent)| rate * percent / 100.0);
            for (metric, value) in [
                (REQUESTS, rate),
                (ERRORS, errors),
                (LATENCY, p95_micros.map(seconds)),
                (WAITING, waited_micros.map(|_| waiting.into())),
                (WAITED, waited_micros.map(seconds)),
            ] {
                value
                    .into_iter()
                    .for_each(|value| self.add(metric, &[("client", &*client), ("server", &*server)], value));
            }
        }
    }

    fn add_site(&mut self, site: &SiteRow) {
        let labels = [("url", &*site.url), ("workload", site.workload.as_ref().map_or("", |workload| &workload.name))];
        let up = match site.state {
            Availability::Up => Some(1.0),
            Availability::Down => Some(0.0),
            _ => None,
        };
        for (metric, value) in [
            (SITE_UP, up),
            (SITE_RESPONSE, site.response_micros.map(|micros| micros as f64 / 1e6)),
            (SITE_DAY, site.uptime_day),
            (SITE_MONTH, site.uptime_month),
            (SITE_EXPIRY, site.certificate_end.map(|end| end.0 as f64 / 1e3)),
        ] {
            value.into_iter().for_each(|value| self.add(metric, &labels, value));
        }
    }

    fn add_problems(&mut self, problems: &[Problem]) {
        for (severity, name) in [(Severity::Critical, "critical"), (Severity::Warning, "warning")] {
            self.add(PROBLEMS, &[("severity", name)], 0.0);
            for problem in problems.iter().filter(|problem| problem.severity == severity) {
                self.add(PROBLEMS, &[("severity", name)], 1.0);
                let silenced = if problem.silence.is_some() { "true" } else { "false" };
                let labels = [
                    ("subject", &*problem.subject),
                    ("kind", &problem.kind.to_string()),
                    ("severity", name),
                    ("silenced", silenced),
                ];
                self.add(PROBLEM, &labels, 1.0);
            }
        }
    }
}

/// The name of the workload, as problems have it.
fn name_of(cluster: &Cluster, endpoint: &Endpoint) -> Option<String> {
    Some(match endpoint {
        Endpoint::Process { peer, process, .. } => {
            SymptomEndpoint::of_process(&cluster.host(peer)?.graph, process).name
        }
        Endpoint::Container { peer, container } => container.workload().subject(cluster.host(peer)?.graph.name()),
        Endpoint::Host(peer) => cluster.host(peer)?.graph.name().to_owned(),
        Endpoint::Service(service) if !service.is_unlisted => service.name.to_string(),
        Endpoint::Unknown { .. } => "unknown".to_owned(),
        // A crawler would create a series for each name.
        Endpoint::Service(_) | Endpoint::Internet => "internet".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_metric_has_a_limited_number_of_series() {
        let mut samples = Samples::default();
        (0..SERIES_MAX + 2).for_each(|number| samples.add(OPEN, &[("client", &*number.to_string())], 1.0));
        assert_eq!((samples.0[&OPEN].len(), samples.0[&OMITTED].values().sum::<f64>()), (SERIES_MAX, 2.0));
    }
}
