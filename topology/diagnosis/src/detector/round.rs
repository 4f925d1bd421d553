//! The input of one round of the detector, and the results of its parts.

use std::collections::BTreeMap;
use std::time::Duration;

use topology::cluster::HostEntry;
use topology::model::fact::{Container, Limit, Stall, SymptomEndpoint, SymptomKind, WorkloadReport};
use topology::{Cluster, Moment, Timestamp, Timing};

/// Time between two rounds.
pub(super) const INTERVAL: Duration = Duration::from_secs(2);

/// Probes repeat a signal within this time, unless they are delayed.
pub(super) const REPEATED_WITHIN: Duration = Duration::from_secs(12);

/// A client uses a server regularly once it has done so over this time.
pub(super) const REGULAR: Duration = Duration::from_secs(20);

/// A use or a crash of a workload matters for a symptom that begins within this time.
pub(super) const RECENT: Duration = Duration::from_mins(15);

/// The baseline of an idle workload is kept for this time, which covers a long weekend.
pub(super) const PAST_KEPT: Duration = Duration::from_hours(4 * 24);

/// A container that has run for this time has worked. This ends a crash loop.
pub(super) const STABLE: Duration = Duration::from_secs(60);

/// The shared input of one round of the detector.
#[derive(Clone, Copy)]
pub(super) struct Round<'a> {
    pub(super) now: Moment,
    pub(super) cluster: &'a Cluster,
    /// The host of the detector.
    pub(super) host: &'a HostEntry,
    /// Changes with the facts and the edges of the host, and when one of its flows opens or closes.
    pub(super) version: u64,
    pub(super) timing: &'a Timing,
}

impl<'a> Round<'a> {
    /// The container of an endpoint, if it runs.
    pub(super) fn running(self, endpoint: &SymptomEndpoint) -> Option<(&'a HostEntry, &'a Container)> {
        let host = self.cluster.host(endpoint.host.as_ref()?)?;
        let container = host.graph.containers.get(endpoint.container.as_ref()?)?;
        container.state.has_processes().then_some((host, container))
    }

    pub(super) fn runs(self, endpoint: &SymptomEndpoint) -> bool {
        self.running(endpoint).is_some_and(|(_, container)| container.state.is_running())
    }

    /// Whether a container of this host has been running for some time.
    pub(super) fn has_run_for(self, container: &Container, time: Duration) -> bool {
        has_run_for(container, self.now.at, time)
    }

    /// Whether an endpoint has neither stopped nor started since an uptime. True for one without a container.
    pub(super) fn has_run_since(self, endpoint: &SymptomEndpoint, uptime: Duration) -> bool {
        let seconds = (self.now.uptime - uptime).as_secs();
        endpoint.container.is_none()
            || self.running(endpoint).is_some_and(|(host, container)| {
                container.started_at.is_none_or(|at| host.clock.ours(at).seconds_until(self.now.at) >= seconds)
            })
    }
}

pub(super) fn has_run_for(container: &Container, now: Timestamp, time: Duration) -> bool {
    container.state.is_running() && container.started_at.is_none_or(|at| at.seconds_until(now) >= time.as_secs())
}

/// How sure the detector is that a signal is bad.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// It can explain a problem, but opens none.
    Pending,
    /// See `Symptom::serial` and `Symptom::is_early`.
    Symptom { serial: u32, is_early: bool },
}

/// A signal that is bad.
#[derive(Debug)]
pub(super) struct BadSignal {
    pub(super) subject: SymptomEndpoint,
    pub(super) kind: SymptomKind,
    pub(super) since: Moment,
    pub(super) last_bad: LastBad,
    pub(super) stage: Stage,
    /// See `Symptom::is_outage`.
    pub(super) is_outage: bool,
}

/// The last bad observation of a signal.
#[derive(Clone, Copy, Debug)]
pub(super) struct LastBad {
    /// Its uptime.
    pub(super) at: Duration,
    /// Whether a good observation has followed.
    pub(super) has_improved: bool,
}

/// Gives serial numbers.
#[derive(Debug, Default)]
pub(super) struct Serials(u32);

impl Serials {
    pub(super) fn next(&mut self) -> u32 {
        self.0 = self.0.wrapping_add(1);
        self.0
    }
}

/// The reports of one round, by the names of their workloads.
#[derive(Default)]
pub(super) struct Reports(pub(super) BTreeMap<String, WorkloadReport>);

impl Reports {
    pub(super) fn of(&mut self, subject: &SymptomEndpoint) -> &mut WorkloadReport {
        self.0.entry(subject.name.clone()).or_insert_with(|| WorkloadReport::new(subject.clone()))
    }
}

/// Tells the conditions of one subject apart.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Topic {
    Limit(Limit, String),
    /// The growth of a file system.
    Filling(String),
    Frozen,
    Starved,
    LockWait,
    /// The connections to the host or workload with this name: their stall, or else their loss.
    Path(String, Option<Stall>),
    /// A state of one replica, or of the host.
    State(&'static str),
    /// The same for a whole workload, because Kubernetes and Swarm create a new container for each restart.
    WorkloadState(&'static str),
    /// The anomalous traffic to this server and port.
    Route(String, u16),
    /// The errors in a log since this time.
    Log(Timestamp),
}

impl Topic {
    /// Whether a probe measures it at intervals. The others are observed in each round.
    pub(super) fn is_sampled(&self) -> bool {
        matches!(
            self,
            Self::Limit(..) | Self::Filling(_) | Self::Frozen | Self::Starved | Self::LockWait | Self::Path(..)
        )
    }

    /// The time for which it must be bad.
    pub(super) fn hold(&self, timing: &Timing) -> Duration {
        match self {
            Self::Limit(..) => timing.signal_hold,
            Self::Route(..) | Self::Log(_) => Duration::ZERO,
            _ => timing.state_hold,
        }
    }
}

/// A signal that is bad in this round.
#[derive(Debug)]
pub(super) struct Observation {
    pub(super) subject: SymptomEndpoint,
    pub(super) topic: Topic,
    pub(super) kind: SymptomKind,
    /// Counts only if the condition is new. Its uptime begins the hold, and its time of day can be earlier.
    pub(super) since: Moment,
    /// Whether it is critical by itself, once it has lasted for [`Timing::signal_hold`](topology::Timing::signal_hold).
    pub(super) is_outage: bool,
}

impl Observation {
    pub(super) fn new(subject: SymptomEndpoint, topic: Topic, kind: SymptomKind, since: Moment) -> Self {
        Self { subject, topic, kind, since, is_outage: false }
    }

    pub(super) fn key(&self) -> (SymptomEndpoint, Topic) {
        let container = self.subject.container.clone().filter(|_| !matches!(self.topic, Topic::WorkloadState(_)));
        (SymptomEndpoint { container, ..self.subject.clone() }, self.topic.clone())
    }
}
