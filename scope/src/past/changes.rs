//! `scope changes`: lists what has changed on all hosts, or which destinations are new.

use std::process::ExitCode;

use anyhow::Result;
use api::printable::fitted;
use history::relations::{Change, ChangeKind};

use crate::args::{ChangesArgs, PastTime};
use crate::client::host_responses::{
    HistoryQuery, HostResponses, TEXT_COLUMNS_MAX, end_name, name, parameter, port_name,
};

/// Prints the response to the query that the flags choose.
pub(crate) fn changes(args: &ChangesArgs) -> Result<ExitCode> {
    let mut query = changes_since(args.since);
    query.path += &parameter("until", args.until);
    if args.new_outside {
        query.path += "&only=new-outside";
        let if_empty = "no destination outside the cluster is new in this period; --since sets the period";
        return HistoryQuery { if_empty, ..query }.print(&args.ask, lines);
    }
    query.print(&args.ask, lines)
}

/// The query for all changes since a time.
pub(crate) fn changes_since(since: PastTime) -> HistoryQuery {
    let if_empty = "nothing has changed in this period; --since sets the period";
    HistoryQuery { path: format!("/api/changes?since={since}"), since, if_empty }
}

fn lines(responses: &HostResponses) -> Vec<String> {
    responses.table(["AGO", "CHANGE", "WHAT", "DETAIL"], |change| {
        let [kind, what, detail] = described(change);
        [responses.age(change.at), kind, what, detail]
    })
}

/// The kind of a change, its subject and its detail, for a terminal.
pub(crate) fn described(change: &Change) -> [String; 3] {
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

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::client::host_responses::tests::{at, responses, service};

    fn new_outside(client: &str) -> Value {
        let server = json!({ "kind": "outside", "name": "example.com" });
        let connection =
            json!({ "client": service(client), "server": server, "protocol": "tcp", "port": 443, "program": "curl" });
        json!({ "at": at("11:55"), "kind": "connection-new", "subject": service(client), "connection": connection })
    }

    #[test]
    fn a_change_has_a_line_that_cannot_control_the_terminal() {
        let replaced =
            json!({ "at": at("11:58"), "kind": "container-replaced", "subject": service("db"), "detail": "a\n\u{1b}" });
        let want = [
            "AGO    CHANGE          WHAT          DETAIL",
            r"2 min  replaced        db1/shop/db   a\u000a\u001b",
            "5 min  new connection  db1/shop/web  to example.com 443/tcp, opened by curl",
        ];
        assert_eq!(lines(&responses(&json!([replaced, new_outside("web")]))), want);
    }
}
