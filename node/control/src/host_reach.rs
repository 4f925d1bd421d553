//! Whether a terminal in a container can control its host.
//!
//! The mounts of a container come from two sources. The kernel knows what is really mounted, whichever link or volume has led to it.
//! The runtime also knows the mounts that the main process no longer sees, for example after chroot(2).

mod mounts;

use std::collections::BTreeMap;
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use host_controls::{ControlError, HostAccess};
use probe::cri::{CONTAINERD_SOCKETS, CRI_O_SOCKET};
use procfs::process::Process;
use rustix::thread::CapabilitySet;

use self::mounts::{Location, MountTable};
use super::sessions::TerminalSessions;

/// Capabilities with which a program in a container can change the kernel, or read all files of the host (capabilities(7)).
const HOST_CAPABILITIES: [&str; 6] = ["ALL", "SYS_ADMIN", "SYS_MODULE", "SYS_RAWIO", "DAC_READ_SEARCH", "BPF"];

/// Sockets through which a program can start any container, also a privileged one. [`CONTAINERD_SOCKETS`] are such sockets too.
const SOCKETS: [&str; 4] =
    ["/run/docker.sock", "/run/docker/containerd/containerd.sock", "/run/podman/podman.sock", CRI_O_SOCKET];

/// A read-only mount does not protect these paths. `/proc/PID/root` leads to all files, `/dev/pts/ptmx` stands for the terminals of
/// the host, and the sockets start systemd units.
const HOST_INTERFACES: [&str; 4] = ["/proc", "/dev/pts/ptmx", "/run/systemd/private", "/run/dbus/system_bus_socket"];

/// A program that writes in or above these paths can make the host run its code as root.
const SYSTEM_PATHS: [&str; 23] = [
    "/etc",
    "/usr",
    "/bin",
    "/sbin",
    "/lib",
    "/lib64",
    "/boot",
    "/sys",
    "/root/.ssh",
    "/root/.bashrc",
    "/root/.profile",
    "/root/.config/systemd",
    "/run/systemd/system",
    "/run/systemd/system.control",
    "/run/systemd/transient",
    "/run/systemd/generator",
    "/run/systemd/generator.early",
    "/run/systemd/generator.late",
    "/run/udev/rules.d",
    "/opt/cni/bin",
    "/var/spool/cron",
    "/var/lib/dpkg",
    "/var/lib/cloud",
];

/// Like [`SYSTEM_PATHS`], but the directories below them are ordinary data and volumes.
const SYSTEM_PARENTS: [&str; 6] = [
    "/home",
    "/var/lib/docker/containers",
    "/var/lib/docker/overlay2",
    "/var/lib/containers/storage",
    "/var/lib/containerd",
    "/var/lib/kubelet/pods",
];

/// The properties of a container that can let its programs control the host.
#[derive(Clone, Debug, Default)]
pub(super) struct HostReach {
    /// One of its processes. 0 if it does not run.
    pub(super) pid: u32,
    pub(super) is_privileged: bool,
    /// Whether its programs use the pids of the host.
    pub(super) has_host_pids: bool,
    /// Names of capabilities, with or without `CAP_`.
    pub(super) capabilities: Vec<String>,
    /// Paths of the host that the runtime mounts in the container, and whether they are writable.
    pub(super) mounts: Vec<(PathBuf, bool)>,
    /// Devices of the host that the container may open, or directories of them.
    pub(super) devices: Vec<PathBuf>,
    /// Further devices that its cgroup allows, as `TYPE MAJOR:MINOR ACCESS`.
    pub(super) device_rules: Vec<String>,
}

