//! Replays the recordings in their variants, and prints how good the diagnoses are.

use std::process::ExitCode;

use anyhow::Result;
use rayon::prelude::*;

use crate::expectation::{self, Incident, Verdict};
use crate::replay::{self, Outcome};
use crate::variant::Variant;

/// One replay of one recording.
struct Run<'a> {
    incident: &'a Incident,
    variant: Variant,
    outcome: Outcome,
    verdict: Verdict,
}

impl Run<'_> {
    fn is_worse_than_expected(&self) -> bool {
        self.verdict > self.incident.expected.at_least
    }

    /// With other evidence, a worse diagnosis only lowers the score. A false alarm always fails.
    fn has_failed(&self) -> bool {
        self.is_worse_than_expected() && (!self.variant.changes_evidence() || self.incident.is_routine())
    }

    fn title(&self) -> String {
        format!("{}, {}: {}", self.incident.name, self.variant, self.verdict)
    }
}

/// Prints the results of the recordings whose names contain `name`, and the score of each variant.
pub(crate) fn print(name: &str) -> Result<ExitCode> {
    let incidents = expectation::all(name)?;
    let runs = run_all(&incidents, &Variant::ALL)?;
    println!("{:34} {:13} CRITICAL WARNINGS SECONDS  SUMMARY", "RECORDING", "VERDICT");
    runs.iter().filter(|run| run.variant == Variant::Original).for_each(print_row);
    println!();
    for run in runs.iter().filter(|run| run.is_worse_than_expected()) {
        println!("{}: {}", if run.has_failed() { "FAILED" } else { "worse" }, run.title());
    }
    println!("\n{:28} OUTAGES NOTICED SUBJECT RIGHT SECONDS STUCK WARNINGS   ROUTINE ALARMS WARNINGS", "VARIANT");
    Variant::ALL.into_iter().for_each(|variant| print_score(variant, &runs));

    let quiet = runs.iter().filter(|run| run.variant == Variant::FewRequests && !run.incident.is_routine());
    let visible = Vec::from_iter(quiet.filter(|run| run.outcome.failed_visits >= 3));
    let noticed = visible.iter().filter(|run| run.verdict <= Verdict::TooMany).count();
    println!(
        "\n{}, {} outages still have three failed visits, and {noticed} of them are noticed",
        Variant::FewRequests,
        visible.len()
    );
    let misses_too_many = name.is_empty() && 10 * noticed < 9 * visible.len();
    Ok(if misses_too_many || runs.iter().any(Run::has_failed) { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

/// Prints one line for each recording, for `scripts/ablate.mjs`.
pub(crate) fn print_verdicts() -> Result<()> {
    for run in run_all(&expectation::all("")?, &[Variant::Original])? {
        println!("{} {}", run.incident.name, run.verdict);
    }
    Ok(())
}

/// Prints how each diagnosis develops, as recorded and in the variants that are worse than expected.
pub(crate) fn print_stories(name: &str) -> Result<()> {
    for run in run_all(&expectation::all(name)?, &Variant::ALL)? {
        if run.variant == Variant::Original || run.is_worse_than_expected() {
            println!("{}\n{}", run.title(), run.outcome.story);
        }
    }
    Ok(())
}

fn run_all<'a>(incidents: &'a [Incident], variants: &[Variant]) -> Result<Vec<Run<'a>>> {
    let run_variants = |incident: &'a Incident| {
        let recording = incident.recording()?;
        let run = |&variant: &Variant| {
            let outcome = replay::run(&recording, variant);
            Run { incident, variant, verdict: incident.verdict(&outcome), outcome }
        };
        Ok(variants.iter().map(run).collect())
    };
    let runs: Vec<Vec<Run<'a>>> = incidents.par_iter().map(run_variants).collect::<Result<_>>()?;
    Ok(runs.into_iter().flatten().collect())
}

fn print_row(Run { incident, outcome, verdict, .. }: &Run<'_>) {
    println!(
        "{:34} {:13} {:8} {:8} {:>7}  {}",
        incident.name,
        verdict.to_string(),
        outcome.critical_in_hindsight,
        outcome.warnings_in_hindsight,
        outcome.critical_after_s.map(|seconds| seconds.to_string()).unwrap_or_default(),
        outcome.problems.first().map_or("", |problem| &problem.summary),
    );
}

fn print_score(variant: Variant, runs: &[Run<'_>]) {
    let (routine, outages): (Vec<_>, Vec<_>) =
        runs.iter().filter(|run| run.variant == variant).partition(|run| run.incident.is_routine());
    let at_least = |verdict| outages.iter().filter(|run| run.verdict <= verdict).count();
    let warnings = |runs: &[&Run<'_>]| runs.iter().map(|run| run.outcome.warnings_in_hindsight).sum::<usize>();
    let mut seconds: Vec<u64> = outages.iter().filter_map(|run| run.outcome.critical_after_s).collect();
    seconds.sort_unstable();
    println!(
        "{:28} {:7} {:7} {:7} {:5} {:>7} {:5} {:8}   {:7} {:6} {:8}",
        variant.to_string(),
        outages.len(),
        at_least(Verdict::TooMany),
        at_least(Verdict::Misleading),
        at_least(Verdict::Right),
        seconds.get(seconds.len() / 2).map(u64::to_string).unwrap_or_default(),
        outages.iter().filter(|run| run.outcome.is_stuck).count(),
        warnings(&outages),
        routine.len(),
        routine.iter().filter(|run| run.verdict == Verdict::FalseAlarm).count(),
        warnings(&routine),
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The variants take minutes, so only `make incidents` and `make test-all` replay them.
    #[test]
    fn all_recorded_outages_get_their_expected_diagnosis() {
        let incidents = expectation::all("").expect("valid expectations");
        let runs = run_all(&incidents, &[Variant::Original]).expect("readable recordings");
        let failures: Vec<String> = runs.iter().filter(|run| run.has_failed()).map(Run::title).collect();
        assert_eq!(failures, [""; 0], "`make incidents` says more");
        crate::sentences::check(runs.iter().flat_map(|run| run.outcome.problems.clone()));
    }
}
