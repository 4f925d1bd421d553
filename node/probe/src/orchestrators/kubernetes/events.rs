//! Keeps the newest Warning events of each workload, and publishes them at a limited rate.
//!
//! A message can contain the response to a probe, the output of a command or a rejected value, and all peers get the facts. So only the
//! known phrases of Kubernetes are kept.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;
use topology::model::fact::{Object, ObjectKind, WarningEvent};
use topology::model::workload::{cron_job_of, workload_of_pod};
use topology::{ClusterId, Timestamp};

use crate::container_texts::cut;
use crate::orchestrators::{text, time};

/// Maximum number of workloads with events. Then the one with the oldest events makes room.
const WORKLOADS_MAX: usize = 2048;

/// Maximum number of events of a workload, and the maximum length of their texts in bytes.
const EVENTS_MAX: usize = 4;
const NAME_BYTES_MAX: usize = 80;
const MESSAGE_BYTES_MAX: usize = 200;

/// The events of this many workloads are published in each round. They usually take a fifth of the watcher's budget.
const PER_ROUND: usize = 2;

/// An event is kept for this many seconds, as in the API server.
const KEPT_S: u64 = 3600;

/// A repetition is published when it doubles the duration of its event, within these limits in seconds.
const REPETITION_S: (u64, u64) = (10, 120);

/// The parts of messages that are published. `NAME` stands for the name of an object.
const PHRASES: &[&str] = &[
    r"^(Liveness|Readiness|Startup) probe (failed|errored)",
    r"HTTP probe failed with statuscode: [0-9]{3}",
    r"connection refused|connection reset|no route to host|deadline exceeded|i/o timeout|timed out|permission denied|no space left",
    r"executable file not found|no such file or directory|no such host|pull access denied|Unauthorized|toomanyrequests",
    r#"(configmap|secret|persistentvolumeclaim|service|serviceaccount|storageclass\.storage\.k8s\.io|RuntimeClass) "NAME" not found"#,
    r"references non-existent (config|secret) key: NAME|couldn't find key NAME in (ConfigMap|Secret) NAME",
    r#"^(MountVolume\.[A-Za-z]+ failed|AttachVolume\.Attach failed|Multi-Attach error) for volume "NAME""#,
    r"^Unable to attach or mount volumes|hostPath type check failed|access denied by server|no persistent volumes available",
    r"^0/[0-9]+ nodes are available|Insufficient NAME|didn't (match|have|satisfy) [A-Za-z' /-]+|untolerated taint|unbound immediate NAME",
    r"(exceeded|failed) quota: NAME|must specify NAME|(maximum|minimum) NAME usage per NAME|no PriorityClass with name NAME",
    r#"admission webhook "NAME" denied the request|failed calling webhook "NAME"|violates PodSecurity "NAME:NAME""#,
    r#"^Failed to create pod sandbox|failed to setup network|plugin type="NAME"|no IP addresses available|failed to assign an IP address"#,
    r"^Back-off restarting failed container NAME|^Failed to pull image|ErrImage[A-Za-z]+|ImagePullBackOff|(PostStart|PreStop)Hook failed",
    r"^The node was low on resource: [a-z-]+|^Node is not ready|^network is not ready|^Job has reached the specified backoff limit",
];

#[derive(Debug, Default)]
struct OfWorkload {
    /// The newest is first.
    known: Vec<WarningEvent>,
    published: Vec<WarningEvent>,
}

/// By the namespace and the name of the workload.
#[derive(Debug, Default)]
pub(super) struct Events(BTreeMap<(String, String), OfWorkload>);

