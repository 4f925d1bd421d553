//! Collects the answers to all queries of one lookup.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Instant;

use parking_lot::Mutex;

use super::{NameServer, ResolvedAddresses};

/// Maximum number of addresses that a lookup returns. About this many fit into a DNS message of 64 KiB. More addresses
/// are not needed, because each address leads into the same mesh.
const ADDRESSES_MAX: usize = 4096;

/// Maximum number of addresses in all answers of a lookup. Further ones are dropped. One DNS message can describe millions of
/// addresses: a thousand SRV records that name a host with a thousand addresses.
const RECEIVED_MAX: usize = 4 * ADDRESSES_MAX;

/// The answers so far. The queries of one lookup share this value.
pub(super) struct Answers {
    /// Port for addresses that are found without a port.
    port: u16,
    /// One entry for each answer with addresses, in the order of arrival.
    received: Mutex<Vec<Answer>>,
}

struct Answer {
    server: NameServer,
    hosts: Vec<IpAddr>,
    /// The port of the SRV record that names these hosts.
    port: Option<u16>,
    valid_until: Instant,
}

impl Answers {
    pub(super) fn new(port: u16) -> Answers {
        Answers { port, received: Mutex::default() }
    }

    /// Adds addresses without a port.
    pub(super) fn add_hosts(&self, server: NameServer, hosts: impl IntoIterator<Item = IpAddr>, until: Instant) {
        self.add(server, hosts, None, until);
    }

    /// Adds addresses. `port` is from the SRV record that names them.
    pub(super) fn add(
        &self,
        server: NameServer,
        hosts: impl IntoIterator<Item = IpAddr>,
        port: Option<u16>,
        valid_until: Instant,
    ) {
        let mut received = self.received.lock();
        let room = RECEIVED_MAX - received.iter().map(|answer| answer.hosts.len()).sum::<usize>();
        let hosts: Vec<IpAddr> = hosts.into_iter().take(room).collect();
        if !hosts.is_empty() {
            received.push(Answer { server, hosts, port, valid_until });
        }
    }

    /// All addresses so far. `None` if there are none. A host that an SRV record names has only the ports of these records.
    pub(super) fn resolved(&self) -> Option<ResolvedAddresses> {
        let received = self.received.lock();
        let server = received.first()?.server;
        let ttl = received.iter().map(|answer| answer.valid_until).min()?.saturating_duration_since(Instant::now());
        let all = || received.iter().flat_map(|answer| answer.hosts.iter().map(|host| (*host, answer.port)));
        let with_port: BTreeSet<IpAddr> = all().filter_map(|(host, port)| port.map(|_| host)).collect();
        let addresses: BTreeSet<SocketAddr> = all()
            .filter(|(host, port)| port.is_some() || !with_port.contains(host))
            .map(|(host, port)| SocketAddr::new(host, port.unwrap_or(self.port)))
            .collect();
        Some(ResolvedAddresses { addresses: addresses.into_iter().take(ADDRESSES_MAX).collect(), ttl, server })
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn many_ports_of_a_host_with_many_addresses_take_limited_memory() {
        let answers = Answers::new(1);
        for port in 1..=1000 {
            let hosts = (0..1000).map(|number| Ipv4Addr::from_bits(number).into());
            answers.add(NameServer::System, hosts, Some(port), Instant::now());
        }
        let stored: usize = answers.received.lock().iter().map(|answer| answer.hosts.len()).sum();
        assert_eq!((stored, answers.resolved().unwrap().addresses.len()), (RECEIVED_MAX, ADDRESSES_MAX));
    }
}
