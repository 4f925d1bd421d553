//! The list of topologies at `/api/topology`: their names, options and current sizes.

use serde::Serialize;
use topology::ViewKind;
use topology::view::ViewStats;
use topology::view::options::{ViewOptionGroup, ViewOptions};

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

/// All topologies, sorted by name. `stats` returns the size of each.
pub(crate) fn topologies(mut stats: impl FnMut(ViewKind) -> ViewStats) -> Vec<TopologyEntry> {
    let mut views =
        |kinds: &[ViewKind]| kinds.iter().map(|kind| TopologyEntry::of(*kind, stats(*kind))).collect::<Vec<_>>();
    let [by_hostname_and_image, by_name] =
        [views(&[ViewKind::ContainersByHostname, ViewKind::ContainersByImage]), views(&[ViewKind::ProcessesByName])];
    let mut top = views(&[ViewKind::Containers, ViewKind::Hosts, ViewKind::Processes]);
    top[0].sub_topologies = by_hostname_and_image;
    top[2].sub_topologies = by_name;
    top
}

impl TopologyEntry {
    fn of(kind: ViewKind, stats: ViewStats) -> Self {
        let (name, rank) = match kind {
            ViewKind::Processes => ("Processes", 1),
            ViewKind::ProcessesByName => ("by name", 0),
            ViewKind::Containers => ("Containers", 2),
            ViewKind::ContainersByHostname => ("by DNS name", 0),
            ViewKind::ContainersByImage => ("by image", 0),
            ViewKind::Hosts => ("Hosts", 4),
        };
        Self {
            name,
            rank,
            hide_if_empty: matches!(kind, ViewKind::Processes | ViewKind::ProcessesByName),
            url: format!("/api/topology/{}", kind.id()),
            options: ViewOptions::groups(kind).iter().map(OptionGroup::of).collect(),
            sub_topologies: Vec::new(),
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
