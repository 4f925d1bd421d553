//! Reports the status of the connection to a hosted service.

use api::peers::ServiceReport;
use gossip_net::service::{ServiceUrl, UplinkStatus};
use tokio::sync::watch;
use topology::model::clock_offset::{ADVICE, ClockMeasurement};

use super::LocalMeshStatus;

/// The state of the connection to a service.
#[derive(Debug)]
pub(crate) struct UplinkWatch {
    pub(crate) url: ServiceUrl,
    pub(crate) status: watch::Receiver<UplinkStatus>,
    /// Whether this process has replaced its key. The peer then ignores the service's reports of another run with this key. They
    /// have no proof, so a hostile service could otherwise restart the peer and its probes again and again.
    pub(crate) has_new_key: bool,
}

impl UplinkWatch {
    /// Adds the service and the problems of the connection to `status`.
    pub(super) fn describe(&self, status: &mut LocalMeshStatus) {
        let uplink = self.status.borrow();
        let connected = matches!(*uplink, UplinkStatus::Connected { .. });
        status.service = Some(ServiceReport { url: self.url.to_string(), connected });
        status.problems.extend(problem(&uplink));
        status.faults.has_wrong_clock = matches!(*uplink, UplinkStatus::Connected { clock_ahead: Some(_) });
    }
}

fn problem(status: &UplinkStatus) -> Option<String> {
    match status {
        UplinkStatus::Connecting | UplinkStatus::Connected { clock_ahead: None } => None,
        UplinkStatus::Connected { clock_ahead: Some(seconds) } => {
            let offset = ClockMeasurement { ahead_ms: seconds.saturating_mul(1000), error_ms: 0 };
            Some(format!("the clock of this host is {offset}, compared with the clock of the service: {ADVICE}"))
        }
        UplinkStatus::Failed(reason) => Some(reason.clone()),
    }
}
