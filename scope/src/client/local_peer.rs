//! Finds the peer that runs on this host, and runs the requests of a command.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result};
use api::client::LocalPeer;
use api::peers::MeshReport;
use node::CONTROL_SOCKET;
use tokio::time::{Instant, sleep};

use crate::args::RunningPeerArgs;

/// Interval at which a command asks the peer while it waits.
const ASK_EVERY: Duration = Duration::from_millis(50);

/// Finds the running peer.
///
/// # Errors
/// If no peer runs, or if it belongs to another user.
pub(crate) fn find(running: &RunningPeerArgs) -> Result<LocalPeer> {
    running.find()?;
    Ok(in_state_dir(&running.state_dir()?))
}

/// The peer with this state directory.
pub(crate) fn in_state_dir(state_dir: &Path) -> LocalPeer {
    let person = ["SUDO_USER", "USER", "LOGNAME"]
        .into_iter()
        .find_map(|name| std::env::var(name).ok().filter(|name| !name.is_empty()));
    let uid = rustix::process::getuid();
    let user = if uid.is_root() { "root".to_owned() } else { format!("uid {}", uid.as_raw()) };
    LocalPeer { socket: state_dir.join(CONTROL_SOCKET), person: Some(person.unwrap_or(user)) }
}

/// Whether this user may open the socket of the peer.
pub(crate) fn is_accessible(peer: &LocalPeer) -> bool {
    rustix::fs::access(&peer.socket, rustix::fs::Access::WRITE_OK).is_ok()
}

/// Asks the peer about its mesh until `is_final` accepts the response, or the time is over. Returns the last response.
pub(crate) async fn wait_mesh(
    peer: &LocalPeer,
    limit: Duration,
    is_final: impl Fn(&MeshReport) -> bool,
) -> Result<MeshReport> {
    let deadline = Instant::now() + limit;
    loop {
        let report = peer.get("/api/peers").await?;
        if is_final(&report) || Instant::now() > deadline {
            return Ok(report);
        }
        sleep(ASK_EVERY).await;
    }
}

/// Runs the work of a command. Does not wait for threads that are blocked, for example because they read from a
/// terminal.
pub(crate) fn block_on<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .context("cannot start the runtime")?;
    let result = runtime.block_on(work);
    runtime.shutdown_background();
    result
}