impl HostReach {
    /// The reason why a terminal in the container can control the host, as a text for people. `None` if it cannot. A terminal in
    /// this peer's own container can always control the host, because this container shares the pids of the host.
    pub(super) async fn reason(self, sessions: &TerminalSessions) -> Option<String> {
        let proc_root = sessions.processes().proc_root().to_owned();
        let secrets = sessions.secret_paths();
        // A path can be on a network file system that does not respond.
        let found = tokio::task::spawn_blocking(move || self.find(&proc_root, &secrets)).await;
        match found.unwrap_or_else(|error| Err(error.into())) {
            Ok(reason) => Some(format!("this container {}, so a terminal in it can control the host", reason?)),
            Err(error) => Some(format!("scope cannot check the mounts of this container ({error})")),
        }
    }

    /// Checks that the caller may open a terminal in the container.
    pub(super) async fn check(self, sessions: &TerminalSessions, host_access: HostAccess) -> Result<(), ControlError> {
        let Err(refusal) = host_access else { return Ok(()) };
        self.reason(sessions).await.map_or(Ok(()), |why| Err(ControlError::Forbidden(format!("{why}: {refusal}"))))
    }

    fn find(&self, proc_root: &Path, secrets: &[PathBuf]) -> io::Result<Option<String>> {
        let own = MountTable::read(Path::new("/proc/self"))?;
        // Only root can see the files of process 1. The peers of other users run directly on the host.
        let host = proc_root.join("1/root").exists().then(|| MountTable::read(&proc_root.join("1"))).transpose()?;
        let host = host.as_ref().unwrap_or(&own);
        if let Some(reason) = self.by_permissions(host) {
            return Ok(Some(reason.to_owned()));
        }
        let processes = if self.pid == 0 { Vec::new() } else { reachable_processes(proc_root, self.pid)? };
        if processes.iter().skip(1).flat_map(|process| capabilities_of(process)).any(|name| is_strong(&name)) {
            return Ok(Some("shares its processes with one that has capabilities for the whole host".to_owned()));
        }
        let mut tables = processes.iter().map(|process| MountTable::read(process));
        // The other processes may have ended by now.
        let tables: Vec<_> = tables.next().transpose()?.into_iter().chain(tables.flatten()).collect();
        if tables.first().is_some_and(can_change_own_settings) {
            return Ok(Some("can write to the files of the container runtime".to_owned()));
        }
        if tables.first().is_some_and(can_change_kernel_settings) {
            return Ok(Some("can change the settings of the kernel".to_owned()));
        }
        let mut paths = self.mounts.clone();
        let mut mounted = Vec::new();
        for mount in tables.into_iter().flat_map(|table| table.mounts) {
            paths.extend(mount.layers.into_iter().map(|layer| (layer, false)));
            mounted.push((mount.source, mount.is_writable));
        }
        for (path, is_writable) in paths.into_iter().filter(|(path, _)| path.is_absolute()) {
            mounted.extend(host.locate(path).into_iter().map(|location| (location, is_writable)));
        }
        for secret in secrets {
            let secret = std::path::absolute(secret)?;
            if own.locate(&secret).iter().any(|secret| mounted.iter().any(|(mount, _)| mount.overlaps(secret))) {
                return Ok(Some(format!("can read the secrets of scope in {}", secret.display())));
            }
        }
        Ok(by_system_files(&mounted, host))
    }

    fn by_permissions(&self, host: &MountTable) -> Option<&'static str> {
        let allows_disk = |rule: &String| !rule.starts_with('c') && rule.contains(['r', 'w']);
        let is_disk = |device: &PathBuf| has_block_device(&host.own_path(&host.resolve(device)));
        if self.is_privileged {
            Some("is privileged")
        } else if self.has_host_pids {
            Some("shares the processes of the host")
        } else if self.capabilities.iter().any(|name| is_strong(name)) {
            Some("has capabilities for the whole host")
        } else if self.device_rules.iter().any(allows_disk) || self.devices.iter().any(is_disk) {
            Some("can open a disk of the host")
        } else {
            None
        }
    }
}

