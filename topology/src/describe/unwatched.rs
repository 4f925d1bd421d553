//! Machines that have connections with the cluster, but run no peer.
//!
//! They are the addresses behind the edges to [unknown hosts](Endpoint::Unknown). So the resolution has already excluded the Internet,
//! known services, the addresses of all hosts and containers, the networks of containers, and addresses that no machine can have.
//!
//! A missing machine is better than a false one. So these connections do not count either:
//! - those of a silent host, and those whose remote end has ended, such as a removed container;
//! - those of `scope` itself. Their remote end only looks at the map, or is a peer whose facts have not arrived yet;
//! - those for the basic services of a network, such as DNS, which usually run on a router;
//! - closed ones with an address outside the networks of all hosts, which can be left from a removed network of containers;
//! - those from the first or last address of a network, because a router forwards connections of others with this address;
//! - those from a public address, because the neighbours of a rented server belong to other people.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use foldhash::{HashMap, HashSet};
use serde::Serialize;
use utoipa::ToSchema;

use crate::cluster::claims::Endpoint;
use crate::cluster::resolve::Edge;
use crate::cluster::{Cluster, HostEntry};
use crate::model::address::{self, IpNetwork};
use crate::model::fact::{Direction, Flow};

/// Maximum number of listed machines. The hosts share this limit fairly.
pub const MACHINES_MAX: usize = 200;

/// Maximum number of entries in each list of a machine.
const LIST_MAX: usize = 16;

/// Ports of DNS, DHCP, NTP, NetBIOS names, DHCPv6, DNS over TLS, SSDP, NAT-PMP, mDNS and LLMNR.
const BASIC_PORTS: [u16; 13] = [53, 67, 68, 123, 137, 138, 546, 547, 853, 1900, 5351, 5353, 5355];

/// The machines of a cluster's networks that run no peer.
#[derive(Debug, Serialize, ToSchema)]
pub struct Unwatched<'a> {
    /// Number of all machines, including those that are not listed.
    pub total: usize,
    /// At most [`MACHINES_MAX`] machines, ordered by address.
    pub machines: Vec<Machine<'a>>,
}

/// A machine that runs no peer. A machine with several addresses counts once for each. Each list has its first 16 entries.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Machine<'a> {
    /// Its address.
    #[schema(value_type = String)]
    pub address: IpAddr,
    /// Its name in DNS. Empty if it is unknown.
    pub name: &'a str,
    /// Its network, such as `10.0.0.0/24`. Outside the networks of all hosts, this is the private address block.
    pub network: String,
    /// Names of the hosts that have connections with it.
    pub hosts: BTreeSet<&'a str>,
    /// Its ports to which the cluster connects.
    pub serves: BTreeSet<u16>,
    /// The ports of the cluster to which it connects.
    pub uses: BTreeSet<u16>,
    /// Whether it has the first or last address of its network, as most routers do.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub may_be_router: bool,
    /// Its best position among the machines of a host. The limit keeps the machines with the lowest positions.
    #[serde(skip)]
    position: usize,
}

impl<'a> Unwatched<'a> {
    /// Finds the machines. `peers` has the addresses of all peers, because a peer that observes no host is not in the cluster.
    #[must_use]
    pub fn of(cluster: &'a Cluster, peers: &BTreeSet<IpAddr>) -> Self {
        let host_networks: HashSet<IpNetwork> =
            cluster.hosts().flat_map(|(_, entry)| &entry.claims.networks).copied().collect();
        let mut machines: BTreeMap<IpAddr, Machine<'a>> = BTreeMap::new();
        for (_, entry) in cluster.hosts().filter(|(_, entry)| entry.life.is_live()) {
            let mut positions = HashMap::default();
            for contact in contacts(entry)
                .filter(|contact| contact.shows_machine(&host_networks) && !peers.contains(&contact.address))
            {
                let next_position = positions.len();
                let position = *positions.entry(contact.address).or_insert(next_position);
                machines
                    .entry(contact.address)
                    .or_insert_with(|| Machine::new(&contact))
                    .add(entry, &contact, position);
            }
        }
        let total = machines.len();
        let mut machines: Vec<_> = machines.into_values().collect();
        machines.sort_by_key(|machine| machine.position);
        machines.truncate(MACHINES_MAX);
        machines.sort_by_key(|machine| machine.address);
        Self { total, machines }
    }
}

impl<'a> Machine<'a> {
    fn new(contact: &Contact<'_>) -> Self {
        let (first, prefix) = contact.network;
        Self {
            address: contact.address,
            name: "",
            network: format!("{first}/{prefix}"),
            hosts: BTreeSet::new(),
            serves: BTreeSet::new(),
            uses: BTreeSet::new(),
            may_be_router: contact.may_be_router(),
            position: usize::MAX,
        }
    }

    fn add(&mut self, entry: &'a HostEntry, contact: &Contact<'_>, position: usize) {
        let flow = contact.flow;
        self.position = self.position.min(position);
        insert_limited(&mut self.hosts, entry.graph.name());
        match flow.key.direction {
            Direction::Outgoing => insert_limited(&mut self.serves, flow.key.port),
            Direction::Incoming => insert_limited(&mut self.uses, flow.via.map_or(flow.key.port, |via| via.port())),
        }
        if let Some(known) = entry.graph.names.get(&self.address).filter(|_| self.name.is_empty()) {
            self.name = known.reverse.as_deref().or_else(|| known.received_by(flow.netns).next()).unwrap_or_default();
        }
    }
}

fn insert_limited<T: Ord>(list: &mut BTreeSet<T>, entry: T) {
    list.insert(entry);
    if list.len() > LIST_MAX {
        list.pop_last();
    }
}

/// A flow between a host and an unknown host.
struct Contact<'a> {
    flow: &'a Flow,
    local: &'a Endpoint,
    address: IpAddr,
    network: IpNetwork,
}

fn contacts(entry: &HostEntry) -> impl Iterator<Item = Contact<'_>> {
    let unknown = entry.edges.values().filter_map(|edge| match *edge.remote_endpoint() {
        Endpoint::Unknown { network, prefix } => Some((edge.serial, (edge, (network, prefix)))),
        _ => None,
    });
    let by_serial: HashMap<u32, (&Edge, IpNetwork)> = unknown.collect();
    entry.graph.flows.values().filter_map(move |flow| {
        let &(edge, network) = by_serial.get(&flow.serial).filter(|(edge, _)| edge.is_of(flow))?;
        Some(Contact { flow, local: edge.local_endpoint(), address: edge.flow.remote.to_canonical(), network })
    })
}

impl Contact<'_> {
    /// See the list at the top of this file.
    fn shows_machine(&self, host_networks: &HashSet<IpNetwork>) -> bool {
        let flow = self.flow;
        let is_of_peer = matches!(self.local, Endpoint::Process { process, .. } if process.is_peer());
        let may_be_left_over = flow.remote_has_left || !(flow.open || host_networks.contains(&self.network));
        let may_be_foreign =
            flow.key.direction == Direction::Incoming && (self.may_be_router() || !address::is_private(self.address));
        !(is_of_peer || may_be_left_over || may_be_foreign || BASIC_PORTS.contains(&flow.key.port))
    }

    fn may_be_router(&self) -> bool {
        address::is_first_or_last(self.network, self.address)
    }
}
