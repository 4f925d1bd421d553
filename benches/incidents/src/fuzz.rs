//! Fuzzes the whole way from facts to views and problems. Facts reach every host, so one fact that causes a panic would stop them all.
//!
//! Random bytes rarely get past the decoder, and hardly ever into a rule of the diagnosis. So this begins with the cluster of a recorded
//! outage, and changes single values in its facts: to extremes, or to the value of the same field in another fact.

use std::collections::{BTreeMap, BTreeSet};
use std::io::sink;
use std::mem::discriminant;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use anyhow::Result;
use diagnosis::{Detector, Moment, Tracker, diagnose};
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rayon::prelude::*;
use serde::Serialize;
use serde_json::{Value, json};
use topology::cluster::ClusterWriter;
use topology::cluster::aggregates::FetchedAddresses;
use topology::describe::detail::{Detail, EdgeDetail, ViewEdges};
use topology::describe::summary::Summary;
use topology::describe::unwatched::Unwatched;
use topology::export::report::report;
use topology::model::codec::{decode_change, encode};
use topology::model::fact::Fact;
use topology::model::graph::{FactChange, HostGraph};
use topology::search::{Search, completions};
use topology::{ClockOffset, Cluster, HostId, HostLiveness, Timestamp, Timing, View, ViewKind, ViewOptions};

use crate::expectation::{self, Incident};
use crate::replay;
use crate::variant::Variant;

/// The labs have no Kubernetes, and not all symptoms. These samples have each kind of fact.
const SAMPLES: &str = include_str!("../../../scope/tests/fixtures/facts.json");

/// A case has this number of rounds, each with up to this number of changes.
const ROUNDS: u64 = 24;
const CHANGES_MAX: usize = 8;

const NUMBERS: [u64; 9] = [0, 1, 33, 255, 65_535, 0x7fff_ffff, 0xffff_ffff, u64::MAX / 2, u64::MAX];
const TEXTS: [&str; 14] = [
    "",
    " ",
    "/",
    "a//b/",
    "é",
    "\u{202e}\n\0",
    ";<host>",
    "@:.-_",
    "Host(`",
    "::",
    "0.0.0.0",
    "::ffff:127.0.0.1",
    "[::]:0",
    "255.255.255.255:65535",
];

/// Runs `cases` cases for each recording whose name contains `name`. Returns the cases that have panicked. The same arguments repeat them.
pub(crate) fn run(name: &str, cases: u64) -> Result<Vec<String>> {
    let incidents = expectation::all(name)?;
    eprintln!("Running {cases} cases for each of {} recordings.", incidents.len());
    let fuzz = |incident: Incident| {
        eprintln!("{}", incident.name);
        let corpus = Corpus::of(&incident)?;
        let seed = |case: u64| corpus.start.0 + case;
        let panics = |case: &u64| catch_unwind(AssertUnwindSafe(|| corpus.run_case(seed(*case)))).is_err();
        Ok((0..cases).filter(panics).map(|case| format!("{}, case {case}", incident.name)).collect())
    };
    Ok(incidents.into_par_iter().map(fuzz).collect::<Result<Vec<Vec<String>>>>()?.concat())
}

/// The facts of one outage.
struct Corpus {
    start: Timestamp,
    hosts: Vec<HostId>,
    /// One list for each kind, so that rare kinds change as often as flows.
    facts: Vec<Vec<(HostId, Fact)>>,
    /// All values of each field.
    values: BTreeMap<String, Vec<Value>>,
}

impl Corpus {
    fn of(incident: &Incident) -> Result<Self> {
        let recording = incident.recording()?;
        let mut corpus =
            Self { start: recording.times.mended, hosts: Vec::new(), facts: Vec::new(), values: BTreeMap::new() };
        for (id, host) in replay::run(&recording, &incident.expected, Variant::Original).cluster.hosts() {
            let keys = host.graph.changed_keys(&HostGraph::new(id.clone()));
            corpus.add(id, keys.iter().filter_map(|key| host.graph.fact(key)));
        }
        corpus.add(&HostId::new("samples")?, serde_json::from_str::<BTreeMap<String, Fact>>(SAMPLES)?.into_values());
        Ok(corpus)
    }

    fn add(&mut self, host: &HostId, facts: impl Iterator<Item = Fact>) {
        self.hosts.push(host.clone());
        for fact in facts {
            self.add_values("", &json!(fact));
            match self.facts.iter_mut().find(|kind| discriminant(&kind[0].1) == discriminant(&fact)) {
                Some(kind) => kind.push((host.clone(), fact)),
                None => self.facts.push(vec![(host.clone(), fact)]),
            }
        }
    }

    fn add_values(&mut self, field: &str, value: &Value) {
        self.values.entry(field.to_owned()).or_default().push(value.clone());
        match value {
            Value::Object(fields) => fields.iter().for_each(|(name, value)| self.add_values(name, value)),
            Value::Array(items) => items.iter().for_each(|item| self.add_values(field, item)),
            _ => {}
        }
    }

