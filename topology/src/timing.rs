//! The delays, lifetimes and intervals of a peer. Tests with real peers shorten them.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::Timestamp;

/// One time by two clocks.
#[derive(Clone, Copy, Debug, Default)]
pub struct Moment {
    /// Since the start of the task. All holds use this clock, because it never jumps.
    pub uptime: Duration,
    /// By the clock of this host.
    pub at: Timestamp,
}

impl Moment {
    /// Time since an earlier uptime.
    #[must_use]
    pub fn since(self, uptime: Duration) -> Duration {
        self.uptime.saturating_sub(uptime)
    }
}

/// The times for which a peer waits before it reports a problem, ends an outage or removes an edge. Users always get [`Timing::REAL`].
/// All peers of a mesh must have the same value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timing {
    /// Requests and connections within this time can belong to one visit, so together they count as one observation.
    pub burst: Duration,
    /// Time for which a limit must be exhausted, or connections must fail after a stop or a start, before this is critical.
    pub signal_hold: Duration,
    /// Time for which a state must last before it is a warning.
    pub state_hold: Duration,
    /// Time for which requests must be bad after a stop or a start. Connections need less, so they can explain the requests at once.
    pub requests_hold: Duration,
    /// Time for which a health check must fail before this is critical without harm to a client.
    pub health_hold: Duration,
    /// Time between two checks of a site that is up.
    pub check_interval: Duration,
    /// Time between two writes of the symptoms to the disk, while there are any.
    pub symptoms_saved_every: Duration,
    /// An outage ends after its problem has been missing for this time.
    pub outage_gap: Duration,
    /// A new host is expected to stay once its peer has run for this time.
    pub expected_after: Duration,
    /// Time that a host has to return after its peer has ended for a restart or a reboot.
    pub return_within: Duration,
    /// Time after the last connection during which a flow still counts as open.
    pub flow_fades_after: Duration,
    /// Time after the last connection until a flow is removed. A flow that has returned stays longer.
    pub flow_removed_after: Duration,
}

impl Timing {
    /// The times of a peer outside of tests.
    pub const REAL: Self = Self {
        burst: Duration::from_secs(10),
        // Half a minute, so that a redeployment causes no alarm, and the inaccuracy of two rounds of the detector.
        signal_hold: Duration::from_secs(34),
        state_hold: Duration::from_secs(6),
        requests_hold: Duration::from_secs(40),
        health_hold: Duration::from_mins(2),
        check_interval: Duration::from_mins(1),
        symptoms_saved_every: Duration::from_secs(15),
        outage_gap: Duration::from_secs(30),
        expected_after: Duration::from_mins(1),
        return_within: Duration::from_mins(5),
        // The edge of a client that connects every ten seconds never fades.
        flow_fades_after: Duration::from_secs(12),
        flow_removed_after: Duration::from_secs(45),
    };

    /// Divides all times by `factor`.
    ///
    /// # Panics
    /// If `factor` is 0.
    #[must_use]
    pub fn faster(self, factor: u32) -> Self {
        Self {
            burst: self.burst / factor,
            signal_hold: self.signal_hold / factor,
            state_hold: self.state_hold / factor,
            requests_hold: self.requests_hold / factor,
            health_hold: self.health_hold / factor,
            check_interval: self.check_interval / factor,
            symptoms_saved_every: self.symptoms_saved_every / factor,
            outage_gap: self.outage_gap / factor,
            expected_after: self.expected_after / factor,
            return_within: self.return_within / factor,
            flow_fades_after: self.flow_fades_after / factor,
            flow_removed_after: self.flow_removed_after / factor,
        }
    }
}

impl Default for Timing {
    fn default() -> Self {
        Self::REAL
    }
}
