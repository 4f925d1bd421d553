//! The true causes of the recorded outages, from the file `expected.toml` of each lab.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use anyhow::{Context, Result, ensure};
use diagnosis::Problem;
use regex::Regex;
use serde::Deserialize;

use crate::recording::Recording;
use crate::replay::Outcome;

/// How good a diagnosis is. The best is first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Verdict {
    /// Each cause is one critical problem that names it, also in hindsight. Routine work causes none.
    #[default]
    Right,
    /// The subjects are right, but the texts do not say what is wrong with them.
    NoCause,
    /// The subjects are right in the end, but another one was blamed for a while, or a statement is wrong.
    Misleading,
    WrongSubject,
    TooMany,
    WarningOnly,
    Missed,
    FalseAlarm,
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Right => "right",
            Self::NoCause => "NO CAUSE",
            Self::Misleading => "MISLEADING",
            Self::WrongSubject => "WRONG SUBJECT",
            Self::TooMany => "TOO MANY",
            Self::WarningOnly => "WARNING ONLY",
            Self::Missed => "MISSED",
            Self::FalseAlarm => "FALSE ALARM",
        })
    }
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Expected {
    /// Empty for routine work.
    pub(crate) causes: Vec<Cause>,
    /// Statements that no problem may make, not even a warning.
    wrong: Option<Pattern>,
    /// Whether nothing happens at all, so that even a warning is a false alarm.
    #[serde(default)]
    is_healthy: bool,
    /// The worst verdict that passes, for an outage that scope does not get right yet.
    #[serde(default)]
    pub(crate) at_least: Verdict,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Cause {
    subject: String,
    /// A second subject that is just as right.
    or: Option<String>,
    /// Words that name the cause, such as a setting or a limit. The summary, the impact or the evidence must contain them. The name of
    /// the subject does not count as a match.
    text: Pattern,
}

#[derive(Debug, Deserialize)]
#[serde(try_from = "String")]
struct Pattern(Regex);

impl TryFrom<String> for Pattern {
    type Error = regex::Error;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        Regex::new(&text).map(Self)
    }
}

pub(crate) struct Incident {
    /// `LAB/OUTAGE`.
    pub(crate) name: String,
    pub(crate) expected: Expected,
    file: PathBuf,
}

/// The incidents whose names contain a text.
pub(crate) fn all(wanted: &str) -> Result<Vec<Incident>> {
    let mut incidents = Vec::new();
    for lab in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("labs"))? {
        let lab = lab?;
        let path = lab.path().join("expected.toml");
        let read = || anyhow::Ok(toml::from_str::<BTreeMap<String, Expected>>(&fs::read_to_string(&path)?)?);
        for (outage, expected) in read().with_context(|| path.display().to_string())? {
            let file = lab.path().join(format!("recordings/{outage}.jsonl.zst"));
            incidents.push(Incident { name: format!("{}/{outage}", lab.file_name().display()), expected, file });
        }
    }
    incidents.retain(|incident| incident.name.contains(wanted));
    ensure!(!incidents.is_empty(), "no expected.toml has an outage whose name contains {wanted:?}");
    incidents.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(incidents)
}

impl Incident {
    pub(crate) fn is_routine(&self) -> bool {
        self.expected.causes.is_empty()
    }

    pub(crate) fn recording(&self) -> Result<Recording> {
        Recording::read(&self.file).with_context(|| self.file.display().to_string())
    }

    pub(crate) fn verdict(&self, outcome: &Outcome) -> Verdict {
        let causes = &self.expected.causes;
        let critical: Vec<&Problem> = outcome.critical().collect();
        let original = |text: &str| outcome.renaming.undo(text);
        let says = |problem: &Problem, Pattern(pattern): &Pattern| {
            let sentences = problem.evidence.iter().chain([&problem.summary, &problem.impact]);
            sentences
                .map(|sentence| original(&sentence.replace(&format!("{} ", problem.subject), "")))
                .any(|text| pattern.is_match(&text))
        };
        let is_subject =
            |cause: &Cause, name: &str| cause.or.iter().chain([&cause.subject]).any(|right| *right == original(name));
        let has_subject = |cause: &Cause, problem: &Problem| is_subject(cause, &problem.subject);
        let has_text = |cause: &Cause, problem: &Problem| has_subject(cause, problem) && says(problem, &cause.text);
        let has_blamed_another = outcome.blamed.iter().any(|name| !causes.iter().any(|cause| is_subject(cause, name)));
        let is_wrong = |problem| self.expected.wrong.as_ref().is_some_and(|wrong| says(problem, wrong));
        let all_have = |has: &dyn Fn(&Cause, &Problem) -> bool| {
            causes.iter().all(|cause| critical.iter().any(|problem| has(cause, problem)))
        };
        match outcome.critical_in_hindsight {
            _ if self.expected.is_healthy && outcome.warnings_in_hindsight > 0 => Verdict::FalseAlarm,
            0 if causes.is_empty() => Verdict::Right,
            _ if causes.is_empty() => Verdict::FalseAlarm,
            _ if outcome.problems.is_empty() => Verdict::Missed,
            _ if critical.is_empty() => Verdict::WarningOnly,
            count if count.max(outcome.most_critical_at_once) > causes.len() => Verdict::TooMany,
            _ if !all_have(&has_subject) => Verdict::WrongSubject,
            _ if has_blamed_another || outcome.problems.iter().any(is_wrong) => Verdict::Misleading,
            _ if !all_have(&has_text) => Verdict::NoCause,
            _ => Verdict::Right,
        }
    }
}
