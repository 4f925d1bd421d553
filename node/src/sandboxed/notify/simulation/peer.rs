//! One running peer: its real parts, and the models of its detector and of its view of the mesh.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use diagnosis::{Moment, Problem, Severity, Silences, Tracker, diagnose, unknowns};
use probe::schedule::ClockReading;
use shared_settings::{Entry, Settings, Trust};
use topology::cluster::ClusterWriter;
use topology::model::codec;
use topology::model::fact::{Container, ContainerState, Expected, Fact, Host, ProbeStatus, Symptom, SymptomEndpoint};
use topology::model::graph::FactChange;
use topology::{ClockOffset, Cluster, ContainerId, HostId, HostLiveness, Timestamp, Timing};

use super::{MINUTE, Machine, Second};
use crate::sandboxed::notify::announcements::Message;
use crate::sandboxed::notify::{Announcement, Notifier};
use crate::sandboxed::roster::{LastFacts, Overlay, Record, Roster};

/// The silences after which the mesh suspects a peer, gives it up, and forgets it.
const SUSPECT_AFTER: Second = 8;
const GONE_AFTER: Second = 32;
const FORGET_AFTER: Second = 10 * MINUTE;

/// The state directory, as JSON.
#[derive(Default)]
pub(super) struct Files(String);

/// The entries of a peer in the mesh, at one moment.
#[derive(Clone, Default)]
pub(super) struct Published(Option<Arc<Entries>>);

#[derive(PartialEq)]
struct Entries {
    host: HostId,
    clock_ahead_s: i64,
    facts: Vec<Fact>,
    settings: Vec<Entry>,
    lost_hosts: Vec<(HostId, Record)>,
}

/// What the mesh knows about another peer.
struct Link {
    entries: Arc<Entries>,
    heard_at: Second,
    /// `None` until the roster has got one.
    life: Option<HostLiveness>,
    has_missed_frame: bool,
}

pub(super) struct Peer {
    id: HostId,
    started_at: Second,
    /// When it has read its sources.
    ready_at: Second,
    /// The monotonic clock at the second 0.
    epoch: Instant,
    links: BTreeMap<HostId, Link>,
    writer: ClusterWriter,
    roster: Roster,
    overlay: Overlay,
    pub(super) settings: Settings,
    pub(super) tracker: Tracker,
    notifier: Option<Notifier>,
    /// The last cluster, and its problems.
    diagnosed: (Cluster, Vec<Problem>),
}

/// The result of a round.
#[derive(Default)]
pub(super) struct Round {
    pub(super) has_news: bool,
    /// Those that the target has accepted.
    pub(super) messages: Vec<Message>,
}

impl Peer {
    pub(super) fn start(machine: &mut Machine, now: Second, takes: Second, epoch: Instant) {
        let (settings, hosts, problems, announcements): (_, _, _, Vec<Announcement>) =
            serde_json::from_str(&machine.files.0).unwrap_or_default();
        let at = machine.clock(now);
        let mut roster = Roster::new(Timing::REAL);
        roster.restore(hosts, Timing::REAL.return_within, Moment { uptime: Duration::ZERO, at });
        let mut tracker = Tracker::default();
        tracker.restore(problems, at);
        tracker.restore(announcements.iter().filter_map(Announcement::open_problem).collect(), at);
        let target = "http://example.com/".parse().unwrap();
        let mut notifier =
            Notifier::new(machine.id.clone(), &target, Severity::Critical, epoch + Duration::from_secs(now));
        notifier.delivery.restore(announcements);
        machine.peer = Some(Self {
            id: machine.id.clone(),
            started_at: now,
            ready_at: now + takes,
            epoch,
            links: BTreeMap::new(),
            writer: ClusterWriter::default(),
            roster,
            overlay: Overlay::default(),
            settings: Settings::restore(Trust::of_mesh(Vec::new(), Vec::new()), settings, at),
            tracker,
            notifier: machine.is_sender.then_some(notifier),
            diagnosed: Default::default(),
        });
        machine.published = Published::default();
        Self::round(machine, now, &[], false);
    }

    pub(super) fn end(machine: &mut Machine, now: Second, is_restart: bool) {
        let mut peer = machine.peer.take().expect("the story starts a peer before it ends it");
        machine.files = Files(peer.stored(machine.clock(now)));
        if is_restart {
            machine.published = peer.publish(machine, now, Expected { is_restarting: true });
        }
    }

