//! Gives a recording less or more traffic. Only the signals change, so its edges and logs stay as they were.

use std::collections::BTreeMap;

use diagnosis::Detector;
use diagnosis::recording::Round;
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};
use topology::model::metrics::{RequestCounts, RequestDetails};
use topology::model::signal::Signal;
use topology::{Timestamp, Timing};

use crate::recording::{Recording, Times};

const FACTOR: u32 = 10;

/// The probability that a round loses its signals.
const LOSS: f64 = 0.2;

/// A visit has also failed if a response takes this many microseconds.
const SLOW_MICROS: u64 = 500_000;

/// Keeps the requests and connections of one round in ten, at the same times on all hosts. So they come in bursts that pass through the
/// whole application, as those of a single visitor do.
pub(crate) fn thin_out(round: &mut Round) {
    let number = round.at.0 / Detector::INTERVAL.as_millis() as u64;
    let factor = u64::from(FACTOR);
    let is_visit = ChaCha8Rng::seed_from_u64(number / factor).random_range(0..factor) == number % factor;
    round.signals.retain_mut(|signal| match signal {
        Signal::Requests { counts, .. } => {
            // A request goes on waiting between the visits.
            let waiting = (counts.details.waiting + FACTOR / 2) / FACTOR;
            let waited_micros = if waiting > 0 { counts.details.waited_micros } else { 0 };
            if !is_visit {
                *counts = RequestCounts::default();
            }
            counts.details = RequestDetails { waiting, waited_micros, ..counts.details.clone() };
            counts.attempts() > 0
        }
        Signal::Attempts { .. } | Signal::Refused { .. } => is_visit,
        _ => true,
    });
}

/// Turns each request and each attempt to connect into ten.
pub(crate) fn multiply(round: &mut Round) {
    for signal in &mut round.signals {
        match signal {
            Signal::Requests { counts, .. } => {
                let recorded = counts.clone();
                (1..FACTOR).for_each(|_| counts.add(&recorded));
            }
            Signal::Attempts { count, .. } => *count *= u64::from(FACTOR),
            _ => {}
        }
    }
}

/// Removes all signals of some rounds, without notice.
pub(crate) fn lose_samples(round: &mut Round) {
    if ChaCha8Rng::seed_from_u64(round.at.0).random_bool(LOSS) {
        round.signals.clear();
    }
}

/// The highest number of failed visits during the outage, on any port that had none before. This does not use the detector.
pub(crate) fn failed_visits(recording: &Recording) -> usize {
    let Times { broken, mended, .. } = recording.times;
    let mut visits = BTreeMap::<_, Vec<Timestamp>>::new();
    for round in recording.peers.iter().flatten().filter(|round| round.at < mended) {
        for signal in &round.signals {
            let place = match signal {
                Signal::Requests { port, counts, .. }
                    if counts.failures() + counts.latency.count_from(SLOW_MICROS) > 0 =>
                {
                    port.to_string()
                }
                Signal::Attempts { destination, failure: Some(_), .. } => format!("{destination:?}"),
                Signal::Refused { server, .. } => server.to_string(),
                _ => continue,
            };
            let times = visits.entry((&round.peer, place)).or_default();
            if times.last().is_none_or(|last| last.seconds_until(round.at) >= Timing::REAL.burst.as_secs()) {
                times.push(round.at);
            }
        }
    }
    visits.values().filter(|times| times[0] >= broken).map(Vec::len).max().unwrap_or_default()
}
