//! Limits on the number of connections and streams.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use tokio::sync::Semaphore;

use crate::streams::{FRAME_BLOCKS_MAX, NetworkLimit, StreamPermits};

/// Maximum number of open streams of a connection. At most 16 of them are terminals and 32 are logs, which can stay
/// open for hours. One carries metrics. So at least 15 streams remain for short requests.
pub(super) const STREAMS_PER_CONNECTION_MAX: usize = 64;

/// Maximum number of open streams of all connections. Each has up to 256 KiB of unread data.
pub(super) const STREAMS_MAX: usize = 256;

/// The limits that several connections share.
#[derive(Clone, Debug)]
pub(super) struct SharedLimits {
    streams: NetworkLimit,
    pub(super) frame_blocks: NetworkLimit,
}

impl SharedLimits {
    pub(super) fn new() -> SharedLimits {
        SharedLimits { streams: NetworkLimit::new(STREAMS_MAX), frame_blocks: NetworkLimit::new(FRAME_BLOCKS_MAX) }
    }
}

/// The limits that apply to one connection.
#[derive(Clone, Debug)]
pub(super) struct ConnectionLimits {
    streams: Arc<Semaphore>,
    /// Whether a permit was taken since the last call of [`ConnectionLimits::was_used`].
    is_taken: Arc<AtomicBool>,
    pub(super) shared: SharedLimits,
}

impl ConnectionLimits {
    /// Limits for a new connection.
    pub(super) fn new(shared: SharedLimits) -> ConnectionLimits {
        let streams = Arc::new(Semaphore::new(STREAMS_PER_CONNECTION_MAX));
        ConnectionLimits { streams, is_taken: Arc::default(), shared }
    }

    /// Takes the permits for a stream with a host. `None` if a limit is reached.
    pub(super) fn take(&self, host: IpAddr) -> Option<StreamPermits> {
        let of_connection = self.streams.clone().try_acquire_owned().ok()?;
        let of_network = self.shared.streams.take(host)?;
        self.is_taken.store(true, Relaxed);
        Some(StreamPermits::new(of_connection, of_network))
    }

    /// Whether the connection has no open streams.
    pub(super) fn is_idle(&self) -> bool {
        self.streams.available_permits() == STREAMS_PER_CONNECTION_MAX
    }

    /// Whether the connection has had a stream since the last call.
    pub(super) fn was_used(&self) -> bool {
        self.is_taken.swap(false, Relaxed) || !self.is_idle()
    }
}
