//! The values of a node in the fields of a search. They are read from the facts of the node.

use std::borrow::Cow;

use super::fields::TextField;
use crate::cluster::objects::ObjectSets;
use crate::describe::summary::{container_label, label};
use crate::describe::{metadata, names, proxy_urls};
use crate::model::fact::{Container, Host, Process};
use crate::model::workload::labels;
use crate::view::condition;
use crate::view::node::{Node, NodeSubject};

/// The facts behind a subject. A process also has those of its container and its host.
#[derive(Clone, Copy, Default)]
struct Facts<'a> {
    host: Option<&'a Host>,
    container: Option<&'a Container>,
    process: Option<&'a Process>,
}

impl<'a> Facts<'a> {
    fn of(subject: &'a NodeSubject) -> Self {
        match subject {
            NodeSubject::Host { host, .. } => Self { host: Some(host), ..Self::default() },
            NodeSubject::Process { host, process, container, .. } => {
                Self { host: Some(host), container: container.as_deref(), process: Some(process) }
            }
            NodeSubject::Container { host, container, .. } => {
                Self { host: Some(host), container: Some(container), ..Self::default() }
            }
            NodeSubject::Pseudo { host } => Self { host: host.as_deref(), ..Self::default() },
            NodeSubject::Group { .. } | NodeSubject::Collection(_) | NodeSubject::Service { .. } => Self::default(),
        }
    }
}

fn borrowed<'a>(texts: impl IntoIterator<Item = &'a str>) -> Vec<Cow<'a, str>> {
    texts.into_iter().map(Cow::Borrowed).collect()
}

fn owned<'a>(texts: impl IntoIterator<Item = String>) -> Vec<Cow<'a, str>> {
    texts.into_iter().map(Cow::Owned).collect()
}

/// The texts in a field. `subject` is that of the node, or a member of it if the node is a group.
pub(super) fn texts<'a>(
    field: TextField,
    node: &Node,
    subject: &'a NodeSubject,
    objects: &ObjectSets,
) -> Vec<Cow<'a, str>> {
    let Facts { host, container, process } = Facts::of(subject);
    let containers = container.into_iter();
    match field {
        TextField::Name => names(node, subject),
        TextField::Image => borrowed(containers.map(|container| container.image.as_str())),
        TextField::Host => borrowed(host.into_iter().flat_map(host_names)),
        TextField::Container => {
            borrowed(containers.flat_map(|container| [container_label(container), &container.name]))
        }
        TextField::Command => {
            let own = process.map(|process| &process.command_line).or(container.map(|container| &container.command));
            borrowed(own.map(String::as_str))
        }
        TextField::Id => owned(id(subject)),
        TextField::Address => addresses(subject),
        TextField::Condition => {
            let stale = node.life.stale().map(|stale| format!("stale ({})", stale.state));
            owned(stale.into_iter().chain(condition::troubles(subject).map(|trouble| format!("trouble ({trouble})"))))
        }
        TextField::State => borrowed(containers.map(|container| metadata::state(container.state))),
        TextField::Health => borrowed(containers.map(|container| metadata::health(container.health))),
        TextField::Label => {
            owned(containers.flat_map(|container| &container.labels).map(|(name, value)| format!("{name}={value}")))
        }
        // A collection has its project even without a container.
        TextField::LabelValue(names)
            if names.contains(&labels::POD_NAMESPACE)
                && let NodeSubject::Collection(collection) = subject =>
        {
            owned(collection.project().map(|(_, cluster, project)| objects.qualified(cluster, project)))
        }
        TextField::LabelValue(names) => {
            let values =
                containers.flat_map(|container| names.iter().filter_map(move |name| container.labels.get(*name)));
            borrowed(values.map(String::as_str))
        }
        TextField::Url => owned(containers.flat_map(proxy_urls::of)),
        TextField::Network => borrowed(
            containers
                .flat_map(|container| container.networks.keys().chain([&container.network_mode]))
                .map(String::as_str),
        ),
        TextField::User => borrowed(process.map(|process| process.user.as_str())),
        TextField::Mount => borrowed(
            containers.flat_map(|container| &container.mounts).flat_map(|mount| [&*mount.source, &*mount.target]),
        ),
        TextField::Environment => {
            let variables = containers.flat_map(|container| &container.env);
            owned(variables.map(|(name, value)| format!("{name}={}", value.as_deref().unwrap_or("***"))))
        }
        TextField::OperatingSystem => borrowed(host.into_iter().flat_map(|host| [&*host.os, &*host.kernel])),
    }
}

/// The names of a subject. Nodes that stand for no facts have only their label.
fn names<'a>(node: &Node, subject: &'a NodeSubject) -> Vec<Cow<'a, str>> {
    match subject {
        NodeSubject::Host { host, .. } => borrowed(host_names(host)),
        NodeSubject::Process { process, .. } => borrowed([process.name.as_str()]),
        NodeSubject::Container { container, .. } => borrowed([container_label(container), &container.name]),
        NodeSubject::Group { .. } => owned([label(node).0]),
        NodeSubject::Collection(collection) => {
            let name = label(node).0;
            owned(collection.project().map(|(.., project)| format!("{project}/{name}")).into_iter().chain([name]))
        }
        NodeSubject::Service { .. } | NodeSubject::Pseudo { .. } => owned(<[String; 2]>::from(label(node))),
    }
}

/// Whether commands accept `name` for the container of a subject.
pub(super) fn is_called(subject: &NodeSubject, name: &str) -> bool {
    match (subject.peer(), Facts::of(subject)) {
        (Some(peer), Facts { host: Some(host), container: Some(container), .. }) => {
            names::is_called(peer, host, container, name)
        }
        _ => false,
    }
}

/// The full name of a host, and its first part.
pub(super) fn host_names(host: &Host) -> impl Iterator<Item = &str> {
    [host.name.as_str()].into_iter().chain(host.name.split_once('.').map(|(first, _)| first))
}

fn id(subject: &NodeSubject) -> Option<String> {
    match subject {
        NodeSubject::Host { peer, .. } => Some(peer.to_string()),
        NodeSubject::Process { process, .. } => Some(process.id.pid.to_string()),
        NodeSubject::Container { container, .. } => Some(container.id.to_string()),
        NodeSubject::Group { .. }
        | NodeSubject::Collection(_)
        | NodeSubject::Service { .. }
        | NodeSubject::Pseudo { .. } => None,
    }
}

/// The addresses of a host or of a container. A process has the addresses of its container.
fn addresses<'a>(subject: &NodeSubject) -> Vec<Cow<'a, str>> {
    match subject {
        NodeSubject::Host { host, .. } => owned(host.networks.iter().map(|network| network.address.to_string())),
        _ => {
            let addresses =
                Facts::of(subject).container.into_iter().flat_map(|container| container.networks.values().flatten());
            owned(addresses.map(ToString::to_string))
        }
    }
}

/// Number of restarts of a container.
pub(super) fn restarts(subject: &NodeSubject) -> Option<u64> {
    Facts::of(subject).container.map(|container| container.restart_count)
}

/// The ports that a container exposes or publishes.
pub(super) fn container_ports(subject: &NodeSubject) -> impl Iterator<Item = u16> {
    let ports = if let NodeSubject::Container { container, .. } = subject { &*container.ports } else { &[] };
    ports.iter().flat_map(|port| [port.container_port].into_iter().chain(port.published.map(|at| at.port())))
}
