//! The lines of `scope status` about sources of data, from `/api/probes`.

use api::status::{Probe, ProbeSource};
use topology::model::fact::SourceState;

use super::{count, printable_name, printable_text};
use crate::output::table::indented;

/// Lists all sources of the host with the id `own`. For the other hosts, lists only the faulty sources. The last line
/// counts the other hosts that have no faulty source.
pub(super) fn lines(probes: &[Probe], own: &str) -> Vec<String> {
    let (shown, quiet): (Vec<_>, Vec<_>) =
        probes.iter().partition(|probe| probe.id.as_str() == own || probe.sources.iter().any(is_faulty));
    let rows: Vec<_> = shown.iter().flat_map(|probe| listed(probe, own)).map(row).collect();
    let mut table = indented(&rows).into_iter();
    let mut lines = Vec::new();
    for probe in shown {
        lines.push(format!("host   {}", printable_name(&probe.hostname)));
        for source in listed(probe, own) {
            lines.extend(table.next());
            lines.extend((!source.reason.is_empty()).then(|| format!("    {}", printable_text(&source.reason))));
        }
        lines.extend(absent_runtimes(probe).filter(|_| probe.id.as_str() == own));
    }
    if !quiet.is_empty() {
        lines.push(format!("hosts  {} more without problems", quiet.len()));
    }
    lines
}

fn listed<'a>(probe: &'a Probe, own: &str) -> impl Iterator<Item = &'a ProbeSource> {
    probe
        .sources
        .iter()
        .filter(move |source| probe.id.as_str() == own && !source.status().is_absent() || is_faulty(source))
}

/// One line for the container runtimes that the host does not have. `None` if another one works.
fn absent_runtimes(Probe { sources, .. }: &Probe) -> Option<String> {
    let absent = Vec::from_iter(
        sources.iter().filter(|source| source.status().is_absent()).map(|source| printable_name(&source.name)),
    );
    let has_runtime = sources.iter().any(|source| source.status().is_working_runtime(&source.name));
    (!absent.is_empty() && !has_runtime).then(|| format!("  not found: {}", absent.join(", ")))
}

fn is_faulty(source: &ProbeSource) -> bool {
    source.state != SourceState::Ok && !source.status().is_unused()
}

/// The cells of a source's line: name, state, mode, metrics.
fn row(source: &ProbeSource) -> [String; 4] {
    let cpu = source.cpu_percent.map(|cpu| format!("{cpu:.2} % of a core"));
    let lost = source.lost.filter(|lost| *lost > 0).map(|lost| format!("{} lost", count(lost, "event")));
    let figures: Vec<String> = cpu.into_iter().chain(lost).collect();
    let state = format!("{:?}", source.state).to_lowercase();
    [printable_name(&source.name), state, printable_name(source.mode.as_str()), figures.join(", ")]
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::client::nodes::tests::parsed;

    #[test]
    fn all_sources_of_this_host_are_listed_and_only_faulty_sources_of_others() {
        let source = |name: &str, state: &str| json!({ "name": name, "state": state, "mode": "events", "reason": "" });
        let off =
            json!({ "name": "ebpf", "state": "off", "mode": "", "reason": "no BTF", "lost": 1, "cpuPercent": 0.5 });
        let disabled = json!({ "name": "docker", "state": "off", "mode": "disabled", "reason": "--no-docker" });
        let host = |id: &str, sources: Value| json!({ "id": id, "hostname": id, "version": "", "lastSeen": null, "sources": sources });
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
        assert_eq!(lines(&parsed::<Vec<_>>(&probes), "c"), want);
    }

    #[test]
    fn absent_runtimes_share_one_line_unless_another_runtime_works() {
        let absent = |name: &str| json!({ "name": name, "state": "off", "mode": "absent", "reason": "no socket" });
        let cases: [(_, _, &[&str]); 2] = [
            ("ok", "", &["host   a", "  docker  ok"]),
            ("off", "it hangs", &["host   a", "  docker  off", "    it hangs", "  not found: cri-o, podman"]),
        ];
        for (state, reason, want) in cases {
            let docker = json!({ "name": "docker", "state": state, "mode": "", "reason": reason });
            let sources = [absent("cri-o"), docker, absent("podman")];
            let probes = json!([{ "id": "a", "hostname": "a", "version": "", "lastSeen": null, "sources": sources }]);
            assert_eq!(lines(&parsed::<Vec<_>>(&probes), "a"), want);
        }
    }

    #[test]
    fn long_and_dangerous_texts_do_not_change_the_alignment() {
        let source = |name: &str, mode: &str| json!({ "name": name, "state": "ok", "mode": mode, "reason": "", "cpuPercent": 0.1 });
        let sources = [
            source("names", "answers and reverse look-ups"),
            source("docker", "events"),
            source("ebpf", "\u{202e}東京"),
            source("conntrack", &"m".repeat(1000)),
        ];
        let probes =
            json!([{ "id": "a", "hostname": "h".repeat(100), "version": "", "lastSeen": null, "sources": sources }]);
        let want = [
            "host   hhhhhhhhhhhhhhhh…hhhhhhhhhhhhhhh",
            "  names      ok  answers and reverse look-ups      0.10 % of a core",
            "  docker     ok  events                            0.10 % of a core",
            r"  ebpf       ok  \u202e東京                        0.10 % of a core",
            "  conntrack  ok  mmmmmmmmmmmmmmmm…mmmmmmmmmmmmmmm  0.10 % of a core",
        ];
        assert_eq!(lines(&parsed::<Vec<_>>(&probes), "a"), want);
    }
}
