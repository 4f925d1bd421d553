//! The fields of the search language. The parser, the evaluation and the completion use this one table.

use super::text::Matching;
use super::units::Unit;
use crate::model::workload::labels;

/// A field, such as `host` in `host:db1`.
#[derive(Debug)]
pub(super) struct Field {
    /// The word before the `:`.
    pub(super) name: &'static str,
    pub(super) kind: FieldKind,
    /// A complete search with this field. Errors and completion show it.
    pub(super) example: &'static str,
    /// Meaning of the field, for people.
    pub(super) description: &'static str,
}

/// Type of a field's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FieldKind {
    Text(TextField),
    Number(NumberField),
    /// Nodes at the other end of an edge.
    Neighbour(Neighbour),
}

/// A field with texts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TextField {
    Name,
    Image,
    Host,
    Container,
    Command,
    Id,
    Address,
    Condition,
    State,
    Health,
    Label,
    /// The values of the labels with these names.
    LabelValue(&'static [&'static str]),
    Url,
    Network,
    User,
    Mount,
    Environment,
    OperatingSystem,
}

/// A field with numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NumberField {
    Port,
    Restarts,
    Age,
    /// The metric with this [label](crate::MetricRow::label).
    Metric(&'static str),
    /// The memory in use, in percent of the limit of a container, or else of the memory of the host.
    MemoryShare,
}

/// The end of an edge at which a node is searched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Neighbour {
    Server,
    Client,
}

const fn text(name: &'static str, field: TextField, example: &'static str, description: &'static str) -> Field {
    Field { name, kind: FieldKind::Text(field), example, description }
}

const fn number(name: &'static str, field: NumberField, example: &'static str, description: &'static str) -> Field {
    Field { name, kind: FieldKind::Number(field), example, description }
}

const fn neighbour(name: &'static str, end: Neighbour, example: &'static str, description: &'static str) -> Field {
    Field { name, kind: FieldKind::Neighbour(end), example, description }
}

/// Labels with the name of a project: of Compose, Swarm and Kubernetes.
const PROJECT: TextField =
    TextField::LabelValue(&[labels::COMPOSE_PROJECT, labels::SWARM_STACK, labels::POD_NAMESPACE]);

/// Labels with the name of a service: of Compose and Swarm.
const SERVICE: TextField = TextField::LabelValue(&[labels::COMPOSE_SERVICE, labels::SWARM_SERVICE]);

const POD: TextField = TextField::LabelValue(&[labels::POD_NAME]);

