//! Finds the flows that a change can affect, on all hosts.
//!
//! The resolution of a flow logs each [`Input`] that it reads. When an input changes, the flows that have read it are outdated, and only
//! these are resolved again. Build systems and `salsa` work in the same way. A property test checks that the result equals a
//! resolution from scratch (`tests/it/reuse.rs`).

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, Hash};
use std::net::IpAddr;

use foldhash::fast::RandomState;
use foldhash::quality::FixedState;
use hashbrown::HashTable;
use slab::Slab;
use smallvec::SmallVec;

use crate::cluster::claims::NamespacePort;
use crate::model::fact::{FlowKey, Protocol};
use crate::model::id::{ContainerId, HostId};

/// After this number of inputs, a flow reads only whole hosts. Otherwise a host could cause flows × flows dependencies.
const INPUTS_MAX: usize = 32;

/// A part of one host that can change on its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Input<'a> {
    /// All flows and their edges. This input changes whenever a flow of the host is outdated.
    AnyFlow,
    /// The processes with this pid, and their containers.
    Process(u32),
    Container(&'a ContainerId),
    /// The listeners of a port, and the flows that end there.
    NamespacePort(NamespacePort),
    /// The incoming flows of all namespaces with this port.
    Port(Protocol, u16),
    /// The DNS names of an address.
    Names(IpAddr),
    /// The Unix socket with this address.
    UnixListener(IpAddr),
    /// Any fact of the host. It stands for the further inputs of a flow that has read too many.
    Anything,
}

impl Input<'_> {
    pub(crate) fn of(self, host: &HostId) -> InputId {
        InputId::hash((host, self))
    }
}

/// The hash of an input. If two inputs have the same hash, a flow is resolved without need, which changes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct InputId(u32);

impl InputId {
    /// The hosts that have an address, and their claims.
    pub(crate) fn address(address: IpAddr) -> Self {
        Self::hash(address)
    }

    fn hash(input: impl Hash) -> Self {
        Self(u32::try_from(FixedState::default().hash_one(input) >> 32).expect("the upper half has 32 bits"))
    }
}

/// The inputs of one flow, sorted and without duplicates.
pub(crate) type Inputs = SmallVec<[InputId; 4]>;

/// Collects the inputs of one flow.
#[derive(Default)]
pub(crate) struct InputLog(RefCell<Vec<InputId>>);

impl InputLog {
    pub(crate) fn add(&self, input: InputId) {
        let mut inputs = self.0.borrow_mut();
        if let Err(at) = inputs.binary_search(&input) {
            inputs.insert(at, input);
        }
    }

    pub(crate) fn add_of_host(&self, host: &HostId, input: Input<'_>) {
        let is_full = self.0.borrow().len() >= INPUTS_MAX;
        self.add(if is_full { Input::Anything } else { input }.of(host));
    }

    /// The inputs since the last call.
    pub(super) fn take(&self) -> Inputs {
        self.0.borrow_mut().drain(..).collect()
    }
}

/// The flows of a host that must be resolved again.
#[derive(Debug, Default)]
pub(crate) struct OutdatedFlows {
    /// Whether all current flows are outdated too.
    pub(super) all: bool,
    /// They include flows that were removed.
    pub(super) keys: BTreeSet<FlowKey>,
}

#[derive(Debug)]
struct Reader {
    host: HostId,
    flow: FlowKey,
    inputs: Inputs,
}

/// The inputs of all flows of the cluster. A removed flow leaves nothing behind.
#[derive(Debug, Default)]
pub(crate) struct Dependencies {
    readers: Slab<Reader>,
    /// The positions in `readers`, by the hash of host and flow.
    positions: HashTable<u32>,
    hasher: RandomState,
    /// Each input with the positions of its readers.
    reads: BTreeSet<(InputId, u32)>,
    outdated: BTreeMap<HostId, OutdatedFlows>,
}

impl Dependencies {
    /// Outdates the flows that have read an input.
    pub(crate) fn changed(&mut self, input: InputId) {
        for at in readers_of(&self.reads, input) {
            let Reader { host, flow, .. } = &self.readers[at];
            let outdated = match self.outdated.get_mut(host) {
                Some(outdated) => outdated,
                None => self.outdated.entry(host.clone()).or_default(),
            };
            if !outdated.all {
                outdated.keys.insert(*flow);
            }
        }
    }

