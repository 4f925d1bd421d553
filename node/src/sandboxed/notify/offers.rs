//! The offers of the peers in the [election](crate::shared::leader_election) of the one that sends to a target. An offer counts only with
//! a proof that its peer knows the URL. Otherwise any member of the mesh could become the leader and stay silent.

use topology::model::fact::{SourceState, SourceStatus};
use topology::{Cluster, HostId};

use crate::shared::config::NotifyTarget;
pub(super) use crate::shared::leader_election::Role;
use crate::shared::leader_election::rank;

/// Other peers read these words in the mode of the source, so they must not change.
const SENDS: &str = "sends ";
const STANDBY: &str = "standby";

/// The state that a peer publishes for a target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Offer {
    pub(super) role: Role,
    pub(super) is_failing: bool,
    /// A hash of the problems that the target knows as open. Only a sender publishes it.
    pub(super) digest: u32,
}

impl Offer {
    /// The status of the source. Its mode is for example `ntfy PROOF, sends 0a1b2c3d`.
    pub(super) fn status(self, target: &NotifyTarget, own: &HostId, failure: Option<&str>) -> SourceStatus {
        let kind = target.proven_kind(own);
        let mode = match self.role {
            Role::Leader => format!("{kind}, {SENDS}{:08x}", self.digest),
            Role::Standby => format!("{kind}, {STANDBY}"),
            Role::Starting => format!("{kind}, {}", SourceStatus::STARTING),
        };
        let state = if self.is_failing { SourceState::Degraded } else { SourceState::Ok };
        let reason = failure.map(|reason| format!("cannot send a notification: {reason}")).unwrap_or_default();
        SourceStatus { state, mode, reason }
    }

    /// Reverses [`Self::status`]. `None` while the peer starts, and if the proof is wrong.
    fn of(status: &SourceStatus, target: &NotifyTarget, peer: &HostId) -> Option<Self> {
        let (role, digest) = match status.mode.strip_prefix(&target.proven_kind(peer))?.strip_prefix(", ")? {
            STANDBY => (Role::Standby, 0),
            text => (Role::Leader, u32::from_str_radix(text.strip_prefix(SENDS)?, 16).ok()?),
        };
        Some(Self { role, is_failing: status.state != SourceState::Ok, digest })
    }
}

/// The offers of all live peers that have the source with this name.
pub(super) fn of_peers<'a>(
    cluster: &'a Cluster,
    source: &'a str,
    target: &'a NotifyTarget,
) -> impl Iterator<Item = (&'a HostId, Offer)> {
    let live = cluster.hosts().filter(|(_, host)| host.life.is_live());
    live.filter_map(move |(peer, host)| Some((peer, Offer::of(host.graph.status.sources.get(source)?, target, peer)?)))
}

/// The peer that is the leader. If all peers fail, the last leader stays.
pub(super) fn leader<'a>(
    source: &str,
    own: (&'a HostId, Offer),
    others: impl Iterator<Item = (&'a HostId, Offer)>,
) -> (&'a HostId, Offer) {
    others.chain([own]).min_by_key(|(peer, offer)| rank(source, peer, offer.role, offer.is_failing)).unwrap_or(own)
}
