//! Connects a [`Roster`] with the clocks and the mesh.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use gossip::mesh::{Mesh, Output, PeerLiveness, Time};
use gossip::{EntryChange, PeerId};
use parking_lot::{Mutex, MutexGuard};
use probe::schedule::read_clocks;
use topology::model::fact::{Expected, Fact};
use topology::{HostLiveness, Moment, Timestamp, Timing};
use ui::SharedSettings;

use super::last_facts::decode;
use super::{LastFacts, Roster};
use crate::sandboxed::roster::LEAVE_KEY;
use crate::shared::host_id;

const EXPECTED_KEY: &[u8] = b"expected";
const HOST_KEY: &[u8] = b"host";

/// The facts of one live host are read again in this time, if they have changed. Those of a host that falls silent are read at once.
const READ_EVERY: Duration = Duration::from_secs(3);

/// A live peer without the facts of a host for this time has been started with `--no-probe`.
const FACTS_WITHIN: Duration = Duration::from_mins(1);

/// A peer that has not run for this time was suspended or stopped.
const ASLEEP_AFTER: Duration = Duration::from_mins(1);

/// For this time after its sleep, a peer reads what has waited in its sockets. That is no sign of life.
const WAKES_WITHIN: Duration = Duration::from_secs(15);

/// The roster of a peer or a tenant, with the settings that remove hosts from it. All clones share both.
#[derive(Clone, Debug)]
pub(crate) struct SharedRoster {
    roster: Arc<Mutex<Roster>>,
    pub(crate) settings: SharedSettings,
    started: Instant,
}

impl SharedRoster {
    pub(crate) fn new(timing: Timing, settings: SharedSettings) -> Self {
        Self { roster: Arc::new(Mutex::new(Roster::new(timing))), settings, started: Instant::now() }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Roster> {
        self.roster.lock()
    }

    /// The time for the methods of the roster.
    pub(crate) fn now(&self) -> Moment {
        Moment { uptime: self.started.elapsed(), at: read_clocks().at }
    }

    /// See [`Roster::advance`].
    pub(crate) fn advance(&self) {
        let now = self.now();
        let settings = self.settings.changes();
        self.lock().advance(now, |host| settings.borrow().removed_at(host, now.at));
    }
}

/// Passes the news of a mesh to a roster.
#[derive(Debug)]
pub(crate) struct RosterFeed {
    pub(crate) roster: SharedRoster,
    /// The peers whose facts have changed since the roster got them.
    outdated: VecDeque<PeerId>,
    next_read: Time,
    /// The live peers of the roster that are no hosts, and since when.
    without_facts: BTreeMap<PeerId, Time>,
    sleep: Sleep,
}

/// Notices that this peer has slept. The mesh dates the last contact with a host that has died meanwhile at the end of the sleep, and
/// so possibly after the removal of that host.
#[derive(Debug, Default)]
pub(super) struct Sleep {
    awake_at: Option<Timestamp>,
    last: Range<Timestamp>,
}

impl Sleep {
    pub(super) fn note_awake(&mut self, now: Timestamp) {
        let before = self.awake_at.replace(now);
        if let Some(before) = before.filter(|before| before.seconds_until(now) >= ASLEEP_AFTER.as_secs()) {
            self.last = before..Timestamp(now.0 + 1000 * WAKES_WITHIN.as_secs());
        }
    }

    /// Moves a last contact during the sleep to its beginning.
    pub(super) fn corrected(&self, mut life: HostLiveness) -> HostLiveness {
        if let HostLiveness::Suspect { since } | HostLiveness::Gone { since } = &mut life
            && self.last.contains(since)
        {
            *since = self.last.start;
        }
        life
    }
}

impl RosterFeed {
    pub(crate) fn new(roster: SharedRoster) -> Self {
        Self {
            roster,
            outdated: VecDeque::new(),
            next_read: Time::ZERO,
            without_facts: BTreeMap::new(),
            sleep: Sleep::default(),
        }
    }

