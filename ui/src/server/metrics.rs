//! Metrics of the HTTP server in the text format of Prometheus. The request histogram has the same name and labels as in Weave
//! Scope.

use std::sync::atomic::Ordering;
use std::time::Duration;

use api::peers::LivenessCounts;
use prometheus_client::encoding::{EncodeLabelSet, text};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};
use topology::ViewKind;

use crate::PeerAbout;

/// Media type of the text format of Prometheus.
pub const MEDIA_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Upper bounds of the request histogram in seconds. A response with status 304 is faster than the first bound. A large view
/// takes tens of milliseconds, and longer if it waits for a render permit.
const BUCKETS: [f64; 9] = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.1, 0.5, 2.5, 10.0];

/// Labels of the request histogram. Each label has only a few possible values, whatever clients send.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct RequestLabels {
    /// HTTP method. `other` for unknown methods.
    pub(crate) method: &'static str,
    /// Pattern of the route, such as `/api/topology/{t}`.
    pub(crate) route: String,
    pub(crate) status_code: u32,
    /// `true` if the request opened a WebSocket, otherwise `false`.
    pub(crate) ws: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ViewLabels {
    topology: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct MessageLabels {
    kind: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct LivenessLabels {
    life: &'static str,
}

/// Values that are read when a client requests the metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CurrentCounts {
    pub(crate) live_views: usize,
    pub(crate) sockets: usize,
    pub(crate) connections: usize,
    pub(crate) hosts: usize,
    pub(crate) peers: LivenessCounts,
    /// Version of the cluster.
    pub(crate) version: u64,
}

/// Why a WebSocket message was created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MessageTrigger {
    /// A new subscriber needs the whole view.
    Reset,
    /// Nodes or edges changed.
    Structure,
    /// The metrics interval is over.
    MetricsInterval,
}

/// The metrics of this crate, and the registry with all metrics of the peer.
#[derive(Debug)]
pub(crate) struct HttpMetrics {
    registry: Registry,
    requests: Family<RequestLabels, Histogram, fn() -> Histogram>,
    updates: Family<ViewLabels, Counter>,
    messages: Family<MessageLabels, Counter>,
    lagged: Counter,
    live_views: Gauge,
    sockets: Gauge,
    connections: Gauge,
    hosts: Gauge,
    peers: Family<LivenessLabels, Gauge>,
    version: Counter,
}

impl HttpMetrics {
    pub(crate) fn new(mut registry: Registry, about: &PeerAbout) -> Self {
        let requests = Family::new_with_constructor((|| Histogram::new(BUCKETS)) as fn() -> Histogram);
        let mut metrics = Self {
            registry: Registry::default(),
            requests,
            updates: Family::default(),
            messages: Family::default(),
            lagged: Counter::default(),
            live_views: Gauge::default(),
            sockets: Gauge::default(),
            connections: Gauge::default(),
            hosts: Gauge::default(),
            peers: Family::default(),
            version: Counter::default(),
        };
        metrics.register(registry.sub_registry_with_prefix("scope"), about);
        metrics.registry = registry;
        metrics
    }

    fn register(&self, to: &mut Registry, about: &PeerAbout) {
        let build = Family::<_, Gauge>::default();
        build.get_or_create(&[("version", about.version)]).set(1);
        to.register("build_info", "Version of scope", build);
        let seconds = Unit::Seconds;
        to.register_with_unit("request_duration", "Time to respond to a request", seconds, self.requests.clone());
        to.register("view_updates", "Number of times a view was rendered or updated", self.updates.clone());
        to.register("diffs", "Messages for WebSockets, each counted once", self.messages.clone());
        to.register("lagged_sockets", "Times a WebSocket fell behind and got a new snapshot", self.lagged.clone());
        to.register("live_views", "Views with open WebSockets", self.live_views.clone());
        to.register("websockets", "Open WebSockets", self.sockets.clone());
        to.register("http_connections", "Open connections without WebSockets", self.connections.clone());
        to.register("hosts", "Hosts on the map", self.hosts.clone());
        to.register("peers", "Known peers of the mesh, including this one", self.peers.clone());
        to.register("cluster_changes", "Number of cluster changes since the start", self.version.clone());
    }

    pub(crate) fn responded(&self, request: &RequestLabels, took: Duration) {
        self.requests.get_or_create(request).observe(took.as_secs_f64());
    }

    pub(crate) fn view_updated(&self, kind: ViewKind) {
        self.updates.get_or_create(&ViewLabels { topology: kind.id() }).inc();
    }

    pub(crate) fn message(&self, made: MessageTrigger) {
        let kind = match made {
            MessageTrigger::Reset => "reset",
            MessageTrigger::Structure => "structure",
            MessageTrigger::MetricsInterval => "beat",
        };
        self.messages.get_or_create(&MessageLabels { kind }).inc();
    }

    pub(crate) fn lagged(&self) {
        self.lagged.inc();
    }

    /// All metrics of the registry as text, after setting the metrics to `now`.
    pub(crate) fn text(&self, now: &CurrentCounts) -> String {
        let metrics = [
            (&self.live_views, now.live_views),
            (&self.sockets, now.sockets),
            (&self.connections, now.connections),
            (&self.hosts, now.hosts),
        ];
        for (gauge, value) in metrics {
            gauge.set(i64::try_from(value).unwrap_or(i64::MAX));
        }
        let LivenessCounts { live, suspect, gone } = now.peers;
        for (life, peers) in [("live", live), ("suspect", suspect), ("gone", gone)] {
            self.peers.get_or_create(&LivenessLabels { life }).set(i64::try_from(peers).unwrap_or(i64::MAX));
        }
        self.version.inner().store(now.version, Ordering::Relaxed);
        encoded(&self.registry)
    }
}

/// All metrics of a registry in the text format of Prometheus.
#[must_use]
pub fn encoded(registry: &Registry) -> String {
    let mut text = String::new();
    text::encode(&mut text, registry).expect("writing to a String cannot fail");
    prometheus_text(&text)
}

/// Converts OpenMetrics, the only text format of the library. More programs read the format of Prometheus, for example `promtool`.
/// There, the description of a counter has the name of its samples.
fn prometheus_text(open_metrics: &str) -> String {
    let family = |family: &str| {
        let name = family.split(' ').next().unwrap_or_default();
        let is_counter = family.contains(&format!("\n# TYPE {name} counter\n"));
        let family = if is_counter { family.replacen(name, &format!("{name}_total"), 2) } else { family.to_owned() };
        let is_kept = |line: &&str| !line.starts_with("# UNIT ") && !line.starts_with("# EOF");
        format!("# HELP {}", family.split_inclusive('\n').filter(is_kept).collect::<String>())
    };
    open_metrics.split("# HELP ").skip(1).map(family).collect()
}
