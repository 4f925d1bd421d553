//! The lines of `scope status` about the mesh, from `/api/peers`.

use std::net::SocketAddr;

use api::peers::{LinkDirection, MeshReport, PeerReport, ReportedLiveness};
use topology::model::units::age;

use super::{printable_name, printable_text};
use crate::client::service_connection::ServiceConnection;
use crate::output::table::indented;

/// Number of characters that are shown of a peer's id. They are taken from its end, because all ids begin with the same
/// characters.
const ID_CHARS: usize = 6;

/// The cells of a peer's line: host, id, address, state, missing versions, round trip time.
type PeerTableRow = [String; 6];

/// Formats the response of `/api/peers`. Empty if the peer has no mesh.
pub(super) fn lines(report: &MeshReport) -> Vec<String> {
    let mesh = &report.mesh;
    if let Some(connection) = ServiceConnection::of(mesh) {
        return service_lines(&connection);
    }
    if mesh.listen.is_empty() {
        return Vec::new();
    }
    let listen: Vec<String> = mesh.listen.iter().map(ToString::to_string).collect();
    let door = if mesh.open { "open" } else { "protected by a secret" };
    let mut lines = vec![format!("mesh   {door}, listens on {}; {}", listen.join(" "), counts(report))];
    if mesh.open {
        lines.push("    every private or allowed address can join: protect the mesh with `sudo scope init`".into());
    }
    lines.extend(mesh.problems.iter().map(|problem| format!("    {}", printable_text(problem))));
    let others = report.peers.iter().filter(|peer| !peer.is_self);
    lines.extend(indented(&others.map(row).collect::<Vec<_>>()));
    for lookup in &report.discovery {
        lines.push(format!("  look-up of {}: {}", printable_text(&lookup.name), printable_text(&lookup.state)));
    }
    lines
}

fn service_lines(ServiceConnection { url, is_connected, problems }: &ServiceConnection) -> Vec<String> {
    let state = if *is_connected { "connected" } else { "not connected" };
    let problems = problems.iter().map(|problem| format!("    {problem}"));
    [format!("mesh   {state} to the service at {url}")].into_iter().chain(problems).collect()
}

/// Counts the peers in each state, for example `3 peers live, 1 gone`. The peer that sent the report is counted too.
fn counts(report: &MeshReport) -> String {
    let lives = report.lives();
    let counted = [("live", lives.live), ("suspect", lives.suspect), ("gone", lives.gone)];
    let words =
        counted.into_iter().filter(|(_, count)| *count > 0).enumerate().map(|(at, (life, count))| match (at, count) {
            (0, 1) => format!("1 peer {life}"),
            (0, _) => format!("{count} peers {life}"),
            _ => format!("{count} {life}"),
        });
    words.collect::<Vec<_>>().join(", ")
}

fn row(peer: &PeerReport) -> PeerTableRow {
    let id = peer.id.as_str();
    let silence = age(peer.silence);
    [
        if peer.host.is_empty() { "(no name yet)".into() } else { printable_name(&peer.host) },
        format!("…{}", &id[id.len().saturating_sub(ID_CHARS)..]),
        mesh_address(peer).map_or_default(|address| address.to_string()),
        match peer.life {
            ReportedLiveness::Live => "live".to_owned(),
            ReportedLiveness::Suspect => format!("suspect, last heard {silence} ago"),
            ReportedLiveness::Gone => format!("gone, last heard {silence} ago"),
        },
        match (peer.lag, peer.life) {
            (0, ReportedLiveness::Live) => "up to date".to_owned(),
            // A silent peer may have changes that nobody knows of.
            (0, _) => String::new(),
            (lag, _) => format!("{lag} versions behind"),
        },
        peer.link.and_then(|link| link.rtt).map_or_default(|rtt| format!("{:.1} ms", rtt.as_secs_f64() * 1e3)),
    ]
}