    /// Takes each output of the mesh, before the map does.
    pub(crate) fn observe(&mut self, now: Time, mesh: &Mesh, output: &Output) {
        match output {
            Output::Changed { interval, held, differences } => {
                let changes = differences.as_deref().unwrap_or_else(|| interval.changes_after(*held));
                self.take_changes(now, mesh, interval.origin().peer, changes);
            }
            Output::Life { peer, .. } if *peer != mesh.origin().peer => self.update(now, mesh, *peer),
            _ => {}
        }
    }

    /// Does the work that is due. Call this about once a second.
    pub(crate) fn maintain(&mut self, now: Time, mesh: &Mesh) {
        self.sleep.note_awake(read_clocks().at);
        for (peer, _) in self.without_facts.extract_if(.., |_, since| now >= *since + FACTS_WITHIN) {
            self.roster.lock().remove(&host_id(peer));
        }
        if now >= self.next_read
            && let Some(peer) = self.outdated.pop_front()
        {
            self.next_read = now + READ_EVERY;
            self.read_facts(mesh, peer);
        }
    }

    fn take_changes(&mut self, now: Time, mesh: &Mesh, peer: PeerId, changes: &[EntryChange]) {
        let mut keys = changes.iter().map(|change| change.key.as_bytes());
        if keys.clone().any(|key| [EXPECTED_KEY, HOST_KEY, LEAVE_KEY].contains(&key)) {
            self.update(now, mesh, peer);
        } else if keys.any(LastFacts::depend_on) && !self.outdated.contains(&peer) && expected(mesh, peer).is_some() {
            self.outdated.push_back(peer);
        }
    }

    fn update(&mut self, now: Time, mesh: &Mesh, peer: PeerId) {
        let host = host_id(peer);
        let expected = expected(mesh, peer);
        let is_host = mesh.entry(peer, HOST_KEY).is_some();
        self.without_facts.remove(&peer);
        // A peer publishes that it is expected before it describes its host.
        if mesh.entry(peer, LEAVE_KEY).is_some() || (is_host && expected.is_none()) {
            return self.roster.lock().remove(&host);
        }
        self.sleep.note_awake(read_clocks().at);
        let life = self.sleep.corrected(host_liveness(now, mesh, peer));
        self.roster.lock().see(&host, life, expected.filter(|_| is_host), self.roster.now());
        if is_host {
            self.read_facts(mesh, peer);
        } else if life.is_live() && self.roster.lock().life(&host).is_some() {
            self.without_facts.insert(peer, now);
        }
    }

    fn read_facts(&self, mesh: &Mesh, peer: PeerId) {
        let entries = mesh.entries(peer);
        if entries.iter().any(|entry| entry.key.as_bytes() == HOST_KEY) {
            let values = entries.iter().filter_map(|entry| Some((entry.key.as_bytes(), entry.value.as_deref()?)));
            let facts = LastFacts::of(values);
            self.roster.lock().set_facts(&host_id(peer), facts);
        }
    }
}

/// The liveness of a peer in the mesh, with its last contact by the clock of this host.
pub(crate) fn host_liveness(now: Time, mesh: &Mesh, peer: PeerId) -> HostLiveness {
    let silent = u64::try_from(mesh.silence(now, peer).as_millis()).unwrap_or(u64::MAX);
    let since = Timestamp(read_clocks().at.0.saturating_sub(silent));
    match mesh.life(peer) {
        PeerLiveness::Live => HostLiveness::Live,
        PeerLiveness::Suspect => HostLiveness::Suspect { since },
        PeerLiveness::Gone => HostLiveness::Gone { since },
    }
}

fn expected(mesh: &Mesh, peer: PeerId) -> Option<Expected> {
    let Fact::Expected(expected) = decode(EXPECTED_KEY, &mesh.entry(peer, EXPECTED_KEY)?)? else { return None };
    Some(expected)
}
