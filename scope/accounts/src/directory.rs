//! A copy of all tenants in memory, which follows the database.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use service_token::TenantId;
use sqlx::query;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::accounts::Accounts;
use crate::columns::to_id;
use crate::error::Result;
use crate::pool::Session;
use crate::tenant::{self, Tenant};

/// Pause between two polls.
const PAUSE: Duration = Duration::from_millis(250);

/// Pause between two polls if somebody waits in [`Directory::refresh`]. Strangers can cause such calls.
const PAUSE_MIN: Duration = Duration::from_millis(50);

/// Longest time for which [`Directory::refresh`] waits.
const REFRESH_TIME_MAX: Duration = Duration::from_secs(1);

/// Interval at which all tenants are loaded. This finds changes that set no revision, such as an edit by hand, or a restore that fills
/// one table after another.
const FULL_LOAD_EVERY: Duration = Duration::from_secs(60);

/// If more tenants have changed, loading all of them is faster than loading each one.
const SINGLE_LOADS_MAX: usize = 32;

/// A copy of all tenants. It shows a change within half a second, and stays as it is while the database is away. Clones share the copy.
#[derive(Clone, Debug)]
pub struct Directory {
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    tenants: watch::Sender<Tenants>,
    changes: watch::Sender<()>,
    polls_begun: AtomicU64,
    last_poll: watch::Sender<Poll>,
    poll_wanted: Notify,
}

#[derive(Debug, Default)]
struct Tenants {
    by_id: BTreeMap<TenantId, Arc<Tenant>>,
    by_name: BTreeMap<String, Arc<Tenant>>,
    is_loaded: bool,
}

/// A poll that has ended.
#[derive(Debug, Default)]
struct Poll {
    number: u64,
    problem: Option<String>,
}

/// The task that polls the database.
struct Follower {
    accounts: Accounts,
    shared: Arc<Shared>,
    /// The revision of the service that the copy shows.
    revision: i64,
    next_full_load: Instant,
}

/// The result of reading the database.
struct Loaded {
    /// The IDs of all tenants.
    existing: BTreeSet<TenantId>,
    /// At least the tenants that differ from the copy.
    tenants: Vec<Tenant>,
}

impl Directory {
    /// Loads all tenants, and starts a task that follows the database until `stop`.
    ///
    /// # Errors
    /// If the first load fails.
    pub async fn follow(accounts: Accounts, stop: CancellationToken) -> Result<Self> {
        let shared = Arc::<Shared>::default();
        let mut follower = Follower { accounts, shared: shared.clone(), revision: 0, next_full_load: Instant::now() };
        follower.poll().await?;
        tokio::spawn(stop.run_until_cancelled_owned(follower.run()));
        Ok(Self { shared })
    }

    /// The tenant with this ID.
    #[must_use]
    pub fn by_id(&self, id: TenantId) -> Option<Arc<Tenant>> {
        self.shared.tenants.borrow().by_id.get(&id).cloned()
    }

    /// The tenant with this name.
    #[must_use]
    pub fn by_name(&self, name: &str) -> Option<Arc<Tenant>> {
        self.shared.tenants.borrow().by_name.get(name).cloned()
    }

    /// Number of tenants.
    #[must_use]
    pub fn count(&self) -> usize {
        self.shared.tenants.borrow().by_id.len()
    }

    /// Waits until the copy contains all changes from before this call, but at most a second. Returns at once while the database is
    /// away. All callers together cause at most 20 polls a second.
    pub async fn refresh(&self) {
        let next = self.shared.polls_begun.load(Ordering::SeqCst) + 1;
        self.shared.poll_wanted.notify_one();
        let mut polls = self.shared.last_poll.subscribe();
        let polled = polls.wait_for(|poll| poll.number >= next || poll.problem.is_some());
        // After the time limit, the caller uses the copy as it is.
        let _ = timeout(REFRESH_TIME_MAX, polled).await;
    }

