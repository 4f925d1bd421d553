//! The directory of the sandboxed process, inside the state directory. The privileged process never opens a file in it.

use std::ffi::CString;
use std::io;
use std::os::fd::OwnedFd;

use rustix::fs::{AtFlags, Dir, FileType, Gid, Mode, OFlags, Uid, chownat, fchown, fstat, mkdirat, openat, statat};
use rustix::io::Errno;
use state_dir::StateDir;

const NAME: &str = "front";

const DIRECTORY: OFlags = OFlags::DIRECTORY.union(OFlags::NOFOLLOW).union(OFlags::CLOEXEC);

/// Opens or creates the directory, and gives it to the user of the sandboxed process, if it has its own.
pub(super) fn prepare(state_dir: &StateDir, user: Option<u32>) -> io::Result<OwnedFd> {
    let parent = state_dir.reopen()?;
    if matches!(statat(&parent, NAME, AtFlags::SYMLINK_NOFOLLOW), Err(Errno::NOENT)) {
        mkdirat(&parent, NAME, Mode::RWXU)?;
    }
    let directory = openat(&parent, NAME, DIRECTORY | OFlags::PATH, Mode::empty())?;
    let owner = fstat(&directory)?.st_uid;
    if let Some(user) = user.filter(|user| *user != owner) {
        hand_over(&openat(&directory, ".", DIRECTORY, Mode::empty())?, owner, user)?;
    }
    Ok(directory)
}

/// Leaves out all links, because they could lead to files of root. No sandboxed process runs during this call.
fn hand_over(directory: &OwnedFd, owner: u32, id: u32) -> io::Result<()> {
    let user = Some(Uid::from_raw(id));
    let group = Some(Gid::from_raw(id));
    for name in names(directory)? {
        let file = statat(directory, &name, AtFlags::SYMLINK_NOFOLLOW)?;
        if FileType::from_raw_mode(file.st_mode) == FileType::RegularFile && file.st_nlink == 1 && file.st_uid == owner
        {
            chownat(directory, &name, user, group, AtFlags::SYMLINK_NOFOLLOW)?;
        }
    }
    Ok(fchown(directory, user, group)?)
}

fn names(directory: &OwnedFd) -> io::Result<Vec<CString>> {
    Dir::read_from(directory)?.map(|entry| Ok(entry?.file_name().to_owned())).collect()
}
