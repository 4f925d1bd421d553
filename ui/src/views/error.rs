//! Why a view cannot be shown.

use api::ErrorCode;
use topology::ViewKind;
use topology::search::SearchError;

use crate::http::error::ApiError;

/// Why a view cannot be shown.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ViewError {
    #[error("unknown topology {0:?}; the known ones are {known}", known = known())]
    NoTopology(String),
    #[error("no node {id:?} in {topology}", topology = .kind.id())]
    NoNode { kind: ViewKind, id: String },
    #[error("no edge from {from:?} to {to:?} in {topology}", topology = .kind.id())]
    NoEdge { kind: ViewKind, from: String, to: String },
    #[error("the ends of the edge do not determine its topology; add it, for example ?topology=containers")]
    WhichTopology,
    #[error("t={0:?} is not a duration; write it as 500ms, 1s or 1m30s")]
    BadMetricsInterval(String),
    #[error(
        "a live view sends all nodes, so q={search:?} is not possible here; /api/search/{topology} tells which of them match",
        topology = .kind.id()
    )]
    SearchedLiveView { kind: ViewKind, search: String },
    #[error("{0} views with special options are in use, which is the limit; close one or try again later")]
    TooManyViews(usize),
}

impl From<ViewError> for ApiError {
    fn from(error: ViewError) -> Self {
        let code = match error {
            ViewError::NoTopology(_) | ViewError::NoNode { .. } | ViewError::NoEdge { .. } => ErrorCode::NotFound,
            ViewError::WhichTopology | ViewError::BadMetricsInterval(_) | ViewError::SearchedLiveView { .. } => {
                ErrorCode::BadParameter
            }
            ViewError::TooManyViews(_) => ErrorCode::LimitReached,
        };
        Self::new(code, &error)
    }
}

impl From<SearchError> for ApiError {
    fn from(error: SearchError) -> Self {
        Self(api::Error { code: ErrorCode::BadSearch, message: error.to_string(), position: Some(error.position) })
    }
}

fn known() -> String {
    ViewKind::ALL.map(ViewKind::id).join(", ")
}
