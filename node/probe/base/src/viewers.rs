//! Tells the probes whether somebody looks at the metrics of this host. Without viewers, the probes read the expensive metrics
//! less often. They find processes and connections as fast as with a viewer.

use std::time::{Duration, Instant};

use tokio::sync::watch;

/// Time for which a viewer counts after its last request.
const LINGER: Duration = Duration::from_secs(30);

/// The clients and peers that look at the metrics of this host.
#[derive(Clone, Debug)]
pub struct Viewers(watch::Receiver<Option<Instant>>);

impl Viewers {
    /// `viewed_at` is the last time at which somebody looked at the metrics.
    #[must_use]
    pub fn new(viewed_at: watch::Receiver<Option<Instant>>) -> Self {
        Self(viewed_at)
    }

    /// Whether somebody has looked at the metrics lately.
    #[must_use]
    pub fn are_present(&self, now: Instant) -> bool {
        self.0.borrow().is_some_and(|at| now.saturating_duration_since(at) < LINGER)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_viewer_counts_for_half_a_minute() {
        let (viewed_at, receiver) = watch::channel(None);
        let start = Instant::now();
        let viewers = Viewers::new(receiver);
        assert!(!viewers.are_present(start));
        viewed_at.send_replace(Some(start));
        let present = [0, 29, 30].map(|seconds| viewers.are_present(start + Duration::from_secs(seconds)));
        assert_eq!(present, [true, true, false]);
    }
}
