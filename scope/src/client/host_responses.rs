//! The merged responses of all hosts to a query about their history, and what the commands that print them share.
//!
//! Standard output has the rows, and then the most telling differences. Everything that explains them goes to standard error.

use std::io::{self, Write as _};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Result;
use api::client::encoded;
use api::printable::{escaped, fitted};
use api::queries::{Coverage, HostNote, QueryResponse};
use diagnosis::Difference;
use history::changes::{Change, End, EndKind, NewConnection};
use serde_json::json;
use topology::Timestamp;
use topology::model::fact::Protocol;
use topology::model::units::{age, precise_age};

use crate::args::{AskArgs, PastTime};
use crate::client::host_requests::HostRequests;
use crate::client::local_peer;
use crate::client::local_peer::block_on;
use crate::client::quotes::Quotes;
use crate::client::target::NAME_COLUMNS_MAX;
use crate::output::stdout::print_line;
use crate::output::table::aligned;

/// Exit code if the output is valid, but may lack rows.
const INCOMPLETE: u8 = 3;

/// Maximum width of a longer text.
pub(crate) const TEXT_COLUMNS_MAX: usize = 200;

/// Maximum number of hosts that the notes name. The JSON document has all.
const NAMED_HOSTS_MAX: usize = 20;

/// The response of `/api/changes`.
#[derive(Debug)]
pub(crate) struct HostResponses {
    /// The time of the response, by the clock of the peer.
    pub(crate) time: Timestamp,
    pub(crate) rows: Vec<Change>,
    differences: Vec<Difference>,
    coverage: Coverage,
}

impl From<QueryResponse> for HostResponses {
    fn from(response: QueryResponse) -> Self {
        let rows = response.changes.into_iter().map(|located| located.row).collect();
        Self { time: response.time, rows, differences: response.differences, coverage: response.coverage }
    }
}

/// A query, and the words that explain its response.
#[derive(Debug)]
pub(crate) struct HistoryQuery {
    /// The path with its query.
    pub(crate) path: String,
    /// The time to which the history must reach back for a full response.
    pub(crate) since: PastTime,
    /// The note for a response without rows and differences.
    pub(crate) if_empty: &'static str,
}

impl HistoryQuery {
    /// Asks the hosts and prints their response. `lines` formats it.
    pub(crate) fn print(&self, args: &AskArgs, lines: impl FnOnce(&HostResponses) -> Vec<String>) -> Result<ExitCode> {
        let peer = local_peer::find(&args.reach.running)?;
        let path = format!("{}{}", self.path, parameter("host", args.host.as_ref()));
        let (response, quotes) = block_on(async {
            let response: QueryResponse = peer.get(&path).await?;
            let quotes = Quotes::fetch(&HostRequests::new(&args.reach).await?, response.differences.iter()).await;
            Ok((response, quotes))
        })?;
        let responses = HostResponses::from(response.clone());
        if args.json.is_set {
            let mut document = json!(response);
            quotes.add_to(&mut document);
            print_line(document)?;
        } else {
            let mut tables = vec![lines(&responses), responses.difference_lines(&quotes)];
            tables.retain(|table| !table.is_empty());
            tables.join(&String::new()).iter().try_for_each(print_line)?;
        }
        Ok(responses.explain(self))
    }
}

impl HostResponses {
    /// Prints the notes about the response, and returns the exit code.
    pub(crate) fn explain(&self, query: &HistoryQuery) -> ExitCode {
        self.notes(query).iter().for_each(|text| note(text));
        if self.coverage.hosts == 0 {
            ExitCode::FAILURE
        } else if self.is_complete() {
            ExitCode::SUCCESS
        } else {
            INCOMPLETE.into()
        }
    }

    /// They come last, because a long table scrolls out of the terminal.
    fn difference_lines(&self, quotes: &Quotes) -> Vec<String> {
        let lines = quotes.lines(&self.differences, |difference| format!("{:7}", self.age(difference.since)));
        let title = ["AGO    MOST DIFFERENT FROM THE TIME BEFORE".to_owned()];
        if lines.is_empty() { lines } else { [&title[..], &lines].concat() }
    }

    fn is_complete(&self) -> bool {
        self.coverage.hosts > 0
            && self.coverage.omitted == 0
            && self.coverage.silent_hosts.is_empty()
            && self.coverage.problems.is_empty()
    }

    fn notes(&self, query: &HistoryQuery) -> Vec<String> {
        let mut notes = Vec::new();
        let needed = query.since.before(self.time);
        if let Some(known) = self.coverage.known_since.filter(|known| *known > needed) {
            let whose = if self.coverage.hosts > 1 { "the shortest history of a host" } else { "the history" };
            let [known, needed] = [known, needed].map(|then| precise_age(self.time_since(then)));
            notes.push(format!("{whose} reaches back {known}, but the query needs {needed}"));
        }
        if self.coverage.hosts == 0 {
            notes.push("no host has responded".to_owned());
        } else if self.rows.is_empty() && self.differences.is_empty() {
            notes.push(query.if_empty.to_owned());
        }
        notes.extend(host_notes(&self.coverage.silent_hosts, "no response from"));
        notes.extend(host_notes(&self.coverage.problems, "incomplete response from"));
        if self.coverage.omitted > 0 {
            notes.push(format!(
                "{} more rows did not fit: ask for a shorter period, or one host with --host",
                self.coverage.omitted
            ));
        }
        notes
    }

