//! Takes away the privileges of the sandboxed process.

use std::ffi::{CStr, c_char, c_int};
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::{fs, io, ptr};

use rusqlite::ffi::{SQLITE_CANTOPEN, SQLITE_OK, sqlite3_vfs, sqlite3_vfs_find};
use rustix::process::{Signal, chdir, fchdir, geteuid, set_parent_process_death_signal, setsid};
use rustix::thread::CapabilitySet;

use crate::RESERVED_PORTS;
use crate::shared::config::Membership;
use crate::shared::setup::Setup;

/// The warning for a kernel without Landlock.
pub const NO_LANDLOCK: &str = "this kernel has no Landlock, so only the permissions of files limit what the sandboxed process can open: \
                               it needs Linux 5.13, with `landlock` in the boot option `lsm`";

const STILL_ROOT: &str = "the sandboxed process has no capabilities, but is root, and can read all of /etc: give scope CAP_SETUID, CAP_SETGID, \
                          CAP_CHOWN and CAP_KILL, as `sudo scope install` and the current chart do, and the user ID 65524";

/// Confines the calling thread and its later ones to the network and `directory`, which becomes the working directory. Returns what
/// this host does not allow, for people.
pub(super) fn confine(setup: &Setup, directory: io::Result<OwnedFd>) -> io::Result<Vec<String>> {
    // Without a controlling terminal, `/dev/tty` leads nowhere.
    setsid()?;
    sandbox::descriptors::close_inherited()?;
    outbound::keep_system_certificates();
    keep_paths_of_sqlite_relative();

    let has_reserved_port = matches!(&setup.config.mesh, Membership::Peers(mesh) if mesh.listen.iter().any(|address| RESERVED_PORTS.contains(&address.port())));
    sandbox::drop_privileges(
        setup.user,
        if has_reserved_port { CapabilitySet::NET_BIND_SERVICE } else { CapabilitySet::empty() },
    )?;
    // A change of the user would reset this.
    set_parent_process_death_signal(Some(Signal::KILL))?;
    let mut gaps = Vec::from_iter(geteuid().is_root().then(|| STILL_ROOT.to_owned()));

    let directory = directory.and_then(|directory| Ok(fchdir(&directory).map(|()| directory)?));
    if let Err(error) = &directory {
        gaps.push(format!("this run stores no history, because it cannot use `front` in the state directory: {error}"));
        // Nobody can create a file there.
        chdir("/proc")?;
    } else if has_foreign_files() {
        gaps.push(format!(
            "some files belong to another user: run `chown -R {} front` in the state directory",
            geteuid().as_raw()
        ));
    }
    // Resolvers create their directories there at any time. With the user of the privileged process, the sandboxed process could read its
    // secrets there too.
    let further = setup.user.map(|_| Path::new("/run"));
    match sandbox::restrict_files(directory.as_ref().ok().map(OwnedFd::as_fd), further) {
        Ok(has_landlock) => gaps.extend((!has_landlock).then(|| NO_LANDLOCK.to_owned())),
        Err(error) => gaps.push(format!(
            "only permissions limit the files of the sandboxed process, because Landlock has failed: {error}"
        )),
    }
    if fs::read_dir("/proc/self/task")?.count() > 1 {
        gaps.push(
            "a preloaded library has started threads in the sandboxed process, which keep their privileges".to_owned(),
        );
    }
    if let Err(error) = sandbox::restrict_system_calls() {
        gaps.push(format!("the sandboxed process can make all system calls, because seccomp has failed: {error}"));
    }
    Ok(gaps)
}

/// They can come from a backup. The privileged process must not hand them over, because the sandboxed process could have moved them here.
fn has_foreign_files() -> bool {
    let mut files = fs::read_dir(".").into_iter().flatten().flatten().flat_map(|entry| entry.metadata());
    files.any(|file| file.uid() != geteuid().as_raw())
}

/// SQLite turns each path into an absolute one, but the sandboxed process may not pass the directories above its own. See
/// <https://sqlite.org/c3ref/vfs.html>.
fn keep_paths_of_sqlite_relative() {
    unsafe extern "C" fn copy(_: *mut sqlite3_vfs, path: *const c_char, room: c_int, output: *mut c_char) -> c_int {
        // SAFETY: SQLite passes a string that ends with NUL.
        let bytes = unsafe { CStr::from_ptr(path) }.count_bytes() + 1;
        if bytes > usize::try_from(room).unwrap_or(0) {
            return SQLITE_CANTOPEN;
        }
        // SAFETY: `output` has `room` bytes.
        unsafe { ptr::copy(path, output, bytes) };
        SQLITE_OK
    }
    // SAFETY: the list of file systems is static and writable, and no other thread uses SQLite yet.
    unsafe {
        let mut next = sqlite3_vfs_find(ptr::null());
        while let Some(system) = next.as_mut() {
            system.xFullPathname = Some(copy);
            next = system.pNext;
        }
    }
}
