//! The simulation: hosts, network and virtual time. It handles one event after another.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rand::rngs::ChaCha8Rng;
use rand::{Rng as _, RngExt as _, SeedableRng as _};

use crate::cpu::SharedCpu;
use crate::event_queue::{EventQueue, SimulatedEvent};
use crate::host::{HostRun, MeshTrafficTotals, SimulatedHost};
use crate::liveness_monitor::LivenessMonitor;
use crate::misbehaving_relay::{MisbehavingRelay, RelayMisbehaviour};
use crate::network::{LinkEndId, NetworkModel, SimulatedLink, address};
use crate::replication_monitor::{ReplicationMonitor, host_of, origin_id, peer_id};
use crate::signatures::SimulatedSignatures;
use crate::workload::Workload;
use gossip::mesh::{self, DisconnectReason, Input, Mesh, Output, PeerLiveness, Time};
use gossip::wire::signing::ClusterId;
use gossip::{OriginPosition, PeerId, ReplicaLimits, ReplicaResponse, wire};

/// Interval at which a host looks up its configured DNS names again.
const LOOKUP_EVERY: Duration = Duration::from_secs(60);

/// Maximum number of outputs that one event can cause. A mesh that produces more is in an endless loop.
const OUTPUTS_PER_EVENT_MAX: usize = 100_000;

/// Settings of a simulation.
#[derive(Debug, Clone, Copy)]
pub struct SimulationSettings {
    /// Seed of all random numbers.
    pub seed: u64,
    /// Number of hosts.
    pub hosts: u32,
    /// The network between the hosts.
    pub model: NetworkModel,
    /// The facts of each host.
    pub facts: super::workload::WorkloadFacts,
    /// See [`mesh::Config::forget_after`].
    pub forget_after: Duration,
}

/// The complete state of a simulation.
pub(crate) struct Simulation {
    pub(crate) settings: SimulationSettings,
    pub(crate) now: Time,
    pub(crate) rng: ChaCha8Rng,
    pub(crate) queue: EventQueue,
    pub(crate) hosts: Vec<SimulatedHost>,
    pub(crate) links: Vec<SimulatedLink>,
    pub(crate) monitor: ReplicationMonitor,
    pub(crate) witness: LivenessMonitor,
    pub(crate) workload: Workload,
    /// `None` if CPU time is not simulated.
    pub(crate) cpu: Option<SharedCpu>,
    secret: [u8; 32],
}

impl Simulation {
    /// Creates the hosts. None of them runs yet.
    pub(crate) fn new(settings: SimulationSettings) -> Simulation {
        let mut rng = ChaCha8Rng::seed_from_u64(settings.seed);
        let mut secret = [0; 32];
        rng.fill_bytes(&mut secret);
        let hosts = (0..settings.hosts).map(|host| {
            let mut random = [0; 32];
            rng.fill_bytes(&mut random);
            let clock = Duration::from_millis(rng.random_range(3_600_000..36_000_000));
            SimulatedHost::new(peer_id(random, host), clock)
        });
        let hosts: Vec<SimulatedHost> = hosts.collect();
        Simulation {
            now: Time::ZERO,
            queue: EventQueue::default(),
            links: Vec::new(),
            monitor: ReplicationMonitor::new(hosts.len()),
            witness: LivenessMonitor::new(hosts.len()),
            workload: Workload::new(settings.facts, hosts.len()),
            cpu: None,
            hosts,
            rng,
            secret,
            settings,
        }
    }

    pub(crate) fn host(&mut self, host: u32) -> &mut SimulatedHost {
        &mut self.hosts[host as usize]
    }

    /// The numbers of all live hosts, in rising order.
    pub(crate) fn live(&self) -> Vec<u32> {
        (0..self.settings.hosts).filter(|&host| self.hosts[host as usize].is_live()).collect()
    }

    /// Makes a host misbehave from now on.
    pub(crate) fn corrupt(&mut self, host: u32, misdeed: RelayMisbehaviour) {
        self.host(host).relay = Some(MisbehavingRelay::new(misdeed));
    }

