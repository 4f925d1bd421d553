//! The names under which people reach the web page of this host.

use node::discovery::{PeerAddress, PeerHost};

/// All likely names of the machine `hostname`, of the peers and of the mesh. `resolv_conf` is the text of `/etc/resolv.conf`: its
/// search domains complete short names (resolv.conf(5)).
pub(crate) fn likely(hostname: &str, peers: &[PeerAddress], mesh: &str, resolv_conf: &str) -> Vec<String> {
    let short = hostname.split('.').next().unwrap_or(hostname);
    let lines = resolv_conf.lines().map(str::split_whitespace);
    let domains = lines.filter_map(|mut words| matches!(words.next(), Some("search" | "domain")).then_some(words));
    // Machines announce their names in the domain `local` by multicast DNS (RFC 6762).
    let domains = domains.flatten().chain(["local"]);
    let mut names: Vec<String> = domains.map(|domain| format!("{short}.{}", domain.trim_matches('.'))).collect();
    names.extend([hostname, short, mesh].map(str::to_owned));
    names.extend(peers.iter().filter_map(|peer| match peer.host() {
        PeerHost::Name(name) => Some(name.clone()),
        PeerHost::Address(_) | PeerHost::LinkLocal { .. } => None,
    }));
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_is_known_by_its_short_and_its_full_names() {
        let peers = ["db1", "10.0.0.7", "db2.example:4031"].map(|peer| peer.parse().expect("a peer"));
        let resolv_conf = "# a comment\nnameserver 10.0.0.53\nsearch corp.example lab.example.\noptions ndots:1\n";
        for (hostname, full) in [("web1", "web1"), ("web1.corp.example", "web1.corp.example")] {
            let names = likely(hostname, &peers, "scope.weave.local", resolv_conf);
            let want = [
                "web1",
                full,
                "web1.corp.example",
                "web1.lab.example",
                "web1.local",
                "scope.weave.local",
                "db1",
                "db2.example",
            ];
            assert!(want.iter().all(|name| names.iter().any(|other| other == name)), "{names:?}");
            assert!(names.iter().all(|name| want.contains(&name.as_str())), "{names:?}");
        }
        assert_eq!(likely("a", &[], "b", ""), ["a.local", "a", "a", "b"]);
    }
}
