//! Mount points of the cgroup hierarchies, from `/proc/self/mountinfo` (proc_pid_mountinfo(5)).

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use procfs::process::MountInfo;

use super::CgroupPaths;

/// Maximum number of mounts per hierarchy. A hierarchy usually has one mount. In some containers it has a few, because
/// several parts of the hierarchy are mounted there.
const MOUNTS_MAX: usize = 16;

/// The mounts of the hierarchies that have files with usage and limits.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CgroupMounts {
    unified: Vec<CgroupMount>,
    cpuacct: Vec<CgroupMount>,
    memory: Vec<CgroupMount>,
    blkio: Vec<CgroupMount>,
    cpu: Vec<CgroupMount>,
    pids: Vec<CgroupMount>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct CgroupMount {
    /// The cgroup that is mounted at `point`. This is `/`, unless a container may see only a lower cgroup.
    root: String,
    /// The mount point.
    point: PathBuf,
}

/// A hierarchy that has files with usage or limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CgroupHierarchy {
    Unified,
    Cpuacct,
    Memory,
    Blkio,
    Cpu,
    Pids,
}

impl CgroupMounts {
    /// Reads the mounts in the mount namespace of this peer.
    #[must_use]
    pub fn read(proc_root: &Path) -> Self {
        let text = fs::read(proc_root.join("self/mountinfo")).or_else(|_| fs::read("/proc/self/mountinfo"));
        Self::parse(&String::from_utf8_lossy(&text.unwrap_or_default()))
    }

    /// Parses mountinfo. Ignores malformed lines and other file systems.
    #[must_use]
    pub fn parse(text: &str) -> Self {
        let mut mounts = Self::default();
        // A host can have thousands of other mounts.
        let lines = text.lines().filter(|line| line.contains(" - cgroup"));
        for info in lines.filter_map(|line| MountInfo::from_line(line).ok()) {
            let has = |controller| info.fs_type == "cgroup" && info.super_options.contains_key(controller);
            let Self { unified, cpuacct, memory, blkio, cpu, pids } = &mut mounts;
            let lists = [
                (info.fs_type == "cgroup2", unified),
                (has("cpuacct"), cpuacct),
                (has("memory"), memory),
                (has("blkio"), blkio),
                (has("cpu"), cpu),
                (has("pids"), pids),
            ];
            for (_, list) in lists.into_iter().filter(|(is_mounted, list)| *is_mounted && list.len() < MOUNTS_MAX) {
                list.push(CgroupMount {
                    root: unescape(&info.root),
                    point: unescape(&info.mount_point.to_string_lossy()).into(),
                });
            }
        }
        mounts
    }

    /// The directory of the root of cgroup v2. `None` if it is not mounted.
    #[must_use]
    pub fn unified_root(&self) -> Option<PathBuf> {
        self.directory(CgroupHierarchy::Unified, "/")
    }

    /// Whether cgroup v2 has controllers, but none for memory. Raspberry Pi OS switches it off by default.
    pub fn lacks_memory_controller(&self) -> bool {
        let listed = self.unified_root().and_then(|root| fs::read_to_string(root.join("cgroup.controllers")).ok());
        let has = |wanted| listed.iter().flat_map(|text| text.split_whitespace()).any(|name| name == wanted);
        has("cpu") && !has("memory") && self.memory.is_empty()
    }

    /// The lower half of the inode of a process's directory in cgroup v2, which is how the kernel names the cgroup of a socket.
    pub fn inode_of(&self, proc_root: &Path, pid: u32) -> Option<u32> {
        let cgroups = fs::read_to_string(proc_root.join(format!("{pid}/cgroup"))).ok()?;
        let path = cgroups.lines().find_map(|line| line.strip_prefix("0::"))?;
        Some(fs::metadata(self.directory(CgroupHierarchy::Unified, path)?).ok()?.ino() as u32)
    }

    /// The directories of a container's own cgroups in all mounted hierarchies.
    pub(super) fn directories(&self, paths: &CgroupPaths) -> impl Iterator<Item = PathBuf> {
        let CgroupPaths { unified, cpuacct, memory, blkio, cpu, pids } = paths;
        let all = [
            (CgroupHierarchy::Unified, unified),
            (CgroupHierarchy::Cpuacct, cpuacct),
            (CgroupHierarchy::Memory, memory),
            (CgroupHierarchy::Blkio, blkio),
            (CgroupHierarchy::Cpu, cpu),
            (CgroupHierarchy::Pids, pids),
        ];
        all.into_iter().filter_map(|(hierarchy, path)| self.directory(hierarchy, path.as_deref()?))
    }

    /// The directory of a cgroup; `None` if no mount contains it.
    pub(super) fn directory(&self, hierarchy: CgroupHierarchy, cgroup: &str) -> Option<PathBuf> {
        let mounts = match hierarchy {
            CgroupHierarchy::Unified => &self.unified,
            CgroupHierarchy::Cpuacct => &self.cpuacct,
            CgroupHierarchy::Memory => &self.memory,
            CgroupHierarchy::Blkio => &self.blkio,
            CgroupHierarchy::Cpu => &self.cpu,
            CgroupHierarchy::Pids => &self.pids,
        };
        mounts.iter().find_map(|mount| mount.directory(cgroup))
    }
}

