//! How many of the host's processes a scan can read, and advice for people if some cannot be read.

use topology::model::fact::{SourceState, SourceStatus};

use super::PROCESSES_MAX;
use super::containers::CONTAINERS_MAX;
use super::users::FILE_BYTES_MAX;

/// Numbers of processes that a scan could and could not read.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ProcessScanCoverage {
    /// Processes beyond [`PROCESSES_MAX`].
    pub(super) left_out: usize,
    /// Whether processes are shown without their container, because there are too many containers.
    pub(super) too_many_containers: bool,
    /// Whether only a part of the passwd file is read.
    pub(super) too_many_users: bool,
    /// Whether the kernel does not count the memory of containers.
    pub(super) lacks_memory_controller: bool,
    /// Whether `/proc` shows only the processes of this peer's user. This is the case if process 1 is not listed.
    pub(super) hidden: bool,
    /// Processes in user space, without kernel threads.
    pub(super) programs: u32,
    /// Processes in user space with details that this peer has no permission to read.
    pub(super) denied: u32,
    /// Whether this peer runs as root.
    pub(super) is_root: bool,
}

impl ProcessScanCoverage {
    /// The status of the probe, as text for people.
    pub(super) fn source(self) -> SourceStatus {
        let reasons: Vec<String> = [
            self.too_many(),
            self.without_container(),
            self.without_user_name(),
            self.without_memory(),
            self.not_shown(),
            self.not_looked_into(),
        ]
        .into_iter()
        .flatten()
        .collect();
        let state = if reasons.is_empty() { SourceState::Ok } else { SourceState::Degraded };
        SourceStatus { state, mode: "procfs".into(), reason: reasons.join("; ") }
    }

    fn too_many(self) -> Option<String> {
        let left_out = self.left_out;
        (left_out > 0).then(|| format!("{left_out} processes are left out: at most {PROCESSES_MAX} are shown"))
    }

    fn without_container(self) -> Option<String> {
        self.too_many_containers.then(|| {
            format!(
                "some processes are shown without their container: at most {CONTAINERS_MAX} containers are found by their \
                 cgroups, and half as many of users and inside of containers"
            )
        })
    }

    fn without_user_name(self) -> Option<String> {
        let mib = FILE_BYTES_MAX / (1024 * 1024);
        self.too_many_users
            .then(|| format!("some users are shown by number: only the first {mib} MiB of /etc/passwd are read"))
    }

    fn without_memory(self) -> Option<String> {
        self.lacks_memory_controller.then(|| {
            "containers show no memory, because the memory controller of cgroups is off: boot with cgroup_enable=memory, on a \
             Raspberry Pi in /boot/firmware/cmdline.txt"
                .to_owned()
        })
    }

    fn not_shown(self) -> Option<String> {
        self.hidden.then(|| {
            "other users' processes are hidden (/proc is mounted with hidepid): run as root or in the group of its gid= option"
                .to_owned()
        })
    }

    fn not_looked_into(self) -> Option<String> {
        let Self { programs, denied, .. } = self;
        // It is normal that even root cannot read a few processes. If root cannot read many, this peer lacks a capability.
        if self.is_root {
            return (denied > programs / 10).then(|| {
                format!(
                    "open files and sockets of {denied} of {programs} processes are not visible; \
                     run with CAP_SYS_PTRACE, CAP_DAC_READ_SEARCH"
                )
            });
        }
        (denied > 0).then(|| {
            "not root: open files and sockets of other users' processes are not visible; \
             run as root or with CAP_SYS_PTRACE, CAP_DAC_READ_SEARCH"
                .to_owned()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_processes_have_a_reason_that_says_what_to_do() {
        let all = ProcessScanCoverage { programs: 50, is_root: true, ..ProcessScanCoverage::default() };
        let cases = [
            ("all seen", all, vec![]),
            ("one refuses root", ProcessScanCoverage { denied: 1, ..all }, vec![]),
            (
                "root in a container",
                ProcessScanCoverage { denied: 40, ..all },
                vec!["40 of 50 processes", "CAP_SYS_PTRACE"],
            ),
            ("not root", ProcessScanCoverage { denied: 1, is_root: false, ..all }, vec!["not root", "run as root"]),
            ("not root, all its own", ProcessScanCoverage { is_root: false, ..all }, vec![]),
            ("hidepid", ProcessScanCoverage { hidden: true, ..all }, vec!["hidepid", "run as root"]),
            (
                "too many containers",
                ProcessScanCoverage { too_many_containers: true, ..all },
                vec!["without their container", "4096"],
            ),
            ("no memory", ProcessScanCoverage { lacks_memory_controller: true, ..all }, vec!["cgroup_enable=memory"]),
            ("too many users", ProcessScanCoverage { too_many_users: true, ..all }, vec!["by number", "4 MiB"]),
            (
                "too many",
                ProcessScanCoverage { left_out: 7, hidden: true, ..all },
                vec!["7 processes are left out", "; other users'"],
            ),
        ];
        for (what, coverage, parts) in cases {
            let source = coverage.source();
            assert_eq!(source.state == SourceState::Ok, parts.is_empty(), "{what}: {}", source.reason);
            assert!(parts.iter().all(|part| source.reason.contains(part)), "{what}: {}", source.reason);
        }
    }
}
