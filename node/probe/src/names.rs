//! The names probe: DNS names of the remote addresses that this host's connections use.
//!
//! ```text
//! DNS answers ────────────────snoop─▶ cache of names ─┐
//!                                                     ├─▶ names of wanted addresses
//! addresses without a name ─────────▶ reverse lookups ┘
//! ```
//!
//! The most useful name of an address is the name that a program asked for. This name is often an alias, and the
//! address belongs to a machine with another name. Only the DNS answer shows both the alias and the address. So the
//! probe reads DNS answers. With eBPF, it gets them at the sockets of all namespaces. Without eBPF, it reads them from the host's
//! network: the answers to the host itself, and those to containers when they cross an interface of the host. It does not see
//! answers over TLS and HTTPS. An answer arrives before the connection is made, so all recent answers
//! are remembered.
//!
//! An answer counts only if its question was seen shortly before, in the opposite direction. Names can still be false,
//! because a container can run its own DNS server, which sends any name. So a name counts only for the network namespace
//! that asked for it: see `askers`. Names are only used for display. For addresses outside the cluster they decide which
//! known service is shown. No edge between hosts, containers and processes depends on them.
//!
//! There is one exception without eBPF. A namespace whose own questions are never seen gets the names from the host's loopback interface,
//! because Docker relays its questions there. These names can come from the questions of other containers.
//!
//! If a namespace connects to an address for which it received no name, the probe does a reverse lookup of this
//! address. It does at most ten lookups per second. The result usually shows who runs the machine. The name counts only
//! if a lookup of the name returns the same address.
//!
//! The probe also reports failed look-ups: see `lookup_signals`.

mod askers;
mod cache;
mod datagram;
mod dns_message;
mod failed_lookups;
mod lookup_signals;
mod open_questions;
mod packet_socket;
mod published;
mod received;
mod recent_map;
mod reverse_lookup;
mod search_list;
mod snoop;
mod socket_tap;
mod worker;
mod worker_state;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use connections::netns;
use probe_base::schedule::{ClockReading, EarlyRoundTrigger, ProbeSchedule, RoundReport};
use probe_base::signals::SignalQueue;
use probe_base::{ProbeUpdate, SourceId, UpdateSender, schedule};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use topology::Netns;
use topology::model::fact::{Fact, REMOTE_NAMES_MAX, SourceMode, SourceState, SourceStatus};

use askers::AskerNamespaces;
use lookup_signals::LookupSignals;
use published::PublishedNames;
use worker_state::NameWorkerState;

/// Interval between two rounds, and minimum time between two publications of names. So a name may appear on the map a
/// second later than its connection.
const NAMES_ROUND_INTERVAL: Duration = Duration::from_secs(1);

/// Share of one CPU for the rounds and the worker thread together.
const BUDGET: f64 = snoop::BUDGET + 0.005;

/// Maximum number of addresses whose names are published. If there are more, all network namespaces have the same share.
pub const ADDRESSES_MAX: usize = 4096;

/// Maximum number of names that an asker (see [`askers`]) can publish for one address.
const NAMES_PER_ASKER_MAX: usize = 4;

/// Maximum number of names kept per asker and address. The additional name shows that [`NAMES_PER_ASKER_MAX`] is exceeded.
const NAMES_PER_ASKER_KEPT: usize = NAMES_PER_ASKER_MAX + 1;

/// After this many rounds without a change, all addresses are checked again, because answers to reverse lookups may have
/// expired.
const QUIET_ROUNDS_MAX: u32 = 60;

pub use connections::RemoteAddresses;
pub use received::ReceivedNames;

/// The DNS servers for reverse lookups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DnsResolver {
    /// The servers in `/etc/resolv.conf`.
    System,
    /// This DNS server.
    At(SocketAddr),
}

/// Configuration of the probe.
#[derive(Clone, Debug)]
pub struct Config {
    /// The `/proc` of the host.
    pub proc_root: PathBuf,
    /// A process in the network namespace whose DNS answers are read. By default the host's first process.
    pub netns_pid: u32,
    /// Whether eBPF may be used. Without it, applications pay for each packet that they send.
    pub ebpf: bool,
    /// The DNS servers for reverse lookups.
    pub resolver: DnsResolver,
    /// Stores the names from DNS answers. Other probes can read a clone of it.
    pub received: ReceivedNames,
    /// Receives the failed look-ups.
    pub signals: SignalQueue,
    /// The names that this peer looks up itself, in lower case and without a final dot. Their failures are no signals.
    pub own_names: Vec<String>,
}

