//! Compares the first screen of an outage with its true causes.

use std::sync::LazyLock;

use diagnosis::{Difference, Problem};
use regex::Regex;

use crate::expectation::{Cause, Expected, Verdict};
use crate::replay::Outcome;

/// The first screen of a problem has this many suspects, and this many lines below the headline.
const SUSPECTS: usize = 3;
const LINES: usize = 5;

/// The part of a headline that blames a change.
static BLAME: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\b(since|because)\b.*").expect("it is valid"));

/// The score of one replay. If an outage has several causes, a `has_` field is true only if it holds for every cause.
#[derive(Debug)]
pub(crate) struct Marks {
    /// A problem is critical just before the repair.
    pub(crate) is_noticed: bool,
    /// The true subject is among the suspects of a problem, which may be a warning.
    pub(crate) has_subject: bool,
    /// A problem that suspects the true subject names the cause in its headline.
    pub(crate) has_cause_in_headline: bool,
    /// A problem that suspects the true subject names the cause in its headline, or in the five lines below it.
    pub(crate) has_cause: bool,
    /// The false statements in all [claims](Outcome::claims), including those after the repair.
    pub(crate) false_statements: Vec<String>,
    pub(crate) verdict: Verdict,
}

impl Marks {
    pub(crate) fn new(expected: &Expected, outcome: &Outcome) -> Self {
        let screens_of = |problems: &[Problem]| Vec::from_iter(problems.iter().map(|it| Screen::new(it, outcome)));
        let mut screens = screens_of(&outcome.problems);
        if screens.is_empty() {
            screens.extend(outcome.new_errors.iter().take(SUSPECTS).map(|error| Screen::of_banner(error, outcome)));
        }
        let shows_all = |shows: fn(&Screen, &Cause) -> bool| {
            expected
                .causes
                .iter()
                .all(|cause| screens.iter().any(|screen| screen.suspects(cause) && shows(screen, cause)))
        };
        let claims = screens_of(&outcome.claims);
        let mut marks = Self {
            is_noticed: outcome.critical().next().is_some(),
            has_subject: shows_all(|_, _| true),
            has_cause_in_headline: shows_all(Screen::has_in_headline),
            has_cause: shows_all(|screen, cause| screen.has_in_headline(cause) || screen.has_in_lines(cause)),
            false_statements: claims.iter().filter_map(|claim| claim.false_statement(expected)).collect(),
            verdict: Verdict::Right,
        };
        marks.verdict = marks.summarise(expected, outcome);
        marks
    }

    fn summarise(&self, expected: &Expected, outcome: &Outcome) -> Verdict {
        let causes = &expected.causes;
        match outcome.critical_in_hindsight {
            _ if expected.is_healthy && outcome.warnings_in_hindsight > 0 => Verdict::FalseAlarm,
            0 if causes.is_empty() => Verdict::Right,
            _ if causes.is_empty() => Verdict::FalseAlarm,
            _ if outcome.problems.is_empty() && outcome.new_errors.is_empty() => Verdict::Missed,
            _ if !self.is_noticed => Verdict::WarningOnly,
            count if count.max(outcome.most_critical_at_once) > causes.len() => Verdict::TooMany,
            _ if !self.has_subject => Verdict::WrongSubject,
            _ if !self.false_statements.is_empty() => Verdict::Misleading,
            _ if !self.has_cause => Verdict::NoCause,
            _ => Verdict::Right,
        }
    }
}

/// The part of a problem that a person reads first. Names that a variant has replaced are restored, so that the expectations match.
struct Screen {
    subject: String,
    /// Empty if scope is sure of the subject.
    suspects: Vec<String>,
    summary: String,
    impact: String,
    lines: Vec<String>,
}

impl Screen {
    fn new(problem: &Problem, outcome: &Outcome) -> Self {
        let original = |text: &String| outcome.renaming.undo(text);
        Self {
            subject: original(&problem.subject),
            suspects: problem.suspects.iter().take(SUSPECTS).map(original).collect(),
            summary: original(&problem.summary),
            impact: original(&problem.impact),
            lines: problem.differences.iter().take(LINES).map(|difference| original(&difference.text)).collect(),
        }
    }

    fn of_banner(error: &Difference, outcome: &Outcome) -> Self {
        Self {
            subject: outcome.renaming.undo(&error.subject),
            suspects: Vec::new(),
            summary: String::new(),
            impact: String::new(),
            lines: vec![outcome.renaming.undo(&error.text)],
        }
    }

    fn suspects(&self, cause: &Cause) -> bool {
        self.suspects.iter().chain([&self.subject]).any(|name| cause.has_subject(name))
    }

    fn has_in_headline(&self, cause: &Cause) -> bool {
        cause.is_named_in(&self.summary) || cause.is_named_in(&self.impact)
    }

    fn has_in_lines(&self, cause: &Cause) -> bool {
        self.lines.iter().any(|line| cause.is_named_in(line))
    }

    fn false_statement(&self, expected: &Expected) -> Option<String> {
        let causes = &expected.causes;
        let blame = BLAME.find(&self.summary);
        if blame.is_some_and(|blame| !causes.iter().any(|cause| cause.is_change(blame.as_str()))) {
            return Some(format!("blames an innocent change: {}", self.summary));
        }
        // In routine work, a warning about a workload is about just that workload.
        if self.suspects.is_empty() && !causes.is_empty() && !causes.iter().any(|cause| self.suspects(cause)) {
            return Some(format!("is sure of an innocent subject: {}", self.summary));
        }
        let mut sentences = [&self.summary, &self.impact].into_iter().chain(&self.lines);
        sentences.find(|sentence| expected.is_wrong(sentence)).map(|sentence| format!("is wrong: {sentence}"))
    }
}
