//! Metadata rows and tables: a node's facts as text for people, with Weave Scope's ids, order and data types. Ages are
//! computed here, from the times in the facts, the offset of the host's clock and the time of the request.

pub(crate) mod collections;
pub(crate) mod weave_scope;

use std::fmt::{Display, Write as _};
use std::net::SocketAddr;
use std::num::NonZeroUsize;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::cluster::{Cluster, HostEntry};
use crate::describe::proxy_urls;
use crate::describe::summary::container_label;
use crate::model::clock_offset::ClockOffset;
use crate::model::fact::{
    Certificate, Container, ContainerHealth, ContainerState, Host, Limit, Mount, Port, Process, SourceState,
    SourceStatus, SymptomEndpoint, WorkloadReport,
};
use crate::model::id::Timestamp;
use crate::model::image_name::{image_name, image_tag};
use crate::model::metrics::LimitUsage;
use crate::model::units::whole_size;
use crate::model::workload::programs::SYSTEMD;
use crate::model::workload::{labels, pod_uid};
use crate::view::node::{Node, NodeSubject};

/// One row of a node's metadata.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MetadataRow {
    /// Identifies the row.
    pub id: &'static str,
    /// Name that people see.
    pub label: &'static str,
    /// The value, always as text.
    pub value: String,
    /// Rows are sorted by this number, the lowest first. Rows with a priority of 10 or more are hidden until the user
    /// asks for them.
    pub priority: f64,
    /// `number`, `ip`, `datetime`, `duration` (seconds), `urls` (separated by `, `) or empty for text.
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub data_type: &'static str,
    /// Number of characters to show; 0 means all.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub truncate: u8,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes references")]
fn is_zero(value: &u8) -> bool {
    *value == 0
}

/// A table of names and values.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MetadataTable {
    /// Identifies the table.
    pub id: &'static str,
    /// Title that people see.
    pub label: &'static str,
    /// Always `property-list`.
    #[serde(rename = "type")]
    pub kind: &'static str,
    /// The rows, in the order in which they are shown.
    pub rows: Vec<MetadataTableRow>,
    /// Number of further rows that a limit has removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<usize>)]
    pub truncation_count: Option<NonZeroUsize>,
}

/// One name with its value.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct MetadataTableRow {
    /// Unique within the table.
    pub id: String,
    /// The two cells of the row.
    pub entries: MetadataTableCells,
}

/// The cells of a [`MetadataTableRow`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct MetadataTableCells {
    /// The name.
    pub label: String,
    /// Its value.
    pub value: String,
}

/// Id and title of the table of a container's labels.
pub(crate) const LABELS: (&str, &str) = ("docker_label_", "Docker labels");

/// Id and title of the table of a container's environment variables.
pub(crate) const ENVIRONMENT: (&str, &str) = ("docker_env_", "Environment variables");

/// Stands for a hidden value.
pub(crate) const HIDDEN: &str = "***";

const TEXT: &str = "";
const NUMBER: &str = "number";
const DATETIME: &str = "datetime";
const DURATION: &str = "duration";

fn row(
    id: &'static str,
    label: &'static str,
    value: impl Into<String>,
    priority: f64,
    data_type: &'static str,
) -> MetadataRow {
    MetadataRow { id, label, value: value.into(), priority, data_type, truncate: 0 }
}

/// The row with the certificates of a container or workload. Only the details have it.
pub(crate) fn of_certificates(subject: &NodeSubject, cluster: &Cluster) -> Option<MetadataRow> {
    let replica = match subject {
        NodeSubject::Collection(collection) => &collection.containers().next()?,
        other => other,
    };
    let NodeSubject::Container { peer, container, .. } = replica else { return None };
    let graph = &cluster.host(peer)?.graph;
    let report = graph.workloads.get(&WorkloadReport::new(SymptomEndpoint::of_container(graph, container)).key())?;
    let text =
        |Certificate { name, port, not_after, .. }: &Certificate| format!("{name} on port {port} until {not_after}");
    let texts = join(report.certificates.iter().map(text));
    (!texts.is_empty()).then(|| row("tls_certificates", "TLS certificates", texts, 20.0, TEXT))
}

