//! The offers of the peers in the [election](crate::shared::leader_election) of the one that sends to a target. An offer counts only with
//! a proof that its peer knows the URL. Otherwise any member of the mesh could become the leader and stay silent.

use topology::model::fact::Candidacy;
use topology::{Cluster, HostId};

use crate::shared::config::NotifyTarget;
pub(super) use crate::shared::leader_election::Role;
use crate::shared::leader_election::rank;

/// The state that a peer publishes for a target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Offer {
    pub(super) role: Role,
    pub(super) is_failing: bool,
    /// A hash of the problems that the target knows as open. Only a sender publishes it.
    pub(super) digest: u32,
}

impl Offer {
    /// The form that other peers see. `None` while the peer starts.
    pub(super) fn published(self) -> Option<Candidacy> {
        let is_failing = self.is_failing;
        match self.role {
            Role::Leader => Some(Candidacy { is_leader: true, is_failing, digest: self.digest }),
            Role::Standby => Some(Candidacy { is_leader: false, is_failing, digest: 0 }),
            Role::Starting => None,
        }
    }
}

impl From<Candidacy> for Offer {
    fn from(Candidacy { is_leader, is_failing, digest }: Candidacy) -> Self {
        Self { role: if is_leader { Role::Leader } else { Role::Standby }, is_failing, digest }
    }
}

/// The offers of all live peers for the target with this ID.
pub(super) fn of_peers<'a>(
    cluster: &'a Cluster,
    id: u32,
    target: &'a NotifyTarget,
) -> impl Iterator<Item = (&'a HostId, Offer)> {
    let live = cluster.hosts().filter(|(_, host)| host.life.is_live());
    live.filter_map(move |(peer, host)| {
        let notifier = host.graph.notifiers.get(&id).filter(|notifier| notifier.url_proof == target.proof(peer))?;
        Some((peer, notifier.candidacy?.into()))
    })
}

/// The peer that is the leader. If all peers fail, the last leader stays.
pub(super) fn leader<'a>(
    source: &str,
    own: (&'a HostId, Offer),
    others: impl Iterator<Item = (&'a HostId, Offer)>,
) -> (&'a HostId, Offer) {
    others.chain([own]).min_by_key(|(peer, offer)| rank(source, peer, offer.role, offer.is_failing)).unwrap_or(own)
}
