//! Decides which differences between two clusters are changes of the map: nodes and edges that come or go, containers that change,
//! and hosts that fall silent or return.

use std::hash::BuildHasher as _;

use foldhash::HashMap;
use foldhash::quality::RandomState;
use topology::cluster::HostEntry;
use topology::cluster::resolve::{Edge, EdgeMap};
use topology::model::fact::Dialled;
use topology::model::graph::HostGraph;
use topology::view::{Projection, ViewMembers};
use topology::{FactKey, ViewKind};

/// The views of single things. A view of groups changes when the view of their members does.
const LEVELS: [ViewKind; 3] = [ViewKind::Hosts, ViewKind::Containers, ViewKind::Processes];

const ALL_LEVELS: u8 = 0b111;

/// The bit of a view in a set of levels.
pub(super) fn level(kind: ViewKind) -> u8 {
    match kind.members() {
        ViewMembers::Hosts => 0b001,
        ViewMembers::Containers => 0b010,
        ViewMembers::Processes => 0b100,
    }
}

/// How the map has changed from one cluster to the next.
#[derive(Clone, Copy, Default)]
pub(super) struct MapChange {
    /// Number of nodes and edges that have changed. An edge counts once, even if several views show it.
    pub(super) count: u32,
    /// The levels on which they have changed.
    pub(super) levels: u8,
    /// Whether a host has appeared, or has got its first facts of some kind.
    pub(super) fills_cluster: bool,
}

impl MapChange {
    fn note(&mut self, levels: u8) {
        self.count += u32::from(levels != 0);
        self.levels |= levels;
    }
}

/// Collects the differences of all hosts between two clusters.
#[derive(Default)]
pub(super) struct ChangeDetector {
    hasher: RandomState,
    /// For each edge of each level, by its hash: the number of flows that report it.
    reports: HashMap<u64, u32>,
    /// The reports that have ended. They are subtracted last, because another flow can replace them.
    ended: Vec<Vec<(u8, u64)>>,
    change: MapChange,
}

impl ChangeDetector {
    pub(super) fn add_host(&mut self, host: &HostEntry) {
        self.change.note(ALL_LEVELS);
        self.change.fills_cluster = true;
        self.compare_edges(&EdgeMap::default(), &host.edges);
    }

    pub(super) fn remove_host(&mut self, host: &HostEntry) {
        self.change.note(ALL_LEVELS);
        self.compare_edges(&host.edges, &EdgeMap::default());
    }

    /// `keys` are the facts that differ.
    pub(super) fn update_host(&mut self, old: &HostEntry, new: &HostEntry, keys: &[FactKey]) {
        if std::mem::discriminant(&old.life) != std::mem::discriminant(&new.life) {
            self.change.note(ALL_LEVELS);
        }
        keys.iter().for_each(|key| self.change.note(changed_levels(key, &old.graph, &new.graph)));
        self.change.fills_cluster |=
            known_kinds(&old.graph).iter().zip(known_kinds(&new.graph)).any(|(old, new)| new && !old);
        if !old.edges.is_shared_with(&new.edges) {
            self.compare_edges(&old.edges, &new.edges);
        }
    }

    /// The changes since the last call.
    pub(super) fn finish(&mut self) -> MapChange {
        for drawn in std::mem::take(&mut self.ended) {
            let mut levels = 0;
            for (level, hash) in drawn {
                let Some(reports) = self.reports.get_mut(&hash) else { continue };
                *reports -= 1;
                if *reports == 0 {
                    self.reports.remove(&hash);
                    levels |= level;
                }
            }
            self.change.note(levels);
        }
        std::mem::take(&mut self.change)
    }

    fn compare_edges(&mut self, old: &EdgeMap, new: &EdgeMap) {
        for edge in new.differences(old).filter_map(|[_, new]| new) {
            let mut levels = 0;
            for (level, hash) in self.drawn(edge) {
                let reports = self.reports.entry(hash).or_default();
                *reports += 1;
                levels |= if *reports == 1 { level } else { 0 };
            }
            self.change.note(levels);
        }
        for edge in new.differences(old).filter_map(|[old, _]| old) {
            self.ended.push(self.drawn(edge));
        }
    }

    /// The level and the hash of each edge that the views draw for a flow.
    fn drawn(&self, edge: &Edge) -> Vec<(u8, u64)> {
        let mut drawn = Vec::with_capacity(LEVELS.len());
        for kind in LEVELS {
            let ids = Projection::without_services(kind);
            let Some(client) = ids.client(&edge.client) else { continue };
            let servers = std::iter::once(&edge.server)
                .chain(&edge.servers)
                .filter_map(|server| ids.server(server, edge.flow.port, Dialled::Unknown));
            drawn.extend(servers.map(|server| (level(kind), self.hasher.hash_one((kind, &client, server)))));
        }
        drawn
    }
}

/// The levels on which a node changes because of a fact that differs.
fn changed_levels(key: &FactKey, old: &HostGraph, new: &HostGraph) -> u8 {
    match key {
        FactKey::Host if old.name() != new.name() => ALL_LEVELS,
        FactKey::Container(_) => level(ViewKind::Containers),
        FactKey::Process(id) if old.processes.contains_key(id) != new.processes.contains_key(id) => {
            level(ViewKind::Processes)
        }
        _ => 0,
    }
}

/// For the facts of each probe, whether the graph has any.
fn known_kinds(graph: &HostGraph) -> [bool; 5] {
    let HostGraph { host, containers, processes, listeners, flows, .. } = graph;
    [host.name.is_empty(), containers.is_empty(), processes.is_empty(), listeners.is_empty(), flows.values().len() == 0]
        .map(|is_empty| !is_empty)
}
