//! A synthetic cluster that looks like a real one: a shop with its databases and workers, services that nobody uses, several
//! hosts, and traffic with the Internet. Metrics change all the time. It begins healthy, and has an outage after a minute: see
//! `story.rs`. `scope launch --demo` shows this cluster.
//!
//! Equal sizes, seeds and times give equal clusters.

mod container;
mod metrics;
mod services;
mod story;
pub mod synthetic;

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use crate::cluster::{Cluster, ClusterWriter};
use crate::model::fact::{
    Fact, Host, Image, InterfaceAddress, Listener, ListenerKey, ProbeStatus, Process, Protocol, RemoteName, Site,
    SiteSource, SiteState, SourceState, SourceStatus,
};
use crate::model::graph::FactChange;
use crate::model::id::{HostId, ImageId, Netns, ProcessId, Timestamp};
use crate::model::image_name::image_name;
use crate::model::liveness::HostLiveness;
use container::DemoContainer;
use services::{CONTAINERS, OUTSIDE};

/// Maximum number of containers in a demo.
pub const CONTAINERS_MAX: u32 = 10_000;

/// Time between two steps: the interval at which real hosts send metrics.
pub const STEP: Duration = Duration::from_secs(2);

/// Number of hosts below which none is ever silent.
const HOSTS_WITH_SILENCE: u32 = 4;

const DAY_MS: u64 = 24 * 3600 * 1000;
const HOST_NETNS: Netns = Netns(4_026_531_840);

/// The programs that run on each host outside of containers, with their ports.
const HOST_PROGRAMS: [(&str, Option<u16>); 4] =
    [("systemd", None), ("sshd", Some(22)), ("dockerd", None), ("scope", Some(4030))];

/// The properties of a demo that never change.
#[derive(Clone, Copy, Debug)]
struct Setup {
    seed: u64,
    /// Number of containers.
    containers: u32,
    /// When the hosts were started.
    booted: Timestamp,
    /// The beginning of the story.
    started: Timestamp,
}

#[derive(Debug)]
struct DemoHost {
    number: u32,
    peer: HostId,
    containers: Vec<DemoContainer>,
    is_silent: bool,
    /// Its current reports and symptoms.
    evaluations: Vec<Fact>,
}

/// A synthetic cluster.
#[derive(Debug)]
pub struct Demo {
    setup: Setup,
    hosts: Vec<DemoHost>,
    writer: ClusterWriter,
}

/// A number that looks random, but is the same for equal inputs (SplitMix64, <https://prng.di.unimi.it/splitmix64.c>).
fn scramble(inputs: &[u64]) -> u64 {
    inputs.iter().fold(0, |hash: u64, input| {
        let mut mixed = (hash ^ input).wrapping_add(0x9e37_79b9_7f4a_7c15);
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    })
}

impl Demo {
    /// A cluster of 1 to [`CONTAINERS_MAX`] containers, whose story begins at `started`. It has no metrics before its first
    /// [step](Self::advance), which may be earlier.
    #[must_use]
    pub fn new(containers: u32, seed: u64, started: Timestamp) -> Self {
        let containers = containers.clamp(1, CONTAINERS_MAX);
        let setup = Setup { seed, containers, booted: Timestamp(started.0.saturating_sub(45 * DAY_MS)), started };
        let hosts = 2 + containers / 25;
        let host = |number| DemoHost {
            number,
            peer: peer(setup, number),
            containers: Vec::new(),
            is_silent: false,
            evaluations: Vec::new(),
        };
        let mut demo = Self { setup, hosts: (0..hosts).map(host).collect(), writer: ClusterWriter::default() };
        // Neighbours in the list are on one host, because they use each other.
        for (number, name) in (0..containers).zip(CONTAINERS.iter().cycle()) {
            let host = &mut demo.hosts[(number * hosts / containers) as usize];
            host.containers.push(DemoContainer::new(setup, number, name));
        }
        for host in &demo.hosts {
            let facts = host.facts(setup).into_iter().chain(host.containers.iter().flat_map(DemoContainer::facts));
            demo.writer.apply(&host.peer, facts.map(FactChange::put));
        }
        demo
    }

    /// The current state.
    #[must_use]
    pub fn cluster(&mut self) -> Cluster {
        self.writer.cluster()
    }

    /// Changes the cluster to its state at a later time, and adds a sample to its metrics.
    pub fn advance(&mut self, now: Timestamp) {
        self.update_silence(now);
        for host in self.hosts.iter_mut().filter(|host| !host.is_silent) {
            for container in &mut host.containers {
                let Some(next) = container.changed_at(now) else { continue };
                self.writer.apply(&host.peer, changes(&container.facts(), &next.facts()));
                *container = next;
            }
            self.writer.add_metrics(&host.peer, host.metrics(self.setup, now));
        }
        let evaluations: Vec<_> = self.hosts.iter().map(|host| self.evaluate(host)).collect();
        for (host, new) in self.hosts.iter_mut().zip(evaluations).filter(|(host, new)| host.evaluations != *new) {
            self.writer.apply(&host.peer, changes(&host.evaluations, &new));
            host.evaluations = new;
        }
    }

    /// Begins or ends the silence of the last host.
    fn update_silence(&mut self, now: Timestamp) {
        let Some(last) = self.hosts.last_mut().filter(|last| last.number + 1 >= HOSTS_WITH_SILENCE) else { return };
        let is_silent = self.setup.has_silence_at(now);
        if std::mem::replace(&mut last.is_silent, is_silent) != is_silent {
            let life = if is_silent { HostLiveness::Gone { since: now } } else { HostLiveness::Live };
            self.writer.set_life(&last.peer, life);
        }
    }
}

