//! Templates tell clients of Weave Scope how to show the values of a topology's nodes. They are collected from the nodes, so they always
//! agree with the rows in views.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::{Value, json};

use super::node::{ReportNode, SETS};
use crate::describe::metadata::weave_scope::{CONTAINER_COUNT, IMAGE_LABELS, IMAGE_ROWS, IMAGE_TABLE};
use crate::describe::metadata::{ENVIRONMENT, LABELS, MetadataRow};

/// The templates of one topology, by id.
#[derive(Default, Serialize)]
pub(super) struct Templates {
    #[serde(rename = "metadata_templates", skip_serializing_if = "BTreeMap::is_empty")]
    metadata: BTreeMap<&'static str, Value>,
    #[serde(rename = "metric_templates", skip_serializing_if = "BTreeMap::is_empty")]
    metrics: BTreeMap<&'static str, Value>,
    #[serde(rename = "table_templates", skip_serializing_if = "BTreeMap::is_empty")]
    tables: BTreeMap<&'static str, Value>,
}

impl Templates {
    /// The templates of a topology that do not depend on its nodes.
    pub(super) fn of(topology: &str) -> Self {
        let table = |(id, label): (&'static str, &str), prefix: &str, rows: &[(&str, &str)]| {
            let rows: BTreeMap<_, _> = rows.iter().copied().collect();
            (id, json!({ "id": id, "label": label, "prefix": prefix, "type": "property-list", "fixedRows": rows }))
        };
        let by_prefix = |names: (&'static str, &str)| table(names, names.0, &[]);
        match topology {
            "Container" => {
                let tables = [by_prefix(LABELS), by_prefix(ENVIRONMENT), table(IMAGE_TABLE, "", &IMAGE_ROWS)];
                Self { tables: tables.into(), ..Self::default() }
            }
            "ContainerImage" => Self {
                metadata: [(CONTAINER_COUNT.id, of_row(&CONTAINER_COUNT, "counters"))].into(),
                tables: [by_prefix(IMAGE_LABELS)].into(),
                ..Self::default()
            },
            _ => Self::default(),
        }
    }

    /// Adds the templates that a node needs.
    pub(super) fn add(&mut self, node: &ReportNode) {
        for row in &node.rows {
            self.metadata
                .entry(row.id)
                .or_insert_with(|| of_row(row, if SETS.contains(&row.id) { "sets" } else { "latest" }));
        }
        for row in &node.metrics {
            self.metrics
                .entry(row.id)
                .or_insert_with(|| only(json!(row), &["id", "label", "format", "group", "priority"]));
        }
    }
}

fn of_row(row: &MetadataRow, from: &str) -> Value {
    let mut template = only(json!(row), &["id", "label", "dataType", "truncate", "priority"]);
    template["from"] = from.into();
    template
}

/// An object without its other fields.
fn only(mut object: Value, fields: &[&str]) -> Value {
    if let Some(all) = object.as_object_mut() {
        all.retain(|name, _| fields.contains(&name.as_str()));
    }
    object
}
