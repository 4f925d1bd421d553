//! Applies the alert rules of the operator to this host and its containers.

use std::collections::BTreeMap;
use std::time::Duration;

use topology::model::fact::{Symptom, SymptomEndpoint, SymptomKind};
use topology::model::workload::is_sandbox;
use topology::search::AlertRule;
use topology::{NodeSubject, View, ViewKind, ViewOptions};

use super::round::{LastBad, Round, Serials, Stage, Verdict};
use crate::Moment;

/// The rules, and their matches. The facts of the host limit the number of these.
#[derive(Debug, Default)]
pub(super) struct Alerts {
    pub(super) rules: Vec<AlertRule>,
    /// By the position of the rule and the name of the subject.
    matches: BTreeMap<(usize, String), Match>,
    due_at: Duration,
}

#[derive(Debug)]
struct Match {
    subject: SymptomEndpoint,
    /// They are not updated while the alert fires, so that its fact stays the same.
    values: String,
    since: Moment,
    seen_at: Duration,
    /// `None` until it fires.
    serial: Option<u32>,
}

impl Alerts {
    /// Lets the alerts that fired before a restart go on without waiting for their duration again. Removes those whose rule is gone.
    pub(super) fn restore(&mut self, symptoms: &mut Vec<Symptom>) {
        let exists = |rule: &str| self.rules.iter().any(|known| known.to_string() == rule);
        symptoms.retain(|symptom| !matches!(&symptom.kind, SymptomKind::Alert { rule, .. } if !exists(rule)));
        for Symptom { serial, subject, kind, since, .. } in symptoms.iter().cloned() {
            if let SymptomKind::Alert { rule, values } = kind
                && let Some(position) = self.rules.iter().position(|known| known.to_string() == rule)
            {
                let since = Moment { uptime: Duration::ZERO, at: since };
                let restored = Match { subject, values, since, seen_at: Duration::ZERO, serial: Some(serial) };
                self.matches.insert((position, restored.subject.name.clone()), restored);
            }
        }
    }

    pub(super) fn round(&mut self, round: Round<'_>, serials: &mut Serials) -> Vec<Verdict> {
        if !self.rules.is_empty() && round.now.uptime >= self.due_at {
            self.due_at = round.now.uptime + round.timing.burst;
            self.note_matches(round, serials);
            self.forget_ended(round);
        }
        let verdict = |((position, _), found): (&(usize, String), &Match)| {
            Some(Verdict {
                stage: Stage::Symptom { serial: found.serial?, is_early: false },
                subject: found.subject.clone(),
                kind: SymptomKind::Alert { rule: self.rules[*position].to_string(), values: found.values.clone() },
                since: found.since,
                last_bad: LastBad { at: round.now.uptime, has_improved: false },
                is_outage: false,
            })
        };
        self.matches.iter().filter_map(verdict).collect()
    }

    fn note_matches(&mut self, round: Round<'_>, serials: &mut Serials) {
        let now = round.now;
        for (position, subject, values) in find(&self.rules, round) {
            let key = (position, subject.name.clone());
            let found = match self.matches.remove(&key) {
                Some(firing @ Match { serial: Some(_), .. }) => Match { seen_at: now.uptime, ..firing },
                pending => {
                    let since = pending.map_or(now, |pending| pending.since);
                    let serial = (now.uptime - since.uptime >= self.rules[position].duration).then(|| serials.next());
                    Match { subject, values, since, seen_at: now.uptime, serial }
                }
            };
            self.matches.insert(key, found);
        }
    }

    /// An alert ends after it has not matched for its duration, but after one to five minutes. So a value that swings around its
    /// threshold is one problem.
    fn forget_ended(&mut self, Round { now, timing, .. }: Round<'_>) {
        self.matches.retain(|(position, _), found| {
            let gap_max = self.rules[*position].duration.clamp(timing.check_interval, 5 * timing.check_interval);
            found.seen_at == now.uptime || (found.serial.is_some() && now.uptime - found.seen_at < gap_max)
        });
    }
}

/// The position of the rule, the subject and the values of each present match.
fn find(rules: &[AlertRule], round: Round<'_>) -> Vec<(usize, SymptomEndpoint, String)> {
    let graph = &round.host.graph;
    let cluster = round.cluster.only(&graph.peer);
    let mut found = Vec::new();
    for kind in [ViewKind::Hosts, ViewKind::Containers] {
        let view = View::of(&cluster, kind, ViewOptions::default());
        for (position, rule) in rules.iter().enumerate() {
            for (id, reasons) in rule.search.find(&view, &cluster, round.now.at).matches {
                let subject = match view.node(&id).map(|node| &node.subject) {
                    // A host has no state, so it would match `-state:running`.
                    Some(NodeSubject::Host { peer, .. }) if *peer == graph.peer && !reasons.is_empty() => {
                        SymptomEndpoint::of_host(graph)
                    }
                    Some(NodeSubject::Container { peer, container, .. })
                        if *peer == graph.peer && !container.is_system_unit() && !is_sandbox(container) =>
                    {
                        SymptomEndpoint::of_container(graph, container)
                    }
                    _ => continue,
                };
                found.push((position, subject, reasons.join(", ")));
            }
        }
    }
    found
}
