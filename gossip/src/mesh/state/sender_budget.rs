//! Limits what one host can add to the memory of this peer: the number of new peers that it announces, and the memory that
//! its data takes after decompression. Also limits its needless roll calls and its reports. A host with many keys or connections still counts
//! as one host. For roll calls and reports, each address in the own IPv6 network counts as a host, as in a LAN with IPv4.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use limits::{Rate, TokenBucket};

use crate::mesh::Time;
use crate::wire::PAYLOAD_BYTES_MAX;

/// Without a pause, a host can announce new peers until they fill a fourth of the peer table. A mesh of a thousand
/// hosts never reaches this limit, even if a new peer learns of all other peers from one neighbour.
const ANNOUNCED_PART: usize = 4;

/// Number of new peers per second that a host can announce after it has announced a fourth of the peer table.
const ANNOUNCED_PER_SECOND: u64 = 1;

/// Memory that a host can take at once with the data that it sends. A new peer may get the facts of the whole mesh from one
/// neighbour: 500 hosts with many containers take about 300 MB.
const DATA_BYTES: usize = 400 * 1024 * 1024;

/// Memory per second that a host can take after it has used up [`DATA_BYTES`]. The changes of 1,000 busy hosts take less.
const DATA_BYTES_PER_SECOND: u64 = 16 * 1024 * 1024;

/// Received data is compressed. After decompression, ordinary facts take about 15 bytes of memory for each received
/// byte, and very repetitive facts about 40. If data takes more than this number of bytes of memory for each received
/// byte, the excess has its own, lower limit: [`EXTRA_BYTES`].
const MEMORY_PER_RECEIVED_BYTE: usize = 64;

/// Memory beyond [`MEMORY_PER_RECEIVED_BYTE`] that a host can take at once. It is enough for the largest payload.
const EXTRA_BYTES: usize = 16 * 1024 * 1024;

/// Memory beyond [`MEMORY_PER_RECEIVED_BYTE`] that a host can take per second after it has used up [`EXTRA_BYTES`].
const EXTRA_BYTES_PER_SECOND: u64 = 256 * 1024;

/// A host can send three needless roll calls at once, and then one per minute. Each peer keeps its own budgets, so a host
/// with links to many peers can cause more.
const ROLL_CALLS: Rate = Rate { burst: 3, tokens: 1, per: Duration::from_secs(60) };

/// Each new report that a peer is lost goes to all peers, and the receiver cannot tell whether it is true. The burst is enough for a
/// partition, because reports arrive from all neighbours. Without a report, a lost peer becomes suspect when its heartbeat is overdue.
const REPORTS: Rate = Rate { burst: 256, tokens: 1, per: Duration::from_secs(5) };

/// Maximum number of stored budgets. If there is no room for another budget, the budget that will be full again first
/// is dropped. A host without a stored budget has a full budget.
const BUDGETS_MAX: usize = 4096;

/// The remaining budget of each host that has used a part of its budget.
#[derive(Debug)]
pub(in crate::mesh) struct SenderBudgets {
    /// The key is the [`network`](limits::network) of the host.
    used: BTreeMap<IpAddr, SenderBudget>,
    peers: Rate,
}

/// The amounts that a host can still use.
#[derive(Debug, Clone, Copy, Default)]
struct SenderBudget {
    peers: TokenBucket,
    data_bytes: TokenBucket,
    extra_bytes: TokenBucket,
    roll_calls: TokenBucket,
    reports: TokenBucket,
}

const DATA: Rate = Rate::per_second(DATA_BYTES_PER_SECOND, DATA_BYTES as u64);
const EXTRA: Rate = Rate::per_second(EXTRA_BYTES_PER_SECOND, EXTRA_BYTES as u64);

impl SenderBudgets {
    /// `peers_max` is the size of the peer table.
    pub(in crate::mesh) fn new(peers_max: usize) -> SenderBudgets {
        let peers = Rate::per_second(ANNOUNCED_PER_SECOND, (peers_max / ANNOUNCED_PART).max(1) as u64);
        SenderBudgets { used: BTreeMap::new(), peers }
    }

    /// Uses the budget for one new peer. Returns whether the host may announce it now.
    pub(in crate::mesh) fn take_peer(&mut self, now: Time, host: IpAddr) -> bool {
        let rate = self.peers;
        self.of(host).peers.try_take(now, 1, rate)
    }

    /// Uses the budget for one needless roll call. Returns whether the host may send it now.
    pub(in crate::mesh) fn take_roll_call(&mut self, now: Time, host: IpAddr) -> bool {
        self.of(host).roll_calls.try_take(now, 1, ROLL_CALLS)
    }

    /// Uses the budget for one new report. Returns whether the host may send it now.
    pub(in crate::mesh) fn take_report(&mut self, now: Time, host: IpAddr) -> bool {
        self.of(host).reports.try_take(now, 1, REPORTS)
    }

    /// Memory that a payload of this length may take now.
    pub(in crate::mesh) fn memory_of_payload(&mut self, now: Time, host: IpAddr, payload_bytes: usize) -> usize {
        let budget = self.of(host);
        let expanded = payload_bytes * MEMORY_PER_RECEIVED_BYTE + budget.extra_bytes.tokens(now, EXTRA) as usize;
        expanded.min(budget.data_bytes.tokens(now, DATA) as usize)
    }

