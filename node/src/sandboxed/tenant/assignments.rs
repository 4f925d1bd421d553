//! Chooses the watcher of each cluster of a tenant. The hosts of a service do not see each other, so they cannot do this themselves.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use gossip::mesh::{Mesh, PeerLiveness};
use gossip::{EntryChange, PeerId};
use gossip_net::service::StreamOpener;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;
use topology::model::codec;
use topology::model::fact::{Fact, Member, WatchOffer};
use topology::model::graph::FactChange;
use topology::{ClusterId, FactKey, HostId};

use crate::shared::host_id;
use crate::shared::watcher::watcher_of;

/// An order is repeated at this interval until the facts of its host show it. It is also the time limit of an order.
const REPEAT_INTERVAL: Duration = Duration::from_secs(5);

/// For each host whose offer must change: its cluster, and whether it must watch it.
type Orders = Vec<(PeerId, ClusterId, bool)>;

/// Follows the offers of the hosts.
pub(super) struct Assignments {
    offers: BTreeMap<PeerId, BTreeMap<ClusterId, WatchOffer>>,
    opener: StreamOpener,
    /// Most tenants have no cluster, so the task that sends the orders starts with the first order.
    sender: Option<(watch::Sender<Orders>, AbortOnDropHandle<()>)>,
}

impl Assignments {
    pub(super) fn new(opener: StreamOpener) -> Self {
        Self { offers: BTreeMap::new(), opener, sender: None }
    }

    /// Takes the new entries of a host.
    pub(super) fn observe(&mut self, mesh: &Mesh, peer: PeerId, changes: &[EntryChange]) {
        let before = self.offers.get(&peer).cloned();
        for change in changes.iter().filter(|change| change.key.as_bytes().starts_with(b"member/")) {
            let offers = self.offers.entry(peer).or_default();
            match codec::decode_change(change.key.as_bytes(), change.value.as_deref()) {
                Ok(FactChange::Put(fact)) => {
                    if let Fact::Member(Member { cluster, offer, .. }) = &*fact
                        && (offers.len() < Member::PER_HOST_MAX || offers.contains_key(cluster))
                    {
                        offers.insert(cluster.clone(), *offer);
                    }
                }
                Ok(FactChange::Remove(FactKey::Member(cluster))) => drop(offers.remove(&cluster)),
                _ => {}
            }
        }
        if self.offers.get(&peer) != before.as_ref() {
            self.assign(mesh);
        }
    }

    pub(super) fn forget(&mut self, peer: PeerId) {
        self.offers.remove(&peer);
    }

    /// Call this also when the liveness of a host has changed.
    pub(super) fn assign(&mut self, mesh: &Mesh) {
        let mut clusters = BTreeMap::<&ClusterId, Vec<(PeerId, HostId, WatchOffer)>>::new();
        for (peer, offers) in self.offers.iter().filter(|(peer, _)| mesh.life(**peer) == PeerLiveness::Live) {
            for (cluster, offer) in offers {
                clusters.entry(cluster).or_default().push((*peer, host_id(*peer), *offer));
            }
        }
        let mut orders = Orders::new();
        for (cluster, members) in clusters {
            let watcher = watcher_of(cluster, members.iter().map(|(_, host, offer)| (host, *offer)));
            for (peer, host, offer) in &members {
                let must_watch = watcher == Some(host);
                if must_watch != matches!(offer, WatchOffer::Watches | WatchOffer::Fails) {
                    orders.push((*peer, cluster.clone(), must_watch));
                }
            }
        }
        match &self.sender {
            Some((sender, _)) => drop(sender.send_replace(orders)),
            None if orders.is_empty() => {}
            None => {
                let (sender, orders) = watch::channel(orders);
                self.sender = Some((sender, AbortOnDropHandle::new(tokio::spawn(send(self.opener.clone(), orders)))));
            }
        }
    }
}

async fn send(opener: StreamOpener, mut orders: watch::Receiver<Orders>) {
    while let Ok(open) = orders.wait_for(|open| !open.is_empty()).await.map(|open| open.clone()) {
        let order = async |(peer, cluster, must_watch): &(PeerId, ClusterId, bool)| {
            rpc::assignments::send(opener.open(*peer).await.ok()?, cluster, *must_watch).await
        };
        // A failed order is repeated.
        let _ = timeout(REPEAT_INTERVAL, join_all(open.iter().map(order))).await;
        sleep(REPEAT_INTERVAL).await;
    }
}
