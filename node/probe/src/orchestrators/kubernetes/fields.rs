//! Compares two versions of the fields of an object. A text is kept only as a hash, unless its field cannot hold a secret.

use std::collections::BTreeSet;

use secrets::masked_value;
use serde_json::{Map, Value};
use topology::model::fact::FieldChange;

use crate::container_settings::hash;
use crate::container_texts::cut;
use crate::orchestrators::text;

/// Maximum length of a path and of a value, in bytes.
const TEXT_BYTES_MAX: usize = 120;

/// The fields whose texts are names, quantities or keywords. They are separated by spaces.
const PUBLIC: &str = "cidr claimName cpu dnsPolicy effect ephemeral-storage externalName externalTrafficPolicy host image imagePullPolicy \
    ingressClassName internalTrafficPolicy key memory mountPath name nodeName operator path pathType policyTypes port priorityClassName protocol \
    schedule schedulerName scheme secretName serviceAccountName sessionAffinity targetPort type";

/// The fields that hold labels.
const LABELS: [&str; 4] = ["labels", "matchLabels", "nodeSelector", "selector"];

/// The fields whose keys people choose.
const FREE_MAPS: [&str; 3] = ["annotations", "options", "volumeAttributes"];

/// A longer URL path can contain a token.
const URL_PATH_BYTES_MAX: usize = 20;

/// The fields that only group others, and are left out of paths.
const GROUPS: [&str; 10] = [
    "containers",
    "grpc",
    "http",
    "httpGet",
    "jobTemplate",
    "matchLabels",
    "metadata",
    "spec",
    "tcpSocket",
    "template",
];

/// Begins the hash of a text.
const HASHED: char = '#';

/// The form in which the field `key` is stored and compared. A list of named entries becomes a map, so that their order does not matter.
pub(super) fn comparable(key: &str, value: &Value) -> Value {
    match value {
        Value::Object(fields) if LABELS.contains(&key) && fields.values().all(Value::is_string) => pairs(value).into(),
        Value::Object(fields) => {
            let field = |(name, field): (&String, &Value)| {
                (name.clone(), comparable(if FREE_MAPS.contains(&key) { "" } else { name }, field))
            };
            fields.iter().map(field).collect()
        }
        Value::Array(entries) => {
            let named = entries.iter().filter_map(|entry| entry["name"].as_str().or(entry["key"].as_str()));
            let names = Vec::from_iter(named);
            let are_unique = BTreeSet::from_iter(&names).len() == entries.len();
            let entries = entries.iter().map(|entry| comparable(key, entry));
            if are_unique { names.into_iter().zip(entries).collect() } else { entries.collect() }
        }

        Value::String(text) if !is_public(key, text) => format!("{HASHED}{:x}", hash(text)).into(),
        _ => value.clone(),
    }
}

fn is_public(key: &str, text: &str) -> bool {
    let may_have_token = key == "path" && (text.contains('?') || text.len() > URL_PATH_BYTES_MAX);
    !may_have_token && PUBLIC.split(' ').any(|public| public == key)
}

/// Labels as kubectl writes them: `app=web,tier=front`.
pub(super) fn pairs(labels: &Value) -> String {
    let all = labels
        .as_object()
        .into_iter()
        .flatten()
        .map(|(name, value)| format!("{name}={}", masked_value(name, text(value))));
    Vec::from_iter(all).join(",")
}

/// The differences between two results of [`comparable`]. The minor ones come last.
pub(super) fn differences(old: &Value, new: &Value) -> Vec<FieldChange> {
    let mut all = Vec::new();
    compare(&[], old, new, &mut all);
    all.sort_by_key(is_minor);
    all
}

/// Times, thresholds and annotations are seldom the cause if something else has changed too.
pub(super) fn is_minor(field: &FieldChange) -> bool {
    ["Seconds", "Threshold", "annotations"].iter().any(|minor| field.path.contains(minor))
}

fn compare(path: &[&str], old: &Value, new: &Value, all: &mut Vec<FieldChange>) {
    let key = path.last().copied().unwrap_or_default();
    let has_named_entries =
        ["annotations", "env", "initContainers", "limits", "requests", "taints", "volumes"].contains(&key);
    match (old, new) {
        _ if old == new => {}
        _ if has_named_entries && !old.is_array() && !new.is_array() || old.is_object() && new.is_object() => {
            let names = BTreeSet::from_iter([old, new].into_iter().filter_map(Value::as_object).flat_map(Map::keys));
            for name in &names {
                let is_only_container = key == "containers" && names.len() == 1;
                let step = if is_only_container { "spec" } else { name };
                compare(&[path, &[step]].concat(), &old[name], &new[name], all);
            }
        }
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() && old.iter().all(Value::is_object) => {
            old.iter().zip(new).for_each(|(old, new)| compare(path, old, new, all));
        }
        _ => {
            let steps = Vec::from_iter(path.iter().copied().filter(|step| !GROUPS.contains(step)));
            all.push(FieldChange {
                path: cut(&steps.join("."), TEXT_BYTES_MAX).to_owned(),
                old: shown(old, new),
                new: shown(new, old),
            });
        }
    }
}

/// Of many labels, only those that differ from the `other` value are shown.
fn shown(value: &Value, other: &Value) -> Option<String> {
    match value {
        Value::Null => None,
        Value::String(text) if !text.starts_with(HASHED) && text.len() <= TEXT_BYTES_MAX => Some(text.clone()),
        Value::String(labels) if labels.contains('=') => {
            let common = BTreeSet::from_iter(text(other).split(','));
            let own = Vec::from_iter(labels.split(',').filter(|pair| !common.contains(pair))).join(",");
            Some(cut(&own, TEXT_BYTES_MAX).to_owned())
        }
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        _ => Some(String::new()),
    }
}
