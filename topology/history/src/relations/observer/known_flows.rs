//! The flows of this host with their endpoints. They stay known for a while after the flow or one of its endpoints has ended.

use std::sync::Arc;
use std::time::Duration;

use foldhash::HashMap;
use topology::cluster::HostEntry;
use topology::cluster::resolve::Edge;
use topology::model::fact::{Flow, FlowKey, RemoteName};
use topology::model::graph::HostGraph;
use topology::{Endpoint, Netns, Timestamp};

use super::End;
use super::endpoint_names::is_starting;
use super::waiting::LocalEnd;

/// Time for which a removed flow stays known. Its last usage can arrive and wait during this time.
const KEPT: Duration = Duration::from_secs(40);

/// Maximum number of removed flows that stay known. With more of them, only the most recently removed ones stay.
const REMOVED_MAX: usize = 8192;

#[derive(Debug, Default)]
pub(super) struct KnownFlows {
    flows: HashMap<FlowKey, KnownFlow>,
    /// The [`HostEntry::version`] that was read last.
    version: u64,
    /// Counts the versions that were read.
    readings: u64,
}

/// The most precise endpoints that the cluster has had for a flow.
#[derive(Clone, Debug, Default)]
pub(super) struct KnownFlow {
    /// For a flow that a docker-proxy has accepted, this is the container behind the proxy, if the flow has an edge.
    pub(super) local: Option<Endpoint>,
    pub(super) remote: Option<Endpoint>,
    /// See [`Edge::server_socket`]. `None` if the flow has never had an edge.
    pub(super) server_socket: Option<(Option<Netns>, u16)>,
    pub(super) names: Option<Arc<RemoteName>>,
    /// See [`HostEntry::is_proxy_hop`].
    pub(super) is_proxy_hop: bool,
    /// When the flow began, or got another remote endpoint.
    pub(super) since: Duration,
    /// A cache for the end of `local`.
    pub(super) local_end: Option<LocalEnd>,
    /// A cache for the end of `remote`, or for its DNS name.
    pub(super) remote_end: Option<Arc<End>>,
    /// The serial number and the start of the flow. If they change, the key stands for other connections.
    identity: (u32, Timestamp),
    /// The last of [`KnownFlows::readings`] that had this flow.
    reading: u64,
    removed_at: Option<Duration>,
}

impl KnownFlows {
    pub(super) fn get_mut(&mut self, key: &FlowKey) -> Option<&mut KnownFlow> {
        self.flows.get_mut(key)
    }

    /// Reads the flows of this host, if its facts or edges have changed.
    pub(super) fn follow(&mut self, own: &HostEntry, now: Duration) {
        if std::mem::replace(&mut self.version, own.version) == own.version {
            return;
        }
        self.readings += 1;
        for (flow, edge) in own.flows_with_edges() {
            let known = self.flows.entry(flow.key).or_default();
            if known.reading == 0 || known.identity != (flow.serial, flow.first_seen) {
                *known = KnownFlow { identity: (flow.serial, flow.first_seen), since: now, ..KnownFlow::default() };
            }
            (known.reading, known.removed_at) = (self.readings, None);
            match edge {
                Some(edge) => known.take_edge(edge, now),
                None => known.take_owner(own, flow),
            }
            known.take_names(&own.graph, flow);
        }
        let is_crowded = self.flows.len() > own.graph.flows.values().len() + REMOVED_MAX;
        let kept = if is_crowded { Duration::ZERO } else { KEPT };
        self.flows.retain(|_, known| {
            known.reading == self.readings || now.saturating_sub(*known.removed_at.get_or_insert(now)) <= kept
        });
        if self.flows.capacity() > 4 * self.flows.len() {
            self.flows.shrink_to(2 * self.flows.len());
        }
    }
}

impl KnownFlow {
    fn take_edge(&mut self, edge: &Edge, now: Duration) {
        self.is_proxy_hop = false;
        self.set_local(edge.local_endpoint());
        let remote = match (edge.remote_endpoint(), &*edge.servers) {
            (Endpoint::Host(_), [only_server]) => only_server,
            (remote, _) => remote,
        };
        // If the remote endpoint ends or its host is forgotten, the connections still have led to this endpoint.
        if self.remote.as_ref().is_some_and(|known| precision(known) > precision(remote)) {
            return;
        }
        self.server_socket = Some(edge.server_socket);
        if self.remote.as_ref() != Some(remote) {
            (self.remote, self.remote_end, self.since) = (Some(remote.clone()), None, now);
        }
    }

    fn take_owner(&mut self, own: &HostEntry, flow: &Flow) {
        self.is_proxy_hop |= own.is_proxy_hop(flow);
        // While a container starts, older flows with its address lead to it, or to its host. That edge is withdrawn later.
        let is_withdrawn = |endpoint: &mut Endpoint| {
            endpoint.peer() == Some(&own.graph.peer) && (matches!(endpoint, Endpoint::Host(_)) || is_starting(endpoint))
        };
        if self.remote.take_if(is_withdrawn).is_some() {
            self.remote_end = None;
        }
        if let Some(owner) = own.owner_of(flow).filter(|_| self.server_socket.is_none()) {
            self.set_local(&owner);
        }
    }

    fn set_local(&mut self, endpoint: &Endpoint) {
        // The fact of a container can be removed before that of its process.
        let has_lost_container =
            endpoint.container().is_none() && self.local.as_ref().and_then(Endpoint::container).is_some();
        if self.local.as_ref() != Some(endpoint) && !has_lost_container {
            (self.local, self.local_end) = (Some(endpoint.clone()), None);
        }
    }

    fn take_names(&mut self, graph: &HostGraph, flow: &Flow) {
        if self.remote.as_ref().and_then(Endpoint::peer).is_none()
            && let Some(names) = graph.names.get(&flow.key.remote.to_canonical())
            && names.received_by(flow.netns).next().is_some()
        {
            self.names = Some(names.clone());
        }
    }
}

fn precision(endpoint: &Endpoint) -> u8 {
    match endpoint {
        Endpoint::Service(_) | Endpoint::Unknown { .. } | Endpoint::Internet => 0,
        Endpoint::Host(_) => 1,
        Endpoint::Process { process, container: None, .. } if process.container.is_some() => 2,
        Endpoint::Container { .. } | Endpoint::Process { .. } => 3,
    }
}
