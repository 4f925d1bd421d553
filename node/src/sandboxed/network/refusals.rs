//! Tells people about the [untrusted addresses](limits::UntrustedAddresses) that this peer refuses, and about the peers that refuse it as one.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use gossip::mesh::{PeerLiveness, PeerStatus};
use gossip_net::swarm::{DialError, NetworkEvent};
use tracing::warn;

/// Time until a refusal is reported. Meanwhile, a dual-stack peer joins with its private address.
const PATIENCE: Duration = Duration::from_secs(5);

/// Time for which a refusal is shown after the last attempt.
const SHOWN_FOR: Duration = Duration::from_secs(300);

/// Maximum number of refusals. Further ones are ignored, so untrusted addresses cannot fill the log.
const REFUSALS_MAX: usize = 8;

/// The recent refusals, by the address of the other host.
#[derive(Debug, Default)]
pub(super) struct Refusals(BTreeMap<IpAddr, Refusal>);

#[derive(Debug)]
struct Refusal {
    reason: DialError,
    first: Instant,
    last: Instant,
    is_reported: bool,
}

impl Refusals {
    /// Follows the failed attempts to connect.
    pub(super) fn observe(&mut self, now: Instant, event: &NetworkEvent) {
        let reason = match event {
            // DNS can list a private address of the same host too. If this peer stays alone, `JoinProblem` reports the untrusted address.
            NetworkEvent::DialFailed { peer: None, reason: DialError::Untrusted(_), .. } => return,
            NetworkEvent::DialFailed { reason, .. } | NetworkEvent::HandshakeFailed { reason, .. } => reason,
            _ => return,
        };
        let (DialError::Untrusted(host) | DialError::NotAllowed { by: host, .. }) = *reason else { return };
        if let Some(refusal) = self.0.get_mut(&host) {
            (refusal.reason, refusal.last) = (reason.clone(), now);
        } else if self.0.len() < REFUSALS_MAX {
            self.0.insert(host, Refusal { reason: reason.clone(), first: now, last: now, is_reported: false });
        }
    }

    /// Forgets old and harmless refusals, and logs each other one once.
    pub(super) fn update(&mut self, now: Instant, peers: &[PeerStatus]) {
        self.0.retain(|host, refusal| {
            now < refusal.last + SHOWN_FOR && !peers.iter().any(|peer| works_anyway(peer, *host))
        });
        for refusal in self.0.values_mut().filter(|refusal| !refusal.is_reported && now >= refusal.first + PATIENCE) {
            refusal.is_reported = true;
            warn!("{}", refusal.reason);
        }
    }

    /// The reported refusals, each with the way out.
    pub(super) fn problems(&self) -> impl Iterator<Item = String> {
        self.0.values().filter(|refusal| refusal.is_reported).map(|refusal| refusal.reason.to_string())
    }
}

/// Whether `host` is an address of a peer that has a link now, or whose preferred address is private.
fn works_anyway(peer: &PeerStatus, host: IpAddr) -> bool {
    let link = peer.link.map(|link| link.address);
    let is_private = peer.addresses.first().is_some_and(|address| limits::is_private(address.ip()));
    let works = link.is_some() || (is_private && peer.life == PeerLiveness::Live);
    works && peer.addresses.iter().chain(&link).any(|address| address.ip() == host)
}
