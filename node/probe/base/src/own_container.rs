//! The container in which this peer runs, if there is one. Without the right options, a container hides the host from its
//! programs.

use std::fmt;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::os::fd::AsFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

/// Number of `CAP_SYS_PTRACE` (linux/capability.h).
const SYS_PTRACE: u32 = 19;

/// SELinux types of processes that may read other processes.
const UNCONFINED_TYPES: [&str; 3] = ["spc_t", "unconfined_t", "container_runtime_t"];

/// Names of small init programs. As process 1 of a container, they only start one program and remove ended processes. Any other
/// process 1, such as systemd, can also be the parent of a peer that runs in the background.
const INITS: [&str; 5] = ["docker-init", "podman-init", "catatonit", "dumb-init", "tini"];

/// Whether this process runs in a container. Docker and podman create a file in each container. Kubernetes and others set an
/// environment variable.
#[must_use]
pub fn is_in_container() -> bool {
    ["/.dockerenv", "/run/.containerenv"].iter().any(|file| Path::new(file).exists())
        || ["container", "KUBERNETES_SERVICE_HOST"].iter().any(|name| std::env::var_os(name).is_some())
}

/// Moves this process into the cgroup namespace of the host, if it runs in a container. In the namespace of its container, the peer
/// could not find the cgroups of other containers. Kubernetes and podman's Docker API have no option that avoids this namespace. If
/// the move fails, the peer reports the missing option.
///
/// Call this before other threads are started, because the kernel moves only the calling thread.
pub fn join_host_cgroups(proc_root: &Path) {
    if let Some(namespace) = File::open(proc_root.join("1/ns/cgroup")).ok().filter(|_| is_in_container()) {
        let _ = move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::ControlGroup));
    }
}

/// The root directory of the host's first process. It leads to the files of the host, also from a container.
const HOST_ROOT: &str = "/proc/1/root";

/// The path at which this peer finds a file or directory of the host. In a container, this path differs from the path on the host. It
/// stays valid if the file is replaced, for example if a container runtime creates its socket again.
pub fn host_path(path: &str) -> String {
    // If this peer has no permission to see the host's root directory, the file can still be mounted in the container at the same
    // path.
    if file_id(HOST_ROOT).is_none_or(|of_host| file_id("/") == Some(of_host)) {
        return path.to_owned();
    }
    // `/var/run` is a link to `/run`. It is an absolute link, so it would lead to the `/run` of the container.
    let below_root = path.strip_prefix("/var").filter(|rest| rest.starts_with("/run/")).unwrap_or(path);
    format!("{HOST_ROOT}{below_root}")
}

/// A path to the file at `path` that stays valid when the host replaces the file. If the file is mounted in the container of this
/// peer, `path` would still lead to the old file. So the result is the [`host_path`], if it leads to the same file now.
pub fn lasting_path(path: String) -> String {
    let of_host = host_path(&path);
    let is_same = file_id(&of_host).is_some_and(|id| file_id(&path) == Some(id));
    if is_same { of_host } else { path }
}

/// The file system and the inode. `None` if the file cannot be found.
fn file_id(path: &str) -> Option<(u64, u64)> {
    fs::metadata(path).map(|file| (file.dev(), file.ino())).ok()
}

/// The path on the host, for a path from [`host_path`].
pub fn path_on_host(path: &str) -> &str {
    path.strip_prefix(HOST_ROOT).unwrap_or(path)
}

/// A text for people about the options that the container of this peer lacks. `None` if the container hides nothing of the host, or
/// if there is no container.
pub fn problem(proc_root: &Path) -> Option<String> {
    let missing = if is_in_container() { missing_options(proc_root) } else { Vec::new() };
    let missing: Vec<String> = missing.iter().map(ToString::to_string).collect();
    let texts = missing.join("; ");
    (!texts.is_empty()).then(|| format!("start this container with more options: {texts}"))
}

