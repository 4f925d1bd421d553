//! Stores the addresses of a network namespace, and decides when to read them again. No counter of the kernel shows that the
//! addresses changed, so they are read at intervals.
//!
//! A namespace can have more addresses than can be published. An IPv4 network on the loopback interface even gives it all addresses
//! of that network. Such further addresses are added to the list while sockets use them.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use limits::Backoff;
use topology::model::fact::InterfaceAddress;

use crate::networks;
use crate::networks::{NETWORKS_MAX, Networks};
use crate::sock_diag::InetSocket;

/// Interval after which the addresses are read again in any case.
const REFRESH: Duration = Duration::from_secs(30);
/// Minimum time between two reads if a socket has an unknown local address. Without a minimum, an address that belongs to no
/// interface would cause a read in every scan. Transparent proxies use such addresses.
const UNKNOWN_ADDRESS_GAP: Duration = Duration::from_secs(5);
/// Backoff after the first read that found no addresses. Each further read without addresses doubles the backoff. A container
/// gets its addresses a moment after its namespace was created, or never.
const EMPTY_WAIT: Duration = Duration::from_millis(500);
/// A further address stays in the list for this time after its last use. The edge of a rare client stays up to 15 minutes.
const USE_REMEMBERED: Duration = Duration::from_secs(20 * 60);

/// The addresses of one namespace, as last read.
#[derive(Debug)]
pub(super) struct NetnsAddresses {
    /// The listed addresses and the used ones.
    networks: Arc<[InterfaceAddress]>,
    read: Networks,
    /// The IPv4 networks on the loopback interface.
    loopback_networks: Vec<InterfaceAddress>,
    /// Further addresses with the time of their last use, at most [`NETWORKS_MAX`].
    used: BTreeMap<IpAddr, (InterfaceAddress, Instant)>,
    is_cut: bool,
    read_at: Option<Instant>,
    /// Backoffs after reads that found no addresses.
    backoff: Backoff,
}

impl Default for NetnsAddresses {
    fn default() -> Self {
        Self {
            networks: Arc::default(),
            read: Networks::default(),
            loopback_networks: Vec::new(),
            used: BTreeMap::new(),
            is_cut: false,
            read_at: None,
            backoff: Backoff::new(EMPTY_WAIT, REFRESH),
        }
    }
}

impl NetnsAddresses {
    /// Returns the addresses as last read.
    pub(super) fn networks(&self) -> Arc<[InterfaceAddress]> {
        Arc::clone(&self.networks)
    }

    /// The addresses that are in the list only because they are in use.
    pub(super) fn used(&self) -> impl Iterator<Item = &InterfaceAddress> {
        self.used.values().map(|(network, _)| network)
    }

    /// Whether the namespace has too many addresses. Link-local addresses do not count, because a host has one for each container.
    pub(super) fn is_cut(&self) -> bool {
        self.is_cut
    }

    /// Whether the namespace has no addresses yet, and it is time to read them again. All other reads wait for the next turn of
    /// the namespace.
    pub(super) fn are_awaited(&self, now: Instant) -> bool {
        self.networks.is_empty() && self.is_due(now, [].iter())
    }

