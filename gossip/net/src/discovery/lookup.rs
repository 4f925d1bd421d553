//! Looks up the names of peers again and again, and reports the addresses that it finds.

use std::fmt;
use std::net::{Ipv6Addr, SocketAddr, SocketAddrV6};
use std::time::{Duration, Instant};

use futures::future::join_all;
use limits::UntrustedAddresses;
use outbound::dns::{self, LookupError, NameServer, ResolvedAddresses};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::time::sleep;
use tracing::{debug, info, warn};

use super::dns::MeshName;
use super::dns_records::service_name;
use super::peer_address::PeerHost;
use super::status::{DiscoveryStatus, LookupOutcome, LookupStatus};
use super::{Config, MeshAddresses, interface, lookup_schedule};

/// Maximum number of parallel lookups. Each lookup needs some sockets, and takes five seconds if no server answers.
const LOOKUPS_AT_ONCE: usize = 16;

/// Interval at which an address that needs no lookup is reported again, because the receiver may have stopped dialling
/// it.
const LITERAL_EVERY: Duration = Duration::from_secs(30);

/// Maximum backoff between searches for a missing interface. They send no packets, so they need no long backoff.
const INTERFACE_BACKOFF_MAX: Duration = Duration::from_secs(5);

/// A name or an address of peers.
#[derive(Debug)]
pub(super) enum LookupTarget {
    /// An address, which needs no lookup.
    Literal(SocketAddr),
    /// A name to look up.
    Name(PeerNameLookup),
}

/// A name to look up, with the servers to ask.
#[derive(Debug)]
pub(super) struct PeerNameLookup {
    name: Name,
    /// Port for addresses that are found without a port.
    port: u16,
    /// The servers to ask. Each has a short head start on the next one.
    servers: Vec<NameServer>,
}

#[derive(Debug)]
enum Name {
    Host(String),
    Mesh(MeshName),
    /// An address, and the interface whose number is looked up.
    LinkLocal(Ipv6Addr, String),
}

/// All names and addresses to look up: the peers of the command line in their order, then the mesh's name.
///
/// The name of a peer is looked up with the system's resolver, because people expect the hosts file to work. If this lookup
/// fails or is slow, the configured DNS server is asked too. For the mesh's name, the configured DNS server is asked first, because it
/// stores the name. If no server is configured, the system's resolver is asked instead. weaveDNS is asked last, because its
/// address is only a guess.
pub(super) fn targets(config: &Config) -> Vec<LookupTarget> {
    let given = config.dns.as_ref().and_then(|dns| dns.server).map(NameServer::At);
    let peers = config.peers.iter().map(|peer| match peer.host() {
        PeerHost::Address(ip) => LookupTarget::Literal(SocketAddr::new(*ip, peer.port())),
        PeerHost::LinkLocal { address, interface } => LookupTarget::Name(PeerNameLookup {
            name: Name::LinkLocal(*address, interface.clone()),
            port: peer.port(),
            servers: Vec::new(),
        }),
        PeerHost::Name(name) => LookupTarget::Name(PeerNameLookup {
            name: Name::Host(name.clone()),
            port: peer.port(),
            servers: [NameServer::System].into_iter().chain(given).collect(),
        }),
    });
    let mesh = config.dns.as_ref().map(|dns| {
        let weave = dns.weave.as_ref().map(|weave| NameServer::Weave(weave.dns));
        LookupTarget::Name(PeerNameLookup {
            name: Name::Mesh(dns.name.clone()),
            port: dns.port,
            servers: [given.unwrap_or(NameServer::System)].into_iter().chain(weave).collect(),
        })
    });
    peers.chain(mesh).collect()
}

