//! The errors of history queries.

use api::ErrorCode;
use rpc::queries::TableError;

use crate::http::error::{ApiError, bad_parameter};

/// Why a query has no response. A host that does not respond is no error: the response names it.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum QueryError {
    #[error("the hosted service cannot ask hosts about their history; use `scope open` with the service token")]
    Hosted,
    #[error("the hosts of such a large demo keep no history; try `--demo 50`")]
    Demo,
    #[error("no host has the name or the id {0:?}; `scope ps hosts` lists all")]
    NoHost(String),
    #[error("{0} queries are being served, which is the limit; try again later")]
    Busy(usize),
}

impl From<QueryError> for ApiError {
    fn from(error: QueryError) -> Self {
        let code = match error {
            QueryError::Hosted => ErrorCode::NotAvailableHere,
            QueryError::Demo => ErrorCode::NotPossible,
            QueryError::NoHost(_) => ErrorCode::NotFound,
            QueryError::Busy(_) => ErrorCode::LimitReached,
        };
        Self::new(code, &error)
    }
}

impl From<TableError> for ApiError {
    fn from(error: TableError) -> Self {
        match &error {
            TableError::NoTable => Self::new(ErrorCode::NoHistory, &error),
            TableError::Unreadable(_) => Self::new(ErrorCode::Failed, &error),
            TableError::BadParameter { name, value, expected } => bad_parameter(name, value, expected),
        }
    }
}
