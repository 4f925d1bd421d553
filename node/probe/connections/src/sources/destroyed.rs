//! Finds ended connections through the kernel's notifications about destroyed sockets. Used only if eBPF is not available.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use flows::{EndedConnections, TrafficTotals};
use probe_base::event_budget::{EventBudget, KernelEvents};
use probe_base::{ProbeUpdate, SourceId};
use topology::model::fact::Direction;

use crate::destroyed;
use crate::destroyed::{DestroyListenerHealth, DestroyedConnection, DestroyedConnectionFeed};
use crate::loss::LOSS_SHOWN;
use crate::netns::{NetnsProcesses, NetnsScans};
use crate::sockets::snapshot::NetnsClassifiers;

/// The kernel builds each one in a task of its own, and delays the removal of the socket for it.
const NOTIFICATIONS: KernelEvents = KernelEvents { name: "short connections", cost: Duration::from_micros(3) };

/// Receives the notifications while eBPF is not available.
#[derive(Debug)]
pub(crate) struct DestroyedSocketSource {
    proc_root: PathBuf,
    feed: Option<DestroyedConnectionFeed>,
    health: Option<DestroyListenerHealth>,
    losses: u64,
    lost_at: Option<Instant>,
    budget: EventBudget,
}

impl DestroyedSocketSource {
    pub(crate) fn new(proc_root: &Path) -> Self {
        let budget = EventBudget::new(NOTIFICATIONS, Instant::now());
        Self { proc_root: proc_root.to_owned(), feed: None, health: None, losses: 0, lost_at: None, budget }
    }

    /// Whether this source reports ended connections, at least in the host's own namespace.
    pub(crate) fn is_active(&self) -> bool {
        matches!(self.health, Some(DestroyListenerHealth::Everywhere | DestroyListenerHealth::OwnNamespace))
    }

    /// Whether this source reports ended connections in all namespaces.
    pub(crate) fn is_active_everywhere(&self) -> bool {
        matches!(self.health, Some(DestroyListenerHealth::Everywhere))
    }

    /// The problem of this source at `now`. `None` if the source works, or if it is not needed.
    pub(crate) fn problem(&self, now: Instant) -> Option<String> {
        self.budget.problem(now, "some of their edges and traffic").or_else(|| self.problem_of_listener(now))
    }

    fn problem_of_listener(&self, now: Instant) -> Option<String> {
        let has_lost = self.lost_at.is_some_and(|at| now.saturating_duration_since(at) < LOSS_SHOWN);
        let problem = match self.health? {
            DestroyListenerHealth::Everywhere if !has_lost => return None,
            DestroyListenerHealth::Everywhere => {
                "more connections ended than the kernel could report, or some ended in new namespaces: counts are too low"
                    .to_owned()
            }
            DestroyListenerHealth::OwnNamespace => {
                "short connections of containers are missing: their reports need CAP_NET_BROADCAST; run as root".to_owned()
            }
            DestroyListenerHealth::Failed(error) => format!("{error}; next attempt later"),
        };
        Some(problem)
    }

    /// The connections that ended since the last call, and the CPU time of the listening thread. Stops listening if
    /// `is_needed` is false, and during a pause of the budget.
    pub(crate) fn take(
        &mut self,
        now: Instant,
        is_needed: bool,
        namespaces: &NetnsProcesses,
        scans: &NetnsScans,
        classifiers: &NetnsClassifiers,
        updates: &mut Vec<ProbeUpdate>,
    ) -> (Vec<EndedConnections>, Duration) {
        if is_needed && self.budget.pause(now).is_some() {
            // The source stays active. Otherwise scans would count the closed sockets that it has already reported.
            self.feed = None;
            return (Vec::new(), Duration::ZERO);
        }
        if !is_needed {
            self.feed = None;
            self.health = None;
            return (Vec::new(), Duration::ZERO);
        }
        let feed = self.feed.get_or_insert_with(|| destroyed::spawn(&self.proc_root));
        let batch = feed.drain(namespaces);
        self.health = Some(batch.health);
        self.budget.spend(now, (batch.destroyed.len() + batch.unknown_netns) as u64 + batch.dropped);
        let losses = self.losses + batch.dropped + batch.overruns + batch.unknown_netns as u64;
        if self.losses != losses {
            self.losses = losses;
            self.lost_at = Some(now);
            updates.push(ProbeUpdate::Lost(SourceId::Connections, self.losses));
        }
        let ended = |connection: DestroyedConnection| {
            let scan = scans.namespaces.iter().find(|scan| scan.netns == connection.netns)?;
            let by_listeners = || classifiers.direction(scan, connection.local, connection.remote);
            Some(ended(&connection, connection.direction.or_else(by_listeners)))
        };
        (batch.destroyed.into_iter().filter_map(ended).collect(), batch.cpu_time)
    }
}

fn ended(connection: &DestroyedConnection, known: Option<Direction>) -> EndedConnections {
    let DestroyedConnection { netns, local, remote, cookie, counters, .. } = *connection;
    let direction = known.unwrap_or(Direction::Outgoing);
    let (client, service) = if direction == Direction::Incoming { (remote, local) } else { (local, remote) };
    EndedConnections {
        netns,
        cookie,
        task: None,
        direction,
        is_direction_unknown: known.is_none(),
        local: local.ip(),
        remote: remote.ip(),
        port: service.port(),
        client_port: client.port(),
        last_client_ports: vec![client.port()],
        totals: TrafficTotals::of_one(counters),
        rtt_micros: counters.rtt_micros,
    }
}

#[cfg(test)]
mod tests {
    mod needs_root {
        use std::net::{TcpListener, TcpStream};

        use testwait::{ensure, wait_for};

        use super::super::*;
        use crate::netns::tests::ourselves;

        #[test]
        #[ignore = "needs root: run `make unit-as-root`"]
        fn too_many_notifications_pause_the_listener_and_are_reported() {
            let start = Instant::now();
            let mut source = DestroyedSocketSource::new(Path::new("/proc"));
            // With this cost, one notification exceeds the budget of any machine.
            source.budget = EventBudget::new(KernelEvents { cost: Duration::from_secs(3600), ..NOTIFICATIONS }, start);
            let is_listening_at = |source: &mut DestroyedSocketSource, now| {
                source.take(now, true, &ourselves(), &NetnsScans::default(), &NetnsClassifiers::default(), &mut vec![]);
                source.feed.is_some()
            };
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let busy = start + Duration::from_secs(20);
            wait_for("a pause", || {
                drop((TcpStream::connect(listener.local_addr().unwrap()).unwrap(), listener.accept().unwrap()));
                ensure(!is_listening_at(&mut source, busy), || "it still listens".to_owned())
            });
            assert!(source.is_active());
            assert!(source.problem(busy).is_some_and(|problem| problem.starts_with("too many short connections")));
            assert!(is_listening_at(&mut source, busy + Duration::from_secs(30)));
        }
    }
}
