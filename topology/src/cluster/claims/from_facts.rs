//! Derives claims from the facts of a host.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::Range;

use foldhash::HashSet;

use super::listening_processes::ListeningProcesses;
use super::{
    AcceptedFlow, AddressClaims, AddressConfidence, AddressTarget, Endpoint, ForwardedPort, ListenerClaim,
    TranslatedPort, endpoint, of_container, process, published_ports,
};
use crate::model::address::{self, IpNetwork};
use crate::model::fact::{Direction, Flow, FlowOwner, InterfaceAddress, Listener, LocalBridge, Namespace};
use crate::model::graph::{HostGraph, Replica};
use crate::model::id::Netns;

/// Prefix lengths, in bits, of networks that count as local. A wider network would contain much of the Internet.
const NETWORK_V4: Range<u8> = 8..32;
const NETWORK_V6: Range<u8> = 32..128;

impl AddressClaims {
    pub(crate) fn of(graph: &HostGraph) -> Self {
        let mut claims = Self { netns: graph.host.netns, cluster: graph.kubernetes().cloned(), ..Self::default() };
        let listening = ListeningProcesses::of(graph);
        let own_namespace = graph.host.netns.and_then(|netns| graph.namespaces.get(&netns));
        let further = own_namespace.into_iter().flat_map(|namespace| &namespace.networks);
        for network in graph.host.networks.iter().chain(further.filter(|it| !address::is_link_scoped(it.address))) {
            claims.take_host_address(network);
        }
        claims.local.clone_from(&claims.networks);
        claims.reserve(graph);
        claims.take_processes(graph);
        claims.take_containers(graph);
        let pods = graph.pod_replicas();
        pods.values().for_each(|pod| claims.take_pod(graph, pod));
        claims.take_proxies(graph);
        for namespace in graph.namespaces.values().filter(|it| Some(it.netns) != graph.host.netns) {
            claims.take_namespace(namespace);
        }
        pods.values().for_each(|pod| claims.take_ended_pod(graph, pod));
        let lans: BTreeSet<IpNetwork> = graph.lan_addresses().filter_map(local_network).collect();
        claims.container_networks.extend(&claims.nets_with_homes() - &lans);
        claims.networks.extend(lans);
        for listener in graph.listeners.values() {
            claims.take_listener(graph, listener);
        }
        for flow in graph.flows.values() {
            claims.take_masquerade(flow);
            match (flow.key.direction, flow.key.owner) {
                (Direction::Incoming, FlowOwner::Forwarded(server)) => claims.take_forwarded(flow, server),
                (Direction::Incoming, _) => claims.take_accepted(graph, flow, &listening),
                (Direction::Outgoing, FlowOwner::Process(id)) if claims.proxies.contains(&id) => {
                    claims.take_proxied(flow);
                }
                (Direction::Outgoing, _) => {}
            }
        }
        claims.sort_ports();
        claims
    }

    /// Gives the larger tables their usual size, so that they seldom grow.
    fn reserve(&mut self, graph: &HostGraph) {
        let incoming = graph.flows.values().filter(|flow| flow.key.direction == Direction::Incoming).count();
        self.namespace_owners.reserve(graph.containers.len() + 1);
        self.namespace_addresses.reserve(graph.containers.len());
        self.runtime_namespaces.reserve(graph.containers.len());
        self.published.reserve(graph.containers.len());
        self.offers.reserve(graph.listeners.len());
        self.accepted.reserve(incoming);
        self.accepted_ports.reserve(incoming);
    }

    fn sort_ports(&mut self) {
        self.offers.sort();
        self.accepted.sort();
        self.accepted_ports.sort_as_sets();
        self.published.sort();
        self.translated.sort();
        self.forwarded.sort();
    }

    fn take_host_address(&mut self, network: &InterfaceAddress) {
        let address = network.address.to_canonical();
        let is_new = self.addresses.insert(address);
        if network.is_on_loopback() {
            self.address_confidence.extend(is_new.then_some((address, AddressConfidence::NamespaceOnly)));
            return;
        }
        self.address_confidence.remove(&address);
        self.link_addresses.extend(network.has_neighbours().then_some(address));
        let net = address::network(address, network.prefix);
        let least = if address.is_ipv4() { NETWORK_V4.start } else { NETWORK_V6.start };
        if !address::is_link_scoped(address) && network.prefix >= least {
            self.networks.insert(net);
        }
        if network.local_bridge() == Some(LocalBridge::Containers) {
            self.container_networks.insert(net);
        }
    }

