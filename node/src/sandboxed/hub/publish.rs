//! Publishes the facts of this host. Its own map gets them at once. Other hosts get them through the [`PublishQueue`], and this module
//! decides which changes go first.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use gossip::mesh::{Mesh, Time};
use gossip::{Backlog, EntryKey, Priority, PublishQueue};
use topology::model::codec;
use topology::model::fact::{Fact, Flow, FlowKey, FlowOwner};
use topology::model::graph::FactChange;
use topology::{FactKey, ProcessId};
use tracing::warn;

use super::Hub;
use super::new_edges::NewEdges;
use crate::shared::local_facts::uptime;

pub(super) const HOST: Priority = Priority::Urgent(0);
const CONTAINERS: Priority = Priority::Urgent(1);
const LISTENERS: Priority = Priority::Urgent(2);
/// New flows of processes that are older than [`LASTING`].
const NEW_EDGES: Priority = Priority::Urgent(3);
/// The other new flows, if they are among the first of their edge.
const NEW_EDGES_OF_YOUNG: Priority = Priority::Urgent(4);

/// A younger process may be a short command, such as a health check. Most of its flows are not urgent.
const LASTING: Duration = Duration::from_secs(10);

/// Maximum number of flows of young processes that become urgent later. Further ones stay lazy.
const YOUNG_FLOWS_MAX: usize = 4096;

/// If changes wait longer than this, the status of the host reports it. The report ends when they wait half as long.
const DELAY_REPORTED: Duration = Duration::from_secs(30);

const NO_ROOM: &str = "too many facts: some facts of this host are missing on the maps of other hosts";
const DELAYED: &str = "too many changes: other hosts see some changes of this host late; its own map is up to date";

/// Passes the changes of this host to the mesh.
#[derive(Debug)]
pub(super) struct Publisher {
    queue: PublishQueue,
    /// The objects of the clusters that this host watches.
    objects: PublishQueue,
    /// New flows of young processes, each with the time at which it becomes urgent if it still waits.
    young_flows: BTreeSet<(Time, FlowKey)>,
    new_edges: NewEdges,
    is_delayed: bool,
}

impl Hub {
    /// Applies the changes of the probes to the own map, and publishes what the budget allows.
    pub(super) fn publish(&mut self, now: Time) {
        self.publish_with(now, Vec::new());
    }

    /// Like [`Self::publish`], with changes from the privileged process.
    pub(super) fn publish_with(&mut self, now: Time, mut changes: Vec<FactChange>) {
        changes.extend(self.local_facts.changes());
        let uptime = uptime();
        for change in &changes {
            self.publisher.put(now, uptime, &self.mesh, change);
            if let FactChange::Put(fact) = change
                && let Fact::Status(status) = &**fact
            {
                self.metrics.observe_status(status);
            }
        }
        let host = self.map.host_id(self.mesh.origin().peer);
        self.map.apply(&host, changes);
        self.publisher.publish(now, &mut self.mesh);
        if self.local_facts.set_publishing_problem(self.publisher.problem(now)) {
            self.publish(now);
        }
    }
}

impl Publisher {
    pub(super) fn new(queue: PublishQueue, objects: PublishQueue) -> Self {
        Self { queue, objects, young_flows: BTreeSet::new(), new_edges: NewEdges::default(), is_delayed: false }
    }

    /// The time at which [`Hub::publish`] can publish waiting changes.
    pub(super) fn poll_timeout(&self) -> Option<Time> {
        self.queue.poll_timeout().into_iter().chain(self.objects.poll_timeout()).min()
    }

    pub(super) fn backlog(&self, now: Time) -> Backlog {
        self.queue.backlog(now)
    }

    /// `uptime` is the time since this host has booted.
    fn put(&mut self, now: Time, uptime: Duration, mesh: &Mesh, change: &FactChange) {
        let (key, fact) = match change {
            FactChange::Put(fact) => (fact.key(), Some(&**fact)),
            FactChange::Remove(key) => (key.clone(), None),
        };
        let Some(entry_key) = entry_key(&key) else { return warn!(%key, "fact left out: its key is too long") };
        if matches!(key, FactKey::Object(_) | FactKey::CompleteSet(_)) {
            // All keep their order, so a set is complete when it says so. Only the end of this statement goes first.
            let priority = if matches!((&key, fact), (FactKey::CompleteSet(_), None)) { HOST } else { CONTAINERS };
            let put =
                self.objects.put(now, mesh, (entry_key, fact.map(|fact| Bytes::from(codec::encode(fact)))), priority);
            return put.unwrap_or_else(|error| warn!(%error, "fact left out"));
        }
        let is_new =
            || mesh.replica().origin(mesh.origin().peer).is_none_or(|own| own.get(entry_key.as_bytes()).is_none());
        let priority = match (&key, fact) {
            (
                FactKey::Host
                | FactKey::Expected
                | FactKey::Status
                | FactKey::Services
                | FactKey::Monitoring
                | FactKey::Notifier(_)
                | FactKey::Symptom(_)
                | FactKey::Member(_),
                _,
            ) => HOST,
            // Other hosts compare its time with their clocks.
            (FactKey::Summary, _) => Priority::Periodic,
            (
                FactKey::Container(_) | FactKey::Pod(_) | FactKey::Silence(_) | FactKey::Site(_) | FactKey::Workload(_),
                _,
            ) => CONTAINERS,
            (_, None) => Priority::Correction,
            (FactKey::Image(_) | FactKey::Namespace(_), _) => CONTAINERS,
            (_, Some(Fact::Listener(listener))) => {
                listener.owners.iter().for_each(|owner| self.raise(&FactKey::Process(*owner), LISTENERS));
                LISTENERS
            }
            (_, Some(Fact::UnixListener(listener))) => {
                self.raise(&FactKey::Process(listener.owner), LISTENERS);
                LISTENERS
            }
            (_, Some(Fact::Flow(flow))) if is_new() => self.priority_of_new_flow(now, uptime, flow),
            _ => Priority::Lazy,
        };
        let value = fact.map(|fact| Bytes::from(codec::encode(fact)));
        self.put_entry(now, mesh, (entry_key, value), priority);
    }

