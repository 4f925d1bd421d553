//! The views of the map. The messages of live views are in the crate `ui`, which writes them piece by piece.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use topology::NodeId;
use topology::describe::detail::{Detail, EdgeMetrics};
use topology::describe::summary::Summary;
use utoipa::ToSchema;

/// A view, with its options and its size.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct TopologyEntry {
    /// Its name for people.
    pub name: &'static str,
    /// Its position in the navigation.
    pub rank: u8,
    /// Whether the navigation omits it if it has no nodes.
    pub hide_if_empty: bool,
    /// The path of its nodes. The last part is its ID.
    pub url: String,
    /// Its filters.
    pub options: Vec<OptionGroup>,
    /// The views that group its nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(no_recursion)]
    pub sub_topologies: Vec<TopologyEntry>,
    /// Its size, for the options in the query.
    pub stats: TopologyStats,
}

/// A filter of a view.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct OptionGroup {
    /// The name of its parameter.
    pub id: &'static str,
    /// Its value if a query has only other parameters.
    pub default_value: &'static str,
    /// Always empty. In Weave Scope, `union` allows several values.
    pub select_type: &'static str,
    /// Always empty.
    pub none_label: &'static str,
    /// Its values.
    pub options: Vec<Choice>,
}

/// A value of a filter.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Choice {
    /// The value of the parameter.
    pub value: &'static str,
    /// Its name for people.
    pub label: &'static str,
}

/// The size of a view.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct TopologyStats {
    /// All nodes.
    pub node_count: usize,
    /// The nodes without pseudo nodes.
    pub nonpseudo_node_count: usize,
    /// All edges.
    pub edge_count: usize,
    /// The nodes that the options or the search leave out.
    pub filtered_nodes: usize,
}

/// The edges of a view.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(bound(deserialize = "'de: 'static"))]
pub struct Edges {
    /// Ordered by source and target.
    pub edges: Vec<EdgeMetrics>,
    /// With a search: the number of the other edges.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hidden: Option<usize>,
    /// Why the search may have missed nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incomplete: Option<String>,
}

/// All details of a node.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(bound(deserialize = "'de: 'static"))]
pub struct NodeDetails {
    /// The node.
    pub node: Detail,
}

/// The live hosts of which the peer has only a summary of the metrics.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Screen {
    /// Their number.
    pub summary_hosts: usize,
    /// The age of the oldest summary.
    pub summary_age_seconds: u64,
}

// The server uses another `N`, which creates each summary when it is serialized.
/// The nodes of a view.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(bound = "")]
pub struct Nodes<N = BTreeMap<NodeId, Summary>> {
    /// The nodes by their IDs.
    #[schema(value_type = BTreeMap<String, Summary>)]
    pub nodes: N,
    /// With a search: the number of the other nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hidden: Option<usize>,
    /// Why the search may have missed nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incomplete: Option<String>,
}

/// The response of `/api/problems`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Problems {
    /// The worst one is first.
    pub problems: Vec<topology::problem::Problem>,
    /// The silences that last or are planned, also those without a problem.
    #[serde(default)]
    pub silences: Vec<topology::problem::Silence>,
    /// What scope should see but does not, one sentence each. All is well only if this is empty too.
    #[serde(default)]
    pub unknowns: Vec<String>,
    /// The new errors that go on in the logs, one for each workload, the newest first. They cause no notification, but all is well only
    /// if there are none.
    #[serde(default, rename = "newErrors")]
    pub new_errors: Vec<topology::problem::Difference>,
    /// The start of this peer. It does not know the problems of times at which it did not run. Only with the parameter `since`.
    #[serde(default, rename = "watchedSince", skip_serializing_if = "Option::is_none")]
    pub watched_since: Option<String>,
    /// A sentence with advice, if nobody would report the death of a host.
    #[serde(default, rename = "notifyAdvice", skip_serializing_if = "Option::is_none")]
    pub notify_advice: Option<String>,
}

/// The response to a request that writes a shared setting.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct NewSetting {
    /// Whether it covers all hosts. Otherwise it covers only the host that has responded.
    pub is_for_all_hosts: bool,
}