    /// Whether host `at` holds any facts of host `of`.
    pub(crate) fn holds(&self, at: u32, of: u32) -> bool {
        let peer = self.hosts[of as usize].peer;
        self.hosts[at as usize].mesh.as_ref().is_some_and(|mesh| mesh.replica().origin(peer).is_some())
    }

    /// Number of links that work.
    pub(crate) fn standing_links(&self) -> usize {
        let stands = |link: &&SimulatedLink| link.silent_since.is_none() && link.ends.iter().all(|end| end.open);
        self.links.iter().filter(stands).count()
    }

    /// Handles all events up to the time `end`.
    pub(crate) fn run_until(&mut self, end: Time) {
        self.run_while(end, |_| true);
    }

    /// Handles all events of the next `duration`.
    pub(crate) fn run_for(&mut self, duration: Duration) {
        self.run_until(self.now + duration);
    }

    /// Runs until each live host holds everything that the live hosts have published so far. Returns how long this took, or
    /// `None` if it takes longer than `longest`.
    pub(crate) fn run_until_equal(&mut self, longest: Duration) -> Option<Duration> {
        let live = self.live();
        self.monitor.set_goal(&live, self.now);
        self.run_while(self.now + longest, |world| world.monitor.goal_reached_after().is_none());
        self.monitor.goal_reached_after()
    }

    pub(crate) fn run_while(&mut self, end: Time, go_on: impl Fn(&Simulation) -> bool) {
        while go_on(self) {
            if self.queue.next_time().is_none_or(|next| next > end) {
                self.now = end;
                return;
            }
            let Some((time, event)) = self.queue.next() else { return };
            debug_assert!(time >= self.now, "events are handled in the order of time");
            self.now = time;
            self.dispatch(event);
        }
    }

    pub(crate) fn handle_event(&mut self, event: SimulatedEvent) {
        match event {
            SimulatedEvent::Arrive { at, departed, frame } => self.arrive(at, departed, frame),
            SimulatedEvent::Process { at, frame } => self.process(at, frame),
            SimulatedEvent::Left { from, bytes } => self.left(from, bytes),
            SimulatedEvent::Down { at } => self.end_down(at),
            SimulatedEvent::Pong { at } => self.pong(at),
            SimulatedEvent::Dialled { by, peer, addresses, outcome } => self.dialled(by, peer, addresses, outcome),
            SimulatedEvent::Timer { of } => self.timer(of),
            SimulatedEvent::Slice => self.run_slice(),
            SimulatedEvent::Lookup { by } => self.lookup(by),
            SimulatedEvent::Replay { of } => self.replay_due(of),
            SimulatedEvent::Publish { host, workload } => self.workload_due(host, workload),
        }
    }

    pub(crate) fn run_of(&self, host: u32) -> HostRun {
        HostRun { host, number: self.hosts[host as usize].runs }
    }

    pub(crate) fn is_current(&self, run: HostRun) -> bool {
        let host = &self.hosts[run.host as usize];
        host.runs == run.number && host.is_live()
    }

    /// Starts the program on a host, in a new epoch.
    pub(crate) fn start(&mut self, host: u32, names: Vec<SocketAddr>) {
        let seed = self.rng.random();
        let now = self.now;
        let forget_after = self.settings.forget_after;
        let started = &mut self.hosts[host as usize];
        started.epoch += 1;
        started.runs += 1;
        started.timer = None;
        started.powered = true;
        started.names = names;
        let config = mesh::Config {
            role: mesh::Role::Member,
            cluster: ClusterId([7; 16]),
            agent: "scope/simulated".to_owned(),
            addresses: vec![address(host)],
            limits: ReplicaLimits::default(),
            forget_after,
        };
        let origin = origin_id(started.peer, started.epoch);
        let key = Arc::new(SimulatedSignatures::new(self.secret, started.peer));
        started.mesh = Some(Mesh::new(config, origin, key, seed, started.local_time(now)));
        self.monitor.started(host, now);
        self.perform_outputs(host);
        let by = self.run_of(host);
        self.lookup(by);
        self.publish_all_facts(host);
        self.resume_replay(host);
    }

