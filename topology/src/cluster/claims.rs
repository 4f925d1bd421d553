//! Claims: the addresses and ports of a host, and the endpoints that they lead to. An endpoint is a process, a container or the
//! host itself. The claims of a host are derived from its own facts only. To find the endpoint at the far end of a flow, the
//! claims of the flow's own host are searched first, then those of other hosts.
//!
//! An address leads to a network namespace, and a connection ends at a port of that namespace (a [`NamespacePort`]).
//! The server is the endpoint that accepted connections at this port. If no endpoint or several endpoints accepted connections
//! there, the server is the endpoint that listens at this port. If no endpoint listens there, the owner of the namespace counts
//! as the server.
//!
//! [`AddressClaims`] has the addresses, which change when a container starts or stops. [`HostIndex`] has the listeners and the incoming
//! flows, which change all the time.

mod container_identity;
mod differences;
mod endpoint;
mod from_facts;
mod host_index;
mod host_lookup;
mod published_ports;
mod servers;

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use foldhash::{HashMap, HashSet};

use crate::model::address::{self, IpNetwork};
use crate::model::fact::{Flow, FlowOwner, Protocol};
use crate::model::id::{ClusterId, ContainerId, Netns, ProcessId};

pub use container_identity::ContainerIdentity;
pub(crate) use differences::ClaimDifferences;
pub use endpoint::Endpoint;
pub(crate) use host_index::HostIndex;
use published_ports::PublishedPort;
pub(crate) use servers::{ClientAddressFilter, GENERATIONS_MAX, ResolvedServer, SERVERS_MAX};

/// A port of a network namespace, where connections end.
pub(crate) type NamespacePort = (Netns, Protocol, u16);

/// Where an address of a container or namespace leads. Both fields are `None` if several namespaces have the address.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct AddressTarget {
    /// The container, if it is the only one in the namespace.
    container: Option<ContainerId>,
    netns: Option<Netns>,
}

/// How certain it is that an address belongs to this host. This can be uncertain, because an interface in a namespace
/// can have any address, even the address of another machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum AddressConfidence {
    /// An address of the host itself, or one that a container runtime reported.
    Reported,
    /// An address that is known only from an interface in a namespace. Either the namespace belongs to one container,
    /// or the address is private. An address on the host's loopback interface has this rank too, because a load balancer
    /// that has the same address receives the connections first.
    NamespaceOnly,
    /// A public address that is known only from an interface in a namespace without an owner. The address leads to this
    /// host only if it is in a network of some host.
    Doubtful,
}

/// The addresses of one host, and where they lead.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct AddressClaims {
    // `ClaimDifferences` or `AddressIndex::update` must compare each field that the resolution of a flow reads.
    netns: Option<Netns>,
    /// The Kubernetes cluster of the host.
    pub(crate) cluster: Option<ClusterId>,
    /// The host's own addresses.
    pub(crate) addresses: BTreeSet<IpAddr>,
    /// The addresses that connect the host to a network. No other machine in that network has them.
    link_addresses: BTreeSet<IpAddr>,
    /// The host's own networks, including bridges of container runtimes, and the LANs of its containers.
    pub(crate) networks: BTreeSet<IpNetwork>,
    /// The networks in `networks` and the networks of the host's namespaces. Networks that are too wide to be local are
    /// left out. No address in a local network belongs to the Internet.
    pub(crate) local: BTreeSet<IpNetwork>,
    /// Networks of container runtimes, and networks in which a container or namespace has an address, except LANs. An unknown
    /// address in such a network belongs to a container that is starting or was removed.
    pub(crate) container_networks: BTreeSet<IpNetwork>,
    /// Addresses of containers and of namespaces.
    namespace_addresses: HashMap<IpAddr, AddressTarget>,
    /// Confidence in addresses that only namespaces or the loopback interface have. The confidence in all other addresses is
    /// [`AddressConfidence::Reported`].
    address_confidence: HashMap<IpAddr, AddressConfidence>,
    /// Addresses of the host or of a runtime's containers that another namespace has too. For example, Docker inside a
    /// container gives its containers the same addresses as Docker on the host.
    contested: HashSet<IpAddr>,
    /// Namespaces of containers whose addresses a runtime reported.
    runtime_namespaces: HashSet<Netns>,
    /// Source addresses that this host's address translation sets, and that no interface on this host has.
    pub(crate) masquerade_addresses: BTreeSet<IpAddr>,
    /// Destination addresses that this host's address translation replaces, and that no interface on this host has.
    pub(crate) translated_addresses: BTreeSet<IpAddr>,
    /// The published ports in their order. Those of a runtime come before those of a docker-proxy with the same number.
    published: Vec<((Protocol, u16), PublishedPort)>,
    /// The pids of the first processes of the containers.
    init_pids: HashSet<u32>,
    /// The docker-proxies.
    proxies: HashSet<ProcessId>,
    /// Ports to which a docker-proxy forwards connections.
    pub(crate) proxied: HashSet<NamespacePort>,
    /// Owner of each network namespace but the host's: the only container in it, or else the sandbox of its pod.
    namespace_owners: HashMap<Netns, ContainerId>,
}

impl AddressClaims {
    /// Whether an endpoint of this host is a docker-proxy. A connection to a docker-proxy counts as a connection to the
    /// container behind the proxy.
    pub(crate) fn is_docker_proxy(&self, endpoint: &Endpoint) -> bool {
        matches!(endpoint, Endpoint::Process { process, .. } if endpoint::is_docker_proxy(process, self.netns))
    }

    /// Whether a docker-proxy owns a flow of this host.
    pub(crate) fn is_of_proxy(&self, flow: &Flow) -> bool {
        matches!(flow.key.owner, FlowOwner::Process(id) if self.proxies.contains(&id))
    }

