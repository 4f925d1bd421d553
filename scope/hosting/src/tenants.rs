//! The tenants that run in this process. A tenant starts with its first host or viewer.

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
use crate::running_tenant::{RunningTenant, Settings};

/// Interval at which each running tenant is compared with its account and with the list of processes.
const REVIEW_EVERY: Duration = Duration::from_secs(1);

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
        let start = || Arc::new(RunningTenant::start(account.clone(), self.settings.clone(), &self.stop));
        self.running.lock().entry(account.id).or_insert_with(start).clone()
    }

    /// Passes changes of accounts to the running tenants, and ends those that must not run here. Runs until it is dropped.
    pub(crate) async fn maintain(&self, directory: &Directory, processes: &Processes) {
        let (mut accounts, mut ticks) = (directory.changes(), interval(REVIEW_EVERY));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = ticks.tick() => {}
                Ok(()) = accounts.changed() => {}
            }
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
