//! Limits the number of terminal sessions. An open session never loses its permit to a new one, because somebody may
//! work in it.

use host_controls::SESSIONS_MAX;
use limits::KeyedLimit;

use crate::host_api::error::HostApiError;
use crate::http::error::ApiError;

/// Maximum number of sessions with the same token, so that one person leaves permits for others.
pub(crate) const SESSIONS_PER_CALLER_MAX: usize = 12;

/// The number of sessions of each caller.
#[derive(Debug, Default)]
pub(crate) struct TerminalPermits(KeyedLimit<String>);

/// The permit of a session.
pub(crate) type TerminalPermit = limits::Permit<String>;

impl TerminalPermits {
    /// Takes a permit. `host` is the name of this host.
    pub(crate) fn take(&self, caller: &str, host: &str) -> Result<TerminalPermit, ApiError> {
        let too_many = |max, for_whom| HostApiError::TooManyTerminals { host: host.to_owned(), max, for_whom };
        let caller = caller.to_owned();
        self.0.acquire(caller.clone(), (), |holders| {
            if holders.total() >= SESSIONS_MAX {
                Err(too_many(SESSIONS_MAX, "all tokens together").into())
            } else if holders.of(&caller) >= SESSIONS_PER_CALLER_MAX {
                Err(too_many(SESSIONS_PER_CALLER_MAX, "one token").into())
            } else {
                Ok(())
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_caller_leaves_permits_for_others() {
        let permits = TerminalPermits::default();
        let take_all = |caller: &str| std::iter::from_fn(|| permits.take(caller, "db1").ok()).collect::<Vec<_>>();
        let first = take_all("a");
        let second = take_all("b");
        assert_eq!((first.len(), second.len()), (SESSIONS_PER_CALLER_MAX, SESSIONS_MAX - SESSIONS_PER_CALLER_MAX));
        let error = permits.take("b", "db1").expect_err("full").to_string();
        assert_eq!(error, "db1 has 16 open terminals, which is the limit for all tokens together; close one");
        drop((first, second));
        assert_eq!(permits.0.total(), 0);
    }
}