/// The rows of a node at `now`. Rows without a value are left out. If the host is silent, uptimes end at the last contact.
pub(crate) fn rows(node: &Node, cluster: &Cluster, now: Timestamp) -> Vec<MetadataRow> {
    let entry = node.subject.peer().and_then(|peer| cluster.host(peer));
    let clock = entry.map_or_default(|entry| entry.clock);
    let until = node.life.until(now);
    let mut rows = match &node.subject {
        NodeSubject::Host { host, .. } => of_host(host, clock, until),
        NodeSubject::Process { process, .. } => of_process(process),
        NodeSubject::Container { container, .. } => {
            let neighbour = container.network_of().filter(|_| pod_uid(container).is_none()).map(|id| {
                let neighbour = entry.and_then(|entry| entry.graph.containers.get(id));
                neighbour.map_or(id, |neighbour| container_label(neighbour)).to_owned()
            });
            let neighbour = neighbour.map(|name| row("docker_container_network_of", "Network of", name, 7.5, TEXT));
            let mut rows: Vec<_> = of_container(container, clock, until).chain(neighbour).collect();
            rows.extend(of_orchestrator(container));
            rows.sort_by(|a, b| a.priority.total_cmp(&b.priority));
            rows
        }
        NodeSubject::Collection(collection) => collections::rows(&node.id, collection, cluster.objects()),
        NodeSubject::Group { .. } | NodeSubject::Service { .. } | NodeSubject::Pseudo { .. } => Vec::new(),
    };
    rows.retain(|row| !row.value.is_empty());
    rows
}

fn of_host(host: &Host, clock: ClockOffset, until: Timestamp) -> Vec<MetadataRow> {
    let booted_at = clock.ours(host.booted_at);
    let uptime = if host.booted_at.0 > 0 { booted_at.seconds_until(until).to_string() } else { String::new() };
    let networks = host.networks.iter().map(|net| format!("{}/{}", net.address, net.prefix));
    vec![
        row("kernel_version", "Kernel version", &host.kernel, 1.0, TEXT),
        row("uptime", "Uptime", uptime, 2.0, DURATION),
        row("host_name", "Hostname", &host.name, 11.0, TEXT),
        row("os_release", "Distribution", &host.os, 12.5, TEXT),
        row("host_cpus", "CPUs", if host.cpus > 0 { host.cpus.to_string() } else { String::new() }, 12.7, NUMBER),
        row("local_networks", "Local networks", with_more(join(networks), host.omitted_networks), 13.0, TEXT),
        row("host_scope_version", "Scope version", &host.scope_version, 14.0, TEXT),
    ]
}

fn of_process(process: &Process) -> Vec<MetadataRow> {
    vec![
        row("pid", "PID", process.id.pid.to_string(), 1.0, NUMBER),
        row("cmdline", "Command", &process.command_line, 2.0, TEXT),
        row("ppid", "Parent PID", process.parent.to_string(), 3.0, NUMBER),
        row("threads", "# Threads", process.threads.to_string(), 4.0, NUMBER),
        row("user", "User", &process.user, 5.0, TEXT),
    ]
}

