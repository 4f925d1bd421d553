//! The parameters in the query and the path of a request.

use std::collections::BTreeMap;
use std::convert::Infallible;

use axum::extract::rejection::PathRejection;
use axum::extract::{FromRequestParts, Path, Query};
use axum::http::Uri;
use axum::http::request::Parts;

use crate::http::error::{ApiError, RequestError};

/// Name of the parameter that selects a moment.
pub(crate) const TIMESTAMP: &str = "timestamp";

/// The parameters of a query, without `timestamp`. That parameter selects a moment, and is not an option of a view.
pub(crate) struct Params(pub(crate) BTreeMap<String, String>);

impl<S: Sync> FromRequestParts<S> for Params {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        let mut query = query_of(&parts.uri);
        query.remove(TIMESTAMP);
        Ok(Self(query))
    }
}

/// All parameters of a query. A query that cannot be parsed counts as empty.
pub(crate) fn query_of(uri: &Uri) -> BTreeMap<String, String> {
    Query::try_from_uri(uri).map_or_default(|Query(params)| params)
}

/// Whether the query contains a flag, as in `?follow`, `?follow=1` or `?follow=true`.
pub(crate) fn flag(Params(query): &Params, name: &str) -> bool {
    query.get(name).is_some_and(|value| !["0", "false"].contains(&value.as_str()))
}

/// The parameters in a path.
pub(crate) fn path_parameters<T>(path: Result<Path<T>, PathRejection>) -> Result<T, ApiError> {
    path.map(|Path(taken)| taken).map_err(|rejection| RequestError::BadPath(rejection.body_text()).into())
}
