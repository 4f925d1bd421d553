//! Formats a change for the terminal.

use api::printable::fitted;
use history::changes::{Change, ChangeKind};

use crate::client::host_responses::{TEXT_COLUMNS_MAX, end_name, name, port_name};

/// The kind of a change, its subject and its detail, for a terminal.
pub(super) fn described(change: &Change) -> [String; 3] {
    let kind = kind_name(change.kind).to_owned();
    let detail = fitted(&change.detail, TEXT_COLUMNS_MAX);
    let Some(connection) = &change.connection else { return [kind, end_name(&change.subject), detail] };
    let mut text = format!("to {} {}", end_name(&connection.server), port_name(connection));
    if !connection.program.is_empty() {
        let verb = if connection.is_incoming() { "accepted" } else { "opened" };
        text += &format!(", {verb} by {}", name(&connection.program));
    }
    if !detail.is_empty() {
        text += &format!(" ({detail})");
    }
    [kind, end_name(&connection.client), text]
}

fn kind_name(kind: ChangeKind) -> &'static str {
    match kind {
        ChangeKind::ContainerCreated => "created",
        ChangeKind::ContainerReplaced => "replaced",
        ChangeKind::ContainerRestarted => "restarted",
        ChangeKind::ContainerStopped => "stopped",
        ChangeKind::ContainerGone => "removed",
        ChangeKind::ContainerOomKill => "out of memory",
        ChangeKind::ContainerUnhealthy => "unhealthy",
        ChangeKind::ContainerHealthy => "healthy",
        ChangeKind::ContainerUpdated => "updated",
        ChangeKind::ConfigurationEdited => "edited",
        ChangeKind::ObjectChanged => "kubernetes",
        ChangeKind::TrafficChanged => "traffic",
        ChangeKind::HostChanged => "host",
        ChangeKind::HostLost => "host lost",
        ChangeKind::HostBack => "host back",
        ChangeKind::ImageNew => "new image",
        ChangeKind::ImageGone => "image unused",
        ChangeKind::PortOpened => "port opened",
        ChangeKind::PortClosed => "port closed",
        ChangeKind::ConnectionNew => "new connection",
        ChangeKind::Other => "other",
    }
}
