//! Derives claims from the facts of a host.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::Range;
use std::sync::Arc;

use foldhash::{HashMap, HashSet};

use super::{AddressClaims, AddressConfidence, AddressTarget, NamespacePort, endpoint, published_ports};
use crate::model::address::{self, IpNetwork};
use crate::model::fact::{Container, Direction, Flow, FlowOwner, InterfaceAddress, LocalBridge, Namespace, Process};
use crate::model::graph::{HostGraph, Replica};
use crate::model::id::{ContainerId, Netns};
use crate::model::workload::pod_uid;

/// Prefix lengths, in bits, of networks that count as local. A wider network would contain much of the Internet.
const NETWORK_V4: Range<u8> = 8..32;
const NETWORK_V6: Range<u8> = 32..128;

/// The entries that one flow adds to the claims. Only flows with address translation or a docker-proxy add any.
#[derive(Default, PartialEq, Eq)]
struct FlowTranslation {
    /// An entry of [`AddressClaims::masquerade_addresses`].
    masquerade: Option<IpAddr>,
    /// An entry of [`AddressClaims::translated_addresses`].
    translated: Option<IpAddr>,
    /// An entry of [`AddressClaims::proxied`].
    proxied: Option<NamespacePort>,
}

impl AddressClaims {
    pub(crate) fn of(graph: &HostGraph) -> Self {
        let mut claims = Self { netns: graph.host.netns, cluster: graph.kubernetes().cloned(), ..Self::default() };
        let own_namespace = graph.host.netns.and_then(|netns| graph.namespaces.get(&netns));
        let further = own_namespace.into_iter().flat_map(|namespace| &namespace.networks);
        for network in
            graph.host.networks.iter().chain(further.filter(|network| !address::is_link_scoped(network.address)))
        {
            claims.take_host_address(network);
        }
        claims.local.clone_from(&claims.networks);
        claims.reserve(graph);
        claims.take_processes(graph);
        claims.take_containers(graph);
        let pods = graph.pod_replicas();
        pods.values().for_each(|pod| claims.take_pod(graph, pod));
        claims.take_proxies(graph);
        for namespace in graph.namespaces.values().filter(|namespace| Some(namespace.netns) != graph.host.netns) {
            claims.take_namespace(namespace);
        }
        claims.take_ended_pods(pods.values());
        let lans: BTreeSet<IpNetwork> = graph.lan_addresses().filter_map(local_network).collect();
        claims.container_networks.extend(&claims.nets_with_homes() - &lans);
        claims.networks.extend(lans);
        for flow in graph.flows.values() {
            let FlowTranslation { masquerade, translated, proxied } = claims.translation_of(flow);
            claims.masquerade_addresses.extend(masquerade);
            claims.translated_addresses.extend(translated);
            claims.proxied.extend(proxied);
        }
        claims.published.sort_by_key(|(outside, _)| *outside);
        claims
    }

    /// Whether these claims of `old` can be wrong for `new`. `flows` are the versions of the changed flows.
    pub(crate) fn are_outdated(&self, old: &HostGraph, new: &HostGraph, flows: &[[Option<&Flow>; 2]]) -> bool {
        let translation = |flow: Option<&Flow>| flow.map_or_default(|flow| self.translation_of(flow));
        (&old.host, &old.namespaces, &old.members) != (&new.host, &new.namespaces, &new.members)
            || new.containers.differences(&old.containers).any(|pair| !have_same_claims(pair))
            || new
                .processes
                .differences(&old.processes)
                .flatten()
                .flatten()
                .any(|(_, process)| self.depend_on(process, new))
            || flows.iter().any(|&[old, new]| translation(old) != translation(new))
    }

    /// Whether the start or the end of a process can change the claims. Most processes only repeat what the first process of their
    /// container shows.
    fn depend_on(&self, process: &Process, graph: &HostGraph) -> bool {
        let is_like_init = |(netns, container): (Netns, &Arc<Container>)| {
            let init = container.init_pid.and_then(|pid| graph.process(pid));
            init.is_some_and(|init| init.netns == Some(netns) && init.container == process.container)
        };
        self.init_pids.contains(&process.id.pid)
            || endpoint::is_docker_proxy(process, self.netns)
            || !self.occupied_by(process, graph).is_none_or(is_like_init)
    }

