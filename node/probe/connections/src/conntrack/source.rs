//! The source `conntrack`: dumps the tables at intervals, and passes them to the connections probe.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use probe_base::schedule::{ClockReading, EarlyRoundTrigger, ProbeSchedule, RoundReport, thread_cpu_time};
use probe_base::{SourceId, UpdateSender, schedule};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use topology::model::fact::{SourceMode, SourceState, SourceStatus};

use super::{ConntrackSnapshot, ENTRIES_MAX, NamespaceConntrack, balancers};
use crate::netlink::NetlinkError;
use crate::netns::run_in_netns_file;

/// The interval is below [`CLOSED_KEPT`]. It grows if a dump takes more than 160 ms.
const SCHEDULE: ProbeSchedule =
    ProbeSchedule { name: SourceId::Conntrack, other_sources: &[], base: Duration::from_secs(8), budget: 0.02 };

/// Conntrack keeps a connection for at least this time after its end (`nf_conntrack_tcp_timeout_close`), and a UDP flow for 30 s.
const CLOSED_KEPT: Duration = Duration::from_secs(10);

/// Maximum number of balancers. Each one needs a dump.
const BALANCERS_MAX: usize = 64;

/// Explains what is missing on the map without conntrack.
pub const MISSING_WITHOUT_CONNTRACK: &str = "connections through published ports, services and masquerades can lead to the \
                                             wrong place or be missing, and UDP is visible only from connected sockets";

/// The result of the last round. `None` before the first one. After two failures in a row, it has no translations.
pub type LatestSnapshot = Option<Arc<ConntrackSnapshot>>;

/// Why conntrack cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
enum ConntrackError {
    /// No request was sent, because a request might load the module.
    #[error("the kernel does not track connections: no nf_conntrack module is loaded")]
    Absent,
    #[error(transparent)]
    Netlink(#[from] NetlinkError),
}

/// Starts the source for the network namespace of this process. Its first round triggers `waiting`.
///
/// # Panics
/// Outside a tokio runtime.
pub fn spawn(
    proc_root: PathBuf,
    snapshots: watch::Sender<LatestSnapshot>,
    waiting: EarlyRoundTrigger,
    updates: UpdateSender,
    stop: CancellationToken,
) -> JoinHandle<()> {
    schedule::spawn(SCHEDULE, updates, EarlyRoundTrigger::default(), stop, move || {
        let proc_root = proc_root.clone();
        let snapshots = snapshots.clone();
        let waiting = waiting.clone();
        let mut previous_at = None;
        let mut had_failed = false;
        move |now: ClockReading| {
            let previous_at: Instant = previous_at.replace(now.clock).unwrap_or(now.clock);
            let (snapshot, report) = round(&proc_root, now.clock.saturating_duration_since(previous_at));
            let has_failed = report.status.state == SourceState::Off;
            let is_first = snapshots.borrow().is_none();
            // After a single failure, the previous snapshot still answers queries.
            if std::mem::replace(&mut had_failed, has_failed) || !has_failed || is_first {
                snapshots.send_replace(Some(Arc::new(snapshot)));
            }
            if is_first {
                waiting.trigger_early_round();
            }
            report
        }
    })
}

/// `interval` is the time since the previous round.
fn round(proc_root: &Path, interval: Duration) -> (ConntrackSnapshot, RoundReport) {
    let mut balancers = Balancers::default();
    let (snapshot, status) = match read(proc_root, &mut balancers) {
        Ok(snapshot) => {
            let reasons = Vec::from_iter(limits_reached(&snapshot, interval).chain(balancers.problem));
            let state = if reasons.is_empty() { SourceState::Ok } else { SourceState::Degraded };
            (snapshot, SourceStatus { state, mode: "queries and dumps".into(), reason: reasons.join("; ") })
        }
        Err(error) => {
            let reason = format!("{error}; {MISSING_WITHOUT_CONNTRACK}");
            (ConntrackSnapshot::default(), SourceStatus { state: SourceState::Off, mode: SourceMode::None, reason })
        }
    };
    (snapshot, RoundReport { updates: Vec::new(), status, other_threads_cpu_time: balancers.cpu_time })
}

fn read(proc_root: &Path, balancers: &mut Balancers) -> Result<ConntrackSnapshot, ConntrackError> {
    if !proc_root.join("sys/net/netfilter/nf_conntrack_count").exists() {
        return Err(ConntrackError::Absent);
    }
    let balanced = balancers.read();
    Ok(ConntrackSnapshot::new(NamespaceConntrack::read(ENTRIES_MAX)?, balanced))
}

fn limits_reached(snapshot: &ConntrackSnapshot, interval: Duration) -> impl Iterator<Item = String> + use<> {
    let too_many = snapshot.is_truncated().then(|| {
        format!("too many connections are tracked: at most {ENTRIES_MAX} are read, so UDP flows and forwarded connections can be missing")
    });
    let too_slow = (interval > CLOSED_KEPT)
        .then(|| "the table of connections is too large to be read often: UDP edges appear late, and short forwarded connections can be missing".to_owned());
    too_many.into_iter().chain(too_slow)
}

/// The CPU time of a round for Swarm's balancers, and the reason if some could not be read.
#[derive(Default)]
struct Balancers {
    cpu_time: Duration,
    problem: Option<String>,
}

impl Balancers {
    fn read(&mut self) -> Vec<NamespaceConntrack> {
        let mounts = balancers::mounts();
        if mounts.len() > BALANCERS_MAX {
            self.problem = Some(format!("only {BALANCERS_MAX} load balancers of Swarm are read"));
        }
        let mut all = Vec::new();
        let mut room = ENTRIES_MAX;
        for (netns, path) in mounts.into_iter().take(BALANCERS_MAX) {
            let entered = run_in_netns_file(netns, File::open(path), || {
                (NamespaceConntrack::read_balancer(room), thread_cpu_time())
            });
            let read = entered.map_err(|problem| problem.to_string()).and_then(|(read, cpu_time)| {
                self.cpu_time += cpu_time;
                read.map_err(|error| error.to_string())
            });
            match read {
                Ok(balancer) => {
                    room -= balancer.table.entries().len();
                    all.push(balancer);
                }
                Err(reason) => self.problem = Some(format!("cannot read a load balancer of Swarm: {reason}")),
            }
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use rustix::thread::{CapabilitySet, CapabilitySets, set_capabilities};

    use super::*;

    #[test]
    fn the_status_says_why_conntrack_cannot_be_read() {
        let proc_root = tempfile::tempdir().expect("a directory");
        let status = || {
            let without_capabilities = || {
                let none = CapabilitySet::empty();
                set_capabilities(None, CapabilitySets { effective: none, permitted: none, inheritable: none }).unwrap();
                round(proc_root.path(), Duration::ZERO).1.status
            };
            std::thread::scope(|scope| scope.spawn(without_capabilities).join().unwrap())
        };
        assert!(status().reason.contains("no nf_conntrack module"), "{:?}", status());
        std::fs::create_dir_all(proc_root.path().join("sys/net/netfilter/nf_conntrack_count")).unwrap();
        assert!(status().reason.contains("CAP_NET_ADMIN"), "{:?}", status());
        assert_eq!(status().state, SourceState::Off);
    }
}
