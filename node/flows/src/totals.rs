//! The traffic of one connection, and sums over several connections.

use topology::model::fact::Stall;
use topology::model::metrics::Counters;

/// Traffic and round trip time of a TCP connection so far. Linux 4.1 and newer deliver them in `struct tcp_info`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TcpInfo {
    /// Bytes that the other end acknowledged. SYN and FIN count as one byte each, so this number can be up to two higher
    /// than the number of bytes that the program sent.
    pub sent: u64,
    /// Bytes received in order. The FIN of the other end counts as one byte.
    pub received: u64,
    /// Smoothed round trip time in microseconds (RFC 6298); 0 before the first measurement.
    pub rtt_micros: u32,
    /// The counters of this end.
    pub counters: Counters<u32>,
    /// Number of sent segments with data, including retransmitted ones. It wraps around. 0 before Linux 4.6.
    pub segments: u32,
    /// Number of retransmits that the other end has reported as duplicates (RFC 2883). It wraps around. 0 before Linux 4.19.
    pub duplicates: u16,
    /// Why this end has not been able to send its data for some seconds.
    pub stall: Option<Stall>,
}

/// A number of connections, and the sum of their traffic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TrafficTotals {
    /// Number of connections.
    pub count: u64,
    /// Bytes that the other side acknowledged.
    pub sent: u64,
    /// Bytes received.
    pub received: u64,
    /// The counters of this end.
    pub counters: Counters<u64>,
}

impl TrafficTotals {
    /// One connection.
    #[must_use]
    pub fn of_one(info: TcpInfo) -> Self {
        Self { count: 1, sent: info.sent, received: info.received, counters: info.counters.map(u64::from) }
    }

    /// The traffic alone, with a count of 0.
    #[must_use]
    pub fn without_count(self) -> Self {
        Self { count: 0, ..self }
    }

    /// The sum. Each field stays at its maximum instead of overflowing.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        self.combine(other, u64::saturating_add)
    }

    /// The difference, at least 0 in each field.
    #[must_use]
    pub fn minus(self, other: Self) -> Self {
        self.combine(other, u64::saturating_sub)
    }

    /// The part of these totals that belongs to `count` of the connections. Assumes that all connections had the same
    /// traffic.
    #[must_use]
    pub fn share(self, count: u64) -> Self {
        let part = |total: u64| {
            let part = u128::from(total) * u128::from(count) / u128::from(self.count.max(1));
            u64::try_from(part).unwrap_or(total)
        };
        Self { count, sent: part(self.sent), received: part(self.received), counters: self.counters.map(part) }
    }

    fn combine(self, other: Self, operation: fn(u64, u64) -> u64) -> Self {
        Self {
            count: operation(self.count, other.count),
            sent: operation(self.sent, other.sent),
            received: operation(self.received, other.received),
            counters: self.counters.zip(other.counters, operation),
        }
    }
}
