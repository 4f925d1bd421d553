//! Sends queries to a DNS server. Each answer counts as soon as it arrives, because some servers and firewalls never answer
//! queries for AAAA or SRV records.
//!
//! A server that we know by its address is asked with hickory's client. The system's servers are asked through its resolver, which also
//! applies `/etc/hosts` to each name, and knows special names such as `localhost` (RFC 6761).

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;

use futures::{StreamExt, stream};
use hickory_client::proto::rr::{Name, RData, Record, RecordType};
use hickory_resolver::TokioResolver;
use hickory_resolver::config::{NameServerConfig, ResolverConfig};
use hickory_resolver::net::NetError;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use tokio::time::timeout;

use super::answers::Answers;
use super::query::{Answer, Server};
use super::system_files::SERVERS_MAX;
use super::{LookupError, NameServer};

/// `TARGETS_MAX` is the maximum number of SRV targets that are looked up separately. `TARGETS_AT_ONCE` of these lookups run
/// in parallel. Few separate lookups are needed, because servers usually send the addresses of the targets with their
/// answer.
const TARGETS_MAX: usize = 64;
const TARGETS_AT_ONCE: usize = 8;

/// Port of DNS servers.
const DNS_PORT: u16 = 53;

/// A query may take this many timeouts in all: a large answer needs a second query over TCP, and an alias needs a further one.
const TIMEOUTS_PER_QUERY: u32 = 3;

/// A client of one [`NameServer`].
pub(super) struct DnsClient {
    server: NameServer,
    backend: Backend,
}

enum Backend {
    Client(Server),
    Resolver(Box<TokioResolver>),
}

impl DnsClient {
    /// `system_servers` are from `/etc/resolv.conf`, and count only for [`NameServer::System`].
    pub(super) fn new(server: NameServer, system_servers: Vec<NameServerConfig>) -> Result<DnsClient, LookupError> {
        let timeout = server.timeout();
        let backend = match server {
            NameServer::At(address) => Backend::Client(Server { address, is_tcp_only: false, timeout }),
            // On a host without weaveDNS, a TCP connection is usually refused at once, but a UDP query would wait for its timeout.
            NameServer::Weave(address) => Backend::Client(Server { address, is_tcp_only: true, timeout }),
            NameServer::System => {
                Backend::Resolver(Box::new(system_resolver(system_servers).map_err(|error| server.failed(&error))?))
            }
        };
        Ok(DnsClient { server, backend })
    }

    /// Adds the addresses of the first of `names` that has any. Gives up if the server is silent.
    pub(super) async fn search(&self, names: &[Name], answers: &Answers) -> Result<(), LookupError> {
        let mut result = Err(LookupError::UnknownName { server: self.server });
        for name in names {
            result = self.addresses(name, None, answers).await;
            if matches!(result, Ok(()) | Err(LookupError::NoAnswer { .. })) {
                break;
            }
        }
        result
    }

    /// Adds the addresses of `name`, and those of the SRV records at `service_name`.
    pub(super) async fn service(&self, name: &Name, service_name: &Name, answers: &Answers) -> Result<(), LookupError> {
        tokio::join!(self.addresses(name, None, answers), self.services(service_name, answers)).0
    }

    /// See [`primary`](super::primary).
    pub(super) async fn primary(&self, name: &Name) -> Result<SocketAddr, LookupError> {
        let soa = match self.query(name, RecordType::SOA).await {
            Ok(lookup) => lookup.records.iter().find_map(primary_in),
            // The answer "no such name" contains the SOA record of the zone that would contain the name.
            Err(error) if error.is_no_records_found() => {
                error.into_soa().and_then(|soa| primary_in(&soa.into_record_of_rdata()))
            }
            Err(error) => return Err(self.error(&error)),
        };
        let unknown = || LookupError::UnknownName { server: self.server };
        let answers = Answers::new(DNS_PORT);
        self.addresses(&soa.ok_or_else(unknown)?, None, &answers).await?;
        answers.resolved().and_then(|resolved| resolved.addresses.first().copied()).ok_or_else(unknown)
    }

    /// Adds the IPv4 and IPv6 addresses of a name. If there are none, returns the error of the query for IPv4.
    async fn addresses(&self, name: &Name, port: Option<u16>, answers: &Answers) -> Result<(), LookupError> {
        let add = |kind| async move {
            let lookup = self.query(name, kind).await?;
            let hosts = hosts(&lookup.records);
            let has_hosts = !hosts.is_empty();
            answers.add(self.server, hosts, port, lookup.valid_until);
            Ok::<bool, NetError>(has_hosts)
        };
        let mut v4 = pin!(add(RecordType::A));
        let mut v6 = pin!(add(RecordType::AAAA));
        let both = tokio::select! {
            biased;
            v4 = &mut v4 => match v4 {
                // The name has no records of any type. The same answer to the other query is not reliable (RFC 4074 §4.2).
                Err(error) if error.is_nx_domain() => (Err(error), Ok(false)),
                v4 => (v4, v6.await),
            },
            v6 = &mut v6 => (v4.await, v6),
        };
        match both {
            (Ok(true), _) | (_, Ok(true)) => Ok(()),
            (Ok(false), _) => Err(LookupError::UnknownName { server: self.server }),
            (Err(error), _) => Err(self.error(&error)),
        }
    }

