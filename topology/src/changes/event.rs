//! The entries of the list of changes.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::end::End;
use crate::Timestamp;

/// Something that has happened to a container or an image.
#[derive(Debug)]
#[expect(missing_docs, reason = "the names say it")]
pub struct Event {
    pub at: Timestamp,
    pub kind: ChangeKind,
    pub subject: End,
    pub detail: String,
}

/// Identifies an event in its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ChangeId(pub i64);

/// Receives the events of a detector.
pub trait EventLog {
    /// Adds an event that is unlikely to be retracted after `delay`. Returns `None` if the log does not keep it.
    fn add(&mut self, event: Event, delay: Duration) -> Option<ChangeId>;

    /// Removes an event, because a later one describes it better.
    fn retract(&mut self, id: ChangeId);
}

/// Discards all events.
impl EventLog for () {
    fn add(&mut self, _: Event, _: Duration) -> Option<ChangeId> {
        None
    }

    fn retract(&mut self, _: ChangeId) {}
}

/// The kinds of the entries in the list of changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ChangeKind {
    /// A new container runs.
    ContainerCreated,
    /// A new container has taken the place of another one.
    ContainerReplaced,
    /// The same container has started again.
    ContainerRestarted,
    /// A container has stopped. If it has crashed, this change stays after its restart, replacement or removal.
    ContainerStopped,
    /// A container was removed.
    ContainerGone,
    /// The kernel has killed a process of a container for lack of memory, and the container has not ended at once.
    ContainerOomKill,
    /// The health check of a container has begun to fail.
    ContainerUnhealthy,
    /// The health check of an unhealthy container succeeds again.
    ContainerHealthy,
    /// The limits or the networks of a container have changed.
    ContainerUpdated,
    /// A configuration file of a workload was edited.
    ConfigurationEdited,
    /// A Kubernetes object was created, changed or deleted. The subject is a workload or host that this concerns.
    ObjectChanged,
    /// A workload has a new client or many more requests, or calls another server under the same name.
    TrafficChanged,
    /// A host has rebooted, its container runtime has restarted, or its firewall has changed.
    HostChanged,
    /// The reporting host has lost contact with another host, which is the subject.
    HostLost,
    /// The reporting host has contact with a lost host again.
    HostBack,
    /// The first container of an image has appeared.
    ImageNew,
    /// The last container of an image was removed.
    ImageGone,
    /// A program listens on a new port, or a port was published.
    PortOpened,
    /// A port is not open any more.
    PortClosed,
    /// A client has connected to a port of a server for the first time.
    ConnectionNew,
    /// A kind that this version does not know.
    #[serde(other)]
    Other,
}

impl ChangeKind {
    /// Whether the subject is another host than the one that reports the change.
    #[must_use]
    pub fn is_about_other_host(self) -> bool {
        matches!(self, Self::HostLost | Self::HostBack)
    }
}
