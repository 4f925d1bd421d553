//! The conntrack source: finds out where translated connections lead, and lists the UDP flows, even those without a
//! connected socket.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use flows::{AddressTranslation, LikelyTranslation, NoTranslations, TranslationLookup, UdpFlow};
use probe_base::schedule::{EarlyRoundTrigger, share};
use probe_base::truncate::first;
use probe_base::{ProbeUpdate, SourceId};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use topology::model::fact::{Direction, Protocol, SourceMode, SourceState, SourceStatus};

use crate::conntrack;
use crate::conntrack::{Balancers, ChainedTables, ConntrackEntry, ConntrackFollower};
use crate::loss::LOSS_SHOWN;
use crate::sock_diag::InetSocket;

/// Explains what is missing on the map without conntrack.
const MISSING_WITHOUT_CONNTRACK: &str = "connections through published ports, services and masquerades can lead to the \
                                         wrong place or be missing, and UDP is visible only from connected sockets";

/// Interval at which UDP flows are listed.
const UDP_FLOWS_INTERVAL: Duration = Duration::from_secs(2);

/// After a new UDP conversation, each round in this time lists the UDP flows. A later round finds the process if it is new too.
const NEW_UDP_TIME: Duration = Duration::from_millis(900);

/// With more UDP flows than this, a new conversation causes no extra lists. Otherwise a flood of datagrams from outside could make
/// many rounds list a full table.
const FEW_UDP_FLOWS: usize = 2_000;

/// Interval at which the [`AddressPairIndex`] of a large table is rebuilt.
const INDEX_INTERVAL: Duration = Duration::from_secs(2);

/// A table with at most this many entries is small. Its index is rebuilt for each use.
const SMALL_TABLE: usize = 2_000;

/// Maximum number of different translations for one pair of addresses, for example the backends of one service. Those with
/// the most connections are kept.
const TRANSLATIONS_MAX: usize = 64;

/// Interval between two reports of the CPU time.
const REPORT_EVERY: Duration = Duration::from_secs(10);

/// Follows the conntrack table of this host, and reports the state of this source.
#[derive(Debug)]
pub(crate) struct ConntrackSource {
    proc_root: PathBuf,
    is_wanted: bool,
    nudge: EarlyRoundTrigger,
    stop: CancellationToken,
    runtime: Handle,
    follower: Option<ConntrackFollower>,
    balancers: Balancers,
    published_status: Option<SourceStatus>,
    published_losses: Option<u64>,
    reported_cpu_time: Duration,
    reported_at: Option<Instant>,
    udp_schedule: UdpListSchedule,
    likely: AddressPairIndex,
    generation: u64,
    resyncs: u64,
}

impl ConntrackSource {
    /// # Panics
    /// Outside a tokio runtime.
    pub(crate) fn new(proc_root: &Path, is_wanted: bool, nudge: EarlyRoundTrigger, stop: &CancellationToken) -> Self {
        Self {
            proc_root: proc_root.to_owned(),
            is_wanted,
            nudge,
            stop: stop.clone(),
            runtime: Handle::current(),
            follower: None,
            balancers: Balancers::default(),
            published_status: None,
            published_losses: None,
            reported_cpu_time: Duration::ZERO,
            reported_at: None,
            udp_schedule: UdpListSchedule::default(),
            likely: AddressPairIndex::default(),
            generation: 0,
            resyncs: 0,
        }
    }

    /// A number that grows each time the results of earlier translation look-ups may have become wrong.
    pub(crate) fn generation(&self) -> u64 {
        self.generation
    }

    /// The direction of a socket's connection, if the table has its entry.
    pub(crate) fn direction(&self, socket: &InetSocket) -> Option<Direction> {
        let InetSocket { protocol, local, remote, .. } = *socket;
        let table = self.follower.as_ref()?.table();
        let outgoing = table.outgoing(protocol, local, remote).map(|_| Direction::Outgoing);
        outgoing.or_else(|| table.incoming(protocol, local, remote).map(|_| Direction::Incoming))
    }

