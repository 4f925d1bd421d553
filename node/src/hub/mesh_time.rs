//! The clock that a hub gives to its mesh.

use std::future::pending;
use std::time::{Duration, Instant};

use gossip::mesh::Time;

/// Value of the mesh's clock when this peer starts. It is not zero, because the mesh also stores times before the start,
/// such as the time of another peer's last message.
pub(crate) const MESH_TIME_AT_START: Time = Duration::from_secs(24 * 3600);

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
