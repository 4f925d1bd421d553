//! The network namespaces that `ip netns add` and similar programs have mounted in a directory (ip-netns(8)).

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};

use flows::ProcessTable;
use topology::Netns;

use super::NAMESPACES_MAX;

/// Interval between two checks of the directory. A check takes one system call if nothing has changed.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The mounts in one directory.
#[derive(Debug)]
pub(super) struct MountedNamespaces {
    directory: PathBuf,
    checked_at: Option<Instant>,
    /// Time and size of the directory at the last complete listing.
    version: Option<(SystemTime, u64)>,
    mounts: BTreeMap<Netns, PathBuf>,
    /// The mounts in which a container has run. Its runtime removes the mount a moment after the last process. The addresses of
    /// the container must not stay on the map until the next check.
    of_containers: BTreeSet<Netns>,
}

impl MountedNamespaces {
    pub(super) fn new(directory: PathBuf) -> Self {
        Self { directory, checked_at: None, version: None, mounts: BTreeMap::new(), of_containers: BTreeSet::new() }
    }

    /// The mounted namespaces and their paths, except those of containers.
    pub(super) fn iter(&self) -> impl Iterator<Item = (Netns, &PathBuf)> {
        self.mounts.iter().filter(|(netns, _)| !self.of_containers.contains(netns)).map(|(netns, path)| (*netns, path))
    }

    /// Notes the mounts in which containers run.
    pub(super) fn take_processes(&mut self, table: &ProcessTable) {
        let contained = table.rows.values().filter(|row| row.container.is_some()).filter_map(|row| row.netns);
        self.of_containers.extend(contained.filter(|netns| self.mounts.contains_key(netns)));
    }

    /// Checks the directory if this is due or `is_urgent`. Returns whether the mounts have changed.
    pub(super) fn update(&mut self, is_urgent: bool, now: Instant) -> bool {
        if !is_urgent && self.checked_at.is_some_and(|at| now.saturating_duration_since(at) < CHECK_INTERVAL) {
            return false;
        }
        self.checked_at = Some(now);
        let version =
            fs::metadata(&self.directory).ok().and_then(|metadata| Some((metadata.modified().ok()?, metadata.len())));
        if version == self.version && (version.is_some() || self.mounts.is_empty()) {
            return false;
        }
        let (mounts, is_complete) = self.list();
        self.version = version.filter(|_| is_complete);
        // The kernel gives the number of an ended namespace to the next one.
        self.of_containers.retain(|netns| mounts.get(netns) == self.mounts.get(netns));
        let has_changed = mounts != self.mounts;
        self.mounts = mounts;
        has_changed
    }

    /// The mounts, and whether all files are mounts. A file is created first and mounted later, which does not change the directory.
    fn list(&self) -> (BTreeMap<Netns, PathBuf>, bool) {
        let namespace_device = fs::metadata("/proc/thread-self/ns/net").map(|file| file.dev()).ok();
        let mut mounts = BTreeMap::new();
        let mut is_complete = true;
        // The list can exceed the scanner's limit, so that the scanner reports the missing namespaces.
        for entry in fs::read_dir(&self.directory).into_iter().flatten().flatten().take(2 * NAMESPACES_MAX) {
            match fs::metadata(entry.path()) {
                Ok(file) if Some(file.dev()) == namespace_device => {
                    mounts.insert(Netns(file.ino()), entry.path());
                }
                _ => is_complete = false,
            }
        }
        (mounts, is_complete)
    }
}
