//! The queue that carries the [signals](topology::model::signal) of all probes to the detector.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use topology::model::signal::Signal;

/// Maximum number of signals that wait for the detector, which takes them every two seconds.
const SIGNALS_MAX: usize = 8192;

/// For this time after a failure, the probes report the successes at its destination.
pub const RECENTLY_FAILED: Duration = Duration::from_secs(15 * 60);

/// Carries the signals of all probes to the detector. A clone is the same queue.
#[derive(Clone, Debug, Default)]
pub struct SignalQueue(Arc<Mutex<Waiting>>);

#[derive(Debug, Default)]
struct Waiting {
    signals: Vec<Signal>,
    dropped: u64,
}

impl SignalQueue {
    /// Adds signals. Those beyond the limit of the queue are dropped and counted.
    pub fn send(&self, signals: impl IntoIterator<Item = Signal>) {
        let mut waiting = self.0.lock();
        for signal in signals {
            if waiting.signals.len() < SIGNALS_MAX {
                waiting.signals.push(signal);
            } else {
                waiting.dropped += 1;
            }
        }
    }

    /// The signals since the last call, and the number of dropped ones.
    #[must_use]
    pub fn take(&self) -> (Vec<Signal>, u64) {
        let Waiting { signals, dropped } = std::mem::take(&mut *self.0.lock());
        (signals, dropped)
    }
}
