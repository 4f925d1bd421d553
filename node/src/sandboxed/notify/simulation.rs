//! Runs three to five peers for virtual weeks, and checks what they show and send. A seed decides everything that happens.
//!
//! Each peer has the real roster, settings, diagnosis, tracker and notifier. The mesh, the detector and the target are models. The time skips
//! ahead while nothing changes. `make simulate-outages SEEDS=7..8` repeats a seed that has failed, and prints its story.
//!
//! The method is that of `FoundationDB` (Zhou et al., SIGMOD 2021, section 4).

mod peer;
mod rules;
mod story;

use std::ops::Range;
use std::time::Instant;

use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use shared_settings::{Decision, Entry, Keypair, Write};
use topology::model::fact::SymptomKind;
use topology::{HostId, Timestamp};

use peer::{Files, Peer, Published};
use rules::Rules;
use story::Event;

/// Seconds since the beginning of a simulation.
type Second = u64;

const MINUTE: Second = 60;
const HOUR: Second = 60 * MINUTE;
const DAY: Second = 24 * HOUR;

/// The time between two rounds of a peer. After a minute without news, the steps grow.
const ROUND: Second = 2;

/// The seeds of `make test`.
const SEEDS: Range<u64> = 0..24;

/// The real time of the second 0.
const EPOCH_MS: u64 = 1_800_000_000_000;

/// A machine, whether its peer runs or not.
struct Machine {
    name: String,
    id: HostId,
    key: Keypair,
    /// Whether it has `--notify`.
    is_sender: bool,
    /// Machines with the same number reach each other.
    side: u8,
    clock_ahead_s: i64,
    /// The fault of its only workload, and since when.
    fault: Option<(SymptomKind, Second)>,
    peer: Option<Peer>,
    files: Files,
    /// Its last entries in the mesh.
    published: Published,
}

struct World {
    now: Second,
    /// The monotonic clock of all machines at the second 0.
    started: Instant,
    random: SmallRng,
    machines: Vec<Machine>,
    is_target_up: bool,
    rules: Rules,
}

impl Machine {
    fn new(number: usize, random: &mut SmallRng) -> Self {
        let key = Keypair::ed25519_from_bytes(random.random::<[u8; 32]>()).unwrap();
        Self {
            name: format!("host{number}"),
            id: HostId::new(&key.public().to_peer_id().to_string()).unwrap(),
            key,
            is_sender: number == 0 || random.random_bool(0.6),
            side: 0,
            clock_ahead_s: 0,
            fault: None,
            peer: None,
            files: Files::default(),
            published: Published::default(),
        }
    }

    fn workload(&self) -> String {
        format!("{}/web", self.name)
    }

    /// What its clock shows at a second.
    fn clock(&self, second: Second) -> Timestamp {
        Timestamp((EPOCH_MS + 1000 * second).saturating_add_signed(1000 * self.clock_ahead_s))
    }

    fn reaches(&self, other: &Self) -> bool {
        self.peer.is_some() && other.peer.is_some() && self.side == other.side
    }

    /// Writes a setting as root of this machine. Returns whether its peer has taken it.
    fn write(&mut self, now: Second, subject: String, decision: Decision) -> bool {
        let at = self.clock(now);
        let entry = Entry::signed_by_host(Write { at, subject, decision }.request(&self.id), String::new(), &self.key);
        self.peer.as_mut().is_some_and(|peer| peer.settings.write(entry, at).is_ok())
    }
}

impl World {
    fn new(mut random: SmallRng) -> Self {
        let machines = Vec::from_iter((0..random.random_range(3..=5)).map(|number| Machine::new(number, &mut random)));
        Self { now: 0, started: Instant::now(), random, rules: Rules::new(&machines), machines, is_target_up: true }
    }

    /// Returns the first broken rule.
    fn run(&mut self) -> Result<(), String> {
        let mut events = story::invent(self.machines.len(), &mut self.random).into_iter().peekable();
        let mut news_at = 0;
        while let Some((next_at, _)) = events.peek() {
            let step = (self.now - news_at).saturating_sub(MINUTE).div_ceil(2).clamp(ROUND, DAY);
            let deadlines = self.machines.iter().filter_map(|machine| machine.peer.as_ref()?.deadline(self.now));
            self.now = deadlines.fold((self.now + step).min(*next_at), Second::min).max(self.now + ROUND);
            while let Some((_, event)) = events.next_if(|(at, _)| *at <= self.now) {
                self.rules.tell(self.now, &format!("{event:?}"));
                self.apply(event);
                news_at = self.now;
            }
            if self.round()? {
                news_at = self.now;
            }
            self.rules.check(self.now, &self.machines, self.is_target_up)?;
        }
        Ok(())
    }

