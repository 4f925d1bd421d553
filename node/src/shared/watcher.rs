//! Chooses the one peer that publishes the objects of a Kubernetes cluster or a Swarm.

use std::collections::BTreeMap;

use topology::model::fact::WatchOffer;
use topology::model::graph::HostGraph;
use topology::{Cluster, ClusterId, HostId};

use crate::shared::leader_election;
use crate::shared::leader_election::Role;

/// For each cluster of the host `own`, the best offer of the other hosts.
pub(crate) fn best_offers(cluster: &Cluster, own: &HostGraph) -> BTreeMap<ClusterId, (HostId, WatchOffer)> {
    let best = |id: &ClusterId| {
        let others = cluster.hosts().filter(|(peer, host)| **peer != own.peer && host.life.is_live());
        let offers =
            BTreeMap::from_iter(others.filter_map(|(peer, host)| Some((peer, host.graph.members.get(id)?.offer))));
        let peer = watcher_of(id, offers.iter().map(|(peer, offer)| (*peer, *offer)))?;
        Some((id.clone(), (peer.clone(), offers[peer])))
    };
    own.members.keys().filter_map(best).collect()
}

/// The peer that must watch a cluster, by the offers of its live members.
pub(crate) fn watcher_of<'a>(
    cluster: &ClusterId,
    offers: impl Iterator<Item = (&'a HostId, WatchOffer)>,
) -> Option<&'a HostId> {
    let rank = |(peer, offer): (&'a HostId, WatchOffer)| {
        let (role, is_failing) = match offer {
            WatchOffer::Watches => (Role::Leader, false),
            WatchOffer::Fails => (Role::Leader, true),
            WatchOffer::Standby => (Role::Standby, false),
            WatchOffer::None => return None,
        };
        Some((leader_election::rank(cluster.as_str(), peer, role, is_failing), peer))
    };
    offers.filter_map(rank).min().map(|(_, peer)| peer)
}
