//! Resolves names to addresses. Each lookup reads the system's files again, because they can change while a peer runs (DHCP,
//! a VPN, a new line in `/etc/hosts`). Answers are not cached here, because the DNS server has its own cache.
//!
//! No slow answer delays another one. The next server is asked as soon as the previous one has failed or has used up its head
//! start, and both queries continue. The caller gets the first addresses while other queries still wait.

mod answers;
mod dns_client;
mod query;
mod system_files;

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use hickory_client::proto::rr::Name;
use hickory_resolver::config::NameServerConfig;
use tokio::time::timeout;

use answers::Answers;
use dns_client::DnsClient;
use system_files::{ResolvConf, in_hosts_file};

/// Time to wait for the answer to one query. The C library waits as long (resolv.conf(5)).
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);
/// Like [`QUERY_TIMEOUT`], but for weaveDNS, which runs on this host and answers fast. On a host without weaveDNS, packets to
/// its address may get no answer at all.
const WEAVE_TIMEOUT: Duration = Duration::from_secs(1);

/// Time after which the next server is asked too. A healthy server answers earlier, so the other servers get no queries.
const HEAD_START: Duration = Duration::from_millis(250);

/// TTL of addresses from the hosts file. Reading the file again is cheap.
const HOSTS_FILE_TTL: Duration = Duration::from_secs(30);

/// A server that resolves names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameServer {
    /// The system's resolver, configured by `/etc/hosts` and `/etc/resolv.conf`.
    System,
    /// The DNS server at this address.
    At(SocketAddr),
    /// The weaveDNS at this address.
    Weave(SocketAddr),
}

/// The result of a successful lookup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedAddresses {
    /// Sorted, without duplicates, and never empty.
    pub addresses: Vec<SocketAddr>,
    /// Time for which the addresses are valid.
    pub ttl: Duration,
    /// The server that answered.
    pub server: NameServer,
}

/// Why a lookup failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LookupError {
    /// The server answered that the name does not exist or has no address.
    #[error("{server} does not know this name")]
    UnknownName {
        /// The server.
        server: NameServer,
    },
    /// The server did not answer.
    #[error("{server} did not answer within {} s", server.timeout().as_secs())]
    NoAnswer {
        /// The server.
        server: NameServer,
    },
    /// The server could not be queried, or it answered with an error.
    #[error("{server} failed: {reason}")]
    Failed {
        /// The server.
        server: NameServer,
        /// The error.
        reason: String,
    },
    /// The interface of a link-local address does not exist.
    #[error("this host has no network interface {interface}: `ip link` lists the interfaces")]
    NoInterface {
        /// Its name or number.
        interface: String,
    },
}

impl LookupError {
    /// Whether the server answered that the name does not exist.
    #[must_use]
    pub fn is_unknown_name(&self) -> bool {
        matches!(self, LookupError::UnknownName { .. })
    }
}

impl fmt::Display for NameServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NameServer::System => f.write_str("the system's resolver"),
            NameServer::At(address) => write!(f, "the DNS server {address}"),
            NameServer::Weave(address) => write!(f, "weaveDNS at {address}"),
        }
    }
}

/// Resolves a host name. Each address gets `port`. `on_partial` gets the addresses that are known while queries still wait.
///
/// # Errors
/// If no server knows the name, the error of the first server.
pub async fn host(
    name: &str,
    port: u16,
    servers: &[NameServer],
    on_partial: impl Fn(Vec<SocketAddr>),
) -> Result<ResolvedAddresses, LookupError> {
    let system = NameServer::System;
    let name = Name::from_ascii(name).map_err(|error| system.failed(&error))?;
    let answers = &Answers::new(port);
    if servers.contains(&system) {
        answers.add_hosts(system, in_hosts_file(&name), Instant::now() + HOSTS_FILE_TTL);
    }
    let name = &name;
    let lookups = contacts(servers).into_iter().map(|contact| async move {
        let client = DnsClient::new(contact.server, contact.addresses)?;
        client.search(&contact.resolv_conf.full_names(name), answers).await
    });
    gather(lookups.collect(), answers, on_partial).await
}

/// Like [`host`], but also resolves the targets of the SRV records at `service_name` (RFC 2782). Their addresses have the port of
/// their record, and the other addresses of `name` get `port`. Both names are absolute.
///
/// # Errors
/// As for [`host`].
pub async fn service(
    name: &Name,
    service_name: &Name,
    port: u16,
    servers: &[NameServer],
    on_partial: impl Fn(Vec<SocketAddr>),
) -> Result<ResolvedAddresses, LookupError> {
    let answers = &Answers::new(port);
    let lookups = contacts(servers).into_iter().map(|contact| async move {
        let client = DnsClient::new(contact.server, contact.addresses)?;
        client.service(name, service_name, answers).await
    });
    gather(lookups.collect(), answers, on_partial).await
}

/// Uses the system's resolver to find the server that accepts updates of a name's records. This is the primary server in the
/// SOA record of the zone that contains the name.
///
/// # Errors
/// [`LookupError`]. It is [`LookupError::UnknownName`] if no zone except the root contains the name.
pub async fn primary(name: &Name) -> Result<SocketAddr, LookupError> {
    let client = DnsClient::new(NameServer::System, ResolvConf::read().servers)?;
    client.primary(name).await
}