/// The status before the first lookup.
pub(super) fn pending(targets: &[LookupTarget]) -> Vec<LookupStatus> {
    let pending = |target: &LookupTarget| match target {
        LookupTarget::Literal(address) => LookupStatus {
            name: address.to_string(),
            is_mesh: false,
            outcome: LookupOutcome::Literal,
            next_lookup: None,
        },
        LookupTarget::Name(question) => LookupStatus {
            name: question.to_string(),
            is_mesh: question.is_mesh(),
            outcome: LookupOutcome::Pending,
            next_lookup: None,
        },
    };
    targets.iter().map(pending).collect()
}

/// Looks up each target once.
pub(super) async fn once(targets: &[LookupTarget]) -> Vec<LookupStatus> {
    let turns = &Semaphore::new(LOOKUPS_AT_ONCE);
    let each = targets.iter().zip(pending(targets)).map(|(target, mut status)| async move {
        if let LookupTarget::Name(question) = target {
            let _turn = turns.acquire().await;
            status.outcome = outcome(question.ask(drop).await, 1);
        }
        status
    });
    join_all(each).await
}

/// Looks up all targets for ever, and sends the addresses that it finds. After the receiver was dropped, the lookups of
/// a target end when they next find addresses, because sending them fails. The future can be dropped at any time.
pub(super) async fn follow_all(
    targets: &[LookupTarget],
    untrusted: &UntrustedAddresses,
    found: &mpsc::Sender<Vec<SocketAddr>>,
    status: &watch::Sender<DiscoveryStatus>,
    view: &watch::Receiver<MeshAddresses>,
) {
    let turns = Semaphore::new(LOOKUPS_AT_ONCE);
    let each = targets.iter().enumerate().map(async |(index, target)| match target {
        LookupTarget::Literal(address) => {
            untrusted.set_named_peer(index, [address.ip()]);
            repeat(*address, found).await;
        }
        LookupTarget::Name(question) => {
            RepeatedLookup { index, question, untrusted, found, status, view, turns: &turns }.run().await;
        }
    });
    join_all(each).await;
}

async fn repeat(address: SocketAddr, found: &mpsc::Sender<Vec<SocketAddr>>) {
    while found.send(vec![address]).await.is_ok() {
        sleep(LITERAL_EVERY).await;
    }
}

struct RepeatedLookup<'a> {
    /// Index of the name in [`DiscoveryStatus::names`].
    index: usize,
    question: &'a PeerNameLookup,
    untrusted: &'a UntrustedAddresses,
    found: &'a mpsc::Sender<Vec<SocketAddr>>,
    status: &'a watch::Sender<DiscoveryStatus>,
    view: &'a watch::Receiver<MeshAddresses>,
    turns: &'a Semaphore,
}

impl RepeatedLookup<'_> {
    async fn run(self) {
        let mut before = LookupOutcome::Pending;
        let mut failures: u32 = 0;
        let mut last_found: Vec<SocketAddr> = Vec::new();
        loop {
            let looked_up = {
                let _turn = self.turns.acquire().await;
                let on_partial = |addresses: Vec<SocketAddr>| {
                    self.admit(addresses.iter().chain(&last_found));
                    // If the channel is full, the addresses arrive later, with the complete result.
                    _ = self.found.try_send(addresses);
                };
                self.question.ask(on_partial).await
            };
            if let Ok(answer) = &looked_up {
                last_found.clone_from(&answer.addresses);
                self.admit(last_found.iter());
            }
            failures = if looked_up.is_ok() { 0 } else { failures.saturating_add(1) };
            let wait = match &looked_up {
                Ok(answer) => lookup_schedule::after_answer(answer.ttl),
                Err(LookupError::NoInterface { .. }) => {
                    lookup_schedule::after_failure(failures, 0.0).min(INTERFACE_BACKOFF_MAX)
                }
                Err(_) => self.question.backoff_after(failures, &self.view.borrow(), rand::random()),
            };
            let outcome = outcome(looked_up, failures);
            self.question.log(&before, &outcome);
            self.record(&outcome, wait);
            if let LookupOutcome::Found { addresses, .. } = &outcome
                && self.found.send(addresses.clone()).await.is_err()
            {
                return;
            }
            before = outcome;
            sleep(wait).await;
        }
    }

    /// Makes the addresses of a PEER exceptions. The mesh's name gives none, because peers look it up without being asked to.
    fn admit<'a>(&self, addresses: impl Iterator<Item = &'a SocketAddr>) {
        if !self.question.is_mesh() {
            self.untrusted.set_named_peer(self.index, addresses.map(SocketAddr::ip));
        }
    }

    fn record(&self, outcome: &LookupOutcome, wait: Duration) {
        self.status.send_modify(|status| {
            let name = &mut status.names[self.index];
            name.outcome = outcome.clone();
            name.next_lookup = Some(Instant::now() + wait);
        });
    }
}

