//! Control groups (cgroups(7)). The names of a process's cgroups show its container. The files of these cgroups show the
//! container's use of CPU, memory and disks. Version 1, version 2 and hybrids are supported. In a hybrid, some controllers use
//! version 1 and others version 2.
//!
//! The name of a cgroup alone does not prove that the cgroup belongs to a container. Users can create cgroups with any name
//! below `user.slice`. Programs in some containers can create cgroups with any name below the cgroup of their container.
//! Therefore this module checks who created a cgroup: by its whole path, and by the owner of its directory.

mod mounts;
mod name;
mod owner;
mod plain;
mod usage;

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use topology::ContainerId;

pub use mounts::{CgroupMounts, unescape as unescape_mount_path};
pub use plain::{PlainContainer, boot_id, id as plain_id, parse as parse_plain};
pub use usage::{CgroupDirs, CgroupMemory, CgroupUsageReader, CpuQuota, parse_stall};

/// Runtime of the containers of the host's own Docker daemon. Containers of other Docker daemons do not get this runtime. So
/// if the host's daemon does not know a container with this runtime, the container has been removed.
const DOCKER: &str = "docker";

/// Running containers whose usage cannot be read from cgroup files. The Docker probe measures these containers instead.
pub type UnmeasuredContainers = Arc<BTreeSet<ContainerId>>;

/// The container of a process, according to the cgroup names in `/proc/PID/cgroup`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CgroupMembership {
    /// The innermost container.
    pub id: ContainerId,
    /// `docker`, `containerd`, `podman` or `cri-o`. Empty if the cgroup names do not show the runtime. Also empty for
    /// containers of a Docker daemon that is not the host's own.
    pub runtime: &'static str,
    /// Paths of the container's own cgroups.
    pub paths: CgroupPaths,
    /// The program that created these cgroups.
    pub creator: CgroupCreator,
    /// The container around this one, if there is one.
    pub outer: Option<Box<CgroupMembership>>,
}

/// Paths of a container's own cgroups in each hierarchy, as seen from the cgroup namespace of this peer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CgroupPaths {
    /// In the version 2 hierarchy.
    pub unified: Option<String>,
    /// In the hierarchy of the version 1 controller `cpuacct`.
    pub cpuacct: Option<String>,
    /// In the hierarchy of the version 1 controller `memory`.
    pub memory: Option<String>,
    /// In the hierarchy of the version 1 controller `blkio`.
    pub blkio: Option<String>,
    /// In the hierarchy of the version 1 controller `cpu`.
    pub cpu: Option<String>,
    /// In the hierarchy of the version 1 controller `pids`.
    pub pids: Option<String>,
}

/// The program that created a container's cgroup and chose its name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CgroupCreator {
    /// A program with the host's root permissions, such as the Docker daemon.
    Host,
    /// A program of the user with this id.
    User(u32),
    /// A program in this container.
    Container(ContainerId),
}

/// A line of `/proc/PID/cgroup`: the cgroup of a process in one hierarchy.
#[derive(Clone, Copy, Debug)]
struct CgroupLine<'a> {
    hierarchy: &'a str,
    controllers: &'a str,
    path: &'a str,
}

impl<'a> CgroupLine<'a> {
    /// Parses lines of `hierarchy:controllers:path`.
    fn all(text: &'a str) -> impl Iterator<Item = Self> {
        text.lines().filter_map(|line| {
            let mut fields = line.splitn(3, ':');
            Some(Self { hierarchy: fields.next()?, controllers: fields.next()?, path: fields.next()? })
        })
    }

    /// Whether every container runtime moves its processes in this hierarchy. In other hierarchies of version 1, such as `rdma`, a
    /// process can stay in the cgroup of its runtime.
    fn is_always_managed(self) -> bool {
        self.controllers.split(',').any(|controller| matches!(controller, "cpuacct" | "devices" | "memory" | "pids"))
    }
}