impl CgroupMount {
    fn directory(&self, cgroup: &str) -> Option<PathBuf> {
        let below = if self.root == "/" { cgroup } else { cgroup.strip_prefix(self.root.as_str())? };
        // `/docker/a` does not contain `/docker/ab`. A path with `..` is outside this peer's cgroup namespace, so no
        // mount contains it.
        if !(below.is_empty() || below.starts_with('/')) || below.split('/').any(|component| component == "..") {
            return None;
        }
        Some(self.point.join(Path::new(below.trim_start_matches('/'))))
    }
}

/// Decodes the escapes of mountinfo: space, tab, newline and backslash are written as a backslash and three octal digits.
#[must_use]
pub fn unescape(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('\\') {
        plain.push_str(before);
        let code = after.get(..3).and_then(|digits| u8::from_str_radix(digits, 8).ok()).filter(u8::is_ascii);
        match code {
            Some(code) => {
                plain.push(char::from(code));
                rest = &after[3..];
            }
            None => {
                plain.push('\\');
                rest = after;
            }
        }
    }
    plain + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    const HYBRID: &str = "\
22 27 0:21 / /proc rw,relatime - proc proc rw
31 23 0:28 / /sys/fs/cgroup rw,relatime - tmpfs tmpfs rw,mode=755
33 31 0:30 / /sys/fs/cgroup/cpu,cpuacct rw,relatime shared:9 - cgroup cgroup rw,cpu,cpuacct
35 31 0:32 / /sys/fs/cgroup/memory rw,relatime - cgroup cgroup rw,memory
41 31 0:38 / /sys/fs/cgroup/unified rw,relatime - cgroup2 cgroup2 rw
";

    #[test]
    fn only_cgroup_v2_with_other_controllers_lacks_that_for_memory() {
        let root = tempfile::tempdir().expect("a directory");
        let mounts = CgroupMounts::parse(&format!("41 31 0:38 / {} rw - cgroup2 cgroup2 rw", root.path().display()));
        for (controllers, want) in
            [("cpuset cpu io pids\n", true), ("cpuset cpu io memory pids\n", false), ("\n", false)]
        {
            fs::write(root.path().join("cgroup.controllers"), controllers).expect("a new file");
            assert_eq!(mounts.lacks_memory_controller(), want, "{controllers}");
        }
    }

    #[test]
    fn a_cgroups_directory_is_below_the_mount_of_its_hierarchy() {
        let inside = "\
50 1 0:30 /docker/aa /sys/fs/cgroup/cpu ro master:1 - cgroup cgroup rw,cpuacct
51 1 0:38 / /sys/fs/cgroup\\040two rw - cgroup2 cgroup rw,nsdelegate
52 1 0:38 / /elsewhere rw - cgroup2 cgroup rw
";
        let cases = [
            // columns: mountinfo, hierarchy, cgroup, expected directory
            (HYBRID, CgroupHierarchy::Cpuacct, "/docker/aa", Some("/sys/fs/cgroup/cpu,cpuacct/docker/aa")),
            (HYBRID, CgroupHierarchy::Memory, "/", Some("/sys/fs/cgroup/memory/")),
            (HYBRID, CgroupHierarchy::Unified, "/docker/aa", Some("/sys/fs/cgroup/unified/docker/aa")),
            (HYBRID, CgroupHierarchy::Unified, "/../aa", None),
            (inside, CgroupHierarchy::Cpuacct, "/docker/aa/x", Some("/sys/fs/cgroup/cpu/x")),
            (inside, CgroupHierarchy::Cpuacct, "/docker/aab", None),
            (inside, CgroupHierarchy::Cpuacct, "/docker/bb", None),
            (inside, CgroupHierarchy::Memory, "/docker/aa", None),
            (inside, CgroupHierarchy::Unified, "/a", Some("/sys/fs/cgroup two/a")),
            ("", CgroupHierarchy::Unified, "/a", None),
        ];
        for (mountinfo, hierarchy, cgroup, want) in cases {
            let got = CgroupMounts::parse(mountinfo).directory(hierarchy, cgroup);
            assert_eq!(got.as_deref(), want.map(Path::new), "{cgroup} in {hierarchy:?}");
        }
    }

    #[test]
    fn malformed_lines_and_escapes_are_ignored() {
        let cases = ["", " - ", "1 2 3 - cgroup2", "a - cgroup c", "1 2 3 / /p - cgroup c", "\\ \\9 \\777 - x"];
        for text in cases {
            assert_eq!(CgroupMounts::parse(text), CgroupMounts::default(), "{text:?}");
        }
        for (text, want) in [("a\\040b", "a b"), ("\\", "\\"), ("\\04", "\\04"), ("\\777", "\\777"), ("\\é", "\\é")] {
            assert_eq!(unescape(text), want);
        }
    }
}
