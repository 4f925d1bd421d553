//! Reads the state of single processes.

pub mod cpu_clock;
mod living_thread;
mod stat;

use std::fs;
use std::path::Path;
use std::time::Duration;

use topology::Netns;

pub use living_thread::living_thread;
pub use stat::ProcessStat;

/// Scans leave out processes that are younger than this, unless a container has just started or ended. Most commands of
/// scripts and health checks end sooner. They would cause two changes of facts each, and nobody could see them on the map.
/// Their connections count for their ancestors. `SHORT_PROCESS_NS` in `tracer.bpf.c` has the same value.
pub const SHORT_PROCESS: Duration = Duration::from_millis(300);

/// Pid of the host's first process, which is in the host's own namespaces.
pub const INIT: u32 = 1;

/// The network namespace of the host's first process. If that namespace cannot be read, the result is this peer's own
/// namespace.
pub fn host_netns(proc_root: &Path) -> Option<Netns> {
    netns_by(proc_root, &INIT.to_string()).or_else(|| netns_by(proc_root, "self"))
}

/// The network namespace of a process, which is a pid or `self`.
pub fn netns_by(proc_root: &Path, process: &str) -> Option<Netns> {
    let target = fs::read_link(proc_root.join(process).join("ns/net")).ok()?;
    let inode = target.to_str()?.strip_prefix("net:[")?.strip_suffix(']')?;
    inode.parse().ok().map(Netns)
}
