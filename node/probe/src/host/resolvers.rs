//! The DNS servers that the host uses.

use std::net::IpAddr;

use probe_base::kernel_file;
use probe_base::own_container::host_path;

/// Files in the format of resolv.conf(5). With a local cache, the first one has only a loopback address. Then systemd-resolved or
/// `NetworkManager` lists the servers behind the cache.
const FILES: [&str; 3] =
    ["/etc/resolv.conf", "/run/systemd/resolve/resolv.conf", "/run/NetworkManager/no-stub-resolv.conf"];

/// Maximum number of servers that are taken from one file.
const SERVERS_MAX: usize = 8;

/// The servers in all files that can be read, sorted.
pub(super) fn read() -> Vec<IpAddr> {
    let texts = FILES.map(|file| kernel_file::read(host_path(file).as_ref()).unwrap_or_default());
    let mut servers: Vec<IpAddr> = texts.iter().flat_map(|text| parse(text)).collect();
    servers.sort_unstable();
    servers.dedup();
    servers
}

fn parse(text: &str) -> impl Iterator<Item = IpAddr> {
    let server = |line: &str| line.strip_prefix("nameserver")?.split_whitespace().next()?.parse::<IpAddr>().ok();
    text.lines().filter_map(server).filter(|address| !address.is_loopback()).take(SERVERS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_local_cache_and_comments_are_no_servers() {
        let text =
            "#nameserver 192.0.2.9\nnameserver 127.0.0.53\nnameserver\t192.0.2.1 # first\nnameserver 2001:db8::1";
        assert_eq!(parse(text).map(|address| address.to_string()).collect::<Vec<_>>(), ["192.0.2.1", "2001:db8::1"]);
    }
}