/// The changes that replace some facts by others.
fn changes(old: &[Fact], new: &[Fact]) -> Vec<FactChange> {
    let gone = old.iter().map(Fact::key).filter(|key| new.iter().all(|fact| fact.key() != *key));
    gone.map(FactChange::Remove).chain(new.iter().cloned().map(FactChange::put)).collect()
}

/// The peer on a host. Its id has the length of a real one.
fn peer(setup: Setup, host: u32) -> HostId {
    let [first, second] = [0, 1].map(|half| scramble(&[setup.seed, half, host.into()]));
    HostId::new(&format!("12D3KooW{first:022}{second:022}")).expect("digits make an id")
}

impl DemoHost {
    /// The facts of the host itself, its images, and the names outside the cluster.
    fn facts(&self, setup: Setup) -> Vec<Fact> {
        let [high, low] =
            [self.number / 250, self.number % 250 + 1].map(|byte| u8::try_from(byte).expect("a few hosts"));
        let address = IpAddr::V4(Ipv4Addr::new(10, 0, high, low));
        let host = Host {
            name: format!("vm-{}.example.org", self.number + 1),
            os: "Debian GNU/Linux 13 (trixie)".into(),
            kernel: "6.12.48+deb13-amd64 #1 SMP".into(),
            scope_version: env!("CARGO_PKG_VERSION").into(),
            booted_at: setup.booted,
            boot_id: String::new(),
            cpus: 8,
            memory_bytes: 32 << 30,
            netns: Some(HOST_NETNS),
            networks: vec![InterfaceAddress::new("eth0", address, 16)],
            omitted_networks: 0,
            resolvers: Box::default(),
        };
        let works = SourceStatus { state: SourceState::Ok, mode: "demo".into(), reason: String::new() };
        let sources = ["host", "process", "connections", ProbeStatus::EBPF, "docker"];
        let status = ProbeStatus::of(sources.map(|name| (name.to_owned(), works.clone())).into());
        let used = self.containers.iter().map(|container| container.service.image);
        let images = used.chain([story::SLOW_IMAGE]).map(|name| Fact::Image(image(name)));
        let names = OUTSIDE.iter().map(|(name, address)| {
            Fact::RemoteName(RemoteName {
                address: (*address).into(),
                names: vec![(*name).to_owned()],
                receivers: Vec::new(),
                reverse: None,
            })
        });
        let programs = (1..).zip(HOST_PROGRAMS).flat_map(|(pid, (name, port))| program(pid, name, port));
        [Fact::Host(host), Fact::Status(status)]
            .into_iter()
            .chain(images)
            .chain(names)
            .chain(programs)
            .chain(self.sites(setup))
            .collect()
    }

    /// Only the first copy of each service has its site.
    fn sites(&self, setup: Setup) -> impl Iterator<Item = Fact> {
        let originals = self.containers.iter().filter(|container| container.project() == container.service.project);
        originals.filter_map(move |container| {
            Some(Fact::Site(Site {
                url: format!("https://{}", container.service.site?),
                name: None,
                found_at: None,
                source: SiteSource::Label,
                workload: Some(story::endpoint(self, container)),
                proxy: None,
                address: None,
                state: SiteState::Up,
                since: setup.booted,
                failure: None,
                not_checked: None,
                has_worked: true,
                certificate: None,
            }))
        })
    }
}

/// A process outside of containers, and its listener.
fn program(pid: u32, name: &str, port: Option<u16>) -> impl Iterator<Item = Fact> + use<> {
    let id = ProcessId { pid, start: pid.into() };
    let process = Process {
        name: name.to_owned(),
        command_line: format!("/usr/sbin/{name}"),
        parent: u32::from(pid > 1),
        user: "root".into(),
        netns: Some(HOST_NETNS),
        ..Process::new(id)
    };
    let listener = port.map(|port| listener(HOST_NETNS, port, id));
    [Some(Fact::Process(process)), listener].into_iter().flatten()
}

fn listener(netns: Netns, port: u16, owner: ProcessId) -> Fact {
    let address = IpAddr::V4(Ipv4Addr::UNSPECIFIED);
    let key = ListenerKey { netns, protocol: Protocol::Tcp, address, port };
    Fact::Listener(Listener { key, v6_only: false, owners: vec![owner] })
}

fn image(name: &str) -> Image {
    Image {
        tags: vec![name.to_owned()],
        size_bytes: (20 + scramble(&[text_number(name)]) % 400) << 20,
        labels: [("org.opencontainers.image.title".to_owned(), image_name(name).to_owned())].into(),
        ..Image::new(image_id(name))
    }
}

fn image_id(name: &str) -> ImageId {
    ImageId::new(&digest(&[text_number(name)])).expect("hexadecimal digits make an id")
}

/// 64 hexadecimal digits that look like a hash of `inputs`.
fn digest(inputs: &[u64]) -> String {
    let hash = scramble(inputs);
    (0..4).map(|part| format!("{:016x}", scramble(&[hash, part]))).collect()
}

fn text_number(text: &str) -> u64 {
    let bytes: Vec<u64> = text.bytes().map(u64::from).collect();
    scramble(&bytes)
}