fn outcome(looked_up: Result<ResolvedAddresses, LookupError>, failures: u32) -> LookupOutcome {
    match looked_up {
        Ok(ResolvedAddresses { addresses, server, .. }) => LookupOutcome::Found { addresses, server },
        Err(error) => LookupOutcome::Failed { error, failures },
    }
}

impl PeerNameLookup {
    /// Looks up the name. `on_partial` gets the addresses that are known while slow queries still wait.
    async fn ask(&self, on_partial: impl Fn(Vec<SocketAddr>)) -> Result<ResolvedAddresses, LookupError> {
        match &self.name {
            Name::Host(name) => dns::host(name, self.port, &self.servers, on_partial).await,
            Name::Mesh(name) => {
                dns::service(name.as_name(), &service_name(name), self.port, &self.servers, on_partial).await
            }
            Name::LinkLocal(address, interface) => Ok(ResolvedAddresses {
                addresses: vec![SocketAddrV6::new(*address, self.port, 0, interface::number(interface)?).into()],
                ttl: LITERAL_EVERY,
                server: NameServer::System,
            }),
        }
    }

    fn is_mesh(&self) -> bool {
        matches!(self.name, Name::Mesh(_))
    }

    /// The backoff after failed lookups. It stays short for a PEER while no other peer is live. The mesh's name gets no such
    /// preference, because every single host looks it up, and most DNS servers never know it.
    fn backoff_after(&self, failures: u32, mesh: &MeshAddresses, dice: f64) -> Duration {
        match mesh.live.is_empty() && !self.is_mesh() {
            true => lookup_schedule::after_urgent_failure(failures, dice),
            false => lookup_schedule::after_failure(failures, dice),
        }
    }

    /// Logs the outcome of a lookup. A repeated or expected failure is only a debug message.
    fn log(&self, before: &LookupOutcome, now: &LookupOutcome) {
        let name = self;
        match now {
            LookupOutcome::Failed { error, failures }
                if matches!(before, LookupOutcome::Failed { .. }) || self.is_normal(error) =>
            {
                debug!(%name, %error, failures, "lookup failed");
            }
            LookupOutcome::Failed { error, .. } if self.is_mesh() => {
                warn!(%name, %error, "cannot look up peers in DNS: check the address of the DNS server; will retry");
            }
            LookupOutcome::Failed { error, .. } => {
                warn!(%name, %error, "peer not found: check its name, or use its address; will retry");
            }
            LookupOutcome::Found { addresses, .. } if !matches!(before, LookupOutcome::Found { addresses: known, .. } if known == addresses) =>
            {
                info!(%name, addresses = %now, "addresses of peers found");
            }
            LookupOutcome::Found { .. } | LookupOutcome::Literal | LookupOutcome::Pending => {}
        }
    }

    /// Whether an error is expected. Most meshes are not in DNS, so a warning is useful only if a configured server
    /// does not answer.
    fn is_normal(&self, error: &LookupError) -> bool {
        let is_asked_by_default = matches!(self.servers.first(), Some(NameServer::System));
        self.is_mesh() && (is_asked_by_default || error.is_unknown_name())
    }
}

