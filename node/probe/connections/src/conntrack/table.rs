//! The current conntrack entries. An entry is found by the addresses of a socket.
//!
//! ```text
//! socket                             equals            other end's real address   own address as the other end sees it
//! client's socket: local → remote    original tuple    reply.source               reply.destination
//! server's socket: local → remote    reply tuple       original.source            original.destination
//! ```
//!
//! One entry may translate both addresses. For example, a connection to a published port needs DNAT and masquerade if the
//! client is in the same network as the server. This module does no IO and reads no clock.

mod entries;

use std::net::SocketAddr;
use std::time::Instant;

use flows::AddressTranslation;
use topology::model::fact::Protocol;

use super::{ConntrackChange, ConntrackEntry, ConntrackTuple};
use crate::netlink::DumpExtent;
use entries::ConntrackFlows;
pub use entries::LINGER;

/// Maximum number of entries, which take 27 MB together. Lingering entries count too: they are gone from conntrack, but can
/// still be looked up for the time [`LINGER`]. Above this number, entries are dropped in this order: the entry that has
/// lingered longest, the oldest closed TCP connection, the oldest UDP flow, the oldest other entry. The translation of a
/// dropped entry can no longer be looked up.
pub const ENTRIES_MAX: usize = 65_536;

/// Stores the current conntrack entries, at most [`ENTRIES_MAX`]. Contains only entries
/// [of interest](ConntrackEntry::is_of_interest).
#[derive(Debug, Default)]
pub struct ConntrackTable {
    flows: ConntrackFlows,
    forgotten: u64,
    /// Number of dumps so far.
    generation: u32,
}

impl ConntrackTable {
    /// Applies one change. The changes of an entry must be applied in the order in which they happened.
    pub fn apply(&mut self, change: ConntrackChange, now: Instant) {
        self.flows.expire(now);
        match change {
            ConntrackChange::Seen(entry) => self.see(entry, now),
            ConntrackChange::Gone(entry) => self.mark_gone(&entry, now),
        }
    }

    /// Applies a dump. If the dump is complete, all entries that it does not contain have ended.
    pub fn resync(&mut self, entries: &[ConntrackEntry], extent: DumpExtent, now: Instant) {
        self.flows.expire(now);
        self.generation = self.generation.wrapping_add(1);
        for entry in entries {
            self.see(*entry, now);
        }
        if extent == DumpExtent::Whole {
            for number in self.flows.not_of(self.generation) {
                self.flows.start_linger(number, now);
            }
        }
    }

    /// Looks up the translation of a connection from the client's end. `local` and `remote` are the addresses of the
    /// client's socket. `None` if nothing is translated.
    #[must_use]
    pub fn outgoing(&self, protocol: Protocol, local: SocketAddr, remote: SocketAddr) -> Option<AddressTranslation> {
        let entry = self.flows.by_original(ConntrackTuple { protocol, source: local, destination: remote })?;
        Some(AddressTranslation { source: entry.reply.destination, destination: entry.reply.source })
    }

    /// Looks up the translation of a connection from the server's end. `local` and `remote` are the addresses of the
    /// server's socket. `None` if nothing is translated.
    #[must_use]
    pub fn incoming(&self, protocol: Protocol, local: SocketAddr, remote: SocketAddr) -> Option<AddressTranslation> {
        let entry = self.flows.by_reply(ConntrackTuple { protocol, source: local, destination: remote })?;
        Some(AddressTranslation { source: entry.original.source, destination: entry.original.destination })
    }

    /// The translated entry whose client sends packets with these addresses.
    pub(super) fn starting_as(&self, packets: ConntrackTuple) -> Option<&ConntrackEntry> {
        self.flows.by_original(packets)
    }

    /// The translated entry whose server receives packets with these addresses.
    pub(super) fn ending_as(&self, packets: ConntrackTuple) -> Option<&ConntrackEntry> {
        self.flows.by_reply(packets.mirrored())
    }

    /// Current entries, the oldest first. Lingering entries are not included.
    pub fn entries(&self) -> impl Iterator<Item = &ConntrackEntry> {
        self.flows.live()
    }

    /// Number of current entries.
    #[must_use]
    pub fn len(&self) -> usize {
        self.flows.len()
    }

    /// Whether there are no current entries.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Number of current entries that were dropped since the start, because the table was full.
    #[must_use]
    pub fn forgotten(&self) -> u64 {
        self.forgotten
    }

    fn see(&mut self, entry: ConntrackEntry, now: Instant) {
        match self.flows.number_of(&entry) {
            Some(number) if self.flows.get(number).reply == entry.reply => {
                return self.flows.update(number, entry, self.generation);
            }
            Some(other) => self.flows.start_linger(other, now), // the old entry ended, but its event was lost
            None => {}
        }
        if !entry.is_of_interest() {
            return;
        }
        if self.flows.held() >= ENTRIES_MAX {
            self.forgotten += u64::from(self.flows.forget_one());
        }
        self.flows.insert(entry, self.generation);
    }

    fn mark_gone(&mut self, entry: &ConntrackEntry, now: Instant) {
        // An event with another reply belongs to an earlier entry with the same original addresses.
        let known = self.flows.number_of(entry).filter(|number| self.flows.get(*number).reply == entry.reply);
        if let Some(number) = known {
            self.flows.start_linger(number, now);
        }
    }
}

#[cfg(test)]
mod tests;