    /// The smallest local network around each address in `namespace_addresses`. The cost is the number of addresses
    /// times the number of different prefix lengths.
    fn nets_with_homes(&self) -> BTreeSet<IpNetwork> {
        let shapes: BTreeSet<(bool, u8)> =
            self.local.iter().map(|(first, prefix)| (first.is_ipv4(), *prefix)).collect();
        let around = |home: &IpAddr| {
            let shapes = shapes.iter().rev().filter(|shape| shape.0 == home.is_ipv4());
            shapes.map(|shape| address::network(*home, shape.1)).find(|net| self.local.contains(net))
        };
        self.namespace_addresses.keys().filter_map(around).collect()
    }

    /// Finds the owner of each network namespace. The host owns its own namespace. Any other namespace belongs to the
    /// container that has processes in it. If several containers share the namespace, it has no owner,
    /// unless they form a pod.
    fn take_processes(&mut self, graph: &HostGraph) {
        let mut shared = HashSet::default();
        for process in graph.processes.values() {
            let (Some(netns), Some(container)) = (process.netns, graph.container_of(process)) else { continue };
            if Some(netns) == self.netns || container.id.is_service() || shared.contains(&netns) {
                continue;
            }
            let endpoint = || of_container(&graph.peer, container);
            let tenant = self.namespace_owners.entry(netns).or_insert_with(endpoint);
            if tenant.container().is_none_or(|it| it.id != container.id) {
                shared.insert(netns);
                self.namespace_owners.remove(&netns);
            }
        }
        if let Some(netns) = self.netns {
            self.namespace_owners.insert(netns, Endpoint::Host(graph.peer.clone()));
        }
    }

    fn take_containers(&mut self, graph: &HostGraph) {
        for container in graph.containers.values().filter(|it| it.state.is_running() && !it.is_in_host_network()) {
            let netns = container.init_pid.and_then(|pid| graph.process(pid)).and_then(|process| process.netns);
            let endpoint = of_container(&graph.peer, container);
            let is_alone = netns.is_none_or(|netns| self.namespace_owners.get(&netns) == Some(&endpoint));
            let home = AddressTarget { endpoint: is_alone.then_some(endpoint), netns };
            for address in container.networks.values().flatten().map(IpAddr::to_canonical) {
                let is_taken = self.namespace_addresses.insert(address, home.clone()).is_some();
                if is_taken {
                    self.namespace_addresses.insert(address, AddressTarget::default());
                }
            }
            if !container.networks.is_empty() {
                self.runtime_namespaces.extend(netns);
            }
            published_ports::of_container(container).for_each(|(outside, to)| self.published.push(outside, to));
        }
    }

    /// Gives the namespace and the addresses of a pod to its only container, or else to its sandbox.
    fn take_pod(&mut self, graph: &HostGraph, pod: &Replica) {
        let (Some(sandbox), Some(owner)) = (&pod.sandbox, pod.sole_owner()) else { return };
        let Some(netns) = graph.netns_of(sandbox).filter(|netns| !self.is_host_netns(*netns)) else { return };
        let owner = of_container(&graph.peer, owner);
        for address in sandbox.networks.values().flatten() {
            if let Some(home) = self.namespace_addresses.get_mut(address).filter(|home| home.netns == Some(netns)) {
                home.endpoint = Some(owner.clone());
            }
        }
        self.namespace_owners.insert(netns, owner);
    }

    /// A job can end before any scan has seen it, but its servers still report its address. The probe keeps that address for a short
    /// time, and it counts unless somebody else has it.
    fn take_ended_pod(&mut self, graph: &HostGraph, pod: &Replica) {
        let ended = pod.sandbox.as_ref().filter(|sandbox| !sandbox.state.is_running());
        let (Some(sandbox), Some(owner)) = (ended, pod.sole_owner()) else { return };
        for address in sandbox.networks.values().flatten() {
            if !self.has(*address) {
                let endpoint = Some(of_container(&graph.peer, owner));
                self.namespace_addresses.insert(*address, AddressTarget { endpoint, netns: None });
                self.address_confidence.insert(*address, AddressConfidence::NamespaceOnly);
            }
        }
    }

    fn take_forwarded(&mut self, flow: &Flow, server: IpAddr) {
        let Some(via) = flow.via else { return };
        let [address, remote] = [via.ip(), flow.key.remote].map(|address| address.to_canonical());
        self.forwarded.push(
            (flow.key.protocol, via.port()),
            ForwardedPort { address, remote, server: (server, flow.key.port).into() },
        );
    }

