//! Completes the link-local IPv6 addresses of other peers. Such an address can only be dialled with a zone: the number of the
//! interface of this host that leads there. Peers publish no zones, because the numbers differ from host to host. So this
//! peer tries the interfaces on which it has met a peer at a link-local address.

use std::net::{SocketAddr, SocketAddrV6};

/// Maximum number of zones. Each one multiplies the link-local addresses to dial.
const ZONES_MAX: usize = 4;

/// The zones of recent links, the newest first.
#[derive(Debug, Default)]
pub(crate) struct Zones(Vec<u32>);

impl Zones {
    /// Notes the zone of a link's address, if it has one.
    pub(crate) fn learn(&mut self, link: SocketAddr) {
        if let SocketAddr::V6(link) = link
            && link.scope_id() != 0
        {
            self.0.retain(|zone| *zone != link.scope_id());
            self.0.insert(0, link.scope_id());
            self.0.truncate(ZONES_MAX);
        }
    }

    /// Replaces each link-local address without a zone by one address for each known zone. Removes duplicates.
    pub(crate) fn complete(&self, addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
        let in_each_zone = |address| match address {
            SocketAddr::V6(v6) if v6.ip().is_unicast_link_local() && v6.scope_id() == 0 && !self.0.is_empty() => {
                self.0.iter().map(|zone| SocketAddrV6::new(*v6.ip(), v6.port(), 0, *zone).into()).collect()
            }
            _ => vec![address],
        };
        let mut complete = Vec::new();
        for address in addresses.into_iter().flat_map(in_each_zone) {
            if !complete.contains(&address) {
                complete.push(address);
            }
        }
        complete
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_local_address_is_tried_in_the_zones_of_recent_links() {
        let parse = |text: &str| text.split(' ').map(|word| word.parse().unwrap()).collect::<Vec<SocketAddr>>();
        // Columns: the addresses of links; the addresses of a peer; the addresses to dial.
        let cases = [
            ("10.0.0.1:1 [fd00::1]:1", "[fe80::2]:2", "[fe80::2]:2"),
            ("[fe80::1%7]:1", "10.0.0.2:2 [fd00::2]:2 [fe80::2]:2", "10.0.0.2:2 [fd00::2]:2 [fe80::2%7]:2"),
            ("[fe80::1%7]:1 [fe80::1%8]:1", "[fe80::2%7]:2 [fe80::2]:2", "[fe80::2%7]:2 [fe80::2%8]:2"),
            (
                "[fe80::1%1]:1 [fe80::1%2]:1 [fe80::1%3]:1 [fe80::1%4]:1 [fe80::1%5]:1 [fe80::1%5]:1",
                "[fe80::2]:2",
                "[fe80::2%5]:2 [fe80::2%4]:2 [fe80::2%3]:2 [fe80::2%2]:2",
            ),
        ];
        for (links, published, want) in cases {
            let mut zones = Zones::default();
            parse(links).into_iter().for_each(|link| zones.learn(link));
            assert_eq!(zones.complete(parse(published)), parse(want), "{links}");
        }
    }
}
