//! The state of a pod, and what is wrong with it. Crash loops are left to the detector, which also finds them without an API server.

use serde_json::Value;
use topology::ClusterId;
use topology::model::fact::{ContainerExit, ObjectKind, PodStatus, TroubleKind};
use topology::model::workload::cron_job_of;

use super::convert::{CREATION_HOLD_S, Entry, Finding, SLOW_HOLD_S, START_HOLD_S, after, condition, entry, finding};
use crate::orchestrators::{items, number, text, time};

/// An evicted pod stays until somebody deletes it, but its problem ends after this many seconds.
const EVICTION_SHOWN_S: u64 = 900;

pub(super) fn pod(cluster: &ClusterId, json: &Value) -> Option<Entry> {
    let metadata = &json["metadata"];
    let uid = metadata["annotations"]["kubernetes.io/config.mirror"].as_str().or(metadata["uid"].as_str())?;
    let status = PodStatus {
        uid: uid.to_owned(),
        workload: workload(metadata).to_owned(),
        status: status(json),
        is_ready: condition(json, "Ready")["status"] == "True" && !is_deleted(json),
        has_ended: has_ended(json),
    };
    let runs = !is_deleted(json) && !has_ended(json) && held_up(json).next().is_none();
    let findings = what_is_wrong(json).into_iter().chain(not_ready(json).filter(|_| runs));
    entry(cluster, json, ObjectKind::Pod(Box::new(status)), findings)
}

/// The name of the controller of a pod. A `ReplicaSet` stands for its Deployment, and a scheduled Job for its `CronJob`.
fn workload(metadata: &Value) -> &str {
    let name = text(&metadata["name"]);
    let Some(owner) = items(&metadata["ownerReferences"]).iter().find(|owner| owner["controller"] == true) else {
        return name;
    };
    let owner_name = text(&owner["name"]);
    match text(&owner["kind"]) {
        "ReplicaSet" => {
            let labels = &metadata["labels"];
            let hash = labels["pod-template-hash"].as_str().or(labels["rollouts-pod-template-hash"].as_str());
            hash.and_then(|hash| owner_name.strip_suffix(hash)?.strip_suffix('-')).unwrap_or(owner_name)
        }
        "Job" => cron_job_of(owner_name).unwrap_or(owner_name),
        // A static pod.
        "Node" => name.strip_suffix(owner_name).and_then(|rest| rest.strip_suffix('-')).unwrap_or(name),
        _ => owner_name,
    }
}

/// The time that a pod has taken to become ready. `None` if it is not ready, or can have been ready before.
pub(super) fn start_seconds(json: &Value) -> Option<u64> {
    let ready = Some(condition(json, "Ready")).filter(|ready| ready["status"] == "True" && !has_restarts(json))?;
    Some(time(&json["status"]["startTime"])?.seconds_until(time(&ready["lastTransitionTime"])?))
        .filter(|seconds| *seconds < CREATION_HOLD_S)
}

fn has_restarts(json: &Value) -> bool {
    let mut all =
        ["initContainerStatuses", "containerStatuses"].into_iter().flat_map(|field| items(&json["status"][field]));
    all.any(|container| container["restartCount"].as_u64() > Some(0))
}

fn is_deleted(json: &Value) -> bool {
    !json["metadata"]["deletionTimestamp"].is_null()
}

fn has_ended(json: &Value) -> bool {
    matches!(text(&json["status"]["phase"]), "Succeeded" | "Failed")
}

/// The states of the containers that do not run and have not succeeded. An init container comes first, and has `true`.
fn held_up(json: &Value) -> impl Iterator<Item = (bool, &Value)> {
    let of = |field, is_init| items(&json["status"][field]).iter().map(move |container| (is_init, container));
    let all = of("initContainerStatuses", true).chain(of("containerStatuses", false));
    all.filter(|(_, container)| {
        container["state"]["running"].is_null() && container["state"]["terminated"]["exitCode"] != 0
    })
}

/// The column STATUS of `kubectl get pods`.
fn status(json: &Value) -> String {
    let of_container = held_up(json).find_map(|(is_init, container)| {
        let reason =
            container["state"]["waiting"]["reason"].as_str().or(container["state"]["terminated"]["reason"].as_str())?;
        Some(if is_init && reason != "PodInitializing" { format!("Init:{reason}") } else { reason.to_owned() })
    });
    match (text(&json["status"]["phase"]), json["status"]["reason"].as_str()) {
        ("Succeeded", _) => "Completed".to_owned(),
        _ if is_deleted(json) => "Terminating".to_owned(),
        (_, Some(reason)) => reason.to_owned(),
        (phase, None) => of_container.unwrap_or_else(|| phase.to_owned()),
    }
}

fn what_is_wrong(json: &Value) -> Option<Finding<'_>> {
    let status = &json["status"];
    let scheduled = condition(json, "PodScheduled");
    if is_deleted(json) {
        None
    } else if status["reason"] == "Evicted" {
        let changes = items(&status["conditions"])
            .iter()
            .map(|condition| &condition["lastTransitionTime"])
            .chain([&status["startTime"]]);
        let since = changes.filter_map(time).max()?;
        let detail = text(&status["message"]);
        Some(Finding {
            kind: TroubleKind::Evicted,
            detail,
            since,
            hold_s: 0,
            until: Some(after(since, EVICTION_SHOWN_S)),
        })
    } else if has_ended(json) {
        None
    } else if scheduled["reason"] == "Unschedulable" {
        // The sentences after the first one explain why no other pod is preempted.
        let found = finding(TroubleKind::Unschedulable, scheduled, SLOW_HOLD_S)?;
        Some(Finding { detail: found.detail.split(". ").next()?, ..found })
    } else if scheduled.is_null() && json["spec"]["nodeName"].is_null() {
        let since = time(&json["metadata"]["creationTimestamp"])?;
        Some(Finding {
            kind: TroubleKind::Unschedulable,
            detail: "no scheduler has looked at it",
            since,
            hold_s: SLOW_HOLD_S,
            until: None,
        })
    } else {
        initializing(json).or_else(|| not_starting(json)).or_else(|| restarting(json))
    }
}

