//! Runs `scope serve` on this machine, with synthetic hosts and an HTTP client.

pub mod client;
pub mod host;
pub mod process;

use std::time::{Duration, Instant};

use crate::wait::WAIT_MAX;

/// Interval between two attempts of [`wait_for`].
const PAUSE: Duration = Duration::from_millis(50);

/// Awaits `work`. Panics with `what` if it does not end.
pub async fn in_time<T>(what: &str, work: impl Future<Output = T>) -> T {
    tokio::time::timeout(WAIT_MAX, work).await.unwrap_or_else(|_| panic!("{what}: not within {WAIT_MAX:?}"))
}

/// Repeats `attempt` until it succeeds. Panics with `what` and the last error if it never does.
pub async fn wait_for<T>(what: &str, mut attempt: impl AsyncFnMut() -> Result<T, String>) -> T {
    let started = Instant::now();
    loop {
        match attempt().await {
            Ok(result) => return result,
            Err(why) => assert!(started.elapsed() < WAIT_MAX, "{what}: not within {WAIT_MAX:?}: {why}"),
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Random bytes.
pub fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    rand::TryRng::try_fill_bytes(&mut rand::rngs::SysRng, &mut bytes).expect("the system has random numbers");
    bytes
}
