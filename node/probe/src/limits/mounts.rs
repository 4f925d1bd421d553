//! Finds the file systems that can fill up, and decides whose they are. This module reads only mount tables, which never block.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use probe_base::cgroup::unescape_mount_path;
use procfs::process::MountInfo;
use topology::ContainerId;
use topology::model::fact::Container;
use topology::model::signal::Holder;
use topology::model::workload::Workload;

use super::Round;

/// Maximum number of file systems.
const FILE_SYSTEMS_MAX: usize = 4096;

/// Types that store files on this host, although they have no block device. All other types without one are not measured.
const LOCAL_TYPES: [&str; 5] = ["tmpfs", "btrfs", "zfs", "bcachefs", "ubifs"];

/// Types that store files on other machines.
const REMOTE_TYPES: [&str; 9] = ["nfs", "nfs4", "cifs", "smb3", "ceph", "lustre", "fuse.glusterfs", "virtiofs", "9p"];

/// A file system at one of these places belongs to the host, even if only one workload mounts a part of it.
const SYSTEM_POINTS: [&str; 10] =
    ["/", "/dev/shm", "/home", "/run", "/tmp", "/var", "/var/log", "/var/lib", "/var/lib/docker", "/var/lib/kubelet"];

/// Container runtimes and the kubelet mount their volumes below these places.
const RUNTIME_POINTS: [&str; 2] = ["/var/lib/", "/run/"];

/// Major and minor number.
pub(super) type Device = (u32, u32);

/// A writable mount of a file system that stores files.
#[derive(Clone, Debug)]
pub(super) struct Mount {
    pub(super) device: Device,
    pub(super) fs_type: String,
    /// The mount point, as its process sees it.
    pub(super) point: String,
    /// The mount point, as this peer sees it.
    pub(super) path: PathBuf,
    /// Whether it shows the whole file system, and not only a directory.
    is_whole: bool,
}

impl Mount {
    pub(super) fn is_remote(&self) -> bool {
        REMOTE_TYPES.contains(&self.fs_type.as_str())
    }
}

/// A file system with its holders. Each holder has its own name for it.
#[derive(Clone, Debug)]
pub(super) struct FileSystem {
    pub(super) mount: Mount,
    pub(super) holders: Vec<(Holder, String)>,
    /// Whether containers hold it, but an operator has mounted it on the host. Then the host lists it too, by its mount point.
    pub(super) is_lent: bool,
}

#[derive(Default)]
pub(super) struct Mounts {
    /// By container, its first process, and the number of mounts that its runtime has reported.
    of_containers: BTreeMap<(ContainerId, u32, usize), Vec<Mount>>,
    file_systems: Vec<FileSystem>,
}

impl Mounts {
    /// The file systems that this round measures, the remote ones last.
    pub(super) fn due(&mut self, proc_root: &Path, round: &Round<'_>) -> Vec<FileSystem> {
        if round.due.is_none() {
            self.find(proc_root, round);
        }
        let is_due = |(holder, _): &(Holder, String)| match holder {
            Holder::Container(id) => round.is_due(Some(id)),
            Holder::Host | Holder::Process(_) => round.is_due(None),
        };
        self.file_systems.iter().filter(|file_system| file_system.holders.iter().any(is_due)).cloned().collect()
    }

    fn find(&mut self, proc_root: &Path, round: &Round<'_>) {
        let mut before = std::mem::take(&mut self.of_containers);
        let mut users: BTreeMap<Device, Vec<(&Container, Mount)>> = BTreeMap::new();
        for container in round
            .graph
            .containers
            .values()
            .filter(|container| container.state.is_running() && !container.id.is_host_workload())
        {
            let Some(pid) = container.init_pid else { continue };
            let key = (container.id.clone(), pid, container.mounts.len());
            let mounts = before.remove(&key).filter(|_| !round.is_refresh()).unwrap_or_else(|| {
                read(&proc_root.join(pid.to_string())).into_iter().filter(|mounts| is_own(container, mounts)).collect()
            });
            for mount in &mounts {
                users.entry(mount.device).or_default().push((&**container, mount.clone()));
            }
            self.of_containers.insert(key, mounts);
        }
        // The unit or the container of this peer can hide mounts of the host, or make them read-only.
        let process = if fs::read_link(proc_root.join("1/root")).is_ok() { "1" } else { "self" };
        let mut mounts = read(&proc_root.join(process));
        mounts.sort_by_key(|mount| (mount.device, !mount.is_whole, mount.point.len()));
        mounts.dedup_by_key(|mount| mount.device);
        self.file_systems.clear();
        for mount in mounts {
            let users = users.remove(&mount.device).unwrap_or_default();
            let is_of_host = belongs_to_host(&mount, &users);
            let holders = if is_of_host { vec![(Holder::Host, mount.point.clone())] } else { holders(&users) };
            let is_lent = !is_of_host && !RUNTIME_POINTS.iter().any(|start| mount.point.starts_with(start));
            self.file_systems.push(FileSystem { mount, holders, is_lent });
        }
        let others = users.values().filter_map(|all| {
            Some(FileSystem { mount: all.first()?.1.clone(), holders: holders(all), is_lent: false })
        });
        self.file_systems.extend(others);
        self.file_systems.truncate(FILE_SYSTEMS_MAX);
        self.file_systems.sort_by_key(|file_system| file_system.mount.is_remote());
    }
}

