//! The table of rules: the words and the weight of each kind of finding.

use crate::model::clock_offset::ADVICE;
use crate::model::fact::{
    Container, ContainerExit, Degradation, ExitCause, FailingEdge, Failure, Limit, SymptomKind, Trouble, TroubleKind,
    Worse,
};
use crate::model::units::{latency, whole_size};

/// How well a finding explains a problem. The best one gives the summary.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Weight {
    /// The host of the subject is lost.
    Lost,
    /// It has its own cause, so no failing dependency explains it.
    Cause,
    /// A failing dependency can cause it.
    CauseOrEffect,
    /// It shows that something is wrong, but not what.
    Sign,
    /// It may always have been there, such as the look-up of an optional server.
    Harmless,
}

/// The words and the weight of a finding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Rule {
    /// See [`Problem::kind`](super::Problem::kind).
    pub(super) kind: &'static str,
    pub(super) weight: Weight,
    /// Whether it is critical for a server in use, even if no connection fails.
    pub(super) harms_clients: bool,
    /// A sentence without its subject.
    pub(super) predicate: String,
}

/// The kinds of a server that has its sockets, but does not run.
pub(super) const FROZEN: &str = "frozen";
pub(super) const PAUSED: &str = "paused";

const HARMS: bool = true;
const MAY_HARM: bool = false;

pub(super) fn rule(kind: &'static str, weight: Weight, harms_clients: bool, predicate: impl Into<String>) -> Rule {
    Rule { kind, weight, harms_clients, predicate: predicate.into() }
}

/// The rule for a symptom as a finding about its own subject. `container` is that of the subject, if it still exists.
pub(super) fn of_symptom(symptom: &SymptomKind, container: Option<&Container>) -> Rule {
    use Weight::{Cause, CauseOrEffect, Harmless, Sign};
    match symptom {
        SymptomKind::Crashed(exit) => of_exit(*exit, container),
        SymptomKind::CrashLoop(exit) if exit.cause == ExitCause::OutOfMemory => {
            rule("crash-loop", Cause, HARMS, format!("is killed again and again: {}", out_of_memory(container)))
        }
        SymptomKind::CrashLoop(exit) => {
            rule("crash-loop", CauseOrEffect, HARMS, format!("crashes again and again: {exit}"))
        }
        SymptomKind::OomKills => {
            rule("oom-kills", Cause, HARMS, format!("loses processes again and again: {}", out_of_memory(container)))
        }
        SymptomKind::Degraded(degradation) => of_requests(degradation),
        SymptomKind::Frozen => rule(FROZEN, Cause, MAY_HARM, "is frozen by a signal such as SIGSTOP"),
        SymptomKind::Paused => rule(PAUSED, Cause, MAY_HARM, "is paused"),
        SymptomKind::Unhealthy => rule("unhealthy", Sign, MAY_HARM, "fails its health check"),
        SymptomKind::WrongClock => {
            rule("wrong-clock", Harmless, MAY_HARM, format!("has a clock that differs from the others: {ADVICE}"))
        }
        SymptomKind::LargePacketsLost => rule(
            "large-packets-lost",
            Harmless,
            MAY_HARM,
            "loses large packets on the way to another host: check the MTU",
        ),
        SymptomKind::Exhausted { limit, object, max } => of_limit(*limit, object, *max),
        SymptomKind::Failing(edge) if edge.lost.is_empty() => {
            rule("failing-destination", Harmless, MAY_HARM, of_client(edge))
        }
        SymptomKind::Failing(edge) => rule("wrong-destination", CauseOrEffect, MAY_HARM, of_client(edge)),
    }
}

/// The rule for what an orchestrator knows to be wrong.
pub(super) fn of_trouble(Trouble { kind, detail, .. }: &Trouble) -> Rule {
    use Weight::{Cause, Sign};
    let (kind, weight, predicate) = match kind {
        TroubleKind::MissingImage => ("missing-image", Cause, "cannot get its image"),
        TroubleKind::Unschedulable => ("unschedulable", Cause, "cannot be scheduled"),
        TroubleKind::NotStarting => ("not-starting", Cause, "cannot start"),
        TroubleKind::Evicted => ("evicted", Cause, "was evicted"),
        TroubleKind::NodeNotReady => ("node-not-ready", Cause, "is not ready as a node"),
        TroubleKind::NotReady => ("not-ready", Sign, "is not ready"),
        TroubleKind::StuckRollout => ("stuck-rollout", Sign, "is stuck in a rollout"),
    };
    rule(kind, weight, HARMS, format!("{predicate}: {}", detail.trim_end_matches('.')))
}

/// The rule for a Kubernetes Service at which clients fail.
pub(super) fn of_empty_service(service: &str) -> Rule {
    rule("no-endpoints", Weight::Sign, MAY_HARM, format!("is called, but the Service {service} has no endpoints"))
}

fn of_requests(Degradation { worse, is_severe, .. }: &Degradation) -> Rule {
    let (kind, predicate) = match *worse {
        Worse::Errors(percent, _) => ("failing", format!("fails {percent} % of requests")),
        Worse::Latency(now, usual) => {
            ("slow", format!("responds slowly: {} instead of {} (p95)", latency(now), latency(usual)))
        }
    };
    rule(kind, Weight::Sign, *is_severe, predicate)
}