fn of_container(container: &Container, clock: ClockOffset, until: Timestamp) -> impl Iterator<Item = MetadataRow> {
    let name = image_name(&container.image);
    let tag = image_tag(&container.image);
    let addresses = container.networks.values().flatten();
    let started = container.started_at.filter(|_| container.state.is_running());
    let uptime = started.map_or_default(|at| clock.ours(at).seconds_until(until).to_string());
    let created = if container.created_at.0 > 0 { clock.ours(container.created_at).to_string() } else { String::new() };
    let state = human(container.state);
    let health = health(container.health);
    let oom_killed = if container.is_out_of_memory() { "a process was killed" } else { "" };
    let runtime = match (container.runtime.as_str(), container.user) {
        ("", _) => String::new(),
        (runtime, Some(user)) => format!("{runtime} of user {user}"),
        (runtime, None) => runtime.to_owned(),
    };
    [
        row("kind", "Kind", application_kind(container), 0.9, TEXT),
        row("docker_image_tag", "Image tag", tag, 1.0, TEXT),
        row("docker_image_name", "Image name", name, 2.0, TEXT),
        row("docker_container_command", "Command", &container.command, 3.0, TEXT),
        row("proxy_urls", "Served at", join(proxy_urls::of(container)), 3.9, "urls"),
        row("docker_container_state_human", "State", state, 4.0, TEXT),
        row("docker_container_health", "Health", health, 4.2, TEXT),
        row("docker_container_oom_killed", "Out of memory", oom_killed, 4.4, TEXT),
        row("docker_container_uptime", "Uptime", uptime, 5.0, DURATION),
        row("docker_container_restart_count", "Restart #", container.restart_count.to_string(), 6.0, NUMBER),
        row(
            "docker_container_networks",
            "Networks",
            with_more(join(container.networks.keys()), container.omitted.networks),
            7.0,
            TEXT,
        ),
        row("docker_container_ips", "IPs", join(addresses), 8.0, "ip"),
        row(
            "docker_container_ports",
            "Ports",
            with_more(join(container.ports.iter().map(port)), container.omitted.ports),
            9.0,
            TEXT,
        ),
        row("docker_container_created", "Created", created, 10.0, DATETIME),
        MetadataRow { truncate: 12, ..row("docker_container_id", "ID", container.id.to_string(), 11.0, TEXT) },
        row("docker_container_runtime", "Runtime", runtime, 12.0, TEXT),
    ]
    .into_iter()
}

/// Empty unless it is a host workload that is an application.
fn application_kind(container: &Container) -> &'static str {
    match container.runtime.as_str() {
        _ if !container.is_application => "",
        SYSTEMD => "systemd unit",
        _ => "program",
    }
}

/// The names that Kubernetes, Swarm and Compose gave to a container. They are in its labels.
fn of_orchestrator(container: &Container) -> impl Iterator<Item = MetadataRow> {
    container.labels.iter().filter_map(|(label, value)| {
        let (id, name, priority) = match label.as_str() {
            labels::POD_NAMESPACE => ("kubernetes_namespace", "Namespace", 3.1),
            labels::POD_NAME => ("kubernetes_pod", "Pod", 3.2),
            labels::SWARM_STACK => ("swarm_stack", "Stack", 3.3),
            labels::SWARM_SERVICE => ("swarm_service", "Service", 3.4),
            labels::COMPOSE_PROJECT => ("compose_project", "Compose project", 3.5),
            labels::COMPOSE_SERVICE => ("compose_service", "Compose service", 3.6),
            _ => return None,
        };
        Some(row(id, name, value, priority, TEXT))
    })
}

/// A container's state as Docker names it.
pub(crate) fn state(state: ContainerState) -> &'static str {
    match state {
        ContainerState::Created => "created",
        ContainerState::Running => "running",
        ContainerState::Paused => "paused",
        ContainerState::Restarting => "restarting",
        ContainerState::Removing => "removing",
        ContainerState::Exited(_) => "exited",
        ContainerState::Dead => "dead",
        ContainerState::Unknown => "unknown",
    }
}

/// The result of a container's health check, as Docker names it. Empty if there is none.
pub(crate) fn health(health: Option<ContainerHealth>) -> &'static str {
    match health {
        Some(ContainerHealth::Starting) => "starting",
        Some(ContainerHealth::Healthy) => "healthy",
        Some(ContainerHealth::Unhealthy) => "unhealthy",
        Some(ContainerHealth::Unknown) | None => "",
    }
}

/// The state as people see it, without the uptime, because the uptime has its own row.
fn human(of: ContainerState) -> String {
    let word = state(of);
    let word = word[..1].to_ascii_uppercase() + &word[1..];
    if let ContainerState::Exited(code) = of { format!("{word} ({code})") } else { word }
}

