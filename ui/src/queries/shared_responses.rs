//! Lets clients that send the same query at about the same time share one response, because each response costs a request to every host.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::OnceCell;
use tokio::time::Instant;

use super::{Query, QueryError};
use crate::http::client::Client;
use crate::http::fair_limit::FairLimit;

/// Maximum number of different queries that are being asked.
const RUNNING_MAX: usize = 8;

/// Maximum number of finished responses that are kept.
const KEPT_MAX: usize = 16;

/// The parameters that change a response.
const PARAMETERS: [&str; 5] = ["only", "since", "until", "host", "topology"];

/// The parameters as the client wrote them. So `since=10m` stays the same query while time passes.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ResponseKey([Option<String>; PARAMETERS.len()]);

impl ResponseKey {
    pub(super) fn new(query: &Query) -> Self {
        Self(PARAMETERS.map(|name| query.get(name).cloned()))
    }
}

/// A response with the time at which it was finished. Empty while the hosts are being asked.
type ResponseCell<Response> = Arc<OnceCell<(Instant, Response)>>;

/// The responses that are being created, and the recent ones.
pub(super) struct SharedResponses<Key, Response> {
    cells: Mutex<BTreeMap<Key, ResponseCell<Response>>>,
    running: FairLimit,
    /// Time for which a finished response is shared.
    lifetime: Duration,
}

impl<Key: Ord, Response: Clone> SharedResponses<Key, Response> {
    pub(super) fn new(lifetime: Duration) -> Self {
        Self { cells: Mutex::default(), running: FairLimit::new(RUNNING_MAX), lifetime }
    }

    /// The response to a query. Awaits `create` only if no other request does. If that request fails or is cancelled, another one
    /// takes over.
    pub(super) async fn get(
        &self,
        key: Key,
        client: Client,
        create: impl Future<Output = Result<Response, QueryError>>,
    ) -> Result<Response, QueryError> {
        self.sweep();
        let cell = self.cells.lock().entry(key).or_default().clone();
        let create = async {
            let permit = self.running.take(client).ok_or(QueryError::Busy(RUNNING_MAX))?;
            tokio::select! {
                response = create => response.map(|response| (Instant::now(), response)),
                () = permit.lost() => Err(QueryError::Busy(RUNNING_MAX)),
            }
        };
        Ok(cell.get_or_try_init(|| create).await?.1.clone())
    }

    /// Removes the responses that have expired, that exceed the limit, or that nobody waits for.
    pub(super) fn sweep(&self) {
        let mut kept = 0;
        self.cells.lock().retain(|_, cell| match cell.get() {
            Some((finished, _)) if finished.elapsed() < self.lifetime => {
                kept += 1;
                kept <= KEPT_MAX
            }
            Some(_) => false,
            None => Arc::strong_count(cell) > 1,
        });
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::pending;

    use futures_util::FutureExt as _;
    use tokio::time::{advance, sleep};

    use super::*;

    const CLIENT: Client = Client::LOCAL_SOCKET;
    const LIFETIME: Duration = Duration::from_secs(2);

    fn key(number: usize) -> ResponseKey {
        ResponseKey::new(&[("since".to_owned(), format!("{number}m"))].into())
    }

    #[tokio::test(start_paused = true)]
    async fn equal_queries_share_a_response_until_it_expires() {
        let responses = SharedResponses::new(LIFETIME);
        let created = Cell::new(0);
        let ask = async |number| {
            let create = async {
                created.set(created.get() + 1);
                sleep(2 * LIFETIME).await;
                Ok(())
            };
            responses.get(key(number), CLIENT, create).await.expect("a response");
        };
        tokio::join!(ask(1), ask(1), ask(2));
        ask(1).await;
        assert_eq!(created.get(), 2);
        advance(LIFETIME).await;
        ask(1).await;
        assert_eq!(created.get(), 3);
    }

    #[tokio::test]
    async fn too_many_different_queries_are_refused_and_cancelled_ones_are_forgotten() {
        let responses = SharedResponses::<_, ()>::new(LIFETIME);
        let mut asked: Vec<_> =
            (0..=RUNNING_MAX).map(|number| Box::pin(responses.get(key(number), CLIENT, pending()))).collect();
        let errors: Vec<_> = asked.iter_mut().filter_map(|asked| asked.now_or_never()?.err()).collect();
        assert_eq!(errors, [QueryError::Busy(RUNNING_MAX)]);
        drop(asked);
        responses.sweep();
        assert_eq!((responses.cells.lock().len(), responses.running.taken()), (0, 0));
    }
}
