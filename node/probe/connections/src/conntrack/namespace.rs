//! Conntrack of one network namespace: its last dump, and a socket for the connections that are newer.

use std::collections::BTreeSet;
use std::net::IpAddr;

use flows::{AddressTranslation, SocketAddresses};
use parking_lot::Mutex;
use topology::model::fact::InterfaceAddress;

use super::reader::{ConntrackQueries, dump};
use super::table::ConntrackTable;
use super::{ConntrackEntry, ConntrackTuple};
use crate::netlink::{DumpExtent, NetlinkError};
use crate::networks;

/// Maximum number of entries of the host, which take 12 MB. Its balancers together can have as many.
pub const ENTRIES_MAX: usize = 65_536;

/// Maximum number of zones besides the default one in which a connection is looked up.
const ZONES_MAX: usize = 4;

/// It keeps its network namespace alive.
pub struct NamespaceConntrack {
    pub(super) table: ConntrackTable,
    pub(super) extent: DumpExtent,
    networks: Vec<InterfaceAddress>,
    /// The clients and servers that the dump has in other zones than the default one. Open vSwitch uses a few, or one for each pod.
    zones: BTreeSet<(IpAddr, u16)>,
    queries: Mutex<ConntrackQueries>,
}

impl std::fmt::Debug for NamespaceConntrack {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NamespaceConntrack").field("entries", &self.table.entries().len()).finish_non_exhaustive()
    }
}

impl NamespaceConntrack {
    /// Dumps at most `limit` entries of the network namespace that the calling thread is in.
    ///
    /// # Errors
    /// [`NetlinkError::Denied`] without `CAP_NET_ADMIN`, or another failure of netlink.
    pub fn read(limit: usize) -> Result<Self, NetlinkError> {
        let (entries, extent) = dump(limit)?;
        Self::new(entries, extent, Vec::new())
    }

    /// Like [`Self::read`], but also reads the networks, because only their connections pass a balancer.
    ///
    /// # Errors
    /// Like [`Self::read`].
    pub fn read_balancer(limit: usize) -> Result<Self, NetlinkError> {
        Ok(Self { networks: networks::read_all().unwrap_or_default().listed, ..Self::read(limit)? })
    }

    pub(super) fn new(
        entries: Vec<ConntrackEntry>,
        extent: DumpExtent,
        networks: Vec<InterfaceAddress>,
    ) -> Result<Self, NetlinkError> {
        let in_zones = entries.iter().filter(|entry| entry.zone != 0 && entry.is_translated());
        let zones = in_zones
            .flat_map(|entry| [entry.original, entry.reply].map(|tuple| (tuple.source.ip(), entry.zone)))
            .collect();
        let queries = Mutex::new(ConntrackQueries::open()?);
        Ok(Self { table: ConntrackTable::new(entries), extent, networks, zones, queries })
    }

    pub(super) fn is_in_network_of(&self, address: IpAddr) -> bool {
        self.networks.iter().any(|network| !network.is_on_loopback() && network.contains(address))
    }

    /// The translation that the kernel has now, or else that of the dump.
    pub(super) fn ask(&self, socket: SocketAddresses) -> Option<AddressTranslation> {
        let mut queries = self.queries.lock();
        let in_zone = |zone| queries.find(ConntrackTuple::sent_by(socket), zone)?.translation(socket);
        self.zones_of(socket.local.ip()).find_map(in_zone).or_else(|| self.table.translation(socket))
    }

    /// The zones in which the connections of an address are likely. A new pod is not in the dump yet, but may use the zone of any other.
    fn zones_of(&self, address: IpAddr) -> impl Iterator<Item = u16> {
        let own = self.zones.range((address, 0)..=(address, u16::MAX));
        let others = own.chain(self.zones.first()).take(ZONES_MAX);
        std::iter::once(0).chain(others.map(|(_, zone)| *zone))
    }
}
