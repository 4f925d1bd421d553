//! Finds the hosts that will not return: their peer has announced a leave, somebody has removed them or their Kubernetes node, or a new
//! peer runs on the same machine.
//!
//! Each peer decides this for its own map, and only for silent peers. The mesh keeps their entries and still dials them. So a
//! wrong decision or a lie ends as soon as the peer responds again.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use gossip::mesh::{Mesh, PeerLiveness, PeerStatus, Time};
use gossip::{EntryChange, PeerId};
use topology::Netns;
use topology::model::fact::{Host, InterfaceAddress};
use tracing::info;

use crate::sandboxed::roster::LEAVE_KEY;

/// Time in which a peer can restart after its leave message without leaving the map.
const RETURN_WITHIN: Duration = Duration::from_secs(10);

/// The last sign of life of a peer can arrive this much later than the first one of its successor.
const OVERLAP_MAX: Duration = Duration::from_secs(3);

/// Maximum number of compared addresses of a host, and of compared hosts with one [`MachineMark`].
const COMPARED_MAX: usize = 16;

/// The peers whose hosts are not on the map.
#[derive(Debug)]
pub(super) struct Departures {
    /// For each peer of the mesh, when this peer first learned of it.
    known_since: BTreeMap<PeerId, Time>,
    /// The peers whose entries contain a leave message.
    stopped: BTreeSet<PeerId>,
    departed: BTreeSet<PeerId>,
}

impl Departures {
    pub(super) fn new(known_since: BTreeMap<PeerId, Time>) -> Self {
        Self { known_since, stopped: BTreeSet::new(), departed: BTreeSet::new() }
    }

    pub(super) fn contains(&self, peer: PeerId) -> bool {
        self.departed.contains(&peer)
    }

    /// Looks for a leave message, or its removal, in the new entries of a peer.
    pub(super) fn observe(&mut self, peer: PeerId, changes: &[EntryChange]) {
        match changes.iter().find(|change| change.key.as_bytes() == LEAVE_KEY).map(|change| &change.value) {
            Some(Some(_)) => _ = self.stopped.insert(peer),
            Some(None) => _ = self.stopped.remove(&peer),
            None => {}
        }
    }

    /// Notes a new peer or a new liveness. Returns whether a departed peer has returned.
    pub(super) fn note_life(&mut self, now: Time, peer: PeerId, life: PeerLiveness) -> bool {
        self.known_since.entry(peer).or_insert(now);
        life == PeerLiveness::Live && self.departed.remove(&peer)
    }

    pub(super) fn forget(&mut self, peer: PeerId) {
        self.known_since.remove(&peer);
        self.stopped.remove(&peer);
        self.departed.remove(&peer);
    }

    /// Returns the silent hosts that will not return. `host_fact` reads the map.
    pub(super) fn find_new<'a>(
        &mut self,
        now: Time,
        (mesh, peers): (&Mesh, &[PeerStatus]),
        silent: Vec<SilentHost<'a>>,
        host_fact: impl Fn(PeerId) -> Option<&'a Host>,
    ) -> Vec<PeerId> {
        if silent.is_empty() {
            return Vec::new();
        }
        let live = LiveMachines::new(peers.iter().filter(|peer| peer.life == PeerLiveness::Live).filter_map(|peer| {
            let known_since = self.known_since.get(&peer.origin.peer);
            Some((host_fact(peer.origin.peer)?, *known_since.unwrap_or(&crate::shared::identity::MESH_TIME_AT_START)))
        }));
        let mut found = Vec::new();
        for SilentHost { peer, host, last_seen, removal } in silent {
            let has_left = self.stopped.contains(&peer);
            let reason = match removal {
                _ if has_left && mesh.silence(now, peer) < RETURN_WITHIN => continue,
                _ if has_left => "its peer was stopped",
                Some(reason) => reason,
                None if host.is_some_and(|host| live.replaces(host, last_seen)) => {
                    "a new peer runs on the same machine"
                }
                None => continue,
            };
            info!(%peer, "host removed from the map: {reason}");
            found.push(peer);
        }
        self.departed.extend(found.iter().filter(|peer| self.known_since.contains_key(peer)));
        found
    }
}

/// A peer that does not respond.
pub(super) struct SilentHost<'a> {
    pub(super) peer: PeerId,
    /// `None` if the peer has no host.
    pub(super) host: Option<&'a Host>,
    pub(super) last_seen: Time,
    /// The reason, if somebody has removed it.
    pub(super) removal: Option<&'static str>,
}

