//! Replays the recordings in their variants, and prints how good the diagnoses are.

use std::collections::BTreeSet;
use std::process::ExitCode;

use anyhow::Result;
use rayon::prelude::*;

use crate::expectation::{self, Incident, Verdict};
use crate::marks::Marks;
use crate::replay::{self, Outcome};
use crate::variant::Variant;

/// One replay of one recording.
struct Run<'a> {
    incident: &'a Incident,
    variant: Variant,
    outcome: Outcome,
    marks: Marks,
    has_all_logs: bool,
}

impl Run<'_> {
    fn is_worse_than_expected(&self) -> bool {
        self.marks.verdict > self.incident.expected.at_least
    }

    /// With other evidence, a worse diagnosis only lowers the score. A false alarm always fails.
    fn has_failed(&self) -> bool {
        self.is_worse_than_expected() && (!self.variant.changes_evidence() || self.incident.is_routine())
    }

    fn title(&self) -> String {
        format!("{}, {}: {}", self.incident.name, self.variant, self.marks.verdict)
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
    for run in runs.iter().filter(|run| run.variant == Variant::Original) {
        run.marks.false_statements.iter().for_each(|statement| println!("{} {statement}", run.incident.name));
    }

    print_heading("LAB, AS RECORDED");
    let originals = runs.iter().filter(|run| run.variant == Variant::Original);
    for lab in BTreeSet::from_iter(incidents.iter().map(Incident::lab)) {
        print_score(lab, originals.clone().filter(|run| run.incident.lab() == lab));
    }
    print_heading("ALL RECORDINGS");
    for variant in Variant::ALL {
        print_score(&variant.to_string(), runs.iter().filter(|run| run.variant == variant));
    }
    print_heading("THOSE WITH ALL LOGS");
    for variant in [Variant::Original, Variant::Deployment, Variant::SharedEdit, Variant::NoisyLogs] {
        print_score(&variant.to_string(), runs.iter().filter(|run| run.variant == variant && run.has_all_logs));
    }

    let quiet = runs.iter().filter(|run| run.variant == Variant::FewRequests && !run.incident.is_routine());
    let visible = Vec::from_iter(quiet.filter(|run| run.outcome.failed_visits >= 3));
    let noticed = visible.iter().filter(|run| run.marks.is_noticed).count();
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
        println!("{} {}", run.incident.name, run.marks.verdict);
    }
    Ok(())
}

/// Prints how each diagnosis develops, as recorded and in the variants that are worse than expected.
pub(crate) fn print_stories(name: &str) -> Result<()> {
    for run in run_all(&expectation::all(name)?, &Variant::ALL)? {
        if run.variant == Variant::Original || run.is_worse_than_expected() {
            println!("{}\n{}", run.title(), run.outcome.story);
            run.marks.false_statements.iter().for_each(|statement| println!("  It {statement}"));
        }
    }
    Ok(())
}

fn run_all<'a>(incidents: &'a [Incident], variants: &[Variant]) -> Result<Vec<Run<'a>>> {
    let run_variants = |incident: &'a Incident| {
        let recording = incident.recording()?;
        let has_all_logs = recording.has_all_logs();
        let run = |&variant: &Variant| {
            let outcome = replay::run(&recording, &incident.expected, variant);
            Run { incident, variant, marks: Marks::new(&incident.expected, &outcome), outcome, has_all_logs }
        };
        Ok(variants.iter().map(run).collect())
    };
    let runs: Vec<Vec<Run<'a>>> = incidents.par_iter().map(run_variants).collect::<Result<_>>()?;
    Ok(runs.into_iter().flatten().collect())
}

fn print_row(Run { incident, outcome, marks, .. }: &Run<'_>) {
    println!(
        "{:34} {:13} {:8} {:8} {:>7}  {}",
        incident.name,
        marks.verdict.to_string(),
        outcome.critical_in_hindsight,
        outcome.warnings_in_hindsight,
        outcome.critical_after_s.map_or_default(|seconds| seconds.to_string()),
        outcome.problems.first().map_or("", |problem| &problem.summary),
    );
}

fn print_heading(title: &str) {
    println!(
        "\n{title:28} OUTAGES NOTICED SUBJECT HEADLINE CAUSE FALSE RIGHT SECONDS STUCK   ROUTINE ALARMS WARNINGS GREEN"
    );
}

fn print_score<'a>(title: &str, runs: impl Iterator<Item = &'a Run<'a>>) {
    let (routine, outages): (Vec<_>, Vec<_>) = runs.partition(|run| run.incident.is_routine());
    let count = |has_mark: fn(&Marks) -> bool| outages.iter().filter(|run| has_mark(&run.marks)).count();
    let mut seconds: Vec<u64> = outages.iter().filter_map(|run| run.outcome.critical_after_s).collect();
    seconds.sort_unstable();
    let rounds = |count: fn(&Outcome) -> usize| routine.iter().map(|run| count(&run.outcome)).sum::<usize>();
    println!(
        "{title:28} {:7} {:7} {:7} {:8} {:5} {:5} {:5} {:>7} {:5}   {:7} {:6} {:8} {:3} %",
        outages.len(),
        count(|marks| marks.is_noticed),
        count(|marks| marks.has_subject),
        count(|marks| marks.has_cause_in_headline),
        count(|marks| marks.has_cause),
        count(|marks| !marks.false_statements.is_empty()),
        count(|marks| marks.verdict == Verdict::Right),
        seconds.get(seconds.len() / 2).map_or_default(u64::to_string),
        outages.iter().filter(|run| run.outcome.is_stuck).count(),
        routine.len(),
        routine.iter().filter(|run| run.marks.verdict == Verdict::FalseAlarm).count(),
        routine.iter().map(|run| run.outcome.warnings_in_hindsight).sum::<usize>(),
        100 - 100 * rounds(|outcome| outcome.rounds_not_green) / rounds(|outcome| outcome.rounds).max(1),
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
