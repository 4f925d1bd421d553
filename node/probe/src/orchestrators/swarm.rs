//! Reads the services of a Docker Swarm from a manager. <https://docs.docker.com/reference/api/engine/version/v1.41/#tag/Service>

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use probe_base::SourceId;
use serde_json::Value;
use topology::model::fact::{Object, ObjectKind, SourceState, SourceStatus, TroubleKind};
use topology::model::graph::HostGraph;
use topology::model::workload::labels::SWARM_STACK;
use topology::{ClusterId, Timestamp};

use super::{OBJECTS_MAX, Orchestrator, Report, items, number, text, trouble};
use crate::docker::{self, DockerEndpoint};

/// Interval at which a watcher reads the services.
const SERVICES_INTERVAL: Duration = Duration::from_secs(5);

/// Interval at which a node of a Swarm checks whether it is a manager.
const ROLE_INTERVAL: Duration = Duration::from_secs(30);

/// A service that lacks tasks for this many seconds has a trouble, if a task says why.
const HOLD_S: u64 = 30;

/// Maximum number of services whose tasks are read in one round.
const EXPLAINED_MAX: usize = 32;

/// The source `swarm`.
#[derive(Debug)]
pub struct Swarm {
    docker: DockerEndpoint,
    /// The Swarm that this host manages, and the name of the host.
    member: Option<(ClusterId, String)>,
    role_read_at: Option<Instant>,
    services_read_at: Option<Instant>,
    /// Why the last request has failed.
    failure: Option<String>,
    is_cut: bool,
    /// Since when each service lacks tasks, by its ID.
    lacking_since: BTreeMap<String, Timestamp>,
}

impl Swarm {
    /// A source for the Docker daemon of this host.
    #[must_use]
    pub fn new(docker: DockerEndpoint) -> Self {
        Self {
            docker,
            member: None,
            role_read_at: None,
            services_read_at: None,
            failure: None,
            is_cut: false,
            lacking_since: BTreeMap::new(),
        }
    }

    async fn read_role(&mut self) -> Result<(), String> {
        let info = docker::get_json(&self.docker, "/info").await?;
        let swarm = &info["Swarm"];
        // A manager without a quorum does not know the ID of its Swarm.
        let id = swarm["Cluster"]["ID"].as_str().and_then(|id| ClusterId::new(&[ClusterId::SWARM, id].concat()).ok());
        match id {
            _ if swarm["ControlAvailable"] != true => self.member = None,
            Some(id) => self.member = Some((id, text(&info["Name"]).to_owned())),
            None => return Err(text(&swarm["Error"]).to_owned()),
        }
        Ok(())
    }

    async fn read_services(&mut self, cluster: &ClusterId, now: Timestamp) -> Result<Vec<Object>, String> {
        let services = docker::get_json(&self.docker, "/services?status=true").await?;
        self.is_cut = items(&services).len() > OBJECTS_MAX;
        let mut objects = Vec::new();
        let mut lacking = BTreeMap::new();
        let mut explained = 0;
        for json in items(&services).iter().take(OBJECTS_MAX) {
            let id = text(&json["ID"]);
            let mut object = service(cluster, json);
            if matches!(object.kind, ObjectKind::Workload { desired: Some(desired), ready, .. } if ready < desired) {
                let since = *lacking.entry(id.to_owned()).or_insert(self.lacking_since.get(id).copied().unwrap_or(now));
                if since.seconds_until(now) >= HOLD_S && explained < EXPLAINED_MAX {
                    explained += 1;
                    let filter = format!("%7B%22service%22%3A%5B%22{id}%22%5D%7D");
                    let tasks = docker::get_json(&self.docker, &format!("/tasks?filters={filter}")).await?;
                    object.trouble =
                        why_lacking(&tasks).map(|(kind, detail)| trouble(kind, detail, since)).or(object.trouble);
                }
            }
            objects.push(object.bounded());
        }
        self.lacking_since = lacking;
        Ok(objects)
    }

    fn status(&self, is_watcher: bool) -> SourceStatus {
        let failure = self.failure.as_ref().map(|reason| format!("cannot read the Swarm: {reason}"));
        let reason = failure.or_else(|| self.is_cut.then(|| format!("only {OBJECTS_MAX} services are shown")));
        let state = if reason.is_some() { SourceState::Degraded } else { SourceState::Ok };
        SourceStatus {
            state,
            mode: if is_watcher { "whole cluster" } else { "standby" }.into(),
            reason: reason.unwrap_or_default(),
        }
    }
}

impl Orchestrator for Swarm {
    const SOURCES: [SourceId; 2] = [SourceId::Swarm, SourceId::SwarmObjects];