    /// Takes the addresses of the clients and servers of new UDP conversations. Such a conversation triggers an early round.
    pub(crate) fn take_new_udp_addresses(&mut self, now: Instant) -> HashSet<IpAddr> {
        let addresses = self.follower.as_ref().map(ConntrackFollower::take_new_udp_addresses).unwrap_or_default();
        if !addresses.is_empty() {
            self.udp_schedule.new_conversation_at = Some(now);
        }
        addresses
    }

    /// Starts the source in the first call, and reports its state if it changed.
    pub(crate) fn poll_source(&mut self, now: Instant, updates: &mut Vec<ProbeUpdate>) {
        let mut source = SourceStatus { state: SourceState::Off, mode: SourceMode::Disabled, reason: String::new() };
        if !self.is_wanted {
            source.reason = format!("switched off by --no-conntrack: {MISSING_WITHOUT_CONNTRACK}");
        } else if let Err(error) = self.start(now) {
            source = SourceStatus {
                mode: SourceMode::None,
                reason: format!("{error}; {MISSING_WITHOUT_CONNTRACK}"),
                ..source
            };
        } else if let Some(follower) = &self.follower {
            let health = follower.health().borrow().clone();
            let missing =
                if health.state == SourceState::Off { format!("; {MISSING_WITHOUT_CONNTRACK}") } else { String::new() };
            source = SourceStatus {
                state: health.state,
                mode: health.mode.clone(),
                reason: if health.reason.is_empty() { String::new() } else { format!("{}{missing}", health.reason) },
            };
            self.likely.report_limit(now, &mut source);
            if let Some(problem) = self.balancers.problem.clone().filter(|_| source.state == SourceState::Ok) {
                (source.state, source.reason) = (SourceState::Degraded, problem);
            }
            let resyncs = health.resyncs + self.balancers.resyncs();
            if resyncs != std::mem::replace(&mut self.resyncs, resyncs) {
                self.generation += 1;
            }
            self.report(now, health.losses, health.cpu, updates);
        }
        if self.published_status.as_ref() != Some(&source) {
            self.published_status = Some(source.clone());
            updates.push(ProbeUpdate::Status(SourceId::Conntrack, source));
        }
    }

    fn start(&mut self, now: Instant) -> std::io::Result<()> {
        let spawn = || {
            let _in_runtime = self.runtime.enter();
            conntrack::spawn(&self.proc_root, self.nudge.clone(), &self.stop)
        };
        if self.follower.is_none() {
            self.follower = Some(spawn()?);
        }
        self.balancers.update(now, spawn);
        Ok(())
    }

    fn report(&mut self, now: Instant, losses: u64, cpu: Duration, updates: &mut Vec<ProbeUpdate>) {
        if self.published_losses.replace(losses) != Some(losses) {
            updates.push(ProbeUpdate::Lost(SourceId::Conntrack, losses));
        }
        let elapsed = now.saturating_duration_since(*self.reported_at.get_or_insert(now));
        if elapsed >= REPORT_EVERY {
            self.reported_at = Some(now);
            let spent = cpu.saturating_sub(std::mem::replace(&mut self.reported_cpu_time, cpu));
            updates.push(ProbeUpdate::Cost(SourceId::Conntrack, share(spent, elapsed)));
        }
    }

