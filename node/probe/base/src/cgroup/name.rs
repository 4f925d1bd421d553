//! Finds container ids in the names of cgroups. Each runtime has its own format.

use topology::ContainerId;

use super::{CgroupCreator, DOCKER};

/// Number of digits in a container's id. All supported runtimes use a SHA-256 hash or a random number of the same length.
const ID_DIGITS: usize = 64;

/// A container found in a cgroup's path.
#[derive(Debug)]
pub(super) struct ContainerCgroup {
    pub(super) id: ContainerId,
    pub(super) runtime: &'static str,
    /// Length of the path up to and including the component with the id.
    pub(super) end: usize,
    pub(super) creator: CgroupCreator,
}

/// The cgroup of all users' processes (systemd.special(7)). Users can create cgroups with any name below it.
pub(super) const USERS: &str = "user.slice";

/// The creator of cgroups that are directly in `user.slice`, or in a machine of LXC, systemd-nspawn or libvirt.
const ROOT: CgroupCreator = CgroupCreator::User(0);

/// Text before the id in the name of a cgroup, and the runtime that uses this text. Cgroups of monitor processes
/// (`libpod-conmon-…`) have other prefixes, so they do not match.
const PREFIXES: [(&str, &str); 7] = [
    ("docker-", DOCKER),
    ("cri-containerd-", "containerd"),
    ("nerdctl-", "containerd"),
    ("crio-", "cri-o"),
    ("libpod-", "podman"),
    ("libpod-payload-", "podman"),
    ("", ""),
];

/// All containers in the path of a cgroup, the outermost container first.
pub(super) fn containers(path: &str) -> Vec<ContainerCgroup> {
    let mut found = Vec::new();
    let mut creator = CgroupCreator::Host;
    let mut is_in_machine = false;
    let mut start = 0;
    for component in path.split('/') {
        let end = start + component.len();
        match container(component).filter(|_| start > 0) {
            Some((id, runtime)) => {
                let runtime = if runtime.is_empty() { by_parent(&path[..start - 1]) } else { runtime };
                // The host's Docker daemon does not create cgroups inside the cgroups of users or other containers.
                let runtime = if runtime == DOCKER && creator != CgroupCreator::Host { "" } else { runtime };
                let inside = CgroupCreator::Container(id.clone());
                found.push(ContainerCgroup { id, runtime, end, creator: std::mem::replace(&mut creator, inside) });
                is_in_machine = false;
            }
            // A machine has its own users. So a user that the path names after the machine is not a user of the host.
            None if is_in_machine => {}
            None if creator == CgroupCreator::Host && is_machine(component) => (creator, is_in_machine) = (ROOT, true),
            // The first user other than root in the path is the creator, because that user can choose all names that follow
            // in the path.
            None if creator == ROOT => creator = CgroupCreator::User(user(component).unwrap_or(0)),
            None if component == USERS && !matches!(creator, CgroupCreator::User(_)) => creator = ROOT,
            None => {}
        }
        start = end + 1;
    }
    found
}

/// Whether LXC, systemd-nspawn or libvirt created this cgroup for a container. The programs in the container choose the names
/// of all cgroups below it.
fn is_machine(component: &str) -> bool {
    let is_any = |prefix: &str, suffix: &str| component.starts_with(prefix) && component.ends_with(suffix);
    component == "lxc"
        || is_any("lxc.payload", "")
        || is_any("machine-", ".scope")
        || is_any("systemd-nspawn@", ".service")
}

/// The user in the name of a slice or service that systemd creates for each user: `user-1000.slice`, `user@1000.service`.
fn user(component: &str) -> Option<u32> {
    let slice = || component.strip_prefix("user-")?.strip_suffix(".slice");
    let service = || component.strip_prefix("user@")?.strip_suffix(".service");
    slice().or_else(service)?.parse().ok()
}

/// Parses a component that names a container: `ID`, `RUNTIME-ID`, `RUNTIME-ID.scope` or `SLICE:RUNTIME:ID`.
fn container(component: &str) -> Option<(ContainerId, &'static str)> {
    let bare = component.strip_suffix(".scope").unwrap_or(component);
    let split = bare.len().checked_sub(ID_DIGITS)?;
    let before = bare.get(..split)?;
    let digits = bare.get(split..)?;
    if !digits.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f')) {
        return None;
    }
    // The kubelet can use the systemd driver while the runtime uses cgroupfs. The cgroup is then named `SLICE:RUNTIME:ID`,
    // which is the argument that was meant for systemd.
    let runtime = match before.rsplit_once(':') {
        Some(("", _)) => return None,
        Some((slice, "")) => prefix_of(&format!("{}-", slice.rsplit(':').next()?))?,
        Some(_) => return None,
        None => prefix_of(before)?,
    };
    Some((ContainerId::new(digits).ok()?, runtime))
}

fn prefix_of(before: &str) -> Option<&'static str> {
    PREFIXES.iter().find(|(prefix, _)| *prefix == before).map(|(_, runtime)| *runtime)
}

/// The runtime of a container whose cgroup has only the id as its name. The name of the parent cgroup shows the runtime.
/// Empty if unknown.
fn by_parent(parent: &str) -> &'static str {
    match parent.rsplit('/').next() {
        Some(DOCKER) => DOCKER,
        // The default namespace of containerd, which nerdctl and ctr use.
        Some("default") => "containerd",
        _ => "",
    }
}