/// Whether a file system that the host has mounted is its own problem, and not that of the containers that use it.
fn belongs_to_host(of_host: &Mount, users: &[(&Container, Mount)]) -> bool {
    let Some((first, _)) = users.first() else { return true };
    let is_volume = users.iter().any(|(container, mount)| mount.is_whole && volume(container, mount).is_some());
    let is_shared = users.iter().any(|(other, _)| Workload::of(other) != Workload::of(first));
    SYSTEM_POINTS.contains(&of_host.point.as_str()) || is_shared && !is_volume
}

fn holders(users: &[(&Container, Mount)]) -> Vec<(Holder, String)> {
    let mut holders: Vec<_> = users
        .iter()
        .map(|(container, mount)| {
            (Holder::Container(container.id.clone()), volume(container, mount).unwrap_or(&mount.point).to_owned())
        })
        .collect();
    holders.dedup_by(|next, first| next.0 == first.0);
    holders
}

/// The name of the volume. `None` for other mounts, and for an anonymous volume, whose name is a hash.
fn volume<'a>(container: &'a Container, mount: &Mount) -> Option<&'a str> {
    let reported =
        container.mounts.iter().find(|reported| reported.target == mount.point && reported.kind == "volume")?;
    Some(reported.source.as_str()).filter(|name| !matches!(name.len(), 0 | 64))
}

/// Whether a mount is a volume, a bind mount or a tmpfs of the container. A bind mount also brings along the mounts below its source.
fn is_own(container: &Container, mount: &Mount) -> bool {
    let mut targets = container.mounts.iter().map(|reported| Path::new(&reported.target));
    let point = Path::new(&mount.point);
    let is_tmpfs = mount.fs_type == "tmpfs" && mount.is_whole;
    targets.clone().any(|target| target == point) || is_tmpfs && !targets.any(|target| point.starts_with(target))
}

/// The mounts of the process with this directory in `/proc`.
fn read(process: &Path) -> Vec<Mount> {
    // Any user can create a mount point whose name is not UTF-8.
    let bytes = fs::read(process.join("mountinfo")).unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    // Each measurement would keep an automatic mount from expiring.
    let automatic = text.lines().filter(|line| line.contains(" - autofs "));
    let automatic: BTreeSet<i32> = automatic.filter_map(|line| line.split(' ').next()?.parse().ok()).collect();
    let lines = text.lines().filter(|line| may_store_files(line).unwrap_or(false));
    let mount = |info: MountInfo| {
        let is_writable = info.mount_options.contains_key("rw") && !info.super_options.contains_key("ro");
        let point = unescape_mount_path(&info.mount_point.to_string_lossy());
        let is_of_kernel = point == "/dev" || ["/proc", "/sys"].iter().any(|top| Path::new(&point).starts_with(top));
        let (major, minor) = info.majmin.split_once(':')?;
        let device = (major.parse().ok()?, minor.parse().ok()?);
        (is_writable && !is_of_kernel && !automatic.contains(&info.pid)).then(|| Mount {
            device,
            path: process.join("root").join(point.trim_start_matches('/')),
            point,
            is_whole: info.root == "/",
            fs_type: info.fs_type.clone(),
        })
    };
    lines.filter_map(|line| mount(MountInfo::from_line(line).ok()?)).collect()
}

/// Selects lines before they are parsed, because most mounts store no files.
fn may_store_files(line: &str) -> Option<bool> {
    let (mount, file_system) = line.split_once(" - ")?;
    let device = mount.split(' ').nth(2)?;
    let fs_type = file_system.split(' ').next()?;
    Some(!device.starts_with("0:") || LOCAL_TYPES.contains(&fs_type) || REMOTE_TYPES.contains(&fs_type))
}
