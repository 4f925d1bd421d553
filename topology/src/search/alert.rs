//! Alert rules: a search with a duration, such as `disk > 85% for 10m`.
//!
//! A rule covers the hosts and the containers that its search finds without the filters of a view. Each host applies it to its own.

mod matches;
mod possible;

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use super::fields::{NumberField, TextField};
use super::parser::Term;
use super::units::Unit;
use super::{MissingMetrics, Search, SearchError, values};
use crate::cluster::Cluster;
use crate::model::fact::{Host, SourceState};
use crate::model::graph::HostGraph;
use crate::model::units::{parse_duration, precise_age};
use crate::view::ViewKind;
pub use matches::{AlertMatch, AlertSearch};

/// Maximum length of a rule, in bytes. It is part of the subject of its problems.
const TEXT_BYTES_MAX: usize = 200;

/// A condition that is a problem if it lasts. Two rules are equal if their texts are.
#[derive(Clone, Debug)]
pub struct AlertRule {
    /// The condition.
    pub search: Search,
    /// The time for which a host or a workload must match.
    pub duration: Duration,
    /// Hosts, containers or both. A rule about the state of containers must not match each host, because that has none.
    views: Vec<ViewKind>,
    text: String,
}

impl AlertRule {
    /// The views whose nodes it covers.
    #[must_use]
    pub fn views(&self) -> &[ViewKind] {
        &self.views
    }

    /// Whether both differ at most in their spelling, such as `disk>85 for 60s` and `disk > 85% for 1m`.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        self.duration == other.duration && self.search.0.is_same(&other.search.0)
    }

    /// Whether it looks at the other ends of edges, which can be on other hosts.
    #[must_use]
    pub fn follows_edges(&self) -> bool {
        leaves(&self.search.0).iter().any(|leaf| matches!(leaf, Term::Neighbour { .. }))
    }

    /// Whether `host:` leaves out a host, whatever its values are.
    #[must_use]
    pub fn excludes(&self, host: &Host) -> bool {
        result_by_name(&self.search.0, host) == Some(false)
    }

    /// The names of the sources that it needs, and that are off or have stopped on a host.
    #[must_use]
    pub fn lacking_sources(&self, host: &HostGraph) -> BTreeSet<&'static str> {
        let is_lacking = |source: &&str| {
            let is_off = host.status.sources.get(*source).is_some_and(|status| status.state == SourceState::Off);
            is_off || host.status.stopped.contains(*source)
        };
        let source = |leaf: &Term| match leaf {
            Term::Number { name: "requests" | "errors" | "latency", .. } => Some("requests"),
            Term::Number { name: "disk", .. } => Some("limits"),
            Term::Neighbour { .. } => Some("connections"),
            _ => None,
        };
        leaves(&self.search.0).into_iter().filter_map(source).filter(is_lacking).collect()
    }

    /// Why its matches in a cluster can be incomplete. That concerns only other hosts: each one has all its own metrics.
    #[must_use]
    pub fn missing_metrics(&self, cluster: &Cluster) -> Option<MissingMetrics> {
        self.views.iter().find_map(|kind| MissingMetrics::of(&self.search.0, *kind, cluster))
    }

    /// Its condition for a message that has named the metric, such as `above 85% for 10 min`. A complex rule is its own text.
    #[must_use]
    pub fn in_words(&self) -> String {
        let conditions = Vec::from_iter(required(&self.search.0).into_iter().filter(|term| has_condition(term)));
        let [Term::Number { field, comparison, limit, .. }] = conditions[..] else { return self.text.clone() };
        let relation = match (comparison(&1.0, &0.0), comparison(&0.0, &0.0)) {
            (true, false) => "above",
            (true, true) => "at least",
            (false, true) => "at most",
            (false, false) => "below",
        };
        format!("{relation} {} for {}", field.unit().text(*limit), precise_age(self.duration))
    }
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
        if let Some(at) = text.find(char::is_control) {
            return Err(error(at, "an alert has one line, without control characters"));
        }
        let (query, duration) = text.rsplit_once(" for ").unwrap_or((text, ""));
        if let Some((search, _)) = query.rsplit_once(" for ").filter(|(_, end)| parse_duration(end.trim()).is_some()) {
            return Err(error(search.len() + 1, "an alert has only one duration"));
        }
        let search = Search::parse(query)?;
        if !is_condition(&search.0) {
            return Err(error(0, "an alert needs a comparison or a state, such as disk > 85% or health:unhealthy"));
        }
        if let Some(name) = lacks_unit(&search.0) {
            return Err(error(query.find(name).unwrap_or(0), "this counts bytes: add a unit, as in 90% or 90MB"));
        }
        let lacks_duration = || error(text.len() - duration.len(), "an alert ends with a duration, such as `for 10m`");
        let duration = parse_duration(duration.trim()).ok_or_else(lacks_duration)?;
        let views = possible::views(&search.0, duration);
        let views = views.map_err(|reason| error(0, &format!("this alert could never fire, because {reason}")))?;
        Ok(Self { search, duration, views, text: text.to_owned() })
    }
}

