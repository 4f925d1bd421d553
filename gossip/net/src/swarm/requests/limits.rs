//! Limits on the number of connections and streams.

use std::net::IpAddr;
use std::sync::Arc;

use limits::{KeyedLimit, network};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Maximum number of open streams of a connection. At most 16 of them are terminals and 32 are logs, which can stay
/// open for hours. One carries metrics. So at least 15 streams remain for short requests.
pub(super) const STREAMS_PER_CONNECTION_MAX: usize = 64;

/// Maximum number of open streams of all connections. Each has up to 256 KiB of unread data.
pub(super) const STREAMS_MAX: usize = 256;

/// Maximum number of blocks of unread frames, see [`received`](super::received). Together they take about 64 MiB.
pub(crate) const FRAME_BLOCKS_MAX: usize = 256;

/// A limited number of permits, for example for streams. Each open stream takes one permit. A [`network`] gets another
/// permit only if more permits are free than this network has already taken. So one network can take at most half of all
/// permits, and some permits stay free for other networks.
#[derive(Clone, Debug)]
pub(crate) struct NetworkLimit {
    max: usize,
    taken: KeyedLimit<IpAddr>,
}

/// A permit that a network has taken. Dropping it frees the permit.
pub(super) type NetworkPermit = limits::Permit<IpAddr>;

impl NetworkLimit {
    pub(crate) fn new(max: usize) -> NetworkLimit {
        NetworkLimit { max, taken: KeyedLimit::default() }
    }

    /// Takes a permit for a host. `None` if its network has too many already.
    pub(super) fn take(&self, host: IpAddr) -> Option<NetworkPermit> {
        let network = network(host);
        let permit = self.taken.acquire(network, (), |holders| {
            if holders.of(&network) < self.max - holders.total() { Ok(()) } else { Err(()) }
        });
        permit.ok()
    }
}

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
    pub(super) shared: SharedLimits,
}

/// The permit of an open stream in all limits. Dropping it frees the permit.
#[derive(Debug)]
pub(super) struct StreamPermit {
    _of_connection: OwnedSemaphorePermit,
    _of_network: NetworkPermit,
}

impl ConnectionLimits {
    /// Limits for a new connection.
    pub(super) fn new(shared: SharedLimits) -> ConnectionLimits {
        ConnectionLimits { streams: Arc::new(Semaphore::new(STREAMS_PER_CONNECTION_MAX)), shared }
    }

    /// Takes a permit for a stream with a host. `None` if a limit is reached.
    pub(super) fn take(&self, host: IpAddr) -> Option<StreamPermit> {
        let of_connection = self.streams.clone().try_acquire_owned().ok()?;
        let of_network = self.shared.streams.take(host)?;
        Some(StreamPermit { _of_connection: of_connection, _of_network: of_network })
    }

    /// Whether the connection has no open streams.
    pub(super) fn is_idle(&self) -> bool {
        self.streams.available_permits() == STREAMS_PER_CONNECTION_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn there_is_always_room_for_another_network() {
        let limit = NetworkLimit::new(64);
        let mut permits = Vec::new();
        let mut take_all = |host: &str| {
            let before = permits.len();
            permits.extend(std::iter::from_fn(|| limit.take(host.parse().unwrap())));
            permits.len() - before
        };
        let taken =
            ["10.0.0.1", "::ffff:10.0.0.1", "10.0.0.2", "2001:db8::1", "2001:db8::2", "10.0.0.3"].map(&mut take_all);
        assert_eq!(taken, [32, 0, 16, 8, 0, 4]);
        drop(permits);
        assert_eq!(limit.taken.total(), 0);
    }
}
