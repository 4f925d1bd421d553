//! Waits while the database is away, for example during a restart or a failover.

use std::time::Duration;

use accounts::AccountsError;
use anyhow::{Result, bail};
use tokio::time::{Instant, sleep};

use super::explain;

const WAIT_MAX: Duration = Duration::from_secs(180);
const PAUSE: Duration = Duration::from_millis(500);
const PROGRESS_EVERY: Duration = Duration::from_secs(15);

/// Repeats `call` while the database is away, for at most three minutes. Reports the progress on standard error.
pub(super) async fn when_available<T, Call>(call: impl Fn() -> Call) -> Result<T>
where
    Call: Future<Output = Result<T, AccountsError>>,
{
    let start = Instant::now();
    let mut next_progress = start;
    loop {
        let error = match call().await {
            Err(error) if error.is_temporary() => error,
            result => return Ok(result?),
        };
        let Some(left) = WAIT_MAX.checked_sub(start.elapsed()) else {
            bail!("{error}; nothing was changed: check the server and the address in --database");
        };
        if Instant::now() >= next_progress {
            explain(format_args!("Waiting, because {error}. Time left: {} s.", left.as_secs()));
            next_progress = Instant::now() + PROGRESS_EVERY;
        }
        sleep(PAUSE).await;
    }
}
