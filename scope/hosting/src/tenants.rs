//! The tenants that run in this process. A tenant starts with its first host or viewer, or because it had hosts in another process.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use accounts::{Directory, Tenant};
use gossip_net::service::TenantId;
use parking_lot::Mutex;
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;
use tracing::debug;

use crate::processes::Processes;
use crate::running_tenant::{RunningTenant, Settings, TenantReading};

/// Interval at which each running tenant is compared with its account and with the list of processes.
const REVIEW_EVERY: Duration = Duration::from_secs(1);

/// Interval at which the usage is stored, and at which tenants without connected hosts are looked for.
const DATABASE_EVERY: Duration = Duration::from_secs(10);

/// The tenants that run in this process. There is at most one for each row of the database.
pub(crate) struct Tenants {
    running: Mutex<HashMap<TenantId, Arc<RunningTenant>>>,
    settings: Settings,
    stop: CancellationToken,
}

impl Tenants {
    pub(crate) fn new(settings: Settings, stop: CancellationToken) -> Self {
        Self { running: Mutex::default(), settings, stop }
    }

    /// The running tenant of this account. Starts it if necessary.
    pub(crate) fn get(&self, account: &Arc<Tenant>) -> Arc<RunningTenant> {
        let start = || RunningTenant::start(account.clone(), self.settings.clone(), &self.stop);
        self.running.lock().entry(account.id).or_insert_with(start).clone()
    }

    /// The current numbers of each running tenant.
    pub(crate) fn readings(&self) -> Vec<TenantReading> {
        let running = Vec::from_iter(self.running.lock().values().cloned());
        running.iter().map(|tenant| tenant.reading()).collect()
    }

    /// Stores the usage, and starts the tenants whose hosts may all be lost. Runs until it is dropped.
    pub(crate) async fn follow_database(&self, directory: &Directory, processes: &Processes) {
        let accounts = &self.settings.accounts;
        loop {
            // The directory logs that the database is away, and the next round tries again.
            let needed = accounts.needed_tenants().await.unwrap_or_default();
            // A process that does not respond, but is still in the database, may run its tenants behind a partition.
            let needed = needed.into_iter().filter(|_| processes.are_all_reachable());
            needed
                .filter(|id| processes.before_this(*id).is_empty())
                .filter_map(|id| directory.by_id(id))
                .for_each(|account| drop(self.get(&account)));
            let usages = std::collections::BTreeMap::from_iter(
                self.readings().into_iter().map(|reading| (reading.account.id, reading.usage)),
            );
            if !usages.is_empty() {
                _ = accounts.store_usage(&usages).await;
            }
            tokio::time::sleep(DATABASE_EVERY).await;
        }
    }

    /// Passes changes of accounts to the running tenants, and ends those that must not run here. Runs until it is dropped.
    pub(crate) async fn maintain(&self, directory: &Directory, processes: &Processes) {
        let mut accounts = directory.changes();
        let mut ticks = interval(REVIEW_EVERY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = ticks.tick() => {}
                Ok(()) = accounts.changed() => {}
            }
            self.settings.pauses.tick();
            // The tenants are dropped after the lock is free.
            let ended: Vec<_> =
                self.running.lock().extract_if(|id, tenant| must_end(*id, tenant, directory, processes)).collect();
            ended.iter().for_each(|(_, tenant)| tenant.stop());
        }
    }
}

/// Updates a tenant, and decides whether it ends.
fn must_end(id: TenantId, tenant: &Arc<RunningTenant>, directory: &Directory, processes: &Processes) -> bool {
    let reason = match directory.by_id(id) {
        None => "it was removed",
        Some(_) if tenant.has_failed() => "its peer has failed",
        // Its hosts and browsers connect again, and the next run has the new limits.
        Some(account) if account.limits != tenant.limits() => "its limits have changed",
        Some(_) if !processes.before_this(id).is_empty() => "another process owns it now",
        Some(account) => {
            tenant.update(account);
            // Each request and each connection holds a reference.
            if Arc::strong_count(tenant) > 1 || !tenant.is_unused() {
                return false;
            }
            "it has neither hosts nor viewers"
        }
    };
    debug!(tenant = %id, reason, "tenant ends");
    true
}
