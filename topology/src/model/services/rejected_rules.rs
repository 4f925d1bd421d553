//! Rules of a host that are not used. The rules of other hosts influence the result, because the limits are for all
//! hosts together.

use std::fmt;

use foldhash::HashMap;

use super::{RejectedRule, RuleError, RulePattern, ServiceRule};

/// Rules of one host that are not used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RejectedHostRules {
    /// Number of these rules.
    pub count: usize,
    /// The first of these rules. Its number is the position in the host's own list, from 1.
    pub first: RejectedRule,
}

impl fmt::Display for RejectedHostRules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { count, first } = self;
        let why = match first.error {
            RuleError::TooMany | RuleError::TooManyRegexes => ", because the limit is for all hosts together",
            _ => "",
        };
        match count {
            1 => write!(f, "one of this host's rules is not used{why}: {first}"),
            _ => write!(f, "{count} of this host's rules are not used{why}; the first: {first}"),
        }
    }
}

/// The checked rules of all hosts, and the result for each rule.
pub(crate) struct RuleCheckResults<'a> {
    /// Each checked rule, with its error if the rule has one.
    looked_at: HashMap<&'a ServiceRule, Option<&'a RuleError>>,
    are_regexes_full: bool,
}

impl<'a> RuleCheckResults<'a> {
    /// Takes the rules that were checked, and the `problems` found in them. The number of a problem is a position in
    /// `looked_at`, from 1.
    pub(crate) fn new(looked_at: &[&'a ServiceRule], problems: &'a [RejectedRule]) -> Self {
        let regexes = looked_at.iter().filter(|rule| matches!(rule.pattern, RulePattern::Regex(_))).count();
        let mut verdicts: HashMap<&ServiceRule, Option<&RuleError>> =
            looked_at.iter().map(|rule| (*rule, None)).collect();
        for problem in problems {
            if let Some(rule) = problem.number.checked_sub(1).and_then(|at| looked_at.get(at)) {
                verdicts.insert(rule, Some(&problem.error));
            }
        }
        Self { looked_at: verdicts, are_regexes_full: regexes >= super::REGEXES_MAX }
    }

    /// The rules of a host that are not used. `None` if all are used.
    pub(crate) fn refused(&self, rules: &[ServiceRule]) -> Option<RejectedHostRules> {
        let error = |rule: &ServiceRule| match self.looked_at.get(rule) {
            Some(error) => error.cloned(),
            None if matches!(rule.pattern, RulePattern::Regex(_)) && self.are_regexes_full => {
                Some(RuleError::TooManyRegexes)
            }
            None => Some(RuleError::TooMany),
        };
        let mut refused =
            (1..).zip(rules).filter_map(|(number, rule)| Some(RejectedRule { number, error: error(rule)? }));
        let first = refused.next()?;
        Some(RejectedHostRules { count: 1 + refused.count(), first })
    }
}
