//! The host probe: operating system, networks, CPU, memory, IO and temperatures of the machine.

mod address_changes;
mod hardware;
mod os_release;
mod resolvers;
mod resources;

use std::path::{Path, PathBuf};
use std::time::Duration;

use connections::{netns, networks};
use probe_base::io_counters::{DiskLayers, IoCounters, IoMeter, parse_diskstats};
use probe_base::own_container::{self};
use probe_base::process::{INIT, host_netns, netns_by};
use probe_base::schedule::{ClockReading, EarlyRoundTrigger, ProbeSchedule, RoundReport};
use probe_base::{ProbeUpdate, SourceId, UpdateSender, kernel_file, schedule};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use topology::model::fact::{Fact, Host, SourceState, SourceStatus};
use topology::model::metrics::{DiskMetrics, HostMetrics, IoRates, MetricBlock};
use topology::model::services::ServiceRule;

pub use probe_base::own_container::{is_in_container, join_host_cgroups};
pub use resources::{CpuTimes, HostMemory, HostResources, load1_hundredths};

use crate::host::address_changes::AddressChanges;

/// Normal interval of the rounds. Each round reads the metrics.
const HOST_POLL_INTERVAL: Duration = Duration::from_secs(2);

/// CPU budget of the probe, as a share of one CPU.
const BUDGET: f64 = 0.002;

/// Number of rounds after which the values that rarely change are read again: host name, operating system, CPUs, memory size
/// and DNS servers. Sensors are slow, so they are read as seldom.
const RELEASE_ROUNDS: u32 = 30;

/// Number of rounds between two readings of the traffic. The file has a line for each container.
const TRAFFIC_ROUNDS: u32 = 5;

/// Configuration of the probe.
#[derive(Clone, Debug)]
pub struct Config {
    /// The `/proc` to read.
    pub proc_root: PathBuf,
    /// Host name to show instead of the machine's own.
    pub name: Option<String>,
    /// The operator's names for services outside the cluster.
    pub services: Vec<ServiceRule>,
}

/// Starts the probe.
///
/// # Panics
/// Outside a tokio runtime.
pub fn spawn(config: Config, updates: UpdateSender, stop: CancellationToken) -> JoinHandle<()> {
    let schedule = ProbeSchedule { name: SourceId::Host, other_sources: &[], base: HOST_POLL_INTERVAL, budget: BUDGET };
    schedule::spawn(schedule, updates, EarlyRoundTrigger::default(), stop, move || {
        let mut probe = HostProbe::new(config.clone());
        move |now| probe.round(now)
    })
}

/// Addresses of this machine's interfaces at which other hosts can reach this machine. Loopback addresses, IPv6 link-local addresses and
/// addresses of local bridges, such as those of Docker, are left out.
#[must_use]
pub fn addresses() -> Vec<std::net::IpAddr> {
    networks::reachable(networks())
}

/// Addresses of this machine's interfaces, with prefix length and interface name. Empty if the addresses cannot be read.
#[must_use]
pub fn networks() -> Vec<topology::model::fact::InterfaceAddress> {
    networks::read().unwrap_or_default().listed
}

/// State of the probe between two rounds.
#[derive(Debug)]
pub struct HostProbe {
    config: Config,
    kernel: HostResources,
    host: Host,
    published: Option<Host>,
    cpu: Option<CpuTimes>,
    disks: DiskLayers,
    disk_io: IoMeter<()>,
    network_cards: Vec<String>,
    traffic: IoMeter<()>,
    temperatures: Vec<(String, u8)>,
    rounds: u32,
    /// Reports changes of the networks in `host`. `None` if the next round must read the networks.
    address_changes: Option<AddressChanges>,
    /// See [`own_container::problem`].
    container_problem: Option<String>,
}

impl HostProbe {
    /// A probe that has published nothing yet.
    #[must_use]
    pub fn new(config: Config) -> Self {
        let kernel = HostResources::read(&config.proc_root);
        let container_problem = own_container::problem(&config.proc_root);
        if let Some(problem) = &container_problem {
            tracing::warn!("{problem}");
        }
        Self {
            config,
            kernel,
            host: Host::default(),
            published: None,
            cpu: None,
            disks: DiskLayers::default(),
            disk_io: IoMeter::default(),
            network_cards: Vec::new(),
            traffic: IoMeter::default(),
            temperatures: Vec::new(),
            rounds: 0,
            address_changes: None,
            container_problem,
        }
    }

