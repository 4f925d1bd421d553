//! Connects the [`Checker`] of this host with the hub, the network and the disk.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api::sites::CheckResults;
use checks::{Call, CheckConfig, Checker, LookUp};
use diagnosis::Moment;
use flows::CheckConnections;
use probe::schedule::{Watchdog, read_clocks};
use probe::{ProbeUpdate, SourceId, UpdateSender};
use rpc::documents::HostDocuments;
use shared_settings::Settings;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use topology::model::fact::{Fact, Monitoring, Site, SiteState, SourceMode, SourceState, SourceStatus};
use topology::{Cluster, HostId, Timing};

use crate::shared::state_files::StateFiles;

const FILE: &str = "sites.json";

/// Time between two writes of the file, unless an outage begins or ends. After a crash of the peer, this much of the uptime is unknown.
const SAVED_EVERY: Duration = Duration::from_mins(5);

/// The task that checks the sites.
pub(crate) struct SiteTask {
    pub(crate) own: HostId,
    pub(crate) config: CheckConfig,
    /// It is published with the sites, and with the rules of the shared settings.
    pub(crate) monitoring: Monitoring,
    pub(crate) settings: watch::Receiver<Settings>,
    pub(crate) timing: Timing,
    pub(crate) cluster: watch::Receiver<Cluster>,
    pub(crate) files: StateFiles,
    pub(crate) updates: UpdateSender,
    pub(crate) connections: watch::Sender<CheckConnections>,
    pub(crate) results: watch::Sender<Arc<CheckResults>>,
    pub(crate) results_of_hosts: Arc<HostDocuments<CheckResults>>,
}

/// The work that the checker waits for.
#[derive(Default)]
struct Pending {
    look_ups: JoinSet<LookUp>,
    calls: JoinSet<checks::Outcome>,
    histories: JoinSet<BTreeMap<HostId, Arc<CheckResults>>>,
    /// The uptime from which other hosts may be asked again for their histories.
    histories_due: Duration,
}

impl SiteTask {
    /// Runs until `stop` is cancelled or the hub has ended, and then saves the history.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        let saved = self.files.read(FILE);
        let mut checker = Checker::new(self.own.clone(), &self.config, saved, self.timing, read_clocks().at);
        stop.run_until_cancelled(self.check(&mut checker)).await;
        self.files.write(FILE, checker.saved());
    }

    async fn check(&mut self, checker: &mut Checker) -> Option<()> {
        self.note_shared_alerts();
        let start = Instant::now();
        let watchdog = Watchdog::start([SourceId::Checks], self.updates.clone());
        let mut published = self.publish(checker).await?;
        let mut settings = self.settings.clone();
        let mut pending = Pending::default();
        let mut follow_at = Duration::ZERO;
        let mut save_at = 2 * self.timing.check_interval;
        loop {
            let now = Moment { uptime: start.elapsed(), at: read_clocks().at };
            let has_new_address = self.take_results(checker, &mut pending, now);
            let has_new_settings = settings.borrow_and_update().has_changed();
            let has_new_alerts = has_new_settings && self.note_shared_alerts();
            let has_news = has_new_address || has_new_settings;
            // Until the probes have reported, all workloads would look removed.
            let is_following = now.uptime >= self.timing.burst && (has_news || now.uptime >= follow_at);
            if is_following {
                follow_at = now.uptime + self.timing.burst / 2;
                let cluster = self.cluster.borrow().clone();
                let watched = settings.borrow().watched();
                self.connections.send_replace(checker.follow(&cluster, &watched, now));
                self.ask_for_histories(checker, &cluster, &mut pending, now);
            }
            pending.look_ups.extend(checker.due_look_ups().into_iter().map(LookUp::run));
            pending.calls.extend(checker.due(now).into_iter().map(Call::run));
            if has_new_alerts || checker.sites().ne(&published.0) || checker.is_full() != published.1 {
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
            tokio::select! {
                () = sleep(interval) => {}
                // Somebody waits for the first result. The pause keeps a flood of settings from causing a flood of rounds.
                Ok(()) = settings.changed() => {
                    settings.mark_changed();
                    sleep(Checker::INTERVAL / 2).await;
                }
            }
        }
    }

    /// Returns whether they have changed.
    fn note_shared_alerts(&mut self) -> bool {
        let rules = self.settings.borrow().watched().alerts_on(&self.own);
        let ids = rules.iter().map(|rule| Monitoring::alert_id(&rule.to_string())).collect();
        std::mem::replace(&mut self.monitoring.shared_alerts, ids) != self.monitoring.shared_alerts
    }

    /// Passes the finished work to the checker. Returns whether a look-up was among it.
    fn take_results(&self, checker: &mut Checker, pending: &mut Pending, now: Moment) -> bool {
        while let Some(outcome) = pending.calls.try_join_next() {
            checker.finish(outcome.expect("a check does not panic"), now);
        }
        for (peer, results) in pending.histories.try_join_next().into_iter().flatten().flatten() {
            if let Some(host) = self.cluster.borrow().host(&peer) {
                checker.inherit(host, &results, now.at);
            }
        }
        let look_ups = Vec::from_iter(std::iter::from_fn(|| pending.look_ups.try_join_next()));
        look_ups.iter().flatten().for_each(|look_up| checker.set_address(look_up));
        !look_ups.is_empty()
    }

    /// A host that takes over a shared check continues its uptime.
    fn ask_for_histories(&self, checker: &Checker, cluster: &Cluster, pending: &mut Pending, now: Moment) {
        self.results_of_hosts.sweep();
        let hosts = checker.hosts_with_history(cluster);
        if !hosts.is_empty() && now.uptime >= pending.histories_due {
            pending.histories_due = now.uptime + self.timing.check_interval;
            let documents = self.results_of_hosts.clone();
            pending.histories.spawn(async move { documents.fetch(hosts).await });
        }
    }

    /// Returns the published sites, and whether some were left out. `None` if the hub has ended.
    async fn publish(&self, checker: &Checker) -> Option<(Vec<Site>, bool)> {
        self.results.send_replace(Arc::new(checker.results()));
        let facts = checker.sites().cloned().map(Fact::Site).chain([Fact::Monitoring(self.monitoring.clone())]);
        let facts = facts.map(|fact| (fact.key(), fact)).collect();
        self.updates.send(ProbeUpdate::Facts(SourceId::Checks, facts)).await.ok()?;
        self.updates.send(ProbeUpdate::Status(SourceId::Checks, self.status(checker))).await.ok()?;
        Some((checker.sites().cloned().collect(), checker.is_full()))
    }

    fn status(&self, checker: &Checker) -> SourceStatus {
        let (state, mode, reason) = match (self.config.finds_sites, self.config.given.is_empty()) {
            (false, true) => (SourceState::Off, SourceMode::Disabled, "switched off by --no-checks: no site is called"),
            (false, false) => (SourceState::Ok, "given sites".into(), ""),
            _ if checker.is_full() => {
                (SourceState::Degraded, "all sites".into(), "too many sites: some are not checked")
            }
            _ => (SourceState::Ok, "all sites".into(), ""),
        };
        SourceStatus { state, mode, reason: reason.to_owned() }
    }
}

fn is_down(site: &Site) -> bool {
    site.state == SiteState::Down
}
