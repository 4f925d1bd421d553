//! Changes of Kubernetes objects.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The creation, change or deletion of an object. Each variant begins with its kind and its name: `Service web`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ObjectChange {
    /// It is new.
    Created(String),
    /// It is gone.
    Deleted(String),
    /// `kubectl rollout restart` replaces its pods.
    Restarted(String),
    /// It has the second number of replicas instead of the first.
    Scaled(String, u32, u32),
    /// These are the first of the fields that differ, and the number of further ones.
    Edited(String, Vec<FieldChange>, usize),
}

/// One field that differs between two versions of an object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FieldChange {
    /// Its path, without the parts that only group others: `selector`, `readinessProbe.port` or `env.MODE`.
    pub path: String,
    /// `None` if the field is new. Empty if its value can be secret, or has no short form.
    pub old: Option<String>,
    /// The same for the new value. `None` if the field is gone.
    pub new: Option<String>,
}

impl ObjectChange {
    /// Whether it names the field with this path.
    #[must_use]
    pub fn has_field(&self, path: &str) -> bool {
        matches!(self, Self::Edited(_, fields, _) if fields.iter().any(|field| field.path == path))
    }
}

/// Writes a clause: `the Service web changed (targetPort 80 → 8080)`.
impl fmt::Display for ObjectChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Created(object) => write!(f, "the {object} was created"),
            Self::Deleted(object) => write!(f, "the {object} was deleted"),
            Self::Restarted(object) => write!(f, "the {object} was restarted"),
            Self::Scaled(object, _, 0) => write!(f, "the {object} was scaled to zero"),
            Self::Scaled(object, old, new) => write!(f, "the {object} was scaled from {old} to {new}"),
            Self::Edited(object, fields, more) => {
                let mut parts = Vec::from_iter(fields.iter().map(FieldChange::to_string));
                parts.extend((*more > 0).then(|| format!("{more} more")));
                write!(f, "the {object} changed ({})", parts.join("; "))
            }
        }
    }
}

impl fmt::Display for FieldChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = &self.path;
        match (self.old.as_deref(), self.new.as_deref()) {
            (None, Some("")) => write!(f, "{path} added"),
            (Some(""), None) => write!(f, "{path} removed"),
            (Some(""), _) | (_, Some("")) => f.write_str(path),
            (old, new) => write!(f, "{path} {} → {}", old.unwrap_or("none"), new.unwrap_or("none")),
        }
    }
}
