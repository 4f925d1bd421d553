//! Finds the flows that a change can affect, on all hosts.
//!
//! The resolution of a flow logs each [`Input`] that does not follow from the flow itself. When an input changes, the flows that have
//! read it are resolved again. Build systems and `salsa` work in the same way. A property test checks that the result equals a
//! resolution from scratch (`tests/it/reuse.rs`).

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, Hash};
use std::net::IpAddr;
use std::sync::LazyLock;

use foldhash::quality::RandomState;
use slab::Slab;
use smallvec::SmallVec;

use crate::cluster::claims::NamespacePort;
use crate::model::fact::{FlowKey, Protocol};
use crate::model::id::{ContainerId, HostId, Netns};

/// After this number of inputs, a flow reads only whole hosts. Otherwise a host could cause flows × flows dependencies.
/// The addresses that it looks up in the cluster are always logged.
const INPUTS_MAX: usize = 32;

/// The bits of an [`InputId`] that depend only on its host. They keep the inputs of a host together in memory.
const HOST_BITS: u32 = 0xfff0_0000;

/// A part of one host that can change on its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Input<'a> {
    /// All flows and their edges. This input changes whenever a flow of the host is outdated.
    AnyFlow,
    /// The fact of a flow. Only this flow reads it, so it leads to the [`Reader`].
    Flow(&'a FlowKey),
    /// The processes with this pid, and their containers.
    Process(u32),
    Container(&'a ContainerId),
    /// The listeners of a port, and the flows that end there.
    NamespacePort(NamespacePort),
    /// The incoming flows of all namespaces with this port.
    Port(Protocol, u16),
    /// Where a published port leads.
    Published(Protocol, u16),
    /// Whether the host has this address, and where it leads.
    Address(IpAddr),
    /// The owner of a network namespace.
    Namespace(Netns),
    /// The DNS names of an address.
    Names(IpAddr),
    /// The Unix socket with this address.
    UnixListener(IpAddr),
    /// Any fact of the host. It stands for the further inputs of a flow that has read too many.
    Anything,
}

impl Input<'_> {
    pub(crate) fn of(self, host: &HostId) -> InputId {
        InputId(hash(host) & HOST_BITS | hash(self) & !HOST_BITS)
    }
}

/// The hash of an input. If two inputs have the same hash, a flow is resolved without need, which changes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct InputId(u32);

impl InputId {
    /// The hosts that have an address, and their claims.
    pub(crate) fn address(address: IpAddr) -> Self {
        Self(hash(address))
    }
}

/// The seed is random, so that a host cannot choose facts with equal hashes.
fn hash(value: impl Hash) -> u32 {
    static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::default);
    u32::try_from(HASHER.hash_one(value) >> 32).expect("the upper half has 32 bits")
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
    /// Each input with the positions of its readers.
    reads: BTreeSet<(InputId, u32)>,
    outdated: BTreeMap<HostId, Vec<FlowKey>>,
}

impl Dependencies {
    /// Outdates the flows that have read one of these inputs.
    pub(crate) fn changed(&mut self, inputs: BTreeSet<InputId>) {
        for at in BTreeSet::from_iter(inputs.into_iter().flat_map(|input| readers_of(&self.reads, input))) {
            let Reader { host, flow, .. } = &self.readers[at];
            self.outdated.entry(host.clone()).or_default().push(*flow);
        }
    }

    /// Outdates flows of a host. They can have been removed.
    pub(crate) fn outdate(&mut self, host: &HostId, flows: impl IntoIterator<Item = FlowKey>) {
        let mut flows = flows.into_iter().peekable();
        if flows.peek().is_some() {
            self.outdated.entry(host.clone()).or_default().extend(flows);
        }
    }

    /// The next host with outdated flows, in the order of their keys. The caller must pass each of them to [`Self::set_inputs`].
    pub(crate) fn pop_outdated(&mut self) -> Option<(HostId, Vec<FlowKey>)> {
        let (host, mut flows) = self.outdated.pop_first()?;
        let readers = readers_of(&self.reads, Input::AnyFlow.of(&host)).map(|at| &self.readers[at]);
        flows.extend(readers.filter(|reader| reader.host == host).map(|reader| reader.flow));
        flows.sort();
        flows.dedup();
        Some((host, flows))
    }

    /// Replaces the inputs of a flow. A removed flow has none.
    pub(crate) fn set_inputs(&mut self, host: &HostId, flow: FlowKey, inputs: Inputs) {
        let Self { readers, reads, .. } = self;
        let fact = Input::Flow(&flow).of(host);
        let known = readers_of(reads, fact).find(|at| readers[*at].flow == flow && readers[*at].host == *host);
        let at = known.unwrap_or_else(|| {
            // Doubling would waste too much memory.
            readers.reserve_exact(if readers.len() == readers.capacity() { readers.len() / 8 + 64 } else { 0 });
            readers.insert(Reader { host: host.clone(), flow, inputs: Inputs::new() })
        });
        let position = u32::try_from(at).expect("fewer than 2³² flows");
        let old = std::mem::replace(&mut readers[at].inputs, inputs);
        let new = &readers[at].inputs;
        old.iter()
            .filter(|input| new.binary_search(input).is_err())
            .for_each(|input| _ = reads.remove(&(*input, position)));
        reads.extend(new.iter().filter(|input| old.binary_search(input).is_err()).map(|input| (*input, position)));
        if new.is_empty() {
            reads.remove(&(fact, position));
            readers.remove(at);
        } else if *new != old {
            // Not only for a new flow: a removed input can have had the same hash.
            reads.insert((fact, position));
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
        assert!(dependencies.reads.len() <= INPUTS_MAX + 2);
        dependencies.changed([Input::Anything.of(&host)].into());
        assert_eq!(dependencies.pop_outdated().map(|(_, flows)| flows), Some([flow].into()));
        dependencies.forget(&host, [flow].into_iter());
        assert_eq!((dependencies.reads.len(), dependencies.readers.len()), (0, 0));
    }
}
