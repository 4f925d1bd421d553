//! Ports of a container, in the two forms of the daemon's API: an inspection has `"80/tcp": [{HostIp, HostPort}]`, and a
//! list has one row per port.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use bollard::models::{PortBinding, PortMap, PortSummary};
use probe_base::truncate::first;
use topology::model::fact::{Port, Protocol};

/// Maximum number of ports per container. Media servers publish ranges of thousands of ports.
const PORTS_MAX: usize = 512;

/// Ports of an inspected container, sorted: the published ports, and the ports that the container or its image only exposes.
/// The second value is that of [`bounded`].
pub(super) fn of_inspected(map: Option<&PortMap>, exposed: &[String]) -> (Vec<Port>, usize) {
    let mut ports = BTreeSet::new();
    for (name, bindings) in map.into_iter().flatten() {
        let Some((container_port, protocol)) = parse(name) else { continue };
        let published = bindings.iter().flatten().filter_map(address);
        ports.extend(published.map(|address| Port { container_port, protocol, published: Some(address) }));
    }
    let published = map.into_iter().flat_map(|map| map.keys()).filter_map(|name| parse(name));
    add_exposed(&mut ports, exposed.iter().filter_map(|name| parse(name)).chain(published));
    bounded(ports)
}

/// Ports of a listed container, sorted. The second value is that of [`bounded`].
pub(super) fn of_listed(rows: &[PortSummary]) -> (Vec<Port>, usize) {
    let mut ports = BTreeSet::new();
    let row_port = |row: &PortSummary| Some((row.private_port, protocol(row.typ?.as_ref())?));
    for row in rows {
        let Some((container_port, protocol)) = row_port(row) else { continue };
        let Some(port) = row.public_port.filter(|port| *port > 0) else { continue };
        let address = SocketAddr::new(host_address(row.ip.as_deref()), port);
        ports.insert(Port { container_port, protocol, published: Some(address) });
    }
    add_exposed(&mut ports, rows.iter().filter_map(row_port));
    bounded(ports)
}

/// Adds the exposed ports that are not published.
fn add_exposed(ports: &mut BTreeSet<Port>, exposed: impl Iterator<Item = (u16, Protocol)>) {
    let published: BTreeSet<_> = ports.iter().map(|port| (port.container_port, port.protocol)).collect();
    let only_exposed = exposed.filter(|port| !published.contains(port));
    ports.extend(only_exposed.map(|(container_port, protocol)| Port { container_port, protocol, published: None }));
}

/// At most [`PORTS_MAX`] ports, sorted, and the number of the others. Published ports are kept first, because edges lead
/// through them.
pub(crate) fn bounded(ports: BTreeSet<Port>) -> (Vec<Port>, usize) {
    let (published, exposed): (Vec<_>, Vec<_>) = ports.into_iter().partition(|port| port.published.is_some());
    let (mut ports, omitted) = first([published, exposed].concat(), PORTS_MAX);
    ports.sort_unstable();
    (ports, omitted)
}

/// Parses `80/tcp`. A port without a protocol is a TCP port.
fn parse(name: &str) -> Option<(u16, Protocol)> {
    let (port, protocol) = name.split_once('/').unwrap_or((name, "tcp"));
    Some((port.parse().ok()?, self::protocol(protocol)?))
}

fn protocol(name: &str) -> Option<Protocol> {
    [Protocol::Tcp, Protocol::Udp, Protocol::Sctp].into_iter().find(|known| known.as_str() == name)
}

/// The address where a binding is published; `None` while the daemon has not chosen a port.
fn address(binding: &PortBinding) -> Option<SocketAddr> {
    let port = binding.host_port.as_deref()?.parse().ok().filter(|port| *port > 0)?;
    Some(SocketAddr::new(host_address(binding.host_ip.as_deref()), port))
}

/// The host address of a binding. A binding without an address publishes the port at all addresses.
fn host_address(text: Option<&str>) -> IpAddr {
    text.and_then(|text| text.parse().ok()).unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn show(ports: &[Port]) -> Vec<String> {
        let published = |port: &Port| port.published.map_or_else(String::new, |address| format!("{address}->"));
        let show = |port: &Port| format!("{}{}/{}", published(port), port.container_port, port.protocol.as_str());
        ports.iter().map(show).collect()
    }

    #[test]
    fn a_port_appears_once_per_binding_or_once_as_exposed() {
        let cases: [(&str, &[&str], &[&str]); 8] = [
            (r#"{"80/tcp":null}"#, &[], &["80/tcp"]),
            (r#"{"80/tcp":[]}"#, &["80/tcp"], &["80/tcp"]),
            (r#"{}"#, &["9/udp", "8/sctp"], &["8/sctp", "9/udp"]),
            (
                r#"{"80/tcp":[{"HostIp":"0.0.0.0","HostPort":"8080"},{"HostIp":"::","HostPort":"8080"}]}"#,
                &["80/tcp"],
                &["0.0.0.0:8080->80/tcp", "[::]:8080->80/tcp"],
            ),
            (r#"{"80/tcp":[{"HostIp":"","HostPort":"81"}]}"#, &["80/udp"], &["0.0.0.0:81->80/tcp", "80/udp"]),
            (r#"{"80/tcp":[{"HostIp":"127.0.0.1","HostPort":""}]}"#, &[], &["80/tcp"]),
            (r#"{"80/tcp":[{"HostPort":"70000"}],"x/tcp":null,"1/icmp":null}"#, &["1-2/tcp"], &["80/tcp"]),
            (r#"{"53":[{"HostIp":"fd00::1","HostPort":"53"}]}"#, &[], &["[fd00::1]:53->53/tcp"]),
        ];
        for (map, exposed, want) in cases {
            let exposed: Vec<String> = exposed.iter().map(|port| (*port).to_owned()).collect();
            let map: PortMap = serde_json::from_str(map).expect("a port map");
            assert_eq!(show(&of_inspected(Some(&map), &exposed).0), want, "{map:?}");
        }
    }

    #[test]
    fn ports_of_a_list_are_read_like_those_of_an_inspection() {
        let cases: [(&str, &[&str]); 3] = [
            (r#"[{"PrivatePort":53,"Type":"udp"}]"#, &["53/udp"]),
            (
                r#"[{"IP":"0.0.0.0","PrivatePort":80,"PublicPort":8080,"Type":"tcp"},{"IP":"::","PrivatePort":80,"PublicPort":8080,"Type":"tcp"}]"#,
                &["0.0.0.0:8080->80/tcp", "[::]:8080->80/tcp"],
            ),
            (r#"[{"PrivatePort":80,"PublicPort":0,"Type":"tcp"},{"PrivatePort":1,"Type":""}]"#, &["80/tcp"]),
        ];
        for (rows, want) in cases {
            let rows: Vec<PortSummary> = serde_json::from_str(rows).expect("rows");
            assert_eq!(show(&of_listed(&rows).0), want, "{rows:?}");
        }
    }

    #[test]
    fn the_number_of_ports_is_limited() {
        let exposed: Vec<String> = (1..=60_000).map(|port| format!("{port}/udp")).collect();
        let binding = PortBinding { host_ip: None, host_port: Some("80".to_owned()) };
        let published = [("60000/sctp".to_owned(), Some(vec![binding]))].into();
        let (ports, omitted) = of_inspected(Some(&published), &exposed);
        assert_eq!((ports.len(), omitted), (PORTS_MAX, exposed.len() + 1 - PORTS_MAX));
        assert!(ports[PORTS_MAX - 1].published.is_some(), "the published port stays");
    }
}
