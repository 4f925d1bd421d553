//! Ways to open a network namespace that has no process.

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd as _, FromRawFd as _, RawFd};
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use probe_base::process::living_thread;
use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};
use topology::{Netns, ProcessId};

use super::traffic_classes;

/// `SIOCGSKNS` of `linux/sockios.h`: opens the network namespace of a socket.
const OPEN_NETNS_OF_SOCKET: libc::Ioctl = 0x894c;

/// `PIDFD_THREAD` of `linux/pidfd.h`, since Linux 6.9.
const OF_THREAD: PidfdFlags = PidfdFlags::from_bits_retain(libc::O_EXCL.cast_unsigned());

/// Maximum number of threads of a process that are searched for a namespace.
const THREADS_MAX: usize = 1024;

/// Names the mount, thread or socket that keeps a namespace alive. The handle itself keeps nothing alive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NetnsHandle {
    /// A mount of the namespace, or the file `ns/net` of a thread.
    File(PathBuf),
    /// A socket in the namespace.
    Socket(HeldSocket),
}

impl NetnsHandle {
    /// Opens the namespace. The caller must check that it is still the same one.
    pub(super) fn open(&self, proc_root: &Path) -> io::Result<File> {
        match self {
            Self::File(path) => File::open(path),
            Self::Socket(socket) => socket.open_netns(proc_root),
        }
    }

    /// Whether the handle still leads to `netns`.
    pub(super) fn is_valid(&self, proc_root: &Path, netns: Netns) -> bool {
        match self {
            Self::File(path) => fs::metadata(path).is_ok_and(|file| file.ino() == netns.0),
            Self::Socket(socket) => socket.path(proc_root).is_some(),
        }
    }
}

/// A file descriptor of a socket in another process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HeldSocket {
    pub(crate) inode: u64,
    pub(crate) process: ProcessId,
    pub(crate) fd: RawFd,
}

impl HeldSocket {
    /// Whether the socket is still open, and uses TCP or UDP.
    pub(super) fn is_tcp_or_udp(self, proc_root: &Path) -> bool {
        let mut name = [0_u8; 32];
        let read = |path| rustix::fs::getxattr(path, "system.sockprotoname", &mut name).ok();
        self.path(proc_root).and_then(read).is_some() && (name.starts_with(b"TCP") || name.starts_with(b"UDP"))
    }

    /// The namespaces of the holder's threads. The socket is often in one of them.
    pub(super) fn namespaces_of_threads(self, proc_root: &Path) -> impl Iterator<Item = (Netns, NetnsHandle)> {
        let threads = fs::read_dir(proc_root.join(format!("{}/task", self.process.pid)));
        let files =
            threads.into_iter().flatten().flatten().take(THREADS_MAX).map(|thread| thread.path().join("ns/net"));
        files.filter_map(|file| Some((Netns(fs::metadata(&file).ok()?.ino()), NetnsHandle::File(file))))
    }

    /// The namespace of the socket. This needs a copy of the socket.
    pub(super) fn netns(self, proc_root: &Path) -> Option<Netns> {
        Some(Netns(self.open_netns(proc_root).ok()?.metadata().ok()?.ino()))
    }

    /// The path of the descriptor. `None` if the descriptor is no longer this socket.
    fn path(self, proc_root: &Path) -> Option<PathBuf> {
        let link = PathBuf::from(format!("socket:[{}]", self.inode));
        let of = |thread: u32| {
            Some(proc_root.join(format!("{thread}/fd/{}", self.fd)))
                .filter(|path| fs::read_link(path).is_ok_and(|target| target == link))
        };
        of(self.process.pid).or_else(|| of(living_thread(proc_root, self.process.pid)?))
    }

    /// Copies the descriptor for a moment (pidfd_getfd(2)), and asks the copy for its namespace. Fails like a closed socket if the
    /// copy could change the traffic of the socket.
    fn open_netns(self, proc_root: &Path) -> io::Result<File> {
        let pid = self.process.pid;
        if self.path(proc_root).is_none() || !traffic_classes::are_all_equal(proc_root, pid) {
            return Err(Errno::NOENT.into());
        }
        let (id, flags) = living_thread(proc_root, pid).map_or((pid, PidfdFlags::empty()), |id| (id, OF_THREAD));
        let holder = pidfd_open(Pid::from_raw(id.cast_signed()).ok_or(Errno::SRCH)?, flags)?;
        let socket = File::from(pidfd_getfd(holder, self.fd, PidfdGetfdFlags::empty())?);
        let file = socket.metadata()?;
        if file.ino() != self.inode || !file.file_type().is_socket() {
            return Err(Errno::NOENT.into());
        }
        // SAFETY: the descriptor is an open socket, and this request has no argument.
        let netns = unsafe { libc::ioctl(socket.as_raw_fd(), OPEN_NETNS_OF_SOCKET) };
        if netns < 0 {
            return Err(io::Error::last_os_error());
        }
        // SAFETY: the request has returned a new descriptor, which nothing else owns.
        Ok(unsafe { File::from_raw_fd(netns) })
    }
}