    /// The time from `then` until the response.
    pub(crate) fn age(&self, then: Timestamp) -> String {
        age(self.time_since(then))
    }

    fn time_since(&self, then: Timestamp) -> Duration {
        Duration::from_secs(then.seconds_until(self.time))
    }

    /// The table of the rows, with its header. Empty without rows.
    pub(crate) fn table<const CELLS: usize>(
        &self,
        header: [&str; CELLS],
        row: impl Fn(&Change) -> [String; CELLS],
    ) -> Vec<String> {
        if self.rows.is_empty() {
            return Vec::new();
        }
        aligned(&[header.map(str::to_owned)].into_iter().chain(self.rows.iter().map(row)).collect::<Vec<_>>())
    }
}

fn host_notes(hosts: &[HostNote], what: &str) -> Vec<String> {
    let named = hosts.iter().take(NAMED_HOSTS_MAX).map(|host| format!("{what} {}: {}", name(&host.name), host.reason));
    let more = hosts.len().saturating_sub(NAMED_HOSTS_MAX);
    named.chain((more > 0).then(|| format!("{what} {more} more hosts"))).collect()
}

/// Prints a line to standard error. The output is still useful if this fails.
pub(crate) fn note(text: &str) {
    let _ = io::stderr().write_all(format!("scope: {}\n", escaped(text)).as_bytes());
}

/// A further parameter of a query. Empty if it has no value.
pub(crate) fn parameter(name: &str, value: Option<impl ToString>) -> String {
    value.map_or_default(|value| format!("&{name}={}", encoded(&value.to_string())))
}

/// A name from another host, for a table.
pub(crate) fn name(text: &str) -> String {
    fitted(text, NAME_COLUMNS_MAX)
}

/// An end with its host, such as `db1/shop/web`.
pub(crate) fn end_name(end: &End) -> String {
    if end.kind == EndKind::Host || end.host.is_empty() {
        name(&end.to_string())
    } else {
        name(&format!("{}/{end}", end.host))
    }
}

/// The port of a connection, such as `443/tcp`.
pub(crate) fn port_name(connection: &NewConnection) -> String {
    match connection.port {
        _ if connection.protocol == Protocol::Unix => "Unix socket".to_owned(),
        0 => format!("many/{}", connection.protocol.as_str()),
        port => format!("{port}/{}", connection.protocol.as_str()),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use serde_json::Value;

    use super::*;

    /// A complete response of two hosts at 12:00.
    pub(crate) fn responses(rows: &Value) -> HostResponses {
        let response = json!({
            "time": at("12:00"), "changes": rows, "omitted": 0, "knownSince": at("10:00"), "hosts": 2, "silentHosts": [], "problems": [],
        });
        serde_json::from_value::<QueryResponse>(response).expect("a response").into()
    }

    pub(crate) fn at(time: &str) -> String {
        format!("2026-11-22T{time}:00Z")
    }

    /// A service of the project `shop` on `db1`.
    pub(crate) fn service(name: &str) -> Value {
        json!({ "kind": "service", "project": "shop", "name": name, "host": "db1" })
    }

    fn with_rows(count: usize) -> HostResponses {
        let change = json!({ "at": at("11:58"), "kind": "container-created", "subject": service("db") });
        responses(&Value::Array(vec![change; count]))
    }

    fn query(seconds: u64) -> HistoryQuery {
        HistoryQuery { path: String::new(), since: PastTime::Ago(Duration::from_secs(seconds)), if_empty: "nothing" }
    }

    #[test]
    fn an_empty_response_says_whether_the_history_is_too_short() {
        let empty = with_rows(0);
        assert_eq!(empty.notes(&query(600)), ["nothing"]);
        let short = "the shortest history of a host reaches back 2 h, but the query needs 7 d";
        assert_eq!(empty.notes(&query(7 * 86_400)), [short, "nothing"]);
        assert!(empty.is_complete());
        assert_eq!(with_rows(1).notes(&query(600)), [""; 0]);
    }

    #[test]
    fn a_response_with_only_a_difference_is_not_called_empty() {
        let error =
            json!({ "subject": "shop/db", "kind": "log", "since": at("11:58"), "text": "a new error", "weight": 1 });
        let differences = vec![serde_json::from_value(error).expect("a difference")];
        assert_eq!(HostResponses { differences, ..with_rows(0) }.notes(&query(600)), [""; 0]);
    }

    #[test]
    fn a_response_is_incomplete_without_a_host_or_a_row() {
        let host =
            || HostNote { id: topology::HostId::new("b").expect("an id"), name: "db2".into(), reason: "why".into() };
        let full = || with_rows(0).coverage;
        let cases = [
            (Coverage { silent_hosts: vec![host()], ..full() }, "no response from db2: why"),
            (Coverage { silent_hosts: (0..23).map(|_| host()).collect(), ..full() }, "no response from 3 more hosts"),
            (Coverage { problems: vec![host()], ..full() }, "incomplete response from db2: why"),
            (Coverage { omitted: 5, ..full() }, "5 more rows did not fit"),
            (Coverage { hosts: 0, ..full() }, "no host has responded"),
        ];
        for (coverage, want) in cases {
            let responses = HostResponses { coverage, ..with_rows(1) };
            let notes = responses.notes(&query(600));
            assert!(!responses.is_complete() && notes.last().is_some_and(|last| last.starts_with(want)), "{notes:?}");
        }
    }
}
