//! Alert rules: a search with a duration, such as `disk > 85% for 10m`.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use super::fields::NumberField;
use super::parser::Term;
use super::units::Unit;
use super::{Search, SearchError};
use crate::model::units::parse_duration;

/// Maximum length of a rule, in bytes. It is part of the subject of its problems.
const TEXT_BYTES_MAX: usize = 200;

/// A condition that is a problem if it lasts.
#[derive(Clone, Debug)]
pub struct AlertRule {
    /// The condition.
    pub search: Search,
    /// The time for which a host or a workload must match.
    pub duration: Duration,
    text: String,
}

impl FromStr for AlertRule {
    type Err = SearchError;

    fn from_str(text: &str) -> Result<Self, SearchError> {
        let text = text.trim();
        let error = |at: usize, problem: &str| SearchError {
            position: text[..text.floor_char_boundary(at)].chars().count() + 1,
            problem: problem.to_owned(),
        };
        if text.len() > TEXT_BYTES_MAX {
            return Err(error(TEXT_BYTES_MAX, &format!("an alert has at most {TEXT_BYTES_MAX} bytes")));
        }
        let (query, duration) = text.rsplit_once(" for ").unwrap_or((text, ""));
        let search = Search::parse(query)?;
        if !is_condition(&search.0) {
            return Err(error(0, "an alert needs a comparison or a state, such as disk > 85% or health:unhealthy"));
        }
        if let Some(name) = lacks_unit(&search.0) {
            return Err(error(query.find(name).unwrap_or(0), "this counts bytes: add a unit, as in 90% or 90MB"));
        }
        let lacks_duration = || error(text.len() - duration.len(), "an alert ends with a duration, such as `for 10m`");
        let duration = parse_duration(duration.trim()).ok_or_else(lacks_duration)?;
        Ok(Self { search, duration, text: text.to_owned() })
    }
}

impl fmt::Display for AlertRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// Whether each match of a term depends on a comparison or a state. A name alone would match for ever.
pub(super) fn is_condition(term: &Term) -> bool {
    match term {
        Term::All(parts) => parts.iter().any(is_condition),
        Term::Any(parts) => parts.iter().all(is_condition),
        Term::Not(part) | Term::Neighbour { other: part, .. } => is_condition(part),
        Term::Text { fields, .. } => fields.iter().all(|(_, field)| !field.choices().is_empty()),
        Term::Number { field, .. } => *field != NumberField::Port,
        Term::Name(_) => false,
    }
}

/// The name of a field whose limit in bytes was probably meant as a percentage.
fn lacks_unit(term: &Term) -> Option<&'static str> {
    match term {
        Term::All(parts) | Term::Any(parts) => parts.iter().find_map(lacks_unit),
        Term::Number { name, field, limit: 1.0..=100.0, .. } if matches!(field.unit(), Unit::Bytes) => Some(name),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_has_its_duration_or_the_position_of_its_error() {
        let cases = [
            ("disk > 85% for 10m", Ok(600)),
            ("project:shop (state:exited or restarts:3) for 1h30m", Ok(5400)),
            ("disk > 85%", Err(11)),
            ("web memory > 90 for 5m", Err(5)),
            ("disk > 85% for ever", Err(16)),
            ("disk > full for 10m", Err(8)),
            ("dsk > 85% for 10m", Err(5)),
            ("nginx port:80 for 10m", Err(1)),
            ("nginx or cpu > 50% for 10m", Err(1)),
        ];
        for (text, want) in cases {
            let rule = text.parse::<AlertRule>();
            assert_eq!(rule.map(|rule| rule.duration.as_secs()).map_err(|error| error.position), want, "{text}");
        }
    }
}
