//! The list of topologies at `/api/topology`: their names, options and current sizes.

use serde::Serialize;
use topology::ViewKind;
use topology::view::options::{ViewOptionGroup, ViewOptions};
use topology::view::{ViewDescriptor, ViewMembers, ViewStats};

/// One topology of the list.
#[derive(Debug, Serialize)]
pub(crate) struct TopologyEntry {
    name: &'static str,
    rank: u8,
    hide_if_empty: bool,
    url: String,
    options: Vec<OptionGroup>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    sub_topologies: Vec<TopologyEntry>,
    stats: TopologyStats,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct OptionGroup {
    id: &'static str,
    default_value: &'static str,
    /// `union` if several values can be chosen at once. No option allows that, so this field is always empty.
    select_type: &'static str,
    none_label: &'static str,
    options: Vec<Choice>,
}

#[derive(Debug, Serialize)]
struct Choice {
    value: &'static str,
    label: &'static str,
}

#[derive(Debug, Serialize)]
struct TopologyStats {
    node_count: usize,
    nonpseudo_node_count: usize,
    edge_count: usize,
    filtered_nodes: usize,
}

/// All topologies, sorted by id. `stats` returns the size of each.
pub(crate) fn topologies(mut stats: impl FnMut(ViewKind) -> ViewStats) -> Vec<TopologyEntry> {
    below(None, &mut stats)
}

fn below(parent: Option<ViewKind>, stats: &mut impl FnMut(ViewKind) -> ViewStats) -> Vec<TopologyEntry> {
    let kinds = ViewKind::ALL.into_iter().filter(|kind| kind.descriptor().parent == parent);
    kinds.map(|kind| TopologyEntry::of(kind, stats(kind), below(Some(kind), stats))).collect()
}

impl TopologyEntry {
    fn of(kind: ViewKind, stats: ViewStats, sub_topologies: Vec<Self>) -> Self {
        let ViewDescriptor { id, name, members, rank, .. } = kind.descriptor();
        Self {
            name,
            rank,
            hide_if_empty: members == ViewMembers::Processes,
            url: format!("/api/topology/{id}"),
            options: ViewOptions::groups(kind).iter().map(OptionGroup::of).collect(),
            sub_topologies,
            stats: TopologyStats {
                node_count: stats.nodes,
                nonpseudo_node_count: stats.nonpseudo_nodes,
                edge_count: stats.edges,
                filtered_nodes: stats.filtered,
            },
        }
    }
}

impl OptionGroup {
    fn of(group: &ViewOptionGroup) -> Self {
        let options = group.choices.iter().map(|(value, label)| Choice { value, label }).collect();
        Self { id: group.id, default_value: group.default, select_type: "", none_label: "", options }
    }
}
