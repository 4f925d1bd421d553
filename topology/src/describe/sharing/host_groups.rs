//! The groups of one host.

use std::collections::BTreeMap;

use super::{Group, Member, cut};
use crate::describe::metadata::HIDDEN;
use crate::describe::summary::container_label;
use crate::model::fact::{Container, Mount};
use crate::model::graph::HostGraph;
use crate::model::workload::is_sandbox;

/// The containers in this network of Swarm only get requests from its load balancer.
const SWARM_INGRESS: &str = "ingress";

/// Files and directories of the system. Containers mount them to learn about their host, and not to exchange data.
const SYSTEM_PATHS: [&str; 19] = [
    "/dev",
    "/etc/group",
    "/etc/hostname",
    "/etc/hosts",
    "/etc/localtime",
    "/etc/machine-id",
    "/etc/os-release",
    "/etc/passwd",
    "/etc/resolv.conf",
    "/etc/ssl/certs",
    "/etc/timezone",
    "/lib/modules",
    "/proc",
    "/run/secrets/kubernetes.io",
    "/run/udev",
    "/sys",
    "/usr/lib/modules",
    "/usr/share/zoneinfo",
    "/var/run/secrets/kubernetes.io",
];

/// Maximum number of networks that a container gets from the owner of its namespace. The probes have the same limit. Without it, the
/// facts of another peer could need memory for the product of their networks and their containers.
const BORROWED_NETWORKS_MAX: usize = 64;

/// A runtime and its user. Each has its own names for networks and volumes.
type Runtime<'a> = (&'a str, Option<u32>);

/// Members by the name of their group. Paths of the host belong to no runtime.
type MembersByName<'a> = BTreeMap<(&'a str, Option<Runtime<'a>>), Vec<Member<'a>>>;

/// The running containers of a host.
pub(super) struct HostContainers<'a> {
    graph: &'a HostGraph,
    /// Each container with the owner of its network namespace, ordered by label. Most containers are their own owners.
    containers: Vec<(&'a Container, &'a Container)>,
}

impl<'a> HostContainers<'a> {
    pub(super) fn of(graph: &'a HostGraph) -> Self {
        let mut containers = graph.namespace_owners();
        containers.retain(|(container, _)| !is_sandbox(container));
        containers.sort_by_cached_key(|(container, _)| container_label(container));
        Self { graph, containers }
    }

    /// The networks in which containers have an address. So `host` and `none` are not among them.
    pub(super) fn networks(&self) -> Vec<Group<'a>> {
        let mut networks = MembersByName::new();
        for &(container, owner) in &self.containers {
            let count = if container.id == owner.id { usize::MAX } else { BORROWED_NETWORKS_MAX };
            for (name, addresses) in owner.networks.iter().take(count).filter(|(name, _)| *name != SWARM_INGRESS) {
                let Some(address) = addresses.first() else { continue };
                let member = Member { container: owner, ..Member::new(container, &address.to_string()) };
                networks.entry((name, Some(runtime(owner)))).or_default().push(member);
            }
        }
        self.named_groups("network", networks).collect()
    }

    pub(super) fn volumes(&self) -> Vec<Group<'a>> {
        let mut volumes = MembersByName::new();
        for &(container, _) in &self.containers {
            for mount in container.mounts.iter().filter(|mount| can_be_shared(mount)) {
                let runtime = (mount.kind == "volume").then(|| runtime(container));
                let members = volumes.entry((&mount.source, runtime)).or_default();
                let member = Member { read_only: mount.read_only, ..Member::new(container, &mount.target) };
                // A container can mount a volume several times. Then a mount that can write counts.
                match members.last_mut().filter(|last| last.id == member.id) {
                    Some(last) if last.read_only && !member.read_only => *last = member,
                    Some(_) => {}
                    None => members.push(member),
                }
            }
        }
        self.named_groups("volume", volumes).filter(|group| group.members.len() > 1).collect()
    }

    pub(super) fn namespaces(&self) -> Vec<Group<'a>> {
        let mut namespaces = BTreeMap::new();
        for &(guest, owner) in self.containers.iter().filter(|(guest, owner)| guest.id != owner.id) {
            let members = namespaces.entry((container_label(owner), &owner.id));
            members
                .or_insert_with(|| Vec::from_iter((!is_sandbox(owner)).then(|| Member::new(owner, ""))))
                .push(Member::new(guest, ""));
        }
        namespaces
            .into_iter()
            .filter(|(_, members)| members.len() > 1)
            .map(|((name, id), members)| self.group("namespace", id.as_str(), name, members))
            .collect()
    }

    fn named_groups(&self, kind: &'static str, groups: MembersByName<'a>) -> impl Iterator<Item = Group<'a>> {
        groups.into_iter().map(move |((name, runtime), members)| {
            let (runtime, user) = runtime.unwrap_or_default();
            self.group(kind, &format!("{};{};{}", cut(runtime), user.unwrap_or(0), cut(name)), name, members)
        })
    }

    /// `key` is unique among the groups of this kind on this host.
    fn group(&self, kind: &str, key: &str, name: &'a str, members: Vec<Member<'a>>) -> Group<'a> {
        let peer = &self.graph.peer;
        Group { id: format!("{kind};{peer};{key}"), name: cut(name), host: cut(self.graph.name()), members, peer }
    }
}

fn runtime(container: &Container) -> Runtime<'_> {
    (&container.runtime, container.user)
}

fn can_be_shared(mount: &Mount) -> bool {
    // Different sources can look the same after the probe has masked or shortened them.
    let is_complete = !mount.source.is_empty() && !mount.source.contains(HIDDEN) && !mount.source.ends_with('…');
    let is_of_system = || is_system_path(&mount.source) || is_system_path(&mount.target);
    is_complete && (mount.kind == "volume" || (mount.kind == "bind" && !is_of_system()))
}

fn is_system_path(path: &str) -> bool {
    let mut rests = SYSTEM_PATHS.iter().filter_map(|system| path.strip_prefix(system));
    rests.any(|rest| rest.is_empty() || rest.starts_with('/'))
}
