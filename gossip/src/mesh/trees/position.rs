//! The place of the local peer in the tree of one origin: its parent, and the rules for replacing the parent.

use std::time::Duration;

use crate::mesh::state::peer_index::PeerIndex;
use crate::mesh::{PARENT_DELAY_MAX, Time, Urgency};

/// Like [`PARENT_DELAY_MAX`], but for a lazy change.
const LAZY_PARENT_DELAY_MAX: Duration = Duration::from_secs(1);

/// Number of late versions in a row after which the parent is replaced.
const MISSES_MAX: u8 = 2;

/// The reaction to a newer version that a neighbour has announced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AnnouncementOutcome {
    /// Make the neighbour the parent.
    Graft,
    /// The parent may deliver the version until this time.
    WaitUntil(Time),
}

/// The effect of a delivered version on the choice of the parent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct DeliveryOutcome {
    /// The parent, if another neighbour had to deliver the version.
    pub(super) late_parent: Option<PeerIndex>,
    /// The neighbour that should become the parent.
    pub(super) graft: Option<PeerIndex>,
}

/// The parent for one origin.
#[derive(Debug, Default)]
pub(super) struct TreePosition {
    parent: Option<PeerIndex>,
    /// Whether the parent was chosen at random and has delivered nothing yet. It may get its changes from this peer, over
    /// several hops. Then it will never deliver.
    is_untried: bool,
    /// Whether a parent has ever pushed a version without a request. A tree that grew while the mesh formed may be cut off from
    /// its origin, because many links closed afterwards. A quiet mesh finds this out only with the next version.
    has_worked: bool,
    /// Number of versions in a row that the parent delivered late.
    misses: u8,
    /// No request for the origin is sent before this time.
    pub(super) waits_until: Option<Time>,
    /// The neighbour that announced an urgent version before the parent delivered it.
    announced_by: Option<PeerIndex>,
}

impl TreePosition {
    pub(super) fn parent(&self) -> Option<PeerIndex> {
        self.parent
    }

    /// Returns the previous parent, if it is another neighbour.
    pub(super) fn set_parent(&mut self, via: PeerIndex) -> Option<PeerIndex> {
        (self.misses, self.is_untried) = (0, false);
        self.parent.replace(via).filter(|old| *old != via)
    }

    /// Notes that the parent has not shown that it gets new versions before this peer.
    pub(super) fn mark_untried(&mut self) {
        self.is_untried = true;
    }

    pub(super) fn take_parent(&mut self) -> Option<PeerIndex> {
        self.parent.take()
    }

    /// Removes the parent if it is this neighbour. Returns whether it was.
    pub(super) fn leave(&mut self, via: PeerIndex) -> bool {
        self.parent.take_if(|parent| *parent == via).is_some()
    }

    /// Forgets the announcement of a neighbour whose link is closed. Returns whether there was one.
    pub(super) fn drop_announcement(&mut self, via: PeerIndex) -> bool {
        self.announced_by.take_if(|by| *by == via).is_some()
    }

    /// A neighbour other than the origin holds a newer version.
    pub(super) fn on_announcement(&mut self, now: Time, via: PeerIndex, urgency: Urgency) -> AnnouncementOutcome {
        if self.is_untried || self.parent.is_none_or(|parent| parent == via) {
            return AnnouncementOutcome::Graft;
        }
        let until = match urgency {
            Urgency::Urgent if !self.has_worked => now,
            Urgency::Urgent => now + PARENT_DELAY_MAX,
            Urgency::Lazy => now + LAZY_PARENT_DELAY_MAX,
        };
        if let Some(earlier) = self.waits_until.filter(|earlier| *earlier <= until) {
            return AnnouncementOutcome::WaitUntil(earlier);
        }
        self.waits_until = Some(until);
        // The order in which lazy messages arrive says little about the speed of their paths.
        self.announced_by = (urgency == Urgency::Urgent).then_some(via);
        AnnouncementOutcome::WaitUntil(until)
    }

    /// A neighbour has delivered a new version. `was_requested` says whether it responded to a request.
    pub(super) fn on_delivery(&mut self, via: PeerIndex, was_requested: bool) -> DeliveryOutcome {
        self.waits_until = None;
        let announced_by = self.announced_by.take();
        match self.parent {
            None => DeliveryOutcome { late_parent: None, graft: Some(via) },
            // A neighbour sends changes to its children at once, and announces the version to other peers a little later. So
            // if `announced_by` were the parent, it would have delivered the version earlier.
            Some(parent) if parent == via => {
                (self.misses, self.is_untried) = (0, false);
                self.has_worked |= !was_requested;
                DeliveryOutcome { late_parent: None, graft: announced_by }
            }
            Some(parent) if was_requested => {
                self.misses = self.misses.saturating_add(1);
                let is_replaced = self.misses >= MISSES_MAX || !self.has_worked;
                DeliveryOutcome { late_parent: Some(parent), graft: is_replaced.then_some(via) }
            }
            Some(_) => DeliveryOutcome::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::AnnouncementOutcome::{Graft, WaitUntil};
    use super::*;

    const PARENT: PeerIndex = PeerIndex(1);
    const OTHER: PeerIndex = PeerIndex(2);

    fn child() -> TreePosition {
        TreePosition { parent: Some(PARENT), has_worked: true, ..TreePosition::default() }
    }

    #[test]
    fn only_a_parent_that_has_delivered_gets_time() {
        let mut tree = child();
        tree.mark_untried();
        assert_eq!(tree.on_announcement(Time::ZERO, OTHER, Urgency::Lazy), Graft);
        tree.on_delivery(PARENT, false);
        assert_eq!(tree.on_announcement(Time::ZERO, OTHER, Urgency::Lazy), WaitUntil(LAZY_PARENT_DELAY_MAX));
        assert_eq!(tree.on_announcement(Time::ZERO, OTHER, Urgency::Urgent), WaitUntil(PARENT_DELAY_MAX));
        assert_eq!(tree.on_announcement(Time::ZERO, OTHER, Urgency::Lazy), WaitUntil(PARENT_DELAY_MAX));
    }

    #[test]
    fn a_slow_parent_is_replaced_only_because_of_an_urgent_version() {
        for (urgency, want) in [(Urgency::Urgent, Some(OTHER)), (Urgency::Lazy, None)] {
            let mut tree = child();
            tree.on_announcement(Time::ZERO, OTHER, urgency);
            assert_eq!(tree.on_delivery(PARENT, false).graft, want, "{urgency:?}");
        }
    }

    #[test]
    fn a_parent_is_replaced_after_two_late_versions_in_a_row() {
        let mut tree = child();
        let grafts = [OTHER, PARENT, OTHER, OTHER].map(|via| tree.on_delivery(via, via == OTHER).graft);
        assert_eq!(grafts, [None, None, None, Some(OTHER)]);
    }
}