/// The address on which a peer accepts connections. If the peer opened the connection, the remote port is temporary.
/// The IP address of the connection still shows which of the peer's addresses can be reached from here.
pub(crate) fn mesh_address(peer: &PeerReport) -> Option<SocketAddr> {
    let first = peer.addresses.first().copied();
    let Some(link) = peer.link else { return first };
    // Only the address of the connection has the zone that a link-local address needs.
    let mut address = link.address;
    if link.direction == LinkDirection::Incoming {
        let Some(published) = peer.addresses.iter().find(|published| published.ip() == address.ip()) else {
            return first;
        };
        address.set_port(published.port());
    }
    Some(address)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use api::peers::{DiscoveryNameReport, LocalPeerReport, PeerLinkReport};
    use topology::HostId;

    use super::*;

    fn address(text: &str) -> SocketAddr {
        text.parse().expect("an address")
    }

    fn peer(host: &str, life: ReportedLiveness, silent_ms: u64) -> PeerReport {
        PeerReport {
            id: HostId::new(&format!("12D3KooWexample{}", &host[..4])).expect("an id"),
            host: host.to_owned(),
            addresses: vec![address("192.0.2.7:4030")],
            agent: "scope/0.1.0".to_owned(),
            life,
            silence: Duration::from_millis(silent_ms),
            lag: 0,
            clock_ahead_ms: None,
            link: None,
            epoch: 1,
            version: 7,
            is_self: false,
        }
    }

    fn link(remote: &str, direction: LinkDirection) -> PeerLinkReport {
        let rtt = Some(Duration::from_micros(420));
        PeerLinkReport { address: address(remote), direction, rtt, bytes_in: 0, bytes_out: 0 }
    }

    fn this_peer() -> PeerReport {
        PeerReport { is_self: true, ..peer("alpha", ReportedLiveness::Live, 0) }
    }

    #[test]
    fn the_mesh_and_each_other_peer_have_a_line() {
        let report = MeshReport {
            mesh: LocalPeerReport {
                open: true,
                listen: vec![address("0.0.0.0:4030"), address("[::]:4030")],
                problems: vec!["another machine uses this key".to_owned()],
                ..LocalPeerReport::default()
            },
            discovery: vec![DiscoveryNameReport {
                name: "scope.weave.local".to_owned(),
                state: "no such name".to_owned(),
                addresses: Vec::new(),
            }],
            peers: vec![
                this_peer(),
                PeerReport {
                    lag: 12,
                    link: Some(link("192.0.2.2:4030", LinkDirection::Outgoing)),
                    ..peer("beta", ReportedLiveness::Live, 900)
                },
                peer("gamma-long", ReportedLiveness::Suspect, 12_300),
                peer("evil\u{1b}[2J\u{202e}", ReportedLiveness::Gone, 190_000),
            ],
            ..MeshReport::default()
        };
        let want = [
            "mesh   open, listens on 0.0.0.0:4030 [::]:4030; 2 peers live, 1 suspect, 1 gone",
            "    every private or allowed address can join: protect the mesh with `sudo scope init`",
            "    another machine uses this key",
            "  beta                 …lebeta  192.0.2.2:4030  live                          12 versions behind  0.4 ms",
            "  gamma-long           …legamm  192.0.2.7:4030  suspect, last heard 12 s ago",
            r"  evil\u001b[2J\u202e  …leevil  192.0.2.7:4030  gone, last heard 3 min ago",
            "  look-up of scope.weave.local: no such name",
        ];
        assert_eq!(lines(&report), want);
    }

    #[test]
    fn a_long_host_name_is_shortened_by_its_width_in_a_terminal() {
        let [host, ..] = row(&peer("tokyo-東京東京東京東京東京東京東京東京東京", ReportedLiveness::Live, 0));
        assert_eq!(host, "tokyo-東京東京東…京東京東京東京");
    }

    #[test]
    fn the_address_of_a_peer_is_one_on_which_it_accepts_connections() {
        let incoming = LinkDirection::Incoming;
        let outgoing = LinkDirection::Outgoing;
        let own = ["172.17.0.1:4031", "192.0.2.7:4031", "[2001:db8::7]:4031"];
        // Columns: the connection; the addresses that the peer reports; the address in the table.
        let cases = [
            (Some(link("192.0.2.7:51234", incoming)), &own[..], Some("192.0.2.7:4031")),
            (Some(link("[fe80::7%2]:51234", incoming)), &["[fe80::7]:4031"][..], Some("[fe80::7%2]:4031")),
            (Some(link("[2001:db8::7]:51234", incoming)), &own, Some("[2001:db8::7]:4031")),
            (Some(link("198.51.100.1:51234", incoming)), &own, Some("172.17.0.1:4031")), // behind address translation
            (Some(link("192.0.2.7:51234", incoming)), &[], None),
            (Some(link("198.51.100.1:4030", outgoing)), &own, Some("198.51.100.1:4030")),
            (None, &own, Some("172.17.0.1:4031")),
        ];
        for (link, own, want) in cases {
            let addresses = own.iter().copied().map(address).collect();
            let peer = PeerReport { link, addresses, ..peer("beta", ReportedLiveness::Live, 0) };
            assert_eq!(mesh_address(&peer), want.map(address), "{link:?}, {own:?}");
        }
    }

    #[test]
    fn a_protected_mesh_is_marked_and_a_peer_without_a_mesh_has_no_lines() {
        let mesh = LocalPeerReport { listen: vec![address("0.0.0.0:4030")], ..LocalPeerReport::default() };
        let report = MeshReport { mesh, peers: vec![this_peer()], ..MeshReport::default() };
        assert_eq!(lines(&report), ["mesh   protected by a secret, listens on 0.0.0.0:4030; 1 peer live"]);
        assert_eq!(lines(&MeshReport::default()), [""; 0]);
    }
}
