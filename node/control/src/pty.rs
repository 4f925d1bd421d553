//! Pseudoterminals (pty(7)).

use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use host_controls::TerminalSize;
use rustix::fs::{Mode, OFlags, open};
use rustix::io::{Errno, ioctl_fionbio};
use rustix::pty::{OpenptFlags, grantpt, ioctl_tiocgptpeer, openpt, unlockpt};
use rustix::termios::{Winsize, tcsetwinsize};
use tokio::io::unix::AsyncFd;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The character that Ctrl-D sends. A program that reads from a terminal takes it as the end of its input.
pub(super) const END_OF_INPUT: &[u8] = b"\x04";

/// The controlling side of a pseudoterminal. Reads return the output of the programs, and writes are their input. Clones control the
/// same terminal. One task may read while another one writes.
#[derive(Clone, Debug)]
pub(super) struct PtyController(Arc<AsyncFd<OwnedFd>>);

impl PtyController {
    /// Creates a pseudoterminal of the host. Also returns the side that programs use.
    pub(super) fn open(proc_root: &Path, size: TerminalSize) -> io::Result<(Self, OwnedFd)> {
        let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
        // If this peer runs in a container, programs of the host would not find a terminal from the container's `/dev/ptmx`. Only root
        // can open the host's file in this way, so other users get a terminal from `openpt`.
        let of_host =
            open(proc_root.join("1/root/dev/ptmx"), OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC, Mode::empty());
        let controller = of_host.or_else(|_| openpt(flags))?;
        grantpt(&controller)?;
        unlockpt(&controller)?;
        let user = ioctl_tiocgptpeer(&controller, flags)?;
        ioctl_fionbio(&controller, true)?;
        // SAFETY: an `OwnedFd` owns its descriptor as long as it lives, and never replaces it.
        let controller = unsafe { AsyncFd::register(controller) }.map_err(io::Error::from)?;
        let controller = Self(Arc::new(controller));
        controller.resize(size)?;
        Ok((controller, user))
    }

    /// Changes the size of the terminal. The kernel tells the programs with SIGWINCH.
    pub(super) fn resize(&self, size: TerminalSize) -> io::Result<()> {
        let size = Winsize { ws_row: size.rows, ws_col: size.columns, ws_xpixel: 0, ws_ypixel: 0 };
        Ok(tcsetwinsize(self.0.get_ref(), size)?)
    }
}

impl AsyncRead for PtyController {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        loop {
            let mut ready = ready!(self.0.poll_read_ready(cx))?;
            let free = buffer.initialize_unfilled();
            match ready.try_io(|pty| Ok(rustix::io::read(pty.get_ref(), free)?)) {
                Ok(Ok(length)) => buffer.advance(length),
                // The last program has closed its side.
                Ok(Err(error)) if error.raw_os_error() == Some(Errno::IO.raw_os_error()) => {}
                Ok(Err(error)) => return Poll::Ready(Err(error)),
                Err(_would_block) => continue,
            }
            return Poll::Ready(Ok(()));
        }
    }
}

impl AsyncWrite for PtyController {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        loop {
            let mut ready = ready!(self.0.poll_write_ready(cx))?;
            match ready.try_io(|pty| Ok(rustix::io::write(pty.get_ref(), bytes)?)) {
                Ok(written) => return Poll::Ready(written),
                Err(_would_block) => {}
            }
        }
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    /// The input of a terminal cannot be closed, so this sends Ctrl-D instead.
    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_write(cx, END_OF_INPUT).map_ok(drop)
    }
}
