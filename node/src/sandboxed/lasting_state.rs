//! The state that is saved so that an outage is still known after a restart: the problems, the expected hosts, the shared settings and the
//! stopped sources.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use gossip::identity::secret::{ClusterSecret, LabelledKey};
use probe::schedule::read_clocks;
use shared_settings::{Settings, Trust};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use topology::{Cluster, HostId};
use tracing::{info, warn};
use ui::{ProblemLog, RevokedTokens, SharedSettings};

use crate::sandboxed::roster::{SharedRoster, StoredRoster};
use crate::shared::identity::SandboxedIdentity;
use crate::shared::setup::SandboxedConfig;
use crate::shared::state_files::StateFiles;

const PROBLEMS_FILE: &str = "problems.json";
const HOSTS_FILE: &str = "hosts.json";
const SETTINGS_FILE: &str = "shared-settings.json";
const STOPPED_SOURCES_FILE: &str = "stopped-sources.json";

/// Time between two looks for changes.
const INTERVAL: Duration = Duration::from_secs(1);

/// The hosts and the settings are stored with the time, so they are written this often even without a change.
const SAVED_EVERY: Duration = Duration::from_mins(5);

/// Minimum time between two writes of the hosts. Their file can have megabytes.
const HOSTS_SAVED_AFTER: Duration = Duration::from_secs(5);

/// All clones share the state.
#[derive(Clone)]
pub(super) struct LastingState {
    pub(super) problems: Arc<ProblemLog>,
    /// It has the settings too.
    pub(super) roster: SharedRoster,
    /// The sources that had stopped working when the last run ended.
    pub(super) stopped_sources: BTreeSet<String>,
    files: StateFiles,
    stores_problems: bool,
    /// A peer that only shows the map does not run for long enough to miss a host.
    stores_hosts: bool,
    /// Tells this mesh from others. It outlasts a rotation of the secret.
    mesh: [u8; 16],
}

impl LastingState {
    /// Reads the files. A demo has no use for the problems and the hosts of real runs.
    pub(super) fn restore(
        config: &SandboxedConfig,
        identity: &SandboxedIdentity,
        own: &HostId,
        revoked: RevokedTokens,
        files: StateFiles,
    ) -> Self {
        let secret = config.mesh.secret();
        let current: Vec<LabelledKey> = secret.into_iter().flat_map(ClusterSecret::operator_keys).collect();
        let former: Vec<LabelledKey> = secret.into_iter().flat_map(ClusterSecret::former_operator_keys).collect();
        // The hosts of a service do not see each other.
        let has_peers = matches!(config.mesh, crate::shared::config::Membership::Peers(_));
        let trust = if has_peers { Trust::of_mesh(current, former) } else { Trust::default() };
        let mesh = config.mesh.cluster().0;
        let settings = Settings::restore(trust.on_host(own.clone(), mesh), files.read(SETTINGS_FILE), read_clocks().at);
        if settings.discarded() > 0 {
            warn!(
                count = settings.discarded(),
                "stored checks and alerts are discarded, because the operator key that has signed them is unknown to this mesh"
            );
        }
        let timing = config.notify.timing;
        let state = Self {
            problems: Arc::new(ProblemLog::new(timing)),
            roster: SharedRoster::new(timing, SharedSettings::new(settings, identity.keypair(), revoked)),
            stopped_sources: files.read(STOPPED_SOURCES_FILE),
            files,
            stores_problems: config.demo.is_none() && config.history.recording_bytes_max > 0,
            stores_hosts: config.host.is_some() && has_peers,
            mesh,
        };
        if state.stores_problems {
            state.problems.restore(state.files.read(PROBLEMS_FILE));
        }
        if state.stores_hosts {
            let (mesh, hosts): ([u8; 16], StoredRoster) = state.files.read(HOSTS_FILE);
            if mesh == state.mesh {
                state.roster.lock().restore(hosts, timing.return_within, state.roster.now());
                state.roster.advance();
            } else if !hosts.is_empty() {
                info!("this peer has another secret now, so it no longer expects the hosts of its former mesh");
            }
        }
        state
    }

    /// Stores each change. Runs until it is dropped.
    pub(super) async fn follow(mut self, cluster: watch::Receiver<Cluster>, own: HostId) {
        let mut settings = self.roster.settings.changes();
        let mut problems_version = self.problems.tracker().version();
        let mut hosts_version = self.roster.lock().version();
        let mut hosts_saved_at = Instant::now();
        let started = Instant::now();
        let mut all_due_at = started;
        loop {
            sleep(INTERVAL).await;
            let is_all_due = Instant::now() >= all_due_at;
            if is_all_due {
                all_due_at = Instant::now() + SAVED_EVERY;
                self.roster.settings.expire();
                if started.elapsed() >= SAVED_EVERY {
                    let cluster = cluster.borrow().clone();
                    self.roster.settings.follow_hosts(&cluster);
                }
            }
            if settings.borrow_and_update().has_changed() || is_all_due {
                self.save_settings();
            }
            let version = self.problems.tracker().version();
            if std::mem::replace(&mut problems_version, version) != version {
                self.save_problems();
            }
            let version = self.roster.lock().version();
            if is_all_due || (version != hosts_version && hosts_saved_at.elapsed() >= HOSTS_SAVED_AFTER) {
                (hosts_version, hosts_saved_at) = (version, Instant::now());
                self.save_hosts();
            }
            let own =
                cluster.borrow().host(&own).filter(|it| it.has_complete_facts()).map(|it| it.graph.status.clone());
            if let Some(status) = own.filter(|status| status.stopped != self.stopped_sources) {
                self.stopped_sources.clone_from(&status.stopped);
                self.files.write(STOPPED_SOURCES_FILE, &self.stopped_sources);
            }
        }
    }

    /// Stores everything at the end of a run. A host that leaves will not learn what becomes of the others, so it keeps only the lost ones.
    pub(super) fn save(&self, is_leaving: bool) {
        if is_leaving {
            self.roster.lock().keep_only_lost();
        }
        self.save_settings();
        self.save_problems();
        self.save_hosts();
    }

    fn save_settings(&self) {
        let stored = self.roster.settings.changes().borrow().stored(read_clocks().at);
        self.files.write(SETTINGS_FILE, &stored);
    }

    fn save_problems(&self) {
        if self.stores_problems {
            self.files.write(PROBLEMS_FILE, &self.problems.saved());
        }
    }

    fn save_hosts(&self) {
        if self.stores_hosts {
            let stored = self.roster.lock().stored(read_clocks().at);
            self.files.write(HOSTS_FILE, &(self.mesh, stored));
        }
    }
}
