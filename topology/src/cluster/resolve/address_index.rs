//! Index of addresses over all hosts. The cluster's writer keeps it up to date.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use foldhash::{HashMap, HashSet};

use crate::cluster::claims::{AddressClaims, AddressConfidence};
use crate::model::address::{self, IpNetwork};
use crate::model::id::{ClusterId, HostId};

/// The host that has an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AddressHolder<'a> {
    /// Only this host has the address, or all other hosts with the address are silent.
    One(&'a HostId),
    /// Several hosts have the address, and it is unknown which one is meant.
    Several,
    /// No host of the cluster.
    Nobody,
}

/// How a host uses an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum AddressUse {
    Own(AddressConfidence),
    /// See [`AddressClaims::masquerade_addresses`].
    Masquerade,
    /// See [`AddressClaims::translated_addresses`].
    Translated,
}

fn uses(claims: &AddressClaims) -> HashSet<(IpAddr, AddressUse)> {
    let own = claims.all_addresses().map(|address| (address, AddressUse::Own(claims.confidence(address))));
    let masquerade = claims.masquerade_addresses.iter().map(|address| (*address, AddressUse::Masquerade));
    let translated = claims.translated_addresses.iter().map(|address| (*address, AddressUse::Translated));
    own.chain(masquerade).chain(translated).collect()
}

/// Finds the host that has an address, and the network that an address is in.
#[derive(Clone, Debug, Default)]
pub(crate) struct AddressIndex {
    /// No list is empty.
    hosts: HashMap<(IpAddr, AddressUse), Vec<HostId>>,
    /// Networks of the hosts themselves.
    networks: NetworkCounts,
    /// Networks of hosts and of their namespaces.
    local: NetworkCounts,
    /// Networks of containers and namespaces.
    inhabited: NetworkCounts,
    /// Hosts that do not report at the moment.
    silent: HashSet<HostId>,
    /// The Kubernetes cluster of each host that has one.
    clusters: HashMap<HostId, ClusterId>,
}

impl AddressIndex {
    /// Replaces the claims of a host. Returns the networks that have come or gone in the cluster.
    pub(crate) fn update(&mut self, peer: &HostId, old: &AddressClaims, new: &AddressClaims) -> Vec<IpNetwork> {
        match &new.cluster {
            Some(cluster) => self.clusters.insert(peer.clone(), cluster.clone()),
            None => self.clusters.remove(peer),
        };
        let [old_uses, new_uses] = [old, new].map(uses);
        for key in new_uses.difference(&old_uses) {
            self.hosts.entry(*key).or_default().push(peer.clone());
        }
        for key in old_uses.difference(&new_uses) {
            let hosts = self.hosts.entry(*key).or_default();
            hosts.retain(|other| other != peer);
            if hosts.is_empty() {
                self.hosts.remove(key);
            }
        }
        let mut changed = self.networks.update(&old.networks, &new.networks);
        changed.extend(self.inhabited.update(&old.container_networks, &new.container_networks));
        changed.extend(self.local.update(&old.local, &new.local));
        changed
    }

    /// Sets whether a host is silent. Returns whether this state changed.
    pub(crate) fn set_silent(&mut self, peer: &HostId, is_silent: bool) -> bool {
        if is_silent { self.silent.insert(peer.clone()) } else { self.silent.remove(peer) }
    }

    /// Addresses in these claims that another host has too.
    pub(crate) fn contested(&self, claims: &AddressClaims) -> Vec<IpAddr> {
        uses(claims)
            .into_iter()
            .filter(|(address, usage)| self.users(*address, *usage).len() > 1)
            .map(|key| key.0)
            .collect()
    }

