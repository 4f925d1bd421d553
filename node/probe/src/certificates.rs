//! The source `certificates`: it reads the certificates of the TLS listeners of this host, because TLS 1.3 hides them from an observer.
//!
//! It makes a handshake and sends no data. It does this only with the server at port 443, and with the listeners that clients
//! have used with TLS: once a day, when a certificate should have been renewed, and when the handshakes of clients begin to fail.

mod handshake;
mod stored_names;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use connections::netns::run_in_each_netns;
use parking_lot::Mutex;
use probe_base::schedule::{ClockReading, EarlyRoundTrigger, ProbeSchedule, RoundReport};
use probe_base::signals::SignalQueue;
use probe_base::{OwnFacts, SourceId, UpdateSender, schedule};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use topology::describe::proxy_urls::https_names;
use topology::model::fact::{Certificate, Listener, Process, SourceState, SourceStatus};
use topology::model::graph::HostGraph;
use topology::model::signal::Signal;
use topology::{Cluster, Netns, Timestamp};

const SCHEDULE: ProbeSchedule =
    ProbeSchedule { name: SourceId::Certificates, other_sources: &[], base: Duration::from_secs(5), budget: 1.0 };

/// The longest and the shortest time between two readings of a listener.
const READING_INTERVAL_MAX: Duration = Duration::from_hours(24);
const READING_INTERVAL_MIN: Duration = Duration::from_secs(60);

/// An overdue certificate is read at least this often, so that its warning ends after a renewal.
const OVERDUE_INTERVAL_MAX: Duration = Duration::from_mins(15);

/// A round begins no further handshake after this time.
const ROUND_TIME_MAX: Duration = Duration::from_secs(3);

/// Maximum number of listeners, of those of one workload, and of the names that each is asked for.
const LISTENERS_MAX: usize = 128;
const PER_WORKLOAD_MAX: usize = 16;
const NAMES_MAX: usize = 32;

/// A listener that has presented no certificate is read again after this time.
const RETRY_INTERVAL: Duration = Duration::from_mins(30);

const HTTPS_PORT: u16 = 443;

/// A TCP port in a network namespace.
type Port = (Netns, u16);

/// What has happened to the handshake of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TlsNews {
    Succeeded,
    Failed,
}

/// What the source `requests` has seen since the last round.
#[derive(Clone, Debug, Default)]
pub struct TlsPorts(Arc<Mutex<BTreeSet<(Port, TlsNews)>>>);

impl TlsPorts {
    pub(crate) fn note(&self, port: Port, news: TlsNews) {
        let mut all = self.0.lock();
        if all.len() < 2 * LISTENERS_MAX {
            all.insert((port, news));
        }
    }
}

/// Starts the probe.
///
/// # Panics
/// Outside a tokio runtime.
pub fn spawn(
    proc_root: PathBuf,
    facts: OwnFacts,
    public_names: watch::Receiver<BTreeSet<String>>,
    ports: TlsPorts,
    signals: SignalQueue,
    updates: UpdateSender,
    stop: CancellationToken,
) -> JoinHandle<()> {
    schedule::spawn(SCHEDULE, updates, EarlyRoundTrigger::default(), stop, move || {
        let mut probe = CertificateProbe { proc_root: proc_root.clone(), readings: BTreeMap::new(), is_full: false };
        let facts = facts.clone();
        let public_names = public_names.clone();
        let ports = ports.clone();
        let signals = signals.clone();
        move |now: ClockReading| {
            let seen = std::mem::take(&mut *ports.0.lock());
            let graph = facts.borrow().clone();
            let public_names = public_names.borrow().clone();
            signals.send(probe.round(now, &seen, &public_names, &graph));
            let (state, reason) = match probe.is_full {
                true => (SourceState::Degraded, "too many TLS listeners: some certificates are not read"),
                false => (SourceState::Ok, ""),
            };
            let status = SourceStatus { state, mode: "handshakes".into(), reason: reason.to_owned() };
            RoundReport { updates: Vec::new(), status, other_threads_cpu_time: Duration::ZERO }
        }
    })
}

