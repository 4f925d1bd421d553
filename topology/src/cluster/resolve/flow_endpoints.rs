//! The endpoints of single flows, for readers that also need the flows without an edge.

use std::net::IpAddr;

use super::Edge;
use crate::cluster::HostEntry;
use crate::cluster::claims::Endpoint;
use crate::model::fact::{Direction, Flow};

impl HostEntry {
    /// All flows in the order of their keys, each with its edge.
    pub fn flows_with_edges(&self) -> impl Iterator<Item = (&Flow, Option<&Edge>)> {
        let mut edges = self.edges.values().peekable();
        self.graph.flows.values().map(move |flow| (flow, edges.next_if(|edge| edge.is_of(flow))))
    }

    /// The endpoint at the local end of a flow. `None` if its process has no fact, or if containers share its namespace.
    #[must_use]
    pub fn owner_of(&self, flow: &Flow) -> Option<Endpoint> {
        self.owner(flow.key.owner)
    }

    /// Whether an endpoint of this host is a docker-proxy.
    #[must_use]
    pub fn is_docker_proxy(&self, endpoint: &Endpoint) -> bool {
        self.claims.is_docker_proxy(endpoint)
    }

    /// Whether a flow is one end of the connections from a docker-proxy to its container.
    #[must_use]
    pub fn is_proxy_hop(&self, flow: &Flow) -> bool {
        let key = flow.key;
        match key.direction {
            Direction::Outgoing => self.claims.is_of_proxy(flow),
            Direction::Incoming => {
                self.claims.addresses.contains(&key.remote.to_canonical())
                    && self.claims.proxied.contains(&(flow.netns, key.protocol, key.port))
            }
        }
    }

    /// Whether a server can see the `client` of an outgoing flow of this host at `address`.
    #[must_use]
    pub fn may_appear_at(&self, flow: &Flow, client: &Endpoint, address: IpAddr) -> bool {
        self.claims.may_be_from(flow, client, address.to_canonical())
    }
}