/// The most important part of [`Symptom::change`](crate::model::fact::Symptom::change), as a sentence without its subject.
pub(super) fn main_change(change: &str) -> String {
    let mut parts = change.split("; ");
    let first = parts.next().unwrap_or_default();
    match (first.strip_prefix("replaced: image ").and_then(|it| it.split_once(" → ")), parts.next()) {
        (Some((old, new)), _) => format!("changed from {old} to {new}"),
        (None, Some(second)) if first.starts_with("replaced: same image") => format!("was replaced: {second}"),
        (None, _) => format!("was {first}"),
    }
}

fn of_limit(limit: Limit, object: &str, max: u64) -> Rule {
    use Weight::{Cause, CauseOrEffect};
    let (size, cores) = (whole_size(max), max as f64 / 1000.0);
    let (kind, weight, predicate) = match limit {
        Limit::Cpu => ("throttled", Cause, format!("is throttled by its CPU limit of {cores} cores")),
        Limit::Space => ("disk-full", Cause, format!("has a full file system: {object} ({size})")),
        Limit::Inodes => ("inodes-full", Cause, format!("has no free inodes in {object} ({max})")),
        Limit::Conntrack => ("conntrack-full", Cause, format!("has a full conntrack table ({max} entries)")),
        Limit::Memory => ("memory-full", CauseOrEffect, format!("is at its memory limit of {size}")),
        Limit::Pids => ("pids-full", CauseOrEffect, format!("is at its limit of {max} processes and threads")),
        Limit::OpenFiles => ("files-full", CauseOrEffect, format!("is at its limit of {max} open files ({object})")),
        Limit::AcceptQueue => ("queue-full", CauseOrEffect, format!("has a full accept queue on port {object}")),
    };
    rule(kind, weight, HARMS, predicate)
}

/// The rule for a container that does not run.
pub(super) fn of_exit(exit: ContainerExit, container: Option<&Container>) -> Rule {
    use Weight::{Cause, CauseOrEffect};
    match exit.cause {
        ExitCause::OutOfMemory => {
            rule("out-of-memory", Cause, MAY_HARM, format!("was killed: {}", out_of_memory(container)))
        }
        ExitCause::Requested => {
            rule("stopped", Cause, MAY_HARM, format!("was stopped on request (exit code {})", exit.code))
        }
        ExitCause::Killed => {
            rule("stopped", Cause, MAY_HARM, format!("was killed on request (exit code {})", exit.code))
        }
        ExitCause::Unknown if exit.is_failure() => {
            rule("crashed", CauseOrEffect, MAY_HARM, format!("has crashed: {exit}"))
        }
        ExitCause::Unknown => rule("stopped", CauseOrEffect, MAY_HARM, format!("has stopped: {exit}")),
    }
}

fn out_of_memory(container: Option<&Container>) -> String {
    let limit = container.and_then(|container| container.limits.as_ref()?.memory_bytes);
    limit.map_or_else(|| "out of memory".to_owned(), |bytes| format!("out of memory (limit {})", whole_size(bytes)))
}

/// The subject if the look-ups of several servers fail.
pub(super) const DNS: &str = "DNS";

pub(super) fn of_dns() -> Rule {
    rule("dns-failed", Weight::Cause, HARMS, "does not work: the look-ups of several names fail")
}

/// The rule for a failing edge as a finding about its server. `has_started`: the server has started during the failures.
pub(super) fn of_server(FailingEdge { failure, destination, .. }: &FailingEdge, has_started: bool) -> Rule {
    let (kind, predicate) = match failure {
        _ if has_started => ("starting", "has started again, but its clients have not reached it yet".to_owned()),
        Failure::Refused => ("refused", format!("refuses connections at {destination}")),
        Failure::TimedOut => ("timed-out", format!("does not respond at {destination}: connections time out")),
        Failure::Unreachable => ("unreachable", format!("is unreachable at {destination}")),
        Failure::NoSuchName => ("lookup-failed", format!("cannot be found: the name {destination} does not exist")),
        Failure::LookupError | Failure::LookupTimedOut => {
            ("lookup-failed", format!("cannot be found: look-ups of {destination} fail"))
        }
    };
    rule(kind, Weight::Sign, MAY_HARM, predicate)
}

/// The failure as the client of the edge sees it, without the subject of the sentence.
pub(super) fn of_client(FailingEdge { failure, destination, server, .. }: &FailingEdge) -> String {
    let is_named = !destination.contains(&server.name);
    let to = if is_named { format!("{} at {destination}", server.name) } else { destination.clone() };
    match failure {
        Failure::Refused => format!("cannot connect to {to}: refused"),
        Failure::TimedOut => format!("cannot connect to {to}: timed out"),
        Failure::Unreachable => format!("cannot connect to {to}: unreachable"),
        Failure::NoSuchName => format!("cannot look up {destination}: no such name"),
        Failure::LookupError => format!("cannot look up {destination}: the DNS server reports an error"),
        Failure::LookupTimedOut => format!("cannot look up {destination}: the DNS server does not respond"),
    }
}
