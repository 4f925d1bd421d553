//! The user and the capabilities of a confined process.

use std::{fs, io};

use rustix::process::{DumpableBehavior, Gid, Uid, geteuid, set_dumpable_behavior};
use rustix::thread::{
    CapabilitySet, CapabilitySets, capabilities, set_capabilities, set_keep_capabilities, set_no_new_privs,
    set_thread_groups, set_thread_res_gid, set_thread_res_uid,
};

/// Root needs these capabilities to give a process its own user and directory, and to end it.
pub const CAPABILITIES: CapabilitySet =
    CapabilitySet::SETUID.union(CapabilitySet::SETGID).union(CapabilitySet::CHOWN).union(CapabilitySet::KILL);

/// Whether a child of this process can take this ID for its user and its group. A user namespace may lack it (user_namespaces(7)).
#[must_use]
pub fn can_switch_to(id: u32) -> bool {
    let has_id = |line: &str| match Vec::from_iter(line.split_whitespace().flat_map(str::parse::<u64>))[..] {
        [first, _, count] => (first..first + count).contains(&id.into()),
        _ => false,
    };
    let is_mapped = |file| fs::read_to_string(file).ok().is_none_or(|map| map.lines().any(has_id));
    geteuid().is_root()
        && capabilities(None).is_ok_and(|own| own.effective.contains(CAPABILITIES))
        && ["/proc/self/uid_map", "/proc/self/gid_map"].into_iter().all(is_mapped)
        && !fs::read("/proc/self/setgroups").is_ok_and(|rule| rule.starts_with(b"deny"))
}

/// Takes the user and the group `id`, if there is one, and gives up all capabilities except `kept` for good.
///
/// # Errors
/// If the kernel refuses a step. The process must not go on then.
pub fn drop_privileges(id: Option<u32>, kept: CapabilitySet) -> io::Result<()> {
    // At its first use, rustix reads `/proc/self/auxv`, which the new user cannot open.
    let _ = rustix::param::page_size();
    let kept = kept & capabilities(None)?.permitted;
    set_no_new_privs(true)?;
    if let Some(id) = id {
        let user = Uid::from_raw(id);
        let group = Gid::from_raw(id);
        if !kept.is_empty() {
            set_keep_capabilities(true)?;
        }
        set_thread_groups(&[])?;
        set_thread_res_gid(group, group, group)?;
        set_thread_res_uid(user, user, user)?;
        // Another process with this ID must not read the memory.
        set_dumpable_behavior(DumpableBehavior::NotDumpable)?;
    }
    if capabilities(None)?.permitted.is_empty() {
        return Ok(());
    }
    Ok(set_capabilities(
        None,
        CapabilitySets { effective: kept, permitted: kept, inheritable: CapabilitySet::empty() },
    )?)
}
