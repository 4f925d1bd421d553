//! Puts the silent hosts of a roster on a map, also those of which the mesh has no facts.

use std::collections::BTreeSet;

use topology::HostId;
use topology::cluster::ClusterWriter;
use topology::model::fact::{Fact, ProbeStatus};
use topology::model::graph::FactChange;

use super::Roster;

/// The hosts of one map whose facts come from the roster.
#[derive(Debug, Default)]
pub(crate) struct Overlay {
    shown: BTreeSet<HostId>,
}

impl Overlay {
    /// Gives the silent hosts their liveness, and their last facts if the map lacks them. Returns whether the map has changed.
    pub(crate) fn apply(&mut self, roster: &Roster, map: &mut ClusterWriter) -> bool {
        let mut has_changed = false;
        for host in self.shown.extract_if(.., |host| roster.life(host).is_none()) {
            map.forget(&host);
            has_changed = true;
        }
        for (host, record) in roster.silent() {
            let lacks_facts = map.host(host).is_none_or(|entry| entry.graph.host.name.is_empty());
            if lacks_facts && self.shown.insert(host.clone()) {
                // If the host returns, these facts say nothing about its present state.
                let status = Fact::Status(ProbeStatus { is_starting: true, ..ProbeStatus::default() });
                let facts = record.facts.decoded().chain([Fact::Expected(record.expected), status]);
                map.apply(host, facts.map(FactChange::put));
                has_changed = true;
            }
            has_changed |= map.host(host).is_some_and(|entry| entry.life != record.life());
            map.set_life(host, record.life());
        }
        has_changed
    }

    /// Call this when the map drops a host.
    pub(crate) fn release(&mut self, host: &HostId) {
        self.shown.remove(host);
    }

    pub(crate) fn has(&self, host: &HostId) -> bool {
        self.shown.contains(host)
    }

    pub(crate) fn hosts(&self) -> impl Iterator<Item = &HostId> {
        self.shown.iter()
    }
}
