//! Conntrack of one network namespace: its last dump, and a socket for the connections that are newer.

use flows::{AddressTranslation, SocketAddresses};
use parking_lot::Mutex;

use super::reader::{ConntrackQueries, dump};
use super::table::ConntrackTable;
use super::{ConntrackEntry, ConntrackTuple};
use crate::netlink::{DumpExtent, NetlinkError};

/// Maximum number of entries of a dump, which take 12 MB together.
pub const ENTRIES_MAX: usize = 65_536;

/// Maximum number of zones in which a connection is looked up. In further zones, only a dump finds it.
const ZONES_MAX: usize = 8;

/// It keeps its network namespace alive.
pub struct NamespaceConntrack {
    pub(super) table: ConntrackTable,
    pub(super) extent: DumpExtent,
    /// The default zone, and those in which the dump has translations. Open vSwitch uses other zones.
    zones: Vec<u16>,
    queries: Mutex<ConntrackQueries>,
}

impl std::fmt::Debug for NamespaceConntrack {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NamespaceConntrack").field("entries", &self.table.entries().len()).finish_non_exhaustive()
    }
}

impl NamespaceConntrack {
    /// Dumps the entries of the network namespace that the calling thread is in.
    ///
    /// # Errors
    /// [`NetlinkError::Denied`] without `CAP_NET_ADMIN`, or another failure of netlink.
    pub fn read() -> Result<Self, NetlinkError> {
        let (entries, extent) = dump(ENTRIES_MAX)?;
        Self::new(entries, extent)
    }

    pub(super) fn new(entries: Vec<ConntrackEntry>, extent: DumpExtent) -> Result<Self, NetlinkError> {
        let mut zones = vec![0];
        for entry in entries.iter().filter(|entry| entry.is_translated()) {
            if zones.len() < ZONES_MAX && !zones.contains(&entry.zone) {
                zones.push(entry.zone);
            }
        }
        let queries = Mutex::new(ConntrackQueries::open()?);
        Ok(Self { table: ConntrackTable::new(entries), extent, zones, queries })
    }

    /// The translation that the kernel has now, or else that of the dump.
    pub(super) fn ask(&self, socket: SocketAddresses) -> Option<AddressTranslation> {
        let mut queries = self.queries.lock();
        let in_zone = |zone: &u16| queries.find(ConntrackTuple::sent_by(socket), *zone)?.translation(socket);
        self.zones.iter().find_map(in_zone).or_else(|| self.table.translation(socket))
    }
}
