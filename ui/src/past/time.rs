//! The parameter that selects a past moment.

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use topology::Timestamp;

use crate::auth::check_not_peer;
use crate::http::error::ApiError;
use crate::http::params::{TIMESTAMP, query_of};
use crate::http::time_parameter::optional_time;
use crate::server::clock;

/// The past moment that a request names. `None` for the present: the parameter is missing or empty, or its time has not passed yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PastTime(pub(crate) Option<Timestamp>);

impl<S: Sync> FromRequestParts<S> for PastTime {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ApiError> {
        let now = clock::now();
        let time = optional_time(&query_of(&parts.uri), TIMESTAMP, now)?.filter(|time| *time < now);
        if time.is_some() {
            check_not_peer(parts)?;
        }
        Ok(Self(time))
    }
}
