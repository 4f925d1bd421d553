//! Passes the flows whose remote endpoint has left from the hub to the tracker. The hub finds them, because it sees every
//! version of the cluster. The probe could miss an endpoint that exists only between two rounds.

use std::collections::BTreeMap;
use std::sync::Arc;

use flows::FLOWS_MAX;
use parking_lot::{Mutex, MutexGuard};

/// New values of `Flow::remote_has_left` that wait for the next round, by the serial number of the flow. At most [`FLOWS_MAX`]; the
/// oldest flows are left out.
#[derive(Clone, Debug, Default)]
pub struct FlowsToMark(Arc<Mutex<BTreeMap<u32, bool>>>);

impl FlowsToMark {
    /// Adds a result of [`RemoteWatch::compare`](topology::cluster::resolve::RemoteWatch::compare).
    pub fn add(&self, marks: BTreeMap<u32, bool>) {
        let mut waiting = self.marks();
        waiting.extend(marks);
        while waiting.len() > FLOWS_MAX {
            waiting.pop_first();
        }
    }

    /// The marks since the last call.
    #[must_use]
    pub fn take(&self) -> BTreeMap<u32, bool> {
        std::mem::take(&mut self.marks())
    }

    fn marks(&self) -> MutexGuard<'_, BTreeMap<u32, bool>> {
        self.0.lock()
    }
}
