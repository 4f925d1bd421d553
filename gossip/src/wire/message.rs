//! The messages between two neighbours. The module [`wire`](crate::wire) explains how they are encoded, and
//! [`mesh`](crate::mesh) explains how they are used.

use bytes::Bytes;

use crate::wire::signing::{Heartbeat, SignedStateHash};
use crate::{OriginId, OriginPosition, Version, VersionRange};

/// A short number that stands for an origin in the messages on one link. The sender assigns it with [`Message::Name`].
/// A handle usually takes one or two bytes, while a peer id takes 32. Each direction of a link has its own handles.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OriginHandle(pub u32);

/// A message to a neighbour. A frame contains any number of messages, in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Message {
    /// The first message in each direction of a link. It is sent only once.
    Hello {
        /// The sender and its run.
        origin: OriginId,
        /// Whether the sender wants to keep this link, see [`Message::Keep`].
        keep: bool,
    },
    /// Whether the sender wants to keep this link. A link that neither side wants is closed.
    Keep(bool),
    /// Assigns a handle to an origin, and reports the version that the sender holds. The sender repeats this message in
    /// three cases:
    ///
    /// - It holds a new run of the peer.
    /// - It had forgotten the peer, and knows it again.
    /// - It responds [`Message::AskBeat`] with a heartbeat. The heartbeat may be old, so the
    ///   receiver needs the new `silent_ms`.
    Name {
        /// The assigned handle.
        handle: OriginHandle,
        /// The origin that the handle stands for.
        origin: OriginId,
        /// The version that the sender holds.
        version: Version,
        /// Milliseconds since the last sign of life of the peer, as far as the sender knows. A receiver that does not know
        /// the peer ignores the peer if this time is [`Config::forget_after`](crate::mesh::Config::forget_after) or longer.
        silent_ms: u32,
    },
    /// The sender now holds this version (Plumtree's *ihave*).
    Have {
        /// Handle of the origin.
        handle: OriginHandle,
        /// The version that the sender holds.
        version: Version,
    },
    /// Requests the changes after a position. The receiver sends only changes that it already holds.
    Want {
        /// Handle of the origin.
        handle: OriginHandle,
        /// Position from which to send changes.
        from: ResumePosition,
    },
    /// Requests the changes after a position, and all later changes as soon as they arrive (Plumtree's *graft*).
    Graft {
        /// Handle of the origin.
        handle: OriginHandle,
        /// Position from which to send changes.
        from: ResumePosition,
    },
    /// Asks the receiver to send no more changes of this origin, because the sender gets them from another neighbour
    /// (Plumtree's *prune*).
    Prune {
        /// Handle of the origin.
        handle: OriginHandle,
    },
    /// Changes of an origin. A relay forwards the payload as received, or encodes the changes again if the neighbour needs
    /// another interval.
    Push {
        /// Handle of the origin.
        handle: OriginHandle,
        /// The signed hash of the state at `span.complete_at`. `head.version` must be equal to `span.complete_at`, so the
        /// encoded message contains this version only once.
        head: SignedStateHash,
        /// The versions that the changes cover.
        span: VersionRange,
        /// The encoded changes, see [`wire::decode_payload`](crate::wire::decode_payload).
        payload: Bytes,
    },
    /// A heartbeat of an origin.
    Beat {
        /// Handle of the origin.
        handle: OriginHandle,
        /// The heartbeat.
        beat: Heartbeat,
    },
    /// Requests a heartbeat of an origin that is newer than the last one that the sender knows, as soon as there is one.
    AskBeat {
        /// Handle of the origin.
        handle: OriginHandle,
        /// Chain of the last heartbeat that the sender knows, see [`Heartbeat::chain`].
        chain: u32,
        /// Position in the chain, see [`Heartbeat::count`].
        count: u32,
    },
    /// Reports a peer as lost. A receiver that knows a later heartbeat responds with it. Otherwise, it forwards the report to
    /// all neighbours. If the report reaches the lost peer itself, that peer responds with a new heartbeat.
    Lost {
        /// Handle of the lost peer.
        handle: OriginHandle,
        /// The last heartbeat that the sender knows, or the anchor of the chain with a count of 0.
        beat: Heartbeat,
    },
    /// Asks all peers for a heartbeat. A receiver forwards the message once to all neighbours.
    RollCall {
        /// A random number that identifies the roll call.
        id: u64,
    },
    /// Shows that the link works.
    KeepAlive {
        /// Whether the sender will send a frame every two seconds. If one is late, the receiver reports the sender as lost.
        watch: bool,
    },
    /// The remaining messages of this frame are about lazy changes, see
    /// [`Mesh::publish_lazily`](crate::mesh::Mesh::publish_lazily).
    Lazy,
    /// A hash of all versions that the sender holds, see [`Digest::hash`](crate::Digest::hash). A receiver that holds
    /// other versions responds with [`Message::Have`] for each origin.
    Digest([u8; 16]),
}

/// An [`OriginPosition`] without the peer id. The handle in the message identifies the peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ResumePosition {
    /// The newest run of the peer that the sender knows. 0 if it knows none.
    pub epoch: crate::Epoch,
    /// See [`OriginPosition::version`].
    pub version: Version,
    /// See [`OriginPosition::removals_after`].
    pub removals_after: Version,
}

impl ResumePosition {
    /// The position without the peer id.
    #[must_use]
    pub fn of(position: &OriginPosition) -> ResumePosition {
        ResumePosition {
            epoch: position.origin.epoch,
            version: position.version,
            removals_after: position.removals_after,
        }
    }

    /// The position for the given peer.
    #[must_use]
    pub fn position(self, peer: crate::PeerId) -> OriginPosition {
        let ResumePosition { epoch, version, removals_after } = self;
        OriginPosition { origin: OriginId { peer, epoch }, version, removals_after }
    }
}