impl Config {
    /// Reads the host's DNS answers and uses the system's resolver.
    #[must_use]
    pub fn new(proc_root: PathBuf) -> Self {
        Self {
            proc_root,
            netns_pid: 1,
            ebpf: true,
            resolver: DnsResolver::System,
            received: ReceivedNames::default(),
            signals: SignalQueue::default(),
            own_names: Vec::new(),
        }
    }

    /// The namespace of `netns_pid`, or our own if that is not readable.
    fn host_netns(&self) -> Option<Netns> {
        netns::of(&self.proc_root, self.netns_pid).ok().or_else(netns::own_netns)
    }
}

/// Starts the probe. It publishes the names of the `wanted` addresses until `stop` is cancelled or the hub is gone.
///
/// # Panics
/// Outside a tokio runtime.
pub fn spawn(
    config: Config,
    updates: UpdateSender,
    wanted: watch::Receiver<Arc<RemoteAddresses>>,
    stop: CancellationToken,
) -> JoinHandle<()> {
    tokio::spawn(async move {
        let stop = stop.child_token();
        let shared = Arc::clone(&config.received.0);
        let nudge = EarlyRoundTrigger::default();
        let proc_root = config.proc_root.clone();
        let door = config.netns_pid;
        let working = tokio::spawn(worker::run_restarting(config.clone(), Arc::clone(&shared), stop.clone()));
        let schedule =
            ProbeSchedule { name: SourceId::Names, other_sources: &[], base: NAMES_ROUND_INTERVAL, budget: BUDGET };
        let of_rounds = wanted.clone();
        let rounds = schedule::spawn(schedule, updates, nudge.clone(), stop.clone(), move || {
            let mut probe = NamesProbe::new(Arc::clone(&shared));
            let wanted = of_rounds.clone();
            let proc_root = proc_root.clone();
            let mut lookups = LookupSignals::new(config.clone());
            move |now| {
                lookups.round(now.clock);
                let wanted = wanted.borrow().clone();
                probe.round(now, &wanted, |wanted| AskerNamespaces::read(&proc_root, door, &wanted.processes))
            }
        });
        let nudging = tokio::spawn(nudge_on_wanted(wanted, nudge, stop.clone()));
        // The thread has already reported how it ended.
        let _ = rounds.await;
        stop.cancel();
        let _ = tokio::join!(nudging, working);
    })
}

/// Triggers an early round when `wanted` changes. Most new addresses already have a name. If the name is published early,
/// fewer nodes move on the map.
async fn nudge_on_wanted(
    mut wanted: watch::Receiver<Arc<RemoteAddresses>>,
    nudge: EarlyRoundTrigger,
    stop: CancellationToken,
) {
    while let Some(Ok(())) = stop.run_until_cancelled(wanted.changed()).await {
        nudge.trigger_early_round();
    }
}

/// State of the probe between two rounds.
struct NamesProbe {
    shared: Arc<NameWorkerState>,
    published: PublishedNames,
    /// Wanted addresses of the last round.
    wanted: Arc<RemoteAddresses>,
    /// The askers in the namespaces that connect to the `wanted` addresses.
    namespaces: AskerNamespaces,
    /// Revision of the learned names in the last round.
    learned: u64,
    quiet_rounds: u32,
    /// Whether the names differ from the published ones.
    is_due: bool,
    /// Whether names were left out when they were last published.
    is_cut: bool,
    /// Whether an asker had more than [`NAMES_PER_ASKER_MAX`] names for an address at that time.
    is_asker_cut: bool,
    published_at: Option<Instant>,
    /// Total CPU time of the worker until the last round.
    spent: Duration,
}

impl NamesProbe {
    fn new(shared: Arc<NameWorkerState>) -> Self {
        Self {
            shared,
            published: PublishedNames::default(),
            wanted: Arc::default(),
            namespaces: AskerNamespaces::default(),
            learned: 0,
            quiet_rounds: 0,
            is_due: false,
            is_cut: false,
            is_asker_cut: false,
            published_at: None,
            spent: Duration::ZERO,
        }
    }

