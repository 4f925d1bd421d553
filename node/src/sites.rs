//! Connects the [`Checker`] of this host with the hub, the network and the disk.

use std::sync::Arc;
use std::time::Duration;

use api::sites::CheckResults;
use checks::{Call, CheckConfig, Checker};
use diagnosis::Moment;
use futures_util::future::join_all;
use probe::connections::CheckConnections;
use probe::schedule::{Watchdog, read_clocks};
use probe::{ProbeUpdate, SourceId, UpdateSender};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use topology::model::fact::{Fact, Site, SiteState, SourceState, SourceStatus};
use topology::{Cluster, HostId, Timing};

use crate::state_files::StateFiles;

const FILE: &str = "sites.json";

/// Time between two writes of the file, unless an outage begins or ends. After a crash of the peer, this much of the uptime is unknown.
const SAVED_EVERY: Duration = Duration::from_mins(5);

/// The task that checks the sites.
pub(crate) struct SiteTask {
    pub(crate) own: HostId,
    pub(crate) config: CheckConfig,
    pub(crate) timing: Timing,
    pub(crate) cluster: watch::Receiver<Cluster>,
    pub(crate) files: StateFiles,
    pub(crate) updates: UpdateSender,
    pub(crate) connections: watch::Sender<CheckConnections>,
    pub(crate) results: watch::Sender<Arc<CheckResults>>,
}

impl SiteTask {
    /// Runs until `stop` is cancelled or the hub has ended, and then saves the history.
    pub(crate) async fn run(self, stop: CancellationToken) {
        let saved = self.files.read(FILE);
        let mut checker = Checker::new(self.own.clone(), &self.config, saved, self.timing, read_clocks().at);
        stop.run_until_cancelled(self.check(&mut checker)).await;
        self.files.write(FILE, checker.saved());
    }

    async fn check(&self, checker: &mut Checker) -> Option<()> {
        let start = Instant::now();
        let watchdog = Watchdog::start([SourceId::Checks], self.updates.clone());
        let mut published = self.publish(checker).await?;
        for (given, address) in join_all(self.config.given.iter().map(async |it| (it, it.look_up().await))).await {
            checker.set_address(given, address);
        }
        let mut calls = JoinSet::new();
        // Until the probes have reported, all workloads would look removed.
        let mut follow_at = self.timing.burst;
        let mut save_at = 2 * self.timing.check_interval;
        loop {
            let now = Moment { uptime: start.elapsed(), at: read_clocks().at };
            while let Some(outcome) = calls.try_join_next() {
                checker.finish(outcome.expect("a check does not panic"), now);
            }
            let is_following = now.uptime >= follow_at;
            if is_following {
                follow_at = now.uptime + self.timing.burst / 2;
                let cluster = self.cluster.borrow().clone();
                self.connections.send_replace(checker.follow(&cluster, now));
            }
            calls.extend(checker.due(now).into_iter().map(Call::run));
            if checker.sites().ne(&published.0) || checker.is_full() != published.1 {
                if checker.sites().map(is_down).ne(published.0.iter().map(is_down)) {
                    save_at = now.uptime;
                }
                published = self.publish(checker).await?;
            } else if is_following {
                self.results.send_replace(Arc::new(checker.results()));
            }
            if now.uptime >= save_at {
                save_at = now.uptime + SAVED_EVERY;
                self.files.write(FILE, checker.saved());
            }
            let interval = if published.0.is_empty() { self.timing.burst / 2 } else { Checker::INTERVAL };
            watchdog.finish_round(interval);
            sleep(interval).await;
        }
    }

    /// Returns the published sites, and whether some were left out. `None` if the hub has ended.
    async fn publish(&self, checker: &Checker) -> Option<(Vec<Site>, bool)> {
        self.results.send_replace(Arc::new(checker.results()));
        let facts = checker.sites().cloned().map(Fact::Site).map(|fact| (fact.key(), fact)).collect();
        self.updates.send(ProbeUpdate::Facts(SourceId::Checks, facts)).await.ok()?;
        self.updates.send(ProbeUpdate::Status(SourceId::Checks, self.status(checker))).await.ok()?;
        Some((checker.sites().cloned().collect(), checker.is_full()))
    }

    fn status(&self, checker: &Checker) -> SourceStatus {
        let (state, mode, reason) = match (self.config.finds_sites, self.config.given.is_empty()) {
            (false, true) => {
                (SourceState::Off, SourceStatus::DISABLED, "switched off by --no-checks: no site is called")
            }
            (false, false) => (SourceState::Ok, "given sites", ""),
            _ if checker.is_full() => (SourceState::Degraded, "all sites", "too many sites: some are not checked"),
            _ => (SourceState::Ok, "all sites", ""),
        };
        SourceStatus { state, mode: mode.to_owned(), reason: reason.to_owned() }
    }
}

fn is_down(site: &Site) -> bool {
    site.state == SiteState::Down
}
