//! Numbers for endpoints. Numbers are cheaper to compare and to look up than ids.

use std::hash::Hash;
use std::net::IpAddr;

use foldhash::HashMap;

use crate::cluster::claims::Endpoint;
use crate::model::address::IpNetwork;
use crate::model::fact::Protocol;
use crate::model::id::{ContainerId, HostId, ProcessId};

/// An endpoint, with numbers in place of ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum EndpointNumber {
    Process(usize, ProcessId),
    Container(usize),
    Host(usize),
    Service(usize),
    Unknown(IpNetwork),
    Internet,
}

/// One end of a report: the endpoint, its host and its container.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct NumberedEndpoint {
    pub(super) ident: EndpointNumber,
    pub(super) host: Option<usize>,
    pub(super) container: Option<usize>,
}

impl NumberedEndpoint {
    /// The endpoint's container, or the endpoint itself if it runs in none.
    pub(super) fn runs_in(self) -> EndpointNumber {
        self.container.map_or(self.ident, EndpointNumber::Container)
    }

    /// Whether `other` is inside this endpoint, as a process is inside a container. Then both endpoints can stand for the
    /// same server, and `other` is more precise.
    pub(super) fn has(self, other: Self) -> bool {
        match (self.ident, other.ident) {
            (EndpointNumber::Host(host), EndpointNumber::Process(..) | EndpointNumber::Container(_)) => {
                other.host == Some(host)
            }
            (EndpointNumber::Container(container), EndpointNumber::Process(..)) => other.container == Some(container),
            _ => false,
        }
    }
}

/// Identifies a relation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct RelationKey {
    pub(super) client: EndpointNumber,
    pub(super) server: EndpointNumber,
    pub(super) protocol: Protocol,
    pub(super) port: u16,
    /// The remote address if one end is outside the cluster or a Unix socket, otherwise `None`. So each
    /// of these has its own relation.
    pub(super) remote: Option<IpAddr>,
}

/// Assigns numbers from 0, in the order of first use.
#[derive(Debug, Default)]
pub(super) struct EndpointNumbering<'a> {
    peers: HashMap<&'a HostId, usize>,
    containers: HashMap<(usize, &'a ContainerId), usize>,
    services: HashMap<&'a str, usize>,
}

fn number<K: Eq + Hash>(map: &mut HashMap<K, usize>, key: K) -> usize {
    let next = map.len();
    *map.entry(key).or_insert(next)
}

impl<'a> EndpointNumbering<'a> {
    pub(super) fn peer(&mut self, peer: &'a HostId) -> usize {
        number(&mut self.peers, peer)
    }

    pub(super) fn end(&mut self, endpoint: &'a Endpoint) -> NumberedEndpoint {
        let Some(host) = endpoint.peer().map(|peer| self.peer(peer)) else {
            let ident = match endpoint {
                Endpoint::Service(service) => EndpointNumber::Service(number(&mut self.services, &*service.name)),
                Endpoint::Unknown { network, prefix } => EndpointNumber::Unknown((*network, *prefix)),
                _ => EndpointNumber::Internet,
            };
            return NumberedEndpoint { ident, host: None, container: None };
        };
        let container = endpoint.container().map(|container| number(&mut self.containers, (host, container.id())));
        let ident = match (endpoint, container) {
            (Endpoint::Process { process, .. }, _) => EndpointNumber::Process(host, process.id),
            (_, Some(container)) => EndpointNumber::Container(container),
            (_, None) => EndpointNumber::Host(host),
        };
        NumberedEndpoint { ident, host: Some(host), container }
    }
}