/// `0.0.0.0:8080->80/tcp` if published, otherwise `80/tcp`.
pub(crate) fn port(port: &Port) -> String {
    let inside = format!("{}/{}", port.container_port, port.protocol.as_str());
    match port.published {
        Some(SocketAddr::V4(outside)) => format!("{outside}->{inside}"),
        Some(SocketAddr::V6(outside)) => format!("{outside}->{inside}"),
        None => inside,
    }
}

/// The row that says how many open ports the details do not list.
pub(crate) fn omitted_ports(listed: usize, omitted: usize) -> Option<MetadataRow> {
    let text = || format!("{listed} are listed, and {omitted} more are open");
    (omitted > 0).then(|| row("omitted_ports", "Open ports", text(), 20.0, TEXT))
}

/// A list, and the number of entries that a limit has removed from it.
fn with_more(list: String, omitted: usize) -> String {
    if omitted == 0 { list } else { format!("{list} and {omitted} more") }
}

/// The values, separated by commas.
pub(crate) fn join<T: Display>(values: impl IntoIterator<Item = T>) -> String {
    let mut text = String::new();
    for (index, value) in values.into_iter().enumerate() {
        if index > 0 {
            text.push_str(", ");
        }
        write!(text, "{value}").expect("writing to a string cannot fail");
    }
    text
}

fn table(name: (&'static str, &'static str), rows: impl Iterator<Item = (String, String)>) -> Option<MetadataTable> {
    partial_table(name, rows, 0)
}

/// A table that lacks `omitted` rows.
fn partial_table(
    (id, label): (&'static str, &'static str),
    rows: impl Iterator<Item = (String, String)>,
    omitted: usize,
) -> Option<MetadataTable> {
    let entry = |(name, value): (String, String)| MetadataTableRow {
        id: [id, &name].concat(),
        entries: MetadataTableCells { label: name, value },
    };
    let rows: Vec<MetadataTableRow> = rows.map(entry).collect();
    let truncation_count = NonZeroUsize::new(omitted);
    (!rows.is_empty() || omitted > 0).then_some(MetadataTable {
        id,
        label,
        kind: "property-list",
        rows,
        truncation_count,
    })
}

/// Mounts, labels and environment of a container. A hidden value is shown as `***`. Probes use the same mask for secrets
/// inside a text.
pub(crate) fn tables(node: &Node) -> Vec<MetadataTable> {
    let NodeSubject::Container { container, .. } = &node.subject else { return Vec::new() };
    let labels = container.labels.iter().map(|(name, value)| (name.clone(), value.clone()));
    let env = container.env.iter().map(|(name, value)| (name.clone(), value.clone().unwrap_or_else(|| HIDDEN.into())));
    let mounts = container.mounts.iter().map(|mount| (mount.target.clone(), mount_text(mount)));
    let tables = [
        partial_table(("docker_mount_", "Mounts"), mounts, container.omitted.mounts),
        partial_table(LABELS, labels, container.omitted.labels),
        partial_table(ENVIRONMENT, env, container.omitted.env),
    ];
    tables.into_iter().flatten().collect()
}

/// `/srv/data`, `volume data, read-only` or `tmpfs`.
fn mount_text(mount: &Mount) -> String {
    let source = match mount.kind.as_str() {
        "bind" => mount.source.clone(),
        kind => [kind, &mount.source].join(" ").trim_end().to_owned(),
    };
    if mount.read_only { format!("{source}, read-only") } else { source }
}

/// The current usage of the limits of a container or host, such as `63 of 64`.
pub(crate) fn limits_table(subject: &NodeSubject, cluster: &Cluster) -> Option<MetadataTable> {
    let entry = cluster.host(subject.peer()?).filter(|entry| entry.life.is_live())?;
    let container = match subject {
        NodeSubject::Host { .. } => None,
        NodeSubject::Container { container, .. } if container.state.is_running() => Some(&container.id),
        _ => return None,
    };
    table(("limit_", "Limits"), entry.metrics.limits(container).map(limit_cells))
}

