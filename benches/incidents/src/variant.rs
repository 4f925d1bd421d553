//! Variants of a recording, such as other names or times, that should not change its diagnosis.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use diagnosis::LogReading;
use diagnosis::recording::Round;
use logs::Line;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use topology::HostId;
use topology::model::fact::Fact;
use topology::model::image_name::image_name;
use topology::model::signal::Signal;
use topology::model::workload::labels::{POD_NAME, POD_NAMESPACE};
use topology::model::workload::{Workload, is_monitor};

use crate::expectation::Expected;
use crate::recording::Recording;
use crate::{distraction, traffic};

/// All times move by this many milliseconds, which is no multiple of a round or a minute.
const SHIFT_MS: u64 = 400 * 86_400_000 + 37_777;

/// A number in this range is a time, in milliseconds since 1970.
const TIMES: std::ops::Range<u64> = 1_700_000_000_000..3_000_000_000_000;

/// The fields with names of hosts, containers, images and servers.
const NAME_FIELDS: &[&str] = &[
    "name",
    "names",
    "image",
    "com.docker.compose.project",
    "com.docker.compose.service",
    "object",
    "namespace",
    "node",
    "workload",
    "former_workload",
    "backends",
    "subject",
    POD_NAME,
    POD_NAMESPACE,
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Variant {
    Original,
    /// It happens on another day, and the symptoms of the other hosts arrive three seconds late.
    ShiftedTimes,
    /// The hosts swap their IDs, by which the cluster orders them.
    ReorderedHosts,
    /// All hosts, projects, workloads and images have other names, in the opposite order. Only monitors keep theirs.
    OtherNames,
    FewRequests,
    ManyRequests,
    LostSamples,
    /// An innocent workload gets a new image just before the outage.
    Deployment,
    /// A file that all containers mount is edited just before the outage.
    SharedEdit,
    /// Each log has a steady trickle of varied errors.
    NoisyLogs,
}

impl fmt::Display for Variant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Original => "as recorded",
            Self::ShiftedTimes => "with shifted times",
            Self::ReorderedHosts => "with reordered hosts",
            Self::OtherNames => "with other names",
            Self::FewRequests => "with a tenth of the requests",
            Self::ManyRequests => "with ten times the requests",
            Self::LostSamples => "with lost samples",
            Self::Deployment => "with a harmless deployment",
            Self::SharedEdit => "with an edited shared file",
            Self::NoisyLogs => "with noisy logs",
        })
    }
}

impl Variant {
    pub(crate) const ALL: [Self; 10] = [
        Self::Original,
        Self::ShiftedTimes,
        Self::ReorderedHosts,
        Self::OtherNames,
        Self::FewRequests,
        Self::ManyRequests,
        Self::LostSamples,
        Self::Deployment,
        Self::SharedEdit,
        Self::NoisyLogs,
    ];

    /// Whether the detectors see other evidence than in the lab, so that they may fairly come to another result.
    pub(crate) fn changes_evidence(self) -> bool {
        !matches!(self, Self::Original | Self::ShiftedTimes | Self::ReorderedHosts | Self::OtherNames)
    }

    pub(crate) fn of<'a>(self, recording: &'a Recording, expected: &Expected) -> Cow<'a, Recording> {
        let changed = |change: &dyn Fn(&str, &mut Value)| {
            // Most signals are about requests, and these have neither times nor names.
            let signal = |signal: &Signal| {
                if matches!(signal, Signal::Requests { .. }) { signal.clone() } else { edited(signal, change) }
            };
            let round = |round: &Round| Round {
                peer: round.peer.clone(),
                at: edited(&round.at, change),
                is_first: round.is_first,
                hosts: edited(&round.hosts, change),
                signals: round.signals.iter().map(signal).collect(),
                logs: round.logs.iter().map(|log| self.of_log(log)).collect(),
            };
            let peers = recording.peers.iter().map(|rounds| rounds.iter().map(round).collect());
            Cow::Owned(Recording { times: edited(&recording.times, change), peers: peers.collect() })
        };
        let with = |change: &dyn Fn(&mut Recording)| {
            let mut recording = recording.clone();
            change(&mut recording);
            Cow::Owned(recording)
        };
        let with_traffic =
            |change: fn(&mut Round)| with(&|recording| recording.peers.iter_mut().flatten().for_each(change));
        match self {
            Self::Original => Cow::Borrowed(recording),
            Self::FewRequests => with_traffic(traffic::thin_out),
            Self::ManyRequests => with_traffic(traffic::multiply),
            Self::LostSamples => with_traffic(traffic::lose_samples),
            Self::Deployment => with(&|recording| distraction::deploy(recording, |name| expected.is_innocent(name))),
            Self::SharedEdit => with(&distraction::edit_shared_file),
            Self::NoisyLogs => with(&distraction::add_noise),
            Self::ShiftedTimes => changed(&|_, value| {
                if let Some(time) = value.as_u64().filter(|number| TIMES.contains(number)) {
                    *value = (time + SHIFT_MS).into();
                }
            }),
            Self::ReorderedHosts => Cow::Owned(reordered(recording)),
            Self::OtherNames => {
                let words = words_of_names(recording);
                let rename = |field: &str, value: &mut Value| {
                    if let Some(text) = value.as_str().filter(|_| NAME_FIELDS.contains(&field)) {
                        *value = with_words(text, |word| words.contains(word)).into();
                    }
                };
                // The key of an object is a hash of its names.
                let objects = facts(recording).filter(|fact| matches!(fact, Fact::Pod(_) | Fact::Object(_)));
                let keys =
                    BTreeMap::from_iter(objects.map(|fact| (fact.key().to_string(), edited(fact, &rename).key())));
                changed(&|field, value| match value.as_str().and_then(|text| keys.get(text)) {
                    Some(key) => *value = key.to_string().into(),
                    None => rename(field, value),
                })
            }
        }
    }

    fn of_log(self, log: &LogReading) -> LogReading {
        let shift = Duration::from_millis(if self == Self::ShiftedTimes { SHIFT_MS } else { 0 });
        let shifted = |line: &Line| Line { time: line.time + shift, ..line.clone() };
        LogReading {
            container: log.container.clone(),
            lines: log.lines.iter().map(shifted).collect(),
            health_check: log.health_check.iter().map(shifted).collect(),
            ..*log
        }
    }

    pub(crate) fn mesh_delay_ms(self) -> u64 {
        if self == Self::ShiftedTimes { 3000 } else { 0 }
    }

    pub(crate) fn renaming(self, recording: &Recording) -> Renaming {
        Renaming(if self == Self::OtherNames { words_of_names(recording) } else { BTreeSet::new() })
    }
}

