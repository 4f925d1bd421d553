//! `scope ports`: lists the open ports of all hosts, from where they can be reached, and who uses them.

use std::process::ExitCode;

use anyhow::Result;
use history::relations::{OpenPort, Reachable};

use crate::args::PortsArgs;
use crate::client::host_responses::{HistoryQuery, HostResponses, end_name, name};

/// Maximum number of clients that a line names. The JSON document has more.
const NAMED_USERS_MAX: usize = 3;

/// Prints the ports.
pub(crate) fn ports(args: &PortsArgs) -> Result<ExitCode> {
    let path = format!("/api/ports?since={}", args.since);
    HistoryQuery { path, since: args.since, if_empty: "no port is open" }.print(&args.ask, lines)
}

fn lines(responses: &HostResponses<OpenPort>) -> Vec<String> {
    responses.table(["OWNER", "PROGRAM", "PORT", "PUBLISHED", "REACHABLE FROM", "IDLE", "USED BY"], |port| {
        let published: Vec<String> =
            port.published.iter().map(ToString::to_string).chain(port.entrances.clone()).collect();
        let last_used = port.users.iter().map(|user| user.last_seen).max();
        [
            end_name(&port.owner),
            name(&port.program),
            format!("{}/{}", port.port, port.protocol.as_str()),
            name(&published.join(", ")),
            format!("{}{}", reachable(port), if port.is_needlessly_published { " (not needed)" } else { "" }),
            last_used.map(|at| responses.age(at)).unwrap_or_default(),
            users(port),
        ]
    })
}

fn reachable(port: &OpenPort) -> &'static str {
    match port.reachable {
        Reachable::Container => "its container",
        Reachable::Host => "its host",
        Reachable::ContainerNetworks => "its networks",
        Reachable::Network => "other machines",
    }
}

fn users(port: &OpenPort) -> String {
    let named: Vec<String> = port.users.iter().take(NAMED_USERS_MAX).map(|user| end_name(&user.client)).collect();
    match port.more_users.saturating_add((port.users.len() - named.len()) as u64) {
        0 if named.is_empty() => {
            port.blind_spot.as_ref().map_or_else(|| "nobody".to_owned(), |why| format!("unknown: {}", name(why)))
        }
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::client::host_responses::tests::{at, responses, service};

    #[test]
    fn a_port_has_its_first_users_or_says_that_it_has_none() {
        let user =
            |name| json!({ "client": { "kind": "outside", "name": name }, "connections": 1, "lastSeen": at("11:59") });
        let users = ["a", "b", "c", "d"].map(user);
        let rows = json!([
            { "owner": service("web"), "program": "nginx", "protocol": "tcp", "port": 80, "addresses": [], "networks": [],
              "published": ["0.0.0.0:8080"], "reachable": "network", "users": users, "moreUsers": 2 },
            { "owner": service("db"), "program": "", "protocol": "udp", "port": 53, "addresses": [], "networks": [],
              "published": [], "reachable": "container-networks", "users": [], "moreUsers": 0, "blindSpot": "why" },
            { "owner": service("db"), "program": "", "protocol": "tcp", "port": 81, "addresses": [], "networks": [],
              "published": ["0.0.0.0:81"], "reachable": "network", "users": [], "moreUsers": 0, "isNeedlesslyPublished": true },
        ]);
        let want = [
            "OWNER         PROGRAM  PORT    PUBLISHED     REACHABLE FROM               IDLE   USED BY",
            "db1/shop/web  nginx    80/tcp  0.0.0.0:8080  other machines               1 min  a, b, c and 3 more",
            "db1/shop/db            53/udp                its networks                        unknown: why",
            "db1/shop/db            81/tcp  0.0.0.0:81    other machines (not needed)         nobody",
        ];
        assert_eq!(lines(&responses("ports", &rows)), want);
    }
}
