//! Attaches a pair of programs to the packets of all sockets.

use std::fs::File;
use std::path::{Path, PathBuf};

use aya::Ebpf;
use aya::programs::{CgroupAttachMode, CgroupSkb, CgroupSkbAttachType};
use probe_base::cgroup::CgroupMounts;

use super::loader::Failure;

/// Programs cannot see all sockets of the host.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the root of cgroup v2 is not mounted, or is outside the cgroup namespace")]
pub struct NoRootCgroup;

/// The directory of the cgroup that contains all sockets of the host.
///
/// # Errors
/// Without cgroup v2, and in a cgroup namespace, where a peer would see only its own sockets.
pub fn root_cgroup(proc_root: &Path) -> Result<PathBuf, NoRootCgroup> {
    let is_inside = std::fs::read_to_string(proc_root.join("1/cgroup")).is_ok_and(|cgroups| cgroups.contains("0::/.."));
    CgroupMounts::read(proc_root).unified_root().filter(|_| !is_inside).ok_or(NoRootCgroup)
}

/// Loads the program `ingress` or `egress` of an object. It stays attached until the object is dropped.
pub(super) fn attach<'a>(
    programs: &'a mut Ebpf,
    cgroup: &File,
    kind: CgroupSkbAttachType,
) -> Result<&'a mut CgroupSkb, Failure> {
    let name = if matches!(kind, CgroupSkbAttachType::Ingress) { "ingress" } else { "egress" };
    let program: &mut CgroupSkb = programs.program_mut(name).ok_or("the object has no such program")?.try_into()?;
    program.load()?;
    // A link always allows the programs of others, such as systemd. The kernel accepts no other mode for it.
    program.attach(cgroup, kind, CgroupAttachMode::Single)?;
    Ok(program)
}
