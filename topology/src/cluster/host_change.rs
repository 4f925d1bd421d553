//! Derives the claims, the index and the changed inputs of one host. It only reads, so several threads can work on different hosts.

use std::sync::Arc;

use super::HostEntry;
use super::claims::{AddressClaims, ClaimDifferences, HostIndex};
use super::resolve::{Input, InputId};
use crate::model::fact::{Flow, FlowKey, FlowOwner, Protocol};
use crate::model::graph::HostGraph;
use crate::model::id::{ContainerId, ProcessId};

pub(super) struct HostChange {
    /// The new claims, if they were derived again.
    pub(super) claims: Option<Arc<AddressClaims>>,
    pub(super) index: HostIndex,
    /// The inputs that have changed.
    pub(super) inputs: Vec<InputId>,
    /// Further flows of this host that are outdated, including the removed ones.
    pub(super) flows: Vec<FlowKey>,
}

impl HostChange {
    /// `entry` has the new facts, but still the claims and the index of `old`.
    pub(super) fn of(old: &HostGraph, entry: &HostEntry) -> Self {
        let new = &*entry.graph;
        let flows = Vec::from_iter(new.flows.differences(&old.flows).filter(|versions| !have_same_edge(*versions)));
        let mut index = entry.index.clone();
        let mut inputs = Vec::new();
        let mut changed = |input: Input<'_>| inputs.push(input.of(&new.peer));
        index.update(old, new, &flows, &mut changed);
        changed(Input::Anything);
        new.names.changed_keys(&old.names).for_each(|address| changed(Input::Names(*address)));
        new.unix_listeners.changed_keys(&old.unix_listeners).for_each(|address| changed(Input::UnixListener(*address)));

        let keys = flows.iter().filter_map(|[old, new]| old.or(*new)).map(|flow| flow.key).collect();
        let mut change = Self { claims: None, index, inputs, flows: keys };
        new.processes.changed_keys(&old.processes).for_each(|id| change.add_process(old, *id));
        new.containers.changed_keys(&old.containers).for_each(|id| change.add_container(old, id));
        if entry.claims.are_outdated(old, new, &flows) {
            change.add_claims(old, entry);
        }
        change
    }

    fn add_process(&mut self, old: &HostGraph, id: ProcessId) {
        self.inputs.push(Input::Process(id.pid).of(&old.peer));
        self.flows.extend(old.flows.with_prefix(FlowOwner::Process(id), |key| key.owner).map(|flow| flow.key));
    }

    fn add_container(&mut self, old: &HostGraph, id: &ContainerId) {
        self.inputs.push(Input::Container(id).of(&old.peer));
        for process in Vec::from_iter(self.index.processes_in(id)) {
            self.add_process(old, process);
        }
    }

    /// Derives the claims again, and adds what their differences affect.
    fn add_claims(&mut self, old: &HostGraph, entry: &HostEntry) {
        let new = &*entry.graph;
        let claims = self.claims.insert(Arc::new(AddressClaims::of(new)));
        let differences = ClaimDifferences::between(&entry.claims, claims).filter(|_| old.host == new.host);
        let Some(ClaimDifferences { addresses, ports, mut namespaces, containers }) = differences else {
            // Each flow of another host has found this one by one of its addresses.
            self.inputs =
                entry.claims.indexed_addresses().chain(claims.indexed_addresses()).map(InputId::address).collect();
            return self.flows.extend(old.flows.keys());
        };
        namespaces.extend(new.namespaces.changed_keys(&old.namespaces));
        // Each flow reads the claims of its own namespace and of its remote address, so these reads are not logged.
        let is_affected =
            |flow: &&Flow| namespaces.contains(&flow.netns) || addresses.contains(&flow.key.remote.to_canonical());
        self.flows.extend(new.flows.values().filter(is_affected).map(|flow| flow.key));

        let host = &new.peer;
        self.inputs.extend(addresses.into_iter().flat_map(|at| [InputId::address(at), Input::Address(at).of(host)]));
        self.inputs.extend(ports.into_iter().map(|(protocol, port)| Input::Published(protocol, port).of(host)));
        self.inputs.extend(namespaces.into_iter().map(|netns| Input::Namespace(netns).of(host)));
        containers.iter().for_each(|id| self.add_container(old, id));
    }
}

/// Most changes of a flow only say that its connections have opened or closed. This matters only for the edge of a UDP flow.
fn have_same_edge(versions: [Option<&Flow>; 2]) -> bool {
    let [Some(old), Some(new)] = versions else { return false };
    new.key.protocol != Protocol::Udp && *new == Flow { open: new.open, evidence: new.evidence, ..old.clone() }
}
