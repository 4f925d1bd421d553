//! Decides which peers are alive. The types here know no links and no messages. [`heartbeats`](super::heartbeats) connects
//! them to the rest of the mesh.
//!
//! A mesh without failures is almost silent. Each step below costs more than the previous one, and starts only if the
//! previous one has failed.
//!
//! 1. **Keep-alives.** Each peer sends a frame every two seconds to one neighbour, its **watcher**. The watcher is the next
//!    peer on the first ring. So each side of a partition contains a watcher that misses its keep-alives.
//! 2. **Reports.** If a keep-alive is late or a link breaks, the neighbour reports the peer as **lost** to all peers. A
//!    peer that is alive answers with a new [`Heartbeat`](crate::signing::Heartbeat), which only this peer can create.
//!    Without an answer, the peer is suspect after a second.
//! 3. **Roll call.** A peer that does not answer may not be the only one: its own watcher may have failed too, or the network
//!    may be split. So all peers send a heartbeat, and each peer reports those whose heartbeat it misses.
//!
//! ```text
//!  0 s          2.5 s        3 s          3.5 s       3.8 s             4.8 s
//!  last         watcher      roll call    peer is     further silent    these peers
//!  keep-alive   reports it                suspect     peers reported    are suspect
//! ```
//!
//! In addition, a peer sends a heartbeat if it has published nothing for [`BEAT_EVERY`]. So a malicious watcher can delay the
//! detection, but not prevent it.

mod failure_detector;
mod keep_alive;
mod own_heartbeats;
mod roll_calls;

use std::time::Duration;

pub(super) use failure_detector::{FailureDetector, HeartbeatOutcome, LivenessEvent, ReportOutcome};
pub(super) use keep_alive::{KEEP_ALIVE_EVERY, KeepAlive};
pub(super) use own_heartbeats::OwnHeartbeats;

/// Longest time in which a peer sends neither a version nor a heartbeat. It is longer than the interval at which a host
/// publishes its summary, so a host at rest needs no heartbeats.
pub(super) const BEAT_EVERY: Duration = Duration::from_secs(45);

/// Liveness of a peer, as the local peer sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PeerLiveness {
    /// The peer was not reported lost, or it has answered the report.
    Live,
    /// The peer was reported lost and has not answered. It may be dead or disconnected.
    Suspect,
    /// The peer has been suspect for a long time.
    Gone,
}