/// An option that the container of this peer lacks. `Display` names the option and what is missing without it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MissingOption {
    HostProcesses,
    HostNetwork,
    HostCgroups,
    NoAppArmor,
    NoSelinux,
    InspectProcesses,
}

impl fmt::Display for MissingOption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (option, why) = match self {
            Self::HostProcesses => ("--pid=host", "the processes of the host are missing"),
            Self::HostNetwork => ("--network=host", "other hosts cannot reach the addresses of this peer"),
            Self::HostCgroups => ("--cgroupns=host", "CPU and memory of the containers are missing"),
            Self::NoAppArmor => ("--security-opt=apparmor=unconfined", "AppArmor hides the processes of the host"),
            Self::NoSelinux => ("--security-opt=label=disable", "SELinux hides the processes of the host"),
            Self::InspectProcesses => ("--cap-add=SYS_PTRACE", "connections of the host's processes are missing"),
        };
        write!(f, "without {option}, {why}")
    }
}

/// The options that the container of this peer lacks. If several options are missing, the result may not contain all of them, because
/// some can be checked only after others were added.
fn missing_options(proc_root: &Path) -> Vec<MissingOption> {
    let read = |file: &str| fs::read_to_string(proc_root.join(file)).unwrap_or_default();
    let namespace = |file: &str| fs::read_link(proc_root.join(file));
    let status = read("self/status");
    let field = |name: &str| status.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next());
    let mut missing = Vec::new();
    match namespace("1/ns/mnt") {
        Ok(init) if namespace("self/ns/mnt").is_ok_and(|own| own == init) => {
            // This peer and process 1 have the same files. Usually, this means that the container hides the processes of the host.
            // Then process 1 is the peer itself, or its parent from `docker run --init`. If process 1 is another program, the
            // container is used like a host, for example by a developer, and no option is missing.
            let is_started_by_init = || field("PPid:") == Some("1") && INITS.contains(&read("1/comm").trim_end());
            if field("Pid:") == Some("1") || is_started_by_init() {
                missing.push(MissingOption::HostProcesses);
            }
            return missing;
        }
        Ok(_) => {
            let [own, of_host] = ["self/ns/net", "1/ns/net"].map(|file| namespace(file).ok());
            if own != of_host {
                missing.push(MissingOption::HostNetwork);
            }
        }
        // Only root may normally read the namespaces of process 1. For other users, this error is normal and shows no missing option.
        Err(error) if error.kind() == ErrorKind::PermissionDenied && field("Uid:") == Some("0") => {
            let label = Some(read("self/attr/apparmor/current")).filter(|label| !label.is_empty());
            missing.extend(hidden_by(&label.unwrap_or_else(|| read("self/attr/current")), field("CapEff:")));
        }
        Err(_) => {}
    }
    // A process sees the cgroups outside of its cgroup namespace as `/..`.
    if read("1/cgroup").contains(":/..") {
        missing.push(MissingOption::HostCgroups);
    }
    missing
}

