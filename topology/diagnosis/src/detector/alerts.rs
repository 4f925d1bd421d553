//! Applies the alert rules of the operator to this host and its containers.

use std::collections::BTreeMap;
use std::time::Duration;

use topology::model::fact::{Symptom, SymptomKind};
use topology::search::{AlertMatch, AlertRule, AlertSearch};

use super::round::{BadSignal, LastBad, Round, Serials, Stage};
use crate::Moment;

/// The rules, and their matches. The facts of the host limit the number of these.
#[derive(Debug, Default)]
pub(super) struct Alerts {
    /// By their texts.
    rules: BTreeMap<String, AlertRule>,
    /// By the text of the rule and the name of the subject.
    matches: BTreeMap<(String, String), Match>,
    due_at: Duration,
}

#[derive(Debug)]
struct Match {
    /// It is not updated while the alert fires, so that its fact stays the same.
    found: AlertMatch,
    since: Moment,
    seen_at: Duration,
    /// `None` until it fires.
    serial: Option<u32>,
}

impl Alerts {
    /// Replaces the rules. The alerts of a removed one end at once.
    pub(super) fn set_rules(&mut self, rules: Vec<AlertRule>) {
        self.rules = rules.into_iter().map(|rule| (rule.to_string(), rule)).collect();
        self.matches.retain(|(rule, _), _| self.rules.contains_key(rule));
    }

    pub(super) fn rules(&self) -> Vec<AlertRule> {
        self.rules.values().cloned().collect()
    }

    /// Lets the alerts that fired before a restart go on without waiting for their duration again. Removes those whose rule is gone.
    pub(super) fn restore(&mut self, symptoms: &mut Vec<Symptom>) {
        symptoms.retain(|symptom| !self.lacks_rule_of(symptom));
        for Symptom { serial, subject, kind, since, .. } in symptoms.iter().cloned() {
            if let SymptomKind::Alert { rule, metric, values } = kind {
                let key = (rule, subject.name.clone());
                let found = AlertMatch { subject, metric, values };
                let since = Moment { uptime: Duration::ZERO, at: since };
                self.matches.insert(key, Match { found, since, seen_at: Duration::ZERO, serial: Some(serial) });
            }
        }
    }

    fn lacks_rule_of(&self, symptom: &Symptom) -> bool {
        matches!(&symptom.kind, SymptomKind::Alert { rule, .. } if !self.rules.contains_key(rule))
    }

    pub(super) fn round(&mut self, round: Round<'_>, serials: &mut Serials) -> Vec<BadSignal> {
        if !self.rules.is_empty() && round.now.uptime >= self.due_at {
            self.due_at = round.now.uptime + round.timing.burst;
            self.note_matches(round, serials);
            self.forget_ended(round);
        }
        let verdict = |((rule, _), known): (&(String, String), &Match)| {
            let AlertMatch { subject, metric, values } = known.found.clone();
            Some(BadSignal {
                stage: Stage::Symptom { serial: known.serial?, is_early: false },
                subject,
                kind: SymptomKind::Alert { rule: rule.clone(), metric, values },
                since: known.since,
                last_bad: LastBad { at: round.now.uptime, has_improved: false },
                is_outage: false,
            })
        };
        self.matches.iter().filter_map(verdict).collect()
    }

    fn note_matches(&mut self, Round { now, cluster, host, .. }: Round<'_>, serials: &mut Serials) {
        let own = &host.graph.peer;
        // The views of all hosts cost much more, so only a rule that needs them gets them.
        let own_cluster = cluster.only(own);
        let (on_own_host, on_all_hosts) = (AlertSearch::new(&own_cluster, now.at), AlertSearch::new(cluster, now.at));
        for (text, rule) in self.rules.iter().filter(|(_, rule)| !rule.excludes(&host.graph.host)) {
            let search = if rule.follows_edges() { &on_all_hosts } else { &on_own_host };
            for found in search.find(rule).into_iter().filter(|found| found.subject.host.as_ref() == Some(own)) {
                let key = (text.clone(), found.subject.name.clone());
                let known = match self.matches.remove(&key) {
                    Some(firing @ Match { serial: Some(_), .. }) => Match { seen_at: now.uptime, ..firing },
                    pending => {
                        let since = pending.map_or(now, |pending| pending.since);
                        let serial = (now.uptime - since.uptime >= rule.duration).then(|| serials.next());
                        Match { found, since, seen_at: now.uptime, serial }
                    }
                };
                self.matches.insert(key, known);
            }
        }
    }

    /// An alert ends after it has not matched for its duration, but after one to five minutes. So a value that swings around its
    /// threshold is one problem.
    fn forget_ended(&mut self, Round { now, timing, .. }: Round<'_>) {
        self.matches.retain(|(rule, _), known| {
            let gap_max = self.rules[rule].duration.clamp(timing.check_interval, 5 * timing.check_interval);
            known.seen_at == now.uptime || (known.serial.is_some() && now.uptime - known.seen_at < gap_max)
        });
    }
}
