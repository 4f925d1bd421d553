//! The history that a server can show.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use api::sites::CheckResults;
use diagnosis::Problem;
use history::recording::Recording;
use history::relations::Relations;
use history::trends::Trends;
use topology::{HostId, Timestamp};

/// The history files of a peer. The server only reads them. The default is no history.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// Responds to queries about this host, for example what has changed.
    pub relations: Option<Arc<Relations>>,
    /// Gives the map of past moments.
    pub recording: Option<Arc<Recording>>,
    /// Gives the charts of this host for a year.
    pub trends: Option<Arc<Trends>>,
    /// A directory that only this peer writes to. An export needs `export.tmp` in it while its file is written. `None` forbids exports.
    /// Ended problems are stored there too.
    pub export_dir: Option<PathBuf>,
    /// Whether the recording is an exported file. Then there is no present: the cluster of the app must be that at the end of the file,
    /// and the clock of all responses stands there.
    pub is_file: bool,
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

impl History {
    /// The start and the end of an exported file. `None` for the recording of a running peer.
    pub(crate) fn file_period(&self) -> Option<(Timestamp, Timestamp)> {
        let status = self.recording.as_ref().filter(|_| self.is_file)?.status();
        status.from.zip(status.to)
    }
}
