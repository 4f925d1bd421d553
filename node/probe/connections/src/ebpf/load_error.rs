//! Finds out why the BPF program was not loaded. The error number does not tell: the verifier rejects a program with `EACCES`, and
//! `EPERM` has several causes (bpf(2)).

use std::error::Error;
use std::io::{self, ErrorKind};
use std::path::Path;

use aya::programs::ProgramError;
use rustix::process::{Resource, getrlimit};
use rustix::thread::{CapabilitySet, capabilities};

const BTF_PATH: &str = "/sys/kernel/btf/vmlinux";

/// The part of the verifier's log that is reported. It becomes part of a fact, so it is short.
const LOG_LINES_MAX: usize = 4;
const LOG_LINE_BYTES_MAX: usize = 160;

/// The verifier prints lines with these texts after the reason of a rejection. Linux 7.3 prints the last one for each function.
const STATISTICS: [&str; 4] = ["verification time ", "stack depth ", "insns processed ", " insns_self "];

/// Why the tracer could not be loaded.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// This binary does not contain the program.
    #[error("built without eBPF: {0}")]
    NotBuilt(&'static str),
    /// The kernel does not describe the layout of its structs.
    #[error("the kernel was built without CONFIG_DEBUG_INFO_BTF, as in Raspberry Pi OS, so {BTF_PATH} is missing")]
    NoBtf,
    /// The kernel may have BTF, but this process cannot use it.
    #[error("cannot read the kernel's types at {BTF_PATH} ({0}): in a container, mount /sys of the host")]
    UnreadableBtf(String),
    /// The host's pid namespace could not be read. This namespace shows which processes belong to the host.
    #[error("cannot read the pid namespace of this host: {0}")]
    PidNamespace(io::Error),
    /// This process lacks a capability.
    #[error("no permission to load BPF programs: run as root, or with CAP_BPF and CAP_PERFMON")]
    Denied,
    /// See [`needs_locked_memory`](super::needs_locked_memory).
    #[error(
        "before Linux 5.11, BPF needs more locked memory than this process may use: give it CAP_SYS_RESOURCE, or give its \
         container `--ulimit memlock=-1`"
    )]
    LockedMemory,
    /// This process has the capabilities, but a policy of the system forbids BPF.
    #[error(
        "the system forbids BPF although scope has the capabilities: check seccomp, SELinux and AppArmor, and whether scope runs in \
         a user namespace ({0})"
    )]
    Forbidden(String),
    /// The kernel's lockdown mode hides the helpers that read kernel memory (kernel_lockdown(7)).
    #[error("the kernel's lockdown mode `confidentiality` forbids the BPF program; the mode `integrity` allows it")]
    Lockdown,
    /// The verifier rejected the program. The value has the last lines of its log.
    #[error("the kernel's verifier rejected the BPF program; on Linux 5.10 or newer, please report this: {0}")]
    Verifier(String),
    /// Any other failure.
    #[error("cannot load the BPF program (it needs Linux 5.10 or newer): {0}")]
    Other(String),
}

impl LoadError {
    /// Classifies a failure to read BTF. Only a kernel with BTF creates the directory `btf`.
    pub(super) fn without_btf(failure: &(dyn Error + 'static)) -> Self {
        let exists = |path| Path::new(path).exists();
        if exists("/sys/kernel") && !exists("/sys/kernel/btf") {
            Self::NoBtf
        } else {
            Self::UnreadableBtf(chain(failure))
        }
    }

    /// Classifies an error of the loader.
    pub(super) fn of(failure: &(dyn Error + 'static)) -> Self {
        if let Some(log) = causes(failure).find_map(verifier_log) {
            return if is_lockdown(&log) { Self::Lockdown } else { Self::Verifier(log) };
        }
        let mut io_errors = causes(failure).filter_map(|error| error.downcast_ref::<io::Error>());
        if !io_errors.any(|error| error.kind() == ErrorKind::PermissionDenied) {
            Self::Other(chain(failure))
        } else if !has_capabilities() {
            Self::Denied
        } else if is_locked_memory_limited() {
            Self::LockedMemory
        } else {
            Self::Forbidden(chain(failure))
        }
    }
}

/// An error and its causes, in one line. Of a log in an error, only the end remains.
pub(super) fn chain(failure: &(dyn Error + 'static)) -> String {
    causes(failure).map(|error| last_lines(&error.to_string())).collect::<Vec<_>>().join(": ")
}

fn causes<'a>(failure: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(failure), |&error| error.source())
}

/// `None` if the verifier has not run.
fn verifier_log(error: &(dyn Error + 'static)) -> Option<String> {
    let ProgramError::LoadError { verifier_log, .. } = error.downcast_ref()? else { return None };
    Some(last_lines(&verifier_log.to_string())).filter(|log| !log.is_empty())
}

fn last_lines(log: &str) -> String {
    let lines = log.lines().map(str::trim).filter(|line| !line.is_empty());
    let lines = lines.filter(|line| !STATISTICS.iter().any(|text| line.contains(text)));
    let shortened = lines.map(|line| &line[..line.floor_char_boundary(LOG_LINE_BYTES_MAX)]);
    let mut last: Vec<_> = shortened.rev().take(LOG_LINES_MAX).collect();
    last.reverse();
    last.join(" | ")
}

fn has_capabilities() -> bool {
    let sufficient = [CapabilitySet::SYS_ADMIN, CapabilitySet::BPF | CapabilitySet::PERFMON];
    capabilities(None).is_ok_and(|own| sufficient.into_iter().any(|set| own.effective.contains(set)))
}

fn is_locked_memory_limited() -> bool {
    super::needs_locked_memory() && getrlimit(Resource::Memlock).current.is_some()
}

/// Only the lockdown mode hides this helper from a tracing program. The mode is in securityfs, which a container cannot read.
fn is_lockdown(log: &str) -> bool {
    ["unknown func bpf_probe_read", "cannot use helper bpf_probe_read"].iter().any(|reason| log.contains(reason))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_statistics_of_many_functions_do_not_hide_the_reason() {
        let reason = "program of this type cannot use helper bpf_probe_read_kernel#113";
        let statistics = "subprog 5 (http2_forget) global insns_self 0 insns_total 0 stack 0\n".repeat(8);
        assert_eq!(last_lines(&format!("{reason}\n{statistics}")), reason);
    }
}
