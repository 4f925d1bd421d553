//! The clock that a hub gives to its mesh.

use std::future::pending;
use std::time::Instant;

use gossip::mesh::Time;

use crate::shared::identity::MESH_TIME_AT_START;

/// A monotonic clock that starts at [`MESH_TIME_AT_START`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct MeshTime {
    started: Instant,
}

impl MeshTime {
    pub(crate) fn start() -> Self {
        Self { started: Instant::now() }
    }

    pub(crate) fn now(self) -> Time {
        MESH_TIME_AT_START + self.started.elapsed()
    }

    /// Waits until `due`. `None` waits for ever.
    pub(crate) async fn sleep_until(self, due: Option<Time>) {
        let Some(due) = due else { return pending().await };
        tokio::time::sleep_until((self.started + due.saturating_sub(MESH_TIME_AT_START)).into()).await;
    }
}
