//! Prepares the changes that a host has sent: sets their host, converts their times, and finds their nodes.

use std::net::IpAddr;

use api::queries::RowNodes;
use history::changes::{Change, End, EndKind, NewConnection, NodeFinder, Role};
use topology::changes::ChangeKind;

use super::ask::AskedHost;

/// Converts the times to our clock, and gives the change's own end the name that `host` has now. So a host cannot speak for another
/// one, and a host that was renamed keeps its history.
pub fn adopt_change(change: &mut Change, host: &AskedHost) {
    change.at = host.clock.ours(change.at);
    if change.kind.is_about_other_host() {
        change.subject = End::of_host(&change.subject.name);
        change.detail = format!("{}, seen from {}", change.detail, host.name);
    } else if change.kind == ChangeKind::ObjectChanged {
        // The watcher speaks for its whole cluster.
        change.subject = End::of_object(&change.subject.to_string());
    } else {
        move_to(&mut change.subject, host);
    }
    if let Some(connection) = &mut change.connection {
        adopt_connection(connection, host);
    }
}

/// The nodes of the map that a change is about.
#[must_use]
pub fn nodes_of_change(change: &Change, finder: &NodeFinder) -> RowNodes {
    let subject = node_ids(finder, &change.subject, Role::Server, None);
    let Some(connection) = &change.connection else {
        return RowNodes { subject, ..RowNodes::default() };
    };
    RowNodes {
        subject,
        client: node_ids(finder, &connection.client, Role::Client, connection.address),
        server: node_ids(finder, &connection.server, Role::Server, connection.address),
    }
}

fn adopt_connection(connection: &mut NewConnection, host: &AskedHost) {
    let (own, other) = if connection.is_incoming() {
        (&mut connection.server, &mut connection.client)
    } else {
        (&mut connection.client, &mut connection.server)
    };
    if other.kind != EndKind::Outside && other.host == own.host {
        move_to(other, host);
    }
    move_to(own, host);
}

fn move_to(end: &mut End, host: &AskedHost) {
    end.host.clone_from(&host.name);
    if end.kind == EndKind::Host {
        end.name.clone_from(&host.name);
    }
}

fn node_ids(finder: &NodeFinder, end: &End, role: Role, address: Option<IpAddr>) -> Vec<String> {
    finder.nodes(end, role, address).iter().map(ToString::to_string).collect()
}
