//! Finds out whether a path loses packets because of their size.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::mtu_probe::{AnsweredProbe, connect_and_test, first_that_passes};
use super::report::PacketLoss;
use super::socket::connect;
use super::table::LimitedPath;
use crate::swarm::dial::DialError;
use crate::swarm::setup::{HANDSHAKE_MAX, TransportFailure};

/// Number of rounds in which the large packets must be lost before a path is reported. If a fifth of all packets is lost at
/// random, a few rounds in a hundred fail.
pub(super) const ROUNDS_TO_CONFIRM: usize = 3;

/// Time for which the large packets can still arrive after the small ones. In a local network, TCP sends them four times.
const PATIENCE: Duration = Duration::from_millis(1500);

/// The result of a check in which the other peer has responded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ProbeResult {
    LargePacketsArrive,
    LargePacketsLost,
}

/// Checks whether large packets are lost on the way to the peer at `address`, or back. Needs no secret. Takes two round trips if
/// they arrive, and about six seconds if they do not.
///
/// # Errors
/// If no peer responds, or if even small packets are lost.
pub async fn check_path(address: SocketAddr) -> Result<Option<PacketLoss>, DialError> {
    let socket = in_time(async { first_that_passes(connect(address, None).await?, address).await }).await?;
    let Some(segment_bytes_max) = socket.segment_bytes_max() else { return Ok(None) };
    drop(socket);
    let path = LimitedPath { address, segment_bytes_max };
    Ok(match check(path, ROUNDS_TO_CONFIRM).await? {
        ProbeResult::LargePacketsArrive => None,
        ProbeResult::LargePacketsLost => PacketLoss::of(&[path]),
    })
}

/// Large packets count as lost only if they are lost in all rounds.
pub(super) async fn check(path: LimitedPath, rounds: usize) -> Result<ProbeResult, DialError> {
    for _ in 0..rounds {
        if round(path).await? == ProbeResult::LargePacketsArrive {
            return Ok(ProbeResult::LargePacketsArrive);
        }
    }
    Ok(ProbeResult::LargePacketsLost)
}

/// Starts a path MTU probe without a limit, and then one with the limit. If the network or the peer fails meanwhile, the second test
/// fails too, and there is no verdict.
async fn round(LimitedPath { address, segment_bytes_max }: LimitedPath) -> Result<ProbeResult, DialError> {
    let large = in_time(async { AnsweredProbe::start(connect(address, None).await?).await }).await?;
    let small = async {
        in_time(connect_and_test(address, Some(segment_bytes_max))).await?;
        sleep(PATIENCE).await;
        Ok(ProbeResult::LargePacketsLost)
    };
    tokio::select! {
        biased;
        passed = large.finish() => passed.map(|_| ProbeResult::LargePacketsArrive).map_err(failed),
        verdict = small => verdict,
    }
}

async fn in_time<T>(step: impl Future<Output = io::Result<T>>) -> Result<T, DialError> {
    timeout(HANDSHAKE_MAX, step).await.map_err(|_| DialError::Timeout)?.map_err(failed)
}

fn failed(error: io::Error) -> DialError {
    DialError::from_failure(&TransportFailure::Tcp(error))
}
