//! Waits for conditions, with one time limit for the tests of all crates. The test kit exports this crate as `wait`.

use std::thread;
use std::time::{Duration, Instant};

/// The limit of each wait. It ends a test that has failed, and says nothing about how fast the program should be.
///
/// It is shorter than the five minutes after which a peer lists all containers again, so that tests notice a lost event of Docker.
pub const WAIT_MAX: Duration = Duration::from_secs(240);

/// Shortest and longest pause between two attempts. The pause is a tenth of the time since the first attempt, because attempts take
/// CPU time from the programs that the tests wait for.
const PAUSES: [Duration; 2] = [Duration::from_millis(25), Duration::from_millis(500)];

/// Repeats `attempt` until it succeeds, and returns its result.
///
/// # Panics
/// After [`WAIT_MAX`]. The message contains `what` and the error of the last attempt.
#[track_caller]
pub fn wait_for<T>(what: &str, attempt: impl FnMut() -> Result<T, String>) -> T {
    poll(attempt).unwrap_or_else(|why| panic!("{what}: not within {WAIT_MAX:?}: {why}"))
}

/// Like [`wait_for`], but returns the error of the last attempt and does not panic. For use in `drop`.
pub fn poll<T>(mut attempt: impl FnMut() -> Result<T, String>) -> Result<T, String> {
    let start = Instant::now();
    loop {
        match attempt() {
            Err(_) if start.elapsed() < WAIT_MAX => thread::sleep((start.elapsed() / 10).clamp(PAUSES[0], PAUSES[1])),
            result => return result,
        }
    }
}

/// Like [`wait_for`], in an asynchronous test.
///
/// # Panics
/// After [`WAIT_MAX`].
pub async fn eventually<T>(what: &str, mut attempt: impl AsyncFnMut() -> Option<T>) -> T {
    let found = async {
        loop {
            if let Some(found) = attempt().await {
                return found;
            }
            tokio::time::sleep(PAUSES[0]).await;
        }
    };
    tokio::time::timeout(WAIT_MAX, found).await.unwrap_or_else(|_| panic!("{what}: not within {WAIT_MAX:?}"))
}

/// Interval between two checks of [`holds_for`]. A change that lasts for a shorter time can be missed.
pub const WATCH_PAUSE: Duration = Duration::from_millis(250);

/// Checks during `length` that `attempt` never fails. Use it for something that must not appear or must not disappear.
///
/// # Panics
/// At the first failure. The message contains `what`.
#[track_caller]
pub fn holds_for(what: &str, length: Duration, mut attempt: impl FnMut() -> Result<(), String>) {
    let start = Instant::now();
    while start.elapsed() < length {
        if let Err(why) = attempt() {
            panic!("{what}: no longer true after {:?}: {why}", start.elapsed());
        }
        thread::sleep(WATCH_PAUSE);
    }
}

/// Returns `Ok` if `condition` is true, else the error `why()`.
pub fn ensure(condition: bool, why: impl FnOnce() -> String) -> Result<(), String> {
    if condition { Ok(()) } else { Err(why()) }
}