/// Parses `/proc/PID/cgroup`. Returns the innermost container. `None` if no line names a container.
#[must_use]
pub fn parse(text: &str) -> Option<CgroupMembership> {
    let lines: Vec<_> = CgroupLine::all(text).map(|line| (line, name::containers(line.path))).collect();
    let mut found = nested_containers(&lines)?;
    for known in &mut found {
        for (line, containers) in &lines {
            let Some(container) = containers.iter().find(|container| container.id == known.id) else { continue };
            known.paths.add(line.hierarchy, line.controllers, &line.path[..container.end]);
        }
    }
    let inside =
        |outer: Option<CgroupMembership>, inner| Some(CgroupMembership { outer: outer.map(Box::new), ..inner });
    found.into_iter().fold(None, inside)
}

/// All containers of a process, the outermost first. With version 1, some lines can name only the outer containers.
fn nested_containers(lines: &[(CgroupLine<'_>, Vec<name::ContainerCgroup>)]) -> Option<Vec<CgroupMembership>> {
    let named = || lines.iter().filter(|(_, containers)| !containers.is_empty());
    let (_, managed) = named().min_by_key(|(line, _)| !line.is_always_managed())?;
    let contains =
        |containers: &[name::ContainerCgroup], id: &ContainerId| containers.iter().any(|container| container.id == *id);
    let innermost = &managed.last()?.id;
    let longer = named().map(|(_, containers)| containers).filter(|containers| contains(containers, innermost));
    let longest = longer.min_by_key(|containers| Reverse(containers.len()))?;
    let mut found: Vec<_> = longest.iter().map(CgroupMembership::of).collect();
    // A runtime in a container can create its cgroups at the root of the hierarchies. Then only the hierarchies that it does not
    // manage name the outer container.
    let mut outermost = named().filter(|(line, _)| !line.is_always_managed()).filter_map(|(_, all)| all.first());
    let outer = outermost.find(|outer| outer.creator == CgroupCreator::Host && !contains(longest, &outer.id));
    if let Some((outer, inner)) = outer.zip(found.first_mut().filter(|inner| inner.creator == CgroupCreator::Host)) {
        inner.creator = CgroupCreator::Container(outer.id.clone());
        inner.runtime = if inner.runtime == DOCKER { "" } else { inner.runtime };
        found.insert(0, CgroupMembership::of(outer));
    }
    Some(found)
}

impl CgroupMembership {
    fn of(container: &name::ContainerCgroup) -> Self {
        Self {
            id: container.id.clone(),
            runtime: container.runtime,
            paths: CgroupPaths::default(),
            creator: container.creator.clone(),
            outer: None,
        }
    }
}

impl CgroupPaths {
    /// Stores `path` in the fields of its hierarchy.
    fn add(&mut self, hierarchy: &str, controllers: &str, path: &str) {
        if hierarchy == "0" && controllers.is_empty() {
            self.unified = Some(path.to_owned());
        }
        for controller in controllers.split(',') {
            match controller {
                "cpuacct" => self.cpuacct = Some(path.to_owned()),
                "memory" => self.memory = Some(path.to_owned()),
                "blkio" => self.blkio = Some(path.to_owned()),
                "cpu" => self.cpu = Some(path.to_owned()),
                "pids" => self.pids = Some(path.to_owned()),
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(digit: char) -> String {
        digit.to_string().repeat(64)
    }

    #[test]
    fn a_process_is_in_the_innermost_container_its_cgroups_name() {
        let a = id('a');
        let b = id('b');
        let cases = [
            ("docker, v2, systemd", format!("0::/system.slice/docker-{a}.scope\n"), Some(("docker", &a))),
            ("docker, v2, cgroupfs", format!("0::/docker/{a}\n"), Some(("docker", &a))),
            ("docker, other parent", format!("0::/custom/{a}"), Some(("", &a))),
            ("docker, rootless", format!("0::/user.slice/user-1.slice/docker-{a}.scope"), Some(("", &a))),
            ("docker in docker", format!("0::/docker/{a}/docker/{b}"), Some(("", &b))),
            ("docker in docker, systemd", format!("0::/docker/{a}/system.slice/docker-{b}.scope"), Some(("", &b))),
            ("docker in a pod", format!("0::/kubepods/burstable/pod8a2f/{a}/docker/{b}"), Some(("", &b))),
            ("docker, the parent its own", format!("0::/some-host-1/docker/{a}"), Some(("docker", &a))),
            (
                "Kubernetes in docker",
                format!("0::/docker/{a}/kubelet.slice/cri-containerd-{b}.scope"),
                Some(("containerd", &b)),
            ),
            ("systemd in docker", format!("0::/docker/{a}/system.slice/nginx.service"), Some(("docker", &a))),
            (
                "containerd for Kubernetes, systemd",
                format!("0::/kubepods.slice/kubepods-pod1_2.slice/cri-containerd-{a}.scope"),
                Some(("containerd", &a)),
            ),
            (
                "containerd for Kubernetes, systemd's names on cgroupfs",
                format!("0::/system.slice/containerd.service/kubepods-burstable-pod1.slice:cri-containerd:{a}"),
                Some(("containerd", &a)),
            ),
            ("Kubernetes, cgroupfs", format!("0::/kubepods/burstable/pod8a2f/{a}"), Some(("", &a))),
            ("cri-o", format!("0::/kubepods.slice/crio-{a}.scope/container"), Some(("cri-o", &a))),
            ("cri-o's monitor", format!("0::/kubepods.slice/crio-conmon-{a}.scope"), None),
            ("podman", format!("0::/machine.slice/libpod-{a}.scope/container"), Some(("podman", &a))),
            (
                "podman in a systemd service",
                format!("0::/system.slice/web.service/libpod-payload-{a}"),
                Some(("podman", &a)),
            ),
            ("podman, cgroupfs", format!("0::/libpod_parent/libpod-{a}"), Some(("podman", &a))),
            ("podman's monitor", format!("0::/machine.slice/libpod-conmon-{a}.scope"), None),
            ("nerdctl", format!("0::/system.slice/nerdctl-{a}.scope"), Some(("containerd", &a))),
            ("nerdctl, cgroupfs", format!("0::/default/{a}"), Some(("containerd", &a))),
            ("seen from a cgroup namespace", format!("0::/../{a}"), Some(("", &a))),
            ("no container", "0::/system.slice/docker.service\n".to_owned(), None),
            ("root", "0::/\n".to_owned(), None),
            ("upper case is no id", format!("0::/docker/{}", id('A')), None),
            ("63 digits", format!("0::/docker/{}", &a[..63]), None),
            ("no cgroup file", "garbage\n0:\n::\n\u{0}".to_owned(), None),
            ("empty", String::new(), None),
        ];
        for (what, text, want) in cases {
            let got = parse(&text);
            let got = got.as_ref().map(|found| (found.runtime, found.id.as_str()));
            assert_eq!(got, want.map(|(runtime, id)| (runtime, id.as_str())), "{what}");
        }
    }

    #[test]
    fn a_nested_container_is_found_in_any_order_of_the_hierarchies() {
        let a = id('a');
        let b = id('b');
        let c = id('c');
        let cases = [
            // columns: a line that shows only outer containers, a line that shows the innermost one, expected containers
            (format!("13:rdma:/docker/{a}"), format!("4:memory:/docker/{a}/docker/{b}"), vec![&b, &a]),
            (format!("9:pids:/docker/{a}"), format!("0::/docker/{a}/docker/{b}"), vec![&b, &a]),
            (format!("1:name=systemd:/docker/{a}/docker.service"), format!("4:memory:/docker/{b}"), vec![&b, &a]),
            (format!("13:misc:/docker/{a}/docker/{b}"), format!("3:cpu:/docker/{a}/docker/{b}/{c}"), vec![&c, &b, &a]),
            // The cgroups of a user do not take a process out of a container of the host.
            (format!("0::/user.slice/{b}/{c}"), format!("4:memory:/docker/{a}"), vec![&a]),
        ];
        for (outer, inner, want) in cases {
            for text in [format!("{outer}\n{inner}\n"), format!("{inner}\n{outer}\n")] {
                let innermost = parse(&text).expect("a container");
                let chain = std::iter::successors(Some(&innermost), |inner| inner.outer.as_deref());
                assert_eq!(chain.map(|container| container.id.as_str()).collect::<Vec<_>>(), want, "{text}");
                assert_eq!(innermost.creator == CgroupCreator::Host, want.len() == 1, "{text}");
                assert_eq!(innermost.runtime == DOCKER, want.len() == 1, "{text}");
            }
        }
    }

    #[test]
    fn the_whole_path_shows_who_created_the_cgroup() {
        let a = id('a');
        let b = id('b');
        let inside = |id: &str| CgroupCreator::Container(ContainerId::new(id).expect("an id"));
        let user = "/user.slice/user-1000.slice/user@1000.service";
        let cases = [
            (format!("/docker/{a}"), vec![CgroupCreator::Host]),
            (format!("/user-1000.slice/docker-{a}.scope"), vec![CgroupCreator::Host]),
            (format!("/user.slice/docker/{a}"), vec![CgroupCreator::User(0)]),
            (format!("/user.slice/user-1000.slice/session-3.scope/docker/{a}"), vec![CgroupCreator::User(1000)]),
            (format!("{user}/docker/{a}"), vec![CgroupCreator::User(1000)]),
            (format!("{user}/system.slice/docker-{a}.scope"), vec![CgroupCreator::User(1000)]),
            (format!("{user}/user.slice/libpod-{a}.scope/container"), vec![CgroupCreator::User(1000)]),
            (format!("{user}/docker/{a}/docker/{b}"), vec![CgroupCreator::User(1000), inside(&a)]),
            (format!("/docker/{a}/docker/{b}"), vec![CgroupCreator::Host, inside(&a)]),
            (format!("/docker/{a}{user}/docker/{b}"), vec![CgroupCreator::Host, CgroupCreator::User(1000)]),
        ];
        for (path, want) in cases {
            for line in [format!("0::{path}"), format!("1:name=systemd:{path}\n0::/user.slice")] {
                let innermost = parse(&line).map(Box::new);
                let chain = std::iter::successors(innermost.as_deref(), |inner| inner.outer.as_deref());
                let mut creators: Vec<_> = chain.map(|container| container.creator.clone()).collect();
                creators.reverse();
                assert_eq!(creators, want, "{line}");
            }
        }
    }

    #[test]
    fn the_paths_are_those_of_the_container_itself() {
        let a = id('a');
        let v1 = format!(
            "12:name=systemd:/docker/{a}/init.scope\n5:memory:/docker/{a}/init.scope\n3:cpu,cpuacct:/docker/{a}\n0::/\n"
        );
        let own = format!("/docker/{a}");
        let [cpu, cpuacct, memory] = [(); 3].map(|()| Some(own.clone()));
        let want = CgroupPaths { cpu, cpuacct, memory, ..CgroupPaths::default() };
        assert_eq!(parse(&v1).map(|found| found.paths), Some(want), "v1");
        let hybrid = format!("4:memory:/docker/{a}\n1:name=systemd:/docker/{a}\n0::/docker/{a}/x\n");
        let want = CgroupPaths { unified: Some(own.clone()), memory: Some(own), ..CgroupPaths::default() };
        assert_eq!(parse(&hybrid).map(|found| found.paths), Some(want), "hybrid");
    }
}