    async fn round(&mut self, host: &HostGraph, is_watcher: bool, now: Timestamp) -> Report {
        // Each node of a Swarm has this bridge, so other hosts get no requests.
        let may_be_node = host.host.networks.iter().any(|network| network.interface == "docker_gwbridge");
        if (may_be_node || self.member.is_some()) && is_due(&mut self.role_read_at, ROLE_INTERVAL) {
            let failure = self.read_role().await.err();
            // A watcher works again only when it has read the services.
            self.failure = failure.or(self.failure.take().filter(|_| is_watcher));
        }
        let Some((cluster, _)) = self.member.clone() else { return Report::default() };
        let mut objects = None;
        if is_watcher && is_due(&mut self.services_read_at, SERVICES_INTERVAL) {
            let read = self.read_services(&cluster, now).await;
            (self.failure, objects) = (read.as_ref().err().cloned(), read.ok());
        }
        Report {
            status: Some(self.status(is_watcher)),
            member: self.member.clone(),
            is_reachable: self.failure.is_none(),
            objects,
            ..Report::default()
        }
    }
}

/// Whether the interval has passed since `last`. Then `last` becomes the present time.
fn is_due(last: &mut Option<Instant>, interval: Duration) -> bool {
    let is_due = last.is_none_or(|at| at.elapsed() >= interval);
    if is_due {
        *last = Some(Instant::now());
    }
    is_due
}

fn service(cluster: &ClusterId, json: &Value) -> Object {
    let spec = &json["Spec"];
    let status = &json["ServiceStatus"];
    let update = &json["UpdateStatus"];
    let stack = text(&spec["Labels"][SWARM_STACK]);
    let name = text(&spec["Name"]);
    let is_job = ["ReplicatedJob", "GlobalJob"].iter().any(|mode| !spec["Mode"][mode].is_null());
    let desired = number(&status["DesiredTasks"]).filter(|_| !is_job);
    let ready = number(&status["RunningTasks"]).unwrap_or(0);
    let paused_at = super::time(&update["StartedAt"]).filter(|_| text(&update["State"]).ends_with("paused"));
    Object {
        cluster: cluster.clone(),
        namespace: stack.to_owned(),
        name: name.strip_prefix(stack).and_then(|rest| rest.strip_prefix('_')).unwrap_or(name).to_owned(),
        kind: ObjectKind::Workload { controller: "Swarm service".to_owned(), desired, ready },
        trouble: paused_at.map(|since| trouble(TroubleKind::StuckRollout, text(&update["Message"]), since)),
        pending: None,
    }
}

/// The error of the newest task that has one. A task whose program has failed is left to the detector of its host.
fn why_lacking(tasks: &Value) -> Option<(TroubleKind, &str)> {
    let failed = items(tasks).iter().filter(|task| !text(&task["Status"]["Err"]).is_empty());
    let task = failed.max_by_key(|task| super::time(&task["Status"]["Timestamp"]))?;
    match (text(&task["Status"]["State"]), text(&task["Status"]["Err"])) {
        ("pending", error) => Some((TroubleKind::Unschedulable, error)),
        (_, error) if error.starts_with("No such image") => {
            Some((TroubleKind::MissingImage, text(&task["Spec"]["ContainerSpec"]["Image"])))
        }
        (_, error) if error.starts_with("task: non-zero exit") => None,
        (_, error) => Some((TroubleKind::NotStarting, error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The responses of Docker 20.10, while three services were broken.
    #[test]
    fn the_services_of_a_swarm_have_their_replicas_and_the_errors_of_their_tasks() {
        let [services, tasks] = [
            include_str!("../../tests/fixtures/docker/swarm-services.json"),
            include_str!("../../tests/fixtures/docker/swarm-tasks.json"),
        ]
        .map(|text| serde_json::from_str::<Value>(text).unwrap());
        let described = |json: &Value| {
            let Object { namespace, name, kind, trouble, .. } = service(&ClusterId::new("swarm-a").unwrap(), json);
            let ObjectKind::Workload { desired, ready, .. } = kind else { panic!("{kind:?}") };
            let own = items(&tasks).iter().filter(|task| task["ServiceID"] == json["ID"]).cloned().collect();
            format!(
                "{namespace}/{name}: {ready} of {desired:?}, {:?}, {:?}",
                trouble.map(|trouble| trouble.kind),
                why_lacking(&own)
            )
        };
        let wanted = [
            "/job: 0 of None, None, None",
            r#"/nowhere: 0 of Some(1), None, Some((Unschedulable, "no suitable node (scheduling constraints not satisfied on 2 nodes)"))"#,
            "shop/web: 2 of Some(2), None, None",
            r#"shop/db: 0 of Some(1), Some(StuckRollout), Some((MissingImage, "absent:2"))"#,
            "/crash: 0 of Some(1), None, None",
        ];
        assert_eq!(Vec::from_iter(items(&services).iter().map(described)), wanted);
    }
}
