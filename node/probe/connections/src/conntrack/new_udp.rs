//! Finds the events of conntrack that can mean a new UDP edge. No other source reports UDP at once. Pure: time is an argument.

use std::collections::{HashMap, HashSet};
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use flows::free_spare_room;
use topology::model::fact::Protocol;

use super::ConntrackChange;

/// A conversation is new if it had no event for this time. Its flow stays on the map for the same time.
const KNOWN_FOR: Duration = Duration::from_secs(45);

/// Maximum number of known conversations. Further conversations do not count as new.
const CONVERSATIONS_MAX: usize = 4096;

/// On average, at most one conversation in this time counts as new. So a server with many clients causes few early rounds.
/// Regular rounds find the other conversations.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);

/// Number of conversations that can count as new at once, after a quiet time.
const REPORT_BURST: u32 = 32;

/// The client's address, the address that it sends to, and whether the server has responded. The first response is news too,
/// because most flows are on the map only after a response.
type UdpConversation = (IpAddr, SocketAddr, bool);

/// The UDP conversations that had events lately.
#[derive(Debug, Default)]
pub(super) struct NewUdpConversations {
    last_events: HashMap<UdpConversation, Instant>,
    cleaned_at: Option<Instant>,
    /// The time at which the whole burst is available again.
    rested_at: Option<Instant>,
    /// The addresses of both ends of the new conversations. [`CONVERSATIONS_MAX`] limits their number.
    addresses: HashSet<IpAddr>,
}

impl NewUdpConversations {
    /// Notes an event. Returns whether its conversation is new.
    pub(super) fn observe(&mut self, change: &ConntrackChange, now: Instant) -> bool {
        let (ConntrackChange::Seen(entry) | ConntrackChange::Gone(entry)) = change;
        let conversation = (entry.original.source.ip(), entry.original.destination, entry.replied);
        let is_new = entry.original.protocol == Protocol::Udp
            && self.remember(conversation, now)
            && matches!(change, ConntrackChange::Seen(_))
            && self.may_report(now);
        if is_new && self.addresses.len() < CONVERSATIONS_MAX {
            self.addresses.extend([entry.original.source.ip(), entry.reply.source.ip()]);
        }
        is_new
    }

    /// Takes the addresses of the clients and servers of the new conversations.
    pub(super) fn take_addresses(&mut self) -> HashSet<IpAddr> {
        std::mem::take(&mut self.addresses)
    }

    /// Stores the time of the event. Returns whether the conversation was unknown and is stored now.
    fn remember(&mut self, conversation: UdpConversation, now: Instant) -> bool {
        let is_old = |at: Instant| now.saturating_duration_since(at) >= KNOWN_FOR;
        if self.cleaned_at.is_none_or(is_old) {
            self.cleaned_at = Some(now);
            self.last_events.retain(|_, at| !is_old(*at));
            free_spare_room(&mut self.last_events);
        }
        let has_room = self.last_events.len() < CONVERSATIONS_MAX || self.last_events.contains_key(&conversation);
        has_room && self.last_events.insert(conversation, now).is_none_or(is_old)
    }

    fn may_report(&mut self, now: Instant) -> bool {
        let rested_at = self.rested_at.map_or(now, |at| at.max(now)) + REPORT_INTERVAL;
        let is_allowed = rested_at <= now + REPORT_INTERVAL * REPORT_BURST;
        if is_allowed {
            self.rested_at = Some(rested_at);
        }
        is_allowed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conntrack::{ConntrackEntry, ConntrackTuple};

    fn entry(client: u16, client_port: u16) -> ConntrackEntry {
        let [high, low] = client.to_be_bytes();
        let [source, destination] = [([10, 1, high, low], client_port).into(), ([10, 2, 0, 1], 53).into()];
        let original = ConntrackTuple { protocol: Protocol::Udp, source, destination };
        let reply = original.mirrored();
        ConntrackEntry { original, reply, zone: 0, replied: true, assured: false, closed: false, bytes: None }
    }

    fn unreplied(client: u16, client_port: u16) -> ConntrackEntry {
        ConntrackEntry { replied: false, ..entry(client, client_port) }
    }

    #[test]
    fn only_the_first_datagram_and_the_first_response_of_a_conversation_are_new() {
        use ConntrackChange::{Gone, Seen};
        let mut conversations = NewUdpConversations::default();
        let start = Instant::now();
        let cases = [
            // columns: second, event, whether it is new
            (0, Seen(unreplied(1, 40_000)), true),
            (0, Seen(entry(1, 40_000)), true),
            (30, Seen(unreplied(1, 40_001)), false),
            (30, Seen(entry(1, 40_001)), false),
            (60, Gone(entry(1, 40_001)), false),
            (60, Gone(entry(2, 40_000)), false),
            (104, Seen(entry(1, 40_002)), false),
            (149, Seen(entry(1, 40_003)), true),
        ];
        for (second, change, want) in cases {
            assert_eq!(
                conversations.observe(&change, start + Duration::from_secs(second)),
                want,
                "{second} s, {change:?}"
            );
        }
        assert_eq!(conversations.take_addresses(), [[10, 1, 0, 1].into(), [10, 2, 0, 1].into()].into());
        assert!(conversations.take_addresses().is_empty());
    }

    #[test]
    fn many_clients_cause_few_reports_and_use_limited_memory() {
        let mut conversations = NewUdpConversations::default();
        let start = Instant::now();
        let is_new = |client: &u16| {
            let now = start + Duration::from_millis(u64::from(*client) * 5);
            conversations.observe(&ConntrackChange::Seen(entry(*client, 40_000)), now)
        };
        assert_eq!((0..8000).filter(is_new).count(), 32 + 10, "the table is full after 20 seconds");
        assert_eq!(conversations.last_events.len(), CONVERSATIONS_MAX);
    }
}