    /// Calls `take` with the current translations, and with the UDP flows if they are due. Locks the table during the call.
    /// `needs_index` says whether `take` will look up connections whose client port is unknown.
    pub(crate) fn with<R>(
        &mut self,
        now: Instant,
        needs_index: bool,
        take: impl FnOnce(&dyn TranslationLookup, Option<Vec<UdpFlow>>) -> R,
    ) -> R {
        let Some(follower) = &self.follower else { return take(&NoTranslations, None) };
        let table = self.balancers.behind(follower);
        if needs_index && self.likely.is_due(now, table.len()) {
            self.likely = AddressPairIndex::of(table.entries(), now);
        }
        let udp_flows = self.udp_schedule.is_due(now).then(|| {
            let entries =
                table.entries().filter(|entry| entry.original.protocol != Protocol::Tcp || entry.hides_both_ends());
            let flows: Vec<_> = entries.map(udp_flow).collect();
            (self.udp_schedule.listed_at, self.udp_schedule.flows) = (Some(now), flows.len());
            flows
        });
        let is_stale = self.likely.is_stale(now, table.len());
        take(
            &CurrentTranslations { table: &table, likely: &self.likely, is_stale, generation: self.generation },
            udp_flows,
        )
    }
}

/// Decides which rounds list the UDP flows.
#[derive(Debug, Default)]
struct UdpListSchedule {
    listed_at: Option<Instant>,
    /// Number of flows in the last list.
    flows: usize,
    /// Time of the last round with a new UDP conversation.
    new_conversation_at: Option<Instant>,
}

impl UdpListSchedule {
    fn is_due(&self, now: Instant) -> bool {
        let age = |at| now.saturating_duration_since(at);
        let has_new_conversation = self.new_conversation_at.is_some_and(|at| age(at) < NEW_UDP_TIME);
        self.listed_at.is_none_or(|at| age(at) >= UDP_FLOWS_INTERVAL)
            || has_new_conversation && self.flows <= FEW_UDP_FLOWS
    }
}

fn udp_flow(entry: ConntrackEntry) -> UdpFlow {
    UdpFlow {
        protocol: entry.original.protocol,
        client: entry.original.source,
        requested: entry.original.destination,
        server: entry.reply.source,
        translated_client: entry.reply.destination,
        has_reply: entry.replied,
        is_stream: entry.assured,
        has_ended: entry.closed,
    }
}

impl CurrentTranslations<'_> {
    fn unknown(&self) -> LikelyTranslation {
        if self.is_stale { LikelyTranslation::NotYet } else { LikelyTranslation::Untranslated }
    }
}

/// The table and its index in one round.
struct CurrentTranslations<'a> {
    table: &'a ChainedTables<'a>,
    likely: &'a AddressPairIndex,
    is_stale: bool,
    generation: u64,
}

impl TranslationLookup for CurrentTranslations<'_> {
    fn outgoing(&self, protocol: Protocol, local: SocketAddr, remote: SocketAddr) -> Option<AddressTranslation> {
        self.table.outgoing(protocol, local, remote)
    }

    fn incoming(&self, protocol: Protocol, local: SocketAddr, remote: SocketAddr) -> Option<AddressTranslation> {
        self.table.incoming(protocol, local, remote)
    }

    fn likely_outgoing(&self, protocol: Protocol, local: IpAddr, remote: SocketAddr) -> LikelyTranslation {
        self.likely.outgoing.get(&(protocol, local, remote)).map_or_else(|| self.unknown(), TranslationCounts::likely)
    }

    fn likely_incoming(&self, protocol: Protocol, local: SocketAddr, remote: IpAddr) -> LikelyTranslation {
        self.likely.incoming.get(&(protocol, remote, local)).map_or_else(|| self.unknown(), TranslationCounts::likely)
    }

    fn generation(&self) -> u64 {
        self.generation
    }
}

/// Translations of connections whose client port is unknown. The key is the protocol, the client's address, and the server's
/// address and port, as one end of the connection sees them.
type TranslationIndex = HashMap<(Protocol, IpAddr, SocketAddr), TranslationCounts>;

/// The translations of connections that differ only in their client port. Each translation has the number of its
/// connections. Usually all these connections have the same translation.
#[derive(Debug)]
struct TranslationCounts {
    first: (AddressTranslation, u32),
    /// By destination and source.
    others: BTreeMap<(SocketAddr, SocketAddr), u32>,
}

