//! Changes of workloads, and the differences between the settings of two containers. Values of variables are never named.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{ChangeDetail, ObjectChange, ResourceLimits};
use crate::model::id::{ImageId, Timestamp};
use crate::model::units::whole_size;

/// Something that a person or an orchestrator has done to a workload or a host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// When it took effect.
    pub at: Timestamp,
    /// What was done.
    pub action: ChangeAction,
    /// The most important one is first. Empty if the settings are the same, or unknown.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub differences: Vec<SettingDifference>,
    /// What has changed, if it is no setting of a container.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<ChangeDetail>,
    /// The change of a Kubernetes object that concerns the workload. The watcher of the cluster reports it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub object: Option<Box<ObjectChange>>,
}

/// The kinds of a [`Change`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ChangeAction {
    /// A new container has started, or a rollout has begun.
    Replaced,
    /// A container has started again on request. It may have read new files.
    Restarted,
    /// A configuration file has changed.
    Edited,
    /// A server has a new client, one with many more requests, or another number of replicas.
    Load,
    /// A client reaches another server under the same name.
    Rerouted,
    /// A host has rebooted, or its container runtime has restarted.
    Booted,
    /// A host has stopped forwarding the packets of its containers.
    Firewall,
    /// The limits or networks of a running container have changed, or an object on the way to it.
    #[serde(other)]
    Updated,
}

impl Change {
    /// A change of the settings of a container.
    #[must_use]
    pub fn new(at: Timestamp, action: ChangeAction, differences: Vec<SettingDifference>) -> Self {
        Self { at, action, differences, detail: None, object: None }
    }

    /// A change outside the settings of a container.
    #[must_use]
    pub fn of_detail(at: Timestamp, detail: ChangeDetail) -> Self {
        Self { at, action: detail.action(), differences: Vec::new(), detail: Some(detail), object: None }
    }

    /// Whether it says what is different now. A restart does not.
    #[must_use]
    pub fn is_specific(&self) -> bool {
        !self.parts().is_empty() || !matches!(self.object.as_deref(), None | Some(ObjectChange::Restarted(_)))
    }

    /// Whether it is a new template for the pods of a workload, which takes effect as they start.
    #[must_use]
    pub fn begins_rollout(&self) -> bool {
        self.action == ChangeAction::Replaced && self.object.is_some()
    }

    /// Its differences and its detail: `image api:1.0 → api:1.1; command changed`.
    #[must_use]
    pub fn parts(&self) -> String {
        let parts = self
            .differences
            .iter()
            .map(SettingDifference::to_string)
            .chain(self.detail.iter().map(ChangeDetail::to_string));
        Vec::from_iter(parts.filter(|part| !part.is_empty())).join("; ")
    }

    /// All of it: `shop/api was replaced: image api:1.0 → api:1.1; command changed`.
    #[must_use]
    pub fn sentence(&self, subject: &str) -> String {
        let verb = match self.action {
            _ if let Some(object) = &self.object => return object.to_string(),
            ChangeAction::Replaced => " was replaced",
            ChangeAction::Restarted => " was restarted",
            ChangeAction::Updated => " was updated",
            _ => " changed",
        };
        let parts = self.parts();
        format!("{subject}{verb}{}{parts}", if parts.is_empty() { "" } else { ": " })
    }

    /// Its most important part, as it follows the word "since": `it changed from api:1.0 to api:1.1`.
    #[must_use]
    pub fn clause(&self) -> String {
        match (self.differences.first(), &self.detail) {
            (Some(difference), _) => difference.clause(),
            (None, Some(detail)) => detail.to_string(),
            (None, None) => self.sentence("it"),
        }
    }
}

/// One setting that differs between two containers, or between two moments of one container.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SettingDifference {
    /// The old and the new name of the image.
    Image(String, String),
    /// The name of the image is the same, but not its ID. The name is followed by the old and the new ID.
    ImageId(String, ImageId, ImageId),
    /// The program or its arguments.
    Command,
    /// The health check.
    HealthCheck,
    /// The old and the new limits.
    Limits(Box<[ResourceLimits; 2]>),
    /// Entries of a list.
    Entries {
        /// The list.
        list: SettingList,
        /// What has happened to the entries.
        edit: Edit,
        /// The first of their names.
        names: Vec<String>,
        /// The number of further names.
        more: usize,
    },
}

/// A list in the settings of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the names say it")]
pub enum SettingList {
    Variables,
    Mounts,
    Networks,
    /// The labels that route traffic.
    Labels,
}

/// What has happened to an entry of a [`SettingList`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the names say it")]
pub enum Edit {
    Changed,
    Added,
    Removed,
}

impl SettingDifference {
    fn clause(&self) -> String {
        match self {
            Self::Image(old, new) => format!("it changed from {old} to {new}"),
            Self::ImageId(name, ..) => format!("it got a new build of {name}"),
            Self::Command | Self::HealthCheck => format!("its {self}"),
            Self::Limits(_) => format!("its limits changed ({self})"),
            Self::Entries { list, edit, names, .. } => match &names[..] {
                [only] => format!("its {} {only} was {}", word(list).trim_end_matches('s'), word(edit)),
                _ => format!("its {} {} were {}", word(list), names.join(", "), word(edit)),
            },
        }
    }
}

/// Writes for example `memory limit 256 MB → 48 MB`, or `variables added: A, B and 3 more`.
impl fmt::Display for SettingDifference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Image(old, new) => write!(f, "image {old} → {new}"),
            Self::ImageId(name, old, new) => write!(f, "image {name}, id {:.12} → {:.12}", old.as_str(), new.as_str()),
            Self::Command => f.write_str("command changed"),
            Self::HealthCheck => f.write_str("health check changed"),
            Self::Limits(limits) => {
                // Rounding can hide a small difference.
                let rounded = Some(changed_limits(limits, whole_size)).filter(|text| !text.is_empty());
                f.write_str(&rounded.unwrap_or_else(|| changed_limits(limits, |bytes| format!("{bytes} B"))))
            }
            Self::Entries { list, edit, names, more } => {
                write!(f, "{} {}: {}", word(list), word(edit), names.join(", "))?;
                if *more > 0 { write!(f, " and {more} more") } else { Ok(()) }
            }
        }
    }
}

/// The name of a variant in the facts.
fn word(variant: impl Serialize) -> String {
    fmt::from_fn(|f| variant.serialize(f)).to_string()
}

fn changed_limits([old, new]: &[ResourceLimits; 2], size: fn(u64) -> String) -> String {
    let changed = limit_texts(old, size).into_iter().zip(limit_texts(new, size)).filter(|(old, new)| old != new);
    changed.map(|((what, old), (_, new))| format!("{what} {old} → {new}")).collect::<Vec<_>>().join("; ")
}

fn limit_texts(limits: &ResourceLimits, size: fn(u64) -> String) -> [(&'static str, String); 6] {
    let ResourceLimits { memory_bytes, swap_bytes, cpu_millicores, cpuset, pids, open_files } = limits;
    let texts = [
        ("memory limit", memory_bytes.map(size)),
        ("swap limit", swap_bytes.map(size)),
        ("CPU limit", cpu_millicores.map(|millicores| (millicores as f64 / 1000.0).to_string())),
        ("CPU set", cpuset.clone()),
        ("process limit", pids.map(|number| number.to_string())),
        ("open file limit", open_files.map(|number| number.to_string())),
    ];
    texts.map(|(what, text)| (what, text.unwrap_or_else(|| "none".to_owned())))
}
