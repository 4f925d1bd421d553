//! The lines of `scope status` about sources of data, from `/api/probes`.

use serde_json::Value;

use super::{count, list, name, text};
use crate::output::table::indented;

/// Lists all sources of the host with the id `own`. For the other hosts, lists only the faulty sources. The last line
/// counts the other hosts that have no faulty source.
pub(super) fn lines(probes: &Value, own: &Value) -> Vec<String> {
    let is_quiet = |probe: &&Value| probe["id"] != *own && !list(&probe["sources"]).any(lacks_something);
    let shown: Vec<(&Value, Vec<&Value>)> = list(probes)
        .filter(|probe| !is_quiet(probe))
        .map(|probe| (probe, list(&probe["sources"]).filter(|it| probe["id"] == *own || lacks_something(it)).collect()))
        .collect();
    let rows: Vec<SourceTableRow> = shown.iter().flat_map(|(_, sources)| sources).map(|source| row(source)).collect();
    let mut table = indented(&rows).into_iter();
    let mut lines = Vec::new();
    for (probe, sources) in shown {
        lines.push(format!("host   {}", name(probe, "hostname")));
        for source in sources {
            lines.extend(table.next());
            let reason = Some(text(source, "reason")).filter(|reason| !reason.is_empty());
            lines.extend(reason.map(|reason| format!("    {reason}")));
        }
    }
    let quiet = list(probes).filter(is_quiet).count();
    if quiet > 0 {
        lines.push(format!("hosts  {quiet} more without problems"));
    }
    lines
}

/// Whether a source has a problem. It is no problem if a flag has switched the source off, or if the host has no such runtime.
fn lacks_something(source: &Value) -> bool {
    source["state"] != "ok" && source["mode"] != "disabled" && source["mode"] != "absent"
}

/// The cells of a source's line: name, state, mode, figures.
type SourceTableRow = [String; 4];

fn row(source: &Value) -> SourceTableRow {
    let cpu = source["cpuPercent"].as_f64().map(|cpu| format!("{cpu:.2} % of a core"));
    let lost = source["lost"].as_u64().filter(|lost| *lost > 0).map(|lost| format!("{} lost", count(lost, "event")));
    let figures: Vec<String> = cpu.into_iter().chain(lost).collect();
    [name(source, "name"), name(source, "state"), name(source, "mode"), figures.join(", ")]
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn all_sources_of_this_host_are_listed_and_only_faulty_sources_of_others() {
        let source = |name: &str, state: &str| json!({ "name": name, "state": state, "mode": "events" });
        let off =
            json!({ "name": "ebpf", "state": "off", "mode": "", "reason": "no BTF", "lost": 1, "cpuPercent": 0.5 });
        let disabled = json!({ "name": "docker", "state": "off", "mode": "disabled", "reason": "--no-docker" });
        let host = |id: &str, sources: Value| json!({ "id": id, "hostname": id, "sources": sources });
        let probes = json!([
            host("a", json!([source("docker", "ok")])),
            host("b", json!([source("docker", "ok"), off])),
            host("c", json!([source("process", "ok"), disabled])),
            host("d", json!([source("conntrack", "degraded")])),
            host("e", json!([{ "name": "podman", "state": "off", "mode": "absent", "reason": "no podman" }])),
        ]);
        let want = [
            "host   b",
            "  ebpf       off                 0.50 % of a core, 1 event lost",
            "    no BTF",
            "host   c",
            "  process    ok        events",
            "  docker     off       disabled",
            "    --no-docker",
            "host   d",
            "  conntrack  degraded  events",
            "hosts  2 more without problems",
        ];
        assert_eq!(lines(&probes, &json!("c")), want);
    }

    #[test]
    fn long_and_dangerous_texts_do_not_change_the_alignment() {
        let source = |name: &str, mode: &str| json!({ "name": name, "state": "ok", "mode": mode, "cpuPercent": 0.1 });
        let sources = [
            source("names", "answers and reverse look-ups"),
            source("docker", "events"),
            source("ebpf", "\u{202e}東京"),
            source("conntrack", &"m".repeat(1000)),
        ];
        let probes = json!([{ "id": "a", "hostname": "h".repeat(100), "sources": sources }]);
        let want = [
            "host   hhhhhhhhhhhhhhhh…hhhhhhhhhhhhhhh",
            "  names      ok  answers and reverse look-ups      0.10 % of a core",
            "  docker     ok  events                            0.10 % of a core",
            r"  ebpf       ok  \u202e東京                        0.10 % of a core",
            "  conntrack  ok  mmmmmmmmmmmmmmmm…mmmmmmmmmmmmmmm  0.10 % of a core",
        ];
        assert_eq!(lines(&probes, &json!("a")), want);
    }
}