    /// The content of all its files.
    pub(super) fn stored(&self, now: Timestamp) -> String {
        let announcements = self.notifier.as_ref().map_or_default(|notifier| notifier.delivery.saved());
        let files = (self.settings.stored(now), self.roster.stored(now), self.tracker.saved(), announcements);
        serde_json::to_string(&files).unwrap()
    }

    /// Whether its page says that all is well.
    pub(super) fn is_green(&self) -> bool {
        self.tracker.current().is_empty() && unknowns(&self.diagnosed.0).is_empty()
    }

    /// The next second at which a timer of the mesh or the roster can end.
    pub(super) fn deadline(&self, now: Second) -> Option<Second> {
        let return_within = Timing::REAL.return_within.as_secs();
        let silent = self.links.values().filter(|link| link.heard_at + SUSPECT_AFTER <= now);
        let of_links = silent.flat_map(|link| [return_within, FORGET_AFTER].map(|time| link.heard_at + time));
        of_links.chain([self.started_at + return_within]).filter(|at| *at > now).min()
    }

    /// `heard` has the entries of each reachable peer, and whether its frame is lost.
    pub(super) fn round(machine: &mut Machine, now: Second, heard: &[(Published, bool)], is_target_up: bool) -> Round {
        let Some(mut peer) = machine.peer.take() else { return Round::default() };
        let moment = Moment { uptime: Duration::from_secs(now - peer.started_at), at: machine.clock(now) };
        let versions = |peer: &Self| (peer.tracker.version(), peer.roster.version(), peer.diagnosed.0.version());
        let before = versions(&peer);
        for (published, is_lost) in heard {
            peer.receive(published, *is_lost, now, moment.at);
        }
        peer.follow_mesh(machine, now, moment);
        machine.published = peer.publish(machine, now, Expected::default());
        let cluster = peer.writer.cluster();
        if cluster.version() != peer.diagnosed.0.version() {
            peer.diagnosed = (cluster.clone(), diagnose(&cluster));
        }
        if cluster.host(&machine.id).is_some_and(topology::cluster::HostEntry::has_complete_facts) {
            let silences = Silences::new(&cluster, peer.settings.silences());
            peer.tracker.observe(moment, &cluster, &peer.diagnosed.1, &silences);
        }
        let messages =
            peer.notify(ClockReading { clock: peer.epoch + Duration::from_secs(now), at: moment.at }, is_target_up);
        let has_news = before != versions(&peer) || !messages.is_empty();
        machine.peer = Some(peer);
        Round { has_news, messages }
    }

    /// The mesh repairs the loss of a frame before the next round.
    fn receive(&mut self, published: &Published, is_lost: bool, now: Second, at: Timestamp) {
        let link = published.0.as_ref().and_then(|entries| self.links.get_mut(&entries.host));
        match link.filter(|link| is_lost && !link.has_missed_frame && now < link.heard_at + SUSPECT_AFTER / 2) {
            Some(link) => link.has_missed_frame = true,
            None => self.hear(published, now, at),
        }
    }

    /// Takes the entries of another peer, with a sign of its life.
    pub(super) fn hear(&mut self, Published(entries): &Published, now: Second, at: Timestamp) {
        let Some(entries) = entries else { return };
        let old = self.links.remove(&entries.host);
        let is_new = old.as_ref().is_none_or(|link| !Arc::ptr_eq(&link.entries, entries));
        if is_new {
            if self.overlay.has(&entries.host) {
                self.overlay.release(&entries.host);
                self.writer.forget(&entries.host);
            }
            replace_facts(&mut self.writer, old.as_ref().map(|link| &*link.entries), entries);
            entries.settings.iter().for_each(|entry| drop(self.settings.learn(entry.clone(), |_| false, at)));
            let others = entries.lost_hosts.iter().filter(|(host, _)| *host != self.id);
            others.for_each(|(host, record)| self.roster.learn_loss(host, record.clone(), at));
        }
        let life = old.and_then(|link| link.life).filter(|_| !is_new);
        self.links.insert(
            entries.host.clone(),
            Link { entries: entries.clone(), heard_at: now, life, has_missed_frame: false },
        );
    }

