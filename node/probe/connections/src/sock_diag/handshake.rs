//! Finds out from the counters of a TCP socket which end opened its connection.
//!
//! The kernel counts the acknowledged sequence numbers of a socket (`tcpi_bytes_acked`). A SYN and a FIN take one sequence
//! number each. A socket that called `connect` has sent its SYN itself, so this counter is one higher than its acknowledged
//! data. A socket that `accept` returns is created after the handshake, so its counter has only data. This holds for
//! connections of any age. A socket that closes while the kernel reads it can look like the other end, see
//! [`confirm_directions`](super::confirm_directions).

use topology::model::fact::Direction;

use super::SocketState;

/// Offsets in `struct tcp_info`, `linux/tcp.h`.
const UNACKED_AT: usize = 24;
pub(crate) const BYTES_ACKED_AT: usize = 120;
const NOTSENT_BYTES_AT: usize = 144;
const BYTES_SENT_AT: usize = 200;
const BYTES_RETRANS_AT: usize = 208;

/// The counters of the data that a socket has sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SendCounters {
    /// Bytes of data, without retransmissions.
    data: u64,
    /// Sequence numbers that the other end has acknowledged.
    acknowledged: u64,
    /// Segments that wait for their acknowledgement.
    segments_in_flight: u32,
    /// Bytes that the process has written, and that are not sent yet.
    unsent: u32,
}

impl SendCounters {
    /// Reads `struct tcp_info`. `None` before Linux 4.19, which added the count of sent bytes.
    pub(crate) fn read(info: &[u8]) -> Option<Self> {
        let half = |at: usize| info.get(at..)?.first_chunk().map(|bytes| u32::from_ne_bytes(*bytes));
        let whole = |at: usize| info.get(at..)?.first_chunk().map(|bytes| u64::from_ne_bytes(*bytes));
        Some(Self {
            data: whole(BYTES_SENT_AT)?.checked_sub(whole(BYTES_RETRANS_AT)?)?,
            acknowledged: whole(BYTES_ACKED_AT)?,
            segments_in_flight: half(UNACKED_AT)?,
            unsent: half(NOTSENT_BYTES_AT)?,
        })
    }

    /// The direction of a listed connection. `queued` is the number of written bytes that are not acknowledged. `None` if
    /// the counters do not add up, for example after the host itself has dropped a packet.
    pub(crate) fn direction(self, state: SocketState, queued: u32) -> Option<Direction> {
        let fin = match state {
            SocketState::Established | SocketState::CloseWait => 0,
            SocketState::FinWait2 => 1,
            _ => return None, // the FIN may be sent or not
        };
        // The kernel reads `queued` a moment before the counters, so it can be wrong by a segment. A segment of one byte
        // would then look like a SYN.
        let in_flight = match self.segments_in_flight {
            0 => 0,
            segments => queued.checked_sub(self.unsent).filter(|bytes| *bytes > segments)?,
        };
        match self.acknowledged.checked_add(in_flight.into())?.checked_sub(self.data)?.checked_sub(fin)? {
            0 => Some(Direction::Incoming),
            // The kernel reads the state a moment before the counters. A server that closes in this moment has sent a FIN.
            // After `CloseWait`, a local client acknowledges this FIN at once, and the FIN would look like a SYN.
            1 if state != SocketState::CloseWait => Some(Direction::Outgoing),
            _ => None,
        }
    }

    /// The direction of a connection that has ended. It is unknown whether the socket has sent a FIN. So only a client that
    /// has sent both a SYN and a FIN can be recognized.
    pub(crate) fn direction_of_ended(self) -> Option<Direction> {
        (self.acknowledged.checked_sub(self.data) == Some(2)).then_some(Direction::Outgoing)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Direction::{Incoming, Outgoing};
    use SocketState::{CloseWait, Established, FinWait1, FinWait2};

    #[test]
    fn only_a_client_has_counted_its_syn() {
        let cases = [
            // columns: state, data, acknowledged, segments in flight, queued bytes, unsent bytes, expected direction
            (Established, 0, 1, 0, 0, 0, Some(Outgoing)),
            (Established, 0, 0, 0, 0, 0, Some(Incoming)),
            (Established, 500, 501, 0, 70, 70, Some(Outgoing)),
            (CloseWait, 500, 500, 0, 0, 0, Some(Incoming)),
            (CloseWait, 500, 501, 0, 0, 0, None), // a client, or a server that has just closed
            (FinWait2, 500, 502, 0, 0, 0, Some(Outgoing)),
            (FinWait2, 500, 501, 0, 0, 0, Some(Incoming)),
            (FinWait1, 500, 501, 1, 1, 0, None),
            (Established, 500, 301, 2, 270, 70, Some(Outgoing)),
            (Established, 500, 300, 2, 270, 70, Some(Incoming)),
            (Established, 500, 500, 1, 1, 0, None), // one byte is in flight
            (Established, 900, 501, 0, 0, 0, None), // the host has dropped a packet
            (Established, 0, u64::MAX, 1, 9, 0, None),
        ];
        for (state, data, acknowledged, segments_in_flight, queued, unsent, want) in cases {
            let counters = SendCounters { data, acknowledged, segments_in_flight, unsent };
            assert_eq!(counters.direction(state, queued), want, "{state:?} {counters:?}");
        }
    }
}
