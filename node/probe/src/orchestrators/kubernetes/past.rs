//! Remembers what the current state of an object does not show: how long pods usually take to start, and whether a Service used to work.

use std::collections::{BTreeMap, BTreeSet};

use topology::Timestamp;
use topology::model::fact::{Object, ObjectKind, TroubleKind};

use super::convert::{Entry, after};
use crate::orchestrators::{OBJECTS_MAX, trouble};

/// A start is overdue after twice its usual time and this many seconds.
const START_MARGIN_S: u64 = 60;

/// A Service and its pods are changed within this many seconds of each other.
const MISMATCH_HOLD_S: u64 = 20;

/// Maximum number of deleted Services that are remembered.
const ABSENT_MAX: usize = 1024;

/// The namespace and the name of an object.
pub(super) type Name = (String, String);

/// For each workload, the seconds that its last pod on this node has taken to become ready.
#[derive(Debug, Default)]
pub(super) struct StartTimes(BTreeMap<Name, u64>);

impl StartTimes {
    /// Learns from a pod that has become ready, or gives the usual time to one that has not.
    pub(super) fn apply(&mut self, entry: &mut Entry, start_s: Option<u64>) {
        let Entry::Object(Object { namespace, kind: ObjectKind::Pod(pod), .. }, troubles) = entry else { return };
        let name = (namespace.clone(), pod.workload.clone());
        if let Some(seconds) = start_s {
            if self.0.len() >= OBJECTS_MAX {
                self.0.clear();
            }
            self.0.insert(name, seconds);
        } else if let Some(usual_s) = self.0.get(&name) {
            let of_start = troubles
                .iter_mut()
                .filter(|it| matches!(it.trouble.kind, TroubleKind::Initializing | TroubleKind::NotReady));
            of_start.for_each(|timed| timed.hold_s = 2 * usual_s + START_MARGIN_S);
        }
    }
}

/// The Services that have worked, each with its workload and the time since which it does not lead there.
#[derive(Debug, Default)]
pub(super) struct Backends(BTreeMap<Name, (String, Option<Timestamp>)>);

impl Backends {
    /// Gives a trouble to each Service that has lost a workload with ready pods. Returns the time at which the next one is due.
    pub(super) fn apply(&mut self, objects: &mut [Object], now: Timestamp) -> Option<Timestamp> {
        let ready = workloads(objects, |ready| ready > 0);
        let mut before = std::mem::take(&mut self.0);
        for object in objects {
            let ObjectKind::Service(spec) = &mut object.kind else { continue };
            let name = (object.namespace.clone(), object.name.clone());
            let old = before.remove(&name);
            let Some(reason) = spec.mismatch() else {
                self.0.extend(spec.workload().map(|workload| (name, (workload.to_owned(), None))));
                continue;
            };
            let Some((workload, since)) = old else { continue };
            let since = ready.contains(&(name.0.clone(), workload.clone())).then(|| since.unwrap_or(now));
            if let Some(since) = since.filter(|since| since.seconds_until(now) >= MISMATCH_HOLD_S) {
                object.trouble = Some(trouble(TroubleKind::NoEndpoints, &reason, since));
            }
            spec.former_workload = Some(workload.clone());
            self.0.insert(name, (workload, since));
        }
        // A Service can be deleted, and created again with a mistake.
        self.0.extend(before.into_iter().take(ABSENT_MAX).map(|(name, (workload, _))| (name, (workload, None))));
        self.0.values().filter_map(|(_, since)| Some(after((*since)?, MISMATCH_HOLD_S))).filter(|due| *due > now).min()
    }
}

/// The workloads with a certain number of ready replicas.
pub(super) fn workloads(objects: &[Object], has_ready: fn(u32) -> bool) -> BTreeSet<Name> {
    let wanted = objects.iter().filter(|object| object.readiness().is_some_and(|(ready, _)| has_ready(ready)));
    wanted.map(|object| (object.namespace.clone(), object.name.clone())).collect()
}
