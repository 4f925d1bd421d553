//! The file of one outage: compressed lines of JSON. The first line has its [`Times`], and each further one a round of one peer.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result};
use diagnosis::recording::{Recorder, Round};
use serde::{Deserialize, Serialize};
use topology::cluster::ClusterWriter;
use topology::model::fact::{Container, Site};
use topology::model::graph::HostGraph;
use topology::model::signal::Signal;
use topology::model::workload::has_log;
use topology::{Cluster, Netns, Timestamp};

use crate::archive::Archive;

/// When the lab began and ended the outage.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Times {
    /// The score begins here. Earlier rounds have other outages and their repairs.
    #[serde(default)]
    pub(crate) scored: Timestamp,
    pub(crate) broken: Timestamp,
    pub(crate) mended: Timestamp,
}

#[derive(Clone)]
pub(crate) struct Recording {
    pub(crate) times: Times,
    /// The rounds of each peer. The diagnosis is that of the first one.
    pub(crate) peers: Vec<Vec<Round>>,
}

impl Recording {
    /// Takes a period from the files of the peers.
    pub(crate) fn cut(inputs: &[PathBuf], period: Range<Timestamp>, times: Times) -> Result<Self> {
        let cut = |path: &PathBuf| cut(&fs::read_to_string(path)?, &period);
        let peers =
            inputs.iter().map(|path| cut(path).with_context(|| path.display().to_string())).collect::<Result<_>>()?;
        Ok(Self { times, peers })
    }

    pub(crate) fn read(path: &Path) -> Result<Self> {
        let text = String::from_utf8(zstd::decode_all(fs::File::open(path)?)?)?;
        let mut lines = text.lines();
        let times = serde_json::from_str(lines.next().unwrap_or_default())?;
        let rounds: Vec<Round> = lines.map(serde_json::from_str).collect::<Result<_, _>>()?;
        Ok(Self { times, peers: rounds.chunk_by(|one, next| one.peer == next.peer).map(<[_]>::to_vec).collect() })
    }

    /// Whether it has the logs of all containers that ran when the outage began. Old recordings have only those of the suspects.
    pub(crate) fn has_all_logs(&self) -> bool {
        self.peers.iter().all(|rounds| {
            let cluster = cluster_at(rounds, self.times.broken);
            let mut running = cluster.host(&rounds[0].peer).into_iter().flat_map(|own| applications(&own.graph));
            running.all(|container| rounds[0].logs.iter().any(|log| log.container == container.id))
        })
    }

    pub(crate) fn write(&self, path: &Path) -> Result<()> {
        let mut text = serde_json::to_string(&self.times)? + "\n";
        for round in self.peers.iter().flatten() {
            text += &(serde_json::to_string(round)? + "\n");
        }
        fs::write(path, zstd::encode_all(text.as_bytes(), 19)?).with_context(|| path.display().to_string())
    }
}

/// The running containers that come from an image.
pub(crate) fn applications(graph: &HostGraph) -> impl Iterator<Item = &Container> {
    let containers = graph.containers.values().map(Arc::as_ref);
    containers.filter(|it| it.state.has_processes() && has_log(it) && !it.image.is_empty())
}

/// The facts that a peer has had just before a time.
pub(crate) fn cluster_at(rounds: &[Round], at: Timestamp) -> Cluster {
    let mut writer = ClusterWriter::default();
    rounds.iter().take_while(|round| round.at < at).for_each(|round| round.apply(&mut writer));
    writer.cluster()
}

/// Records the rounds of a period again, so that the first one has all facts and all logs.
fn cut(lines: &str, period: &Range<Timestamp>) -> Result<Vec<Round>> {
    let mut writer = ClusterWriter::default();
    let mut recorders = BTreeMap::new();
    let mut rounds = Vec::new();
    let mut archive = Archive::default();
    let mut containers = BTreeSet::new();
    // The peer can be in the middle of the last line.
    for line in lines.split_inclusive('\n').filter(|line| line.ends_with('\n')) {
        let mut round: Round = serde_json::from_str(line)?;
        round.apply(&mut writer);
        round.logs.iter().for_each(|reading| archive.add(reading));
        if round.is_first {
            recorders.clear();
        }
        if period.contains(&round.at) {
            let cluster = writer.cluster();
            // The checks need some seconds to notice the repair of the previous outage.
            if rounds.is_empty() && cluster.hosts().any(|(_, host)| host.graph.checked_sites().any(Site::is_failing)) {
                continue;
            }
            let own = cluster.host(&round.peer).map_or_default(|host| namespaces(&host.graph));
            // All hosts of a lab share one kernel, so a peer also sees the failed connections of the others.
            round.signals.retain(|signal| !matches!(signal, Signal::Attempts { netns, .. } if !own.contains(netns)));
            // They also share the root file system of the machine, which grows with other work.
            round.signals.retain(|signal| !matches!(signal, Signal::Filling { object, .. } if object == "/"));
            let recorder = recorders.entry(round.peer.clone()).or_insert_with(|| Recorder::new(round.peer.clone()));
            rounds.push(recorder.round(round.at, &cluster, &round.signals, &[]));
            containers
                .extend(cluster.host(&round.peer).into_iter().flat_map(|host| host.graph.containers.keys().cloned()));
        }
    }
    let first = rounds.first_mut().context("the period has no rounds")?;
    first.logs = containers.iter().filter_map(|container| archive.excerpt(container, period)).collect();
    Ok(rounds)
}

fn namespaces(graph: &HostGraph) -> HashSet<Netns> {
    graph.processes.values().filter_map(|process| process.netns).chain(graph.host.netns).collect()
}
