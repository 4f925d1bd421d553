//! Stores the addresses of a network namespace, and decides when to read them again. No counter of the kernel shows that the
//! addresses changed, so they are read at intervals.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use topology::fact::InterfaceAddress;

use crate::backoff::Backoff;
use crate::connections::sock_diag::InetSocket;
use crate::host::networks;

/// Interval after which the addresses are read again in any case.
const REFRESH: Duration = Duration::from_secs(30);
/// Minimum time between two reads if a socket has an unknown local address. Without a minimum, an address that belongs to no
/// interface would cause a read in every scan. Transparent proxies use such addresses.
const STRANGER_GAP: Duration = Duration::from_secs(5);
/// Pause after the first read that found no addresses. Each further read without addresses doubles the pause. A container
/// gets its addresses a moment after its namespace was created, or never.
const EMPTY_WAIT: Duration = Duration::from_millis(500);

/// The addresses of one namespace, as last read.
#[derive(Debug)]
pub(super) struct NetnsAddresses {
    networks: Arc<[InterfaceAddress]>,
    read_at: Option<Instant>,
    /// Pauses after reads that found no addresses.
    backoff: Backoff,
}

impl Default for NetnsAddresses {
    fn default() -> Self {
        Self { networks: Arc::default(), read_at: None, backoff: Backoff::new(EMPTY_WAIT, REFRESH) }
    }
}

impl NetnsAddresses {
    /// Returns the addresses as last read.
    pub(super) fn networks(&self) -> Arc<[InterfaceAddress]> {
        Arc::clone(&self.networks)
    }

    /// Whether the namespace has no addresses yet, and it is time to read them again. All other reads wait for the next turn of
    /// the namespace.
    pub(super) fn are_awaited(&self, now: Instant) -> bool {
        self.networks.is_empty() && self.is_due(now, [].iter())
    }

    /// Reads the addresses of the namespace this thread is in, if they are due. An unknown local address in `sockets` makes
    /// them due earlier.
    pub(super) fn update<'a>(&mut self, now: Instant, sockets: impl Iterator<Item = &'a InetSocket>) {
        if self.is_due(now, sockets) {
            self.take(now, networks::read_all().unwrap_or_default());
        }
    }

    fn take(&mut self, now: Instant, networks: Vec<InterfaceAddress>) {
        self.read_at = Some(now);
        if networks.is_empty() {
            self.backoff.failed(now);
        } else {
            self.backoff.succeeded(now);
        }
        if *networks != *self.networks {
            self.networks = networks.into();
        }
    }

    fn is_due<'a>(&self, now: Instant, mut sockets: impl Iterator<Item = &'a InetSocket>) -> bool {
        let Some(read_at) = self.read_at else { return true };
        let age = now.saturating_duration_since(read_at);
        let is_regular = age >= REFRESH || self.networks.is_empty() && self.backoff.is_due(now);
        is_regular || age >= STRANGER_GAP && sockets.any(|socket| self.is_stranger(socket.local.ip()))
    }

    /// Whether `ip` should be in the list of addresses but is not. Loopback, unspecified and multicast addresses are never
    /// in it.
    fn is_stranger(&self, ip: IpAddr) -> bool {
        let is_never_listed = ip.is_loopback() || ip.is_unspecified() || ip.is_multicast();
        !is_never_listed && !self.networks.iter().any(|network| network.address == ip)
    }
}

#[cfg(test)]
mod tests {
    use topology::fact::Protocol;

    use super::*;
    use crate::connections::sock_diag::SocketState;

    fn network(address: &str) -> InterfaceAddress {
        InterfaceAddress { interface: "eth0".to_owned(), address: address.parse().expect("an address"), prefix: 16 }
    }

    fn socket(local: &str) -> InetSocket {
        InetSocket {
            local: local.parse().expect("an address"),
            remote: "10.0.0.9:80".parse().expect("an address"),
            protocol: Protocol::Tcp,
            state: SocketState::Established,
            inode: 1,
            cookie: None,
            figures: None,
            direction: None,
        }
    }

    #[test]
    fn addresses_are_read_again_after_an_interval_or_for_an_unknown_address() {
        let cases = [
            // columns: known addresses, milliseconds since they were read, local address of a socket, whether a read is due
            (vec!["172.17.0.2"], 29_999, "172.17.0.2:1", false),
            (vec!["172.17.0.2"], 30_000, "172.17.0.2:1", true),
            (vec!["172.17.0.2"], 4_999, "172.18.0.2:1", false),
            (vec!["172.17.0.2"], 5_000, "172.18.0.2:1", true),
            (vec!["172.17.0.2"], 5_000, "127.0.0.1:1", false),
            (vec!["172.17.0.2"], 5_000, "0.0.0.0:1", false),
            (vec!["172.17.0.2"], 5_000, "[fe80::1]:1", true),
            (vec!["172.17.0.2"], 5_000, "[fd00::1]:1", true),
            (vec!["172.17.0.2", "fd00::1"], 5_000, "[fd00::1]:1", false),
            (vec![], 499, "127.0.0.1:1", false),
            (vec![], 500, "127.0.0.1:1", true),
        ];
        for (known, age_ms, local, want) in cases {
            let start = Instant::now();
            let mut addresses = NetnsAddresses::default();
            assert!(addresses.is_due(start, [].iter()), "never read");
            addresses.take(start, known.iter().map(|address| network(address)).collect());
            let now = start + Duration::from_millis(age_ms);
            assert_eq!(addresses.is_due(now, [socket(local)].iter()), want, "{known:?} after {age_ms} ms, {local}");
        }
    }

    #[test]
    fn a_namespace_without_addresses_is_read_less_and_less_often() {
        let start = Instant::now();
        let mut addresses = NetnsAddresses::default();
        let mut read_at = Vec::new();
        for second in 0..=150 {
            let now = start + Duration::from_secs(second);
            if addresses.is_due(now, [].iter()) {
                addresses.take(now, Vec::new());
                read_at.push(second);
            }
        }
        assert_eq!(read_at, [0, 1, 2, 4, 8, 16, 32, 62, 92, 122]);
    }
}
