//! The size and the health of both history files in `/metrics`.

use std::sync::Arc;
use std::time::Duration;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::History;

/// Time for which `/metrics` waits for the stores. If a disk hangs, the response has the previous values.
const READ_DEADLINE: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct StoreLabels {
    store: &'static str,
}

/// The metrics of the stores that exist. Clones share them.
#[derive(Clone)]
pub(crate) struct StoreMetrics {
    bytes: Family<StoreLabels, Gauge>,
    bytes_max: Family<StoreLabels, Gauge>,
    problem: Family<StoreLabels, Gauge>,
    /// Lets only one thread wait for the stores.
    reading: Arc<Semaphore>,
}

impl StoreMetrics {
    pub(crate) fn new(registry: &mut Registry) -> Self {
        let [bytes, bytes_max, problem] = std::array::from_fn(|_| Family::<StoreLabels, Gauge>::default());
        let to = registry.sub_registry_with_prefix("scope_history");
        to.register("bytes", "Size of a history file", bytes.clone());
        to.register("limit_bytes", "Size limit of a history file", bytes_max.clone());
        to.register("problem", "1 if a history file has a problem, which /api/history names", problem.clone());
        Self { bytes, bytes_max, problem, reading: Arc::new(Semaphore::new(1)) }
    }

    /// Sets the metrics to the current state of the stores.
    pub(crate) async fn update(&self, history: &History) {
        if history.recording.is_none() && history.changes.is_none() {
            return;
        }
        let Ok(reading) = self.reading.clone().try_acquire_owned() else { return };
        let metrics = self.clone();
        let history = history.clone();
        let read = spawn_blocking(move || {
            if let Some(status) = history.recording.map(|recording| recording.status()) {
                metrics.set("recording", status.bytes, status.bytes_max, status.problem.is_some());
            }
            if let Some(status) = history.changes.map(|changes| changes.status()) {
                metrics.set("changes", status.bytes, status.bytes_max, status.problem.is_some());
            }
            drop(reading);
        });
        drop(timeout(READ_DEADLINE, read).await);
    }

    fn set(&self, store: &'static str, bytes: u64, bytes_max: u64, has_problem: bool) {
        for (family, value) in [(&self.bytes, bytes), (&self.bytes_max, bytes_max), (&self.problem, has_problem.into())]
        {
            family.get_or_create(&StoreLabels { store }).set(i64::try_from(value).unwrap_or(i64::MAX));
        }
    }
}
