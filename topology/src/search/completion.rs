//! The fields of the search language with the values that they have in a view, for people who write a search.

use std::cmp::Reverse;

use foldhash::HashMap;
use serde::Serialize;
use utoipa::ToSchema;

use super::evaluation::SearchedView;
use super::fields::{FIELDS, Field, FieldKind, TextField};
use crate::cluster::Cluster;
use crate::model::id::Timestamp;
use crate::view::View;

/// Maximum number of values of a field.
const VALUES_MAX: usize = 50;

/// Maximum length of a value, in bytes. Nobody selects a longer one from a list, such as the ID of a container.
const VALUE_BYTES_MAX: usize = 60;

/// A field that people can search.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct FieldCompletion {
    /// The word before the `:`.
    pub name: &'static str,
    /// A complete search with this field.
    pub example: &'static str,
    /// Meaning of the field.
    pub description: &'static str,
    /// Values for the field. If there are too many, these are the ones that most nodes have. Empty for numbers. A value with spaces
    /// must be written in quotes.
    pub values: Vec<String>,
}

/// All fields of the search language, with their values in a view. `view` must show `cluster`.
#[must_use]
pub fn completions(view: &View, cluster: &Cluster, now: Timestamp) -> Vec<FieldCompletion> {
    let searched = SearchedView::new(view, cluster, now);
    let completion = |field: &Field| FieldCompletion {
        name: field.name,
        example: field.example,
        description: field.description,
        values: values(field, view, &searched),
    };
    FIELDS.iter().map(completion).collect()
}

fn values(field: &Field, view: &View, searched: &SearchedView<'_>) -> Vec<String> {
    let (text, ends) = match field.kind {
        FieldKind::Text(text) => (text, None),
        FieldKind::Neighbour(end) => (TextField::Name, Some(searched.nodes_at(end))),
        FieldKind::Number(_) => return Vec::new(),
    };
    if !text.choices().is_empty() {
        return text.choices().iter().map(|choice| (*choice).to_owned()).collect();
    }
    let mut counts: HashMap<String, usize> = HashMap::default();
    let nodes = view.nodes().filter(|node| ends.as_ref().is_none_or(|ends| ends.contains(&node.id)));
    for value in nodes.flat_map(|node| searched.texts(text, node)) {
        if (1..=VALUE_BYTES_MAX).contains(&value.len()) {
            *counts.entry(value.into_owned()).or_default() += 1;
        }
    }
    let mut values: Vec<(String, usize)> = counts.into_iter().collect();
    values.sort_by(|(a, a_count), (b, b_count)| (Reverse(a_count), a).cmp(&(Reverse(b_count), b)));
    values.into_iter().take(VALUES_MAX).map(|(value, _)| value).collect()
}
