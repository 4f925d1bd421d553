//! The history that a server can show.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::sites::CheckResults;
use diagnosis::Problem;
use history::changes::ChangeStore;
use history::recording::Recording;
use history::trends::Trends;
use topology::HostId;

/// The history files of a peer. The server only reads them. The default is no history.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// Responds to queries about this host, for example what has changed.
    pub changes: Option<Arc<ChangeStore>>,
    /// Gives the map of past moments.
    pub recording: Option<Arc<Recording>>,
    /// Gives the charts of this host for a year.
    pub trends: Option<Arc<Trends>>,
}

/// The history of a demo, whose hosts have no peers that could be asked. The default is none.
#[derive(Clone, Debug, Default)]
pub struct DemoPast {
    /// The files that each host would have.
    pub hosts: BTreeMap<HostId, History>,
    /// The problems that have ended before the start.
    pub problems: Vec<Problem>,
    /// The checks of the sites of each host.
    pub checks: BTreeMap<HostId, Arc<CheckResults>>,
}
