//! The state directory, which contains the files that a peer keeps between its runs.
//!
//! A peer usually runs as root. If another user could create files in the directory, that user could create a link there,
//! and the peer would write to the target of the link as root. Two rules prevent this:
//!
//! - [`StateDir::create`] and [`StateDir::open`] refuse a directory that another user can change. They also refuse a path through a
//!   directory or link of another user.
//! - Every file is opened relative to the opened directory, without following links. The peer uses only regular files that no
//!   other user can change. This check is needed for files that another user created before an administrator repaired the
//!   permissions of the directory.
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test fails by panicking"))]

mod access;

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustix::fs::{
    AtFlags, Dir, FileType, Mode, OFlags, fchmod, fstat, mkdirat, open, openat, readlinkat, renameat, unlinkat,
};
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketAddrUnix, SocketFlags, SocketType, bind, socket_with};

use access::{other_owner, others_can_write};

/// Maximum number of links in the path of a state directory. The kernel has the same limit (path_resolution(7)).
const LINKS_MAX: usize = 40;

/// Flags to open a part of a path. They do not follow a link, and need no permission to read the directory or link.
const PATH_ONLY: OFlags = OFlags::PATH.union(OFlags::NOFOLLOW).union(OFlags::CLOEXEC);

/// Permission bit of directories in which only the owner of a file can rename or delete it, such as `/tmp`.
const STICKY: u32 = 0o1000;

/// Number of connections that wait until the peer accepts them.
const SOCKET_BACKLOG: i32 = 128;

/// Prefix of the name of a file that is not completely written yet.
const TEMPORARY_PREFIX: &str = ".scope-new-";

/// A state directory that only root and the user of this process can change. Clones refer to the same directory.
#[derive(Clone, Debug)]
pub struct StateDir {
    dir: Arc<OwnedFd>,
    path: PathBuf,
}

/// The content of a file in the state directory.
#[derive(Debug)]
pub struct StoredFile {
    /// `None` if the file is longer than the caller allowed.
    pub bytes: Option<Vec<u8>>,
    /// Permission bits.
    pub mode: u32,
}

/// Why the state directory or one of its files cannot be used. Each message contains the path and, if possible, a solution.
#[derive(Debug, thiserror::Error)]
pub enum StateDirError {
    /// A file operation failed.
    #[error("cannot {action} {}", .path.display())]
    Io {
        /// The operation that failed.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The state directory, or a directory or link on the way to it, belongs to another user.
    #[error(
        "{} belongs to the user with id {uid}, who could replace the peer's files: choose another directory with \
         --state-dir, or run scope as that user",
        .path.display()
    )]
    OtherOwner {
        /// The directory or link.
        path: PathBuf,
        /// Its owner.
        uid: u32,
    },
    /// Other users can create and replace files in the state directory.
    #[error(
        "other users can write to {0} (mode {mode:04o}) and could replace the peer's files: run `chmod go-w {0}`, or \
         choose another directory with --state-dir",
        .path.display()
    )]
    OtherWriters {
        /// The state directory.
        path: PathBuf,
        /// Its permission bits.
        mode: u32,
    },
    /// The state directory is shared by several users, such as `/tmp`.
    #[error(
        "{0} is shared with other users (mode {mode:04o}), who could create files of the peer: choose a directory of its \
         own, for example --state-dir {1}",
        .path.display(), .path.join("scope").display()
    )]
    Shared {
        /// The directory.
        path: PathBuf,
        /// Its permission bits.
        mode: u32,
    },
    /// A file in the state directory may be under the control of another user.
    #[error("{} {reason}, so another user may control it: remove it", .path.display())]
    UnsafeFile {
        /// The file.
        path: PathBuf,
        /// The fault of the file, for example `is a link`.
        reason: String,
    },
}