impl TranslationCounts {
    fn add(&mut self, translation: AddressTranslation) {
        let count = if translation == self.first.0 {
            &mut self.first.1
        } else {
            self.others.entry((translation.destination, translation.source)).or_default()
        };
        *count = count.saturating_add(1);
    }

    fn all(&self) -> Vec<(AddressTranslation, u32)> {
        let others = self.others.iter();
        let others = others.map(|(&(destination, source), count)| (AddressTranslation { source, destination }, *count));
        std::iter::once(self.first).chain(others).collect()
    }

    /// Keeps the [`TRANSLATIONS_MAX`] translations with the most connections. Returns the number of the others.
    fn keep_most_used(&mut self) -> usize {
        if self.others.len() < TRANSLATIONS_MAX {
            return 0;
        }
        let mut all = self.all();
        all.sort_unstable_by_key(|(tuple, count)| (Reverse(*count), tuple.destination, tuple.source));
        let (kept, omitted) = first(all, TRANSLATIONS_MAX);
        self.first = kept[0];
        self.others = kept[1..].iter().map(|(tuple, count)| ((tuple.destination, tuple.source), *count)).collect();
        omitted
    }

    fn likely(&self) -> LikelyTranslation {
        if self.others.is_empty() {
            return LikelyTranslation::As(self.first.0);
        }
        let mut translations = self.all();
        // The result must not depend on the order in which the table got its entries.
        translations.sort_unstable_by_key(|(translation, _)| (translation.destination, translation.source));
        LikelyTranslation::Several(translations)
    }
}

/// The translations in the conntrack table, for look-ups without a client port.
#[derive(Debug, Default)]
struct AddressPairIndex {
    built_at: Option<Instant>,
    outgoing: TranslationIndex,
    incoming: TranslationIndex,
    /// Whether an address leads to more than [`TRANSLATIONS_MAX`] servers.
    has_omitted_servers: bool,
}

impl AddressPairIndex {
    /// Adds a reason to `status` if a recent index lacked servers.
    fn report_limit(&self, now: Instant, status: &mut SourceStatus) {
        let is_recent = self.built_at.is_some_and(|at| now.saturating_duration_since(at) < LOSS_SHOWN);
        if self.has_omitted_servers && is_recent && status.state != SourceState::Off {
            let separator = if status.reason.is_empty() { "" } else { "; " };
            status.state = SourceState::Degraded;
            status.reason = format!(
                "{}{separator}an address leads to too many servers: short connections count only for the \
                 {TRANSLATIONS_MAX} most used",
                status.reason
            );
        }
    }

    fn is_due(&self, now: Instant, entries: usize) -> bool {
        let age = self.built_at.map(|at| now.saturating_duration_since(at));
        entries <= SMALL_TABLE || age.is_none_or(|age| age >= INDEX_INTERVAL)
    }

    /// Whether the table may have entries that are not in the index.
    fn is_stale(&self, now: Instant, entries: usize) -> bool {
        entries > SMALL_TABLE && self.built_at.is_none_or(|at| at != now)
    }

    fn of(entries: impl Iterator<Item = ConntrackEntry>, now: Instant) -> Self {
        let mut index = Self { built_at: Some(now), ..Self::default() };
        for entry in entries.filter(ConntrackEntry::is_translated) {
            let ConntrackEntry { original, reply, .. } = entry;
            // The index is for connections whose client port is unknown. So that port is 0 in the translations.
            let without_port = |address: SocketAddr| SocketAddr::new(address.ip(), 0);
            let outgoing = AddressTranslation { source: without_port(reply.destination), destination: reply.source };
            add(&mut index.outgoing, (original.protocol, original.source.ip(), original.destination), outgoing);
            let incoming =
                AddressTranslation { source: without_port(original.source), destination: original.destination };
            add(&mut index.incoming, (reply.protocol, reply.destination.ip(), reply.source), incoming);
        }
        let limit = |all: &mut TranslationIndex| all.values_mut().map(TranslationCounts::keep_most_used).sum::<usize>();
        index.has_omitted_servers = limit(&mut index.outgoing) > 0;
        // A server cannot distinguish several clients behind one address. So this limit loses no edge.
        limit(&mut index.incoming);
        index
    }
}