    /// Addresses of this host, its containers and its namespaces, without duplicates.
    pub(crate) fn own_addresses(&self) -> impl Iterator<Item = IpAddr> {
        let inside = self.namespace_addresses.keys().filter(|address| !self.addresses.contains(*address));
        self.addresses.iter().chain(inside).copied()
    }

    /// [`Self::own_addresses`] without those that are valid only on one link.
    pub(crate) fn all_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.own_addresses().filter(|address| !address::is_link_scoped(*address))
    }

    /// The addresses that lead to these containers.
    pub(crate) fn addresses_of(&self, containers: &HashSet<ContainerId>) -> impl Iterator<Item = IpAddr> {
        let is_selected = |home: &AddressTarget| home.container.as_ref().is_some_and(|id| containers.contains(id));
        self.namespace_addresses.iter().filter_map(move |(address, home)| is_selected(home).then_some(*address))
    }

    /// The namespaces that these containers own.
    pub(crate) fn namespaces_of(&self, containers: &HashSet<ContainerId>) -> impl Iterator<Item = Netns> {
        self.namespace_owners.iter().filter_map(|(netns, owner)| containers.contains(owner).then_some(*netns))
    }

    /// The namespace of the container that has an address. Connections to all other addresses can end in any namespace.
    pub(crate) fn netns_at(&self, address: IpAddr) -> Option<Netns> {
        self.namespace_addresses.get(&address).filter(|home| home.container.is_some())?.netns
    }

    /// Each published port, and where it leads.
    pub(crate) fn published_ports(&self) -> impl Iterator<Item = (u16, SocketAddr)> {
        self.published.iter().map(|((_, port), to)| (*port, (to.container, to.container_port).into()))
    }

    /// All addresses under which the index of the cluster knows this host.
    pub(crate) fn indexed_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.all_addresses().chain(self.masquerade_addresses.iter().chain(&self.translated_addresses).copied())
    }

    /// How certain it is that an address of this host belongs to it.
    pub(crate) fn confidence(&self, address: IpAddr) -> AddressConfidence {
        self.address_confidence.get(&address).copied().unwrap_or(AddressConfidence::Reported)
    }

    /// Whether the host, a container or a namespace on it has the address.
    pub(crate) fn has(&self, address: IpAddr) -> bool {
        self.addresses.contains(&address) || self.namespace_addresses.contains_key(&address)
    }

    /// Whether these claims are valid for `address` when it is used in the namespace `netns` of this host. In some
    /// namespaces, a contested address means another machine.
    pub(crate) fn knows_for(&self, netns: Netns, address: IpAddr) -> bool {
        !self.contested.contains(&address) || self.is_host_netns(netns) || self.runtime_namespaces.contains(&netns)
    }

    /// Whether `address` means the same machine on this host and on `other`. The result is `false` if the hosts have
    /// separate networks with the same range. This is the case if both hosts themselves have the same address in the
    /// network of `address`. For example, every host can have the address 172.17.0.1 in the network of Docker's default
    /// bridge. A virtual address that both hosts serve does not count.
    pub(crate) fn agrees_on(&self, address: IpAddr, other: &Self) -> bool {
        let mut around = self.networks.iter().filter(|net| address::contains(**net, address));
        let shared = || self.link_addresses.intersection(&other.link_addresses);
        !around.any(|net| shared().any(|own| address::contains(*net, *own)))
    }

    fn publication(&self, protocol: Protocol, to: IpAddr, port: u16) -> Option<&PublishedPort> {
        let rest = &self.published[self.published.partition_point(|(outside, _)| *outside < (protocol, port))..];
        let published =
            rest.iter().take_while(|(outside, _)| *outside == (protocol, port)).map(|(_, published)| published);
        // A published port must lead to an address of a container. The lookup at the address of a container ignores
        // published ports, so there is no loop.
        published
            .filter(|published| self.namespace_addresses.contains_key(&published.container))
            .find(|published| published.fits(to))
    }

    /// Whether this is the host's own namespace.
    pub(crate) fn is_host_netns(&self, netns: Netns) -> bool {
        self.netns == Some(netns)
    }

    /// The place where connections to an address of this host or of its namespaces end. Published ports are not taken
    /// into account.
    fn door(&self, to: IpAddr, protocol: Protocol, port: u16) -> Option<NamespacePort> {
        let netns = self.namespace_addresses.get(&to).map_or(self.netns, |home| home.netns);
        netns.map(|netns| (netns, protocol, port))
    }

    /// Whether a server on this host can see the client of `flow` at the address `remote`.
    pub(crate) fn is_from(&self, flow: &Flow, client: &Endpoint, remote: IpAddr) -> bool {
        if flow.masquerade.is_some_and(|seen| seen.to_canonical() == remote) {
            return true;
        }
        if self.is_host_netns(flow.netns) {
            return remote.is_loopback() || self.addresses.contains(&remote);
        }
        let of_client = |home: &AddressTarget| match home.netns {
            Some(netns) => netns == flow.netns,
            None => client.container().is_some_and(|container| home.container.as_ref() == Some(container.id())),
        };
        self.namespace_addresses.get(&remote).is_some_and(of_client)
    }

    /// Whether a server on another host can see the client of `flow` at the address `remote`. If the flow's masquerade
    /// address is unknown, the server can see the client at any address of this host.
    pub(crate) fn may_be_from(&self, flow: &Flow, client: &Endpoint, remote: IpAddr) -> bool {
        let is_ours = || self.addresses.contains(&remote) || self.masquerade_addresses.contains(&remote);
        self.is_from(flow, client, remote) || (flow.masquerade.is_none() && is_ours())
    }
}
