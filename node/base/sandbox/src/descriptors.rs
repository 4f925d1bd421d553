//! Passes open files over a Unix socket, one in each message (`SCM_RIGHTS` in unix(7)).

use std::fs;
use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, FromRawFd as _, OwnedFd, RawFd};

use rustix::cmsg_space;
use rustix::net::sockopt::socket_acceptconn;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage, SendFlags,
    recvmsg, sendmsg,
};

/// Sends a copy of a descriptor.
///
/// # Errors
/// Those of sendmsg(2).
pub fn send(socket: impl AsFd, file: impl AsFd) -> io::Result<()> {
    let files = [file.as_fd()];
    let mut space = [MaybeUninit::uninit(); cmsg_space!(ScmRights(1))];
    let mut attached = SendAncillaryBuffer::new(&mut space);
    attached.push(SendAncillaryMessage::ScmRights(&files));
    sendmsg(socket, &[IoSlice::new(&[0])], &mut attached, SendFlags::NOSIGNAL)?;
    Ok(())
}

/// Receives a descriptor, and closes any further ones of its message. `None` if it has none, or if this process has too many files.
///
/// # Errors
/// Those of recvmsg(2), and [`io::ErrorKind::UnexpectedEof`] if the other end is closed.
pub fn receive(socket: impl AsFd) -> io::Result<Option<OwnedFd>> {
    let mut space = [MaybeUninit::uninit(); cmsg_space!(ScmRights(1))];
    let mut attached = RecvAncillaryBuffer::new(&mut space);
    if recvmsg(socket, &mut [IoSliceMut::new(&mut [0])], &mut attached, RecvFlags::CMSG_CLOEXEC)?.bytes == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(attached.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut files) => files.next(),
        _ => None,
    }))
}

/// Sends a copy of each socket of this process that listens.
///
/// # Errors
/// Without `/proc`, and those of sendmsg(2).
pub fn send_listeners(socket: impl AsFd) -> io::Result<()> {
    // Closing the copy of a regular file would release the locks that SQLite has on it (fcntl(2)).
    let is_socket = |number: &RawFd| {
        fs::read_link(format!("/proc/self/fd/{number}")).is_ok_and(|file| file.to_string_lossy().starts_with("socket:"))
    };
    for number in open_numbers()?.into_iter().filter(is_socket) {
        // SAFETY: the call touches no memory. If another thread has closed the descriptor, it fails or copies another file.
        let copy = unsafe { libc::fcntl(number, libc::F_DUPFD_CLOEXEC, 0) };
        // SAFETY: nothing else owns a new descriptor.
        let copy = (copy >= 0).then(|| unsafe { OwnedFd::from_raw_fd(copy) });
        if let Some(listener) = copy.filter(|file| socket_acceptconn(file) == Ok(true)) {
            send(&socket, listener)?;
        }
    }
    Ok(())
}

/// Closes the descriptors that this program has inherited, except the three standard ones.
///
/// # Errors
/// Without `/proc`.
pub fn close_inherited() -> io::Result<()> {
    for number in open_numbers()?.into_iter().filter(|number| *number > libc::STDERR_FILENO) {
        // SAFETY: this program opens all files with `FD_CLOEXEC`, so nothing in it owns a descriptor without that flag.
        unsafe {
            if libc::fcntl(number, libc::F_GETFD) == 0 {
                libc::close(number);
            }
        }
    }
    Ok(())
}

fn open_numbers() -> io::Result<Vec<RawFd>> {
    Ok(fs::read_dir("/proc/self/fd")?.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok()).collect())
}
