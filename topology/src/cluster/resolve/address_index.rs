//! Index of addresses over all hosts. The cluster's writer keeps it up to date.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hash;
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

type AddressHolders = HashMap<IpAddr, Vec<HostId>>;

/// Finds the host that has an address, and the network that an address is in.
#[derive(Clone, Debug, Default)]
pub(crate) struct AddressIndex {
    /// Hosts by address, one map for each [`AddressConfidence`]. `reported` is searched first, then `inside`, then `doubtful`.
    reported: AddressHolders,
    inside: AddressHolders,
    doubtful: AddressHolders,
    /// Hosts by [`AddressClaims::masquerade_addresses`].
    masked: AddressHolders,
    /// Hosts by [`AddressClaims::translated_addresses`].
    fronted: AddressHolders,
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
    /// Replaces the claims of a host. Returns whether the set of networks changed.
    pub(crate) fn update(&mut self, peer: &HostId, old: &AddressClaims, new: &AddressClaims) -> bool {
        match &new.cluster {
            Some(cluster) => self.clusters.insert(peer.clone(), cluster.clone()),
            None => self.clusters.remove(peer),
        };
        let ranks = [
            (AddressConfidence::Reported, &mut self.reported),
            (AddressConfidence::NamespaceOnly, &mut self.inside),
            (AddressConfidence::Doubtful, &mut self.doubtful),
        ];
        for (rank, holders) in ranks {
            let [went, came] = [(old, new), (new, old)].map(|(a, b)| {
                let of_rank = a.all_addresses().filter(move |address| a.rank(*address) == Some(rank));
                of_rank.filter(move |address| b.rank(*address) != Some(rank))
            });
            replace(holders, peer, went, came);
        }
        let [went, came] = [
            (&old.masquerade_addresses, &new.masquerade_addresses),
            (&new.masquerade_addresses, &old.masquerade_addresses),
        ]
        .map(|(a, b)| a.difference(b).copied());
        replace(&mut self.masked, peer, went, came);
        let [went, came] = [
            (&old.translated_addresses, &new.translated_addresses),
            (&new.translated_addresses, &old.translated_addresses),
        ]
        .map(|(a, b)| a.difference(b).copied());
        replace(&mut self.fronted, peer, went, came);
        let is_reported = self.networks.update(&old.networks, &new.networks);
        let is_inhabited = self.inhabited.update(&old.container_networks, &new.container_networks);
        self.local.update(&old.local, &new.local) || is_reported || is_inhabited
    }

    /// Sets whether a host is silent. Returns whether this state changed.
    pub(crate) fn set_silent(&mut self, peer: &HostId, is_silent: bool) -> bool {
        if is_silent { self.silent.insert(peer.clone()) } else { self.silent.remove(peer) }
    }

    /// Addresses in these claims that another host has too.
    pub(crate) fn contested(&self, claims: &AddressClaims) -> Vec<IpAddr> {
        let several =
            |map: &AddressHolders, address: &IpAddr| map.get(address).is_some_and(|holders| holders.len() > 1);
        let ranks = [&self.reported, &self.inside, &self.doubtful];
        let addresses = claims.all_addresses().filter(|address| ranks.iter().any(|rank| several(rank, address)));
        let masks = claims.masquerade_addresses.iter().copied().filter(|address| several(&self.masked, address));
        addresses.chain(masks).collect()
    }

    /// The host that has an address, for a host of `cluster`.
    pub(super) fn holder(&self, address: IpAddr, cluster: Option<&ClusterId>) -> AddressHolder<'_> {
        let is_ours = || self.networks.have(address);
        let ranks = [&self.reported, &self.inside, &self.doubtful];
        let in_cluster =
            ranks.into_iter().find(|rank| rank.get(&address).is_some_and(|all| self.is_any_in(all, cluster)));
        let first = in_cluster.or_else(|| ranks.into_iter().find(|rank| rank.contains_key(&address)));
        let first = first.filter(|rank| !std::ptr::eq(*rank, &self.doubtful) || is_ours());
        first.map_or(AddressHolder::Nobody, |rank| self.only(rank, address, cluster))
    }

    /// The host whose connections have this source address. Masquerade addresses count too.
    pub(super) fn origin(&self, address: IpAddr, cluster: Option<&ClusterId>) -> AddressHolder<'_> {
        match self.holder(address, cluster) {
            AddressHolder::Nobody => self.only(&self.masked, address, cluster),
            holder => holder,
        }
    }

    /// Two Kubernetes clusters often use the same addresses, so the hosts of the own cluster come first.
    fn only<'a>(&self, map: &'a AddressHolders, address: IpAddr, cluster: Option<&ClusterId>) -> AddressHolder<'a> {
        let Some(holders) = map.get(&address) else { return AddressHolder::Nobody };
        let is_in_cluster = self.is_any_in(holders, cluster);
        let mut all = holders.iter().filter(|peer| !is_in_cluster || self.clusters.get(*peer) == cluster);
        let mut live = all.clone().filter(|peer| !self.silent.contains(*peer));
        match (live.next(), live.next(), all.next(), all.next()) {
            (Some(only), None, ..) | (None, None, Some(only), None) => AddressHolder::One(only),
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
        self.fronted.contains_key(&address) || self.masked.contains_key(&address)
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
    /// Replaces the networks of a host. Returns whether the set of networks changed.
    pub(crate) fn update(&mut self, old: &BTreeSet<IpNetwork>, new: &BTreeSet<IpNetwork>) -> bool {
        let mut differs = false;
        for net in new.difference(old) {
            let count = self.counts.entry(*net).or_default();
            *count += 1;
            if *count == 1 {
                *self.shapes.entry(shape(*net)).or_default() += 1;
                differs = true;
            }
        }
        for net in old.difference(new) {
            if is_last(self.counts.get_mut(net)) {
                self.counts.remove(net);
                if is_last(self.shapes.get_mut(&shape(*net))) {
                    self.shapes.remove(&shape(*net));
                }
                differs = true;
            }
        }
        differs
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

/// Removes a host from the keys in `went` and adds it to the keys in `came`. Keys without hosts are removed.
fn replace<K: Copy + Eq + Hash>(
    map: &mut HashMap<K, Vec<HostId>>,
    peer: &HostId,
    went: impl Iterator<Item = K>,
    came: impl Iterator<Item = K>,
) {
    for key in came {
        map.entry(key).or_default().push(peer.clone());
    }
    for key in went {
        let Some(peers) = map.get_mut(&key) else { continue };
        peers.retain(|other| other != peer);
        if peers.is_empty() {
            map.remove(&key);
        }
    }
}
