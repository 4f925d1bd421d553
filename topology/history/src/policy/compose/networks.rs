//! Finds the networks that a service can leave.
//!
//! | the other end of a relation | the service stays in |
//! | --- | --- |
//! | a container of this host | all networks that both share, because Docker's DNS can return an address in each of them |
//! | the same, through a published port | also the network of its default route |
//! | another machine | the network of its default route, which also carries published ports, and the network of that machine |
//! | a program of the host, a removed or unknown container | all networks, because the relation does not show which one was used |

use std::collections::BTreeMap;

use topology::model::fact::{Container, InterfaceAddress};
use topology::model::graph::NetworkKind;

use super::{Advice, ObservedHost, scalar};
use crate::relations::{End, SeenRelation};

/// Maximum number of members that the evidence for a network names.
const NAMED_MAX: usize = 8;

/// A network of the service.
struct Network<'a> {
    name: &'a str,
    /// The addresses of the service in it. Empty until the probe has read its namespace.
    addresses: Vec<&'a InterfaceAddress>,
    /// The other workloads in it.
    members: Vec<&'a End>,
}

impl Network<'_> {
    fn has_default_route(&self) -> bool {
        self.addresses.iter().any(|address| address.has_default_route)
    }
}

struct Service<'a> {
    host: &'a ObservedHost<'a>,
    end: &'a End,
    container: &'a Container,
    networks: Vec<Network<'a>>,
}

pub(super) fn advise(host: &ObservedHost<'_>, end: &End, advice: &mut Advice) {
    let service = Service::new(host, end);
    // Compose puts a service without networks into the default one. So one network stays, if possible that of the default route.
    let mut idle: Vec<&Network<'_>> = service.networks.iter().filter(|network| !service.is_used(network)).collect();
    idle.sort_by_key(|network| network.has_default_route());
    let mut left = BTreeMap::new();
    for network in idle {
        if left.len() + 1 == service.networks.len() {
            break;
        }
        match service.doubt(network) {
            Some(why) => advice.doubts.push(format!("the network {}: {why}", network.name)),
            None => drop(left.insert(service.key(network), network)),
        }
    }
    if !left.is_empty() {
        advice.settings.line("    networks:");
    }
    for (key, Network { name, members, .. }) in left {
        let mut named: Vec<String> = members.iter().take(NAMED_MAX).map(ToString::to_string).collect();
        named.extend((members.len() > NAMED_MAX).then(|| format!("{} more", members.len() - NAMED_MAX)));
        let others = if named.is_empty() { "none".to_owned() } else { named.join(", ") };
        let evidence = format!("No connection in {name} {}. Its other members: {others}.", host.evidence.period());
        advice.settings.comment("      ", &evidence);
        if key == *name {
            advice.settings.comment("      ", "If compose.yaml has another key for this network, use that key.");
        }
        advice.settings.line(&format!("      {}: !reset null", scalar(key)));
    }
}

impl<'a> Service<'a> {
    fn new(host: &'a ObservedHost<'a>, end: &'a End) -> Self {
        let container = host.workloads.0[end].first();
        let interfaces = host.graph.addresses_in(host.graph.netns_of(container));
        let network = |(name, addresses): (&'a String, &Vec<_>)| {
            let members = host
                .workloads
                .0
                .iter()
                .filter(|(other, workload)| *other != end && workload.first().networks.contains_key(name));
            Network {
                name,
                addresses: interfaces.iter().filter(|interface| addresses.contains(&interface.address)).collect(),
                members: members.map(|(other, _)| other).collect(),
            }
        };
        Self { host, end, container, networks: container.networks.iter().map(network).collect() }
    }

    /// The usual key of a network in the Compose file. Compose puts the name of the project before it, unless the file has a `name`.
    fn key(&self, network: &Network<'a>) -> &'a str {
        let own = network.name.strip_prefix(&self.end.project).and_then(|rest| rest.strip_prefix('_'));
        own.unwrap_or(network.name)
    }

    /// Whether a relation or a published port is known to need the network.
    fn is_used(&self, network: &Network<'_>) -> bool {
        let publishes = self.container.ports.iter().any(|port| port.published.is_some());
        (publishes && self.may_lead_out(network))
            || self.host.relations_of(self.end).iter().any(|seen| self.uses(seen, network) == Some(true))
    }

    /// Whether a relation needs the network. `None` if this is unknown.
    fn uses(&self, seen: &SeenRelation, network: &Network<'_>) -> Option<bool> {
        let other = self.other_end(seen);
        let is_published = seen.published_port.is_some();
        if seen.is_over_loopback() {
            return Some(false);
        }
        if other.host != self.end.host {
            let is_inside = |address| network.addresses.iter().any(|own| own.contains(address));
            return Some(self.may_lead_out(network) || seen.addresses.iter().copied().any(is_inside));
        }
        let other = self.host.owner(other)?;
        let shares = |network: &Network<'_>| other == self.end || network.members.contains(&other);
        (is_published || self.networks.iter().any(shares))
            .then(|| shares(network) || (is_published && self.may_lead_out(network)))
    }

    fn other_end<'s>(&self, seen: &'s SeenRelation) -> &'s End {
        if self.host.owner(&seen.key.client) == Some(self.end) { &seen.key.server } else { &seen.key.client }
    }

    fn may_lead_out(&self, network: &Network<'_>) -> bool {
        network.has_default_route() || !self.networks.iter().any(Network::has_default_route)
    }

    /// Why a network without known traffic can be needed.
    fn doubt(&self, network: &Network<'a>) -> Option<String> {
        self.doubt_by_settings(network).or_else(|| self.doubt_by_observation(network))
    }

    fn doubt_by_settings(&self, network: &Network<'a>) -> Option<String> {
        let references = &self.host.references;
        if self.container.network_settings.as_ref().is_some_and(|settings| settings.configured.contains(network.name)) {
            return Some(
                "a fixed address, an alias, a link, an option or a variable refers to it or to a member".to_owned(),
            );
        }
        if let Some(other) = references.to_network(network.name) {
            return Some(format!("a label or the command of {other} refers to it"));
        }
        if self.networks.iter().filter(|other| self.key(other) == self.key(network)).count() > 1 {
            return Some("its key in the Compose file is unknown".to_owned());
        }
        let mut pairs = network.members.iter().flat_map(|other| [(self.end, *other), (*other, self.end)]);
        pairs
            .find(|(from, to)| references.exists(from, to))
            .map(|(from, to)| format!("the settings of {from} name {to}"))
    }

    fn doubt_by_observation(&self, network: &Network<'_>) -> Option<String> {
        let host = self.host;
        let is_bridge = |address: &&InterfaceAddress| host.graph.network_kind(address) == NetworkKind::Bridge;
        if !network.addresses.iter().any(is_bridge) {
            return Some(
                "it is not known to be a bridge of this host, so it can have traffic that scope does not see"
                    .to_owned(),
            );
        }
        if let Some(seen) = host.relations_of(self.end).iter().find(|seen| self.uses(seen, network).is_none()) {
            return Some(format!(
                "it is unknown which network its connections with {} have used",
                self.other_end(seen)
            ));
        }
        let mut all = network.members.iter().copied().chain([self.end]);
        if let Some(server) = all.clone().find(|end| host.udp_servers.contains(end) && !network.members.is_empty()) {
            return Some(format!("{server} listens on UDP, and scope can miss such traffic"));
        }
        all.find_map(|end| host.late_start(end))
    }
}