/// All fields. A word without a field is searched in this order, and the first field that contains it is the reason.
pub(super) static FIELDS: [Field; 40] = [
    text("name", TextField::Name, "name:web", "name of the node"),
    text("image", TextField::Image, "image:nginx", "image of the container, with its tag"),
    text("host", TextField::Host, "host:db1", "name of the host"),
    text("container", TextField::Container, "container:web", "name of the container, also for its processes"),
    text("project", PROJECT, "project:shop", "Compose project, Swarm stack or Kubernetes namespace"),
    text("stack", PROJECT, "stack:shop", "the same as project"),
    text("namespace", PROJECT, "namespace:default", "the same as project"),
    text("service", SERVICE, "service:web", "Compose or Swarm service"),
    text("pod", POD, "pod:web-0", "Kubernetes pod"),
    neighbour("talks-to", Neighbour::Server, "talks-to:redis", "has a connection to such a node"),
    neighbour("used-by", Neighbour::Client, "used-by:web", "accepts a connection from such a node"),
    number("port", NumberField::Port, "port:443", "port on which it listens, or that the container publishes"),
    text("is", TextField::Condition, "is:stale", "stale: its host is silent; trouble: it needs attention"),
    text("state", TextField::State, "state:running", "state of the container"),
    text("health", TextField::Health, "health:unhealthy", "result of the container's health check"),
    number("new", NumberField::Age, "new:10m", "created at most this long ago"),
    number("age", NumberField::Age, "age > 30d", "time since it was created"),
    number("restarts", NumberField::Restarts, "restarts:3", "number of restarts of the container"),
    number("cpu", NumberField::Metric("CPU"), "cpu > 50%", "share of all CPUs of the host"),
    number("memory", NumberField::Metric("Memory"), "memory > 1GB", "memory in use; in %, the share of its limit"),
    number(
        "network-in",
        NumberField::Metric("Network in"),
        "network-in > 1MB/s",
        "traffic that the container receives",
    ),
    number(
        "network-out",
        NumberField::Metric("Network out"),
        "network-out > 1MB/s",
        "traffic that the container sends",
    ),
    number("disk", NumberField::Metric("Disk"), "disk > 80%", "used space of the fullest file system of the host"),
    number(
        "disk-read",
        NumberField::Metric("Disk read"),
        "disk-read > 1MB/s",
        "what the container or host reads from disks",
    ),
    number(
        "disk-written",
        NumberField::Metric("Disk written"),
        "disk-written > 1MB/s",
        "what the container or host writes to disks",
    ),
    number(
        "requests",
        NumberField::Metric("Requests/s"),
        "requests > 100",
        "requests per second that the container serves",
    ),
    number("errors", NumberField::Metric("Errors"), "errors > 1%", "share of these requests that fail"),
    number(
        "latency",
        NumberField::Metric("Latency (p95)"),
        "latency > 500ms",
        "95th percentile of their time to the first byte",
    ),
    number("load", NumberField::Metric("Load (1m)"), "load > 4", "load of the host over one minute"),
    number("files", NumberField::Metric("Open files"), "files > 1000", "number of open files of the process"),
    text("command", TextField::Command, "command:java", "command line"),
    text("id", TextField::Id, "id:4f5e", "beginning of a container ID, PID or peer ID"),
    text("ip", TextField::Address, "ip:10.0.0.5", "beginning of an address of the container or host"),
    text("url", TextField::Url, "url:shop.example.org", "address at which a reverse proxy serves the container"),
    text("network", TextField::Network, "network:bridge", "network of the container"),
    text("user", TextField::User, "user:root", "user of the process"),
    text("mount", TextField::Mount, "mount:docker.sock", "path or volume that the container uses"),
    text("env", TextField::Environment, "env:DEBUG", "environment variable of the container"),
    text("os", TextField::OperatingSystem, "os:debian", "operating system and kernel of the host"),
    text("label", TextField::Label, "label:team=shop", "label of the container"),
];

impl TextField {
    /// Whether a word without a field is searched here. The other fields have values that many nodes share, or that say
    /// little about a node.
    pub(super) fn is_searched_by_words(self) -> bool {
        !matches!(
            self,
            Self::LabelValue(_) | Self::Network | Self::User | Self::Mount | Self::Environment | Self::OperatingSystem
        )
    }

    /// Where a word must be in a value of this field.
    pub(super) fn matching(self) -> Matching {
        match self {
            // Short words such as `db1` are in the middle of many IDs.
            Self::Id | Self::Address => Matching::Start,
            // `healthy` must not find `unhealthy`.
            Self::Condition | Self::State | Self::Health => Matching::Word,
            _ => Matching::Part,
        }
    }

    /// All words that the field can contain. Empty if there is no such list.
    pub(super) fn choices(self) -> &'static [&'static str] {
        match self {
            Self::Condition => &["stale", "suspect", "gone", "trouble"],
            Self::State => &["created", "running", "paused", "restarting", "removing", "exited", "dead"],
            Self::Health => &["starting", "healthy", "unhealthy"],
            _ => &[],
        }
    }
}

impl NumberField {
    pub(super) fn unit(self) -> Unit {
        match self {
            Self::Port => Unit::Port,
            Self::Age => Unit::Time,
            Self::Metric("Latency (p95)") => Unit::Latency,
            Self::Metric("CPU" | "Disk" | "Errors") | Self::MemoryShare => Unit::Percent,
            Self::Metric("Memory") => Unit::Bytes,
            Self::Metric("Network in" | "Network out" | "Disk read" | "Disk written") => Unit::Rate,
            Self::Restarts | Self::Metric(_) => Unit::Count,
        }
    }
}
