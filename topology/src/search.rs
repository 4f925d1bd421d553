//! The search language of the page, of the API (`?q=`) and of the command line.
//!
//! ```text
//! nginx                 a text in a name, an image, a host, a command, a label, …
//! "nginx"               the same as a whole word. Finds neither `nginx2` nor `nginx-proxy`
//! image:nginx           a text in one field
//! port:443   new:10m    a number: ports are equal, ages at most this long, all others at least this large
//! cpu > 50%             a comparison with <, >, <= or >=
//! talks-to:redis        nodes with a connection to a node that the search `redis` finds
//! web db1   web and db1 both
//! web or api            at least one of them. `and` binds more tightly
//! -web   not web        all others
//! (web or api) host:a   parentheses form groups
//! ```
//!
//! A word before a `:` is a field only if [`completions`] lists it. So `nginx:1.27` and `10.0.0.1:80` are texts.
//!
//! A field can have several values, such as the labels of a container. One of them must match. A group, such as all
//! containers of one image, has the values of all its members.
//!
//! A search is parsed into a tree. Each leaf of the tree selects nodes of the view, and the inner vertices combine these
//! sets.

mod alert;
mod completion;
mod evaluation;
mod fields;
mod missing_metrics;
mod parser;
mod text;
mod units;
mod values;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Serialize;
use utoipa::ToSchema;

use crate::cluster::Cluster;
use crate::model::id::Timestamp;
use crate::view::node::{Node, NodeId};
use crate::view::{View, ViewKind};
pub use alert::{AlertMatch, AlertRule, AlertSearch};
pub use completion::{FieldCompletion, completions};
use evaluation::SearchedView;
pub use missing_metrics::MissingMetrics;
use parser::Term;

/// A search that can be applied to any view.
#[derive(Clone, Debug)]
pub struct Search(Term);

/// An error in the text of a search.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the search has an error at character {position}: {problem}")]
pub struct SearchError {
    /// Number of the character with the error, from 1. If the text ends too early, this is the character after its end.
    pub position: usize,
    /// Description of the error, with a correct example.
    pub problem: String,
}

/// The nodes of a view that match a search.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, ToSchema)]
pub struct SearchResult {
    /// The matching nodes. The values of each node are the reasons why it matches, for example `image: nginx:1.27`. A
    /// node that matches because it lacks something has no reason.
    pub matches: BTreeMap<NodeId, Vec<String>>,
    /// Number of nodes of the view that do not match.
    pub hidden: usize,
    /// Set if the search compares metrics, and some of them are missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub incomplete: Option<MissingMetrics>,
    /// Whether the search can be an alert that covers the nodes of this view. In the view of containers, one about hosts counts too.
    #[serde(rename = "isCondition", skip_serializing_if = "std::ops::Not::not")]
    pub is_condition: bool,
}

impl Search {
    /// Parses a search. All nodes match an empty text.
    ///
    /// # Errors
    /// [`SearchError`] if the text is incomplete, too long, or has a value that its field cannot have.
    pub fn parse(text: &str) -> Result<Self, SearchError> {
        parser::parse(text).map(Self)
    }

    /// The matching nodes of a view at `now`. `view` must show `cluster`.
    #[must_use]
    pub fn find(&self, view: &View, cluster: &Cluster, now: Timestamp) -> SearchResult {
        let searched = SearchedView::new(view, cluster, now);
        let matches: BTreeMap<NodeId, Vec<String>> =
            searched.find(&self.0).into_iter().map(|(id, reasons)| (id.clone(), reasons)).collect();
        let incomplete = MissingMetrics::of(&self.0, view.kind(), cluster);
        // `disk > 85%` finds no container, and whoever types it there means the hosts.
        let means_hosts = view.kind() == ViewKind::Containers && matches.is_empty();
        let is_condition =
            alert::covers(&self.0, view.kind()) || (means_hosts && alert::covers(&self.0, ViewKind::Hosts));
        SearchResult { hidden: view.nodes().count() - matches.len(), matches, incomplete, is_condition }
    }

    /// Whether the result in a view depends on metrics that the summaries of the hosts do not contain.
    #[must_use]
    pub fn needs_metrics(&self, kind: ViewKind) -> bool {
        !missing_metrics::metric_terms(&self.0, kind).is_empty()
    }
}

impl SearchResult {
    /// The matching nodes with the edges between them, sorted by id.
    #[must_use]
    pub fn nodes(&self, view: &View) -> Vec<Arc<Node>> {
        let nodes = self.matches.keys().filter_map(|id| view.node(id));
        let with_shown_edges = |node: &Arc<Node>| {
            let mut node = Node::clone(node);
            node.adjacency.retain(|server| self.matches.contains_key(server));
            Arc::new(node)
        };
        nodes.map(with_shown_edges).collect()
    }
}
