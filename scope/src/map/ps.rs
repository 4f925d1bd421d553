//! `scope ps`: lists containers, workloads, pods, Services, hosts, processes or images of all hosts.

use std::time::Duration;

use anyhow::Result;
use api::client::encoded;
use api::printable::fitted;
use topology::model::units::{age, size};
use topology::{NodeId, ViewKind};

use crate::args::{Listed, PsArgs, SortKey};
use crate::client::local_peer;
use crate::client::local_peer::block_on;
use crate::client::nodes::{self, Node};
use crate::client::target::NAME_COLUMNS_MAX;
use crate::output::json::print_list;
use crate::output::stdout::print_line;
use crate::output::table::aligned;

/// Number of characters of a container's ID that people see. Docker shows the same number.
const SHORT_ID_CHARS: usize = 12;

/// Maximum width of a command line in a table.
const COMMAND_COLUMNS_MAX: usize = 120;

/// Prints the nodes that the words find.
pub(crate) fn ps(args: &PsArgs) -> Result<()> {
    anyhow::ensure!(!args.asks_for_sites(), "`scope check ls` has replaced `scope ps sites`");
    let nodes = find(args)?;
    if args.json.is_set {
        return print_list("nodes", nodes);
    }
    lines(args.wanted().0, &nodes).iter().try_for_each(print_line)
}

/// The nodes that the words find, in the wanted order.
pub(super) fn find(args: &PsArgs) -> Result<Vec<Node>> {
    let (listed, words) = args.wanted();
    let peer = local_peer::find(&args.running)?;
    let matching = format!("{}?q={}", view(listed), encoded(&words.join(" ")));
    let mut nodes = block_on(nodes::read(&peer, &matching))?;
    // A search such as `is:trouble` must find these containers, although they do not run.
    let is_found_dead = |node: &Node| !words.is_empty() && is_out_of_memory(node);
    nodes.retain(|node| !node.0.pseudo && (args.all || !is_left_out(node) || is_found_dead(node)));
    // This view also has the clients of Services.
    nodes.retain(|node| listed != Listed::Services || matches!(node.0.id, NodeId::KubernetesService(_)));
    if matches!(listed, Listed::Workloads | Listed::Pods | Listed::Services) {
        nodes.sort_by_cached_key(Node::name_in_project);
    }
    if let Some(key) = args.sort.filter(|key| *key != SortKey::Name) {
        // An unknown value is smaller than all others.
        nodes.sort_by(|a, b| usage(b, key).unwrap_or(-1.0).total_cmp(&usage(a, key).unwrap_or(-1.0)));
    }
    Ok(nodes)
}

/// The value of a key for any kind of node.
fn usage(node: &Node, key: SortKey) -> Option<f64> {
    let metric = |ids: [&str; 3]| ids.into_iter().find_map(|id| node.metric(id));
    match key {
        SortKey::Name => None,
        SortKey::Cpu => metric(["docker_cpu_total_usage", "host_cpu_usage_percent", "process_cpu_usage_percent"]),
        SortKey::Memory => metric(["docker_memory_usage", "host_mem_usage_bytes", "process_memory_usage_bytes"]),
        SortKey::Restarts => node.metadata("docker_container_restart_count").parse().ok(),
    }
}

/// The table of `scope top`. Its numbers come first, so that a narrow terminal shows them.
pub(super) fn usage_lines(nodes: &[Node]) -> Vec<String> {
    let [restarts_title, pid_title] = [("RESTARTS", "docker_container_restart_count"), ("PID", "pid")]
        .map(|(title, id)| if nodes.iter().any(|node| !node.metadata(id).is_empty()) { title } else { "" });
    table(["CPU", "MEMORY", restarts_title, pid_title, "NAME"], nodes, |node| {
        let kind = NodeId::kind_of(&node.0.id.to_string());
        let has_project = matches!(kind, Some(ViewKind::Workloads | ViewKind::Pods | ViewKind::Services));
        [
            percent(usage(node, SortKey::Cpu)),
            bytes(usage(node, SortKey::Memory)),
            name(node.metadata("docker_container_restart_count")),
            name(node.metadata("pid")),
            name(&if has_project { node.name_in_project() } else { node.full_name() }),
        ]
    })
}

