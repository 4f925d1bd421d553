//! Hosts that violate the protocol. They run the real mesh, and the simulator changes the frames that they send.

use std::collections::BTreeMap;

use bytes::Bytes;

use gossip::wire::message::{Message, OriginHandle};
use gossip::{Version, wire};

/// The handle that each mesh uses for its own origin.
const OWN: OriginHandle = OriginHandle(0);

/// The way in which a host misbehaves when it relays messages of other origins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RelayMisbehaviour {
    /// Announces versions, but does not send the changes of other origins or any heartbeats.
    Drop,
    /// Flips a bit in each payload.
    Corrupt,
    /// Raises the version in each push, so that it does not match the signature.
    Forge,
    /// Before each push of an origin, sends the first push of this origin again.
    Replay,
    /// Announces versions that do not exist.
    Invent,
}

impl RelayMisbehaviour {
    /// Whether honest neighbours must detect this misbehaviour.
    pub(crate) fn is_provable(self) -> bool {
        matches!(self, RelayMisbehaviour::Corrupt | RelayMisbehaviour::Forge)
    }
}

/// Changes the frames of one misbehaving host. Pushes of its own origin stay unchanged.
#[derive(Debug)]
pub(crate) struct MisbehavingRelay {
    misdeed: RelayMisbehaviour,
    /// The first push of each origin, for replays.
    first: BTreeMap<OriginHandle, Message>,
}

impl MisbehavingRelay {
    pub(crate) fn new(misdeed: RelayMisbehaviour) -> MisbehavingRelay {
        MisbehavingRelay { misdeed, first: BTreeMap::new() }
    }

    /// See [`RelayMisbehaviour::is_provable`].
    pub(crate) fn is_provable(&self) -> bool {
        self.misdeed.is_provable()
    }

    /// Returns the frame to send instead of `frame`. `None` if no message is left.
    pub(crate) fn pass_on(&mut self, frame: Bytes) -> Option<Bytes> {
        let mut changed = Vec::with_capacity(frame.len());
        for message in wire::decode(frame) {
            let message = message.expect("the mesh encodes valid messages");
            for message in self.change(message) {
                wire::encode(&message, &mut changed);
            }
        }
        (!changed.is_empty()).then(|| changed.into())
    }

    fn change(&mut self, message: Message) -> Vec<Message> {
        match (self.misdeed, message) {
            (_, Message::Push { handle, head, span, payload }) if handle == OWN => {
                vec![Message::Push { handle, head, span, payload }]
            }
            (RelayMisbehaviour::Drop, Message::Push { .. } | Message::Beat { .. }) => Vec::new(),
            (RelayMisbehaviour::Corrupt, Message::Push { handle, head, span, payload }) => {
                let mut payload = payload.to_vec();
                if let Some(last) = payload.last_mut() {
                    *last ^= 1;
                }
                vec![Message::Push { handle, head, span, payload: payload.into() }]
            }
            (RelayMisbehaviour::Forge, Message::Push { handle, mut head, mut span, payload }) => {
                span.until = Version(span.until.0 + 1);
                span.complete_at = Version(span.complete_at.0 + 1);
                head.version = span.complete_at;
                vec![Message::Push { handle, head, span, payload }]
            }
            (RelayMisbehaviour::Replay, Message::Push { handle, head, span, payload }) => {
                let message = Message::Push { handle, head, span, payload };
                let first = self.first.entry(handle).or_insert_with(|| message.clone()).clone();
                vec![first, message]
            }
            (RelayMisbehaviour::Invent, Message::Have { handle, version }) if handle != OWN => {
                vec![Message::Have { handle, version: Version(version.0 + 1000) }]
            }
            (_, message) => vec![message],
        }
    }
}