/// The words of a recording that a variant replaces.
#[derive(Debug, Default)]
pub(crate) struct Renaming(BTreeSet<String>);

impl Renaming {
    /// Gives a text the names of the lab again.
    pub(crate) fn undo(&self, text: &str) -> String {
        with_words(text, |word| self.0.contains(&with_words(word, |_| true)))
    }
}

fn reordered(recording: &Recording) -> Recording {
    let mut ids: Vec<HostId> = recording.peers.iter().map(|rounds| rounds[0].peer.clone()).collect();
    ids.sort();
    let opposite = |id: &HostId| {
        ids.iter().position(|own| own == id).map_or(id, |position| &ids[ids.len() - 1 - position]).clone()
    };
    let swap = |round: &Round| {
        let hosts = round.hosts.iter().map(|(id, changes)| (opposite(id), changes.clone())).collect();
        let mut round = Round { peer: opposite(&round.peer), hosts, ..round.clone() };
        for fact in round.hosts.values_mut().flatten().flat_map(|changes| &mut changes.facts) {
            if let Fact::Site(site) = fact {
                site.workload
                    .iter_mut()
                    .chain(&mut site.proxy)
                    .for_each(|end| end.host = end.host.as_ref().map(opposite));
            }
        }
        round
    };
    Recording {
        times: recording.times,
        peers: recording.peers.iter().map(|rounds| rounds.iter().map(swap).collect()).collect(),
    }
}

fn facts(recording: &Recording) -> impl Iterator<Item = &Fact> {
    let changes = recording.peers.iter().flatten().flat_map(|round| round.hosts.values().flatten());
    changes.flat_map(|changes| &changes.facts)
}

/// The words in the names of the hosts, workloads and images.
fn words_of_names(recording: &Recording) -> BTreeSet<String> {
    let names = facts(recording).flat_map(|fact| match fact {
        Fact::Host(host) => vec![host.name.clone()],
        Fact::Container(container) if !container.image.is_empty() || container.is_application => {
            let workload = Workload::of(container);
            vec![workload.project.to_owned(), workload.name.into_owned(), image_name(&container.image).to_owned()]
        }
        _ => Vec::new(),
    });
    let names: BTreeSet<String> = names.collect();
    let words = names.iter().flat_map(|name| name.split(|letter: char| !letter.is_ascii_lowercase()));
    // The peer is recognised by the name of its program, and the DNS of Kubernetes by its namespace.
    words.filter(|word| !is_monitor(word) && !["scope", "kube", "system"].contains(word)).map(str::to_owned).collect()
}

/// Mirrors the alphabet in the chosen words: `a` becomes `z`, and `b` becomes `y`.
fn with_words(text: &str, is_chosen: impl Fn(&str) -> bool) -> String {
    let parts = text.as_bytes().chunk_by(|one, next| one.is_ascii_lowercase() == next.is_ascii_lowercase());
    let bytes = parts.flat_map(|part| {
        let is_mirrored = part[0].is_ascii_lowercase() && std::str::from_utf8(part).is_ok_and(&is_chosen);
        part.iter().map(move |byte| if is_mirrored { b'z' - byte + b'a' } else { *byte })
    });
    String::from_utf8(bytes.collect()).expect("only ASCII has changed")
}

/// Calls `change` for each number and text in the JSON of a value, with the name of its field.
fn edited<T: Serialize + DeserializeOwned>(value: &T, change: &dyn Fn(&str, &mut Value)) -> T {
    fn walk(field: &str, value: &mut Value, change: &dyn Fn(&str, &mut Value)) {
        match value {
            Value::Object(fields) => fields.iter_mut().for_each(|(field, value)| walk(field, value, change)),
            Value::Array(values) => values.iter_mut().for_each(|value| walk(field, value, change)),
            _ => change(field, value),
        }
    }
    let mut json = serde_json::to_value(value).expect("plain data");
    walk("", &mut json, change);
    serde_json::from_value(json).expect("the types of the values are the same")
}
