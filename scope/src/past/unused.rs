//! `scope unused`: lists the running containers of all hosts to which nobody has connected for some days.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::Result;
use history::relations::UnusedContainer;
use topology::model::units::whole_size;

use crate::args::{PastTime, UnusedArgs};
use crate::client::host_responses::{HistoryQuery, HostResponses, name};

/// Prints the containers, and the memory that they use together.
pub(crate) fn unused(args: &UnusedArgs) -> Result<ExitCode> {
    let query = HistoryQuery {
        path: format!("/api/unused?days={}", args.days),
        since: PastTime::Ago(Duration::from_secs(u64::from(args.days) * 86_400)),
        if_empty: "no container is known to be unused; it counts only if its host has watched it for the whole period",
    };
    query.print(&args.ask, lines)
}

fn lines(responses: &HostResponses<UnusedContainer>) -> Vec<String> {
    let last = |at: Option<_>| at.map_or_else(|| "none seen".to_owned(), |at| format!("{} ago", responses.age(at)));
    let mut lines =
        responses.table(["NAME", "IMAGE", "MEMORY", "LISTENS", "LAST INCOMING", "LAST OUTGOING"], |container| {
            [
                name(&format!("{}/{}", container.subject.host, container.name)),
                name(&container.image),
                container.memory_bytes.map(whole_size).unwrap_or_default(),
                if container.listens { "yes" } else { "no" }.to_owned(),
                last(container.last_used),
                last(container.last_outgoing),
            ]
        });
    if responses.rows.len() > 1 {
        let memory = responses.rows.iter().filter_map(|container| container.memory_bytes).fold(0, u64::saturating_add);
        lines.extend([
            String::new(),
            format!("These {} containers use {} of memory.", responses.rows.len(), whole_size(memory)),
        ]);
    }
    lines
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::client::host_responses::tests::{at, responses, service};

    #[test]
    fn unused_containers_have_names_for_other_commands_and_an_aggregate() {
        let rows = json!([
            { "subject": service("db"), "id": "a1", "name": "shop-db-1", "image": "redis:7", "lastUsed": "2026-11-12T12:00:00Z",
              "listens": true, "lastOutgoing": null, "memoryBytes": 64 << 20 },
            { "subject": service("job"), "id": "b2", "name": "shop-job-1", "image": "job", "lastUsed": null,
              "listens": false, "lastOutgoing": at("11:59"), "memoryBytes": null },
        ]);
        let want = [
            "NAME            IMAGE    MEMORY  LISTENS  LAST INCOMING  LAST OUTGOING",
            "db1/shop-db-1   redis:7  64 MB   yes      10 d ago       none seen",
            "db1/shop-job-1  job              no       none seen      1 min ago",
            "",
            "These 2 containers use 64 MB of memory.",
        ];
        assert_eq!(lines(&responses("unused", &rows)), want);
    }
}
