//! Tells people why this peer has no link although discovery has found addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use gossip::PeerId;
use gossip_net::swarm::{DialError, NetworkEvent};
use tracing::warn;

/// Time without links after which failed dials are a problem. Peers that start together need some seconds to listen.
const PATIENCE: Duration = Duration::from_secs(10);

/// Time for which a failure is shown. Each address is dialled more often than this, until discovery no longer finds it.
const SHOWN_FOR: Duration = Duration::from_secs(120);

/// Maximum number of addresses in the message.
const ADDRESSES_MAX: usize = 3;

/// The failed dials of discovered addresses since the last link has ended.
#[derive(Debug)]
pub(super) struct JoinProblem {
    /// The neighbours. The driver limits their number.
    links: BTreeSet<PeerId>,
    alone_since: Instant,
    failures: BTreeMap<SocketAddr, (DialError, Instant)>,
    is_reported: bool,
}

impl JoinProblem {
    pub(super) fn new(now: Instant) -> JoinProblem {
        JoinProblem { links: BTreeSet::new(), alone_since: now, failures: BTreeMap::new(), is_reported: false }
    }

    /// Follows the links and the dials. Logs the problem when it begins.
    pub(super) fn observe(&mut self, now: Instant, event: &NetworkEvent) {
        match event {
            NetworkEvent::Up { peer, .. } => {
                self.links.insert(*peer);
                self.failures.clear();
                self.is_reported = false;
            }
            NetworkEvent::Down { peer, .. } => {
                self.links.remove(peer);
                self.alone_since = now;
            }
            NetworkEvent::DialFailed { peer: None, addresses, reason } if self.links.is_empty() => {
                addresses.iter().for_each(|address| self.on_failure(now, *address, reason));
            }
            _ => {}
        }
    }

    fn on_failure(&mut self, now: Instant, address: SocketAddr, reason: &DialError) {
        self.failures.retain(|other, (_, at)| *other != address && now < *at + SHOWN_FOR);
        // The first host of a mesh finds only itself. A wrong secret and a refusal have their own messages.
        if matches!(
            reason,
            DialError::Itself | DialError::AlreadyUp { .. } | DialError::Secret | DialError::NotAllowed { .. }
        ) {
            return;
        }
        if self.failures.len() < ADDRESSES_MAX {
            self.failures.insert(address, (reason.clone(), now));
        }
        if !self.is_reported && now >= self.alone_since + PATIENCE {
            self.is_reported = true;
            warn!("{}", self.message(now).unwrap_or_default());
        }
    }

    /// The addresses, the reasons and the way out. `None` if there is no problem.
    pub(super) fn message(&self, now: Instant) -> Option<String> {
        let recent = || self.failures.iter().filter(|(_, (_, at))| self.is_reported && now < *at + SHOWN_FOR);
        let (first, _) = recent().next()?;
        let failures: Vec<String> = recent().map(|(address, (reason, _))| format!("{address} ({reason})")).collect();
        Some(format!(
            "cannot reach any other peer: {}. Check that scope runs there, and that this is its mesh port and open. \
             `scope doctor {first}` tests the connection",
            failures.join(", ")
        ))
    }
}

#[cfg(test)]
mod tests {
    use gossip_net::swarm::LinkDownReason;

    use super::*;

    const PEER: PeerId = PeerId::from_bytes([1; 32]);

    fn address(port: u16) -> SocketAddr {
        SocketAddr::from(([192, 0, 2, 1], port))
    }

    fn failed(port: u16, reason: DialError) -> NetworkEvent {
        NetworkEvent::DialFailed { peer: None, addresses: vec![address(port)], reason }
    }

    #[test]
    fn failed_dials_are_a_problem_after_ten_seconds_without_links() {
        let start = Instant::now();
        let mut problem = JoinProblem::new(start);
        let steps = [
            // Columns: second; event; number of addresses in the message.
            (9, failed(1, DialError::Refused), 0),
            (10, failed(1, DialError::Refused), 1),
            (11, failed(2, DialError::Timeout), 2),
            (12, failed(3, DialError::NotScope), 3),
            (13, failed(4, DialError::Refused), 3),
            (14, NetworkEvent::Up { peer: PEER, address: address(9), dialed: false }, 0),
            (30, failed(1, DialError::Refused), 0),
            (40, NetworkEvent::Down { peer: PEER, reason: LinkDownReason::Closed }, 0),
            (49, failed(1, DialError::Refused), 0),
            (50, failed(1, DialError::Refused), 1),
            (170, NetworkEvent::Sent { to: PEER, bytes: 0 }, 0),
        ];
        for (second, event, want) in steps {
            let now = start + Duration::from_secs(second);
            problem.observe(now, &event);
            let message = problem.message(now).unwrap_or_default();
            assert_eq!(message.matches(" (").count(), want, "second {second}: {message}");
        }
    }

    #[test]
    fn a_peer_that_finds_only_itself_has_no_problem() {
        let start = Instant::now();
        let mut problem = JoinProblem::new(start);
        problem.observe(start + PATIENCE, &failed(1, DialError::Itself));
        assert_eq!(problem.message(start + PATIENCE), None);
    }
}
