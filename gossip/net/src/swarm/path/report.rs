//! The message about paths that lose large packets.

use std::fmt;
use std::net::IpAddr;

use super::table::LimitedPath;

/// Maximum number of addresses in the message.
const NAMED_MAX: usize = 3;

/// Large packets are lost between this host and others. `Display` gives the message for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PacketLoss {
    /// Addresses of the other hosts, in ascending order. There is at least one.
    pub hosts: Vec<IpAddr>,
    /// IP packets of this size arrive on all these paths. The real MTU may be higher.
    pub packet_bytes: usize,
}

impl PacketLoss {
    /// `None` if there are no paths.
    pub(super) fn of(paths: &[LimitedPath]) -> Option<PacketLoss> {
        let mut hosts: Vec<_> = paths.iter().map(|path| path.address.ip()).collect();
        hosts.sort_unstable();
        Some(PacketLoss { hosts, packet_bytes: paths.iter().map(packet_bytes).min()? })
    }
}

/// The segment with the headers of TCP and IP.
fn packet_bytes(path: &LimitedPath) -> usize {
    usize::from(path.segment_bytes_max) + if path.address.is_ipv4() { 40 } else { 60 }
}

impl fmt::Display for PacketLoss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let named: Vec<_> = self.hosts.iter().take(NAMED_MAX).map(ToString::to_string).collect();
        let verb = match self.hosts.len() {
            1 => "responds".to_owned(),
            ..=NAMED_MAX => "respond".to_owned(),
            count => format!("and {} more respond", count - NAMED_MAX),
        };
        write!(
            f,
            "{} {verb}, but large packets are lost on the way: check the MTU of the interfaces and tunnels between the hosts. \
             Packets of {} bytes arrive, so scope uses these. Other programs may hang",
            named.join(", "),
            self.packet_bytes
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_message_names_the_first_hosts_and_a_size_that_reaches_all() {
        let path =
            |address: &str, segment_bytes_max| LimitedPath { address: address.parse().unwrap(), segment_bytes_max };
        let paths =
            [path("10.0.0.9:1", 1200), path("[fd00::1]:1", 512), path("10.0.0.2:1", 1200), path("10.0.0.3:1", 512)];
        let cases = [
            (1, "10.0.0.9 responds, but large packets are lost", "1240 bytes"),
            (2, "10.0.0.9, fd00::1 respond, but", "572 bytes"),
            (4, "10.0.0.2, 10.0.0.3, 10.0.0.9 and 1 more respond, but", "552 bytes"),
        ];
        for (count, start, size) in cases {
            let message = PacketLoss::of(&paths[..count]).unwrap().to_string();
            assert!(message.starts_with(start) && message.contains(size), "{message}");
        }
        assert_eq!(PacketLoss::of(&[]), None);
    }
}