struct CertificateProbe {
    proc_root: PathBuf,
    /// `None` until a listener has been read.
    readings: BTreeMap<Port, Option<Reading>>,
    /// Whether a limit has left out a listener.
    is_full: bool,
}

struct Reading {
    certificates: BTreeSet<Certificate>,
    at: Timestamp,
    /// The process that had the listener. Another one can have another certificate.
    owner: topology::ProcessId,
    /// The earliest and the latest time of the next reading.
    allowed_at: Instant,
    due_at: Instant,
}

impl CertificateProbe {
    /// Reads at most one listener.
    fn round(
        &mut self,
        now: ClockReading,
        seen: &BTreeSet<(Port, TlsNews)>,
        public_names: &BTreeSet<String>,
        graph: &HostGraph,
    ) -> Vec<Signal> {
        let servers = graph.tcp_servers();
        let before = self.readings.len();
        self.readings.retain(|port, _| servers.contains_key(port));
        self.is_full &= self.readings.len() == before;
        for (port, (listener, owner)) in &servers {
            // Process 1 would start the server for a handshake.
            let is_web_server = serves_https(graph, listener, owner) && owner.id.pid != 1;
            if !self.readings.contains_key(port) && (is_web_server || seen.contains(&(*port, TlsNews::Succeeded))) {
                let of_workload = self.readings.keys().filter(|other| servers[other].1.container == owner.container);
                let has_room = self.readings.len() < LISTENERS_MAX && of_workload.count() < PER_WORKLOAD_MAX;
                self.readings.extend(has_room.then_some((*port, None)));
                self.is_full |= !has_room;
            }
        }
        let is_due = |(port, reading): &(&Port, &mut Option<Reading>)| {
            reading.as_ref().is_none_or(|reading| {
                let has_news = seen.contains(&(**port, TlsNews::Failed)) || reading.owner != servers[port].1.id;
                now.clock >= if has_news { reading.allowed_at } else { reading.due_at }
            })
        };
        // A container with many listeners waits for the others.
        let crowd = |netns: Netns| servers.range((netns, 0)..=(netns, u16::MAX)).count();
        if let Some((port, reading)) =
            self.readings.iter_mut().filter(is_due).min_by_key(|((netns, _), _)| crowd(*netns))
        {
            let (listener, owner) = servers[port];
            let names = names(&self.proc_root, public_names, graph, listener, owner);
            let mut certificates = read(&self.proc_root, listener, owner, &names);
            let mut at = now.at;
            let mut due_at = now.clock + interval(&certificates, at);
            // The failures after the first reading are news at once.
            let pause = if reading.is_some() { READING_INTERVAL_MIN } else { Duration::ZERO };
            if certificates.is_empty() {
                due_at = now.clock + RETRY_INTERVAL;
                (certificates, at) = reading.take().map_or((certificates, at), |old| (old.certificates, old.at));
            }
            *reading = Some(Reading { certificates, at, owner: owner.id, allowed_at: now.clock + pause, due_at });
        }
        let of_reading = |(port, reading): (&Port, &Option<Reading>)| {
            let owner = servers[port].1.id;
            let all = reading
                .iter()
                .flat_map(|reading| reading.certificates.iter().map(|certificate| (reading.at, certificate)));
            let signal = |(at, certificate): (Timestamp, &Certificate)| Signal::Certificate {
                owner,
                certificate: certificate.clone(),
                is_overdue: at >= certificate.overdue_at(),
            };
            Vec::from_iter(all.take(Certificate::PER_WORKLOAD_MAX).map(signal))
        };
        self.readings.iter().flat_map(of_reading).collect()
    }
}