    /// Reports each time that a tenant was added, changed or removed after this call.
    #[must_use]
    pub fn changes(&self) -> watch::Receiver<()> {
        self.shared.changes.subscribe()
    }

    /// Why the last poll has failed, if it has. The text names the database, so it is only for the operator of the service.
    #[must_use]
    pub fn problem(&self) -> Option<String> {
        self.shared.last_poll.borrow().problem.clone()
    }
}

impl Follower {
    async fn run(mut self) {
        loop {
            sleep(PAUSE_MIN).await;
            let _ = timeout(PAUSE - PAUSE_MIN, self.shared.poll_wanted.notified()).await;
            let number = self.shared.polls_begun.fetch_add(1, Ordering::SeqCst) + 1;
            let problem = self.poll().await.err().map(|error| error.to_string());
            let before = self.shared.last_poll.send_replace(Poll { number, problem: problem.clone() });
            match (before.problem, problem) {
                (None, Some(problem)) => warn!("{problem}; the service continues with the tenants that it knows"),
                (Some(_), None) => info!("the database is available again"),
                _ => {}
            }
        }
    }

    async fn poll(&mut self) -> Result<()> {
        let pool = &self.accounts.pool;
        let mut session = pool.session().await?;
        let revision: i64 = session.value(query("SELECT revision FROM service")).await?;
        session.release();
        let is_full_load = Instant::now() >= self.next_full_load;
        if revision == self.revision && !is_full_load {
            return Ok(());
        }

        let mut session = pool.read().await?;
        // The revision may have changed again. This one belongs to the tenants that the transaction sees.
        let revision = session.value(query("SELECT revision FROM service")).await?;
        let loaded = if is_full_load { load_all(&mut session).await? } else { self.load_changed(&mut session).await? };
        session.end_read().await?;
        if self.shared.tenants.send_if_modified(|tenants| tenants.apply(loaded)) {
            self.shared.changes.send_replace(());
        }
        self.revision = revision;
        if is_full_load {
            self.next_full_load = Instant::now() + FULL_LOAD_EVERY;
        }
        Ok(())
    }

    async fn load_changed(&self, session: &mut Session<'_>) -> Result<Loaded> {
        let mut existing = BTreeSet::new();
        let mut changed = Vec::new();
        for (id, revision) in session.rows::<(String, i64)>(query("SELECT id, revision FROM tenants")).await? {
            let id = to_id(&id)?;
            existing.insert(id);
            if self.shared.tenants.borrow().by_id.get(&id).is_none_or(|known| known.revision != revision) {
                changed.push(id);
            }
        }
        if changed.len() > SINGLE_LOADS_MAX {
            return load_all(session).await;
        }
        let mut tenants = Vec::new();
        for id in changed {
            tenants.extend(tenant::load(session, Some(id)).await?);
        }
        Ok(Loaded { existing, tenants })
    }
}

async fn load_all(session: &mut Session<'_>) -> Result<Loaded> {
    let tenants = tenant::load(session, None).await?;
    Ok(Loaded { existing: tenants.iter().map(|tenant| tenant.id).collect(), tenants })
}

impl Tenants {
    /// Returns whether anything has changed.
    fn apply(&mut self, loaded: Loaded) -> bool {
        let count = self.by_id.len();
        let is_first = !std::mem::replace(&mut self.is_loaded, true);
        self.by_id
            .extract_if(.., |id, _| !loaded.existing.contains(id))
            .for_each(|(_, old)| crate::changes::log(Some(&old), None));
        let mut has_changed = self.by_id.len() != count;
        for tenant in loaded.tenants {
            if self.by_id.get(&tenant.id).is_none_or(|known| **known != tenant) {
                if !is_first {
                    crate::changes::log(self.by_id.get(&tenant.id).map(AsRef::as_ref), Some(&tenant));
                }
                self.by_id.insert(tenant.id, Arc::new(tenant));
                has_changed = true;
            }
        }
        if has_changed {
            self.by_name = self.by_id.values().map(|tenant| (tenant.name.clone(), tenant.clone())).collect();
        }
        has_changed
    }
}
