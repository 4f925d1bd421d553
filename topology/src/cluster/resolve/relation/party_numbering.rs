//! Numbers for parties. Numbers are cheaper to compare and to look up than ids.

use std::hash::Hash;
use std::net::IpAddr;

use foldhash::HashMap;

use crate::cluster::claims::Party;
use crate::model::address::IpNetwork;
use crate::model::fact::Protocol;
use crate::model::id::{ContainerId, HostId, ProcessId};

/// A party, with numbers in place of ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum PartyNumber {
    Process(usize, ProcessId),
    Container(usize),
    Host(usize),
    Service(usize),
    Unknown(IpNetwork),
    Internet,
}

/// One end of a report: the party, its host and its container.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct NumberedParty {
    pub(super) ident: PartyNumber,
    pub(super) host: Option<usize>,
    pub(super) container: Option<usize>,
}

impl NumberedParty {
    /// The party's container, or the party itself if it runs in none.
    pub(super) fn runs_in(self) -> PartyNumber {
        self.container.map_or(self.ident, PartyNumber::Container)
    }

    /// Whether `other` is inside this party, as a process is inside a container. Then both parties can stand for the
    /// same server, and `other` is more precise.
    pub(super) fn has(self, other: Self) -> bool {
        match (self.ident, other.ident) {
            (PartyNumber::Host(host), PartyNumber::Process(..) | PartyNumber::Container(_)) => other.host == Some(host),
            (PartyNumber::Container(container), PartyNumber::Process(..)) => other.container == Some(container),
            _ => false,
        }
    }
}

/// Identifies a relation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct RelationKey {
    pub(super) client: PartyNumber,
    pub(super) server: PartyNumber,
    pub(super) protocol: Protocol,
    pub(super) port: u16,
    /// The remote address if one end is outside the cluster, otherwise `None`. So each
    /// address outside the cluster has its own relation.
    pub(super) remote: Option<IpAddr>,
}

/// Assigns numbers from 0, in the order of first use.
#[derive(Debug, Default)]
pub(super) struct PartyNumbering<'a> {
    peers: HashMap<&'a HostId, usize>,
    containers: HashMap<(usize, &'a ContainerId), usize>,
    services: HashMap<&'a str, usize>,
}

fn number<K: Eq + Hash>(map: &mut HashMap<K, usize>, key: K) -> usize {
    let next = map.len();
    *map.entry(key).or_insert(next)
}

impl<'a> PartyNumbering<'a> {
    pub(super) fn peer(&mut self, peer: &'a HostId) -> usize {
        number(&mut self.peers, peer)
    }

    pub(super) fn end(&mut self, party: &'a Party) -> NumberedParty {
        let Some(host) = party.peer().map(|peer| self.peer(peer)) else {
            let ident = match party {
                Party::Service(service) => PartyNumber::Service(number(&mut self.services, &*service.name)),
                Party::Unknown { network, prefix } => PartyNumber::Unknown((*network, *prefix)),
                _ => PartyNumber::Internet,
            };
            return NumberedParty { ident, host: None, container: None };
        };
        let container = party.container().map(|it| number(&mut self.containers, (host, &it.id)));
        let ident = match (party, container) {
            (Party::Process { process, .. }, _) => PartyNumber::Process(host, process.id),
            (_, Some(container)) => PartyNumber::Container(container),
            (_, None) => PartyNumber::Host(host),
        };
        NumberedParty { ident, host: Some(host), container }
    }
}