    /// Runs one round. Each round reads the metrics, and the networks if they changed. All values are read about once a minute.
    pub fn round(&mut self, now: ClockReading) -> RoundReport {
        if self.rounds.is_multiple_of(RELEASE_ROUNDS) {
            self.refresh_release();
            self.disks.forget();
            self.temperatures = hardware::temperatures(&self.classes());
            self.address_changes = None;
        }
        self.rounds = self.rounds.wrapping_add(1);
        let mut reasons: Vec<String> = self.container_problem.iter().cloned().collect();
        let mut elsewhere = Duration::ZERO;
        if self.address_changes.as_mut().is_none_or(AddressChanges::take) {
            match self.read_networks() {
                Ok(cpu_time) => elsewhere = cpu_time,
                Err(reason) => reasons.push(format!("cannot read networks: {reason}")),
            }
        }
        if self.host.omitted_networks > 0 {
            let listed = self.host.networks.len();
            let more = self.host.omitted_networks;
            reasons.push(format!(
                "too many addresses: {listed} are listed, and {more} more count only while they are in use"
            ));
        }
        let mut updates = Vec::new();
        if self.published.as_ref() != Some(&self.host) {
            self.published = Some(self.host.clone());
            let services = Some(&self.config.services).filter(|rules| !rules.is_empty());
            let facts = [Fact::Host(self.host.clone())].into_iter().chain(services.cloned().map(Fact::Services));
            updates.push(ProbeUpdate::Facts(SourceId::Host, facts.map(|fact| (fact.key(), fact)).collect()));
        }
        match self.metrics(now) {
            Some(metrics) => updates.push(ProbeUpdate::MetricBlock(SourceId::Host, MetricBlock::Host(metrics))),
            None => reasons.push(format!("cannot read CPU, memory and load in {}", self.config.proc_root.display())),
        }
        let state = if reasons.is_empty() { SourceState::Ok } else { SourceState::Degraded };
        RoundReport {
            updates,
            status: SourceStatus { state, mode: "procfs".into(), reason: reasons.join("; ") },
            other_threads_cpu_time: elsewhere,
        }
    }

    /// Reads the host's networks and listens for their changes. Returns the CPU time that another thread spent on this. A
    /// peer in a container with its own network reads the host's networks instead of the container's, because other hosts
    /// use the host's addresses.
    fn read_networks(&mut self) -> Result<Duration, String> {
        let proc_root = &self.config.proc_root;
        // The listener starts first, so that it reports a change during the reading.
        let read = || (AddressChanges::listen().ok(), networks::read());
        self.address_changes = None;
        let ((changes, networks), cpu_time) = match self.host.netns {
            Some(netns) if netns_by(proc_root, "self").is_some_and(|own| own != netns) => {
                netns::run_in_netns(proc_root, netns, INIT, read).map_err(|problem| problem.to_string())?
            }
            _ => (read(), Duration::ZERO),
        };
        let networks = networks.map_err(|error| error.to_string())?;
        (self.host.networks, self.host.omitted_networks) = (networks.listed, networks.omitted.len());
        self.address_changes = changes;
        let cards = hardware::network_cards(&self.classes(), &self.host.networks);
        // A further card would add all of its earlier traffic at once.
        if std::mem::replace(&mut self.network_cards, cards) != self.network_cards {
            self.traffic = IoMeter::default();
        }
        Ok(cpu_time)
    }

    /// The `/sys/class` of the host. Without root, this is our own.
    fn classes(&self) -> PathBuf {
        let of_host = self.config.proc_root.join(format!("{INIT}/root/sys/class"));
        if of_host.exists() { of_host } else { "/sys/class".into() }
    }

    fn refresh_release(&mut self) {
        let proc_root = &self.config.proc_root;
        self.kernel.refresh(proc_root);
        self.host = Host {
            name: self.config.name.clone().unwrap_or_else(|| os_release::host_name(proc_root)),
            os: os_release::operating_system(proc_root),
            kernel: os_release::kernel(proc_root),
            scope_version: env!("CARGO_PKG_VERSION").to_owned(),
            booted_at: self.kernel.booted_at,
            boot_id: boot_id(proc_root),
            cpus: self.kernel.cpus,
            memory_bytes: self.kernel.memory_bytes,
            netns: host_netns(proc_root),
            networks: std::mem::take(&mut self.host.networks),
            omitted_networks: self.host.omitted_networks,
            resolvers: resolvers::read().into(),
        };
    }

    /// CPU, memory and load; `None` if one of these values cannot be read.
    fn metrics(&mut self, now: ClockReading) -> Option<HostMetrics> {
        let read = |file: &str| kernel_file::read(&self.config.proc_root.join(file)).ok();
        let cpu = CpuTimes::read(&self.config.proc_root)?;
        let memory = HostMemory::read(&self.config.proc_root)?;
        let load1 = load1_hundredths(&read("loadavg")?)?;
        let disk_io = read("diskstats").and_then(|text| self.disks.total(parse_diskstats(&text)));
        self.disk_io.record(now.clock, disk_io.map(|counters| ((), counters)));
        if self.rounds % TRAFFIC_ROUNDS == 1 {
            let is_card = |name: &str| self.network_cards.iter().any(|card| card == name);
            let traffic = read(&format!("{INIT}/net/dev")).and_then(|text| IoCounters::of_interfaces(&text, is_card));
            self.traffic.record(now.clock, traffic.map(|counters| ((), counters)));
        }
        let traffic = self.traffic.rates();
        let IoRates { input: read, output: written } = self.disk_io.rates();
        let before = self.cpu.replace(cpu);
        Some(HostMetrics {
            at: now.at,
            cpu: before.map_or(0, |before| cpu.busy_since(before)),
            memory_kib: memory.total_kib.saturating_sub(memory.available_kib),
            load1,
            // The hub adds the used space from the source `limits`.
            disks: DiskMetrics { used: None, read, written },
            swap_kib: memory.swap_kib,
            network: [traffic.input, traffic.output],
            temperatures: self.temperatures.clone(),
            probe_cpu: Vec::new(),
            probe_lost: Vec::new(),
        })
    }
}

fn boot_id(proc_root: &Path) -> String {
    kernel_file::read(&proc_root.join("sys/kernel/random/boot_id")).unwrap_or_default().trim().to_owned()
}