    /// Reads the addresses of the namespace this thread is in, if they are due. An unknown local address in `sockets` makes
    /// them due earlier.
    pub(super) fn update<'a>(&mut self, now: Instant, sockets: impl Iterator<Item = &'a InetSocket> + Clone) {
        if self.is_due(now, sockets.clone()) {
            self.take(now, networks::read_all().unwrap_or_default());
        }
        self.note_use(now, sockets.map(|socket| socket.local.ip()));
    }

    /// Notes the local addresses of sockets, and adds those to the list that did not fit into it.
    pub(super) fn note_use(&mut self, now: Instant, addresses: impl IntoIterator<Item = IpAddr>) {
        if self.read.omitted.is_empty() && self.loopback_networks.is_empty() {
            return;
        }
        let before = self.used.len();
        for address in addresses {
            if let Some((_, used_at)) = self.used.get_mut(&address) {
                *used_at = now;
            } else if let Some(network) = self.further(address).filter(|_| self.used.len() < NETWORKS_MAX) {
                self.used.insert(address, (network, now));
            }
        }
        if self.used.len() != before {
            self.update_list();
        }
    }

    /// The entry for an address that the namespace has, but that is not listed.
    fn further(&self, address: IpAddr) -> Option<InterfaceAddress> {
        if let Ok(index) = self.read.omitted.binary_search_by_key(&address, |network| network.address) {
            return self.read.omitted.get(index).cloned();
        }
        let around = self.loopback_networks.iter().find(|network| network.contains(address))?;
        let is_listed = self.read.listed.iter().any(|network| network.address == address);
        (!is_listed).then(|| InterfaceAddress::new(&around.interface, address, 32))
    }

    fn take(&mut self, now: Instant, read: Networks) {
        self.read_at = Some(now);
        if read.listed.is_empty() {
            self.backoff.failed(now);
        } else {
            self.backoff.succeeded(now);
        }
        let is_wide = |interface: &&InterfaceAddress| {
            interface.is_on_loopback() && interface.address.is_ipv4() && interface.prefix < 32
        };
        self.loopback_networks = read.listed.iter().filter(is_wide).cloned().collect();
        self.is_cut = read.omitted.iter().any(|network| !networks::is_v6_link_local(network.address));
        self.read = read;
        let is_recent = |at: &Instant| now.saturating_duration_since(*at) < USE_REMEMBERED;
        let used = std::mem::take(&mut self.used).into_iter().filter(|(_, (_, at))| is_recent(at));
        self.used = used.filter_map(|(address, (_, at))| Some((address, (self.further(address)?, at)))).collect();
        self.update_list();
    }

    fn update_list(&mut self) {
        let networks: Vec<_> = self.read.listed.iter().chain(self.used()).cloned().collect();
        if *networks != *self.networks {
            self.networks = networks.into();
        }
    }

    fn is_due<'a>(&self, now: Instant, mut sockets: impl Iterator<Item = &'a InetSocket>) -> bool {
        let Some(read_at) = self.read_at else { return true };
        let age = now.saturating_duration_since(read_at);
        let is_regular = age >= REFRESH || self.networks.is_empty() && self.backoff.is_due(now);
        is_regular || age >= UNKNOWN_ADDRESS_GAP && sockets.any(|socket| self.is_unknown(socket.local.ip()))
    }

    /// Whether `ip` should be an address of the namespace but is not. Loopback, unspecified and multicast addresses are never
    /// listed.
    fn is_unknown(&self, ip: IpAddr) -> bool {
        let is_never_listed = ip.is_loopback() || ip.is_unspecified() || ip.is_multicast();
        !is_never_listed && !self.networks.iter().any(|network| network.address == ip) && self.further(ip).is_none()
    }
}

#[cfg(test)]
mod tests {
    use topology::model::fact::Protocol;

    use super::*;
    use crate::sock_diag::SocketState;

    fn network(address: &str) -> InterfaceAddress {
        InterfaceAddress::new("eth0", address.parse().expect("an address"), 16)
    }

    fn socket(local: &str) -> InetSocket {
        InetSocket {
            local: local.parse().expect("an address"),
            remote: "10.0.0.9:80".parse().expect("an address"),
            protocol: Protocol::Tcp,
            state: SocketState::Established,
            inode: 1,
            cookie: None,
            counters: None,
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
            addresses.take(start, Networks::select(known.iter().map(|address| network(address)).collect()));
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
                addresses.take(now, Networks::default());
                read_at.push(second);
            }
        }
        assert_eq!(read_at, [0, 1, 2, 4, 8, 16, 32, 62, 92, 122]);
    }

    #[test]
    fn further_addresses_are_listed_while_they_are_in_use() {
        let start = Instant::now();
        let read = || {
            let many = (0..3000).map(|number| network(&format!("100.64.{}.{}", number / 250, number % 250)));
            let on_loopback = InterfaceAddress { interface: "lo".to_owned(), prefix: 24, ..network("203.0.113.1") };
            Networks::select(many.chain([on_loopback]).collect())
        };
        let mut addresses = NetnsAddresses::default();
        addresses.take(start, read());
        assert!(addresses.is_cut());
        let sockets = ["100.64.0.1:1", "100.64.11.249:1", "203.0.113.1:1", "203.0.113.9:1", "192.0.2.1:1"].map(socket);
        addresses.update(start, sockets.iter());
        let used: Vec<_> = addresses.used().map(|network| network.address.to_string()).collect();
        assert_eq!(used, ["100.64.11.249", "203.0.113.9"]);
        addresses.take(start + REFRESH, read());
        assert_eq!(addresses.networks().len(), NETWORKS_MAX + 2);
        addresses.note_use(start + REFRESH, read().omitted.iter().map(|network| network.address));
        assert_eq!(addresses.networks().len(), 2 * NETWORKS_MAX);
        addresses.take(start + REFRESH + USE_REMEMBERED, read());
        assert_eq!(addresses.networks().len(), NETWORKS_MAX);
    }
}
