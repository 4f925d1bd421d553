//! The peer that is measured. Like the hub of the crate `node`, it decodes the changes of its mesh and publishes the cluster.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use gossip::mesh::{Config, Input, Mesh, Output, Role, Time};
use gossip::wire::signing::ClusterId;
use gossip::{EntryChange, Epoch, OriginId, PeerId, ReplicaLimits};
use rustix::time::{ClockId, clock_gettime};
use topology::cluster::ClusterWriter;
use topology::model::codec;
use topology::{Cluster, HostId};
use tracing::trace_span;

use super::workload::{Round, key_of};
use super::{Measurement, Workload, heap, time_stages};

/// The time stands still, so no timer of the mesh runs.
const NOW: Time = Time::ZERO;

/// A peer with one neighbour.
#[derive(Debug)]
pub struct Receiver {
    mesh: Mesh,
    neighbour: PeerId,
    host_ids: BTreeMap<PeerId, HostId>,
    writer: ClusterWriter,
    /// The published cluster. Readers hold it while the next one is built.
    cluster: Cluster,
}

impl Receiver {
    /// Measures one pass through a workload.
    ///
    /// # Panics
    /// If the peer refuses or ignores a part of the workload.
    #[must_use]
    pub fn measure(workload: &Workload) -> Measurement {
        let mut receiver = Receiver::before(workload);
        let cpu_before = process_cpu_time();
        let stages = time_stages(|| receiver.receive(workload)).map(|time| time / workload.rounds());
        let cpu_time = Some((process_cpu_time() - cpu_before) / workload.rounds());
        let bytes_per_host = heap::bytes_per_host(receiver, workload.hosts);
        Measurement { time: stages.iter().sum(), cpu_time, stages: Some(stages), bytes_per_host }
    }

    /// A peer that is ready for the measured part of a workload.
    #[must_use]
    pub fn before(workload: &Workload) -> Receiver {
        let (key, peer) = key_of(u32::MAX);
        let config = Config {
            role: Role::Member,
            cluster: ClusterId::OPEN,
            agent: "scope/bench".to_owned(),
            addresses: Vec::new(),
            limits: ReplicaLimits::default(),
            forget_after: Duration::from_secs(600),
        };
        let mut mesh = Mesh::new(config, OriginId { peer, epoch: Epoch(1) }, Arc::new(key), [0; 32], NOW);
        let neighbour = workload.neighbour;
        mesh.handle(NOW, Input::Up { peer: neighbour, address: ([10, 1, 0, 1], 4030).into(), dialed: true });
        let mut receiver = Receiver {
            mesh,
            neighbour,
            host_ids: BTreeMap::new(),
            writer: ClusterWriter::default(),
            cluster: Cluster::default(),
        };
        workload.before.iter().for_each(|round| receiver.receive_round(round));
        receiver
    }

    /// Receives the measured part of a workload.
    ///
    /// # Panics
    /// If the peer refuses or ignores a part of it.
    pub fn receive(&mut self, workload: &Workload) {
        workload.measured.iter().for_each(|round| self.receive_round(round));
    }

    /// The cluster that was last published.
    #[must_use]
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    fn receive_round(&mut self, round: &Round) {
        let applied = self.mesh.counters().applied;
        for frame in &round.frames {
            self.mesh.handle(NOW, Input::Received { from: self.neighbour, frame: frame.clone() });
            self.perform();
        }
        assert_eq!(self.mesh.counters().applied - applied, round.intervals.len() as u64, "applied intervals");
        let _stage = trace_span!("cluster").entered();
        self.cluster = self.writer.cluster();
    }

    fn perform(&mut self) {
        while let Some(output) = self.mesh.poll_output() {
            match output {
                Output::Changed { interval, held, differences } => {
                    let changes = differences.as_deref().unwrap_or_else(|| interval.changes_after(held));
                    self.take_changes(interval.origin().peer, changes);
                }
                Output::Send { to, frame } => self.mesh.handle(NOW, Input::Sent { to, bytes: frame.len() }),
                Output::Disconnect { why, .. } => panic!("the peer has closed its link: {why:?}"),
                _ => {}
            }
        }
    }

    fn take_changes(&mut self, peer: PeerId, changes: &[EntryChange]) {
        let decode = |change: &EntryChange| codec::decode_change(change.key.as_bytes(), change.value.as_deref()).ok();
        let facts: Vec<_> = trace_span!("decode").in_scope(|| changes.iter().filter_map(decode).collect());
        let _stage = trace_span!("cluster").entered();
        let host = self.host_ids.entry(peer).or_insert_with(|| HostId::new(&peer.to_string()).expect("base58"));
        self.writer.apply(host, facts);
    }
}

fn process_cpu_time() -> Duration {
    clock_gettime(ClockId::ProcessCPUTime).try_into().expect("a CPU time is not negative")
}