/// Whether the port of HTTPS on the host leads to a listener.
fn serves_https(graph: &HostGraph, listener: &Listener, owner: &Process) -> bool {
    let own = graph.container_of(owner);
    let mut published = own.iter().flat_map(|own| &own.ports).filter(|port| port.container_port == listener.key.port);
    published.any(|port| port.published.is_some_and(|address| address.port() == HTTPS_PORT))
        || (graph.host.netns, HTTPS_PORT) == (Some(listener.key.netns), listener.key.port)
}

/// The names that have led the hosts of a cluster to one of them.
#[must_use]
pub fn public_names(cluster: &Cluster, own: &HostGraph) -> BTreeSet<String> {
    let known = cluster
        .hosts()
        .flat_map(|(_, host)| own.host.networks.iter().filter_map(|network| host.graph.names.get(&network.address)));
    BTreeSet::from_iter(known.flat_map(|known| &known.names)).into_iter().take(NAMES_MAX).cloned().collect()
}

/// The [`public_names`], and those in the labels for proxies. Only the server behind the port of HTTPS learns
/// the names of other containers, and those of stored certificates.
fn names(
    proc_root: &Path,
    public_names: &BTreeSet<String>,
    graph: &HostGraph,
    listener: &Listener,
    owner: &Process,
) -> Vec<String> {
    let is_proxy = serves_https(graph, listener, owner);
    let served =
        graph.containers.values().filter(|container| is_proxy || owner.container.as_ref() == Some(&container.id));
    let mut names: BTreeSet<String> = served.flat_map(|container| https_names(container)).collect();
    if is_proxy {
        names.extend(stored_names::below(&proc_root.join(format!("{}/root", owner.id.pid))));
    }
    names.extend(public_names.iter().cloned());
    names.into_iter().take(NAMES_MAX).collect()
}

/// Asks for each name. The default certificate counts only if no name has a certificate, because clients of a proxy never get it.
fn read(proc_root: &Path, listener: &Listener, owner: &Process, names: &[String]) -> BTreeSet<Certificate> {
    let address = match listener.key.address {
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) if listener.v6_only => Ipv6Addr::LOCALHOST.into(),
        address if address.is_unspecified() => Ipv4Addr::LOCALHOST.into(),
        address => address,
    };
    let server = SocketAddr::new(address, listener.key.port);
    let began = Instant::now();
    let mut certificates = BTreeSet::new();
    run_in_each_netns(proc_root, [(listener.key.netns, owner.id.pid)].into(), |_| {
        let in_time = names.iter().take_while(|_| began.elapsed() < ROUND_TIME_MAX);
        certificates.extend(in_time.filter_map(|name| handshake::certificate(server, Some(name))));
        if certificates.is_empty() {
            certificates.extend(handshake::certificate(server, None));
        }
    });
    certificates
}

/// The time until the next reading.
fn interval(certificates: &BTreeSet<Certificate>, now: Timestamp) -> Duration {
    let until = |at: Timestamp| Duration::from_millis(at.0.saturating_sub(now.0));
    let of_one = |certificate: &Certificate| match until(certificate.overdue_at()) {
        Duration::ZERO => (until(certificate.not_after) / 4).min(OVERDUE_INTERVAL_MAX),
        time => time,
    };
    certificates.iter().map(of_one).fold(READING_INTERVAL_MAX, Duration::min).max(READING_INTERVAL_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_read_again_before_it_causes_a_warning() {
        const HOUR: u64 = 3_600_000;
        // Columns: the lifetime and the age in hours, the minutes until the next reading.
        for (lifetime, age, want) in [(90 * 24, 0, 24 * 60), (16, 4, 10 * 60), (90 * 24, 85 * 24, 15), (16, 20, 1)] {
            let certificate = Certificate {
                not_before: Timestamp(0),
                not_after: Timestamp(lifetime * HOUR),
                name: String::new(),
                port: 443,
                other_names: Vec::new(),
            };
            assert_eq!(
                interval(&[certificate].into(), Timestamp(age * HOUR)),
                Duration::from_mins(want),
                "{lifetime} {age}"
            );
        }
    }
}
