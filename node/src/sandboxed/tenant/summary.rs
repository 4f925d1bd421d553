//! A summary of a tenant that needs no cluster: its hosts, and whether it can have a problem.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use gossip::mesh::{Mesh, PeerLiveness};
use gossip::{EntryChange, EntryKey, PeerId};
use topology::cluster::objects::NodeState;
use topology::model::codec;
use topology::model::fact::Fact;
use topology::model::graph::FactChange;
use topology::{ClusterId, HostId};
use tracing::info;

use crate::sandboxed::roster::LEAVE_KEY;
use crate::shared::host_id;

/// Maximum length of the name of a host here, in bytes.
const NAME_BYTES_MAX: usize = 253;

/// The state of a tenant in brief.
#[derive(Clone, Debug, Default)]
pub struct TenantSummary {
    /// The hosts that have not left.
    pub(super) hosts: BTreeMap<HostId, KnownHost>,
    /// The symptoms, the failing sites, the objects with a trouble, and the statuses of hosts whose facts are incomplete.
    alarms: Arc<BTreeSet<(PeerId, EntryKey)>>,
    /// The facts that show whether each ready node of Kubernetes has a peer.
    nodes: Arc<BTreeMap<(PeerId, EntryKey), NodeFact>>,
    /// Counts the changes that can change the problems.
    changes: u64,
    /// The number of these changes that an open map shows.
    pub(super) version: u64,
    /// Size of the facts of all hosts.
    pub fact_bytes: usize,
}

#[derive(Clone, Debug)]
pub(super) struct KnownHost {
    pub(super) name: String,
    pub(super) life: PeerLiveness,
}

/// What a fact says about the node of a cluster with this name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum NodeFact {
    IsReady((ClusterId, String)),
    HasPeer((ClusterId, String)),
}

impl TenantSummary {
    /// Number of hosts that report.
    #[must_use]
    pub fn live_hosts(&self) -> usize {
        self.hosts.values().filter(|host| host.life == PeerLiveness::Live).count()
    }

    /// Whether the tenant certainly has no problem.
    pub(super) fn is_quiet(&self) -> bool {
        self.alarms.is_empty() && self.live_hosts() == self.hosts.len() && !self.has_node_without_peer()
    }

    fn has_node_without_peer(&self) -> bool {
        let facts = BTreeSet::from_iter(self.nodes.values());
        let lacks_peer = |node: &(ClusterId, String)| !facts.contains(&NodeFact::HasPeer(node.clone()));
        facts.iter().any(|fact| matches!(fact, NodeFact::IsReady(node) if lacks_peer(node)))
    }

    /// Notes that the map is up to date. Returns whether this is news.
    pub(super) fn publish(&mut self) -> bool {
        std::mem::replace(&mut self.version, self.changes) != self.changes
    }

    /// Takes the new entries of a peer.
    pub(super) fn observe(&mut self, mesh: &Mesh, peer: PeerId, changes: &[EntryChange]) {
        self.fact_bytes = mesh.replica().bytes();
        for change in changes {
            match change.key.as_bytes().split(|byte| *byte == b'/').next().unwrap_or_default() {
                b"host" | LEAVE_KEY => self.update_host(mesh, peer),
                b"silence" | b"complete" => self.changes += 1,
                b"status" => {
                    let status = decode(change.key.as_bytes(), change.value.as_deref());
                    let has_gaps = matches!(status, Some(Fact::Status(it)) if it.is_starting || !it.stopped.is_empty());
                    self.set_alarm(peer, change, has_gaps);
                }
                b"workload" if !self.alarms.is_empty() => self.changes += 1,
                b"symptom" => self.set_alarm(peer, change, change.value.is_some()),
                b"pod" | b"object" | b"site" | b"member" => {
                    let fact = decode(change.key.as_bytes(), change.value.as_deref());
                    self.set_node(peer, change, fact.as_ref().and_then(NodeFact::of));
                    let is_on = match fact {
                        Some(Fact::Pod(object) | Fact::Object(object)) => object.trouble.is_some(),
                        Some(Fact::Site(site)) => site.is_failing(),
                        _ => false,
                    };
                    self.set_alarm(peer, change, is_on);
                }
                _ => {}
            }
        }
    }

    /// Reads the name and the liveness of a peer, and logs what has changed.
    pub(super) fn update_host(&mut self, mesh: &Mesh, peer: PeerId) {
        let Some(Fact::Host(host)) = decode(b"host", mesh.entry(peer, b"host").as_deref()) else { return };
        let life = mesh.life(peer);
        let name = &host.name[..host.name.floor_char_boundary(NAME_BYTES_MAX)];
        if life != PeerLiveness::Live && mesh.entry(peer, LEAVE_KEY).is_some() {
            return self.remove(peer, "host left");
        }
        let before = self.hosts.insert(host_id(peer), KnownHost { name: name.to_owned(), life }).map(|host| host.life);
        let event = match (before, life) {
            _ if before == Some(life) => return,
            (None, _) => "host joined",
            (_, PeerLiveness::Live) => "host returned",
            (_, PeerLiveness::Suspect) => "host is silent",
            (_, PeerLiveness::Gone) => "host is lost",
        };
        info!(%peer, host = name, "{event}");
        self.changes += 1;
    }

    pub(super) fn forget(&mut self, mesh: &Mesh, peer: PeerId) {
        self.fact_bytes = mesh.replica().bytes();
        Arc::make_mut(&mut self.alarms).retain(|(of, _)| *of != peer);
        Arc::make_mut(&mut self.nodes).retain(|(of, _), _| *of != peer);
        self.remove(peer, "host forgotten");
    }

    fn remove(&mut self, peer: PeerId, event: &str) {
        if let Some(host) = self.hosts.remove(&host_id(peer)) {
            info!(%peer, host = host.name, "{event}");
        }
        self.changes += 1;
    }

    fn set_alarm(&mut self, peer: PeerId, change: &EntryChange, is_on: bool) {
        let alarms = Arc::make_mut(&mut self.alarms);
        let alarm = (peer, change.key.clone());
        let was_on = if is_on { !alarms.insert(alarm) } else { alarms.remove(&alarm) };
        self.changes += u64::from(is_on || was_on);
    }

    fn set_node(&mut self, peer: PeerId, change: &EntryChange, fact: Option<NodeFact>) {
        let key = (peer, change.key.clone());
        if self.nodes.get(&key) == fact.as_ref() {
            return;
        }
        let nodes = Arc::make_mut(&mut self.nodes);
        match fact {
            Some(fact) => nodes.insert(key, fact),
            None => nodes.remove(&key),
        };
        self.changes += 1;
    }
}

impl NodeFact {
    fn of(fact: &Fact) -> Option<Self> {
        match fact {
            Fact::Object(node) if NodeState::of(node) == Some(NodeState::Ready) => {
                Some(Self::IsReady((node.cluster.clone(), node.name.clone())))
            }
            Fact::Member(member) => Some(Self::HasPeer((member.cluster.clone(), member.node.clone()))),
            _ => None,
        }
    }
}

fn decode(key: &[u8], value: Option<&[u8]>) -> Option<Fact> {
    let FactChange::Put(fact) = codec::decode_change(key, value).ok()? else { return None };
    Some(*fact)
}
