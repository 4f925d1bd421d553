//! `scope changes`: lists what has changed on all hosts, or which destinations are new.

use std::process::ExitCode;

use anyhow::Result;

use super::follow::follow;
use super::wording::described;
use crate::args::ChangesArgs;
use crate::client::host_responses::{HistoryQuery, HostResponses, parameter};

/// Prints the changes that the flags select.
pub(crate) fn changes(args: &ChangesArgs) -> Result<ExitCode> {
    let query = query(args);
    if args.follow { follow(&query, args) } else { query.print(&args.ask, lines) }
}

fn query(args: &ChangesArgs) -> HistoryQuery {
    let mut path = format!("/api/changes?since={}{}", args.since, parameter("until", args.until));
    let if_empty = if args.new_outside {
        path += "&only=new-outside";
        "no destination outside the cluster is new in this period; --since sets the period"
    } else {
        "nothing has changed in this period; --since sets the period"
    };
    HistoryQuery { path, since: args.since, if_empty }
}

fn lines(responses: &HostResponses) -> Vec<String> {
    responses.table(["AGO", "CHANGE", "WHAT", "DETAIL"], |change| {
        let [kind, what, detail] = described(change);
        [responses.age(change.at), kind, what, detail]
    })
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
    fn a_period_without_changes_has_no_table() {
        assert_eq!(lines(&responses(&json!([]))), [""; 0]);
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
