//! Makes connections work on network paths that lose large packets, and reports these paths.
//!
//! A tunnel has a smaller MTU than the hosts at its ends. If its ICMP messages get lost, the hosts never learn this. TCP then
//! connects, but hangs at the first full segment (a *black hole*, RFC 2923). So each dialled connection begins with a
//! [path MTU probe](mtu_probe). If only the small packets of the test arrive, the dialler opens further connections with a smaller
//! maximum segment size, and uses the first one that passes. TCP applies this limit to both directions.
//!
//! If a path changes later, its connections fall silent and are closed. Their replacements begin with a new test.
//!
//! A connection with a limit can also win because of random loss. This does no harm, but it proves nothing. So a path is reported
//! only after a [check], and only until a later check passes.
//!
//! All connections of a peer begin here, so this module also [refuses](refusal) untrusted addresses.

mod check;
mod mtu_probe;
mod refusal;
mod report;
mod socket;
mod table;
#[cfg(test)]
mod tests;
mod transport;

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use limits::UntrustedAddresses;
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::{debug, info, warn};

use super::dial::DialError;
pub use check::check_path;
use check::{ProbeResult, ROUNDS_TO_CONFIRM};
pub(super) use refusal::read_first_bytes;
pub use report::PacketLoss;
pub(super) use socket::{MeshSocket, connect};
use table::{LimitedPath, PathChange, PathTable};
pub(super) use transport::PathTransport;

/// Pause between the checks of reported paths. A check costs about 12 KB.
const RECHECK_INTERVAL: Duration = Duration::from_secs(15);

/// The paths that lose large packets, or may do so. Clones share one table.
#[derive(Clone, Debug, Default)]
pub struct Paths {
    table: watch::Sender<PathTable>,
    untrusted: UntrustedAddresses,
}

impl Paths {
    pub(super) fn new(untrusted: UntrustedAddresses) -> Paths {
        Paths { table: watch::Sender::default(), untrusted }
    }

    /// The paths that lose large packets now. `None` if there are none.
    #[must_use]
    pub fn packet_loss(&self) -> Option<PacketLoss> {
        PacketLoss::of(&self.table.borrow().confirmed())
    }

    /// Opens a TCP connection, with small segments if the path is known to need them. Call [`Paths::test`] next.
    pub(super) async fn connect(&self, address: SocketAddr) -> io::Result<MeshSocket> {
        if self.untrusted.contains(address.ip()) {
            return Err(io::Error::other(DialError::Untrusted(address.ip().to_canonical())));
        }
        let segment_bytes_max = self.table.borrow().segment_bytes_max(address.ip());
        connect(address, segment_bytes_max).await
    }

    /// Returns a connection to `address` whose largest packets arrive: `socket`, or a new one. Has no timeout.
    pub(super) async fn test(&self, socket: MeshSocket, address: SocketAddr) -> io::Result<MeshSocket> {
        if address.ip().to_canonical().is_loopback() {
            return Ok(socket);
        }
        let socket = mtu_probe::first_that_passes(socket, address).await?;
        if let Some(segment_bytes_max) = socket.segment_bytes_max() {
            self.table.send_modify(|table| table.suspect(LimitedPath { address, segment_bytes_max }));
        }
        Ok(socket)
    }

    /// Responds to the path MTU probe of an accepted connection, if the connection begins with one. Has no timeout.
    async fn respond(&self, mut socket: MeshSocket) -> io::Result<MeshSocket> {
        let mut address = socket.stream().peer_addr()?;
        if self.untrusted.contains(address.ip()) {
            refusal::send(socket, address.ip()).await?;
            return Err(io::Error::other(DialError::Untrusted(address.ip().to_canonical())));
        }
        mtu_probe::respond(&mut socket).await?;
        if let Some(segment_bytes_max) = socket.segment_bytes_max() {
            let remote_port = address.port();
            let port = socket.stream().local_addr()?.port();
            // The port on which the other peer listens is unknown here. Usually all peers use the same one.
            address.set_port(port);
            self.table.send_modify(|table| table.on_accepted(remote_port, LimitedPath { address, segment_bytes_max }));
        }
        Ok(socket)
    }

    /// The peer that has dialled from `remote` has proven that it knows the secret. If it has limited its segments, this peer
    /// checks the path too. So both peers report the path, but neither has to believe the other one.
    pub(super) fn on_authenticated(&self, remote: SocketAddr) {
        self.table.send_if_modified(|table| table.on_authenticated(remote));
    }

    /// Checks suspected and reported paths. Never ends. Uses no timer while there are no such paths.
    pub(super) async fn run_checks(self) {
        tokio::join!(self.check_suspected(), self.check_confirmed());
    }

    async fn check_suspected(&self) {
        loop {
            let path = self.wait_for(PathTable::next_suspected).await;
            self.check(path, ROUNDS_TO_CONFIRM).await;
        }
    }

    /// Each pass ends at the first path that still loses packets. So the cost does not grow with the number of paths, but the
    /// repair of a tunnel to many hosts is noticed in one pass.
    async fn check_confirmed(&self) {
        loop {
            self.wait_for(|table| table.confirmed().pop()).await;
            sleep(RECHECK_INTERVAL).await;
            let paths = self.table.borrow().confirmed();
            for path in paths {
                if self.check(path, 1).await == Some(ProbeResult::LargePacketsLost) {
                    break;
                }
            }
        }
    }

    async fn check(&self, path: LimitedPath, rounds: usize) -> Option<ProbeResult> {
        let address = path.address;
        let result = check::check(path, rounds).await;
        debug!(%address, ?result, "path checked");
        let verdict = result.ok();
        let mut change = None;
        self.table.send_modify(|table| change = table.on_checked(address.ip(), verdict));
        match (change, PacketLoss::of(&[path])) {
            (Some(PathChange::Confirmed), Some(loss)) => warn!("{loss}"),
            (Some(PathChange::Repaired), _) => info!(address = %address.ip(), "large packets arrive again"),
            _ => {}
        }
        verdict
    }

    async fn wait_for<T>(&self, find: impl Fn(&PathTable) -> Option<T>) -> T {
        let mut table = self.table.subscribe();
        loop {
            if let Some(found) = find(&table.borrow_and_update()) {
                return found;
            }
            table.changed().await.expect("`self` is a sender");
        }
    }
}
