//! The facts that hosts publish, and how often.

use std::time::Duration;

use bytes::Bytes;
use rand::{Rng as _, RngExt as _};

use crate::event_queue::SimulatedEvent;
use crate::simulation::Simulation;
use gossip::EntryKey;

/// Size of the facts of each host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WorkloadFacts {
    /// Number of keys per host.
    pub keys: u32,
    /// Length of each value in bytes. Values are random, so they do not compress.
    pub value_bytes: usize,
    /// Number of keys that one publication changes.
    pub changed: u32,
}

/// The hosts that publish, and the interval between publications.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PublishSchedule {
    /// No host publishes.
    Idle,
    /// One host publishes.
    One(u32, Duration),
    /// The hosts publish in turn.
    Rotating(Duration),
    /// Each host publishes at this interval. The hosts start at different, random times.
    All(Duration),
    /// Like `All`, but a host publishes only if its links have changed. The connections of a real peer are among its facts.
    LinkChanges(Duration),
}

/// The current schedule and the facts to publish.
#[derive(Debug)]
pub(crate) struct Workload {
    facts: WorkloadFacts,
    pace: PublishSchedule,
    /// Number of the current schedule. Events with the number of an earlier schedule are ignored.
    number: u32,
    hosts: u32,
}

impl Workload {
    pub(crate) fn new(facts: WorkloadFacts, hosts: usize) -> Workload {
        let hosts = u32::try_from(hosts).expect("the number of hosts came from a u32");
        Workload { facts, pace: PublishSchedule::Idle, number: 0, hosts }
    }
}

impl Simulation {
    /// Replaces the schedule.
    pub(crate) fn set_pace(&mut self, pace: PublishSchedule) {
        self.workload.pace = pace;
        self.workload.number += 1;
        let workload = self.workload.number;
        match pace {
            PublishSchedule::Idle => {}
            PublishSchedule::One(host, _) => self.queue.add(self.now, SimulatedEvent::Publish { host, workload }),
            PublishSchedule::Rotating(_) => self.queue.add(self.now, SimulatedEvent::Publish { host: 0, workload }),
            PublishSchedule::All(every) | PublishSchedule::LinkChanges(every) => {
                for host in 0..self.workload.hosts {
                    let at = self.now + every.mul_f64(self.rng.random());
                    self.queue.add(at, SimulatedEvent::Publish { host, workload });
                }
            }
        }
    }

    pub(crate) fn workload_due(&mut self, host: u32, workload: u32) {
        if workload != self.workload.number {
            return;
        }
        let (next, every) = match self.workload.pace {
            PublishSchedule::Idle => return,
            PublishSchedule::One(_, every) | PublishSchedule::All(every) | PublishSchedule::LinkChanges(every) => {
                (host, every)
            }
            PublishSchedule::Rotating(every) => ((host + 1) % self.workload.hosts, every),
        };
        self.queue.add(self.now + every, SimulatedEvent::Publish { host: next, workload });
        let have_links_changed = std::mem::take(&mut self.host(host).have_links_changed);
        let has_changes = have_links_changed || !matches!(self.workload.pace, PublishSchedule::LinkChanges(_));
        if has_changes && self.hosts[host as usize].is_live() {
            let WorkloadFacts { keys, changed, .. } = self.workload.facts;
            let first = self.rng.random_range(0..keys);
            self.publish(host, (0..changed).map(|number| (first + number) % keys));
        }
    }

    /// Publishes all facts of a host. Called when the host starts.
    pub(crate) fn publish_all_facts(&mut self, host: u32) {
        self.publish(host, 0..self.workload.facts.keys);
    }

    fn publish(&mut self, host: u32, keys: impl Iterator<Item = u32>) {
        let changes: Vec<(EntryKey, Option<Bytes>)> = keys
            .map(|key| {
                let mut value = vec![0; self.workload.facts.value_bytes];
                self.rng.fill_bytes(&mut value);
                let key = EntryKey::new(&key.to_le_bytes()).expect("4 bytes are a short key");
                (key, Some(value.into()))
            })
            .collect();
        let now = self.now;
        let publisher = self.host(host);
        let local = publisher.local_time(now);
        if let Some(mesh) = &mut publisher.mesh
            && let Err(refused) = mesh.publish(local, changes)
        {
            self.monitor.broken(|| format!("host {host} could not publish: {refused}"));
        }
        self.perform_outputs(host);
    }
}
