//! Replays the recorded changes of real hosts. The changes pass a real [`PublishQueue`], as on a real host.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use rand::rngs::ChaCha8Rng;
use rand::{Rng as _, RngExt as _};

use crate::event_queue::SimulatedEvent;
use crate::host::HostRun;
use crate::recording::{RecordedChange, Recording};
use crate::simulation::Simulation;
use gossip::mesh::{Mesh, Time};
use gossip::{EntryKey, Priority, PublishQueue};

/// The probes of a simulated host. All times are by the clock of this host.
#[derive(Debug)]
pub(crate) struct Replay {
    recording: Rc<Recording>,
    /// When the current repetition of the recording began.
    began: Time,
    /// Index of the next change. `None` after the replay was stopped.
    next: Option<usize>,
    /// The current facts of the host. A key without a value was removed.
    facts: BTreeMap<EntryKey, Option<Bytes>>,
    queue: PublishQueue,
}

impl Replay {
    /// Passes all changes until `now` to the queue, and publishes. Returns when this is necessary again.
    fn advance(&mut self, now: Time, mesh: &mut Mesh, rng: &mut ChaCha8Rng) -> Option<Time> {
        while let Some(index) = self.next.filter(|_| self.next_at().is_some_and(|at| at <= now)) {
            let RecordedChange { key, priority, bytes, .. } = self.recording.changes[index];
            let key = EntryKey::new(format!("r{key}").as_bytes()).expect("the key is short");
            // Random bytes do not compress, and the recorded size is that after compression.
            let value = bytes.map(|bytes| {
                let mut value = vec![0; bytes];
                rng.fill_bytes(&mut value);
                Bytes::from(value)
            });
            self.facts.insert(key.clone(), value.clone());
            self.queue.put(now, mesh, (key, value), priority).expect("a real host has published this size");
            self.next = Some((index + 1) % self.recording.changes.len());
            if self.next == Some(0) {
                self.began += self.recording.length;
            }
        }
        self.queue.publish(now, mesh);
        self.next_at().into_iter().chain(self.queue.poll_timeout()).min()
    }

    fn next_at(&self) -> Option<Time> {
        self.next.map(|index| self.began + self.recording.changes[index].at)
    }
}

impl Simulation {
    /// Makes a running host repeat a recording from a random position. With `is_overloaded`, it has already used up its budget.
    pub(crate) fn start_replay(&mut self, host: u32, recording: Rc<Recording>, is_overloaded: bool) {
        let position = recording.length.mul_f64(self.rng.random());
        let of = self.run_of(host);
        let now = self.hosts[host as usize].local_time(self.now);
        let Some(mesh) = &self.hosts[host as usize].mesh else { return };
        // The host has run for a while. The random time keeps the hosts from publishing all at once.
        let queue = PublishQueue::new(mesh.limits(), Time::ZERO);
        let queue = if is_overloaded { queue.with_used_budget(now - position / 4) } else { queue };
        let (began, next) = match recording.changes.iter().position(|change| change.at >= position) {
            Some(next) => (now - position, next),
            None => (now - position + recording.length, 0),
        };
        self.host(host).replay = Some(Replay { recording, began, next: Some(next), facts: BTreeMap::new(), queue });
        self.replay_due(of);
    }

    /// Continues the replay after the program has started again. Its probes find all current facts.
    pub(crate) fn resume_replay(&mut self, host: u32) {
        let of = self.run_of(host);
        let started = &mut self.hosts[host as usize];
        let now = started.local_time(self.now);
        let (Some(replay), Some(mesh)) = (&mut started.replay, &started.mesh) else { return };
        replay.queue = PublishQueue::new(mesh.limits(), now);
        for (key, value) in replay.facts.clone() {
            replay.queue.put(now, mesh, (key, value), Priority::Lazy).expect("the size was accepted before");
        }
        self.replay_due(of);
    }

    pub(crate) fn replay_due(&mut self, of: HostRun) {
        if !self.is_current(of) {
            return;
        }
        let host = &mut self.hosts[of.host as usize];
        let now = host.local_time(self.now);
        let (Some(replay), Some(mesh)) = (&mut host.replay, &mut host.mesh) else { return };
        if let Some(due) = replay.advance(now, mesh, &mut self.rng) {
            self.queue.add(host.world_time(due), SimulatedEvent::Replay { of });
        }
        self.perform_outputs(of.host);
    }

    /// The probes of all hosts find no more changes. Changes that wait are still published.
    pub(crate) fn stop_replays(&mut self) {
        self.hosts.iter_mut().filter_map(|host| host.replay.as_mut()).for_each(|replay| replay.next = None);
    }

    /// The longest time for which a change has waited in the queue of a live host. `None` if no change waits.
    pub(crate) fn longest_delay(&self) -> Option<Duration> {
        let live = self.hosts.iter().filter(|host| host.is_live());
        let backlogs = live.filter_map(|host| Some(host.replay.as_ref()?.queue.backlog(host.local_time(self.now))));
        backlogs.filter(|backlog| backlog.delayed > 0).map(|backlog| backlog.delay).max()
    }

    /// Number of replayed facts of live hosts that host `at` does not hold with their current value.
    pub(crate) fn outdated_facts(&self, at: u32) -> usize {
        let Some(mesh) = &self.hosts[at as usize].mesh else { return 0 };
        let of_host = |host: &super::host::SimulatedHost| {
            let origin = mesh.replica().origin(host.peer);
            let facts = host.replay.iter().flat_map(|replay| &replay.facts);
            facts
                .filter(|(key, value)| origin.and_then(|origin| origin.get(key.as_bytes())) != value.as_deref())
                .count()
        };
        self.hosts.iter().filter(|host| host.is_live()).map(of_host).sum()
    }
}
