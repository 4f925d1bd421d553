//! Restricts the files that a confined process can open, with Landlock. The usual file permissions still apply.

use std::os::fd::BorrowedFd;
use std::path::Path;
use std::{fs, io};

use landlock::{
    ABI, Access as _, AccessFs, CompatLevel, Compatible as _, PathBeneath, Ruleset, RulesetAttr as _,
    RulesetCreatedAttr as _, RulesetError, RulesetStatus, Scope, path_beneath_rules,
};

/// These have the settings of DNS, the authorities for TLS, libraries, and the state of the kernel. A static program reads its random
/// numbers from the devices.
const READABLE: [&str; 11] = [
    "/etc",
    "/usr",
    "/lib",
    "/lib64",
    "/proc",
    "/sys",
    "/dev/random",
    "/dev/urandom",
    "/run/systemd/resolve",
    "/run/NetworkManager",
    "/run/resolvconf",
];

/// These can be links into any directory, in which their targets are replaced.
const LINKS: [&str; 2] = ["/etc/resolv.conf", "/etc/hosts"];

/// Whether the kernel has Landlock, which came with Linux 5.13, and has it enabled.
#[must_use]
pub fn has_landlock() -> bool {
    Ruleset::default().set_compatibility(CompatLevel::HardRequirement).handle_access(AccessFs::Execute).is_ok()
}

/// Allows only to read the files of the system and those below `further`, and to use regular files below `own`. Returns `false` without Landlock.
///
/// # Errors
/// If the kernel has Landlock, but refuses the rules.
pub fn restrict_files(own: Option<BorrowedFd<'_>>, further: Option<&Path>) -> io::Result<bool> {
    Ok(restrict(own, further).map_err(io::Error::other)? != RulesetStatus::NotEnforced)
}

fn restrict(own: Option<BorrowedFd<'_>>, further: Option<&Path>) -> Result<RulesetStatus, RulesetError> {
    let read = AccessFs::ReadFile | AccessFs::ReadDir;
    let write = AccessFs::WriteFile
        | AccessFs::Truncate
        | AccessFs::MakeReg
        | AccessFs::MakeDir
        | AccessFs::RemoveFile
        | AccessFs::RemoveDir;
    let targets = Vec::from_iter(LINKS.into_iter().flat_map(fs::canonicalize));
    let readable = targets.iter().filter_map(|target| target.parent()).chain(READABLE.map(Path::new)).chain(further);
    let rules = Ruleset::default()
        .handle_access(AccessFs::from_all(ABI::V6))?
        .scope(Scope::from_all(ABI::V6))?
        .create()?
        .add_rules(path_beneath_rules(readable, read))?
        .add_rules(own.map(|directory| Ok::<_, RulesetError>(PathBeneath::new(directory, read | write))))?;
    Ok(rules.restrict_self()?.ruleset)
}
