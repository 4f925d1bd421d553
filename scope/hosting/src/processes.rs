//! Decides which process of the service owns a tenant.
//!
//! Each tenant puts all processes into its own order, by a hash of the tenant and the address of the process. The first process that
//! responds is the owner. This is rendezvous hashing (Thaler and Ravishankar, 1998): if a process comes or goes, only its own tenants
//! move.
//!
//! The database says which processes exist. Each process checks for itself which of them respond. So a process can take over tenants
//! while the database is away. Two processes may disagree for a moment. A request still cannot travel in a circle, because it only
//! moves forward in the order of its tenant.

mod other_process;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::future::join_all;
use gossip_net::service::{TenantId, TokenSecret};
use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};

pub(crate) use other_process::{NoResponse, OtherProcess};

/// The other processes. Dropping the guard ends the checks of its process.
type Others = Mutex<BTreeMap<SocketAddr, (Arc<OtherProcess>, DropGuard)>>;

/// The processes of the service.
#[derive(Default)]
pub(crate) struct Processes {
    own: Option<SocketAddr>,
    others: Arc<Others>,
}

impl Processes {
    /// This process is the only one, so it owns all tenants.
    pub(crate) fn alone() -> Self {
        Self::default()
    }

    /// Follows the list of processes until `stop` is cancelled. Returns after the first check of each process that is listed now.
    pub(crate) async fn follow(
        own: SocketAddr,
        secret: TokenSecret,
        mut listed: watch::Receiver<BTreeSet<SocketAddr>>,
        stop: &CancellationToken,
    ) -> Self {
        let others = Arc::new(Others::default());
        let followed = others.clone();
        let checks = stop.clone();
        let update = move |addresses: &BTreeSet<SocketAddr>| {
            let mut others = followed.lock();
            others.retain(|address, _| addresses.contains(address));
            for &address in addresses.iter().filter(|address| **address != own) {
                others.entry(address).or_insert_with(|| OtherProcess::watch(address, secret.clone(), &checks));
            }
        };
        update(&listed.borrow_and_update());
        tokio::spawn(stop.clone().run_until_cancelled_owned(async move {
            while listed.changed().await.is_ok() {
                update(&listed.borrow_and_update());
            }
        }));
        let first: Vec<_> = others.lock().values().map(|(other, _)| other.clone()).collect();
        stop.run_until_cancelled(join_all(first.iter().map(|other| other.checked()))).await;
        Self { own: Some(own), others }
    }

    /// The address of this process. `None` if it is the only one.
    pub(crate) fn own_address(&self) -> Option<SocketAddr> {
        self.own
    }

    /// Number of processes that respond, including this one.
    pub(crate) fn reachable(&self) -> usize {
        1 + self.others.lock().values().filter(|(other, _)| other.is_reachable()).count()
    }

    pub(crate) fn are_all_reachable(&self) -> bool {
        self.others.lock().values().all(|(other, _)| other.is_reachable())
    }

    /// The reachable processes that come before this one in the order of a tenant, the first one first. Empty if this process owns the
    /// tenant.
    pub(crate) fn before_this(&self, tenant: TenantId) -> Vec<Arc<OtherProcess>> {
        let Some(own) = self.own else { return Vec::new() };
        let own_rank = rank(tenant, own);
        let others = self.others.lock();
        let reachable = others.iter().filter(|(_, (other, _))| other.is_reachable());
        let ranked: BTreeMap<_, _> = reachable.map(|(address, (other, _))| (rank(tenant, *address), other)).collect();
        ranked.range(..own_rank).map(|(_, other)| Arc::clone(other)).collect()
    }
}

/// The position of a process in the order of a tenant. All versions of the program must compute the same value, because they run
/// together during an upgrade.
fn rank(tenant: TenantId, process: SocketAddr) -> [u8; 32] {
    Sha256::new().chain_update(tenant.0).chain_update(process.to_string()).finalize().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn owners(processes: &[SocketAddr]) -> Vec<SocketAddr> {
        let owner = |tenant: u128| {
            processes.iter().copied().min_by_key(|process| rank(TenantId(tenant.to_be_bytes()), *process))
        };
        (0..3000).filter_map(owner).collect()
    }

    #[test]
    fn tenants_are_spread_evenly_and_only_those_of_a_lost_process_move() {
        let processes = [1, 2, 3].map(|host| SocketAddr::from(([10, 0, 0, host], 4050)));
        let before = owners(&processes);
        let after = owners(&processes[1..]);
        for process in processes {
            let owned = before.iter().filter(|owner| **owner == process).count();
            assert!((900..1100).contains(&owned), "{process} owns {owned} tenants");
        }
        assert!(before.iter().zip(after).all(|(before, after)| *before == after || *before == processes[0]));
    }

    /// The expected value was computed with `sha256sum`.
    #[test]
    fn the_order_does_not_change_between_releases() {
        let rank = rank(TenantId(*b"0123456789abcdef"), SocketAddr::from(([10, 0, 0, 1], 4050)));
        assert_eq!(rank[..4], 0xdf95_8352_u32.to_be_bytes());
    }
}
