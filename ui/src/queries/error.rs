//! Why a question has no answer.

use axum::http::StatusCode;
use rpc::queries::TableError;

use crate::http::error::{ApiError, bad_parameter};

/// Why a question has no answer. A host that does not answer is no error: the answer names it. Only a policy needs at least one host.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum QuestionError {
    #[error("the hosted service cannot ask hosts about their history; use `scope open` with the service token")]
    Hosted,
    #[error("this peer shows a file, so it has no hosts to ask; ask a running peer")]
    File,
    #[error("this peer shows a demo, whose hosts keep no history; ask a peer that runs without --demo")]
    Demo,
    #[error("there is no policy, because no host gave an answer{0}")]
    AllSilent(String),
    #[error("no host has the name or the id {0:?}; `scope ps hosts` lists all")]
    NoHost(String),
    #[error("{0}; rules of nftables are for one host, so name it with host= or --host, by its name or its id")]
    WhichHost(&'static str),
    #[error("{0} questions are being answered, which is the limit; try again later")]
    Busy(usize),
}

impl From<QuestionError> for ApiError {
    fn from(error: QuestionError) -> Self {
        let status = match error {
            QuestionError::Hosted => StatusCode::FORBIDDEN,
            QuestionError::File | QuestionError::Demo => StatusCode::CONFLICT,
            QuestionError::AllSilent(_) => StatusCode::BAD_GATEWAY,
            QuestionError::NoHost(_) => StatusCode::NOT_FOUND,
            QuestionError::WhichHost(_) => StatusCode::BAD_REQUEST,
            QuestionError::Busy(_) => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self::new(status, &error)
    }
}

impl From<TableError> for ApiError {
    fn from(error: TableError) -> Self {
        match &error {
            TableError::NoTable => Self::new(StatusCode::CONFLICT, &error),
            TableError::Unreadable(_) => Self::new(StatusCode::INTERNAL_SERVER_ERROR, &error),
            TableError::BadParameter { name, value, expected } => bad_parameter(name, value, expected),
        }
    }
}