/// Why root may not inspect the processes of the host. `label` is the label of this process from a security module: `PROFILE (MODE)`
/// from AppArmor, or `USER:ROLE:TYPE:LEVEL` from SELinux. `capabilities` is a hexadecimal number.
fn hidden_by(label: &str, capabilities: Option<&str>) -> Option<MissingOption> {
    let label = label.trim_matches(['\0', '\n']);
    if label.ends_with("(enforce)") {
        return Some(MissingOption::NoAppArmor);
    }
    if label.split(':').nth(2).is_some_and(|process_type| !UNCONFINED_TYPES.contains(&process_type)) {
        return Some(MissingOption::NoSelinux);
    }
    let capabilities = u64::from_str_radix(capabilities?, 16).ok()?;
    (capabilities & (1 << SYS_PTRACE) == 0).then_some(MissingOption::InspectProcesses)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    /// A `/proc` with the namespaces and cgroups of process 1 and of this peer.
    fn proc_with(status: &str, [own, init]: [&[(&str, u32)]; 2], init_cgroup: &str) -> tempfile::TempDir {
        let proc_root = tempfile::tempdir().unwrap();
        for (process, namespaces) in [("self", own), ("1", init)] {
            let directory = proc_root.path().join(process);
            fs::create_dir_all(directory.join("ns")).unwrap();
            for (name, inode) in namespaces {
                symlink(format!("{name}:[{inode}]"), directory.join("ns").join(name)).unwrap();
            }
        }
        fs::write(proc_root.path().join("self/status"), status).unwrap();
        fs::write(proc_root.path().join("1/cgroup"), init_cgroup).unwrap();
        fs::write(proc_root.path().join("1/comm"), "docker-init\n").unwrap();
        proc_root
    }

    #[test]
    fn namespaces_show_which_options_are_missing() {
        use MissingOption::{HostCgroups, HostNetwork, HostProcesses};
        type Namespaces<'a> = &'a [(&'a str, u32)];
        let own: [(&str, u32); 2] = [("mnt", 7), ("net", 8)];
        let host: [(&str, u32); 2] = [("mnt", 1), ("net", 2)];
        let main = "Pid:\t1\nPPid:\t0\n";
        let started_by_init = "Pid:\t9\nPPid:\t1\n";
        let other = "Pid:\t70\nPPid:\t60\n";
        let v1 = "1:name=systemd:/init.scope\n0::/\n";
        let v2 = "0::/init.scope\n";
        // Columns: what; status of this peer; namespaces of process 1; its cgroups; the missing options.
        let cases: [(_, _, Namespaces<'_>, _, &[MissingOption]); 8] = [
            ("all options", other, &[("mnt", 1), ("net", 8)], v2, &[]),
            ("all options, version 1", other, &[("mnt", 1), ("net", 8)], v1, &[]),
            ("own network", other, &host, v2, &[HostNetwork]),
            ("own cgroups", other, &[("mnt", 1), ("net", 8)], "0::/../../init.scope\n", &[HostCgroups]),
            ("own network and cgroups", other, &host, "1:name=systemd:/../..\n0::/\n", &[HostNetwork, HostCgroups]),
            ("no option", main, &own, "0::/\n", &[HostProcesses]),
            ("no option but --init", started_by_init, &own, "0::/\n", &[HostProcesses]),
            ("a container that stands for the host", other, &own, "0::/\n", &[]),
        ];
        for (what, status, init, cgroup, want) in cases {
            let proc_root = proc_with(status, [&own, init], cgroup);
            assert_eq!(missing_options(proc_root.path()), want, "{what}");
        }
    }

    #[test]
    fn a_container_that_stands_for_the_host_adopts_a_peer_in_the_background() {
        let namespaces: [(&str, u32); 2] = [("mnt", 7), ("net", 8)];
        let proc_root = proc_with("Pid:\t9\nPPid:\t1\n", [&namespaces, &namespaces], "0::/\n");
        fs::write(proc_root.path().join("1/comm"), "systemd\n").unwrap();
        assert_eq!(missing_options(proc_root.path()), []);
    }

    #[test]
    fn the_label_of_a_process_shows_which_security_module_hides_the_host() {
        use MissingOption::{InspectProcesses, NoAppArmor, NoSelinux};
        let all = Some("000001ffffffffff");
        let default = Some("00000000a80425fb");
        let cases = [
            ("docker-default (enforce)\n", all, Some(NoAppArmor)),
            ("cri-containerd.apparmor.d (enforce)\n", default, Some(NoAppArmor)),
            ("docker-default (complain)\n", default, Some(InspectProcesses)),
            ("unconfined\n", default, Some(InspectProcesses)),
            ("unconfined\n", all, None),
            ("system_u:system_r:container_t:s0:c57,c999\0", all, Some(NoSelinux)),
            ("system_u:system_r:spc_t:s0\0", default, Some(InspectProcesses)),
            ("", default, Some(InspectProcesses)),
            ("", None, None),
        ];
        for (label, capabilities, want) in cases {
            assert_eq!(hidden_by(label, capabilities), want, "{label:?}, {capabilities:?}");
        }
    }
}