    /// Kills the program on a host, as `kill -9` does. The kernel closes its connections.
    pub(crate) fn kill(&mut self, host: u32) {
        let killed = self.host(host);
        if let Some(mesh) = killed.mesh.take() {
            killed.past += MeshTrafficTotals::from(mesh.counters());
        }
        let ends: Vec<LinkEndId> = killed.links.values().copied().collect();
        for at in ends {
            self.close(at);
        }
        self.monitor.stopped(host);
        self.witness.stopped(host, self.now);
    }

    /// Cuts the power of a host. Its connections are not closed, so the other hosts notice the loss only later.
    pub(crate) fn cut_power(&mut self, host: u32) {
        let links: Vec<LinkEndId> = self.hosts[host as usize].links.values().copied().collect();
        for at in links {
            self.silence(at.link);
        }
        self.kill(host);
        self.host(host).powered = false;
    }

    fn lookup(&mut self, by: HostRun) {
        if !self.is_current(by) {
            return;
        }
        let names = self.hosts[by.host as usize].names.clone();
        if !names.is_empty() {
            self.handle_input(by.host, Input::Found(names));
        }
        self.queue.add(self.now + LOOKUP_EVERY, SimulatedEvent::Lookup { by });
    }

    fn timer(&mut self, of: HostRun) {
        let now = self.now;
        let host = self.host(of.host);
        if host.runs != of.number || host.timer.is_none_or(|due| due > now) {
            return; // an earlier timer event has replaced this one
        }
        host.timer = None;
        let due = host.mesh.as_ref().and_then(Mesh::poll_timeout).map(|local| host.world_time(local));
        match due {
            Some(due) if due <= now => self.handle_input(of.host, Input::Tick),
            _ => self.arm(of.host),
        }
    }

    /// Schedules a timer event for the next timeout of the mesh.
    pub(crate) fn arm(&mut self, host: u32) {
        let of = self.run_of(host);
        let now = self.now;
        let armed = self.host(host);
        let Some(local) = armed.mesh.as_ref().and_then(Mesh::poll_timeout) else { return };
        let due = armed.world_time(local).max(now);
        if armed.timer.is_none_or(|timer| timer > due) {
            armed.timer = Some(due);
            self.queue.add(due, SimulatedEvent::Timer { of });
        }
    }

    /// Passes an input to the mesh of a host and carries out its outputs.
    pub(crate) fn handle_input(&mut self, host: u32, input: Input) {
        if let Some(cpu) = &mut self.cpu {
            cpu.charge_input(&input);
        }
        let now = self.now;
        let fed = self.host(host);
        if fed.frozen_since.is_some() {
            return;
        }
        let local = fed.local_time(now);
        if let Some(mesh) = &mut fed.mesh {
            mesh.handle(local, input);
            self.perform_outputs(host);
        }
    }

    /// Records what a host has published, and then carries out the outputs of its mesh.
    pub(crate) fn perform_outputs(&mut self, host: u32) {
        self.note_written(host);
        for _ in 0..OUTPUTS_PER_EVENT_MAX {
            match self.host(host).mesh.as_mut().and_then(Mesh::poll_output) {
                Some(output) => self.perform(host, output),
                None => return self.arm(host),
            }
        }
        self.monitor.broken(|| format!("host {host} produces outputs without end"));
    }

    fn perform(&mut self, host: u32, output: Output) {
        if let Some(cpu) = &mut self.cpu {
            cpu.charge_output(&output);
        }
        match output {
            Output::Send { to, frame } => self.send(host, to, frame),
            Output::Changed { interval, held, .. } => {
                let of = host_of(interval.origin().peer);
                self.monitor.changed(host, of, &interval, held, self.now);
                self.check_state(host, of);
            }
            Output::Dial { peer, addresses } => self.dial(host, peer, addresses),
            Output::Disconnect { peer, why } => self.disconnect(host, host_of(peer), why),
            Output::Life { peer, life } => self.life(host, host_of(peer), life),
            Output::Forgotten { peer } => {
                let of = host_of(peer);
                self.monitor.forgotten(host, of);
                self.witness.forgotten(host, of, self.hosts[of as usize].is_live(), self.now);
            }
            Output::Superseded { epoch, .. } => {
                self.monitor.broken(|| format!("host {host} received its own run {epoch}, which never existed"));
            }
        }
    }

