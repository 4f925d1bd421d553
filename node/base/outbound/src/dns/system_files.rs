//! Reads the files of the system's resolver: `/etc/resolv.conf` and `/etc/hosts`.

use std::net::IpAddr;

use hickory_client::proto::op::Query;
use hickory_client::proto::rr::{Name, RecordType};
use hickory_resolver::Hosts;
use hickory_resolver::config::NameServerConfig;
use hickory_resolver::system_conf::read_system_conf;

use super::dns_client::hosts;

/// Maximum number of servers from `/etc/resolv.conf`. The C library uses only three.
pub(super) const SERVERS_MAX: usize = 6;

/// The content of `/etc/resolv.conf`.
#[derive(Clone, Default)]
pub(super) struct ResolvConf {
    pub(super) servers: Vec<NameServerConfig>,
    search: Vec<Name>,
    /// A name with fewer dots is tried with the search domains first.
    ndots: usize,
}

impl ResolvConf {
    /// Reads the file. A missing or invalid file has no servers.
    pub(super) fn read() -> ResolvConf {
        let Ok((mut config, options)) = read_system_conf() else { return ResolvConf::default() };
        config.name_servers.truncate(SERVERS_MAX);
        let search = config.domain.into_iter().chain(config.search).collect();
        ResolvConf { servers: config.name_servers, search, ndots: options.ndots }
    }

    /// The absolute names that `name` can stand for, in the order in which they are tried (resolv.conf(5)).
    pub(super) fn full_names(&self, name: &Name) -> Vec<Name> {
        let root = [Name::root()];
        let domains = match name {
            _ if name.is_fqdn() => [&root[..], &[]],
            _ if usize::from(name.num_labels()) > self.ndots || name.is_localhost() => [&root[..], &self.search],
            _ => [&self.search, &root[..]],
        };
        let mut names = Vec::new();
        for full in domains.into_iter().flatten().filter_map(|domain| name.clone().append_domain(domain).ok()) {
            if !names.contains(&full) {
                names.push(full);
            }
        }
        names
    }
}

/// The addresses of a name in `/etc/hosts`.
///
/// The system's resolver reads this file too. But if the file has only an IPv4 address for the name, the resolver asks
/// a DNS server for an IPv6 address, and vice versa. Usually, a name is in this file because no server knows it. Then
/// this query would fail or take long.
pub(super) fn in_hosts_file(name: &Name) -> Vec<IpAddr> {
    let file = Hosts::from_system().unwrap_or_default();
    [RecordType::A, RecordType::AAAA]
        .into_iter()
        .filter_map(|kind| file.lookup_static_host(&Query::query(name.to_lowercase(), kind)))
        .flat_map(|lookup| hosts(lookup.answers()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_with_few_dots_is_tried_with_the_search_domains_first() {
        let name = |text: &str| Name::from_ascii(text).unwrap();
        let cases = [
            ("db1", 1, "db1.a. db1.b. db1."),
            ("db1.c", 1, "db1.c. db1.c.a. db1.c.b."),
            ("db1.c", 5, "db1.c.a. db1.c.b. db1.c."),
            ("db1.", 5, "db1."),
        ];
        for (text, ndots, want) in cases {
            let file = ResolvConf { servers: Vec::new(), search: ["a", "b", "a"].map(name).into(), ndots };
            let got: Vec<String> = file.full_names(&name(text)).iter().map(Name::to_ascii).collect();
            assert_eq!(got.join(" "), want, "{text}, ndots {ndots}");
        }
    }
}