    fn run_case(&self, seed: u64) {
        let mut random = SmallRng::seed_from_u64(seed);
        let mut writer = ClusterWriter::default();
        for host in &self.hosts {
            let own = self.facts.iter().flatten().filter(|(other, _)| other == host);
            writer.apply(host, own.map(|(_, fact)| FactChange::put(fact.clone())));
        }
        let mut views = ViewKind::ALL.map(|kind| View::new(kind, any_options(kind, &mut random)));
        let mut detector = Detector::new(self.hosts[0].clone(), Timing::REAL);
        let mut tracker = Tracker::default();
        let mut seconds = 0;
        for _ in 0..ROUNDS {
            seconds += if random.random_ratio(1, 12) { 4000 } else { 5 };
            for _ in 0..random.random_range(1..=CHANGES_MAX) {
                self.change(&mut writer, &mut random);
            }
            let now = Moment { uptime: Duration::from_secs(seconds), at: Timestamp(self.start.0 + 1000 * seconds) };
            writer.set_time(now.at);
            let cluster = writer.cluster();
            detector.round(now, &cluster, &[], &diagnosis::LogFindings::default());
            tracker.observe(now, &cluster, &diagnose(&cluster), &diagnosis::Silences::new(&cluster, Vec::new()));
            serialize(&tracker.saved());
            views[random.random_range(0..ViewKind::ALL.len())].update(&cluster);
        }
        let cluster = writer.cluster();
        for view in &mut views {
            view.update(&cluster);
            describe(view, &cluster, self.start);
        }
        serialize(&Unwatched::of(&cluster, &BTreeSet::new()));
        serialize(&report(cluster, self.start));
    }

    /// Does one thing that a member of the mesh can do.
    fn change(&self, writer: &mut ClusterWriter, random: &mut SmallRng) {
        let kind = pick(&self.facts, random);
        let (owner, fact) = pick(kind, random);
        let host = if random.random_ratio(1, 4) { pick(&self.hosts, random) } else { owner };
        match random.random_range(0..50) {
            0 => writer.set_life(host, HostLiveness::Gone { since: self.start }),
            1..4 => writer.set_life(host, HostLiveness::Live),
            4 => writer.set_clock(host, ClockOffset { ahead_ms: *pick(&[i64::MIN, 0, 0, i64::MAX], random) }),
            5..8 => writer.apply(host, [FactChange::Remove(fact.key())]),
            _ => {
                let mutated = (0..random.random_range(1..=6)).fold(fact.clone(), |fact, _| {
                    let mut value = json!(fact);
                    self.mutate("", &mut value, random);
                    serde_json::from_value(value).unwrap_or(fact)
                });
                writer.apply(host, decode_change(mutated.key().to_string().as_bytes(), Some(&encode(&mutated))));
            }
        }
    }

    fn mutate(&self, field: &str, value: &mut Value, random: &mut SmallRng) {
        let others = self.values.get(field).filter(|_| !field.is_empty());
        if let Some(others) = others
            && random.random_ratio(1, 4)
        {
            *value = pick(others, random).clone();
            return;
        }
        match value {
            _ if random.random_ratio(1, 20) => *value = pick(&[json!(null), json!([]), json!({})], random).clone(),
            Value::Object(fields) if !fields.is_empty() => {
                let index = random.random_range(0..fields.len());
                let (name, value) = fields.iter_mut().nth(index).expect("the index is in range");
                self.mutate(name, value, random);
                // A map, such as the labels, takes any key.
                if random.random_ratio(1, 8) {
                    let (name, value) = (format!("{name}{}", pick(&TEXTS, random)), value.clone());
                    fields.insert(name, value);
                }
            }
            Value::Array(items) if !items.is_empty() => {
                let index = random.random_range(0..items.len());
                self.mutate(field, &mut items[index], random);
                items.extend(vec![items[index].clone(); *pick(&[0, 0, 1, 40], random)]);
            }
            Value::Bool(flag) => *flag = !*flag,
            Value::String(text) if random.random() => *text = (*pick(&TEXTS, random)).to_owned(),
            Value::String(text) => {
                let place = text.floor_char_boundary(random.random_range(0..=text.len()));
                text.insert_str(place, &pick(&TEXTS, random).repeat(*pick(&[1, 300], random)));
            }
            _ if random.random_ratio(1, 10) => *value = json!(i32::MIN),
            _ => *value = json!(pick(&NUMBERS, random)),
        }
    }
}

fn pick<'a, T>(items: &'a [T], random: &mut SmallRng) -> &'a T {
    items.choose(random).expect("no list is empty")
}

fn any_options(kind: ViewKind, random: &mut SmallRng) -> ViewOptions {
    let choices =
        ViewOptions::groups(kind).iter().map(|group| (group.id.to_owned(), pick(group.choices, random).0.to_owned()));
    ViewOptions::from_query(kind, &choices.collect())
}

/// Computes everything that the API offers about a view.
fn describe(view: &View, cluster: &Cluster, now: Timestamp) {
    let fetched = FetchedAddresses::new();
    for node in view.nodes() {
        serialize(&Summary::of(node, cluster, now));
        serialize(&Detail::of_view(view, cluster, &node.id, now, &fetched));
    }
    for edge in ViewEdges::of_view(view, cluster).edges {
        serialize(&EdgeDetail::of_view(view, cluster, &edge.source, &edge.target, &fetched));
    }
    let search = Search::parse("é or port:80 or talks-to:db or cpu > 1%").expect("a valid search");
    serialize(&search.find(view, cluster, now));
    serialize(&completions(view, cluster, now));
}

fn serialize(value: &impl Serialize) {
    serde_json::to_writer(sink(), value).expect("the API expects that each value has a JSON form");
}

#[cfg(test)]
mod tests {
    #[test]
    fn hostile_facts_cause_no_panic() {
        assert_eq!(super::run("shop/", 3).expect("readable recordings"), [""; 0]);
    }
}