    fn disconnect(&mut self, host: u32, other: u32, why: DisconnectReason) {
        if let DisconnectReason::Misbehaved(offence) = why {
            self.witness.accused(host, other, offence);
        }
        if let Some(&at) = self.hosts[host as usize].links.get(&other) {
            self.close(at);
        }
    }

    fn life(&mut self, at: u32, of: u32, life: PeerLiveness) {
        // A banned host is cut off, so suspicions from and about it are right.
        let gets_banned =
            |host: u32| self.hosts[host as usize].relay.as_ref().is_some_and(MisbehavingRelay::is_provable);
        let well = self.hosts[of as usize].is_live() && self.reaches(at, of) && !gets_banned(at) && !gets_banned(of);
        self.witness.life(at, of, life, well, self.now);
    }

    /// Checks that host `at` holds the state that host `of` published: both must have the same state hash at this version.
    /// With more than 100 hosts, only a sample of the states is checked.
    fn check_state(&mut self, at: u32, of: u32) {
        if self.hosts.len() > 100 && !self.queue.added().is_multiple_of(64) {
            return;
        }
        let held = self.monitor.held(at, of);
        let Some(said) = self.monitor.hash_of(of, held) else { return };
        let peer = self.hosts[of as usize].peer;
        let mesh = self.hosts[at as usize].mesh.as_ref();
        let holds = mesh.and_then(|mesh| mesh.replica().origin(peer)).map(gossip::OriginState::state_hash);
        if holds != Some(said) {
            self.monitor.broken(|| format!("host {at} holds {held:?} of host {of} with a wrong state hash"));
        }
    }

    /// Records what a host has published since the last call, including the entries of the mesh itself, such as the peer
    /// record.
    fn note_written(&mut self, host: u32) {
        let now = self.now;
        let written = &self.hosts[host as usize];
        let Some(mesh) = &written.mesh else { return };
        let before = self.monitor.held(host, host).version();
        let position = mesh.replica().position(written.peer);
        if position.version == before {
            return;
        }
        let from = OriginPosition::at(position.origin, before);
        let (ReplicaResponse::Interval(interval), Some(origin)) =
            (mesh.replica().respond(&from, usize::MAX), mesh.replica().origin(written.peer))
        else {
            return self.monitor.broken(|| format!("host {host} has no interval for what it published"));
        };
        let payload = wire::encode_payload(interval.changes());
        let hash = origin.state_hash();
        self.monitor.published(host, &interval, hash, payload.len(), now);
    }

    /// Compares the replicas of all live hosts. Returns the number of origins that are not the same on all of them.
    pub(crate) fn unequal_origins(&self) -> usize {
        let mut states: BTreeMap<PeerId, Vec<_>> = BTreeMap::new();
        let live = self.live();
        for &host in &live {
            let Some(mesh) = &self.hosts[host as usize].mesh else { continue };
            for origin in mesh.replica().origins() {
                let state = (origin.id().epoch, origin.version(), origin.state_hash());
                states.entry(origin.id().peer).or_default().push(state);
            }
        }
        let same = |held: &[_]| held.len() == live.len() && held.iter().all(|state| *state == held[0]);
        states.values().filter(|held| !same(held)).count()
    }

    /// The highest and the mean number of links that a live host has.
    pub(crate) fn degrees(&self) -> (usize, f64) {
        let live = self.live();
        let degrees = live.iter().map(|&host| self.hosts[host as usize].links.len());
        let sum: usize = degrees.clone().sum();
        (degrees.max().unwrap_or(0), sum as f64 / live.len().max(1) as f64)
    }
}
