//! Lets clients that ask the same question at about the same time share one answer, because each answer costs a request to every host.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::body::Bytes;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use parking_lot::Mutex;
use tokio::sync::OnceCell;
use tokio::time::Instant;

use super::{Query, QuestionError};
use crate::http::PLAIN_TEXT;
use crate::http::client::Client;
use crate::http::encoding::shared_json::{SharedJson, StoredBytes};
use crate::http::fair_limit::FairLimit;

/// Maximum number of different questions that are being asked. A page asks up to five at once.
const RUNNING_MAX: usize = 8;

/// Maximum number of finished answers that are kept.
const KEPT_MAX: usize = 16;

/// The parameters that change an answer.
const PARAMETERS: [&str; 8] = ["only", "since", "until", "days", "host", "topology", "format", "project"];

/// The kind of rows, and the parameters as the client wrote them. So `since=10m` stays the same question while time passes.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct AnswerKey(&'static str, [Option<String>; PARAMETERS.len()]);

impl AnswerKey {
    pub(super) fn new(rows: &'static str, query: &Query) -> Self {
        Self(rows, PARAMETERS.map(|name| query.get(name).cloned()))
    }
}

/// A finished answer. Clones share the text.
#[derive(Clone, Debug)]
pub(super) enum SharedAnswer {
    Json(SharedJson),
    Text(Bytes),
}

impl IntoResponse for SharedAnswer {
    fn into_response(self) -> Response {
        match self {
            Self::Json(json) => json.into_response(),
            Self::Text(text) => {
                ([(CONTENT_TYPE, PLAIN_TEXT)], Extension(StoredBytes(text.len())), text).into_response()
            }
        }
    }
}

/// An answer with the time at which it was finished. Empty while the hosts are being asked.
type AnswerCell<Answer> = Arc<OnceCell<(Instant, Answer)>>;

/// The answers that are being created, and the recent ones.
pub(super) struct SharedAnswers<Key, Answer> {
    cells: Mutex<BTreeMap<Key, AnswerCell<Answer>>>,
    running: FairLimit,
    /// Time for which a finished answer is shared.
    lifetime: Duration,
}

impl<Key: Ord, Answer: Clone> SharedAnswers<Key, Answer> {
    pub(super) fn new(lifetime: Duration) -> Self {
        Self { cells: Mutex::default(), running: FairLimit::new(RUNNING_MAX), lifetime }
    }

    /// The answer to a question. Awaits `create` only if no other request does. If that request fails or is cancelled, another one
    /// takes over.
    pub(super) async fn get(
        &self,
        key: Key,
        client: Client,
        create: impl Future<Output = Result<Answer, QuestionError>>,
    ) -> Result<Answer, QuestionError> {
        self.sweep();
        let cell = self.cells.lock().entry(key).or_default().clone();
        let create = async {
            let permit = self.running.take(client).ok_or(QuestionError::Busy(RUNNING_MAX))?;
            tokio::select! {
                answer = create => answer.map(|answer| (Instant::now(), answer)),
                () = permit.lost() => Err(QuestionError::Busy(RUNNING_MAX)),
            }
        };
        Ok(cell.get_or_try_init(|| create).await?.1.clone())
    }

    /// Removes the answers that have expired, that exceed the limit, or that nobody waits for.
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

    fn key(number: usize) -> AnswerKey {
        AnswerKey::new("changes", &[("since".to_owned(), format!("{number}m"))].into())
    }

    #[tokio::test(start_paused = true)]
    async fn equal_questions_share_an_answer_until_it_expires() {
        let (answers, created) = (SharedAnswers::new(LIFETIME), Cell::new(0));
        let ask = async |number| {
            let create = async {
                created.set(created.get() + 1);
                sleep(2 * LIFETIME).await;
                Ok(())
            };
            answers.get(key(number), CLIENT, create).await.expect("an answer");
        };
        tokio::join!(ask(1), ask(1), ask(2));
        ask(1).await;
        assert_eq!(created.get(), 2);
        advance(LIFETIME).await;
        ask(1).await;
        assert_eq!(created.get(), 3);
    }

    #[tokio::test]
    async fn too_many_different_questions_are_refused_and_cancelled_ones_are_forgotten() {
        let answers = SharedAnswers::<_, ()>::new(LIFETIME);
        let mut asked: Vec<_> = (0..=RUNNING_MAX).map(|it| Box::pin(answers.get(key(it), CLIENT, pending()))).collect();
        let errors: Vec<_> = asked.iter_mut().filter_map(|asked| asked.now_or_never()?.err()).collect();
        assert_eq!(errors, [QuestionError::Busy(RUNNING_MAX)]);
        drop(asked);
        answers.sweep();
        assert_eq!((answers.cells.lock().len(), answers.running.taken()), (0, 0));
    }
}
