//! The task that follows the problems of one running tenant, and keeps them in the database for the next owner.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use accounts::Tenant;
use node::tenant::TenantTarget;
use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};
use tokio::time::sleep;
use tracing::warn;

use crate::running_tenant::{RunningTenant, Settings};

/// Time between two rounds.
const INTERVAL: Duration = Duration::from_secs(2);

/// If this process has not run for this time, the others may have taken its tenants.
const PAUSE_NOTICED_AFTER: Duration = Duration::from_secs(3);

/// A larger state is not stored. The usual one has a few kilobytes for each host.
const STATE_BYTES_MAX: usize = 24 << 20;

/// The result of the last round.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct WatchStatus {
    /// Whether the tenant may end: it expects no host, and all is sent and stored.
    pub(crate) is_done: bool,
    pub(crate) open_problems: usize,
    pub(crate) failing_targets: usize,
}

/// Notices that this process was frozen. Then all its hosts look lost, and another process may have notified the targets.
#[derive(Debug)]
pub(crate) struct PauseDetector {
    /// The last tick, and the end of the last pause.
    times: Mutex<(Instant, Instant)>,
}

impl PauseDetector {
    pub(crate) fn new() -> Self {
        Self { times: Mutex::new((Instant::now(), Instant::now())) }
    }

    /// Returns the end of the last pause. Somebody must call this every second.
    pub(crate) fn tick(&self) -> Instant {
        let (last, resumed) = &mut *self.times.lock();
        let now = Instant::now();
        if now - std::mem::replace(last, now) > PAUSE_NOTICED_AFTER {
            *resumed = now;
        }
        *resumed
    }
}

/// Runs until the tenant has ended.
pub(crate) async fn follow(tenant: Weak<RunningTenant>, settings: Settings) {
    while Box::pin(follow_until_pause(&tenant, &settings)).await.is_some() {
        sleep(INTERVAL).await;
    }
}

/// `None` if the tenant has ended.
async fn follow_until_pause(
    tenant: &Weak<RunningTenant>,
    Settings { accounts, url, pauses, .. }: &Settings,
) -> Option<()> {
    let resumed = pauses.tick();
    let mut account = tenant.upgrade()?.account();
    // Without the stored state, targets would get old messages again. The directory logs that the database is away.
    let Ok(saved) = accounts.problems(account.id).await else { return Some(()) };
    let mut watch = tenant.upgrade()?.resume_watch(saved.as_deref(), targets(&account));
    let mut stored = saved.map(Sha256::digest);
    let mut is_unsaved = false;
    loop {
        let running = tenant.upgrade()?;
        if !Arc::ptr_eq(&account, &running.account()) {
            (account, is_unsaved) = (running.account(), true);
            watch.set_targets(targets(&account));
        }
        is_unsaved |=
            watch.observe(&running.summary(), async { Box::pin(running.cluster()).await }).await || watch.has_outages();
        if pauses.tick() != resumed {
            return Some(());
        }
        if watch.has_outages() {
            watch.notify(&account.name, &format!("{url}/t/{}/", account.name)).await;
        }
        if is_unsaved && pauses.tick() == resumed {
            let state = watch.saved();
            let digest = Some(Sha256::digest(&state));
            if state.len() > STATE_BYTES_MAX && digest != stored {
                warn!(
                    bytes = state.len(),
                    "the problems are too large to be stored, so a failover would repeat their notifications"
                );
            }
            let is_skipped = digest == stored || state.len() > STATE_BYTES_MAX;
            if is_skipped || Box::pin(accounts.store_problems(account.id, &state, watch.is_needed())).await.is_ok() {
                (stored, is_unsaved) = (digest, false);
            }
        }
        let is_done = !is_unsaved && !watch.is_needed();
        running.set_watch_status(WatchStatus {
            is_done,
            open_problems: watch.open_problems(),
            failing_targets: watch.failing_targets(),
        });
        drop(running);
        sleep(INTERVAL).await;
    }
}

fn targets(account: &Tenant) -> Vec<TenantTarget> {
    let parse = |record: &accounts::TargetRecord| {
        let target = record
            .url
            .parse()
            .inspect_err(|error| warn!(id = record.id, %error, "a notification target is invalid"))
            .ok()?;
        Some(TenantTarget { id: record.id.clone(), target, with_warnings: record.with_warnings })
    };
    account.targets.iter().filter_map(parse).collect()
}