    /// The network namespace of a process and its container, unless it uses the network of the host.
    fn occupied_by<'a>(&self, process: &Process, graph: &'a HostGraph) -> Option<(Netns, &'a Arc<Container>)> {
        let netns = process.netns.filter(|netns| !self.is_host_netns(*netns))?;
        Some((netns, graph.container_of(process).filter(|container| !container.id.is_host_workload())?))
    }

    /// Gives the larger tables their usual size, so that they seldom grow.
    fn reserve(&mut self, graph: &HostGraph) {
        self.namespace_owners.reserve(graph.containers.len());
        self.namespace_addresses.reserve(graph.containers.len());
        self.runtime_namespaces.reserve(graph.containers.len());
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

    /// Finds the owner of each network namespace. Each namespace but the host's belongs to the
    /// container that has processes in it. If several containers share the namespace, it has no owner,
    /// unless they form a pod.
    fn take_processes(&mut self, graph: &HostGraph) {
        let mut shared = HashSet::default();
        for process in graph.processes.values() {
            let occupied = self.occupied_by(process, graph).filter(|(netns, _)| !shared.contains(netns));
            let Some((netns, container)) = occupied else { continue };
            if *self.namespace_owners.entry(netns).or_insert_with(|| container.id.clone()) != container.id {
                shared.insert(netns);
                self.namespace_owners.remove(&netns);
            }
        }
    }

    fn take_containers(&mut self, graph: &HostGraph) {
        self.init_pids.extend(graph.containers.values().filter_map(|container| container.init_pid));
        for container in graph
            .containers
            .values()
            .filter(|container| container.state.is_running() && !container.is_in_host_network())
        {
            let netns = container.init_pid.and_then(|pid| graph.process(pid)).and_then(|process| process.netns);
            let is_alone = netns.is_none_or(|netns| self.namespace_owners.get(&netns) == Some(&container.id));
            let home = AddressTarget { container: is_alone.then(|| container.id.clone()), netns };
            for address in container.networks.values().flatten().map(IpAddr::to_canonical) {
                let is_taken = self.namespace_addresses.insert(address, home.clone()).is_some();
                if is_taken {
                    self.namespace_addresses.insert(address, AddressTarget::default());
                }
            }
            if !container.networks.is_empty() {
                self.runtime_namespaces.extend(netns);
            }
            self.published.extend(published_ports::of_container(container));
        }
    }

    /// Gives the namespace and the addresses of a pod to its only container, or else to its sandbox.
    fn take_pod(&mut self, graph: &HostGraph, pod: &Replica) {
        let (Some(sandbox), Some(owner)) = (&pod.sandbox, pod.sole_owner()) else { return };
        let Some(netns) = graph.netns_of(sandbox).filter(|netns| !self.is_host_netns(*netns)) else { return };
        for address in sandbox.networks.values().flatten() {
            if let Some(home) = self.namespace_addresses.get_mut(address).filter(|home| home.netns == Some(netns)) {
                home.container = Some(owner.id.clone());
            }
        }
        self.namespace_owners.insert(netns, owner.id.clone());
    }

    /// A job can end before any scan has seen it, but its servers still report its address. The probe keeps that address for a short
    /// time, and it counts unless somebody else has it. If several ended pods had it, it leads to none of them.
    fn take_ended_pods<'a>(&mut self, pods: impl Iterator<Item = &'a Replica>) {
        let mut owners = HashMap::default();
        for pod in pods {
            let ended = pod.sandbox.as_ref().filter(|sandbox| !sandbox.state.is_running());
            let (Some(sandbox), Some(owner)) = (ended, pod.sole_owner()) else { continue };
            for address in sandbox.networks.values().flatten().filter(|address| !self.has(**address)) {
                owners.entry(*address).and_modify(|known| *known = None).or_insert(Some(owner.id.clone()));
            }
        }
        for (address, container) in owners {
            self.namespace_addresses.insert(address, AddressTarget { container, netns: None });
            self.address_confidence.insert(address, AddressConfidence::NamespaceOnly);
        }
    }

    /// Reads published ports from the command lines of docker-proxies. Ports that Docker reported take precedence, because
    /// they come first in the list.
    fn take_proxies(&mut self, graph: &HostGraph) {
        for process in graph.processes.values().filter(|process| endpoint::is_docker_proxy(process, graph.host.netns)) {
            self.proxies.insert(process.id);
            self.published.extend(published_ports::of_proxy(process));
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
            self.namespace_addresses.insert(address, AddressTarget { container: tenant.cloned(), netns: Some(netns) });
            return;
        };
        let is_that_container = home.container.as_ref().is_some_and(|id| tenant.is_none_or(|tenant| tenant == id));
        match home.netns {
            Some(known) if known == netns => {}
            None if is_that_container => home.netns = Some(netns),
            Some(known) if self.runtime_namespaces.contains(&known) => drop(self.contested.insert(address)),
            _ => *home = AddressTarget::default(),
        }
    }

    fn translation_of(&self, flow: &Flow) -> FlowTranslation {
        let of_no_interface = |address: IpAddr| {
            Some(address.to_canonical()).filter(|address| !address.is_loopback() && !self.has(*address))
        };
        let mut translation =
            FlowTranslation { masquerade: flow.masquerade.and_then(of_no_interface), ..FlowTranslation::default() };
        match (flow.key.direction, flow.key.owner) {
            (Direction::Incoming, FlowOwner::Process(_) | FlowOwner::Netns(_)) => {
                translation.translated = flow.via.and_then(|via| of_no_interface(via.ip()));
            }
            (Direction::Outgoing, _) if self.is_of_proxy(flow) => {
                translation.proxied = self.door(flow.key.remote.to_canonical(), flow.key.protocol, flow.key.port);
            }
            _ => {}
        }
        translation
    }
}

/// Whether two versions of a container certainly lead to the same claims. The containers of a pod also depend on each other.
fn have_same_claims(versions: [Option<&(ContainerId, Arc<Container>)>; 2]) -> bool {
    let [Some((_, old)), Some((_, new))] = versions else { return false };
    let [old, new] = [old, new].map(|container| {
        pod_uid(container).is_none().then(|| {
            (
                container.state.is_running(),
                container.is_in_host_network(),
                container.init_pid,
                &container.networks,
                &container.ports,
            )
        })
    });
    old.is_some() && old == new
}

/// The network of an address. `None` if it contains no other machines, or is too wide.
fn local_network(network: &InterfaceAddress) -> Option<IpNetwork> {
    let address = network.address.to_canonical();
    let sizes = if address.is_ipv4() { NETWORK_V4 } else { NETWORK_V6 };
    (sizes.contains(&network.prefix) && !network.is_on_loopback() && !address::is_link_scoped(address))
        .then(|| address::network(address, network.prefix))
}
