//! A concurrency limit that remote networks share fairly.

use std::net::IpAddr;

use limits::{KeyedLimit, network};

/// A limited number of permits, for example for streams. Each open stream takes one permit. A [`network`] gets another
/// permit only if more permits are free than this network has already taken. So one network can take at most half of all
/// permits, and some permits stay free for other networks.
#[derive(Clone, Debug)]
pub(crate) struct NetworkLimit {
    max: usize,
    taken: KeyedLimit<IpAddr>,
}

/// A permit that a network has taken. Dropping it frees the permit.
pub(crate) type NetworkPermit = limits::Permit<IpAddr>;

impl NetworkLimit {
    pub(crate) fn new(max: usize) -> NetworkLimit {
        NetworkLimit { max, taken: KeyedLimit::default() }
    }

    /// Takes a permit for a host. `None` if its network has too many already.
    pub(crate) fn take(&self, host: IpAddr) -> Option<NetworkPermit> {
        let network = network(host);
        let permit = self.taken.acquire(network, (), |holders| {
            if holders.of(&network) < self.max - holders.total() { Ok(()) } else { Err(()) }
        });
        permit.ok()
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