fn add(index: &mut TranslationIndex, key: (Protocol, IpAddr, SocketAddr), translation: AddressTranslation) {
    let counts = index.entry(key).or_insert(TranslationCounts { first: (translation, 0), others: BTreeMap::new() });
    counts.add(translation);
}

#[cfg(test)]
mod tests {
    use super::*;
    use conntrack::{ConntrackChange, ConntrackTable, ConntrackTuple};

    fn at(text: &str) -> SocketAddr {
        text.parse().expect("an address")
    }

    #[test]
    fn a_new_udp_conversation_causes_extra_lists_only_if_they_are_short() {
        let start = Instant::now();
        let cases = [
            // columns: flows in the last list, milliseconds since this list and a new conversation, whether a list is due
            (FEW_UDP_FLOWS, 100, true),
            (FEW_UDP_FLOWS, 1000, false),
            (FEW_UDP_FLOWS + 1, 100, false),
            (FEW_UDP_FLOWS + 1, 2000, true),
        ];
        for (flows, ms, want) in cases {
            let schedule = UdpListSchedule { listed_at: Some(start), flows, new_conversation_at: Some(start) };
            assert_eq!(schedule.is_due(start + Duration::from_millis(ms)), want, "{flows} flows, {ms} ms");
        }
    }

    /// A translated connection: client, requested address, server, and the client's address as the server sees it.
    fn entry(client: &str, requested: &str, server: &str, translated_client: &str) -> ConntrackEntry {
        let tuple = |source: &str, destination: &str| ConntrackTuple {
            protocol: Protocol::Tcp,
            source: at(source),
            destination: at(destination),
        };
        ConntrackEntry {
            original: tuple(client, requested),
            reply: tuple(server, translated_client),
            zone: 0,
            replied: true,
            assured: true,
            closed: false,
            bytes: None,
        }
    }

    #[test]
    fn connections_without_a_client_port_get_the_translation_of_similar_connections() {
        let now = Instant::now();
        let mut table = ConntrackTable::default();
        let entries = [
            entry("172.17.0.2:4000", "10.0.0.9:80", "172.17.0.9:8000", "172.17.0.1:4000"),
            entry("172.17.0.2:4001", "10.0.0.9:80", "172.17.0.9:8000", "172.17.0.1:4001"),
            // One service with two servers.
            entry("172.17.0.2:4002", "10.96.0.1:443", "172.17.0.5:443", "172.17.0.2:4002"),
            entry("172.17.0.2:4004", "10.96.0.1:443", "172.17.0.5:443", "172.17.0.2:4004"),
            entry("172.17.0.2:4003", "10.96.0.1:443", "172.17.0.6:443", "172.17.0.2:4003"),
            // Two clients behind the same address.
            entry("172.17.0.3:4000", "10.0.0.9:81", "172.17.0.9:8001", "172.17.0.1:4000"),
            entry("172.17.0.4:4000", "10.0.0.9:81", "172.17.0.9:8001", "172.17.0.1:4001"),
        ];
        for entry in entries {
            table.apply(ConntrackChange::Seen(entry), now);
        }
        let table = std::sync::Mutex::new(table);
        let table = ChainedTables { host: table.lock().unwrap(), balancers: Vec::new() };
        let likely = AddressPairIndex::of(table.entries(), now);
        let now = CurrentTranslations { table: &table, likely: &likely, is_stale: false, generation: 0 };
        let address_translation =
            |source: &str, destination: &str| AddressTranslation { source: at(source), destination: at(destination) };
        let translation =
            |source: &str, destination: &str| LikelyTranslation::As(address_translation(source, destination));
        let several = |translations: [(&str, &str, u32); 2]| {
            LikelyTranslation::Several(
                translations
                    .map(|(source, destination, count)| (address_translation(source, destination), count))
                    .into(),
            )
        };
        let ip = |text: &str| text.parse::<IpAddr>().expect("an address");
        let outgoing = [
            ("172.17.0.2", "10.0.0.9:80", translation("172.17.0.1:0", "172.17.0.9:8000")),
            (
                "172.17.0.2",
                "10.96.0.1:443",
                several([("172.17.0.2:0", "172.17.0.5:443", 2), ("172.17.0.2:0", "172.17.0.6:443", 1)]),
            ),
            ("172.17.0.8", "10.0.0.9:80", LikelyTranslation::Untranslated),
        ];
        for (local, remote, want) in outgoing {
            assert_eq!(now.likely_outgoing(Protocol::Tcp, ip(local), at(remote)), want, "{local} to {remote}");
        }
        let incoming = [
            ("172.17.0.9:8000", "172.17.0.1", translation("172.17.0.2:0", "10.0.0.9:80")),
            (
                "172.17.0.9:8001",
                "172.17.0.1",
                several([("172.17.0.3:0", "10.0.0.9:81", 1), ("172.17.0.4:0", "10.0.0.9:81", 1)]),
            ),
            ("172.17.0.9:8000", "10.1.1.1", LikelyTranslation::Untranslated),
        ];
        for (local, remote, want) in incoming {
            assert_eq!(now.likely_incoming(Protocol::Tcp, at(local), ip(remote)), want, "{remote} to {local}");
        }
    }