/// A container has ended as it does after a signal, so a probe may have killed it. Without an event about this, it is shown only if it keeps
/// ending without an error, because the detector sees no crash then.
fn restarting(json: &Value) -> Option<Finding<'_>> {
    const SHORT_S: u64 = 60;
    /// The exit code of a Go program that gets a signal as process 1. A panic has it too, but usually comes before the first probe.
    const SIGNAL_IN_GO: i64 = 2;
    const PROBE_PERIOD_S: u64 = 10;
    const FOR_EVER: u64 = u64::MAX;
    items(&json["status"]["containerStatuses"]).iter().find_map(|container| {
        let run = &container["lastState"]["terminated"];
        let since = time(&run["finishedAt"]).filter(|_| run["reason"] != "OOMKilled")?;
        let run_s = time(&run["startedAt"])?.seconds_until(since);
        let is_loop = container["restartCount"].as_u64() >= Some(3) && run_s < SHORT_S;
        let hold_s = match run["exitCode"].as_i64()? {
            0 | ContainerExit::TERMINATED if is_loop => 0,
            0 | ContainerExit::TERMINATED | ContainerExit::KILLED => FOR_EVER,
            SIGNAL_IN_GO if run_s >= PROBE_PERIOD_S => FOR_EVER,
            _ => return None,
        };
        let until = time(&container["state"]["running"]["startedAt"]).map(|started| after(started, SHORT_S));
        Some(Finding {
            kind: TroubleKind::Restarting,
            detail: "its program keeps ending without an error",
            since,
            hold_s,
            until,
        })
    })
}

/// Sidecars are init containers too, so the last one that runs or fails holds up the pod.
fn initializing(json: &Value) -> Option<Finding<'_>> {
    if condition(json, "Initialized")["status"] != "False" {
        return None;
    }
    items(&json["status"]["initContainerStatuses"])
        .iter()
        .rev()
        .filter(|container| container["ready"] != true)
        .find_map(|container| {
            let last_run = &container["lastState"]["terminated"];
            let has_failed = last_run["reason"] == "Error";
            let since = time(if has_failed {
                &json["status"]["startTime"]
            } else {
                &container["state"]["running"]["startedAt"]
            })?;
            let hold_s = if has_failed { SLOW_HOLD_S } else { CREATION_HOLD_S };
            Some(Finding {
                kind: TroubleKind::Initializing,
                detail: text(&container["name"]),
                since,
                hold_s,
                until: None,
            })
        })
}

fn not_starting(json: &Value) -> Option<Finding<'_>> {
    let since = time(&condition(json, "Ready")["lastTransitionTime"])?;
    held_up(json).find_map(|(_, container)| {
        let waiting = &container["state"]["waiting"];
        let last_run = &container[if waiting.is_null() { "state" } else { "lastState" }]["terminated"];
        let (kind, detail, hold_s) = match text(&waiting["reason"]) {
            // Each layer of the runtime puts its own words before the error.
            _ if last_run["reason"] == "StartError" => (
                TroubleKind::NotStarting,
                text(&last_run["message"]).rsplit("container process: ").next()?,
                START_HOLD_S,
            ),
            "ErrImagePull" | "ImagePullBackOff" | "ErrImageNeverPull" | "InvalidImageName" | "ImageInspectError" => {
                (TroubleKind::MissingImage, text(&container["image"]), START_HOLD_S)
            }
            "CreateContainerConfigError" | "CreateContainerError" => {
                (TroubleKind::NotStarting, text(&waiting["message"]), START_HOLD_S)
            }
            "ContainerCreating" | "PodInitializing" if !has_restarts(json) => {
                (TroubleKind::Creating, "its volumes, its network or its image are not ready", CREATION_HOLD_S)
            }

            _ => return None,
        };
        Some(Finding { kind, detail, since, hold_s, until: None })
    })
}

/// A container that has not passed its startup probe, or is in the initial delay of its readiness probe, starts as planned.
fn not_ready(json: &Value) -> Option<Finding<'_>> {
    let found = finding(
        TroubleKind::NotReady,
        Some(condition(json, "Ready")).filter(|condition| condition["status"] == "False")?,
        SLOW_HOLD_S,
    )?;
    let mut since = found.since;
    // A sidecar is an init container that keeps running.
    let all =
        |part: &str, fields: [&'static str; 2]| fields.map(|field| items(&json[part][field])).into_iter().flatten();
    for container in
        all("status", ["containerStatuses", "initContainerStatuses"]).filter(|container| container["ready"] != true)
    {
        let started = time(&container["state"]["running"]["startedAt"]).filter(|_| container["started"] != false)?;
        let spec = all("spec", ["containers", "initContainers"]).find(|spec| spec["name"] == container["name"])?;
        let delay_s: u32 = number(&spec["readinessProbe"]["initialDelaySeconds"]).unwrap_or(0);
        since = since.max(after(started, delay_s.into()));
    }
    Some(Finding { since, ..found })
}
