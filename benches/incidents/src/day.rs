//! Extends a recorded outage to a whole day. Nobody repairs it, its visitors give up, and all peers restart once, with a minute of
//! downtime.

use std::process::ExitCode;

use anyhow::Result;
use diagnosis::Detector;
use diagnosis::recording::Round;
use rayon::prelude::*;
use topology::Timestamp;
use topology::model::signal::Signal;

use crate::expectation::{self, Incident};
use crate::recording::{Recording, Times};
use crate::replay;

const DAY_MS: u64 = 86_400_000;

/// The peers restart this long after the end of the recorded outage.
const RESTART_AFTER_MS: u64 = DAY_MS / 4;

/// The rounds have their real interval for this time after the last visitor and after the restart. The others are a minute apart.
const CLOSE_LOOK_MS: u64 = 12 * 60_000;
const LONG_ROUND_MS: u64 = 60_000;

/// The probes repeat each signal about a state within this time.
const SAMPLED_WITHIN_S: u64 = 12;

/// The recordings of `make incidents`. Each is another kind of outage.
const SELECTED: [&str; 12] = [
    "infra/broker-down",
    "infra/worker-dies",
    "kube/entrance-target-port",
    "kube/image-missing",
    "mail/certificate",
    "night/db-killed",
    "shop/frozen",
    "shop/host-lost",
    "web/api-hangs-in-waves",
    "web/binds-localhost",
    "web/disk-full",
    "wiki/dns-record-lost",
];

/// Prints whether the recordings whose names contain `name` stay one critical problem. Without a name, they are the selected ones.
pub(crate) fn print(name: Option<&str>) -> Result<ExitCode> {
    let mut incidents = expectation::all(name.unwrap_or_default())?;
    incidents.retain(|incident| name.is_some() || SELECTED.contains(&incident.name.as_str()));
    let results: Vec<_> = incidents.par_iter().map(stays_one_problem).collect::<Result<_>>()?;
    for (incident, result) in incidents.iter().zip(&results) {
        match result {
            Some(Ok(())) => println!("{:34} stays one critical problem for a day", incident.name),
            Some(Err(story)) => println!("{:34} FAILED\n{story}", incident.name),
            None => println!("{:34} is not one critical problem before its repair", incident.name),
        }
    }
    let passed = results.iter().flatten().filter(|result| result.is_ok()).count();
    let wanted = if name.is_some() { results.iter().flatten().count() } else { SELECTED.len() };
    println!("{passed} of {wanted} stay one critical problem for a day");
    Ok(if passed == wanted { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// The error has the story of the replay. `None` if the recording does not end with one critical problem.
fn stays_one_problem(incident: &Incident) -> Result<Option<Result<(), String>>> {
    let recording = incident.recording()?;
    let end = recording.times.mended;
    let outcome = replay::run_with_restart(&lengthened(&recording), Timestamp(end.0 + RESTART_AFTER_MS));
    let last_recorded = outcome.critical_references.iter().rposition(|(at, _)| *at < end);
    let Some([(_, first), later @ ..]) = last_recorded.map(|position| &outcome.critical_references[position..]) else {
        return Ok(None);
    };
    Ok((first.len() == 1).then_some(if later.is_empty() { Ok(()) } else { Err(outcome.story) }))
}

/// The facts stay as they were just before the repair, and so do the signals that need no traffic. So a crash loop ends if its container
/// happened to run then.
fn lengthened(recording: &Recording) -> Recording {
    let mended = recording.times.mended;
    let lengthen = |rounds: &Vec<Round>| {
        let mut rounds = Vec::from_iter(rounds.iter().filter(|round| round.at < mended).cloned());
        let Some(last) = rounds.last().cloned() else { return rounds };
        let recent = rounds.iter().filter(|round| round.at.seconds_until(last.at) < SAMPLED_WITHIN_S);
        let signals = Vec::from_iter(recent.flat_map(|round| &round.signals).filter(|it| is_state(it)).cloned());
        let times = std::iter::successors(Some(last.at.0), |at| {
            let age = at.saturating_sub(mended.0);
            let is_close = age < CLOSE_LOOK_MS || (RESTART_AFTER_MS..RESTART_AFTER_MS + CLOSE_LOOK_MS).contains(&age);
            (age < DAY_MS).then(|| at + if is_close { Detector::INTERVAL.as_millis() as u64 } else { LONG_ROUND_MS })
        });
        rounds.extend(times.skip(1).map(|at| Round {
            peer: last.peer.clone(),
            at: Timestamp(at),
            is_first: false,
            hosts: [].into(),
            signals: signals.clone(),
            logs: Vec::new(),
        }));
        rounds
    };
    Recording {
        times: Times { mended: Timestamp(u64::MAX), ..recording.times },
        peers: recording.peers.iter().map(lengthen).collect(),
    }
}

fn is_state(signal: &Signal) -> bool {
    matches!(
        signal,
        Signal::Usage { .. } | Signal::Frozen(_) | Signal::Certificate { .. } | Signal::ShortConnections(_)
    )
}
