//! The keep-alives of one link. Every frame counts as a keep-alive.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::mesh::roles::Counterpart;
use crate::mesh::state::peer_index::PeerIndex;
use crate::mesh::{LINK_IDLE_MAX, Time};

/// Interval of the keep-alives to the monitor.
pub(in crate::mesh) const KEEP_ALIVE_EVERY: Duration = Duration::from_secs(2);

/// Tolerance for a late keep-alive. TCP needs 200 ms to repeat a lost packet.
const TOLERANCE: Duration = Duration::from_millis(500);

/// A frame of this length shows that data queues up on the way to this peer. Keep-alives on other links may then be late too.
pub(in crate::mesh) const CONGESTED_FRAME_BYTES: usize = 32 * 1024;

/// Decides when to send a keep-alive on a link, and when the keep-alive of the neighbour is late.
#[derive(Debug)]
pub(in crate::mesh) struct KeepAlive {
    /// Whether the neighbour watches this peer.
    pub(in crate::mesh) is_monitor: bool,
    /// Whether this peer watches the neighbour.
    pub(in crate::mesh) is_watched: bool,
    sent_at: Time,
    /// When the last frame arrived. `None` after the following silence was reported.
    received_at: Option<Time>,
    /// When the last large frame arrived on any link.
    congested_at: Time,
    /// The entry of this link in [`Deadlines`].
    listed: Option<Time>,
}

impl KeepAlive {
    /// In a star, the service watches the publishers, and the viewers watch the service. Members choose their monitors later.
    pub(in crate::mesh) fn for_link(now: Time, counterpart: Counterpart) -> KeepAlive {
        KeepAlive {
            is_monitor: matches!(counterpart, Counterpart::ServiceOfPublisher | Counterpart::Viewer),
            is_watched: matches!(counterpart, Counterpart::Publisher | Counterpart::ServiceOfViewer),
            ..KeepAlive::new(now)
        }
    }

    fn new(now: Time) -> KeepAlive {
        KeepAlive {
            is_monitor: false,
            is_watched: false,
            sent_at: now,
            received_at: Some(now),
            congested_at: Time::ZERO,
            listed: None,
        }
    }

    pub(in crate::mesh) fn sent_at(&self) -> Time {
        self.sent_at
    }

    pub(in crate::mesh) fn on_frame_sent(&mut self, now: Time) {
        self.sent_at = now;
    }

    pub(in crate::mesh) fn on_frame_received(&mut self, now: Time) {
        self.received_at = Some(now);
    }

    /// A frame has arrived on any link of this peer. A large frame gives the watched neighbour more time.
    pub(in crate::mesh) fn on_traffic(&mut self, now: Time, frame_bytes: usize) {
        if frame_bytes >= CONGESTED_FRAME_BYTES {
            self.received_at = self.received_at.map(|_| now);
            self.congested_at = now;
        }
    }

    /// Whether a large frame has arrived on any link after this time. Other frames may then be late.
    pub(in crate::mesh) fn is_congested_since(&self, since: Time) -> bool {
        self.congested_at > since
    }

    /// Whether to send a keep-alive now. The caller asks every [`KEEP_ALIVE_EVERY`].
    pub(in crate::mesh) fn is_due(&self, now: Time) -> bool {
        self.is_monitor || now + KEEP_ALIVE_EVERY > self.sent_at + LINK_IDLE_MAX + TOLERANCE
    }

    /// When the neighbour's next frame is late. `None` if this peer expects no frame.
    pub(in crate::mesh) fn deadline(&self) -> Option<Time> {
        self.received_at.filter(|_| self.is_watched).map(|at| at + KEEP_ALIVE_EVERY + TOLERANCE)
    }

    /// Whether the neighbour's frame is late. Returns `true` only once for each silence.
    pub(in crate::mesh) fn take_late(&mut self, now: Time) -> bool {
        self.deadline().is_some_and(|deadline| deadline <= now) && self.received_at.take().is_some()
    }
}

/// The [deadlines](KeepAlive::deadline) of all links in order. A service watches thousands of links, so it cannot visit all of
/// them after each frame.
#[derive(Debug, Default)]
pub(in crate::mesh) struct Deadlines(BTreeSet<(Time, PeerIndex)>);

impl Deadlines {
    /// Must be called after the deadline of a link may have changed.
    pub(in crate::mesh) fn update(&mut self, ix: PeerIndex, link: &mut KeepAlive) {
        if link.listed != link.deadline() {
            self.remove(ix, link);
            link.listed = link.deadline();
            self.0.extend(link.listed.map(|at| (at, ix)));
        }
    }

    pub(in crate::mesh) fn remove(&mut self, ix: PeerIndex, link: &KeepAlive) {
        if let Some(at) = link.listed {
            self.0.remove(&(at, ix));
        }
    }

    pub(in crate::mesh) fn next(&self) -> Time {
        self.0.first().map_or(Time::MAX, |(at, _)| *at)
    }

    /// The links whose deadline has come.
    pub(in crate::mesh) fn due(&self, now: Time) -> BTreeSet<PeerIndex> {
        self.0.iter().take_while(|(at, _)| *at <= now).map(|(_, ix)| *ix).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_monitor_gets_frequent_keep_alives() {
        for (is_monitor, want) in [(true, vec![2, 4, 6, 8, 10, 12, 14, 16, 18, 20]), (false, vec![10, 20])] {
            let mut link = KeepAlive { is_monitor, ..KeepAlive::new(Time::ZERO) };
            let mut sent = Vec::new();
            for now in (1..=10).map(|round| KEEP_ALIVE_EVERY * round) {
                if link.is_due(now) {
                    link.on_frame_sent(now);
                    sent.push(now.as_secs());
                }
            }
            assert_eq!(sent, want);
        }
    }

    #[test]
    fn a_keep_alive_may_wait_behind_large_frames() {
        for (frame_bytes, is_late) in [(1000, true), (CONGESTED_FRAME_BYTES, false)] {
            let mut link = KeepAlive { is_watched: true, ..KeepAlive::new(Time::ZERO) };
            link.on_traffic(Time::from_secs(2), frame_bytes);
            assert_eq!(link.take_late(Time::from_secs(3)), is_late);
        }
    }

    #[test]
    fn each_silence_of_a_watched_neighbour_is_reported_once() {
        let seconds = Time::from_secs;
        let mut link = KeepAlive::new(Time::ZERO);
        assert!(!link.take_late(seconds(9)), "the neighbour is not watched");
        link.is_watched = true;
        for start in [10, 20] {
            link.on_frame_received(seconds(start));
            assert_eq!([2, 3, 4].map(|after| link.take_late(seconds(start + after))), [false, true, false]);
        }
    }
}
