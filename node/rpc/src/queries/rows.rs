//! The kinds of rows. The asking peer sets their host, converts their times, merges them and finds their nodes.

use std::cmp::Reverse;
use std::net::IpAddr;

use api::queries::RowNodes;
use history::relations::{
    Change, End, EndKind, MissingRelation, NodeFinder, OpenPort, RelationKey, Role, SeenRelation, UnusedContainer,
    merge_changes, merge_missing, merge_relations,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::ask::AskedHost;

/// A row in the response of a host.
pub trait Row: Serialize + DeserializeOwned + Send + Sync {
    /// Converts the times to our clock, and gives the row's own end the name that `host` has now. So a host cannot speak for another
    /// one, and a host that was renamed keeps its history.
    fn adopt(&mut self, host: &AskedHost);

    /// Orders the rows of all hosts, and joins those that two hosts report.
    fn merge(rows: Vec<Self>) -> Vec<Self>;

    /// The nodes of the map that the row is about.
    fn nodes(&self, finder: &NodeFinder) -> RowNodes;

    /// The memory that the rows use together, if they have any.
    fn memory_bytes(_rows: &[Self]) -> Option<u64> {
        None
    }
}

impl Row for SeenRelation {
    fn adopt(&mut self, host: &AskedHost) {
        (self.first_seen, self.last_seen) = (host.clock.ours(self.first_seen), host.clock.ours(self.last_seen));
        let RelationKey { client, server, .. } = &mut self.key;
        let (own, other) = if self.is_from_server { (server, client) } else { (client, server) };
        if other.host == own.host {
            move_to(other, host);
        }
        move_to(own, host);
    }

    fn merge(rows: Vec<Self>) -> Vec<Self> {
        merge_relations(rows)
    }

    fn nodes(&self, finder: &NodeFinder) -> RowNodes {
        RowNodes {
            subject: Vec::new(),
            client: node_ids(finder, &self.key.client, Role::Client, &self.addresses),
            server: node_ids(finder, &self.key.server, Role::Server, &self.addresses),
        }
    }
}

impl Row for Change {
    fn adopt(&mut self, host: &AskedHost) {
        self.at = host.clock.ours(self.at);
        if self.kind.is_about_other_host() {
            self.subject = End::of_host(&self.subject.name);
            self.detail = format!("{}, seen from {}", self.detail, host.name);
        } else {
            move_to(&mut self.subject, host);
        }
        self.relation.iter_mut().for_each(|relation| relation.adopt(host));
    }

    fn merge(rows: Vec<Self>) -> Vec<Self> {
        merge_changes(rows)
    }

    fn nodes(&self, finder: &NodeFinder) -> RowNodes {
        let of_relation = self.relation.as_ref().map(|relation| relation.nodes(finder));
        RowNodes { subject: subject(finder, &self.subject), ..of_relation.unwrap_or_default() }
    }
}

impl Row for MissingRelation {
    fn adopt(&mut self, host: &AskedHost) {
        self.relation.adopt(host);
    }

    fn merge(rows: Vec<Self>) -> Vec<Self> {
        merge_missing(rows)
    }

    fn nodes(&self, finder: &NodeFinder) -> RowNodes {
        self.relation.nodes(finder)
    }
}

impl Row for OpenPort {
    fn adopt(&mut self, host: &AskedHost) {
        self.users.iter_mut().for_each(|user| user.last_seen = host.clock.ours(user.last_seen));
        move_to(&mut self.owner, host);
    }

    /// The ports that most clients can reach come first.
    fn merge(mut rows: Vec<Self>) -> Vec<Self> {
        rows.sort_by_key(|port| Reverse(port.reachable));
        rows
    }

    fn nodes(&self, finder: &NodeFinder) -> RowNodes {
        RowNodes { subject: subject(finder, &self.owner), ..RowNodes::default() }
    }
}

impl Row for UnusedContainer {
    fn adopt(&mut self, host: &AskedHost) {
        self.last_used = self.last_used.map(|at| host.clock.ours(at));
        self.last_outgoing = self.last_outgoing.map(|at| host.clock.ours(at));
        move_to(&mut self.subject, host);
    }

    /// The largest container comes first.
    fn merge(mut rows: Vec<Self>) -> Vec<Self> {
        rows.sort_by_key(|container| Reverse(container.memory_bytes));
        rows
    }

    fn nodes(&self, finder: &NodeFinder) -> RowNodes {
        RowNodes { subject: subject(finder, &self.subject), ..RowNodes::default() }
    }

    fn memory_bytes(rows: &[Self]) -> Option<u64> {
        Some(rows.iter().filter_map(|container| container.memory_bytes).fold(0, u64::saturating_add))
    }
}

fn move_to(end: &mut End, host: &AskedHost) {
    end.host.clone_from(&host.name);
    if end.kind == EndKind::Host {
        end.name.clone_from(&host.name);
    }
}

fn subject(finder: &NodeFinder, end: &End) -> Vec<String> {
    node_ids(finder, end, Role::Server, &[])
}

fn node_ids(finder: &NodeFinder, end: &End, role: Role, addresses: &[IpAddr]) -> Vec<String> {
    finder.nodes(end, role, addresses).iter().map(ToString::to_string).collect()
}