/// Runs the lookups, which add their results to `answers`. Each lookup has a head start on the next one. No further lookup starts
/// once there is an address.
async fn gather(
    lookups: Vec<impl Future<Output = Result<(), LookupError>>>,
    answers: &Answers,
    on_partial: impl Fn(Vec<SocketAddr>),
) -> Result<ResolvedAddresses, LookupError> {
    let mut waiting = lookups.into_iter().enumerate();
    let mut running = FuturesUnordered::new();
    let mut errors = BTreeMap::new();
    let mut reported = Vec::new();
    loop {
        match answers.resolved() {
            Some(resolved) if running.is_empty() => return Ok(resolved),
            Some(resolved) if resolved.addresses == reported => {}
            Some(resolved) => {
                reported.clone_from(&resolved.addresses);
                on_partial(resolved.addresses);
            }
            None => running.extend(waiting.next().map(|(index, lookup)| async move { (index, lookup.await) })),
        }
        match timeout(HEAD_START, running.next()).await {
            Ok(None) => break,
            Ok(Some((index, Err(error)))) => drop(errors.insert(index, error)),
            Ok(Some((_, Ok(())))) | Err(_) => {}
        }
    }
    Err(errors.into_values().next().unwrap_or(LookupError::UnknownName { server: NameServer::System }))
}

/// How to ask one DNS server.
struct Contact {
    server: NameServer,
    /// For the system's resolver: one address, or none if `/etc/resolv.conf` names no server. Then the hosts file still works.
    addresses: Vec<NameServerConfig>,
    /// The search domains. Only the system's resolver has any.
    resolv_conf: ResolvConf,
}

/// The single servers behind `servers`. Those of `/etc/resolv.conf` are asked separately, so that "no such name" from one of them
/// does not hide the answer of another one.
fn contacts(servers: &[NameServer]) -> Vec<Contact> {
    let of = |&server: &NameServer| match server {
        NameServer::System => {
            let file = ResolvConf::read();
            let contact = |addresses| Contact { server, addresses, resolv_conf: file.clone() };
            match file.servers.is_empty() {
                true => vec![contact(Vec::new())],
                false => file.servers.iter().map(|address| contact(vec![address.clone()])).collect(),
            }
        }
        NameServer::At(_) | NameServer::Weave(_) => {
            vec![Contact { server, addresses: Vec::new(), resolv_conf: ResolvConf::default() }]
        }
    };
    servers.iter().flat_map(of).collect()
}

impl NameServer {
    /// Time to wait for the answer to one query.
    fn timeout(self) -> Duration {
        match self {
            NameServer::System | NameServer::At(_) => QUERY_TIMEOUT,
            NameServer::Weave(_) => WEAVE_TIMEOUT,
        }
    }

    fn failed(self, reason: &impl fmt::Display) -> LookupError {
        LookupError::Failed { server: self, reason: reason.to_string() }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::net::IpAddr;

    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn no_server_delays_or_hides_the_answer_of_another_one() {
        // Columns: for each server, its delay in ms and whether it knows the name; the ms at which the caller has an address;
        // the servers whose addresses are in the result, or the server whose error is the result.
        let cases = [
            (vec![(10, true), (10, true)], Some(10), Ok(vec![0])),
            (vec![(4500, true)], Some(4500), Ok(vec![0])),
            (vec![(5000, false), (10, true)], Some(260), Ok(vec![1])),
            (vec![(10, true), (5000, false)], Some(10), Ok(vec![0])),
            (vec![(10, false), (3000, true)], Some(3010), Ok(vec![1])),
            (vec![(3000, true), (10, false)], Some(3000), Ok(vec![0])),
            (vec![(3000, true), (10, true)], Some(260), Ok(vec![0, 1])),
            (vec![(5000, false), (10, false)], None, Err(0)),
        ];
        let ip = |number: u8| IpAddr::from([10, 0, 0, number]);
        let server = |number| NameServer::At(SocketAddr::new(ip(number), 53));
        let unknown = |number| LookupError::UnknownName { server: server(number) };
        for (servers, want_first, want) in cases {
            let start = tokio::time::Instant::now();
            let answers = &Answers::new(1);
            let first = RefCell::new(None);
            let lookups = (0..).zip(&servers).map(|(number, &(delay, knows))| async move {
                sleep(Duration::from_millis(delay)).await;
                answers.add_hosts(server(number), knows.then_some(ip(number)), Instant::now());
                if knows { Ok(()) } else { Err(unknown(number)) }
            });
            let note = |_| _ = first.borrow_mut().get_or_insert(start.elapsed().as_millis());
            let got = gather(lookups.collect(), answers, note).await.map(|resolved| resolved.addresses);
            got.iter().cloned().for_each(note);
            let addresses =
                |numbers: Vec<u8>| numbers.into_iter().map(|number| SocketAddr::new(ip(number), 1)).collect();
            assert_eq!((first.take(), got), (want_first, want.map(addresses).map_err(unknown)), "{servers:?}");
        }
    }
}
