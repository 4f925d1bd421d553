//! The parameters that select a view.

use std::collections::BTreeMap;

use topology::ViewKind;
use topology::search::Search;

use crate::http::error::{ApiError, quoted};
use crate::views::error::ViewError;

pub(crate) fn kind(id: &str) -> Result<ViewKind, ApiError> {
    ViewKind::from_id(id).ok_or_else(|| ViewError::NoTopology(quoted(id)).into())
}

/// The parameter `topology`. If it is missing, it is added, so that options that are missing in the query have their default values.
pub(crate) fn kind_in_query(query: &mut BTreeMap<String, String>) -> Result<ViewKind, ApiError> {
    kind(query.entry("topology".to_owned()).or_insert_with(|| ViewKind::Containers.id().to_owned()))
}

/// Removes the search `q` from a query. It is not an option of the view: without other parameters, it searches all nodes.
pub(crate) fn take_search(query: &mut BTreeMap<String, String>) -> Result<Option<Search>, ApiError> {
    Ok(query.remove("q").map(|text| Search::parse(&text)).transpose()?)
}

/// Live views send all nodes, because their clients share them.
pub(crate) fn refuse_search(kind: ViewKind, query: &BTreeMap<String, String>) -> Result<(), ApiError> {
    match query.get("q") {
        Some(search) => Err(ViewError::SearchedLiveView { kind, search: quoted(search) }.into()),
        None => Ok(()),
    }
}
