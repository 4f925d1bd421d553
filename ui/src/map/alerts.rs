//! `GET /api/alerts`: each rule with what matches it now, and the hosts that send notifications.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::alerts::{AlertRow, Alerts, MatchRow, Origin};
use axum::extract::State;
use diagnosis::listed;
use shared_settings::Watched;
use topology::Cluster;
use topology::cluster::HostEntry;
use topology::model::fact::SymptomKind;
use topology::search::{AlertMatch, AlertRule, AlertSearch};

use super::shown::Shown;
use super::{MapApi, notifiers, origins};
use crate::http::encoding::shared_json::SharedJson;
use crate::http::shared_params::At;

/// Maximum number of listed rules. Members can invent hosts with rules, and each one costs a search.
const RULES_MAX: usize = 256;

/// Maximum number of listed matches of a rule.
const MATCHES_MAX: usize = 20;

/// A rule, and all places where it is set.
struct Rule {
    rule: AlertRule,
    origins: Vec<Origin>,
}

/// The alert rules of all hosts, and who would be told about a problem.
#[utoipa::path(get, path = "/api/alerts", params(At), responses((status = 200, body = Alerts)))]
pub(crate) async fn alerts(State(api): State<Arc<MapApi>>, shown: Shown) -> SharedJson {
    let rules = rules(&shown.cluster(), &shown.watched());
    let needs_metrics = |rule: &&AlertRule| rule.views().iter().any(|kind| rule.search.needs_metrics(*kind));
    // The hosts send the same metrics for each search.
    if let Some(rule) = rules.iter().map(|known| &known.rule).find(needs_metrics) {
        shown.fetch_metrics_for_search(Some(&rule.search), rule.views()).await;
    }
    let render = || {
        let cluster = shown.cluster();
        let search = AlertSearch::new(&cluster, shown.now());
        SharedJson::new(&Alerts {
            rules: rules.iter().map(|rule| rule.row(&cluster, &search)).collect(),
            notifiers: notifiers::rows(&cluster),
            // The service sends the notifications of a tenant.
            advice: notifiers::advice(&cluster).filter(|_| !api.is_tenant),
        })
    };
    shown.server().renders.run(render).await
}

fn rules(cluster: &Cluster, watched: &Watched) -> Vec<Rule> {
    let shared = watched.alerts.iter().filter_map(|it| Some((it.value.to_string(), origins::of_setting(cluster, it)?)));
    let of_flags = cluster.hosts().flat_map(|(_, host)| {
        host.graph.monitoring.alerts.iter().map(move |text| (text.clone(), origins::of_flag(host)))
    });
    let mut by_text = BTreeMap::<String, Vec<Origin>>::new();
    for (text, origin) in shared.chain(of_flags) {
        if by_text.len() < RULES_MAX || by_text.contains_key(&text) {
            by_text.entry(text).or_default().push(origin);
        }
    }
    by_text.into_iter().filter_map(|(text, origins)| Some(Rule { rule: text.parse().ok()?, origins })).collect()
}

impl Rule {
    fn row(&self, cluster: &Cluster, search: &AlertSearch<'_>) -> AlertRow {
        let is_set_on = |host: &&HostEntry| {
            self.origins.iter().any(|it| it.host.as_ref().is_none_or(|own| *own == host.graph.peer))
        };
        let hosts = cluster.hosts().map(|(_, host)| host).filter(is_set_on);
        let covered = Vec::from_iter(hosts.filter(|host| !self.rule.excludes(&host.graph.host)));
        let mut matches = self.matches(&covered, search);
        let match_count = matches.len();
        matches.truncate(MATCHES_MAX);
        let rule = self.rule.to_string();
        let mut notes = self.notes(cluster, &covered);
        let unreached = covered.iter().filter(|it| it.life.is_live() && !it.graph.monitoring.has_alert(&rule));
        let unreached = BTreeSet::from_iter(unreached.map(|host| host.graph.name()));
        let has_reached_all = unreached.is_empty();
        if !has_reached_all {
            notes.push(format!("It has not reached {} yet. If that lasts, add it again", listed(unreached)));
        }
        AlertRow { rule, origins: self.origins.clone(), matches, match_count, notes, has_reached_all }
    }

    /// An alert that fires is listed even if this peer lacks its metric, or if the value has just dropped.
    fn matches(&self, covered: &[&HostEntry], search: &AlertSearch<'_>) -> Vec<MatchRow> {
        let row = |AlertMatch { subject, metric, values }: AlertMatch, is_firing| {
            let text = format!("{metric} {} {values}", subject.name).trim_start().to_owned();
            MatchRow { subject: subject.name, text, is_firing }
        };
        let text = self.rule.to_string();
        let mut rows = BTreeMap::new();
        for symptom in covered.iter().flat_map(|host| host.graph.symptoms.values()) {
            if let SymptomKind::Alert { rule, metric, values } = symptom.kind.clone()
                && rule == text
            {
                let fired = AlertMatch { subject: symptom.subject.clone(), metric, values };
                rows.insert(fired.subject.name.clone(), row(fired, true));
            }
        }
        let is_covered =
            |found: &AlertMatch| covered.iter().any(|it| Some(&it.graph.peer) == found.subject.host.as_ref());
        for found in search.find(&self.rule).into_iter().filter(is_covered) {
            let is_firing = rows.get(&found.subject.name).is_some_and(|known| known.is_firing);
            rows.insert(found.subject.name.clone(), row(found, is_firing));
        }
        let mut rows = Vec::from_iter(rows.into_values());
        rows.sort_by_key(|row| !row.is_firing);
        rows
    }

    fn notes(&self, cluster: &Cluster, covered: &[&HostEntry]) -> Vec<String> {
        if covered.is_empty() {
            return vec!["It cannot fire, because `host:` matches none of its hosts".to_owned()];
        }
        let mut lacking = BTreeMap::<&str, Vec<&str>>::new();
        for host in covered {
            for source in self.rule.lacking_sources(&host.graph) {
                lacking.entry(source).or_default().push(host.graph.name());
            }
        }
        let note = |(source, hosts): (&str, Vec<&str>)| {
            format!("It lacks values on {}, where the source `{source}` is off or has stopped", listed(hosts))
        };
        let mut notes = Vec::from_iter(lacking.into_iter().map(note));
        let is_incomplete = self.rule.missing_metrics(cluster).is_some();
        notes.extend(is_incomplete.then(|| "This list can lack matches on other hosts until they fire".to_owned()));
        notes
    }
}
