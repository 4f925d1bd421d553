//! Replays recorded outages of real applications in virtual time, and checks each diagnosis. See `README.md`.

mod expectation;
mod fuzz;
mod recording;
mod replay;
mod variant;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Result, bail, ensure};
use rayon::prelude::*;
use topology::Timestamp;

use expectation::{Incident, Verdict};
use recording::{Recording, Times};
use replay::Outcome;
use variant::Variant;

const USAGE: &str = "usage: incidents [NAME]        replays the recordings whose names contain NAME
       incidents show NAME     prints how their diagnoses develop
       incidents fuzz CASES [NAME]   changes their facts at random, CASES times each, and looks for panics
       incidents cut BEGIN BROKEN MENDED END OUTPUT ROUNDS...   makes a recording from the files of --record-diagnosis; times are in ms";

/// The outcome of a recording as it is, and the verdict about each variant.
struct Checked {
    incident: Incident,
    outcome: Outcome,
    verdicts: Vec<(Variant, Verdict)>,
}

fn main() -> Result<ExitCode> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        ["cut", begin, broken, mended, end, output, ref inputs @ ..] => {
            let time = |text: &str| text.parse().map(Timestamp);
            let times = Times { broken: time(broken)?, mended: time(mended)? };
            let inputs: Vec<PathBuf> = inputs.iter().map(PathBuf::from).collect();
            Recording::cut(&inputs, time(begin)?..time(end)?, times)?.write(Path::new(output))?;
        }
        ["show", name] => {
            for incident in expectation::all(name)? {
                let recording = incident.recording()?;
                for variant in [Variant::Original].into_iter().chain(Variant::OTHERS) {
                    let outcome = replay::run(&recording, variant);
                    if variant == Variant::Original || incident.verdict(&outcome, variant) > incident.expected.at_least
                    {
                        println!(
                            "{}, {variant}
{}",
                            incident.name, outcome.story
                        );
                    }
                }
            }
        }
        ["fuzz", cases, ref name @ ..] => {
            let panics = fuzz::run(&name.concat(), cases.parse()?)?;
            ensure!(panics.is_empty(), "{} cases have panicked: {}", panics.len(), panics.join("; "));
        }
        [] => return report(""),
        [name] if !name.starts_with('-') => return report(name),
        _ => bail!("{USAGE}"),
    }
    Ok(ExitCode::SUCCESS)
}

/// Replays each recording as it is, and in these variants.
fn check_all(name: &str, variants: &[Variant]) -> Result<Vec<Checked>> {
    let check = |incident: Incident| {
        let recording = incident.recording()?;
        let outcome = replay::run(&recording, Variant::Original);
        let mut verdicts = vec![(Variant::Original, incident.verdict(&outcome, Variant::Original))];
        verdicts.extend(
            variants.iter().map(|&variant| (variant, incident.verdict(&replay::run(&recording, variant), variant))),
        );
        Ok(Checked { incident, outcome, verdicts })
    };
    expectation::all(name)?.into_par_iter().map(check).collect()
}

impl Checked {
    /// The variants that are worse than expected.
    fn failures(&self) -> Vec<String> {
        let failed = self.verdicts.iter().filter(|(_, verdict)| *verdict > self.incident.expected.at_least);
        failed.map(|(variant, verdict)| format!("{}, {variant}: {verdict}", self.incident.name)).collect()
    }
}

fn report(name: &str) -> Result<ExitCode> {
    let all = check_all(name, &Variant::OTHERS)?;
    println!(
        "{:32} {:14} {:7} {:>8} {:>7}  {:20} CAUSE",
        "RECORDING", "VERDICT", "NOTICED", "PROBLEMS", "SECONDS", "SUBJECT"
    );
    for Checked { incident, outcome, verdicts } in &all {
        let shown = outcome.critical().next().or(outcome.problems.first());
        println!(
            "{:32} {:14} {:7} {:>8} {:>7}  {:20} {}",
            incident.name,
            verdicts[0].1.to_string(),
            if outcome.problems.is_empty() { "no" } else { "yes" },
            outcome.critical().count(),
            outcome.critical_after_s.map(|seconds| seconds.to_string()).unwrap_or_default(),
            shown.map_or("", |problem| &problem.subject),
            shown.map_or("", |problem| &problem.summary),
        );
    }
    let count = |is_routine: bool, least: Verdict| {
        let group = all.iter().filter(|checked| checked.incident.expected.causes.is_empty() == is_routine);
        format!("{} of {}", group.clone().filter(|checked| checked.verdicts[0].1 <= least).count(), group.count())
    };
    println!(
        "\nOutages with one critical problem for each cause, and the right subject: {}.",
        count(false, Verdict::NoCause)
    );
    println!("Outages whose problem also names the cause: {}.", count(false, Verdict::Right));
    println!("Routine work without a critical problem: {}.", count(true, Verdict::Right));
    let failures: Vec<String> = all.iter().flat_map(Checked::failures).collect();
    failures.iter().for_each(|failure| eprintln!("worse than expected: {failure}"));
    Ok(if failures.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The variants take minutes, so only `make incidents` and `make test-all` replay them.
    #[test]
    fn all_recorded_outages_get_their_expected_diagnosis() {
        let failures: Vec<String> =
            check_all("", &[]).expect("readable recordings").iter().flat_map(Checked::failures).collect();
        assert_eq!(failures, [""; 0], "`make incidents` says more");
    }
}
