//! The mounts of a process (proc_pid_mountinfo(5)).
//!
//! Links, bind mounts and mount namespaces give one file many paths. So this module converts a path to a [`Location`], which is the
//! same for all of them.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Component, Path, PathBuf};

use probe::cgroup::unescape_mount_path;
use procfs::process::MountInfo;

/// Longest mount table that is read. It has room for about 50,000 mounts.
const TABLE_BYTES_MAX: u64 = 16 << 20;

/// Maximum number of links in a path. The kernel has the same limit (path_resolution(7)).
const LINKS_MAX: u32 = 40;

/// The place of a file or directory in its file system.
#[derive(Clone, Debug)]
pub(super) struct Location {
    /// The file system, as `MAJOR:MINOR`.
    device: String,
    /// The path from the root of the file system.
    pub(super) path: PathBuf,
}

impl Location {
    /// Whether `other` is this location or below it.
    pub(super) fn contains(&self, other: &Self) -> bool {
        self.device == other.device && other.path.starts_with(&self.path)
    }

    /// Whether one of both locations contains the other.
    pub(super) fn overlaps(&self, other: &Self) -> bool {
        self.contains(other) || other.contains(self)
    }
}

/// One line of a mount table.
#[derive(Debug)]
pub(super) struct Mount {
    pub(super) source: Location,
    pub(super) point: PathBuf,
    pub(super) is_writable: bool,
    /// If this is a volume with an overlay file system, the directories of the host that it shows.
    pub(super) layers: Vec<PathBuf>,
}

/// The files as one process sees them.
#[derive(Debug)]
pub(super) struct MountTable {
    /// Leads to the root directory of the process.
    root: PathBuf,
    pub(super) mounts: Vec<Mount>,
}

impl MountTable {
    /// Reads the table of the process with this directory in `/proc`.
    pub(super) fn read(process: &Path) -> io::Result<Self> {
        let mut bytes = Vec::new();
        File::open(process.join("mountinfo"))?.take(TABLE_BYTES_MAX).read_to_end(&mut bytes)?;
        if bytes.len() as u64 == TABLE_BYTES_MAX {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        let mounts = String::from_utf8_lossy(&bytes).lines().map(parse).collect::<io::Result<_>>()?;
        Ok(Self { root: process.join("root"), mounts })
    }

    /// The locations of an absolute path, which need not exist. The result has one for each mount above the path, because a bind
    /// mount of a directory usually includes the file systems that are mounted below it.
    pub(super) fn locate(&self, path: impl AsRef<Path>) -> Vec<Location> {
        let path = self.resolve(path.as_ref());
        let locate = |Mount { source, point, .. }: &Mount| {
            Some(Location { path: source.path.join(path.strip_prefix(point).ok()?), device: source.device.clone() })
        };
        self.mounts.iter().filter_map(locate).collect()
    }

    /// The path at which this peer finds a resolved path of the process.
    pub(super) fn own_path(&self, path: &Path) -> PathBuf {
        self.root.join(path.strip_prefix("/").unwrap_or(path))
    }

    /// Replaces the links in a path. The kernel would follow absolute links from the root of this peer, and the systemd unit forbids
    /// openat2(2), which could prevent that.
    pub(super) fn resolve(&self, path: &Path) -> PathBuf {
        let mut resolved = PathBuf::from("/");
        let mut rest = path.to_owned();
        let mut links = 0;
        loop {
            let mut parts = rest.components();
            let Some(part) = parts.next() else { return resolved };
            let mut next = parts.as_path().to_owned();
            if part == Component::ParentDir {
                resolved.pop();
            } else if let (Component::Normal(name), true) = (part, links < LINKS_MAX)
                && let Ok(target) = fs::read_link(self.own_path(&resolved).join(name))
            {
                (next, links) = (target.join(next), links + 1);
            } else {
                resolved.push(part);
            }
            rest = next;
        }
    }
}

fn parse(line: &str) -> io::Result<Mount> {
    let mount = MountInfo::from_line(line).map_err(|_| io::ErrorKind::InvalidData)?;
    let path = |text: &str| PathBuf::from(unescape_mount_path(text));
    let is_volume = mount.root == "/" && mount.mount_point != Path::new("/");
    let layers = mount.super_options.get("lowerdir").and_then(Option::as_deref).filter(|_| is_volume);
    Ok(Mount {
        source: Location { device: mount.majmin, path: path(&mount.root) },
        point: path(&mount.mount_point.to_string_lossy()),
        is_writable: mount.mount_options.contains_key("rw"),
        layers: layers.iter().flat_map(|layers| layers.split(':')).map(path).collect(),
    })
}