fn limit_cells(LimitUsage { limit, object, used, max, .. }: &LimitUsage) -> (String, String) {
    let name = match limit {
        Limit::Cpu => "CPU".to_owned(),
        Limit::Memory => "Memory without cache".to_owned(),
        Limit::Pids => "Processes and threads".to_owned(),
        Limit::OpenFiles => format!("Open files of {object}"),
        Limit::AcceptQueue => format!("Accept queue of port {object}"),
        Limit::Space => format!("Space in {object}"),
        Limit::Inodes => format!("Inodes in {object}"),
        Limit::Conntrack => "Conntrack entries".to_owned(),
    };
    let value = match limit {
        Limit::Cpu => format!("{} cores, throttled in {used} % of the periods", *max as f64 / 1000.0),
        Limit::Memory | Limit::Space => format!("{} of {}", whole_size(*used), whole_size(*max)),
        _ => format!("{used} of {max}"),
    };
    (name, value)
}

/// Rows for the details of a node whose host has sent no metrics: the reason, and for a host the age of its summary.
pub(crate) fn missing_metrics(subject: &NodeSubject, entry: &HostEntry, now: Timestamp) -> Vec<MetadataRow> {
    let age = entry.summary_age(now).filter(|_| matches!(subject, NodeSubject::Host { .. }));
    let age = age.map(|age| row("metrics_age", "Age of metrics", age.to_string(), 0.1, DURATION));
    let problem = entry.metrics.problem().map(|problem| row("metrics_problem", "No live metrics", problem, 0.2, TEXT));
    age.into_iter().chain(problem).collect()
}

/// State of each source of the host's facts, without the container runtimes that it does not have.
pub(crate) fn sources_table(entry: &HostEntry) -> Option<MetadataTable> {
    let sources = entry.graph.status.sources.iter().filter(|(_, source)| !source.is_absent());
    table(("host_sources_", "Sources"), sources.map(|(name, source)| (name.clone(), source_text(name, source, entry))))
}

fn word(state: SourceState) -> &'static str {
    match state {
        SourceState::Ok => "ok",
        SourceState::Degraded => "degraded",
        SourceState::Off => "off",
        SourceState::Unknown => "unknown",
    }
}

/// State, mode, CPU cost, losses and reason: `degraded, sock_diag, 0.75 % of a CPU, 12 lost: no conntrack`. CPU cost
/// and losses are left out if the host is silent.
fn source_text(name: &str, source: &SourceStatus, entry: &HostEntry) -> String {
    let spending = entry.metrics.host().next_back().filter(|_| entry.life.is_live());
    let cost = spending.and_then(|block| block.cost(name)).map(|percent| format!("{percent} % of a CPU"));
    let lost = spending.and_then(|block| block.lost(name)).filter(|lost| *lost > 0).map(|lost| format!("{lost} lost"));
    let words = [Some(word(source.state).to_owned()), Some(source.mode.to_string()), cost, lost];
    let words = join(words.into_iter().flatten().filter(|word| !word.is_empty()));
    if source.reason.is_empty() { words } else { format!("{words}: {}", source.reason) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::fact::OmittedEntries;
    use crate::model::id::ContainerId;

    #[test]
    fn lists_and_tables_say_how_many_entries_are_missing() {
        let container = Container {
            networks: [("shop".to_owned(), Vec::new())].into(),
            omitted: OmittedEntries { networks: 3, ..OmittedEntries::default() },
            ..Container::new(ContainerId::new("a").expect("an id"))
        };
        let mut rows = of_container(&container, ClockOffset::default(), Timestamp(0));
        assert!(rows.any(|row| row.value == "shop and 3 more"));
        let table = partial_table(LABELS, std::iter::empty(), 151);
        assert_eq!(table.and_then(|table| table.truncation_count), NonZeroUsize::new(151));
    }
}
