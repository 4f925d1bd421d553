//! Reads the API server of Kubernetes. It never reads Secrets or ConfigMaps, and writes only for the [controls](Connection::scale).
//!
//! - `connection.rs`: the credentials, and single requests.
//! - `watch.rs`: keeps a copy of one resource up to date.
//! - `convert.rs`, `pods.rs`: keep the fields that scope shows. No IO.
//! - `watcher.rs`: joins the copies of a whole cluster with its changes (`changes.rs`, `fields.rs`), its events and its past.

mod changes;
mod connection;
mod convert;
mod events;
mod fields;
mod past;
mod pods;
#[cfg(test)]
mod tests;
mod watch;
mod watcher;

use std::sync::Arc;
use std::time::{Duration, Instant};

use kube::Client;
use limits::Backoff;
use probe_base::SourceId;
use topology::model::fact::{SourceMode, SourceState, SourceStatus};
use topology::model::graph::HostGraph;
use topology::model::workload::is_sandbox;
use topology::{ClusterId, Timestamp};

pub use connection::{Connection, ControlError};

use super::{Orchestrator, Report};
use watch::{Resource, ResourceState, Watch};
use watcher::Watcher;

/// Longest delay between two attempts to reach the API server.
const RETRY_MAX: Duration = Duration::from_secs(10);

/// After this many seconds without its pods, a peer reads its credentials again. They may have been replaced.
const RECONNECT_S: u64 = 60;

/// After this many seconds, it forgets them.
const STALE_S: u64 = 3600;

/// The source `kubernetes`.
pub struct Kubernetes {
    connection: Connection,
    node: String,
    /// The cluster of an earlier run, until the API server responds.
    cluster: Option<ClusterId>,
    backoff: Backoff,
    /// The client and the pods of this node, or why there are none.
    session: Result<(Client, Watch), String>,
    /// Since when the pods of this node cannot be read.
    failing_since: Option<Timestamp>,
    /// `None` unless this peer is the watcher.
    watcher: Option<Watcher>,
}

impl Kubernetes {
    /// A source for the node with this name. `cluster` is the one that an earlier run has found.
    #[must_use]
    pub fn new(connection: Connection, node: &str, cluster: Option<ClusterId>) -> Self {
        Self {
            connection,
            // The kubelet does the same.
            node: node.to_lowercase(),
            cluster,
            backoff: Backoff::new(Duration::from_secs(1), RETRY_MAX),
            session: Err(String::new()),
            failing_since: None,
            watcher: None,
        }
    }

    /// A failure keeps an earlier session, which has the last known pods.
    async fn connect(&mut self) {
        match self.connection.open().await {
            Ok((client, cluster)) => {
                let pods = Watch::start(client.clone(), cluster.clone(), Resource::pods_of(&self.node), Arc::default());
                (self.session, self.cluster, self.failing_since) = (Ok((client, pods)), Some(cluster), None);
                self.watcher = None;
            }
            Err(reason) if self.session.is_err() => self.session = Err(reason),
            Err(_) => {}
        }
        self.backoff.failed(Instant::now());
    }

    fn status(&self, pods: &Watch, host: &HostGraph) -> SourceStatus {
        let mut reasons: Vec<String> =
            pods.problem().into_iter().chain(self.watcher.iter().flat_map(Watcher::problems)).collect();
        reasons.dedup();
        let has_pods = host.containers.values().any(|container| is_sandbox(container) && container.state.is_running());
        if has_pods && pods.state() == ResourceState::Current && pods.is_empty() {
            reasons.push(format!(
                "the API server has no pod on the node {}: give the name of this node with --hostname",
                self.node
            ));
        }
        let mode = match pods.state() {
            ResourceState::Starting => SourceMode::Starting,
            _ if self.watcher.is_none() => "pods of this node".into(),
            _ => "whole cluster".into(),
        };
        let state = if reasons.is_empty() { SourceState::Ok } else { SourceState::Degraded };
        SourceStatus { state, mode, reason: reasons.join("; ") }
    }
}

impl Orchestrator for Kubernetes {
    const SOURCES: [SourceId; 2] = [SourceId::Kubernetes, SourceId::KubernetesObjects];

    async fn round(&mut self, host: &HostGraph, is_watcher: bool, now: Timestamp) -> Report {
        let failed_s = self.failing_since.map_or(0, |since| since.seconds_until(now));
        if (self.session.is_err() || failed_s >= RECONNECT_S) && self.backoff.is_due(Instant::now()) {
            self.connect().await;
        }
        let member = self.cluster.clone().map(|cluster| (cluster, self.node.clone()));
        let ((client, pods), cluster) = match (&self.session, &self.cluster) {
            (Ok(session), Some(cluster)) => (session, cluster),
            (session, _) => {
                let reason = session.as_ref().err().cloned().unwrap_or_default();
                let status = Some(SourceStatus { state: SourceState::Off, mode: SourceMode::None, reason });
                return Report { status, member, ..Report::default() };
            }
        };
        self.watcher = is_watcher.then(|| self.watcher.take().unwrap_or_else(|| Watcher::start(client, cluster)));
        // If the failure of another resource counted, the peers would take turns in listing the whole cluster.
        let is_reachable = pods.state() == ResourceState::Current;
        self.failing_since = (!is_reachable).then(|| self.failing_since.unwrap_or(now));
        // No trouble begins because a copy is outdated.
        let read_at = self.failing_since.unwrap_or(now);
        let objects = self.watcher.as_mut().and_then(|watcher| watcher.objects(read_at));
        let mut own = watch::objects(std::slice::from_ref(pods), read_at).0;
        own.retain(|_| failed_s < STALE_S);
        let status = Some(self.status(pods, host));
        let changes = self.watcher.iter().flat_map(|watcher| watcher.changes(now)).collect();
        Report { status, member, is_reachable, pods: own, objects, changes }
    }
}
