//! The names and ids of the nodes in a diagram.

use std::collections::BTreeMap;

use super::Grouping;
use crate::describe::summary;
use crate::model::fact::{Container, Host};
use crate::model::workload::{Workload, WorkloadKind};
use crate::view::node::{Node, NodeId, NodeSubject};

/// Maximum number of characters of a name. Longer names are cut.
const NAME_CHARS_MAX: usize = 120;

/// Stands for a name that is missing, or that is only an id.
const UNNAMED: &str = "unnamed";

/// How a node is drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Shape {
    /// Something that a peer observes.
    Inside,
    /// The Internet, a known service, or unknown hosts.
    Outside,
}

/// All that a diagram shows of a node. Nodes of a view with equal names are one node of the diagram.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct NodeName {
    /// Empty if the node is in no group.
    pub(super) group: String,
    pub(super) label: String,
    pub(super) detail: String,
    pub(super) shape: Shape,
}

/// Where a node belongs.
#[derive(Clone, Copy)]
struct Place<'a> {
    /// The project of a service. `None` for all other nodes.
    project: Option<&'a str>,
    host: &'a Host,
}

impl NodeName {
    pub(super) fn of(node: &Node, grouping: Grouping) -> Self {
        let on = |host| Place { project: None, host };
        match &node.subject {
            NodeSubject::Container { host, container, .. } => {
                let (name, place) = of_container(container, host);
                Self::placed(&name, "", place, grouping)
            }
            NodeSubject::Process { host, process, container, .. } => {
                let container = container.as_ref().filter(|container| !container.is_system_unit());
                let (owner, place) =
                    container.map_or((String::new(), on(host)), |container| of_container(container, host));
                Self::placed(or_unnamed(&process.name), &owner, place, grouping)
            }
            NodeSubject::Pseudo { host: Some(host) } => Self::placed("Uncontained", "", on(host), grouping),
            NodeSubject::Host { host, .. } => Self::new("", host_name(host), "", Shape::Inside),
            NodeSubject::Group { .. } => Self::new("", or_unnamed(&summary::label(node).0), "", Shape::Inside),
            NodeSubject::Collection(collection) => {
                // The names of pods change with each rollout.
                let name = match (&node.id, collection.replicas.first()) {
                    (NodeId::Pod(_), Some(pod)) => pod.names().workload.name.into_owned(),
                    (id, _) => collection.name(id),
                };
                let project = collection.project().map_or("", |(.., project)| project);
                let (group, detail) = if grouping == Grouping::Project { (project, "") } else { ("", project) };
                Self::new(group, or_unnamed(&name), detail, Shape::Inside)
            }
            NodeSubject::Service { .. } | NodeSubject::Pseudo { host: None } => {
                let (label, detail) = summary::label(node);
                let detail = match node.id {
                    NodeId::InternetIn => "inbound",
                    NodeId::InternetOut => "outbound",
                    _ => &detail,
                };
                Self::new("", or_unnamed(&label), detail, Shape::Outside)
            }
        }
    }

    /// The project tells services apart, because their replicas move between hosts. The host tells all other nodes apart. The
    /// second line has this name, unless the group shows it. `owner` is the container of a process.
    fn placed(label: &str, owner: &str, place: Place<'_>, grouping: Grouping) -> Self {
        let host = host_name(place.host);
        let (group, qualifier) = match (grouping, place.project) {
            (Grouping::Project, Some(project)) => (project, ""),
            (Grouping::Host, project) => (host, project.unwrap_or_default()),
            (Grouping::Project | Grouping::None, project) => ("", project.unwrap_or(host)),
        };
        let detail: Vec<&str> = [qualifier, owner].into_iter().filter(|part| !part.is_empty()).collect();
        Self::new(group, label, &detail.join("/"), Shape::Inside)
    }

    fn new(group: &str, label: &str, detail: &str, shape: Shape) -> Self {
        Self { group: printable(group), label: printable(label), detail: printable(detail), shape }
    }
}

fn of_container<'a>(container: &'a Container, host: &'a Host) -> (String, Place<'a>) {
    let Workload { kind, project, name } = Workload::of(container);
    let project = matches!(kind, WorkloadKind::Orchestrated(_)).then_some(project);
    (or_unnamed(&name).to_owned(), Place { project, host })
}

/// Some clouds name their hosts with twelve hexadecimal digits. Such a name is stable.
fn host_name(host: &Host) -> &str {
    if host.name.trim().is_empty() { UNNAMED } else { &host.name }
}

/// A short id is no name. It is the default host name of a container, and it stands for an image without a tag.
fn or_unnamed(name: &str) -> &str {
    let is_id = name.len() == 12 && name.bytes().all(|byte| byte.is_ascii_hexdigit());
    if is_id || name.trim().is_empty() { UNNAMED } else { name }
}

/// Replaces the characters that XML forbids, that a terminal executes, or that change how other text looks.
fn printable(name: &str) -> String {
    // The standard library escapes all characters that Unicode does not consider printable. It keeps a combining mark,
    // such as an accent, only after another character.
    let is_printable =
        |character: char| matches!(character, ' '..='~') || format!("a{character}").escape_debug().count() == 2;
    let characters = name.trim().chars().take(NAME_CHARS_MAX);
    characters.map(|character| if is_printable(character) { character } else { char::REPLACEMENT_CHARACTER }).collect()
}

/// Creates unique ids such as `n_shop_web`. An id follows from the name, so a new node does not change the lines of other nodes.
#[derive(Default)]
pub(super) struct IdSource {
    uses: BTreeMap<String, usize>,
}

impl IdSource {
    /// Joins the letters and digits of `parts`, in lower case. The first part is a prefix, so that no id is a keyword of Mermaid.
    /// Further names with the same letters get the endings `__2`, `__3`, and so on.
    pub(super) fn next(&mut self, parts: &[&str]) -> String {
        let words = parts.iter().flat_map(|part| part.split(|character: char| !character.is_ascii_alphanumeric()));
        let id = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join("_").to_ascii_lowercase();
        let uses = self.uses.entry(id.clone()).or_default();
        *uses += 1;
        if *uses == 1 { id } else { format!("{id}__{uses}") }
    }
}