    /// Reads published ports from the command lines of docker-proxies. Ports that Docker reported take precedence, because
    /// they come first in the list.
    fn take_proxies(&mut self, graph: &HostGraph) {
        for process in graph.processes.values().filter(|it| endpoint::is_docker_proxy(it, graph.host.netns)) {
            self.proxies.insert(process.id);
            if let Some((outside, to)) = published_ports::of_proxy(process) {
                self.published.push(outside, to);
            }
        }
    }

    fn take_namespace(&mut self, namespace: &Namespace) {
        for network in &namespace.networks {
            self.local.extend(local_network(network));
            self.take_home(network.address.to_canonical(), namespace.netns);
        }
    }

    /// Adds an address that an interface of a namespace has. If the host has this address too, or a runtime reported it
    /// for another namespace, the address keeps its owner. The address becomes contested, because in some namespaces it
    /// means another machine.
    fn take_home(&mut self, address: IpAddr, netns: Netns) {
        if self.addresses.contains(&address) {
            self.contested.insert(address);
            return;
        }
        let tenant = self.namespace_owners.get(&netns);
        let Some(home) = self.namespace_addresses.get_mut(&address) else {
            let is_plain = tenant.is_some() || address::is_private(address);
            self.address_confidence
                .insert(address, if is_plain { AddressConfidence::NamespaceOnly } else { AddressConfidence::Doubtful });
            self.namespace_addresses.insert(address, AddressTarget { endpoint: tenant.cloned(), netns: Some(netns) });
            return;
        };
        let is_that_container =
            home.endpoint.as_ref().is_some_and(|endpoint| tenant.is_none_or(|tenant| tenant == endpoint));
        match home.netns {
            Some(known) if known == netns => {}
            None if is_that_container => home.netns = Some(netns),
            Some(known) if self.runtime_namespaces.contains(&known) => drop(self.contested.insert(address)),
            _ => *home = AddressTarget::default(),
        }
    }

    fn take_listener(&mut self, graph: &HostGraph, listener: &Listener) {
        let key = listener.key;
        let endpoint = match listener.owners.iter().find_map(|id| process(graph, *id)) {
            Some(endpoint) => endpoint,
            None => match self.namespace_owners.get(&key.netns) {
                Some(endpoint) => endpoint.clone(),
                None => return,
            },
        };
        let offer = ListenerClaim { address: key.address.to_canonical(), v6_only: listener.v6_only, endpoint };
        self.offers.push((key.netns, key.protocol, key.port), offer);
    }

    fn take_masquerade(&mut self, flow: &Flow) {
        if let Some(mask) = flow.masquerade.map(|address| address.to_canonical())
            && self.is_of_no_interface(mask)
        {
            self.masquerade_addresses.insert(mask);
        }
    }

    /// Adds an outgoing flow of a docker-proxy.
    fn take_proxied(&mut self, flow: &Flow) {
        self.proxied.extend(self.door(flow.key.remote.to_canonical(), flow.key.protocol, flow.key.port));
    }

    fn take_accepted(&mut self, graph: &HostGraph, flow: &Flow, listening: &ListeningProcesses) {
        let key = flow.key;
        if let Some(endpoint) = self.owner(graph, flow) {
            let door = (flow.netns, key.protocol, key.port);
            for port in [Some(key.port), flow.via.map(|via| via.port())].into_iter().flatten() {
                self.accepted_ports.push((key.protocol, port), door);
            }
            let holder = listening.holder(graph, door, &endpoint);
            let accepted = AcceptedFlow { remote: key.remote.to_canonical(), via: flow.via, endpoint, holder };
            self.accepted.push(door, accepted);
        }
        if let Some(via) = flow.via {
            let translation = TranslatedPort::of(flow, via, self.namespace_owners.get(&flow.netns).cloned());
            if self.is_of_no_interface(translation.address) {
                self.translated_addresses.insert(translation.address);
            }
            self.translated.push((key.protocol, via.port()), translation);
        }
    }

    fn is_of_no_interface(&self, address: IpAddr) -> bool {
        !address.is_loopback() && !self.has(address)
    }
}

/// The network of an address. `None` if it contains no other machines, or is too wide.
fn local_network(network: &InterfaceAddress) -> Option<IpNetwork> {
    let address = network.address.to_canonical();
    let sizes = if address.is_ipv4() { NETWORK_V4 } else { NETWORK_V6 };
    (sizes.contains(&network.prefix) && !network.is_on_loopback() && !address::is_link_scoped(address))
        .then(|| address::network(address, network.prefix))
}