    /// Does the work of the failure detector, and that of the hub for silent hosts.
    fn follow_mesh(&mut self, machine: &Machine, now: Second, moment: Moment) {
        for (host, link) in &mut self.links {
            let since = machine.clock(link.heard_at);
            let life = match now - link.heard_at {
                ..SUSPECT_AFTER => HostLiveness::Live,
                SUSPECT_AFTER..GONE_AFTER => HostLiveness::Suspect { since },
                _ => HostLiveness::Gone { since },
            };
            if link.life.replace(life).is_none_or(|old| std::mem::discriminant(&old) != std::mem::discriminant(&life)) {
                self.roster.see(host, life, link.entries.expected(), moment);
                self.roster.set_facts(host, link.entries.last_facts());
                self.writer.set_life(host, self.roster.life(host).unwrap_or(life));
            }
            self.writer
                .set_clock(host, ClockOffset { ahead_ms: 1000 * (link.entries.clock_ahead_s - machine.clock_ahead_s) });
        }
        self.roster.advance(moment, |host| self.settings.removed_at(host, moment.at));
        let is_dropped =
            |host: &HostId, link: &mut Link| now >= link.heard_at + FORGET_AFTER || self.roster.life(host).is_none();
        self.links.extract_if(.., is_dropped).for_each(|(host, _)| self.writer.forget(&host));
        self.overlay.apply(&self.roster, &mut self.writer);
    }

    /// Does the work of the probes and the detector, which know no fault until they have read their sources.
    fn publish(&mut self, machine: &Machine, now: Second, expected: Expected) -> Published {
        let is_starting = now < self.ready_at;
        let mut facts = vec![
            Fact::Expected(expected),
            Fact::Host(Host { name: machine.name.clone(), ..Host::default() }),
            Fact::Status(ProbeStatus { is_starting, ..ProbeStatus::default() }),
        ];
        facts.extend(self.notifier.iter().map(|notifier| Fact::Notifier(notifier.fact())));
        if !is_starting {
            let id = ContainerId::new(&machine.name).unwrap();
            let subject = SymptomEndpoint {
                name: machine.workload(),
                host: Some(machine.id.clone()),
                container: Some(id.clone()),
            };
            facts.push(Fact::Container(Container {
                name: "web".to_owned(),
                state: ContainerState::Running,
                ..Container::new(id)
            }));
            facts.extend(machine.fault.clone().map(|(kind, since)| {
                Fact::Symptom(Symptom { is_outage: true, ..Symptom::new(1, subject, kind, machine.clock(since)) })
            }));
        }
        let entries = Entries {
            host: machine.id.clone(),
            clock_ahead_s: machine.clock_ahead_s,
            facts,
            settings: self.settings.entries().cloned().collect(),
            lost_hosts: self.roster.lost().map(|(host, record)| (host.clone(), record.clone())).collect(),
        };
        let old = machine.published.0.as_deref();
        if old == Some(&entries) {
            return machine.published.clone();
        }
        replace_facts(&mut self.writer, old, &entries);
        Published(Some(Arc::new(entries)))
    }

    fn notify(&mut self, now: ClockReading, is_target_up: bool) -> Vec<Message> {
        let Some(notifier) = &mut self.notifier else { return Vec::new() };
        notifier.observe(now, &self.diagnosed.0, &self.tracker);
        let mut accepted = Vec::new();
        while let Some(message) = notifier.delivery.next_message(now.clock, notifier.is_sender()) {
            notifier.delivery.sent(now.clock, &message, if is_target_up { Ok(()) } else { Err("down".to_owned()) });
            accepted.extend(is_target_up.then_some(message));
        }
        accepted
    }
}

impl Entries {
    fn expected(&self) -> Option<Expected> {
        self.facts.iter().find_map(|fact| if let Fact::Expected(expected) = fact { Some(*expected) } else { None })
    }

    fn last_facts(&self) -> LastFacts {
        let encoded = Vec::from_iter(self.facts.iter().map(|fact| (fact.key().to_string(), codec::encode(fact))));
        LastFacts::of(encoded.iter().map(|(key, value)| (key.as_bytes(), value.as_slice())))
    }
}

fn replace_facts(writer: &mut ClusterWriter, old: Option<&Entries>, new: &Entries) {
    let old_keys = old.into_iter().flat_map(|old| &old.facts).map(Fact::key);
    let removed = old_keys.filter(|key| new.facts.iter().all(|fact| fact.key() != *key)).map(FactChange::Remove);
    writer.apply(&new.host, removed.chain(new.facts.iter().cloned().map(FactChange::put)));
}
