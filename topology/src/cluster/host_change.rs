//! Derives the claims, the index and the changed inputs of one host. It only reads, so several threads can work on different hosts.

use std::sync::Arc;

use super::HostEntry;
use super::claims::{AddressClaims, HostIndex};
use super::resolve::{Input, InputId};
use crate::model::fact::FlowKey;
use crate::model::graph::HostGraph;

pub(super) struct HostChange {
    /// The new claims, if they or the setup of the host have changed. Then all its flows are outdated.
    pub(super) claims: Option<Arc<AddressClaims>>,
    pub(super) index: HostIndex,
    /// The inputs that have changed. Empty if there are new claims.
    pub(super) inputs: Vec<InputId>,
    /// The flows that were added, changed or removed. If there are new claims, only the removed ones.
    pub(super) flows: Vec<FlowKey>,
}

impl HostChange {
    /// `entry` has the new facts, but still the claims and the index of `old`.
    pub(super) fn of(old: &HostGraph, entry: &HostEntry) -> Self {
        let new = &*entry.graph;
        let mut index = entry.index.clone();
        let mut inputs = Vec::new();
        let mut changed = |input: Input<'_>| inputs.push(input.of(&new.peer));
        index.update(old, new, &mut changed);
        let has_same_setup = new.has_same_setup(old);
        let claims = (!has_same_setup || entry.claims.are_outdated(old, new)).then(|| AddressClaims::of(new));
        if let Some(claims) = claims.filter(|claims| !has_same_setup || *claims != *entry.claims) {
            let removed = new.flows.differences(&old.flows).filter_map(|[old, new]| old.filter(|_| new.is_none()));
            let flows = removed.map(|flow| flow.key).collect();
            return Self { claims: Some(Arc::new(claims)), index, inputs: Vec::new(), flows };
        }
        changed(Input::Anything);
        for id in new.containers.changed_keys(&old.containers) {
            changed(Input::Container(id));
            index.processes_in(id).for_each(|id| changed(Input::Process(id.pid)));
        }
        new.processes.changed_keys(&old.processes).for_each(|id| changed(Input::Process(id.pid)));
        new.names.changed_keys(&old.names).for_each(|address| changed(Input::Names(*address)));
        new.unix_listeners.changed_keys(&old.unix_listeners).for_each(|address| changed(Input::UnixListener(*address)));
        inputs.sort_unstable();
        inputs.dedup();
        Self { claims: None, index, inputs, flows: new.flows.changed_keys(&old.flows).copied().collect() }
    }
}
