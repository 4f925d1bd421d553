//! Limits the number of terminal sessions. An open session never loses its place to a new one, because somebody may
//! work in it.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::control::SESSIONS_MAX;
use crate::host_api::error::HostApiError;
use crate::http::error::ApiError;

/// Maximum number of sessions with the same login, so that one person leaves places for others.
pub(crate) const SESSIONS_PER_CALLER_MAX: usize = 12;

/// The number of sessions of each caller.
#[derive(Debug, Default)]
pub(crate) struct TerminalPlaces(Mutex<HashMap<String, usize>>);

/// The place of a session. Dropping this value frees the place.
#[derive(Debug)]
pub(crate) struct TerminalPlace {
    places: Arc<TerminalPlaces>,
    caller: String,
}

impl TerminalPlaces {
    /// Takes a place. `host` is the name of this host.
    pub(crate) fn take(self: &Arc<Self>, caller: &str, host: &str) -> Result<TerminalPlace, ApiError> {
        let too_many = |max, for_whom| HostApiError::TooManyTerminals { host: host.to_owned(), max, for_whom };
        let mut places = self.0.lock();
        if places.values().sum::<usize>() >= SESSIONS_MAX {
            return Err(too_many(SESSIONS_MAX, "all logins together").into());
        }
        let own = places.entry(caller.to_owned()).or_default();
        if *own >= SESSIONS_PER_CALLER_MAX {
            return Err(too_many(SESSIONS_PER_CALLER_MAX, "one login").into());
        }
        *own += 1;
        Ok(TerminalPlace { places: self.clone(), caller: caller.to_owned() })
    }
}

impl Drop for TerminalPlace {
    fn drop(&mut self) {
        let mut places = self.places.0.lock();
        if let Some(own) = places.get_mut(&self.caller) {
            *own -= 1;
            if *own == 0 {
                places.remove(&self.caller);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_caller_leaves_places_for_others() {
        let places = Arc::new(TerminalPlaces::default());
        let take_all = |caller: &str| std::iter::from_fn(|| places.take(caller, "db1").ok()).collect::<Vec<_>>();
        let first = take_all("a");
        let second = take_all("b");
        assert_eq!((first.len(), second.len()), (SESSIONS_PER_CALLER_MAX, SESSIONS_MAX - SESSIONS_PER_CALLER_MAX));
        let error = places.take("b", "db1").expect_err("full").to_string();
        assert_eq!(error, "db1 has 16 open terminals, which is the limit for all logins together; close one");
        drop((first, second));
        assert!(places.0.lock().is_empty());
    }
}
