//! The directory of the sandboxed process, inside the state directory. The privileged process never opens a file in it.

use std::ffi::CString;
use std::io;
use std::os::fd::OwnedFd;

use rustix::fs::{
    AtFlags, Dir, FileType, Gid, Mode, OFlags, Uid, chownat, fchown, fstat, mkdirat, openat, renameat, statat,
};
use rustix::io::Errno;
use state_dir::StateDir;

const NAME: &str = "front";

/// The name of the directory until it has all files, so that a crash cannot separate a database from its log.
const UNFINISHED: &str = "front.new";

/// The beginnings of the names of the files that belong to the sandboxed process. Earlier versions kept them in the state directory itself.
const MOVED: [&str; 13] = [
    "history.sqlite",
    "relations.sqlite",
    "demo-",
    "notify-",
    "neighbours",
    "joined-through",
    "problems.json",
    "silences.json",
    "sites.json",
    "destinations.json",
    "workloads.json",
    "symptoms.json",
    "usual.json",
];

const DIRECTORY: OFlags = OFlags::DIRECTORY.union(OFlags::NOFOLLOW).union(OFlags::CLOEXEC);

/// Opens or creates the directory, and gives it to the user of the sandboxed process, if it has its own.
pub(super) fn prepare(state_dir: &StateDir, user: Option<u32>) -> io::Result<OwnedFd> {
    let parent = state_dir.reopen()?;
    if matches!(statat(&parent, NAME, AtFlags::SYMLINK_NOFOLLOW), Err(Errno::NOENT)) {
        create(&parent)?;
    }
    let directory = openat(&parent, NAME, DIRECTORY | OFlags::PATH, Mode::empty())?;
    let owner = fstat(&directory)?.st_uid;
    if let Some(user) = user.filter(|user| *user != owner) {
        hand_over(&openat(&directory, ".", DIRECTORY, Mode::empty())?, owner, user)?;
    }
    Ok(directory)
}

fn create(parent: &OwnedFd) -> io::Result<()> {
    match mkdirat(parent, UNFINISHED, Mode::RWXU) {
        Ok(()) | Err(Errno::EXIST) => {}
        Err(error) => return Err(error.into()),
    }
    let directory = openat(parent, UNFINISHED, DIRECTORY, Mode::empty())?;
    for name in names(parent)?.iter().filter(|name| is_moved(&name.to_string_lossy())) {
        renameat(parent, name, &directory, name)?;
    }
    Ok(renameat(parent, UNFINISHED, parent, NAME)?)
}

/// People keep their own files in the state directory too, such as `notify-urls`.
fn is_moved(name: &str) -> bool {
    MOVED.contains(&name)
        || (MOVED.iter().any(|start| name.starts_with(start)) && (name.contains(".sqlite") || name.ends_with(".json")))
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
