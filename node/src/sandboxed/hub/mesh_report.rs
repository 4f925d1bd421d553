//! Builds the report about the mesh that `/api/peers` returns.

use std::time::Duration;

use api::peers::{DiscoveryNameReport, LinkDirection, LocalPeerReport, PeerLinkReport, PeerReport, ReportedLiveness};
use gossip::mesh::{LinkStatus, PeerLiveness, PeerStatus, ReachedLimit};
use gossip_net::discovery::{DiscoveryStatus, LookupOutcome, RegistrationStatus, WeaveError};
use topology::cluster::HostEntry;
use topology::{Cluster, HostId, HostLiveness, Timestamp};

use crate::sandboxed::network::LocalMeshStatus;

impl LocalMeshStatus {
    /// Builds the report. The local peer is the first of `peers`. `host_ids` has the same order as `peers`.
    pub(super) fn report(
        &self,
        now: Timestamp,
        (peers, host_ids): (&[PeerStatus], &[HostId]),
        cluster: &Cluster,
    ) -> api::peers::MeshReport {
        let me = peers.first();
        let discovery = &self.discovery;
        let mut problems = self.problems.clone();
        if peers.iter().skip(1).all(|peer| peer.life != PeerLiveness::Live) {
            problems.extend(unknown_peer(discovery));
        }
        problems.extend(self.reached_limits.iter().map(|limit| self.limit_problem(limit)));
        problems.extend(failed("cannot register in DNS", &discovery.dns));
        // Most hosts do not run weaveDNS, so its absence is no problem.
        if !matches!(discovery.weave, RegistrationStatus::Failed(WeaveError::Absent { .. })) {
            problems.extend(failed("cannot register in weaveDNS", &discovery.weave));
        }
        api::peers::MeshReport {
            at: now,
            mesh: LocalPeerReport {
                open: self.open,
                listen: self.listen.clone(),
                epoch: me.map_or(0, |me| me.origin.epoch.0),
                version: me.map_or(0, |me| me.version.0),
                waiting_changes: self.backlog.delayed + self.backlog.without_room,
                waiting: self.backlog.delay,
                problems,
                service: self.service.clone(),
            },
            discovery: discovery_names(discovery),
            peers: peers
                .iter()
                .zip(host_ids)
                .enumerate()
                .skip(self.hides_self.into())
                .map(|(index, (peer, host_id))| row(index == 0, peer, host_id, cluster))
                // A peer without facts only shows the map, for example `scope open`. If it is silent, somebody has closed it.
                .filter(|peer| peer.life == ReportedLiveness::Live || cluster.host(&peer.id).is_some())
                .collect(),
        }
    }
}

impl LocalMeshStatus {
    /// Describes a reached limit. In an open mesh, an untrusted client may be the cause, so the text says how to keep untrusted addresses
    /// out. [`ReachedLimit::Origin`] needs no such advice, because it affects only the facts of one peer.
    fn limit_problem(&self, limit: &ReachedLimit) -> String {
        match limit {
            ReachedLimit::Origin { .. } => limit.to_string(),
            _ if !self.open => limit.to_string(),
            _ => format!("{limit}. To keep strangers out, start all peers with the same --secret-file"),
        }
    }
}

/// The problem of the first PEER argument that has no address.
fn unknown_peer(discovery: &DiscoveryStatus) -> Option<String> {
    discovery.names.iter().find_map(|name| match &name.outcome {
        LookupOutcome::Failed { error, .. } if !name.is_mesh => {
            Some(format!("the peer {} is not found, so this host is alone: {error}", name.name))
        }
        _ => None,
    })
}

fn failed<E: std::fmt::Display>(what: &str, registration: &RegistrationStatus<E>) -> Option<String> {
    match registration {
        RegistrationStatus::Failed(error) => Some(format!("{what}: {error}")),
        _ => None,
    }
}

fn discovery_names(discovery: &DiscoveryStatus) -> Vec<DiscoveryNameReport> {
    let looked_up = discovery.names.iter().map(|name| DiscoveryNameReport {
        name: name.name.clone(),
        state: match &name.outcome {
            LookupOutcome::Found { server, .. } => format!("found by {server}"), // the addresses have their own field
            other => other.to_string(),
        },
        addresses: match &name.outcome {
            LookupOutcome::Found { addresses, .. } => addresses.clone(),
            _ => Vec::new(),
        },
    });
    looked_up.collect()
}

fn row(is_self: bool, peer: &PeerStatus, host_id: &HostId, cluster: &Cluster) -> PeerReport {
    PeerReport {
        id: host_id.clone(),
        host: cluster.host(host_id).map_or_default(|entry| entry.graph.host.name.clone()),
        addresses: peer.addresses.clone(),
        agent: peer.agent.clone(),
        life: match peer.life {
            PeerLiveness::Live => ReportedLiveness::Live,
            PeerLiveness::Suspect => ReportedLiveness::Suspect,
            PeerLiveness::Gone => ReportedLiveness::Gone,
        },
        silence: peer.silent,
        lag: peer.lag,
        clock_ahead_ms: None, // see `MeshClocks::complete_report`
        link: peer.link.map(link),
        epoch: peer.origin.epoch.0,
        version: peer.version.0,
        is_self,
    }
}

/// The row of a host that only the roster knows.
pub(super) fn forgotten_peer(now: Timestamp, host: &HostEntry) -> Option<PeerReport> {
    let is_awaited = matches!(host.life, HostLiveness::Suspect { .. });
    Some(PeerReport {
        id: host.graph.peer.clone(),
        host: host.graph.host.name.clone(),
        addresses: Vec::new(),
        agent: crate::shared::agent(&host.graph.host.scope_version),
        life: if is_awaited { ReportedLiveness::Suspect } else { ReportedLiveness::Gone },
        silence: Duration::from_secs(host.life.stale()?.since?.seconds_until(now)),
        lag: 0,
        clock_ahead_ms: None,
        link: None,
        epoch: 0,
        version: 0,
        is_self: false,
    })
}

fn link(link: LinkStatus) -> PeerLinkReport {
    let LinkStatus { address, dialed, rtt, bytes_in, bytes_out, .. } = link;
    let direction = if dialed { LinkDirection::Outgoing } else { LinkDirection::Incoming };
    PeerLinkReport { address, direction, rtt, bytes_in, bytes_out }
}
