//! Passes the flows whose remote party has left from the hub to the tracker. The hub finds them, because it sees every
//! version of the cluster. The probe could miss a party that exists only between two rounds.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use flows::FLOWS_MAX;
use topology::{Cluster, HostId};

/// Serial numbers of flows that wait for the next round. At most [`FLOWS_MAX`]; further ones are left out.
#[derive(Clone, Debug, Default)]
pub struct FlowsToMark(Arc<Mutex<Vec<u32>>>);

impl FlowsToMark {
    /// Compares the edges of this `host` in two consecutive versions of the cluster.
    pub fn compare(&self, host: &HostId, before: &Cluster, now: &Cluster) {
        let Some((old, new)) = before.host(host).zip(now.host(host)) else { return };
        if !Arc::ptr_eq(&old.edges, &new.edges) {
            let found = now.flows_whose_remote_left(host, &old.edges);
            let mut serials = self.serials();
            serials.extend(found);
            serials.truncate(FLOWS_MAX);
        }
    }

    pub(super) fn take(&self) -> Vec<u32> {
        std::mem::take(&mut self.serials())
    }

    fn serials(&self) -> MutexGuard<'_, Vec<u32>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
