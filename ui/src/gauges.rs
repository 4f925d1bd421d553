//! Gauges on demand. A peer fetches the gauges of other hosts only while its clients look at the map.
//!
//! ```text
//!  requests, live views ─▶ demand ─▶ fetch ══ GET /api/gauges, one stream per host ══▶ serve ◀─ gauges of that host
//!                                      └─▶ FetchedGauges ─▶ the cluster of this peer
//! ```
//!
//! A host first sends its last two minutes, and then its new blocks, at most once a second (`wire`). When a stream ends, the
//! gauges of its host are removed from the cluster. The map then shows the summary that each host publishes as a fact.

mod demand;
mod fetch;
mod serve;
mod wire;

use std::sync::Arc;

use topology::HostId;
use topology::gauges::GaugeHistory;

pub(crate) use demand::{GaugeDemand, fetch_for_answer, fetch_for_live_view, follow_demand};
pub(crate) use serve::serve;

/// The current gauges of another host. They replace its earlier gauges.
#[derive(Debug)]
pub struct FetchedGauges {
    /// The host that has sent them.
    pub host: HostId,
    /// Empty if the stream has ended.
    pub history: Arc<GaugeHistory>,
}

#[cfg(test)]
mod tests;