/// Describes the access of a container to the system files of the host. `mounted` also says whether each location is writable.
fn by_system_files(mounted: &[(Location, bool)], host: &MountTable) -> Option<String> {
    let reaches = |path: &str, needs_writing: bool, matches: fn(&Location, &Location) -> bool| {
        let targets = host.locate(path);
        let mut mounts = mounted.iter().filter(|(_, is_writable)| *is_writable || !needs_writing);
        mounts.any(|(mount, _)| targets.iter().any(|target| matches(mount, target)))
    };
    // Operators can put a socket into another directory.
    let has_socket = |mount: &Location, socket: &Location| {
        mount.overlaps(socket) || mount.path.file_name() == socket.path.file_name()
    };
    if SOCKETS.iter().chain(&CONTAINERD_SOCKETS).any(|socket| reaches(socket, false, has_socket)) {
        return Some("can use the socket of the container runtime".to_owned());
    }
    if let Some(path) = HOST_INTERFACES.iter().find(|path| reaches(path, false, Location::overlaps)) {
        return Some(format!("can use {path} of the host"));
    }
    let path = SYSTEM_PATHS.iter().find(|path| reaches(path, true, Location::overlaps));
    let path = path.or_else(|| SYSTEM_PARENTS.iter().find(|path| reaches(path, true, Location::contains)))?;
    Some(format!("can write to {path} of the host"))
}

/// Docker also accepts names such as `sys_admin`, and reports them unchanged.
fn is_strong(capability: &str) -> bool {
    HOST_CAPABILITIES.contains(&capability.to_ascii_uppercase().trim_start_matches("CAP_"))
}

/// The bounding set of the process with this directory in `/proc`.
pub(super) fn capabilities_of(process: &Path) -> Vec<String> {
    let status = Process::new_with_root(process.to_owned()).and_then(|process| process.status());
    let names =
        CapabilitySet::from_bits_retain(status.ok().and_then(|status| status.capbnd).unwrap_or_default()).iter_names();
    names.map(|(name, _)| name.to_owned()).collect()
}

/// The directory of a process, followed by one for each container that shares its pids. It can reach their files and their memory.
fn reachable_processes(proc_root: &Path, pid: u32) -> io::Result<Vec<PathBuf>> {
    let namespace = |process: &Path, kind: &str| fs::read_link(process.join("ns").join(kind)).ok();
    let first = proc_root.join(pid.to_string());
    let pids = namespace(&first, "pid");
    let mut others = BTreeMap::new();
    for process in fs::read_dir(proc_root)?.flatten().map(|entry| entry.path()) {
        if pids.is_some() && namespace(&process, "pid") == pids {
            others.entry(namespace(&process, "mnt")).or_insert(process);
        }
    }
    others.remove(&namespace(&first, "mnt"));
    Ok([first].into_iter().chain(others.into_values()).collect())
}

/// Whether a writable mount contains the directory in which the runtime describes the container, wherever its data directory is.
/// `/etc/hostname` is a file in this directory.
fn can_change_own_settings(table: &MountTable) -> bool {
    let (hostname, others): (Vec<_>, Vec<_>) =
        table.mounts.iter().partition(|mount| mount.point == Path::new("/etc/hostname"));
    hostname.iter().any(|file| others.iter().any(|mount| mount.is_writable && mount.source.contains(&file.source)))
}

/// Whether `/proc/sys` is writable. Some of its settings name a program that the kernel runs on the host.
fn can_change_kernel_settings(table: &MountTable) -> bool {
    let at = |point: &str| table.mounts.iter().rfind(|mount| mount.point == Path::new(point));
    at("/proc/sys").or_else(|| at("/proc")).is_some_and(|mount| mount.is_writable)
}

/// Whether this is a block device, or a directory that contains one.
fn has_block_device(path: &Path) -> bool {
    let entries = fs::read_dir(path).into_iter().flatten().flatten().map(|entry| entry.metadata());
    entries.chain([fs::metadata(path)]).flatten().any(|file| file.file_type().is_block_device())
}
