//! Limits the rate of each caller's successful actions, so that nobody can fill the audit log quickly.

use std::collections::HashMap;
use std::time::Duration;

use limits::{Rate, TokenBucket};
use tokio::time::Instant;
use tracing::warn;

use crate::auth::access_error::AccessError;

/// The burst is enough to restart all containers of a large host. After it, a caller needs about a day to fill the file.
const CHANGES: Rate = Rate { burst: 300, tokens: 1, per: Duration::from_secs(5) };

/// Followers of logs connect again and again while a container is stopped.
const READS: Rate = Rate::per_second(2, 600);

/// Maximum number of buckets. A further one replaces the bucket that is nearest to full.
const BUCKETS_MAX: usize = 4096;

/// Two buckets for each caller: one for reads, and one for changes.
#[derive(Debug)]
pub(super) struct ActionRates {
    started: Instant,
    buckets: HashMap<(String, bool), TokenBucket>,
}

impl Default for ActionRates {
    fn default() -> Self {
        Self { started: Instant::now(), buckets: HashMap::new() }
    }
}

impl ActionRates {
    /// Checks that the caller may begin an action.
    pub(super) fn check(&self, caller: &str, is_read: bool) -> Result<(), AccessError> {
        let bucket = self.buckets.get(&(caller.to_owned(), is_read)).copied().unwrap_or_default();
        let wait = bucket.holds_at(1, rate(is_read)).saturating_sub(self.started.elapsed());
        if wait.is_zero() { Ok(()) } else { Err(AccessError::RateLimited { seconds: wait.as_secs() + 1 }) }
    }

    /// Counts a success. Concurrent actions can put the bucket into debt.
    pub(super) fn count(&mut self, caller: String, is_read: bool) {
        let now = self.started.elapsed();
        self.buckets.entry((caller, is_read)).or_default().take(now, 1, rate(is_read));
        if self.buckets.len() > BUCKETS_MAX {
            let fullest = self.buckets.iter().map(|(key, bucket)| (bucket.full_at(rate(key.1)), key)).min();
            let (full_at, key) = fullest.expect("the map is not empty");
            if full_at > now {
                warn!("more than {BUCKETS_MAX} callers act at the same time, so one of them exceeds the rate limit");
            }
            self.buckets.remove(&key.clone());
        }
    }
}

fn rate(is_read: bool) -> Rate {
    if is_read { READS } else { CHANGES }
}