/// Something that the old and the new peer of a machine have in common.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum MachineMark<'a> {
    /// The boot id and the network namespace.
    Kernel(&'a str, Netns),
    /// The host name and an address.
    Address(&'a str, IpAddr),
}

/// The hosts of live peers, each with the time since which its peer is known.
struct LiveMachines<'a>(BTreeMap<MachineMark<'a>, Vec<(&'a Host, Time)>>);

impl<'a> LiveMachines<'a> {
    fn new(hosts: impl Iterator<Item = (&'a Host, Time)>) -> Self {
        let mut by_mark: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (host, known_since) in hosts {
            marks(host).for_each(|mark| by_mark.entry(mark).or_default().push((host, known_since)));
        }
        Self(by_mark)
    }

    /// Whether a live peer is the successor of a silent peer, whose last sign of life was at `last_seen`. Two peers that were alive
    /// at the same time are on different machines, even if all marks are equal.
    fn replaces(&self, old: &'a Host, last_seen: Time) -> bool {
        marks(old).any(|mark| {
            let hosts = self.0.get(&mark).into_iter().flatten();
            let mut later = hosts.filter(|(_, known_since)| last_seen <= *known_since + OVERLAP_MAX).take(COMPARED_MAX);
            later.any(|(new, _)| matches!(mark, MachineMark::Kernel(..)) || have_same_addresses(old, new))
        })
    }
}

fn marks(host: &Host) -> impl Iterator<Item = MachineMark<'_>> {
    let kernel = host.netns.filter(|_| !host.boot_id.is_empty()).map(|netns| MachineMark::Kernel(&host.boot_id, netns));
    kernel.into_iter().chain(own_addresses(host).into_iter().map(|address| MachineMark::Address(&host.name, address)))
}

/// Whether one host has all addresses of the other. One common address is not enough: for example, each machine of
/// VirtualBox has 10.0.2.15 beside its own address.
fn have_same_addresses(old: &Host, new: &Host) -> bool {
    let old = own_addresses(old);
    let new = own_addresses(new);
    old.is_subset(&new) || new.is_subset(&old)
}

/// The addresses that distinguish a host from others. IPv6 addresses count only without IPv4, because many of them are random.
fn own_addresses(host: &Host) -> BTreeSet<IpAddr> {
    let is_shared = |network: &InterfaceAddress| {
        network.local_bridge().is_some()
            || network.is_on_loopback()
            || network.interface.starts_with("dummy")
            || matches!(network.address, IpAddr::V4(address) if address.is_link_local())
    };
    let own = host.networks.iter().filter(|network| !is_shared(network)).map(|network| network.address);
    let has_ipv4 = own.clone().any(|address| address.is_ipv4());
    own.filter(|address| address.is_ipv4() == has_ipv4).take(COMPARED_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses `NAME BOOT_ID NETNS INTERFACE=ADDRESS…`.
    fn host(text: &str) -> Host {
        let words: Vec<&str> = text.split(' ').collect();
        let network = |word: &&str| {
            let (interface, address) = word.split_once('=').unwrap();
            InterfaceAddress::new(interface, address.parse().unwrap(), 24)
        };
        Host {
            name: words[0].into(),
            boot_id: words[1].into(),
            netns: Some(Netns(words[2].parse().unwrap())),
            networks: words[3..].iter().map(network).collect(),
            ..Host::default()
        }
    }

    #[test]
    fn only_a_later_peer_on_the_same_machine_replaces_a_silent_one() {
        // Columns: the silent host; the live host; whether it is the same machine.
        let cases = [
            ("a x 1 eth0=10.0.0.1", "b x 1 eth0=10.0.0.2", true),
            ("a x 1 eth0=10.0.0.1", "a x 2 eth0=10.0.0.2", false),
            ("a  1 eth0=10.0.0.1", "a  1 eth0=10.0.0.2", false), // without boot ids
            ("a x 1 eth0=10.0.0.1 eth0=fd00::1 wg0=10.9.0.1", "a y 1 ens3=10.0.0.1 ens3=fd00::2", true),
            ("a x 1 eth0=fd00::1 docker0=172.17.0.1", "a y 1 eth0=fd00::1", true),
            ("a x 1 eth0=10.0.0.1", "b y 1 eth0=10.0.0.1", false),
            ("a x 1 eth0=fd00::1 docker0=172.17.0.1", "a y 1 eth0=fd00::2 docker0=172.17.0.1", false),
            ("a x 1 lo=10.0.0.9 eth0=169.254.0.1", "a y 1 lo=10.0.0.9 eth0=169.254.0.1", false),
            ("a x 1 eth0=10.0.2.15 eth1=10.0.0.1", "a y 1 eth0=10.0.2.15 eth1=10.0.0.2", false),
        ];
        let seconds = Time::from_secs;
        for (old, new, want) in cases {
            let silent = host(old);
            let live = host(new);
            let machines = LiveMachines::new([(&live, seconds(100))].into_iter());
            assert_eq!(machines.replaces(&silent, seconds(101)), want, "{old}, {new}");
            assert!(!machines.replaces(&silent, seconds(110)), "both were alive at the same time: {old}, {new}");
        }
    }
}
