//! Containers whose cgroups have the name of a unit or machine instead of an id: services of systemd, and machines of LXC,
//! systemd-nspawn, libvirt and `ctr`. No container runtime describes them.
//!
//! Only cgroups that root has created count. These are the cgroups outside of other containers and of `user.slice`.

use std::path::Path;

use sha2::{Digest as _, Sha256};
use topology::ContainerId;
use topology::model::workload::programs::{PROGRAM, SYSTEMD};

use super::{CgroupLine, CgroupPaths, name};
use crate::kernel_file;

/// A container that only its cgroup shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlainContainer {
    /// No other host has a container with this id, although machines on several hosts can have the same name.
    pub id: ContainerId,
    /// Name of the unit, with its suffix, or of the machine.
    pub name: String,
    /// The program that manages it: `systemd`, `lxc`, `systemd-machined` or `containerd`.
    pub runtime: &'static str,
    /// Paths of the container's own cgroups.
    pub paths: CgroupPaths,
}

/// A container in the path of a cgroup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct PlainCgroup<'a> {
    runtime: &'static str,
    /// Name as in the path, with the escapes of systemd.
    name: &'a str,
    /// Length of the path up to and including the container's own cgroup.
    end: usize,
}

/// Parses `/proc/PID/cgroup`. `boot_id` distinguishes this host from all others. `None` if no line names such a container.
#[must_use]
pub fn parse(text: &str, boot_id: &str) -> Option<PlainContainer> {
    let lines: Vec<_> = CgroupLine::all(text).filter_map(|line| Some((line, find(line.path)?))).collect();
    // With version 1, the processes of a machine can stay in the service of their runtime in some hierarchies.
    let (_, PlainCgroup { runtime, name, .. }) =
        *lines.iter().min_by_key(|(line, cgroup)| (cgroup.runtime == SYSTEMD, !line.is_always_managed()))?;
    let mut paths = CgroupPaths::default();
    for (line, cgroup) in lines.iter().filter(|(_, cgroup)| (cgroup.runtime, cgroup.name) == (runtime, name)) {
        paths.add(line.hierarchy, line.controllers, &line.path[..cgroup.end]);
    }
    Some(PlainContainer { id: id(boot_id, runtime, name), name: unescape(name), runtime, paths })
}

/// The outermost container in the path of a cgroup. Root has created the first component that is not a slice, so the name of this
/// component shows the container.
fn find(path: &str) -> Option<PlainCgroup<'_>> {
    let mut end = 0;
    let mut components = path.split('/').map(|component| {
        let start = end;
        end = start + component.len() + 1;
        (component, start + component.len())
    });
    let is_slice = |component: &str| component.ends_with(".slice") && component != name::USERS;
    // A path that starts with `..` is outside the cgroup namespace of this peer.
    let (component, end) =
        components.find(|(component, _)| !matches!(*component, "" | "..") && !is_slice(component))?;
    let within = |prefix: &str, suffix: &str| component.strip_prefix(prefix)?.strip_suffix(suffix);
    let named = |runtime, name| Some(PlainCgroup { runtime, name, end });
    if let Some(name) = within("lxc.payload.", "") {
        return named("lxc", name);
    }
    if let Some(name) = within("machine-", ".scope").or_else(|| within("systemd-nspawn@", ".service")) {
        return named("systemd-machined", name);
    }
    if component.ends_with(".service") {
        return named(SYSTEMD, component);
    }
    let runtime = match component {
        "lxc" | "lxc.payload" => "lxc",
        // Namespaces of containerd: the default namespace of `ctr`, and the namespace of Kubernetes.
        "default" | "k8s.io" => "containerd",
        _ => return None,
    };
    let (name, end) = components.next().filter(|(name, _)| !name.is_empty())?;
    Some(PlainCgroup { runtime, name, end })
}

/// The boot id for [`id`], as the first process of the host sees it. LXC and systemd-nspawn mount another one for each of their guests, but
/// the sandbox of the peer's unit hides this mount.
pub fn boot_id(proc_root: &Path) -> String {
    let read = |proc: &Path| kernel_file::read(&proc.join("sys/kernel/random/boot_id"));
    read(&proc_root.join("1/root/proc")).or_else(|_| read(proc_root)).unwrap_or_default()
}

/// The id of a container. [`ContainerId::is_host_workload`] recognizes the ids of units and programs. All versions of scope must compute the same
/// id, so that links to a container stay valid.
pub fn id(boot_id: &str, runtime: &str, name: &str) -> ContainerId {
    // None of the three texts can contain the separator.
    let hash = Sha256::digest([boot_id, runtime, name].join("\0"));
    let hash = hash.iter().take(8).fold(0, |number, byte| number << 8 | u64::from(*byte));
    let kind = if [SYSTEMD, PROGRAM].contains(&runtime) { ContainerId::HOST_WORKLOAD } else { "machine-" };
    ContainerId::new(&format!("{kind}{hash:016x}")).expect("short and printable")
}

