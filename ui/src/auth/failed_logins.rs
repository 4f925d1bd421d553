//! Limits how often a client can try to log in with a wrong code or a forged token.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::http::client::Client;

/// Number of failures after which a client has to wait. People who copy a link incompletely need a few attempts.
const FAILURES_MAX: u32 = 10;

/// Time for which failures count.
pub(crate) const FAILURES_COUNT_FOR: Duration = Duration::from_secs(60);

/// Maximum number of clients to remember. If more clients fail within the same minute, the client whose first failure is the
/// oldest is forgotten.
const CLIENTS_MAX: usize = 4096;

/// The number of failures of each client, and the time of the first one.
#[derive(Debug, Default)]
pub(crate) struct FailedLogins(Mutex<HashMap<Client, (u32, Instant)>>);

impl FailedLogins {
    /// Counts a failure.
    pub(crate) fn count(&self, client: Client) {
        let mut clients = self.0.lock();
        if clients.len() >= CLIENTS_MAX && !clients.contains_key(&client) {
            clients.retain(|_, (_, since)| since.elapsed() < FAILURES_COUNT_FOR);
            let oldest = clients.iter().min_by_key(|(_, (_, since))| *since).map(|(client, _)| *client);
            if clients.len() >= CLIENTS_MAX {
                oldest.map(|client| clients.remove(&client));
            }
        }
        let (failures, since) = clients.entry(client).or_insert_with(|| (0, Instant::now()));
        if since.elapsed() >= FAILURES_COUNT_FOR {
            (*failures, *since) = (0, Instant::now());
        }
        *failures += 1;
    }

    /// Whether the client has to wait before it can try again.
    pub(crate) fn must_wait(&self, client: Client) -> bool {
        let clients = self.0.lock();
        clients
            .get(&client)
            .is_some_and(|(failures, since)| *failures >= FAILURES_MAX && since.elapsed() < FAILURES_COUNT_FOR)
    }
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr};

    use tokio::time::advance;

    use super::*;

    fn client(number: usize) -> Client {
        let bits = u32::try_from(number).expect("small") + (10 << 24);
        Client::at(IpAddr::V4(Ipv4Addr::from_bits(bits)))
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_has_to_wait_after_ten_failures() {
        let failed = FailedLogins::default();
        for _ in 0..FAILURES_MAX {
            assert!(!failed.must_wait(client(1)));
            failed.count(client(1));
        }
        assert!(failed.must_wait(client(1)));
        assert!(!failed.must_wait(client(2)));
        advance(FAILURES_COUNT_FOR).await;
        assert!(!failed.must_wait(client(1)));
        failed.count(client(1));
        assert!(!failed.must_wait(client(1)), "the count starts again");
    }

    #[tokio::test(start_paused = true)]
    async fn the_number_of_remembered_clients_is_limited() {
        let failed = FailedLogins::default();
        for number in 0..2 * CLIENTS_MAX {
            failed.count(client(number));
        }
        assert_eq!(failed.0.lock().len(), CLIENTS_MAX);
    }
}
