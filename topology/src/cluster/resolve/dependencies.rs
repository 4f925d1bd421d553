//! Dependencies between hosts. To resolve the flows of a host, the claims of other hosts are searched, and these lookups are
//! recorded. If a port has another server now, the flows to this port are resolved again. If an address has another endpoint, all
//! flows of the hosts that looked it up are resolved again.

use std::collections::BTreeSet;
use std::net::IpAddr;

use foldhash::{HashMap, HashSet};

use super::OutdatedEdges;
use crate::cluster::claims::{AddressClaims, ClaimDifferences};
use crate::model::fact::Protocol;
use crate::model::id::HostId;

/// Addresses that the resolution of one host's flows looked up on other hosts, each with the ports that were looked up there.
#[derive(Clone, Debug, Default)]
pub(crate) struct ResolutionDependencies(HashMap<IpAddr, HashSet<(Protocol, u16)>>);

impl ResolutionDependencies {
    pub(super) fn ask(&mut self, address: IpAddr) {
        self.0.entry(address).or_default();
    }

    pub(super) fn ask_socket(&mut self, address: IpAddr, protocol: Protocol, port: u16) {
        self.0.entry(address).or_default().insert((protocol, port));
    }

    /// Whether one of these addresses was looked up.
    pub(crate) fn has_any(&self, addresses: &[IpAddr]) -> bool {
        addresses.iter().any(|address| self.0.contains_key(address))
    }

    /// The lookups of an address that can have another result after the claims of another host changed from `old` to `new`.
    /// `None` if no lookup can.
    pub(crate) fn outdated_at(
        &self,
        address: IpAddr,
        differences: &ClaimDifferences,
        [old, new]: [&AddressClaims; 2],
    ) -> Option<OutdatedEdges> {
        if differences.host || differences.addresses.contains(&address) {
            return Some(OutdatedEdges { all: true, ..OutdatedEdges::default() });
        }
        let ports = self.0.get(&address)?.iter().filter(|(protocol, port)| {
            differences.ports.contains(port)
                && [old, new].into_iter().any(|claims| differences.has_socket(claims, address, *protocol, *port))
        });
        let targets: HashSet<_> = ports.map(|(protocol, port)| (*protocol, address, *port)).collect();
        (!targets.is_empty()).then(|| OutdatedEdges { targets, ..OutdatedEdges::default() })
    }
}

/// Hosts by the addresses that were looked up for their flows. With this index, the hosts that a change can affect are
/// found without checking all hosts.
#[derive(Clone, Debug, Default)]
pub(crate) struct DependentHosts(HashMap<IpAddr, BTreeSet<HostId>>);

impl DependentHosts {
    /// Adds `new` to the lookups of a host, which are in `known`. Returns the number of addresses and ports that were not known.
    pub(crate) fn add(
        &mut self,
        peer: &HostId,
        known: &mut ResolutionDependencies,
        new: ResolutionDependencies,
    ) -> usize {
        let mut added = 0;
        for (address, ports) in new.0 {
            let known_ports = known.0.entry(address).or_insert_with(|| {
                self.0.entry(address).or_default().insert(peer.clone());
                added += 1;
                HashSet::default()
            });
            added += ports.into_iter().filter(|port| known_ports.insert(*port)).count();
        }
        added
    }

    /// Replaces the lookups of a host, which are in `known`.
    pub(crate) fn replace(&mut self, peer: &HostId, known: &mut ResolutionDependencies, new: ResolutionDependencies) {
        for address in new.0.keys().filter(|address| !known.0.contains_key(*address)) {
            self.0.entry(*address).or_default().insert(peer.clone());
        }
        for address in known.0.keys().filter(|address| !new.0.contains_key(*address)) {
            let Some(askers) = self.0.get_mut(address) else { continue };
            askers.remove(peer);
            if askers.is_empty() {
                self.0.remove(address);
            }
        }
        *known = new;
    }

    /// The lookups of the changed host's addresses, and of those that it no longer has. Each is listed with the host that made it.
    pub(crate) fn of<'a>(
        &'a self,
        differences: &'a ClaimDifferences,
        new: &'a AddressClaims,
    ) -> impl Iterator<Item = (IpAddr, &'a HostId)> {
        let of_host = new.all_addresses().chain(new.masquerade_addresses.iter().copied());
        let unchanged = of_host.filter(|address| !differences.addresses.contains(address));
        let addresses = unchanged.chain(differences.addresses.iter().copied());
        addresses.flat_map(|address| self.0.get(&address).into_iter().flatten().map(move |asker| (address, asker)))
    }
}
