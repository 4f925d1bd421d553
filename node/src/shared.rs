//! The code that both processes of a peer use: the configuration, the channel between them, and a few building blocks.

pub mod channel;
pub(crate) mod config;
pub(crate) mod identity;
pub(crate) mod interfaces;
pub(crate) mod leader_election;
pub(crate) mod local_facts;
pub mod map_address;
pub mod services_file;
pub(crate) mod setup;
pub(crate) mod state_files;
pub(crate) mod tasks;
pub(crate) mod watcher;

use std::time::Duration;

use gossip::ReplicaLimits;
use topology::HostId;

/// Maximum time for the whole shutdown. A probe may have to finish its round, and browsers may close connections slowly.
pub(crate) const STOP_TIMEOUT: Duration = Duration::from_millis(1500);

pub(crate) const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Maximum number of tombstones that are kept per origin. A peer that needs older tombstones gets a snapshot.
const TOMBSTONES_MAX: usize = 4096;

/// Silence after which the mesh forgets a peer. Its host stays on the map only if the roster expects it.
pub(crate) const FORGET_AFTER: Duration = Duration::from_secs(600);

/// Maximum size of the encoded facts of one host. Ten thousand facts about containers, processes and flows need at most a
/// third of this size. The graph that is built from the facts needs several times as much memory.
const ORIGIN_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Maximum size of the encoded facts of all hosts. Enough for a thousand hosts of ordinary size.
const REPLICA_BYTES_MAX: usize = 512 * 1024 * 1024;

pub(crate) fn replica_limits() -> ReplicaLimits {
    ReplicaLimits {
        tombstones_per_origin_max: TOMBSTONES_MAX,
        bytes_per_origin_max: ORIGIN_BYTES_MAX,
        bytes_max: REPLICA_BYTES_MAX,
        ..ReplicaLimits::default()
    }
}

/// The name and the version of this program, as other peers show them.
pub(crate) fn agent(version: &str) -> String {
    format!("scope/{version}")
}

/// An error with all its causes, as one text.
pub(crate) fn with_causes(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(Some(error), |&error| error.source());
    Vec::from_iter(causes.map(ToString::to_string)).join(": ")
}

pub(crate) fn host_id(peer: gossip::PeerId) -> HostId {
    HostId::new(&peer.to_string()).expect("a peer id is base58")
}

/// The host name of this machine.
#[must_use]
pub fn own_hostname() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}
