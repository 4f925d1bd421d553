//! A BPF program in the kernel reports the TCP connections that ended. It counts even the shortest ones. It also records the
//! process that opened or closed a connection, and the ancestors of this process, because all these processes may have ended
//! before the report is read.
//!
//! ```text
//! inet_sock_set_state ─tracer.bpf.c─▶ ended connections, by flow ─drain─▶ EndedConnections   (each round)
//!                                  ├▶ failed attempts, by destination ─────▶ ConnectAttempts    (each round)
//!                                  └▶ namespaces with something new ──watch─▶ early round        (at once)
//! ```
//!
//! A flow is all connections of one process with the same addresses, service port and direction. Open connections
//! are not reported, because the socket tables list them. A second BPF program lists which process holds which socket,
//! faster than a walk through `/proc`. The [`RequestCounter`] and the [`DnsTap`] have their own objects, so a kernel can refuse
//! each one alone.

mod account;
mod counter;
mod decode;
mod dns_tap;
mod load_error;
mod loader;
mod packet_programs;
mod series_clients;
mod shared;
mod tracer;
mod watch;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use aya::util::KernelVersion;
use flows::Task;
use topology::Netns;
use topology::model::fact::Failure;

pub use counter::{RequestCounter, RequestKey, RequestRow};
pub use dns_tap::{DnsTap, TappedPayload};
pub use load_error::LoadError;
pub use packet_programs::{NoRootCgroup, root_cgroup};
pub use tracer::{NewConnectionEvents, Tracer};
pub use watch::{TracerNews, Watcher, watch};

/// Maximum number of rows in a list of socket holders, 32 bytes each. A holder is a process that has the socket open.
pub const HOLDERS_MAX: usize = 500_000;

/// Why `scope` was built without the BPF program. `None` if the BPF program is included.
#[must_use]
pub fn missing_because() -> Option<&'static str> {
    // `build.rs` sets the variable only if the BPF program is missing.
    option_env!("BPF_PROGRAM_MISSING")
}

/// Whether BPF maps count against `RLIMIT_MEMLOCK`, as they do before Linux 5.11. The loader raises this limit if it has
/// `CAP_SYS_RESOURCE`.
#[must_use]
pub fn needs_locked_memory() -> bool {
    KernelVersion::current().is_ok_and(|version| version < KernelVersion::new(5, 11, 0))
}

/// The attempts of one client to connect to one destination, with the same outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectAttempts {
    /// The network namespace of the client.
    pub netns: Netns,
    /// The client, or its nearest older ancestor if it has just started. `None` if it is unknown.
    pub task: Option<Arc<Task>>,
    /// The address before any translation.
    pub destination: SocketAddr,
    /// `None` for successes. They are counted only if an attempt to reach this destination has recently failed.
    pub failure: Option<Failure>,
    /// Their number.
    pub count: u64,
}

/// Counters of the tracer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Drained {
    /// Number of connections and processes that the tracer missed since it was loaded. It includes `skipped`.
    pub losses: u64,
    /// Number of runs of the program that the kernel skipped since then. Most runs end no connection.
    pub skipped: u64,
    /// Number of state changes of TCP sockets since the tracer was loaded.
    pub events: u64,
    /// CPU time in the kernel since the last [`Tracer::drain`], estimated from occasional measurements. `None` before the
    /// first measurement. Measuring needs `CAP_SYS_ADMIN`. Without this capability, the value is always `None`.
    pub cpu_time: Option<Duration>,
}

impl Drained {
    /// Whether the losses since `before` matter. A busy kernel always skips a few runs. They matter if they exceed 1 % of all.
    pub(super) fn has_lost_since(&self, before: &Drained) -> bool {
        let since = |counter: fn(&Drained) -> u64| counter(self).saturating_sub(counter(before));
        let skipped = since(|counts| counts.skipped);
        since(|counts| counts.losses) > skipped || skipped > since(|counts| counts.events).div_ceil(100)
    }
}

/// Reading from the program failed, which should never happen. Loading the tracer again can help.
#[derive(Debug, thiserror::Error)]
#[error("cannot read from the BPF program: {0}")]
pub struct ReadError(String);

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn the_tests_are_built_with_the_program() {
        // Only root may load the program, so this test accepts all errors except `NotBuilt`. The integration tests load the
        // program.
        if let Err(LoadError::NotBuilt(why)) = Tracer::load(Path::new("/proc")) {
            panic!("{why}; apt-get install clang");
        }
    }
}