impl StateDirError {
    /// Whether the disk has no space left, or the user has reached a quota.
    #[must_use]
    pub fn is_disk_full(&self) -> bool {
        let Self::Io { source, .. } = self else { return false };
        matches!(source.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
    }
}

impl StateDir {
    /// Opens the state directory. If it is missing, creates a directory that only its owner can open.
    ///
    /// # Errors
    /// [`StateDirError`]. Nothing was written to a directory that another user can change.
    pub fn create(path: &Path) -> Result<Self, StateDirError> {
        Ok(Self { dir: Arc::new(walk(path, IfMissing::Create)?), path: path.to_owned() })
    }

    /// Opens an existing state directory. `None` if it does not exist.
    ///
    /// # Errors
    /// [`StateDirError`]
    pub fn open(path: &Path) -> Result<Option<Self>, StateDirError> {
        match walk(path, IfMissing::Fail) {
            Ok(dir) => Ok(Some(Self { dir: Arc::new(dir), path: path.to_owned() })),
            Err(StateDirError::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// The working directory, without any check. This is for a process that may not pass the directories above it.
    ///
    /// # Errors
    /// [`StateDirError`]
    pub fn current() -> Result<Self, StateDirError> {
        let path = PathBuf::from(".");
        Ok(Self { dir: Arc::new(open(&path, PATH_ONLY, Mode::empty()).map_err(failed("open", path.clone()))?), path })
    }

    /// The path of the directory, for messages.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The path of the file `name`, for messages.
    #[must_use]
    pub fn path_of(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// Opens a file to append to it. Creates an empty file of mode 0600 if it is missing.
    ///
    /// # Errors
    /// [`StateDirError`]. The file is unchanged.
    pub fn append(&self, name: &str) -> Result<File, StateDirError> {
        self.open_file(name, OFlags::RDWR | OFlags::APPEND | OFlags::CREATE)
    }

    /// Reads a file of at most `bytes_max` bytes. `None` if it does not exist.
    ///
    /// # Errors
    /// [`StateDirError`]
    pub fn read(&self, name: &str, bytes_max: u64) -> Result<Option<StoredFile>, StateDirError> {
        let file = match self.open_file(name, OFlags::RDONLY) {
            Ok(file) => file,
            Err(StateDirError::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error),
        };
        let mode = fstat(&file).map_err(failed("inspect", self.path_of(name)))?.st_mode & 0o7777;
        let mut bytes = Vec::new();
        file.take(bytes_max.saturating_add(1)).read_to_end(&mut bytes).map_err(failed("read", self.path_of(name)))?;
        let fits = bytes.len() as u64 <= bytes_max;
        Ok(Some(StoredFile { bytes: fits.then_some(bytes), mode }))
    }

    /// Replaces a file with a new one. After a crash, the file has either its complete old content or its complete new
    /// content. `mode` contains the permission bits of the new file.
    ///
    /// # Errors
    /// [`StateDirError`]
    pub fn write(&self, name: &str, mode: u32, bytes: &[u8]) -> Result<(), StateDirError> {
        let new = format!("{TEMPORARY_PREFIX}{name}");
        let write = || -> io::Result<()> {
            self.unlink(&new)?;
            let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
            let mut file = File::from(openat(&self.dir, &new, flags, Mode::from_raw_mode(mode))?);
            file.write_all(bytes)?;
            file.sync_all()?;
            renameat(&self.dir, &new, &self.dir, name)?;
            File::from(self.reopen()?).sync_all()
        };
        write().map_err(failed("write", self.path_of(name)))
    }

    /// Like [`Self::write`] with mode 0600, for a small file that a peer needs at its start. If the disk is full, this overwrites the
    /// existing file in place. That needs no free space, except on file systems that copy on write, such as Btrfs and ZFS. But it is
    /// not atomic.
    ///
    /// # Errors
    /// [`StateDirError`]
    pub fn write_or_overwrite(&self, name: &str, bytes: &[u8]) -> Result<(), StateDirError> {
        match self.write(name, 0o600, bytes) {
            Err(full) if full.is_disk_full() => {
                let mut file = self.open_file(name, OFlags::WRONLY).map_err(|_| full)?;
                let written = file.write_all(bytes).and_then(|()| file.set_len(bytes.len() as u64));
                written.and_then(|()| file.sync_all()).map_err(failed("write", self.path_of(name)))
            }
            written => written,
        }
    }

    /// Renames a file. This replaces a file with the new name.
    ///
    /// # Errors
    /// [`StateDirError`], also if the file is missing.
    pub fn rename(&self, name: &str, new_name: &str) -> Result<(), StateDirError> {
        renameat(&self.dir, name, &self.dir, new_name).map_err(failed("rename", self.path_of(name)))
    }

    /// Deletes a file. A missing file is no error.
    ///
    /// # Errors
    /// [`StateDirError`]
    pub fn remove(&self, name: &str) -> Result<(), StateDirError> {
        self.unlink(name).map_err(failed("remove", self.path_of(name)))
    }

    /// Creates a Unix socket that only the owner of this process can open. Replaces the socket of an earlier run.
    /// Clients connect to it at the [path](Self::path_of), which may have at most 107 bytes (unix(7)).
    ///
    /// # Errors
    /// [`StateDirError`]
    pub fn listen(&self, name: &str) -> Result<UnixListener, StateDirError> {
        let listen = || -> io::Result<UnixListener> {
            self.unlink(name)?;
            let socket = socket_with(AddressFamily::UNIX, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
            // Linux gives the mode of an unbound socket to the file that `bind` creates. So there is no time in which others
            // can open the socket.
            fchmod(&socket, Mode::RUSR | Mode::WUSR)?;
            // This path leads to the opened directory, even if another user has moved the directory. `bind` fails if
            // the name exists, so it never follows a link.
            let path = format!("/proc/self/fd/{}/{name}", self.dir.as_raw_fd());
            bind(&socket, &SocketAddrUnix::new(path)?)?;
            rustix::net::listen(&socket, SOCKET_BACKLOG)?;
            Ok(UnixListener::from(socket))
        };
        listen().map_err(failed("listen on", self.path_of(name)))
    }

    /// Deletes the incomplete files of runs that ended while they wrote a file. Call it only if no other process uses this
    /// directory.
    ///
    /// # Errors
    /// [`StateDirError`]
    pub fn remove_temporary_files(&self) -> Result<(), StateDirError> {
        let remove = || -> io::Result<()> {
            for entry in Dir::new(self.reopen()?)? {
                let entry = entry?;
                if is_temporary(entry.file_name().to_bytes()) && entry.file_type() != FileType::Directory {
                    self.unlink(entry.file_name())?;
                }
            }
            Ok(())
        };
        remove().map_err(failed("remove temporary files in", self.path.clone()))
    }

    fn unlink(&self, name: impl rustix::path::Arg) -> io::Result<()> {
        match unlinkat(&self.dir, name, AtFlags::empty()) {
            Ok(()) | Err(Errno::NOENT) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Opens the directory for reading. The descriptor `dir` does not allow reading, only opening files in the
    /// directory.
    ///
    /// # Errors
    /// If this user may not read it.
    pub fn reopen(&self) -> io::Result<OwnedFd> {
        Ok(openat(&self.dir, ".", OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())?)
    }

    fn open_file(&self, name: &str, flags: OFlags) -> Result<File, StateDirError> {
        let path = self.path_of(name);
        // Without NONBLOCK, opening a named pipe would wait for another process. The flag does not affect regular files.
        let flags = flags | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
        let file = match openat(&self.dir, name, flags, Mode::RUSR | Mode::WUSR) {
            Err(Errno::LOOP) => return Err(StateDirError::UnsafeFile { path, reason: "is a link".to_owned() }),
            opened => opened.map_err(failed("open", path.clone()))?,
        };
        let stat = fstat(&file).map_err(failed("inspect", path.clone()))?;
        let reason = if FileType::from_raw_mode(stat.st_mode) != FileType::RegularFile {
            Some("is not a regular file".to_owned())
        } else if stat.st_nlink > 1 {
            Some("has more than one name (hard link)".to_owned())
        } else if let Some(uid) = other_owner(&stat) {
            Some(format!("belongs to the user with id {uid}"))
        } else if others_can_write(&file, &stat) {
            Some(format!("can be changed by other users (mode {:04o})", stat.st_mode & 0o7777))
        } else {
            None
        };
        match reason {
            Some(reason) => Err(StateDirError::UnsafeFile { path, reason }),
            None => Ok(File::from(file)),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum IfMissing {
    Create,
    Fail,
}

/// Opens a directory. Checks each directory and link on the way before it opens the next one. So no other user can replace a
/// part of the path between its check and its use.
fn walk(path: &Path, if_missing: IfMissing) -> Result<OwnedFd, StateDirError> {
    let absolute = std::path::absolute(path).map_err(failed("find", path.to_owned()))?;
    let mut here = PathBuf::from("/");
    let mut dir = open("/", PATH_ONLY, Mode::empty()).map_err(failed("open", here.clone()))?;
    let mut rest = parts_from_last(&absolute);
    let mut links = 0;
    while let Some(name) = rest.pop() {
        let path = here.join(&name);
        let entry = match openat(&dir, &name, PATH_ONLY, Mode::empty()) {
            Err(Errno::NOENT) if if_missing == IfMissing::Create => {
                match mkdirat(&dir, &name, Mode::RWXU) {
                    Ok(()) | Err(Errno::EXIST) => rest.push(name),
                    Err(error) => return Err(failed("create", path)(error)),
                }
                continue;
            }
            opened => opened.map_err(failed("open", path.clone()))?,
        };
        let stat = fstat(&entry).map_err(failed("inspect", path.clone()))?;
        if let Some(uid) = other_owner(&stat) {
            return Err(StateDirError::OtherOwner { path, uid });
        }
        match FileType::from_raw_mode(stat.st_mode) {
            FileType::Directory => {
                let mode = stat.st_mode & 0o7777;
                let is_state_dir = rest.is_empty();
                let is_sticky = mode & STICKY != 0;
                let is_open_to_others = others_can_write(&entry, &stat);
                if is_open_to_others && is_state_dir {
                    return Err(match is_sticky {
                        true => StateDirError::Shared { path, mode },
                        false => StateDirError::OtherWriters { path, mode },
                    });
                }
                // Other users can move or delete the state directory. But they cannot replace it with a directory of
                // their own, because that directory would be refused.
                if is_open_to_others && !is_sticky && if_missing == IfMissing::Create {
                    let path = path.display();
                    tracing::warn!(
                        "other users can write to {path}, so they can move or delete the state directory: run `chmod go-w {path}`"
                    );
                }
                (dir, here) = (entry, path);
            }
            FileType::Symlink if links < LINKS_MAX => {
                links += 1;
                let target = readlinkat(&entry, "", Vec::new()).map_err(failed("read", path))?;
                rest.extend(parts_from_last(Path::new(OsStr::from_bytes(target.as_bytes()))));
            }
            FileType::Symlink => return Err(failed("open", path)(Errno::LOOP)),
            _ => return Err(failed("open", path)(Errno::NOTDIR)),
        }
    }
    Ok(dir)
}

/// The parts of a path, the last one first. The parts of an absolute path include `/`, which leads to the root from any
/// directory.
fn parts_from_last(path: &Path) -> Vec<OsString> {
    path.components().rev().map(|part| part.as_os_str().to_owned()).collect()
}

fn is_temporary(name: &[u8]) -> bool {
    name.starts_with(TEMPORARY_PREFIX.as_bytes())
}

fn failed<E: Into<io::Error>>(action: &'static str, path: PathBuf) -> impl FnOnce(E) -> StateDirError {
    move |source| StateDirError::Io { action, path, source: source.into() }
}

#[cfg(test)]
mod tests;
