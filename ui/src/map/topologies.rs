//! The list of topologies at `/api/topology`: their names, options and current sizes.

use api::map::{Choice, OptionGroup, TopologyEntry, TopologyStats};
use topology::ViewKind;
use topology::view::options::{ViewOptionGroup, ViewOptions};
use topology::view::{ViewDescriptor, ViewMembers, ViewStats};

/// All topologies, sorted by id. `stats` returns the size of each.
pub(crate) fn topologies(mut stats: impl FnMut(ViewKind) -> ViewStats) -> Vec<TopologyEntry> {
    below(None, &mut stats)
}

fn below(parent: Option<ViewKind>, stats: &mut impl FnMut(ViewKind) -> ViewStats) -> Vec<TopologyEntry> {
    let kinds = ViewKind::ALL.into_iter().filter(|kind| kind.descriptor().parent == parent);
    kinds.map(|kind| entry(kind, stats(kind), below(Some(kind), stats))).collect()
}

fn entry(kind: ViewKind, stats: ViewStats, sub_topologies: Vec<TopologyEntry>) -> TopologyEntry {
    let ViewDescriptor { id, name, members, rank, .. } = kind.descriptor();
    TopologyEntry {
        name,
        rank,
        hide_if_empty: members == ViewMembers::Processes || kind.has_collections(),
        url: format!("/api/topology/{id}"),
        options: ViewOptions::groups(kind).iter().map(option_group).collect(),
        sub_topologies,
        stats: TopologyStats {
            node_count: stats.nodes,
            nonpseudo_node_count: stats.nonpseudo_nodes,
            edge_count: stats.edges,
            filtered_nodes: stats.filtered,
        },
    }
}

fn option_group(group: &ViewOptionGroup) -> OptionGroup {
    let options = group.choices.iter().map(|(value, label)| Choice { value, label }).collect();
    OptionGroup { id: group.id, default_value: group.default, select_type: "", none_label: "", options }
}