/// Name of the view. With a search but without options, a view contains all nodes that match.
fn view(listed: Listed) -> &'static str {
    match listed {
        Listed::Containers => "containers",
        Listed::Workloads => "workloads",
        Listed::Pods => "pods",
        Listed::Services => "services",
        Listed::Hosts => "hosts",
        Listed::Processes => "processes",
        Listed::Images => "containers-by-image",
    }
}

/// Whether the node is a container that does not run, a pod that has succeeded, or a systemd unit that is no application.
fn is_left_out(node: &Node) -> bool {
    let state = node.metadata("docker_container_state_human");
    let has_ended = ["Created", "Exited", "Dead"].iter().any(|ended| state.starts_with(ended))
        || node.metadata("state") == "Completed";
    has_ended || (node.metadata("docker_container_runtime") == "systemd" && node.metadata("kind").is_empty())
}

fn is_out_of_memory(node: &Node) -> bool {
    !node.metadata("docker_container_oom_killed").is_empty()
}

/// The table with its header.
fn lines(listed: Listed, nodes: &[Node]) -> Vec<String> {
    match listed {
        Listed::Containers => table(["NAME", "IMAGE", "STATE", "UP", "CPU", "MEMORY", "ID"], nodes, container),
        Listed::Workloads => table(["NAME", "KIND", "STATE", "RESTARTS", "CPU", "MEMORY", "TROUBLE"], nodes, |node| {
            collection(node, node.metadata("kind"))
        }),
        Listed::Pods => table(["NAME", "HOST", "STATE", "RESTARTS", "CPU", "MEMORY", "TROUBLE"], nodes, |node| {
            collection(node, node.host_name())
        }),
        Listed::Services => {
            table(["NAME", "KIND", "STATE", "ADDRESSES", "PORTS", "EXTERNAL", "INGRESSES"], nodes, service)
        }
        Listed::Hosts => table(["NAME", "STATE", "UP", "CPU", "MEMORY", "OS", "SCOPE"], nodes, host),
        Listed::Processes => table(["HOST", "PID", "USER", "CPU", "MEMORY", "CONTAINER", "COMMAND"], nodes, process),
        Listed::Images => table(["IMAGE", "CONTAINERS"], nodes, |node| [name(node.name()), name(&node.0.label_minor)]),
    }
}

fn table<const CELLS: usize>(
    header: [&str; CELLS],
    nodes: &[Node],
    row: impl Fn(&Node) -> [String; CELLS],
) -> Vec<String> {
    let rows: Vec<[String; CELLS]> = [header.map(str::to_owned)].into_iter().chain(nodes.iter().map(row)).collect();
    aligned(&rows)
}

fn container(node: &Node) -> [String; 7] {
    let [image, tag] = ["docker_image_name", "docker_image_tag"].map(|id| node.metadata(id));
    let id: String = node.metadata("docker_container_id").chars().take(SHORT_ID_CHARS).collect();
    // A host workload has no image.
    let image = if image.is_empty() { node.metadata("kind") } else { image };
    let cause = if is_out_of_memory(node) { ", out of memory" } else { "" };
    let state = node.metadata("docker_container_state_human");
    [
        name(&node.full_name()),
        name(&if tag.is_empty() { image.to_owned() } else { format!("{image}:{tag}") }),
        if node.0.stale.is_some() { "host is silent".to_owned() } else { name(state) + cause },
        uptime(node.metadata("docker_container_uptime")),
        percent(node.metric("docker_cpu_total_usage")),
        bytes(node.metric("docker_memory_usage")),
        name(&id),
    ]
}

/// A workload or a pod.
fn collection(node: &Node, second: &str) -> [String; 7] {
    [
        name(&node.name_in_project()),
        name(second),
        collection_state(node),
        name(node.metadata("docker_container_restart_count")),
        percent(node.metric("docker_cpu_total_usage")),
        bytes(node.metric("docker_memory_usage")),
        fitted(node.metadata("trouble"), COMMAND_COLUMNS_MAX),
    ]
}

fn service(node: &Node) -> [String; 7] {
    let [kind, addresses, ports, external, ingresses] =
        ["kind", "docker_container_ips", "ports", "external", "ingresses"].map(|id| name(node.metadata(id)));
    [name(&node.name_in_project()), kind, collection_state(node), addresses, ports, external, ingresses]
}

