//! `scope changes`: lists what has changed on all hosts, or which destinations are new.

use std::process::ExitCode;

use anyhow::Result;
use api::printable::fitted;
use history::relations::{Change, ChangeKind, SeenRelation};

use crate::args::{ChangesArgs, PastTime};
use crate::client::host_responses::{
    HistoryQuery, HostResponses, TEXT_COLUMNS_MAX, end_name, name, parameter, port_name,
};
use crate::output::table::aligned;

/// Prints the response to the query that the flags choose.
pub(crate) fn changes(args: &ChangesArgs) -> Result<ExitCode> {
    let mut query = changes_since(args.since);
    query.path += &parameter("until", args.until);
    if args.new_outside {
        query.path += "&only=new-outside";
        let if_empty = "no destination outside the cluster is new in this period; --since sets the period";
        return HistoryQuery { if_empty, ..query }.print(&args.ask, outside_lines);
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
    let Some(SeenRelation { key, programs, is_from_server, .. }) = &change.relation else {
        return [kind, end_name(&change.subject), detail];
    };
    let role = if *is_from_server { "accepted by" } else { "opened by" };
    let by = if programs.is_empty() { String::new() } else { format!(", {role} {}", name(&programs.join(", "))) };
    let detail = if detail.is_empty() { detail } else { format!(" ({detail})") };
    [kind, end_name(&key.client), format!("to {} {}{by}{detail}", end_name(&key.server), port_name(key))]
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
        ChangeKind::RelationNew => "new connection",
        ChangeKind::Other => "other",
    }
}

/// The new destinations, grouped by their client. The note says if a row stands for further destinations.
fn outside_lines(responses: &HostResponses) -> Vec<String> {
    let row = |change: &Change| {
        let seen = change.relation.as_ref()?;
        Some([
            end_name(&seen.key.client),
            name(&seen.programs.join(", ")),
            end_name(&seen.key.server),
            port_name(&seen.key),
            seen.addresses.first().map(ToString::to_string).unwrap_or_default(),
            responses.age(seen.first_seen),
            seen.connections.to_string(),
            fitted(&change.detail, TEXT_COLUMNS_MAX),
        ])
    };
    let mut rows: Vec<_> = responses.rows.iter().filter_map(row).collect();
    rows.sort_by(|[one, ..], [other, ..]| one.cmp(other));
    let header = ["CLIENT", "PROGRAM", "DESTINATION", "PORT", "ADDRESS", "NEW FOR", "CONNECTIONS", ""];
    rows.insert(0, header.map(str::to_owned));
    aligned(&rows)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::client::host_responses::tests::{at, responses, service};

    fn relation(client: &str, server: &Value) -> Value {
        json!({
            "client": service(client), "server": server, "protocol": "tcp", "port": 443, "programs": ["curl"], "addresses": ["192.0.2.1"],
            "firstSeen": at("11:55"), "lastSeen": at("11:40"), "connections": 3, "bytesSent": 0, "bytesReceived": 0, "hoursSeen": 160,
        })
    }

    fn new_outside(client: &str) -> Value {
        let relation = relation(client, &json!({ "kind": "outside", "name": "example.com" }));
        json!({ "at": at("11:55"), "kind": "relation-new", "subject": service(client), "relation": relation })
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

    #[test]
    fn new_destinations_are_grouped_by_their_client() {
        let want = [
            "CLIENT        PROGRAM  DESTINATION  PORT     ADDRESS    NEW FOR  CONNECTIONS",
            "db1/shop/api  curl     example.com  443/tcp  192.0.2.1  5 min    3",
            "db1/shop/web  curl     example.com  443/tcp  192.0.2.1  5 min    3",
        ];
        assert_eq!(outside_lines(&responses(&json!([new_outside("web"), new_outside("api")]))), want);
    }
}
