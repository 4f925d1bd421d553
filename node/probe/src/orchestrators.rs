//! Reads the control planes of Kubernetes and Docker Swarm: desired replicas, Services, and why a replica does not run.
//!
//! Each peer reads what concerns its own host. The caller says whether this peer is also the *watcher*, which reads the objects of the
//! whole cluster for all peers.

pub mod kubernetes;
pub mod swarm;

use probe_base::SourceId;
use serde_json::Value;
use topology::model::fact::{Object, SourceStatus, Trouble, TroubleKind};
use topology::model::graph::HostGraph;
use topology::model::signal::Signal;
use topology::{ClusterId, Timestamp};

/// Maximum number of objects of one kind.
const OBJECTS_MAX: usize = 8192;

/// A source that reads an orchestrator.
pub trait Orchestrator: Send {
    /// The source of its status and its pods, and the source of its objects.
    const SOURCES: [SourceId; 2];

    /// Returns the present state. `host` has the facts of this host. Call it every second.
    fn round(&mut self, host: &HostGraph, is_watcher: bool, now: Timestamp) -> impl Future<Output = Report> + Send;
}

/// The result of a round.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// `None` if the host has nothing to do with this orchestrator.
    pub status: Option<SourceStatus>,
    /// The cluster, and the name of the host in it.
    pub member: Option<(ClusterId, String)>,
    /// Whether the control plane responds.
    pub is_reachable: bool,
    /// The pods of this host.
    pub pods: Vec<Object>,
    /// For a watcher: all objects, if they are complete and may have changed since the last round.
    pub objects: Option<Vec<Object>>,
    /// For a watcher: the changes of objects since the last round.
    pub changes: Vec<Signal>,
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn number<T: TryFrom<u64>>(value: &Value) -> Option<T> {
    value.as_u64()?.try_into().ok()
}

/// A time in RFC 3339.
fn time(value: &Value) -> Option<Timestamp> {
    value.as_str()?.parse().ok()
}

fn trouble(kind: TroubleKind, detail: &str, since: Timestamp) -> Box<Trouble> {
    Box::new(Trouble { kind, detail: masked(detail), since })
}

/// A message of an orchestrator can quote a command or a URL with a password. `secret "db" not found` quotes only a name.
fn masked(message: &str) -> String {
    let name = message.strip_prefix("secret \"").and_then(|rest| rest.strip_suffix("\" not found"));
    if name.is_some_and(|name| !name.contains([' ', '"'])) {
        message.to_owned()
    } else {
        secrets::masked(message.trim()).into_owned()
    }
}