    #[test]
    fn the_index_of_a_large_table_is_rebuilt_at_intervals() {
        let start = Instant::now();
        let index = AddressPairIndex { built_at: Some(start), ..AddressPairIndex::default() };
        // columns: age of the index in seconds, number of entries, whether a new index is due
        let cases = [(0, SMALL_TABLE, true), (0, SMALL_TABLE + 1, false), (2, SMALL_TABLE + 1, true)];
        for (seconds, entries, want) in cases {
            assert_eq!(
                index.is_due(start + Duration::from_secs(seconds), entries),
                want,
                "{entries} after {seconds} s"
            );
        }
        assert!(AddressPairIndex::default().is_due(start, SMALL_TABLE + 1), "never built");
        let later = start + Duration::from_millis(1);
        assert!(
            index.is_stale(later, SMALL_TABLE + 1)
                && !index.is_stale(start, SMALL_TABLE + 1)
                && !index.is_stale(later, SMALL_TABLE)
        );
    }

    #[test]
    fn an_address_with_too_many_servers_keeps_the_most_used_and_is_reported() {
        let now = Instant::now();
        for servers in [TRANSLATIONS_MAX, 200] {
            let mut table = ConntrackTable::default();
            // The last ten servers have two connections each.
            for (port, server) in (4000..).zip((0..servers).chain(servers - 10..servers)) {
                let client = format!("172.17.0.2:{port}");
                let entry = entry(&client, "10.96.0.1:443", &format!("10.1.0.{server}:443"), &client);
                table.apply(ConntrackChange::Seen(entry), now);
            }
            let index = AddressPairIndex::of(table.entries().copied(), now);
            let kept = index.outgoing.values().next().expect("one pair of addresses").all();
            let busy = kept.iter().filter(|(_, count)| *count == 2).count();
            assert_eq!((kept.len(), busy), (TRANSLATIONS_MAX, 10));
            let is_reported = |now| {
                let mut status = SourceStatus { state: SourceState::Ok, mode: SourceMode::None, reason: String::new() };
                index.report_limit(now, &mut status);
                status.state == SourceState::Degraded && status.reason.contains("too many servers")
            };
            assert_eq!((is_reported(now), is_reported(now + LOSS_SHOWN)), (servers > TRANSLATIONS_MAX, false));
        }
    }
}
