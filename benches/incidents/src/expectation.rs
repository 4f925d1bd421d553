//! The true causes of the recorded outages, from the file `expected.toml` of each lab.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use anyhow::{Context, Result, ensure};
use diagnosis::Problem;
use regex::Regex;
use serde::{Deserialize, Deserializer};

use crate::recording::Recording;
use crate::replay::Outcome;
use crate::variant::Variant;

/// How good a diagnosis is. The best is first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Verdict {
    /// Each cause is one critical problem that names it, also in hindsight. Routine work causes none.
    #[default]
    Right,
    /// The subjects are right, but the texts do not say what is wrong with them.
    NoCause,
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
    /// The worst verdict that passes, for an outage that needs evidence which scope does not collect yet.
    #[serde(default)]
    pub(crate) at_least: Verdict,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Cause {
    /// Matches a part of the subject.
    #[serde(deserialize_with = "pattern")]
    subject: Regex,
    /// Matches a part of the summary or of the evidence.
    #[serde(deserialize_with = "pattern")]
    text: Regex,
}

fn pattern<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Regex, D::Error> {
    Regex::new(&String::deserialize(deserializer)?).map_err(serde::de::Error::custom)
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
    pub(crate) fn recording(&self) -> Result<Recording> {
        Recording::read(&self.file).with_context(|| self.file.display().to_string())
    }

    pub(crate) fn verdict(&self, outcome: &Outcome, variant: Variant) -> Verdict {
        let causes = &self.expected.causes;
        let critical: Vec<&Problem> = outcome.critical().collect();
        let matches =
            |pattern: &Regex, text: &str| pattern.is_match(text) || pattern.is_match(&variant.original_names(text));
        let has_subject = |cause: &Cause, problem: &Problem| matches(&cause.subject, &problem.subject);
        let has_text = |cause: &Cause, problem: &Problem| {
            has_subject(cause, problem)
                && problem.evidence.iter().chain([&problem.summary]).any(|text| matches(&cause.text, text))
        };
        let all_have = |has: &dyn Fn(&Cause, &Problem) -> bool| {
            causes.iter().all(|cause| critical.iter().any(|problem| has(cause, problem)))
        };
        match outcome.critical_in_hindsight {
            0 if causes.is_empty() => Verdict::Right,
            _ if causes.is_empty() => Verdict::FalseAlarm,
            _ if outcome.problems.is_empty() => Verdict::Missed,
            _ if critical.is_empty() => Verdict::WarningOnly,
            count if count.max(outcome.most_critical_at_once) > causes.len() => Verdict::TooMany,
            _ if !all_have(&has_subject) => Verdict::WrongSubject,
            _ if !all_have(&has_text) => Verdict::NoCause,
            _ => Verdict::Right,
        }
    }
}
