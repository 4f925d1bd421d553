//! Finds out whether hosts and containers can match a rule at all, so that nobody relies on one that never fires.

use std::time::Duration;

use super::{leaves, required};
use crate::search::fields::{NumberField, TextField};
use crate::search::parser::Term;
use crate::search::units::Unit;
use crate::view::ViewKind;

/// Why no node of a view can match a term.
enum Obstacle {
    /// They have no field with this name. Then the negation of the term says nothing about them either.
    NoField(&'static str),
    /// No values fit.
    Impossible(String),
}

/// The nodes that a term is applied to.
#[derive(Clone, Copy)]
struct Nodes {
    kind: ViewKind,
    /// Whether they are at the other end of an edge.
    are_neighbours: bool,
    /// The time for which they must match.
    duration: Duration,
}

/// The views whose nodes can match a term for some time. The error completes the sentence "it could never fire, because".
pub(super) fn views(term: &Term, duration: Duration) -> Result<Vec<ViewKind>, String> {
    if let Some(name) = metric_of_neighbour(term) {
        return Err(format!("metrics stay on their host, so `{name}` is unknown for the other end of a connection"));
    }
    let obstacle = |kind| Nodes { kind, are_neighbours: false, duration }.check(term).err();
    match (obstacle(ViewKind::Hosts), obstacle(ViewKind::Containers)) {
        (None, None) => Ok(vec![ViewKind::Hosts, ViewKind::Containers]),
        (None, Some(_)) => Ok(vec![ViewKind::Hosts]),
        (Some(_), None) => Ok(vec![ViewKind::Containers]),
        (_, Some(Obstacle::Impossible(reason))) | (Some(Obstacle::Impossible(reason)), _) => Err(reason),
        (Some(Obstacle::NoField(of_hosts)), Some(Obstacle::NoField(of_containers))) => {
            Err(format!("hosts have no `{of_hosts}`, and containers have no `{of_containers}`"))
        }
    }
}

impl Nodes {
    fn check(self, term: &Term) -> Result<(), Obstacle> {
        match term {
            Term::All(parts) => {
                parts.iter().try_for_each(|part| self.check(part))?;
                self.check_together(&required(term)).map_err(Obstacle::Impossible)
            }
            Term::Any(parts) => parts.iter().map(|part| self.check(part)).reduce(Result::or).unwrap_or(Ok(())),
            Term::Not(part) => match self.check(part) {
                Err(Obstacle::Impossible(_)) => Ok(()),
                other => other,
            },
            Term::Neighbour { other, .. } => Self { are_neighbours: true, ..self }.check(other),
            Term::Text { fields, pattern } => match fields[..] {
                [(name, field)] if !self.have_text(field) => Err(Obstacle::NoField(name)),
                [(_, TextField::Condition)] if pattern.as_str() != "trouble" && !self.are_neighbours => {
                    Err(Obstacle::Impossible(
                        "a silent host applies no rules. Its loss is a problem without an alert".to_owned(),
                    ))
                }
                _ => Ok(()),
            },
            Term::Number { name, field, .. } if !self.have_number(*field) => Err(Obstacle::NoField(name)),
            Term::Number { .. } | Term::Name(_) => Ok(()),
        }
    }

    /// Checks that some terms can match at once.
    fn check_together(self, terms: &[&Term]) -> Result<(), String> {
        let choices = |wanted: TextField| {
            terms.iter().filter_map(move |term| match term {
                Term::Text { fields, pattern } if matches!(fields[..], [(_, field)] if field == wanted) => {
                    Some(pattern.as_str())
                }
                _ => None,
            })
        };
        for (name, field) in [("state", TextField::State), ("health", TextField::Health)] {
            if choices(field).min() != choices(field).max() {
                return Err(format!("a container has only one `{name}`: join the values with `or`"));
            }
        }
        let has_ended = choices(TextField::State).any(|state| ["created", "exited", "dead"].contains(&state));
        for term in terms {
            let Term::Number { name, field, .. } = term else { continue };
            if has_ended && is_metric(*field) {
                return Err(format!("a container has no `{name}` unless it runs"));
            }
            if *field != NumberField::Port && !self.has_fitting_value(*field, terms) {
                let range = if field.unit() == Unit::Percent { ". It is between 0 and 100%" } else { "" };
                return Err(format!("no value of `{name}` fits it for the whole time{range}"));
            }
        }
        Ok(())
    }

    /// Whether a value of a field fulfils all comparisons with it. If one does, so does one at or beside a limit.
    fn has_fitting_value(self, wanted: NumberField, terms: &[&Term]) -> bool {
        let comparisons = Vec::from_iter(terms.iter().filter_map(|term| match term {
            Term::Number { field, comparison, limit, .. } if *field == wanted => Some((comparison, *limit)),
            _ => None,
        }));
        // After the duration, a node is at least that old.
        let least = if wanted == NumberField::Age && !self.are_neighbours { self.duration.as_secs_f64() } else { 0.0 };
        let most = if wanted.unit() == Unit::Percent { 100.0 } else { f64::MAX };
        let near_limits = comparisons.iter().flat_map(|(_, limit)| [limit.next_down(), *limit, limit.next_up()]);
        let mut values = near_limits.chain([least, most]).filter(|value| (least..=most).contains(value));
        values.any(|value| comparisons.iter().all(|(comparison, limit)| comparison(&value, limit)))
    }

    fn have_text(self, field: TextField) -> bool {
        use TextField::{Address, Condition, Host, Id, Name, OperatingSystem, User};
        match self.kind {
            ViewKind::Hosts => matches!(field, Name | Host | Id | Address | Condition | OperatingSystem),
            _ => field != User,
        }
    }

    fn have_number(self, field: NumberField) -> bool {
        match field {
            NumberField::Port | NumberField::Age | NumberField::MemoryShare => true,
            NumberField::Restarts => self.kind != ViewKind::Hosts,
            NumberField::Metric(label) => crate::describe::metric::is_shown_in(self.kind, label),
        }
    }
}

fn is_metric(field: NumberField) -> bool {
    matches!(field, NumberField::Metric(_) | NumberField::MemoryShare)
}

/// The name of a metric that a term compares at the other end of an edge.
fn metric_of_neighbour(term: &Term) -> Option<&'static str> {
    let own_metric = |leaf: &Term| match leaf {
        Term::Number { name, field, .. } if is_metric(*field) => Some(*name),
        _ => None,
    };
    leaves(term).into_iter().find_map(|leaf| match leaf {
        Term::Neighbour { other, .. } => {
            leaves(other).into_iter().find_map(own_metric).or_else(|| metric_of_neighbour(other))
        }
        _ => None,
    })
}