    /// The host that has an address, for a host of `cluster`.
    pub(super) fn holder(&self, address: IpAddr, cluster: Option<&ClusterId>) -> AddressHolder<'_> {
        use AddressConfidence::{Doubtful, NamespaceOnly, Reported};
        let holders = |confidence| self.users(address, AddressUse::Own(confidence));
        let mut ranks = [Reported, NamespaceOnly, Doubtful].into_iter();
        let in_cluster = ranks.clone().find(|rank| cluster.is_some() && self.is_any_in(holders(*rank), cluster));
        let best = in_cluster.or_else(|| ranks.find(|rank| !holders(*rank).is_empty()));
        let best = best.filter(|rank| *rank != Doubtful || self.networks.have(address));
        best.map_or(AddressHolder::Nobody, |rank| self.only(holders(rank), cluster))
    }

    /// The host whose connections have this source address. Masquerade addresses count too.
    pub(super) fn origin(&self, address: IpAddr, cluster: Option<&ClusterId>) -> AddressHolder<'_> {
        match self.holder(address, cluster) {
            AddressHolder::Nobody => self.only(self.users(address, AddressUse::Masquerade), cluster),
            holder => holder,
        }
    }

    fn users(&self, address: IpAddr, usage: AddressUse) -> &[HostId] {
        self.hosts.get(&(address, usage)).map_or(&[], Vec::as_slice)
    }

    /// Two Kubernetes clusters often use the same addresses, so the hosts of the own cluster come first.
    fn only<'a>(&self, holders: &'a [HostId], cluster: Option<&ClusterId>) -> AddressHolder<'a> {
        let is_in_cluster = self.is_any_in(holders, cluster);
        let mut all = holders.iter().filter(|peer| !is_in_cluster || self.clusters.get(*peer) == cluster);
        let mut live = all.clone().filter(|peer| !self.silent.contains(*peer));
        match (live.next(), live.next(), all.next(), all.next()) {
            (Some(only), None, ..) | (None, None, Some(only), None) => AddressHolder::One(only),
            (_, _, None, _) => AddressHolder::Nobody,
            _ => AddressHolder::Several,
        }
    }

    fn is_any_in(&self, hosts: &[HostId], cluster: Option<&ClusterId>) -> bool {
        cluster.is_some() && hosts.iter().any(|peer| self.clusters.get(peer) == cluster)
    }

    /// Whether an address is valid only on one link, or is in a local network. Such an address never belongs to the
    /// Internet.
    pub(super) fn is_local(&self, address: IpAddr) -> bool {
        address::is_link_scoped(address) || self.local.have(address)
    }

    /// The network in which an unknown host with this address is shown. Call this only for an address that no host has. The
    /// result is the smallest matching network in `own`, the networks of the host that reports the flow. If none of them
    /// matches, it is the smallest matching network of any host. For a private address outside all local networks, it is the
    /// private address block.
    ///
    /// `None` if the address is in a network of containers or namespaces, if no machine can have it, or if it belongs
    /// to the Internet.
    pub(super) fn unknown_network(&self, own: &BTreeSet<IpNetwork>, address: IpAddr) -> Option<IpNetwork> {
        if address::is_link_scoped(address) {
            return None;
        }
        if !self.local.have(address) {
            return address::private_block(address);
        }
        let own = own.iter().filter(|net| address::contains(**net, address)).max_by_key(|net| net.1).copied();
        let net = own.or_else(|| self.networks.of(address)).filter(|net| address::is_of_one(*net, address))?;
        let is_inhabited = self.inhabited.of(address).is_some_and(|inhabited| inhabited.1 >= net.1);
        (!is_inhabited).then_some(net)
    }

    /// Whether a host uses this address for address translation, and no interface of the host has it. Only that host
    /// knows where the address leads, and the place can be different for each client.
    pub(super) fn is_translation_address(&self, address: IpAddr) -> bool {
        [AddressUse::Translated, AddressUse::Masquerade].iter().any(|usage| !self.users(address, *usage).is_empty())
    }
}

/// Counts how many hosts have each network.
#[derive(Clone, Debug, Default)]
pub(crate) struct NetworkCounts {
    counts: HashMap<IpNetwork, usize>,
    /// Number of networks by address family and prefix length. A search for an address needs one lookup for each entry.
    shapes: BTreeMap<(bool, u8), usize>,
}

impl NetworkCounts {
    pub(crate) fn networks(&self) -> BTreeSet<IpNetwork> {
        self.counts.keys().copied().collect()
    }

    /// Replaces the networks of a host. Returns those that no host had before, or has now.
    pub(crate) fn update(&mut self, old: &BTreeSet<IpNetwork>, new: &BTreeSet<IpNetwork>) -> Vec<IpNetwork> {
        let mut changed = Vec::new();
        for net in new.difference(old) {
            let count = self.counts.entry(*net).or_default();
            *count += 1;
            if *count == 1 {
                *self.shapes.entry(shape(*net)).or_default() += 1;
                changed.push(*net);
            }
        }
        for net in old.difference(new) {
            if is_last(self.counts.get_mut(net)) {
                self.counts.remove(net);
                if is_last(self.shapes.get_mut(&shape(*net))) {
                    self.shapes.remove(&shape(*net));
                }
                changed.push(*net);
            }
        }
        changed
    }

    pub(crate) fn have(&self, address: IpAddr) -> bool {
        self.of(address).is_some()
    }

    /// The smallest network that contains an address.
    fn of(&self, address: IpAddr) -> Option<IpNetwork> {
        let shapes = self.shapes.keys().rev().filter(|(is_v4, _)| *is_v4 == address.is_ipv4());
        shapes.map(|shape| address::network(address, shape.1)).find(|net| self.counts.contains_key(net))
    }
}

fn shape((address, prefix): IpNetwork) -> (bool, u8) {
    (address.is_ipv4(), prefix)
}

/// Decrements a count. Returns whether it is zero now.
fn is_last(count: Option<&mut usize>) -> bool {
    count.is_some_and(|count| {
        *count = count.saturating_sub(1);
        *count == 0
    })
}
