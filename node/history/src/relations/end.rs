//! The ends of relations. Their names stay the same if a container is replaced or a process starts again.

use serde::{Deserialize, Serialize};

/// One end of a relation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct End {
    /// What the name means.
    pub kind: EndKind,
    /// See [`EndKind`].
    pub name: String,
    /// The Compose project, Swarm stack or Kubernetes namespace of a service. Empty for all other ends.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub project: String,
    /// Name of its host. Empty outside the cluster.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub host: String,
}

/// What an [`End`] is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EndKind {
    /// All containers of a service of Compose or Swarm, or of a workload of Kubernetes.
    Service,
    /// A container with a name that somebody has chosen.
    Container,
    /// All other containers of an image. The name has no tag.
    Image,
    /// All processes of a program that run in no container.
    Program,
    /// A host, or an unknown process on it.
    Host,
    /// Something outside the cluster. The name is its DNS name, or its address if it has none.
    Outside,
}
