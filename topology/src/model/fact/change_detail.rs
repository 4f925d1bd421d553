//! Changes that are not in the settings of a container: of files, of traffic, and of the host.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::ChangeAction;
use crate::model::text;

/// The content of a [`Change`](super::Change). `Display` writes a clause for people.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ChangeDetail {
    /// Configuration files were edited.
    FilesEdited {
        /// The path of the first one, as the workload sees it.
        first: String,
        /// The number of further files.
        more: usize,
        /// The kind of the Kubernetes object that has the files, such as `ConfigMap`.
        object: Option<String>,
    },
    /// The client with this name has begun to call the workload.
    NewClient(String),
    /// A client sends many more requests.
    RequestSpike {
        /// Its name.
        client: String,
        /// Requests per second.
        rate: u32,
    },
    /// The workload reaches another server under the same name.
    OtherServer {
        /// The name of the former server.
        old: String,
        /// The name of the current one.
        new: String,
    },
    /// The host has rebooted.
    HostRebooted,
    /// Docker has restarted, and so has stopped its containers.
    DockerRestarted,
    /// The firewall has lost the rules of the container runtime with this name.
    RulesRemoved(String),
    /// The firewall has begun to drop forwarded packets by default.
    ForwardedPacketsDropped,
    /// `net.ipv4.ip_forward` was switched off.
    ForwardingDisabled,
}

impl ChangeDetail {
    pub(super) fn action(&self) -> ChangeAction {
        match self {
            Self::FilesEdited { .. } => ChangeAction::Edited,
            Self::NewClient(_) | Self::RequestSpike { .. } => ChangeAction::Load,
            Self::OtherServer { .. } => ChangeAction::Rerouted,
            Self::HostRebooted | Self::DockerRestarted => ChangeAction::Booted,
            Self::RulesRemoved(_) | Self::ForwardedPacketsDropped | Self::ForwardingDisabled => ChangeAction::Firewall,
        }
    }

    /// Limits the texts of another host.
    pub(super) fn limit(&mut self) {
        match self {
            Self::FilesEdited { first, object, .. } => object.iter_mut().chain([first]).for_each(text::limit),
            Self::NewClient(name) | Self::RequestSpike { client: name, .. } | Self::RulesRemoved(name) => {
                text::limit(name);
            }
            Self::OtherServer { old, new } => [old, new].into_iter().for_each(text::limit),
            Self::HostRebooted | Self::DockerRestarted | Self::ForwardedPacketsDropped | Self::ForwardingDisabled => {}
        }
    }
}

impl fmt::Display for ChangeDetail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::FilesEdited { first, more, object } => {
                match more {
                    0 => write!(f, "{first} was edited")?,
                    1 => write!(f, "{first} and another file were edited")?,
                    _ => write!(f, "{first} and {more} more files were edited")?,
                }
                object.iter().try_for_each(|kind| write!(f, " in its {kind}"))
            }
            Self::NewClient(client) => write!(f, "{client} began to call it"),
            Self::RequestSpike { client, rate } => write!(f, "requests from {client} spiked to {rate}/s"),
            Self::OtherServer { old, new } => write!(f, "it began to call {new} instead of {old}"),
            Self::HostRebooted => f.write_str("the host rebooted"),
            Self::DockerRestarted => f.write_str("Docker restarted"),
            Self::RulesRemoved(runtime) => write!(f, "the firewall rules of {runtime} were removed"),
            Self::ForwardedPacketsDropped => f.write_str("its firewall began to drop forwarded packets"),
            Self::ForwardingDisabled => f.write_str("net.ipv4.ip_forward was set to 0"),
        }
    }
}
