//! The offers of the peers for the [duty](crate::duty) to send to a target.

use topology::model::fact::{SourceState, SourceStatus};
use topology::{Cluster, HostId};

pub(super) use crate::duty::Role;
use crate::duty::rank;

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
    /// The status of the source. Its mode is for example `ntfy, sends 0a1b2c3d`.
    pub(super) fn status(self, kind: &str, failure: Option<&str>) -> SourceStatus {
        let mode = match self.role {
            Role::Holder => format!("{kind}, {SENDS}{:08x}", self.digest),
            Role::Standby => format!("{kind}, {STANDBY}"),
            Role::Starting => format!("{kind}, {}", SourceStatus::STARTING),
        };
        let state = if self.is_failing { SourceState::Degraded } else { SourceState::Ok };
        let reason = failure.map(|reason| format!("cannot send a notification: {reason}")).unwrap_or_default();
        SourceStatus { state, mode, reason }
    }

    /// Reverses [`Self::status`]. `None` while the peer starts.
    fn of(status: &SourceStatus) -> Option<Self> {
        let (role, digest) = match status.mode.split_once(", ")?.1 {
            STANDBY => (Role::Standby, 0),
            text => (Role::Holder, u32::from_str_radix(text.strip_prefix(SENDS)?, 16).ok()?),
        };
        Some(Self { role, is_failing: status.state != SourceState::Ok, digest })
    }
}

/// The offers of all live peers that have the source with this name.
pub(super) fn offers<'a>(cluster: &'a Cluster, source: &'a str) -> impl Iterator<Item = (&'a HostId, Offer)> {
    let live = cluster.hosts().filter(|(_, host)| host.life.is_live());
    live.filter_map(move |(peer, host)| Some((peer, Offer::of(host.graph.status.sources.get(source)?)?)))
}

/// The peer that has the duty. If all peers fail, the last sender keeps it.
pub(super) fn holder<'a>(
    source: &str,
    own: (&'a HostId, Offer),
    others: impl Iterator<Item = (&'a HostId, Offer)>,
) -> (&'a HostId, Offer) {
    others.chain([own]).min_by_key(|(peer, offer)| rank(source, peer, offer.role, offer.is_failing)).unwrap_or(own)
}