impl Events {
    /// `None` if the event is incomplete, or is about no workload.
    pub(super) fn put(&mut self, json: &Value) -> Option<()> {
        let about = &json["involvedObject"];
        let name = about["name"].as_str()?;
        let since = time(&json["firstTimestamp"]).or(time(&json["eventTime"]))?;
        let event = WarningEvent {
            object: cut(name, NAME_BYTES_MAX).to_owned(),
            reason: cut(text(&json["reason"]), NAME_BYTES_MAX).to_owned(),
            message: known_phrases(text(&json["message"])),
            since,
            until: time(&json["series"]["lastObservedTime"]).or(time(&json["lastTimestamp"])).unwrap_or(since),
        };
        let workload = match text(&about["kind"]) {
            "Pod" => workload_of_pod(name),
            "ReplicaSet" => name.rsplit_once('-').map_or(name, |(deployment, _)| deployment),
            "PersistentVolumeClaim" => "",
            "Job" => cron_job_of(name).unwrap_or(name),
            "CronJob" | "DaemonSet" | "Deployment" | "HorizontalPodAutoscaler" | "Service" | "StatefulSet" => name,
            _ => return None,
        };
        let key = (cut(text(&about["namespace"]), NAME_BYTES_MAX).to_owned(), cut(workload, NAME_BYTES_MAX).to_owned());
        if self.is_full() && !self.0.contains_key(&key) {
            let oldest = self.0.iter().min_by_key(|(_, events)| events.newest())?.0.clone();
            self.0.remove(&oldest);
        }
        let known = &mut self.0.entry(key).or_default().known;
        match known.iter_mut().find(|old| is_alike(old, &event)) {
            Some(old) if old.until > event.until => {}
            Some(old) => *old = event,
            None => known.push(event),
        }
        known.sort_by_key(|event| Reverse(event.until));
        known.truncate(EVENTS_MAX);
        Some(())
    }

    /// Chooses the events of one round, first those of workloads that are down. Returns whether [`Self::objects`] has changed.
    pub(super) fn publish(&mut self, now: Timestamp, is_down: impl Fn(&(String, String)) -> bool) -> bool {
        let count = self.0.len();
        self.0.retain(|_, events| {
            events.known.retain(|event| event.until.seconds_until(now) < KEPT_S);
            !events.known.is_empty()
        });
        let has_expired = self.0.len() < count;
        let mut due = Vec::from_iter(self.0.iter_mut().filter(|(_, events)| events.is_due()));
        due.sort_by_cached_key(|(key, events)| (!is_down(key), events.published.first().map(|event| event.until)));
        due.iter_mut().take(PER_ROUND).for_each(|(_, events)| events.published.clone_from(&events.known));
        has_expired || !due.is_empty()
    }

    pub(super) fn objects(&self, cluster: &ClusterId) -> impl Iterator<Item = Object> {
        let published = self.0.iter().filter(|(_, events)| !events.published.is_empty());
        published.map(|((namespace, name), events)| {
            Object::new(cluster, namespace, name, ObjectKind::Events(events.published.clone()))
        })
    }

    pub(super) fn is_full(&self) -> bool {
        self.0.len() >= WORKLOADS_MAX
    }
}

impl OfWorkload {
    fn newest(&self) -> Option<Timestamp> {
        self.known.first().map(|event| event.until)
    }

    fn is_due(&self) -> bool {
        let is_repeated_by = |old: &WarningEvent, new: &WarningEvent| {
            let pause_s = old.since.seconds_until(old.until).clamp(REPETITION_S.0, REPETITION_S.1);
            is_alike(old, new) && new.since <= old.until && old.until.seconds_until(new.until) < pause_s
        };
        !self.known.iter().all(|new| self.published.iter().any(|old| is_repeated_by(old, new)))
    }
}

/// The three probes of a container have the same reason, but another first word.
fn is_alike(one: &WarningEvent, other: &WarningEvent) -> bool {
    one.reason == other.reason && one.message.split(' ').next() == other.message.split(' ').next()
}

pub(super) fn known_phrases(message: &str) -> String {
    static PATTERN: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(&PHRASES.join("|").replace("NAME", "[A-Za-z0-9_./-]+")).expect("a valid pattern"));
    let mut phrases = Vec::from_iter(PATTERN.find_iter(message).map(|phrase| phrase.as_str()));
    phrases.dedup();
    cut(&phrases.join(": "), MESSAGE_BYTES_MAX).to_owned()
}
