//! The true causes of the recorded outages, from the file `expected.toml` of each lab.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use anyhow::{Context, Result, ensure};
use regex::Regex;
use serde::Deserialize;

use crate::recording::Recording;

/// How good a diagnosis is. The best is first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Verdict {
    /// Each cause is one critical problem that shows it, also in hindsight. Routine work causes none.
    #[default]
    Right,
    /// The subjects are among the suspects, but the texts do not say what is wrong with them.
    NoCause,
    /// A statement is false for a while.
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
    /// Statements that no problem may make.
    wrong: Option<Pattern>,
    /// Whether nothing happens at all, so that even a warning is a false alarm.
    #[serde(default)]
    pub(crate) is_healthy: bool,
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
    /// Words that name the cause, such as a setting or a limit, as a person or a log would say them.
    text: Pattern,
    /// The change that has led to it, if scope can see one. A headline must blame no other.
    change: Option<Pattern>,
}

impl Expected {
    pub(crate) fn is_innocent(&self, name: &str) -> bool {
        !self.causes.iter().any(|cause| cause.has_subject(name))
    }

    pub(crate) fn is_wrong(&self, sentence: &str) -> bool {
        self.wrong.as_ref().is_some_and(|Pattern(wrong)| wrong.is_match(sentence))
    }
}

impl Cause {
    pub(crate) fn has_subject(&self, name: &str) -> bool {
        self.subject == name || self.or.as_deref() == Some(name)
    }

    pub(crate) fn is_named_in(&self, sentence: &str) -> bool {
        self.text.0.is_match(sentence)
    }

    pub(crate) fn is_change(&self, words: &str) -> bool {
        self.change.as_ref().is_some_and(|Pattern(change)| change.is_match(words))
    }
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
    pub(crate) fn lab(&self) -> &str {
        self.name.split('/').next().unwrap_or_default()
    }

    pub(crate) fn is_routine(&self) -> bool {
        self.expected.causes.is_empty()
    }

    pub(crate) fn recording(&self) -> Result<Recording> {
        Recording::read(&self.file).with_context(|| self.file.display().to_string())
    }
}