    /// Uses the budget for the memory of a decoded payload.
    pub(in crate::mesh) fn take_memory(&mut self, now: Time, host: IpAddr, payload_bytes: usize, memory_bytes: usize) {
        let budget = self.of(host);
        budget.data_bytes.take(now, memory_bytes as u64, DATA);
        let extra = memory_bytes.saturating_sub(payload_bytes * MEMORY_PER_RECEIVED_BYTE);
        if extra > 0 {
            budget.extra_bytes.take(now, extra as u64, EXTRA);
        }
    }

    /// Uses the budget for a payload whose decoding was stopped, because it took more than the allowed memory. The
    /// budget `extra_bytes` stays unchanged. Otherwise, repeated attempts would use it up, and the payload would never
    /// be accepted.
    pub(in crate::mesh) fn take_stopped(&mut self, now: Time, host: IpAddr, memory_max: usize) {
        self.of(host).data_bytes.take(now, memory_max.min(PAYLOAD_BYTES_MAX) as u64, DATA);
    }

    /// Drops the budgets that are full again.
    pub(in crate::mesh) fn drop_unused(&mut self, now: Time) {
        self.used.retain(|_, budget| budget.full_at(self.peers) > now);
    }

    fn of(&mut self, host: IpAddr) -> &mut SenderBudget {
        if self.used.len() >= BUDGETS_MAX && !self.used.contains_key(&host) {
            let first = self.used.iter().min_by_key(|(_, budget)| budget.full_at(self.peers)).map(|(host, _)| *host);
            first.and_then(|host| self.used.remove(&host));
        }
        self.used.entry(host).or_default()
    }
}

impl SenderBudget {
    fn full_at(&self, peers: Rate) -> Time {
        let bytes = self.data_bytes.full_at(DATA).max(self.extra_bytes.full_at(EXTRA));
        bytes.max(self.peers.full_at(peers)).max(self.roll_calls.full_at(ROLL_CALLS)).max(self.reports.full_at(REPORTS))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 1));
    const B: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 2));

    #[test]
    fn each_host_can_announce_a_fourth_of_the_table_and_then_one_peer_per_second() {
        let mut budgets = SenderBudgets::new(400);
        // Columns: seconds; host; number of peers that it announces; number of peers that are allowed.
        let cases =
            [(5, A, 300, 100), (5, B, 60, 60), (6, A, 9, 1), (16, A, 20, 10), (16, B, 100, 51), (900, A, 300, 100)];
        for (seconds, host, announced, want) in cases {
            let now = Time::from_secs(seconds);
            let allowed = (0..announced).filter(|_| budgets.take_peer(now, host)).count();
            assert_eq!(allowed, want, "{host} after {seconds} s");
        }
        budgets.drop_unused(Time::from_secs(999));
        assert_eq!(budgets.used.len(), 1);
        budgets.drop_unused(Time::from_secs(1000));
        assert_eq!(budgets.used.len(), 0);
    }

    #[test]
    fn ordinary_data_is_not_limited_and_expanding_data_is() {
        const MIB: usize = 1024 * 1024;
        let mut budgets = SenderBudgets::new(400);
        // Columns: seconds; length of the payload; memory that it takes; whether it is allowed.
        let cases = [
            (1, 100, 8 * MIB, true),
            (1, 100, 8 * MIB, true),
            (1, 100, MIB, false),
            (1, 10 * MIB, 150 * MIB, true),
            (1, 1000, 64_000, true),
            (5, 100, MIB, true),
            (5, 100, MIB, false),
        ];
        for (seconds, payload_bytes, memory_bytes, want) in cases {
            let now = Time::from_secs(seconds);
            let is_allowed = memory_bytes <= budgets.memory_of_payload(now, A, payload_bytes);
            assert_eq!(is_allowed, want, "{payload_bytes} bytes that take {memory_bytes} after {seconds} s");
            if is_allowed {
                budgets.take_memory(now, A, payload_bytes, memory_bytes);
            }
        }
        assert!(budgets.memory_of_payload(Time::from_secs(5), B, 0) >= EXTRA_BYTES, "other hosts are not affected");
    }

    #[test]
    fn a_host_can_send_the_facts_of_a_large_mesh_at_once() {
        const HOST_BYTES: usize = 600_000;
        let mut budgets = SenderBudgets::new(400);
        // Columns: seconds; number of hosts whose facts arrive; number of hosts whose facts are accepted.
        for (seconds, hosts, want) in [(1, 500, 500), (1, 500, 199), (11, 500, 279), (60, 500, 500)] {
            let now = Time::from_secs(seconds);
            let mut accept = || {
                let is_allowed = budgets.memory_of_payload(now, A, HOST_BYTES / 15) >= HOST_BYTES;
                if is_allowed {
                    budgets.take_memory(now, A, HOST_BYTES / 15, HOST_BYTES);
                }
                is_allowed
            };
            let accepted = (0..hosts).filter(|_| accept()).count();
            assert_eq!(accepted, want, "after {seconds} s");
        }
    }

    #[test]
    fn the_number_of_budgets_is_limited() {
        let mut budgets = SenderBudgets::new(400);
        for host in 0..10_000_u32 {
            assert!(budgets.take_peer(Time::ZERO, IpAddr::from(host.to_be_bytes())));
        }
        assert_eq!(budgets.used.len(), BUDGETS_MAX);
    }
}