    /// Outdates flows of a host that were added, changed or removed.
    pub(crate) fn outdate(&mut self, host: &HostId, flows: Vec<FlowKey>) {
        if !flows.is_empty() {
            self.outdated.entry(host.clone()).or_default().keys.extend(flows);
        }
    }

    /// Outdates the current flows of a host.
    pub(crate) fn outdate_all(&mut self, host: &HostId) {
        self.outdated.entry(host.clone()).or_default().all = true;
    }

    /// The next host with outdated flows. The caller must pass each of them to [`Self::set_inputs`].
    pub(crate) fn pop_outdated(&mut self) -> Option<(HostId, OutdatedFlows)> {
        let (host, mut flows) = self.outdated.pop_first()?;
        let readers = readers_of(&self.reads, Input::AnyFlow.of(&host)).map(|at| &self.readers[at]);
        flows.keys.extend(readers.filter(|reader| reader.host == host).map(|reader| reader.flow));
        Some((host, flows))
    }

    /// Replaces the inputs of a flow. A removed flow has none.
    pub(crate) fn set_inputs(&mut self, host: &HostId, flow: FlowKey, inputs: Inputs) {
        let Self { readers, positions, hasher, .. } = self;
        let key_at = |at: &u32| (&readers[*at as usize].host, readers[*at as usize].flow);
        let entry = positions.entry(
            hasher.hash_one((host, flow)),
            |at| key_at(at) == (host, flow),
            |at| hasher.hash_one(key_at(at)),
        );
        let entry = entry.or_insert_with(|| {
            // Doubling would waste too much memory.
            readers.reserve_exact(if readers.len() == readers.capacity() { readers.len() / 8 + 64 } else { 0 });
            let at = readers.insert(Reader { host: host.clone(), flow, inputs: Inputs::new() });
            u32::try_from(at).expect("fewer than 2³² flows")
        });
        let position = *entry.get();
        let old = &mut readers[position as usize].inputs;
        for input in old.iter().filter(|input| inputs.binary_search(input).is_err()) {
            self.reads.remove(&(*input, position));
        }
        self.reads
            .extend(inputs.iter().filter(|input| old.binary_search(input).is_err()).map(|input| (*input, position)));
        if inputs.is_empty() {
            readers.remove(entry.remove().0 as usize);
        } else {
            *old = inputs;
        }
    }

    /// Removes a host. `flows` must contain all its flows with inputs.
    pub(crate) fn forget(&mut self, host: &HostId, flows: impl Iterator<Item = FlowKey>) {
        flows.for_each(|flow| self.set_inputs(host, flow, Inputs::new()));
        self.outdated.remove(host);
    }
}

fn readers_of(reads: &BTreeSet<(InputId, u32)>, input: InputId) -> impl Iterator<Item = usize> {
    reads.range((input, 0)..).take_while(move |(other, _)| *other == input).map(|(_, at)| *at as usize)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::fact::{Direction, FlowOwner};
    use crate::model::id::Netns;

    #[test]
    fn a_flow_with_too_many_inputs_depends_on_the_whole_host_and_leaves_nothing_behind() {
        let host = HostId::new("a").expect("an id");
        let log = InputLog::default();
        let mut dependencies = Dependencies::default();
        let owner = FlowOwner::Netns(Netns(1));
        let remote = [10, 0, 0, 1].into();
        let flow = FlowKey { owner, direction: Direction::Outgoing, protocol: Protocol::Tcp, remote, port: 80 };
        (0..10_000).for_each(|pid| log.add_of_host(&host, Input::Process(pid)));
        dependencies.set_inputs(&host, flow, log.take());
        assert_eq!(dependencies.reads.len(), INPUTS_MAX + 1);
        dependencies.changed(Input::Anything.of(&host));
        assert_eq!(dependencies.pop_outdated().map(|(_, flows)| flows.keys), Some([flow].into()));
        dependencies.forget(&host, [flow].into_iter());
        assert_eq!((dependencies.reads.len(), dependencies.readers.len(), dependencies.positions.len()), (0, 0, 0));
    }
}
