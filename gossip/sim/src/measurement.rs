//! The measured results of scenarios. They are printed as a table with their targets, and compared with a baseline file to
//! find regressions.

use std::collections::BTreeMap;
use std::fmt::Write as _;

/// One measured number. A lower value is always better.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ScenarioMeasurement {
    /// Name of the scenario.
    pub scenario: &'static str,
    /// Number of hosts.
    pub hosts: u32,
    /// Name of the measured quantity.
    pub name: &'static str,
    /// Unit. Empty for counts and ratios.
    pub unit: &'static str,
    /// Measured value.
    pub value: f64,
    /// Upper limit, if one is set.
    pub target: Option<f64>,
    /// Increase over the baseline that is always accepted, in the unit of the value. Without it, noise in a small value
    /// would count as a regression.
    pub slack: f64,
}

/// Increase over the baseline that is accepted for every value, as a share of the baseline.
const TOLERANCE: f64 = 0.05;

impl ScenarioMeasurement {
    fn key(&self) -> String {
        format!("{} {} {}", self.hosts, self.scenario, self.name)
    }

    fn is_met(&self) -> Option<bool> {
        Some(self.value <= self.target?)
    }
}

/// The measurements as a Markdown table, with their targets.
#[must_use]
pub fn table(figures: &[ScenarioMeasurement]) -> String {
    let mut text = String::from("| scenario | hosts | figure | measured | target | |\n|---|---|---|---|---|---|\n");
    for figure in figures {
        let ScenarioMeasurement { scenario, hosts, name, unit, value, target, .. } = figure;
        let target = target.map_or(String::new(), |target| format!("≤ {} {unit}", number(target)));
        let mark = match figure.is_met() {
            None => "",
            Some(true) => "✓",
            Some(false) => "✗",
        };
        let measured = number(*value);
        writeln!(text, "| {scenario} | {hosts} | {name} | {measured} {unit} | {target} | {mark} |")
            .expect("writing to a String cannot fail");
    }
    text
}

/// Formats a number. Larger numbers get fewer decimal places, and integers get none.
fn number(value: f64) -> String {
    match value.abs() {
        _ if value.fract() == 0.0 => format!("{value:.0}"),
        ..10.0 => format!("{value:.3}"),
        ..100.0 => format!("{value:.1}"),
        _ => format!("{value:.0}"),
    }
}

/// The measurements in the format of the baseline file. Each line contains the number of hosts, the scenario and the name,
/// then a tab and the value.
#[must_use]
pub fn baseline(figures: &[ScenarioMeasurement]) -> String {
    let mut text = String::new();
    for figure in figures {
        writeln!(text, "{}\t{:.4}", figure.key(), figure.value).expect("writing to a String cannot fail");
    }
    text
}

/// One line for each measurement that is missing in the baseline, or that is worse than the baseline by more than the
/// accepted increase.
#[must_use]
pub fn worse_than(baseline: &str, figures: &[ScenarioMeasurement]) -> Vec<String> {
    let lines = baseline.lines().filter_map(|line| line.rsplit_once('\t'));
    let before: BTreeMap<&str, f64> = lines.filter_map(|(key, value)| Some((key, value.parse().ok()?))).collect();
    let mut worse = Vec::new();
    for figure in figures {
        let key = figure.key();
        let value = figure.value;
        match before.get(key.as_str()) {
            None => worse.push(format!("{key}: {value:.4}, not in the baseline")),
            Some(&was) if value > was + (was * TOLERANCE).max(figure.slack) => {
                worse.push(format!("{key}: {value:.4}, was {was:.4}"));
            }
            Some(_) => {}
        }
    }
    worse
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_values_that_are_worse_by_more_than_the_tolerance_are_reported() {
        // Columns: the baseline; the measured value; whether the value is reported as worse.
        let cases = [
            ("2 idle bytes\t100", 100.0, false),
            ("2 idle bytes\t100", 105.0, false),
            ("2 idle bytes\t100", 105.1, true),
            ("2 idle bytes\t100", 10.0, false),
            ("2 idle bytes\t2", 3.0, false), // within the slack
            ("2 idle bytes\t2", 3.1, true),
            ("3 idle bytes\t100", 100.0, true), // the baseline has another number of hosts
            ("", 100.0, true),
        ];
        for (before, value, want) in cases {
            let figure = ScenarioMeasurement {
                scenario: "idle",
                hosts: 2,
                name: "bytes",
                unit: "B/s",
                value,
                target: None,
                slack: 1.0,
            };
            assert_eq!(!worse_than(before, &[figure]).is_empty(), want, "{before:?}, now {value}");
        }
    }

    #[test]
    fn a_baseline_agrees_with_its_own_figures() {
        let figure = |value| ScenarioMeasurement {
            scenario: "all senders",
            hosts: 10,
            name: "p99",
            unit: "ms",
            value,
            target: Some(2.0),
            slack: 0.0,
        };
        let figures = [figure(1.23456), figure(20.0)];
        assert_eq!(worse_than(&baseline(&figures[..1]), &figures[..1]), Vec::<String>::new());
        assert_eq!(
            table(&figures),
            "| scenario | hosts | figure | measured | target | |\n|---|---|---|---|---|---|\n\
             | all senders | 10 | p99 | 1.235 ms | ≤ 2 ms | ✓ |\n\
             | all senders | 10 | p99 | 20 ms | ≤ 2 ms | ✗ |\n"
        );
    }
}
