//! The messages that probes send.

use std::collections::BTreeMap;

use tokio::sync::mpsc;
use topology::FactKey;
use topology::model::fact::{Fact, SourceStatus};
use topology::model::metrics::{ContainerMetrics, ContainerSample, MetricBlock, RequestRates, RequestSample};

use crate::SourceId;

/// A message from a probe to the hub.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "only a few updates wait at a time")]
pub enum ProbeUpdate {
    /// All current facts of the probe. The hub removes earlier facts of the probe that are not in this map.
    Facts(SourceId, BTreeMap<FactKey, Fact>),
    /// Current values of metrics. A probe reports only the containers that it can measure.
    MetricBlock(SourceId, MetricBlock),
    /// The recent requests. The hub adds them to the next blocks of flows and of containers.
    Requests(RequestReport),
    /// The status of the probe. Sent when it changes.
    Status(SourceId, SourceStatus),
    /// Whether the source has stopped finishing its rounds. While it has, the hub does not show it as `ok`. See [`Watchdog`](crate::schedule::Watchdog).
    Stalled(SourceId, bool),
    /// CPU cost of the probe since its last `Cost` message, in hundredths of a percent of one CPU.
    Cost(SourceId, u32),
    /// Number of events or packets that the probe has missed since its start. Sent when it changes.
    Lost(SourceId, u64),
    /// The source no longer exists, for example because the user of a runtime has logged out. The hub removes everything that the
    /// source has reported.
    Ended(SourceId),
}

/// The channel from the probes to the hub. Its length is limited. If the channel is full, the probe waits.
pub type UpdateSender = mpsc::Sender<ProbeUpdate>;

/// The merged facts of all probes. No other host can influence them, so they may decide which files and namespaces root opens.
pub type OwnFacts = tokio::sync::watch::Receiver<std::sync::Arc<topology::model::graph::HostGraph>>;

/// The recent requests of a host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RequestReport {
    /// By the serial of the flow, ascending.
    pub flows: Vec<(u32, RequestSample)>,
    /// By the prefix of the ID of the container that serves them, ascending.
    pub containers: Vec<(u64, RequestRates)>,
}

impl RequestReport {
    /// Fills the columns of the requests.
    #[must_use]
    pub fn add_to(&self, block: ContainerMetrics) -> ContainerMetrics {
        if self.containers.is_empty() {
            return block;
        }
        let of = |id| self.containers.binary_search_by_key(&id, |(id, _)| *id).map(|row| self.containers[row].1);
        let rows =
            block.rows().map(|(id, sample)| (id, ContainerSample { requests: of(id).unwrap_or_default(), ..sample }));
        ContainerMetrics::of_rows(block.at, rows)
    }
}