    /// Adds the addresses of SRV records. Errors do not matter, because most meshes have no such records.
    async fn services(&self, service_name: &Name, answers: &Answers) {
        let Ok(lookup) = self.query(service_name, RecordType::SRV).await else { return };
        let targets: BTreeSet<(Name, u16)> = lookup.records.iter().filter_map(target).collect();
        let glue = glue(&lookup);
        let mut missing = Vec::new();
        for (name, port) in targets {
            match glue.get(&name) {
                Some(hosts) => answers.add(self.server, hosts.iter().copied(), Some(port), lookup.valid_until),
                None => missing.push((name, port)),
            }
        }
        missing.truncate(TARGETS_MAX);
        let add = |(name, port)| async move { _ = self.addresses(&name, Some(port), answers).await };
        stream::iter(missing).for_each_concurrent(TARGETS_AT_ONCE, add).await;
    }

    async fn query(&self, name: &Name, kind: RecordType) -> Result<Answer, NetError> {
        let limit = match self.server {
            NameServer::Weave(_) => self.server.timeout(),
            NameServer::System | NameServer::At(_) => self.server.timeout() * TIMEOUTS_PER_QUERY,
        };
        let query = async {
            match &self.backend {
                Backend::Client(server) => server.query(name, kind).await,
                Backend::Resolver(resolver) => resolver.lookup(name.clone(), kind).await.map(|lookup| Answer {
                    records: lookup.answers().to_vec(),
                    additionals: lookup.additionals().to_vec(),
                    valid_until: lookup.valid_until(),
                }),
            }
        };
        timeout(limit, query).await.unwrap_or(Err(NetError::Timeout))
    }

    fn error(&self, error: &NetError) -> LookupError {
        let server = self.server;
        match error {
            error if error.is_no_records_found() => LookupError::UnknownName { server },
            NetError::Timeout => LookupError::NoAnswer { server },
            NetError::NoConnections if server == NameServer::System => {
                server.failed(&"no DNS server in /etc/resolv.conf")
            }
            error => server.failed(error),
        }
    }
}

fn system_resolver(servers: Vec<NameServerConfig>) -> Result<TokioResolver, NetError> {
    let config = ResolverConfig::from_parts(None, Vec::new(), servers);
    let mut builder = TokioResolver::builder_with_config(config, TokioRuntimeProvider::default());
    let options = builder.options_mut();
    options.timeout = NameServer::System.timeout();
    // Within the timeout, the library sends a query over UDP up to three times. After that, the caller backs off.
    options.attempts = 0;
    options.num_concurrent_reqs = SERVERS_MAX;
    options.cache_size = 0;
    builder.build()
}

/// The addresses in some records.
pub(super) fn hosts(records: &[Record]) -> Vec<IpAddr> {
    records.iter().filter_map(|record| record.data.ip_addr()).collect()
}

/// The primary server in a SOA record. `None` for the root zone, which only its operators can change.
fn primary_in(record: &Record) -> Option<Name> {
    match &record.data {
        RData::SOA(soa) if !record.name.is_root() => Some(soa.mname.clone()),
        _ => None,
    }
}

/// The target of an SRV record. `None` if the target is the root, which means that there is no service (RFC 2782), or
/// if the port is 0.
fn target(record: &Record) -> Option<(Name, u16)> {
    match &record.data {
        RData::SRV(srv) if !srv.target.is_root() && srv.port > 0 => Some((srv.target.to_lowercase(), srv.port)),
        _ => None,
    }
}

/// Additional addresses that the server sent with an answer, by name.
fn glue(lookup: &Answer) -> BTreeMap<Name, Vec<IpAddr>> {
    let mut glue: BTreeMap<Name, Vec<IpAddr>> = BTreeMap::new();
    for record in &lookup.additionals {
        if let Some(ip) = record.data.ip_addr() {
            glue.entry(record.name.to_lowercase()).or_default().push(ip);
        }
    }
    glue
}

#[cfg(test)]
mod tests {
    use hickory_client::proto::rr::rdata::{A, SOA, SRV};

    use super::*;

    #[test]
    fn the_primary_server_is_taken_from_the_soa_record_of_any_zone_but_the_root() {
        let soa = |zone: &str| {
            let soa = SOA::new(name("ns1.example.com."), name("admin.example.com."), 1, 60, 60, 600, 1);
            Record::from_rdata(name(zone), 30, RData::SOA(soa))
        };
        let address = Record::from_rdata(name("example.com."), 30, RData::A(A::new(10, 0, 0, 1)));
        let cases = [(soa("example.com."), Some("ns1.example.com.")), (soa("."), None), (address, None)];
        for (record, want) in cases {
            assert_eq!(primary_in(&record).map(|name| name.to_ascii()).as_deref(), want, "{record}");
        }
    }

    #[test]
    fn an_srv_record_can_mean_that_there_is_no_service() {
        let cases = [
            ("Db1.example.com.", 4030, Some(("db1.example.com.", 4030))),
            (".", 4030, None),
            ("db1.example.com.", 0, None),
        ];
        for (host, port, want) in cases {
            let srv = RData::SRV(SRV::new(0, 0, port, name(host)));
            let got = target(&Record::from_rdata(name("_scope._tcp.example.com."), 30, srv));
            assert_eq!(got, want.map(|(host, port)| (name(host), port)), "{host}:{port}");
        }
    }

    fn name(text: &str) -> Name {
        Name::from_ascii(text).unwrap()
    }
}
