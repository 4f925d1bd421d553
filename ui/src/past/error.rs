//! Why the past cannot be shown.

use api::ErrorCode;
use history::database::DatabaseError;
use tokio::task::JoinError;

use crate::http::error::ApiError;

/// Why a request for the past failed.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PastError {
    #[error(
        "no history is stored here; a peer stores it unless it runs with --history 0, and the hosted service stores none"
    )]
    NotStored,
    #[error("cannot read the history: {0}")]
    Unreadable(String),
    #[error("{0} WebSockets play the past, which is the limit; close one or try again later")]
    TooManyPlaybacks(usize),
}

impl From<PastError> for ApiError {
    fn from(error: PastError) -> Self {
        let code = match error {
            PastError::NotStored => ErrorCode::NoHistory,
            PastError::TooManyPlaybacks(_) => ErrorCode::LimitReached,
            PastError::Unreadable(_) => ErrorCode::Failed,
        };
        Self::new(code, &error)
    }
}

impl From<DatabaseError> for PastError {
    fn from(error: DatabaseError) -> Self {
        Self::Unreadable(error.to_string())
    }
}

impl From<JoinError> for PastError {
    fn from(error: JoinError) -> Self {
        Self::Unreadable(error.to_string())
    }
}
