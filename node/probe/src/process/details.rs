//! Details of a process that are read when it is new, and rarely afterwards: arguments, user, limits, network namespace
//! and cgroups.

use super::display_name;
use super::procfs::{Procfs, ProcfsReadError};
use probe_base::cgroup::{CgroupMembership, PlainContainer};
use topology::Netns;

/// Maximum number of bytes read of each file.
const FILE_BYTES_MAX: usize = 4096;

/// Details of a process in user space.
#[derive(Debug)]
pub(super) struct ProcessDetails {
    pub(super) name: String,
    pub(super) command_line: String,
    pub(super) uid: Option<u32>,
    pub(super) open_files_max: Option<u64>,
    pub(super) netns: Option<Netns>,
    pub(super) membership: Option<CgroupMembership>,
    pub(super) plain_container: Option<PlainContainer>,
    /// Whether permission to read some of the details is missing.
    pub(super) denied: bool,
}

/// Finds the container of a process in the text of `/proc/PID/cgroup`.
pub(super) trait CgroupParser {
    /// The container that the content of `/proc/PID/cgroup` names.
    fn membership(&self, text: &str) -> Option<CgroupMembership>;

    /// The plain container that the content of `/proc/PID/cgroup` names.
    fn plain_container(&self, text: &str) -> Option<PlainContainer>;
}

impl ProcessDetails {
    /// Reads the details; `None` if the process has ended. If this kernel lacks a file, its values stay unknown.
    pub(super) fn read(procfs: &mut Procfs, containers: &impl CgroupParser, pid: u32, comm: &[u8]) -> Option<Self> {
        let mut buffer = [0; FILE_BYTES_MAX];
        let mut denied = false;
        let mut is_denied = |error: ProcfsReadError| denied |= error == ProcfsReadError::Denied;
        let (name, command_line) = match procfs.read(pid, "cmdline", &mut buffer) {
            Ok(arguments) => {
                let program = display_name::is_started_by_link(arguments).then(|| procfs.program(pid)).flatten();
                let name = display_name::name(program.as_deref().unwrap_or(arguments), comm);
                (name, display_name::command_line(arguments))
            }
            Err(ProcfsReadError::Gone) => return None,
            Err(ProcfsReadError::Denied) => (display_name::name(b"", comm), String::new()),
        };
        let uid = procfs.read(pid, "status", &mut buffer).map(effective_uid).map_err(&mut is_denied);
        let limit = procfs.read(pid, "limits", &mut buffer).map(soft_open_files).map_err(&mut is_denied);
        let cgroups = procfs.read(pid, "cgroup", &mut buffer).map(String::from_utf8_lossy);
        let named = cgroups.map(|text| (containers.membership(&text), containers.plain_container(&text)));
        let (membership, plain_container) = named.map_err(&mut is_denied).unwrap_or_default();
        let netns = procfs.namespace(pid, "ns/net").map(Netns).map_err(&mut is_denied);
        Some(Self {
            name,
            command_line,
            uid: uid.ok().flatten(),
            open_files_max: limit.ok().flatten(),
            netns: netns.ok(),
            membership,
            plain_container,
            denied,
        })
    }
}

/// The effective user id, which decides the permissions of the process. It is the second number of `Uid:` in
/// `/proc/PID/status` (proc_pid_status(5)).
fn effective_uid(status: &[u8]) -> Option<u32> {
    let line = line_of(status, "Uid:")?;
    line.split_ascii_whitespace().nth(1)?.parse().ok()
}

/// The soft limit of open files in `/proc/PID/limits` (proc_pid_limits(5)); `None` if unlimited.
fn soft_open_files(limits: &[u8]) -> Option<u64> {
    line_of(limits, "Max open files")?.split_ascii_whitespace().next()?.parse().ok()
}

/// The text after `label` in the first line that begins with `label`.
fn line_of<'a>(text: &'a [u8], label: &str) -> Option<&'a str> {
    let line = text.split(|b| *b == b'\n').find_map(|line| line.strip_prefix(label.as_bytes()))?;
    std::str::from_utf8(line).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_user_is_the_effective_one() {
        let cases: [(&[u8], Option<u32>); 5] = [
            (b"Name:\tUid: 7\nUmask:\t0022\nUid:\t1000\t0\t1000\t1000\nGid:\t1\n", Some(0)),
            (b"Name:\t\xff\nUid:\t33\t33\t33\t33", Some(33)),
            (b"Uid:\t1", None),
            (b"Uid:\tx y", None),
            (b"", None),
        ];
        for (status, want) in cases {
            assert_eq!(effective_uid(status), want, "{:?}", String::from_utf8_lossy(status));
        }
    }

    #[test]
    fn the_limit_is_the_soft_one() {
        let cases: [(&[u8], Option<u64>); 4] = [
            (
                b"Limit  Soft Limit  Hard Limit  Units\nMax open files            1024     524288       files\n",
                Some(1024),
            ),
            (b"Max open files            unlimited            unlimited            files\n", None),
            (b"Max open files", None),
            (b"Max processes  1 2 processes\n", None),
        ];
        for (limits, want) in cases {
            assert_eq!(soft_open_files(limits), want);
        }
    }
}
