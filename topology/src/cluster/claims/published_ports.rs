//! Host ports that lead into containers. There are two sources: Docker, and the command line of a `docker-proxy`.

use std::net::IpAddr;

use crate::model::fact::{Container, Process, Protocol};

/// A host port that leads to a container, as reported by Docker or its proxy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PublishedPort {
    pub(super) address: IpAddr,
    pub(super) container: IpAddr,
    pub(super) container_port: u16,
}

impl PublishedPort {
    /// Whether connections to `to` use this port. An unspecified address means all addresses of its family.
    pub(super) fn fits(&self, to: IpAddr) -> bool {
        self.address == to || (self.address.is_unspecified() && self.address.is_ipv4() == to.is_ipv4())
    }
}

/// A host port and where it leads.
pub(super) type PublishedPortEntry = ((Protocol, u16), PublishedPort);

/// Published ports that Docker reports for a container.
pub(super) fn of_container(container: &Container) -> impl Iterator<Item = PublishedPortEntry> {
    let first = container.networks.values().flatten().next().copied();
    container.ports.iter().filter_map(move |port| {
        let published = port.published?;
        let container = first?;
        let to = PublishedPort { address: published.ip(), container, container_port: port.container_port };
        Some(((port.protocol, published.port()), to))
    })
}

/// Published port from the arguments of a `docker-proxy`: `-proto tcp -host-ip 0.0.0.0 -host-port 8080 -container-ip
/// 172.17.0.2 -container-port 80`. `None` if an argument is missing or invalid.
pub(super) fn of_proxy(process: &Process) -> Option<PublishedPortEntry> {
    let words = || process.command_line.split_ascii_whitespace();
    let after = |name: &str| words().skip_while(move |word| *word != name).nth(1);
    let protocol = match after("-proto")? {
        "tcp" => Protocol::Tcp,
        "udp" => Protocol::Udp,
        "sctp" => Protocol::Sctp,
        _ => return None,
    };
    let port = |name| after(name)?.parse::<u16>().ok();
    let address = |name| after(name)?.parse::<IpAddr>().ok();
    let container = address("-container-ip")?;
    let address = address("-host-ip")?;
    let to = PublishedPort { address, container, container_port: port("-container-port")? };
    Some(((protocol, port("-host-port")?), to))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::id::ProcessId;

    #[test]
    fn the_published_port_is_read_from_the_proxy_arguments() {
        let v4 = "/usr/bin/docker-proxy -proto tcp -host-ip 0.0.0.0 -host-port 8080 -container-ip 172.17.0.2 -container-port 80";
        let v6 = "docker-proxy -proto udp -host-ip :: -host-port 53 -container-ip fd00::2 -container-port 5353 -use-listen-fd";
        let cases = [
            // command line, published port: protocol, host port, host address, container address, container port
            (v4, Some((Protocol::Tcp, 8080, "0.0.0.0", "172.17.0.2", 80))),
            (v6, Some((Protocol::Udp, 53, "::", "fd00::2", 5353))),
            (&v4[..v4.len() - 3], None),
            ("docker-proxy -proto tcp -host-ip nowhere -host-port 1 -container-ip 172.17.0.2 -container-port 80", None),
            ("docker-proxy -proto ip -host-ip :: -host-port 1 -container-ip 172.17.0.2 -container-port 80", None),
            ("", None),
        ];
        for (command_line, want) in cases {
            let mut process = Process::new(ProcessId { pid: 1, start: 1 });
            process.command_line = command_line.into();
            let want = want.map(|(protocol, port, address, container, container_port)| {
                let [address, container] = [address, container].map(|text| text.parse().expect("an address"));
                ((protocol, port), PublishedPort { address, container, container_port })
            });
            assert_eq!(of_proxy(&process), want, "{command_line}");
        }
    }
}
