//! `scope stop`: stops the peer that runs on this host.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use api::client::{ApiRequest, LocalPeer};
use hyper::Method;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::process::{Signal, pidfd_send_signal};

use crate::args::RunningPeerArgs;
use crate::client::local_peer::{self, block_on};
use crate::output::stdout::{print_line, print_notice};
use crate::peer::peer_container::{container_of, container_without_map};

/// Maximum time to wait until the peer has ended. A peer needs at most two seconds.
const TIMEOUT: Timespec = Timespec { tv_sec: 10, tv_nsec: 0 };

/// A peer that needs longer to hear of its leave hangs.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(3);

/// Like [`stop`], but this host leaves the mesh.
pub(crate) fn leave(running: &RunningPeerArgs) -> Result<()> {
    if let Ok(peer) = local_peer::find(running) {
        announce_leave(&peer);
    }
    stop(running)
}

/// Tells a peer that the next SIGTERM is no restart. A failure must not prevent the stop.
pub(super) fn announce_leave(peer: &LocalPeer) {
    let request = peer.read(ApiRequest::new(Method::POST, "/api/leave"));
    if local_peer::is_accessible(peer)
        && block_on(async { Ok(tokio::time::timeout(LEAVE_TIMEOUT, request).await??) }).is_err()
    {
        print_notice(
            "The peer did not take the news of its leave. If other hosts report its loss, run `sudo scope host rm NAME` on one of them.",
        );
    }
}

/// Ends the peer and waits for it. The other peers expect it back. If the peer runs in a container, this stops the container, because its runtime would start
/// the peer again after a signal. Otherwise this sends SIGTERM.
pub(crate) fn stop(running: &RunningPeerArgs) -> Result<()> {
    let run = match running.find() {
        Ok(run) => run,
        Err(error) => return block_on(stop_without_map(running, error)),
    };
    let Some(process) = run.process() else { return print_line(format_args!("Process {} has just ended.", run.pid)) };
    let container = block_on(async {
        let Some((daemon, container)) = container_of(run.pid).await else { return Ok(None) };
        daemon.stop(&container).await?;
        Ok(Some(container.name))
    })?;
    if let Some(name) = container {
        return print_line(format_args!("Stopped the container {name}."));
    }
    match pidfd_send_signal(&process, Signal::TERM) {
        Ok(()) => {}
        Err(Errno::PERM) => {
            bail!("process {} belongs to another user: run `sudo {}`", run.pid, running.command("stop"))
        }
        Err(error) => return Err(error).with_context(|| format!("cannot signal process {}", run.pid)),
    }
    let mut ended = [PollFd::new(&process, PollFlags::IN)];
    match poll(&mut ended, Some(&TIMEOUT)).context("cannot wait for the peer")? {
        0 => bail!("process {0} has not ended after {1} s: force it with `kill -9 {0}`", run.pid, TIMEOUT.tv_sec),
        _ => print_line(format_args!("Stopped process {}.", run.pid)),
    }
}

/// Stops the container of a peer that does not serve the map. Its runtime would start the peer again and again.
///
/// # Errors
/// `reason` if there is no such container.
async fn stop_without_map(running: &RunningPeerArgs, reason: anyhow::Error) -> Result<()> {
    let state_dir = std::path::absolute(running.state_dir_of_root())?;
    let Some((daemon, container)) = container_without_map(&state_dir).await else { return Err(reason) };
    daemon.stop(&container).await?;
    print_line(format_args!("Stopped the container {}.", container.name))
}