impl fmt::Display for PeerNameLookup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Name::Host(name) => write!(f, "{name}:{}", self.port),
            Name::Mesh(name) => name.fmt(f),
            Name::LinkLocal(address, interface) => write!(f, "[{address}%{interface}]:{}", self.port),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::dns;
    use super::*;

    #[test]
    fn each_name_has_its_own_list_of_servers() {
        let server: SocketAddr = "10.0.0.53:53".parse().unwrap();
        let weave = NameServer::Weave("172.17.0.1:53".parse().unwrap());
        let peers = ["db1", "10.0.0.2"];
        let mut dns = dns::Config::new("id".to_owned());
        let by_system = Some(dns.clone());
        dns.server = Some(server);
        let by_server = Some(dns.clone());
        dns.weave = None;
        let cases = [
            (None, vec![("db1:4030", vec![NameServer::System]), ("10.0.0.2:4030", vec![])]),
            (
                by_system,
                vec![
                    ("db1:4030", vec![NameServer::System]),
                    ("10.0.0.2:4030", vec![]),
                    ("scope.weave.local", vec![NameServer::System, weave]),
                ],
            ),
            (
                by_server,
                vec![
                    ("db1:4030", vec![NameServer::System, NameServer::At(server)]),
                    ("10.0.0.2:4030", vec![]),
                    ("scope.weave.local", vec![NameServer::At(server), weave]),
                ],
            ),
            (
                Some(dns),
                vec![
                    ("db1:4030", vec![NameServer::System, NameServer::At(server)]),
                    ("10.0.0.2:4030", vec![]),
                    ("scope.weave.local", vec![NameServer::At(server)]),
                ],
            ),
        ];
        for (dns, want) in cases {
            let config = Config { peers: peers.iter().map(|peer| peer.parse().unwrap()).collect(), dns };
            let targets = targets(&config);
            let got: Vec<_> = targets.iter().map(asked).collect();
            let want: Vec<_> = want.into_iter().map(|(name, servers)| (name.to_owned(), servers)).collect();
            assert_eq!(got, want, "{config:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_literal_address_is_reported_at_once_and_then_regularly() {
        let config = Config { peers: vec!["[2001:db8::1]:4031".parse().unwrap()], dns: None };
        let targets = targets(&config);
        let (found, mut received) = mpsc::channel(1);
        let status = watch::Sender::new(DiscoveryStatus { names: pending(&targets), ..DiscoveryStatus::default() });
        let start = tokio::time::Instant::now();
        let receive = async {
            for second in [0, 30, 60] {
                assert_eq!(received.recv().await, Some(vec!["[2001:db8::1]:4031".parse().unwrap()]));
                assert_eq!(start.elapsed().as_secs(), second);
            }
            drop(received);
        };
        let view = watch::channel(MeshAddresses::default()).1;
        let untrusted = UntrustedAddresses::default();
        tokio::join!(follow_all(&targets, &untrusted, &found, &status, &view), receive);
    }

    #[test]
    fn the_backoff_of_a_peer_name_ends_at_thirty_seconds_while_no_other_peer_is_live() {
        let config = Config { peers: vec!["db1".parse().unwrap()], dns: Some(dns::Config::new("id".to_owned())) };
        let [LookupTarget::Name(peer), LookupTarget::Name(mesh)] = &targets(&config)[..] else { panic!("two names") };
        let alone = MeshAddresses::default();
        let joined = MeshAddresses { live: ["192.0.2.1:4030".parse().unwrap()].into(), ..MeshAddresses::default() };
        let cases = [(peer, &alone, 3, 4), (peer, &alone, 20, 30), (peer, &joined, 20, 300), (mesh, &alone, 20, 300)];
        for (name, view, failures, want) in cases {
            assert_eq!(name.backoff_after(failures, view, 0.0).as_secs(), want, "{name}, {view:?}");
        }
    }

    fn asked(target: &LookupTarget) -> (String, Vec<NameServer>) {
        match target {
            LookupTarget::Literal(address) => (address.to_string(), Vec::new()),
            LookupTarget::Name(question) => (question.to_string(), question.servers.clone()),
        }
    }
}