    /// Adds a change to the queue. The value `None` removes the entry.
    pub(super) fn put_entry(&mut self, now: Time, mesh: &Mesh, entry: (EntryKey, Option<Bytes>), priority: Priority) {
        if let Err(error) = self.queue.put(now, mesh, entry, priority) {
            warn!(%error, "fact left out");
        }
    }

    fn priority_of_new_flow(&mut self, now: Time, uptime: Duration, flow: &Flow) -> Priority {
        if let FlowOwner::Process(process) = flow.key.owner {
            let until_lasting = (start_time(process) + LASTING).saturating_sub(uptime);
            if until_lasting.is_zero() {
                self.raise_flow(flow.key, NEW_EDGES);
                return NEW_EDGES;
            }
            if self.young_flows.len() < YOUNG_FLOWS_MAX {
                self.young_flows.insert((now + until_lasting, flow.key));
            }
        }
        if !self.new_edges.admit(now, flow) {
            return Priority::Lazy;
        }
        self.raise_flow(flow.key, NEW_EDGES_OF_YOUNG);
        NEW_EDGES_OF_YOUNG
    }

    fn publish(&mut self, now: Time, mesh: &mut Mesh) {
        while let Some(&(_, flow)) = self.young_flows.first().filter(|(at, _)| *at <= now) {
            self.young_flows.pop_first();
            self.raise_flow(flow, NEW_EDGES);
        }
        self.queue.publish(now, mesh);
        self.objects.publish(now, mesh);
    }

    /// Makes a flow urgent, together with the facts that other hosts need for its edge.
    fn raise_flow(&mut self, flow: FlowKey, priority: Priority) {
        if let FlowOwner::Process(process) = flow.owner {
            self.raise(&FactKey::Process(process), priority);
        }
        self.raise(&FactKey::RemoteName(flow.remote), priority);
        self.raise(&FactKey::Flow(flow), priority);
    }

    fn raise(&mut self, key: &FactKey, priority: Priority) {
        if let Some(key) = entry_key(key) {
            self.queue.raise(&key, priority);
        }
    }

    /// Why other hosts do not show everything that this host shows.
    fn problem(&mut self, now: Time) -> Option<&'static str> {
        let [own, objects] = [&self.queue, &self.objects].map(|queue| queue.backlog(now));
        let delay = own.delay.max(objects.delay);
        let without_room = own.without_room + objects.without_room;
        self.is_delayed = delay > if self.is_delayed { DELAY_REPORTED / 2 } else { DELAY_REPORTED };
        (without_room > 0).then_some(NO_ROOM).or(self.is_delayed.then_some(DELAYED))
    }
}

fn entry_key(key: &FactKey) -> Option<EntryKey> {
    EntryKey::new(key.to_string().as_bytes()).ok()
}

/// Time from the boot of this host to the start of a process.
fn start_time(process: ProcessId) -> Duration {
    Duration::from_millis(process.start.saturating_mul(1000) / procfs::ticks_per_second())
}

#[cfg(test)]
mod tests {
    use gossip::ReplicaLimits;
    use topology::Netns;
    use topology::model::fact::{Direction, Protocol};

    use super::*;

    #[test]
    fn a_flow_of_a_known_edge_is_urgent_when_its_process_is_ten_seconds_old() {
        let now = Duration::from_secs(500);
        let uptime = Duration::from_secs(100);
        let started_at =
            |seconds| FlowOwner::Process(ProcessId { pid: 7, start: seconds * procfs::ticks_per_second() });
        // Columns: owner of the flow; its priority; the second in which it becomes urgent.
        let cases = [
            (started_at(90), NEW_EDGES, None),
            (started_at(97), Priority::Lazy, Some(507)),
            (FlowOwner::Netns(Netns(1)), Priority::Lazy, None),
        ];
        let queue = || PublishQueue::new(ReplicaLimits::default(), now);
        for (owner, want, urgent_at) in cases {
            let mut publisher = Publisher::new(queue(), queue());
            let remote = [192, 0, 2, 1].into();
            let flow = FlowKey { owner, direction: Direction::Outgoing, protocol: Protocol::Tcp, remote, port: 80 };
            let flow = Flow::new(flow, 0, Netns(1), topology::Timestamp(0));
            let first = publisher.priority_of_new_flow(now, uptime, &flow);
            assert_eq!(first, want.min(NEW_EDGES_OF_YOUNG), "the first flow of an edge is always urgent");
            while publisher.new_edges.admit(now, &flow) {}
            assert_eq!(publisher.priority_of_new_flow(now, uptime, &flow), want, "{owner:?}");
            assert_eq!(publisher.young_flows.first().map(|(at, _)| at.as_secs()), urgent_at, "{owner:?}");
        }
    }
}