    fn apply(&mut self, event: Event) {
        let now = self.now;
        match event {
            Event::Break(host, kind) => {
                let machine = &mut self.machines[host];
                machine.fault = Some((kind, machine.fault.as_ref().map_or(now, |(_, since)| *since)));
            }
            Event::Repair(host) => self.machines[host].fault = None,
            Event::Start { host, takes } => Peer::start(&mut self.machines[host], now, takes, self.started),
            Event::Restart(host) => {
                Peer::end(&mut self.machines[host], now, true);
                self.say_farewell(host);
            }
            Event::Die(host) => {
                Peer::end(&mut self.machines[host], now, false);
                self.rules.note_death(now, host, &self.machines[host]);
            }
            Event::Split(sides) => {
                self.machines.iter_mut().zip(sides).for_each(|(machine, side)| machine.side = side);
                self.rules.note_disturbance();
            }
            Event::SetClock { host, ahead_s } => {
                self.machines[host].clock_ahead_s = ahead_s;
                self.rules.note_clock(ahead_s);
            }
            Event::Target { is_up } => self.is_target_up = is_up,
            Event::Silence(host) => self.silence(host),
            Event::Maintenance { host, from, until } => {
                let machine = &mut self.machines[host];
                let period = Decision::Maintenance {
                    from: machine.clock(from),
                    until: machine.clock(until),
                    reason: String::new(),
                };
                if machine.write(now, machine.workload(), period) {
                    self.rules.note_maintenance(host, from..until);
                }
            }
            Event::Remove { host, by } => self.remove(host, by),
            Event::Wait => {}
        }
    }

    fn say_farewell(&mut self, host: usize) {
        let (last, side) = (self.machines[host].published.clone(), self.machines[host].side);
        let neighbours = self.machines.iter_mut().filter(|machine| machine.side == side);
        for machine in neighbours {
            let at = machine.clock(self.now);
            machine.peer.iter_mut().for_each(|peer| peer.hear(&last, self.now, at));
        }
    }

    /// Somebody silences the problem that the page of a host shows for its workload.
    fn silence(&mut self, host: usize) {
        let machine = &mut self.machines[host];
        let subject = machine.workload();
        let problems = machine.peer.iter().flat_map(|peer| peer.tracker.current());
        let cause = { problems }.find(|problem| problem.subject == subject).map(|problem| problem.cause());
        if cause.is_some_and(|cause| machine.write(self.now, subject, Decision::Silence { cause, until: None })) {
            self.rules.note_silence(self.now, host);
        }
    }

    fn remove(&mut self, host: usize, by: usize) {
        let id = self.machines[host].id.to_string();
        if self.machines[host].peer.is_none() && self.machines[by].write(self.now, id, Decision::RemoveHost) {
            self.rules.note_removal(host);
        }
    }

    /// Runs one round of each peer. Returns whether something has changed.
    fn round(&mut self) -> Result<bool, String> {
        let mut has_news = false;
        for own in 0..self.machines.len() {
            let others = self.machines.iter().enumerate().filter(|(number, _)| *number != own);
            // A lost frame delays the facts, and the sign of life with them.
            let reached = others.filter(|(_, other)| self.machines[own].reaches(other));
            let heard =
                Vec::from_iter(reached.map(|(_, other)| (other.published.clone(), self.random.random_bool(0.15))));
            let round = Peer::round(&mut self.machines[own], self.now, &heard, self.is_target_up);
            has_news |= round.has_news;
            for message in round.messages {
                self.rules.take_message(self.now, own, &message, &self.machines)?;
            }
        }
        Ok(has_news)
    }
}

#[test]
fn no_peer_is_green_by_mistake_and_each_outage_is_one_story() {
    let wanted = std::env::var("SCOPE_SEEDS").ok().map(|text| {
        let (from, to) = text.split_once("..").expect("SCOPE_SEEDS is a range, such as 0..100");
        from.parse().unwrap()..to.parse().unwrap()
    });
    let seeds = wanted.unwrap_or(SEEDS);
    let mut failures = Vec::new();
    for seed in seeds.clone() {
        let mut world = World::new(SmallRng::seed_from_u64(seed));
        if let Err(rule) = world.run() {
            failures.push(format!("SEEDS={seed}..{}: second {}: {rule}", seed + 1, world.now));
        }
        if seeds.end == seeds.start + 1 {
            println!("{}", world.rules.story.join("\n"));
            for machine in &world.machines {
                let files = machine.peer.as_ref().map(|peer| peer.stored(machine.clock(world.now)));
                println!("{}: {}", machine.name, files.unwrap_or_default());
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