impl fmt::Display for AlertRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl PartialEq for AlertRule {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for AlertRule {}

/// Whether a search can be an alert that covers the nodes of a view.
pub(super) fn covers(term: &Term, kind: ViewKind) -> bool {
    is_condition(term)
        && lacks_unit(term).is_none()
        && possible::views(term, Duration::ZERO).is_ok_and(|views| views.contains(&kind))
}

/// Whether each match of a term depends on a comparison or a state. A name alone would match for ever.
fn is_condition(term: &Term) -> bool {
    match term {
        Term::All(parts) => parts.iter().any(is_condition),
        Term::Any(parts) => parts.iter().all(is_condition),
        Term::Not(part) | Term::Neighbour { other: part, .. } => is_condition(part),
        Term::Text { fields, .. } => fields.iter().all(|(_, field)| !field.choices().is_empty()),
        Term::Number { field, .. } => *field != NumberField::Port,
        Term::Name(_) => false,
    }
}

fn has_condition(term: &Term) -> bool {
    leaves(term).into_iter().any(is_condition)
}

/// The terms about the node itself, and its edges, in the order of the text.
fn leaves(term: &Term) -> Vec<&Term> {
    match term {
        Term::All(parts) | Term::Any(parts) => parts.iter().flat_map(leaves).collect(),
        Term::Not(part) => leaves(part),
        leaf => vec![leaf],
    }
}

/// The terms that must all match, without their parentheses.
fn required(term: &Term) -> Vec<&Term> {
    match term {
        Term::All(parts) => parts.iter().flat_map(required).collect(),
        Term::Any(parts) if parts.len() == 1 => required(&parts[0]),
        other => vec![other],
    }
}

/// Whether the nodes of a host match a term. `None` if that depends on more than the name of the host.
fn result_by_name(term: &Term, host: &Host) -> Option<bool> {
    let decided_by = |parts: &[Term], decisive: bool| {
        let results = Vec::from_iter(parts.iter().map(|part| result_by_name(part, host)));
        if results.contains(&Some(decisive)) { Some(decisive) } else { (!results.contains(&None)).then_some(!decisive) }
    };
    match term {
        Term::All(parts) => decided_by(parts, false),
        Term::Any(parts) => decided_by(parts, true),
        Term::Not(part) => result_by_name(part, host).map(|matches| !matches),
        Term::Text { fields, pattern } if matches!(fields[..], [(_, TextField::Host)]) => {
            Some(values::host_names(host).any(|name| pattern.find(name, TextField::Host.matching()).is_some()))
        }
        _ => None,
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

    fn rule(text: &str) -> AlertRule {
        text.parse().expect("a valid rule")
    }

    #[test]
    fn a_rule_has_its_duration_or_the_position_of_its_error() {
        let cases = [
            ("disk > 85% for 10m", Ok(600)),
            ("project:shop (state:exited or restarts:3) for 1h30m", Ok(5400)),
            ("disk > 85%", Err(11)),
            ("web memory > 90 for 5m", Err(5)),
            ("disk > 85% for ever", Err(16)),
            ("disk > full for 10m", Err(8)),
            ("disk > 85% for 10m for 5m", Err(12)),
            ("dsk > 85% for 10m", Err(5)),
            ("nginx port:80 for 10m", Err(1)),
            ("nginx or cpu > 50% for 10m", Err(1)),
            ("cpu > 50%\nweb for 10m", Err(10)),
        ];
        for (text, want) in cases {
            let rule = text.parse::<AlertRule>();
            assert_eq!(rule.map(|rule| rule.duration.as_secs()).map_err(|error| error.position), want, "{text}");
        }
    }

    #[test]
    fn a_rule_covers_the_nodes_that_have_its_fields_or_is_refused_with_the_reason() {
        use ViewKind::{Containers, Hosts};
        let cases: [(&str, Result<&[ViewKind], &str>); 18] = [
            ("cpu > 50%", Ok(&[Hosts, Containers])),
            ("disk > 85% host:db", Ok(&[Hosts])),
            ("-state:running host:db", Ok(&[Containers])),
            ("disk > 85% or health:unhealthy", Ok(&[Hosts, Containers])),
            ("memory > 10MB and talks-to:postgres", Ok(&[Hosts, Containers])),
            ("talks-to:is:stale image:api", Ok(&[Containers])),
            ("-is:stale cpu > 10% cpu <= 20%", Ok(&[Hosts, Containers])),
            ("state:exited restarts:3", Ok(&[Containers])),
            ("is:stale", Err("silent host")),
            ("files > 1000", Err("hosts have no `files`, and containers have no `files`")),
            ("disk > 85% image:postgres", Err("hosts have no `image`, and containers have no `disk`")),
            ("cpu > 100%", Err("no value of `cpu`")),
            ("errors > 50% (errors < 10%)", Err("no value of `errors`")),
            ("new:1m", Err("no value of `new`")),
            ("state:exited state:running", Err("one `state`")),
            ("state:exited cpu > 1%", Err("no `cpu` unless it runs")),
            ("talks-to:(cpu > 50%)", Err("other end")),
            ("health:unhealthy or used-by:errors:1%", Err("other end")),
        ];
        for (search, want) in cases {
            match (format!("{search} for 5m").parse::<AlertRule>(), want) {
                (Ok(rule), Ok(views)) => assert_eq!(rule.views(), views, "{search}"),
                (Err(error), Err(reason)) => assert!(error.problem.contains(reason), "{search}: {error}"),
                (got, _) => panic!("{search}: {got:?}"),
            }
        }
    }

    #[test]
    fn another_spelling_is_the_same_rule() {
        let usual = rule("host:db disk > 85% for 1m");
        assert!(usual.is_same(&rule("HOST:db  and disk>85 for 60s")));
        let others =
            ["host:db disk >= 85%", "host:db disk > 86%", "host:db cpu > 85%", "-host:db disk > 85%", "disk > 85%"];
        assert!(!others.iter().any(|other| usual.is_same(&rule(&format!("{other} for 1m")))));
    }

    #[test]
    fn only_the_field_host_excludes_a_host() {
        let host = Host { name: "db1.example.org".to_owned(), ..Host::default() };
        let cases = [("host:db", false), ("host:web", true), ("-host:db1", true), ("(host:web or web)", false)];
        for (filter, want) in cases {
            assert_eq!(rule(&format!("{filter} cpu > 1% for 1m")).excludes(&host), want, "{filter}");
        }
    }

    #[test]
    fn a_single_comparison_is_put_into_words() {
        let cases = [
            ("disk > 85% for 10m", "above 85% for 10 min"),
            ("project:shop memory <= 1GB for 90m", "at most 1GB for 1 h 30 min"),
            ("cpu > 5% or load > 4 for 1m", "cpu > 5% or load > 4 for 1m"),
            ("-cpu > 5% for 1m", "-cpu > 5% for 1m"),
        ];
        for (text, want) in cases {
            assert_eq!(rule(text).in_words(), want);
        }
    }
}