fn collection_state(node: &Node) -> String {
    let is_stale = node.0.stale.is_some() || !node.metadata("stale_since").is_empty();
    name(node.metadata("state")) + if is_stale { " (stale)" } else { "" }
}

fn host(node: &Node) -> [String; 7] {
    let full_name = node.metadata("host_name");
    [
        name(if full_name.is_empty() { node.name() } else { full_name }),
        if node.0.stale.is_some() { "silent" } else { "live" }.to_owned(),
        uptime(node.metadata("uptime")),
        percent(node.metric("host_cpu_usage_percent")),
        bytes(node.metric("host_mem_usage_bytes")),
        name(node.metadata("os_release")),
        name(node.metadata("host_scope_version")),
    ]
}

fn process(node: &Node) -> [String; 7] {
    let command = node.metadata("cmdline");
    [
        name(node.host_name()),
        name(node.metadata("pid")),
        name(node.metadata("user")),
        percent(node.metric("process_cpu_usage_percent")),
        bytes(node.metric("process_memory_usage_bytes")),
        name(node.parent_name("containers")),
        fitted(if command.is_empty() { node.name() } else { command }, COMMAND_COLUMNS_MAX),
    ]
}

fn name(text: &str) -> String {
    fitted(text, NAME_COLUMNS_MAX)
}

fn uptime(seconds: &str) -> String {
    seconds.parse().map_or_default(|seconds| age(Duration::from_secs(seconds)))
}

fn percent(value: Option<f64>) -> String {
    value.map_or_default(|value| format!("{value:.1} %"))
}

fn bytes(value: Option<f64>) -> String {
    value.map_or_default(size)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::client::nodes::tests::{node, parsed};

    fn web() -> Node {
        let rows = [
            ("docker_image_name", "nginx"),
            ("docker_image_tag", "1.27"),
            ("docker_container_state_human", "Running"),
            ("docker_container_uptime", "7300"),
            ("docker_container_id", "4f5e6a7b8c9d0e1f4f5e6a7b8c9d0e1f"),
        ];
        let metric = |id: &str, is_empty: bool| {
            parsed(&json!({
                "id": id, "label": "", "value": 12.34, "valueEmpty": is_empty, "priority": 0, "min": 0, "max": 0,
                "first": "2026-11-22T09:30:00Z", "last": "2026-11-22T09:30:00Z",
            }))
        };
        let mut web = node("web\u{1b}[2J", "db1", "db1", &rows);
        web.0.metrics = vec![metric("docker_cpu_total_usage", false), metric("docker_memory_usage", true)];
        web
    }

    #[test]
    fn a_container_has_a_line_whose_first_cell_is_a_name_for_other_commands() {
        let want = [
            "NAME                IMAGE       STATE    UP   CPU     MEMORY  ID",
            r"db1/web\u001b[2J  nginx:1.27  Running  2 h  12.3 %          4f5e6a7b8c9d",
        ];
        let lines = lines(Listed::Containers, &[web()]);
        assert_eq!(lines[1], want[1]);
        assert_eq!(lines[0].split_whitespace().collect::<Vec<_>>(), want[0].split_whitespace().collect::<Vec<_>>());
    }

    #[test]
    fn missing_values_leave_their_cells_empty() {
        let empty = node("", "", "", &[]);
        for listed in [Listed::Containers, Listed::Hosts, Listed::Processes, Listed::Images] {
            assert_eq!(lines(listed, std::slice::from_ref(&empty)).len(), 2, "{listed:?}");
        }
    }

    #[test]
    fn containers_that_have_ended_and_services_are_left_out() {
        for (state, want) in
            [("Running", false), ("Paused", false), ("Exited (1)", true), ("Created", true), ("", false)]
        {
            let node = node("", "", "", &[("docker_container_state_human", state)]);
            assert_eq!(is_left_out(&node), want, "{state}");
        }
        for (runtime, want) in [("docker", false), ("systemd", true)] {
            let node = node("", "", "", &[("docker_container_runtime", runtime)]);
            assert_eq!(is_left_out(&node), want, "{runtime}");
        }
    }
}
