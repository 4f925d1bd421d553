//! Checks that a peer returns the memory that it needed for a load.
//!
//! - `growth.rs`: the memory while containers come and go for half an hour. It only prints the growth.
//! - `spike.rs`: thousands of processes, sockets and network namespaces that come and go.
//! - `clients.rs`: hundreds of clients of the web page.
//!
//! `memory_check.rs` prints the memory before, during and after each load, and whether it stays within its limits.

mod clients;
mod growth;
mod memory_check;
mod spike;

use std::time::Duration;

/// The parts of the soak test. Each one has its own host and peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SoakPart {
    Growth,
    Spike,
    Clients,
}

impl SoakPart {
    pub(crate) const ALL: [Self; 3] = [Self::Growth, Self::Spike, Self::Clients];

    /// Name on the command line.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Growth => "growth",
            Self::Spike => "spike",
            Self::Clients => "clients",
        }
    }

    /// Runs this part, and returns whether the memory stayed within its limits. `length` is the time for which containers
    /// come and go.
    pub(crate) fn run(self, length: Duration) -> bool {
        match self {
            Self::Growth => {
                growth::run(length);
                true
            }
            Self::Spike => spike::run(),
            Self::Clients => clients::run(),
        }
    }
}
