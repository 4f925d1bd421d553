//! CPU time, for the scenarios in which all hosts share one machine.
//!
//! Hosts with waiting events get time slices in round-robin order. Each input also runs the expired timers of the mesh. So, as on
//! a real peer, a timer is late by at most one round, while a frame can wait for many rounds.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::event_queue::SimulatedEvent;
use crate::simulation::Simulation;
use gossip::mesh::{Input, Output, Time};

/// The machine has one core for this number of hosts, as in the benchmark with 100 real peers.
const HOSTS_PER_CORE: u32 = 50;

/// About the time slice of Linux on two cores.
const SLICE: Duration = Duration::from_micros(1500);

/// Time to verify the signature of a change and merge it, from `make bench-merge`. A change of liveness also updates the map.
const MERGE: Duration = Duration::from_micros(350);

/// An estimate for one side of a handshake.
const HANDSHAKE: Duration = Duration::from_millis(2);

/// Time for a frame, or any other input or output. It is chosen so that a partition causes about as many false alarms as with
/// real peers.
const FRAME: Duration = Duration::from_micros(90);

/// The scheduler of the shared machine.
#[derive(Debug, Default)]
pub(crate) struct SharedCpu {
    /// The hosts with waiting events.
    run_queue: VecDeque<u32>,
    waiting: BTreeMap<u32, VecDeque<SimulatedEvent>>,
    /// CPU time used in the current slice.
    used: Duration,
    busy_until: Time,
}

impl SharedCpu {
    pub(crate) fn charge_input(&mut self, input: &Input) {
        self.used += match input {
            Input::Up { .. } => HANDSHAKE,
            _ => FRAME,
        };
    }

    pub(crate) fn charge_output(&mut self, output: &Output) {
        self.used += match output {
            Output::Changed { .. } | Output::Life { .. } => MERGE,
            _ => FRAME,
        };
    }

    fn next_in_slice(&mut self) -> Option<SimulatedEvent> {
        let host = self.run_queue.front().filter(|_| self.used < SLICE)?;
        self.waiting.get_mut(host)?.pop_front()
    }
}

impl Simulation {
    /// Handles an event, or queues it until its host gets a time slice.
    pub(crate) fn dispatch(&mut self, event: SimulatedEvent) {
        let Some(cpu) = &mut self.cpu else { return self.handle_event(event) };
        let host = match event {
            SimulatedEvent::Process { at, .. } | SimulatedEvent::Down { at } => {
                self.links[at.link as usize].host(at.end)
            }
            SimulatedEvent::Dialled { by: run, .. } | SimulatedEvent::Timer { of: run } => run.host,
            _ => return self.handle_event(event),
        };
        if cpu.run_queue.is_empty() {
            self.queue.add(self.now.max(cpu.busy_until), SimulatedEvent::Slice);
        }
        if !cpu.run_queue.contains(&host) {
            cpu.run_queue.push_back(host);
        }
        cpu.waiting.entry(host).or_default().push_back(event);
    }

    /// Handles all waiting events at once, and returns their number. From now on, events take no CPU time.
    pub(crate) fn stop_sharing_cpu(&mut self) -> usize {
        let cpu = self.cpu.take().unwrap_or_default();
        let backlog = cpu.waiting.values().map(VecDeque::len).sum();
        cpu.waiting.into_values().flatten().for_each(|event| self.handle_event(event));
        backlog
    }

    /// Runs the first host of the run queue, until it has no more events or its slice is used up.
    pub(crate) fn run_slice(&mut self) {
        while let Some(event) = self.cpu.as_mut().and_then(SharedCpu::next_in_slice) {
            self.handle_event(event);
        }
        let Some(cpu) = &mut self.cpu else { return };
        let unfinished = cpu.run_queue.pop_front().filter(|host| !cpu.waiting[host].is_empty());
        cpu.run_queue.extend(unfinished);
        // Several cores are modelled as one faster core.
        cpu.busy_until = self.now + std::mem::take(&mut cpu.used) * HOSTS_PER_CORE / self.settings.hosts;
        if !cpu.run_queue.is_empty() {
            self.queue.add(cpu.busy_until, SimulatedEvent::Slice);
        }
    }
}