/// Decodes the escapes that systemd uses in names of units (systemd-escape(1)): `\x2d` means `-`.
fn unescape(name: &str) -> String {
    let mut bytes = Vec::with_capacity(name.len());
    let mut rest = name.as_bytes();
    while let Some((first, after)) = rest.split_first() {
        let code = rest.strip_prefix(b"\\x").and_then(|code| code.get(..2));
        let code = code.and_then(|code| u8::from_str_radix(std::str::from_utf8(code).ok()?, 16).ok());
        bytes.push(code.unwrap_or(*first));
        rest = if code.is_some() { &rest[4..] } else { after };
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_without_an_id_has_the_name_of_its_unit_or_machine() {
        let cases = [
            // columns: path of the cgroup, runtime, name, path of the container's own cgroup
            ("/system.slice/nginx.service", "systemd", "nginx.service", "/system.slice/nginx.service"),
            (
                "/system.slice/x.slice/getty@tty1.service",
                "systemd",
                "getty@tty1.service",
                "/system.slice/x.slice/getty@tty1.service",
            ),
            ("/system.slice/docker.service/extra", "systemd", "docker.service", "/system.slice/docker.service"),
            ("/../system.slice/cron.service", "systemd", "cron.service", "/../system.slice/cron.service"),
            ("/lxc.payload.web/system.slice/cron.service", "lxc", "web", "/lxc.payload.web"),
            ("/lxc.payload/web", "lxc", "web", "/lxc.payload/web"),
            ("/lxc/web", "lxc", "web", "/lxc/web"),
            (
                r"/machine.slice/machine-a\x2db.scope/x",
                "systemd-machined",
                "a-b",
                r"/machine.slice/machine-a\x2db.scope",
            ),
            (
                "/machine.slice/systemd-nspawn@web.service/x",
                "systemd-machined",
                "web",
                "/machine.slice/systemd-nspawn@web.service",
            ),
            ("/default/web", "containerd", "web", "/default/web"),
            ("/k8s.io/web", "containerd", "web", "/k8s.io/web"),
        ];
        for (path, runtime, name, own) in cases {
            let got = parse(&format!("0::{path}\n"), "").expect("a container");
            assert_eq!(
                (got.runtime, got.name.as_str(), got.paths.unified.as_deref()),
                (runtime, name, Some(own)),
                "{path}"
            );
        }
        let others = [
            "/",
            "/init.scope",
            "/default",
            "/lxc.monitor.web",
            "/docker/0123/system.slice/cron.service",
            "/user.slice/user-1000.slice/user@1000.service/app.slice/web.service",
            "/user.slice/user-1000.slice/session-1.scope/lxc/web",
        ];
        for path in others {
            assert_eq!(parse(&format!("0::{path}\n"), ""), None, "{path}");
        }
        assert_eq!(parse("garbage", ""), None);
    }

    #[test]
    fn the_paths_of_all_hierarchies_are_found() {
        let text = "5:memory:/lxc/web/x\n4:cpuacct:/lxc/web\n3:pids:/lxc/other\n1:name=systemd:/\n0::/\n";
        let own = || Some("/lxc/web".to_owned());
        let paths = CgroupPaths { cpuacct: own(), memory: own(), ..CgroupPaths::default() };
        assert_eq!(parse(text, "").map(|container| container.paths), Some(paths));
    }

    #[test]
    fn a_machine_is_not_taken_for_the_service_that_started_it() {
        let text = "9:pids:/system.slice/containerd.service\n4:memory:/default/web\n";
        assert_eq!(parse(text, "").expect("a container").name, "web");
    }

    #[test]
    fn the_boot_id_of_a_guest_comes_before_that_of_its_kernel() {
        let proc_root = tempfile::tempdir().expect("a directory");
        for (proc, id) in [("", "kernel\n"), ("1/root/proc", "guest\n")] {
            let directory = proc_root.path().join(proc).join("sys/kernel/random");
            std::fs::create_dir_all(&directory).expect("a directory");
            std::fs::write(directory.join("boot_id"), id).expect("a file");
            assert_eq!(boot_id(proc_root.path()), id);
        }
    }

    #[test]
    fn ids_differ_between_hosts_and_show_services() {
        let id = |path: &str, boot_id: &str| parse(&format!("0::{path}"), boot_id).expect("a container").id;
        let web = "/lxc/web";
        let service = "/system.slice/web.service";
        assert_eq!(id(web, "a"), id(web, "a"));
        assert_ne!(id(web, "a"), id(web, "b"));
        assert_ne!(id(web, "a"), id("/lxc/db", "a"));
        assert!(id(service, "a").is_host_workload() && !id(web, "a").is_host_workload());
        // printf 'a\0lxc\0web' | sha256sum
        assert_eq!(id(web, "a").to_string(), "machine-449546cfa5c1766c");
    }

    #[test]
    fn escapes_of_systemd_are_decoded() {
        for (name, want) in [(r"a\x2db", "a-b"), (r"\xc3\xa9", "é"), (r"a\x2", r"a\x2"), (r"\xzz", r"\xzz"), ("", "")]
        {
            assert_eq!(unescape(name), want, "{name}");
        }
    }
}