    /// Runs one round. `read_askers` finds the askers in the namespaces of the wanted addresses. It also returns the CPU
    /// time that another thread spent on this.
    fn round(
        &mut self,
        now: ClockReading,
        wanted: &Arc<RemoteAddresses>,
        read_askers: impl FnOnce(&RemoteAddresses) -> (AskerNamespaces, Duration),
    ) -> RoundReport {
        let learned = self.shared.names_revision();
        let is_same = *wanted == self.wanted;
        let is_check_due = self.quiet_rounds >= QUIET_ROUNDS_MAX;
        if (!is_same || is_check_due) && !self.shared.is_at_sockets() {
            let (namespaces, cpu_time) = read_askers(wanted);
            self.namespaces = namespaces;
            self.shared.spend(cpu_time);
        }
        if is_same && learned == self.learned && !is_check_due {
            self.quiet_rounds += 1;
        } else {
            (self.wanted, self.learned, self.quiet_rounds) = (Arc::clone(wanted), learned, 0);
            let published = &mut self.published;
            let namespaces = &self.namespaces;
            let update = |known: &mut _| published.update(now.clock, &wanted.namespaces, namespaces, known);
            self.is_due |= self.shared.with(update);
            self.shared.wake_look_ups();
        }
        let spent = self.shared.cpu_time();
        let elsewhere = spent.saturating_sub(std::mem::replace(&mut self.spent, spent));
        RoundReport {
            updates: self.publish(now.clock).into_iter().collect(),
            status: self.status(now.clock, wanted),
            other_threads_cpu_time: elsewhere,
        }
    }

    /// All names, if they differ from the published ones and were not published too recently.
    fn publish(&mut self, now: Instant) -> Option<ProbeUpdate> {
        let is_early = self
            .published_at
            .is_some_and(|published_at| now.saturating_duration_since(published_at) < NAMES_ROUND_INTERVAL);
        if !self.is_due || is_early {
            return None;
        }
        (self.is_due, self.published_at) = (false, Some(now));
        let (names, is_cut) = self.published.names();
        (self.is_cut, self.is_asker_cut) = (is_cut, self.published.is_asker_cut());
        let facts: BTreeMap<_, _> = names.into_iter().map(Fact::RemoteName).map(|fact| (fact.key(), fact)).collect();
        Some(ProbeUpdate::Facts(SourceId::Names, facts))
    }

    fn status(&self, now: Instant, wanted: &RemoteAddresses) -> SourceStatus {
        if let Some(reason) = self.shared.failure() {
            return SourceStatus { state: SourceState::Off, mode: SourceMode::None, reason };
        }
        let snooping = self.shared.snooping(now);
        let resolver = self.shared.with(|known| known.reverse.trouble());
        let answers = snooping.works.then(|| if self.shared.is_at_sockets() { "eBPF" } else { "answers" });
        let ways = Vec::from_iter(answers.into_iter().chain(resolver.is_none().then_some("reverse look-ups")));
        let state = match ways.len() {
            0 => SourceState::Off,
            2 if snooping.problem.is_none() => SourceState::Ok,
            _ => SourceState::Degraded,
        };
        let too_many = (wanted.namespaces.len() > ADDRESSES_MAX)
            .then(|| format!("too many remote addresses: only {ADDRESSES_MAX} get names"));
        let cut = self.is_cut.then(|| format!("an address has too many names: only {REMOTE_NAMES_MAX} are shown"));
        let others = [self.namespaces.problem.clone(), too_many, cut];
        let is_incomplete = others.iter().any(Option::is_some);
        let state = if is_incomplete && state == SourceState::Ok { SourceState::Degraded } else { state };
        // A proxy with many names is normal. So this limit does not change the state.
        let asker_cut = self.is_asker_cut.then(|| {
            format!("a container or the host uses many names for one address: only {NAMES_PER_ASKER_MAX} of them count")
        });
        let reasons: Vec<String> =
            [snooping.problem, resolver].into_iter().chain(others).chain([asker_cut]).flatten().collect();
        SourceStatus { state, mode: ways.join(" and ").as_str().into(), reason: reasons.join("; ") }
    }
}

#[cfg(test)]
mod tests;
