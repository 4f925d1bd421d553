//! Gauges on demand. A peer fetches the gauges of other hosts only while its clients look at the map.
//!
//! ```text
//!  requests, live views ─▶ demand ─▶ fetch ══ GET /api/gauges, one stream per host ══▶ serve ◀─ gauges of that host
//!                                      └─▶ FetchedGauges ─▶ the cluster of this peer
//! ```
//!
//! A host first sends its last two minutes, and then its new blocks, at most once a second (`wire`). When a stream ends, the
//! gauges of its host are removed from the cluster. The map then shows the summary that each host publishes as a fact.
//!
//! A peer has streams to at most 64 hosts. The page says which hosts are on its `screen`. While a client needs the highest values
//! of all containers or processes, the peer also asks the other hosts in turn for their `top` entries.

mod demand;
mod fetch;
mod screen;
mod serve;
mod top;
mod wire;

use std::sync::Arc;

use topology::HostId;
use topology::model::gauges::GaugeHistory;

pub(crate) use demand::{GaugeDemand, fetch_for_answer, fetch_for_live_view, fetch_for_search, follow_demand};
pub(crate) use screen::screen;
pub(crate) use serve::{own_host, serve};
pub(crate) use top::serve_top;

/// The current gauges of another host. They replace its earlier gauges.
#[derive(Debug)]
pub struct FetchedGauges {
    /// The host that has sent them.
    pub host: HostId,
    /// Empty if they are no longer fetched.
    pub history: Arc<GaugeHistory>,
}

#[cfg(test)]
mod tests;
