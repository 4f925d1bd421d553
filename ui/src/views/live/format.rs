//! The formats in which clients get a live view.

use std::sync::Arc;

use axum::body::Bytes;
use tokio_tungstenite::tungstenite::protocol::frame::coding::Data;
use topology::cluster::HostEntry;
use topology::{Cluster, HostId, Timestamp};

use super::deflated_json::DeflatedJson;
use super::numbered::{NumberedMessages, StatePosition};
use super::weave_scope::WeaveScopeMessages;
use super::{LiveViewKey, PART_BYTES};
use crate::http::encoding::shared_json::SharedJson;
use crate::server::metrics::MessageTrigger;

/// A format of the messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum LiveFormat {
    /// Complete summaries of all changed nodes, also if only their metrics have changed.
    WeaveScope,
    /// Compressed and numbered differences, in which metrics are separate from nodes.
    Numbered,
}

/// A message for all subscribers. Clones share its text.
#[derive(Clone, Debug)]
pub(crate) enum LiveMessage {
    WeaveScope(SharedJson),
    Numbered(NumberedMessage),
}

/// A message in the format [`LiveFormat::Numbered`].
#[derive(Clone, Debug)]
pub(crate) struct NumberedMessage {
    /// The state of the client after this message.
    pub(crate) position: StatePosition,
    pub(crate) text: DeflatedJson,
}

impl LiveMessage {
    /// The state of the client after this message, if the client can continue from there after a break.
    pub(crate) fn position(&self) -> Option<StatePosition> {
        match self {
            Self::WeaveScope(_) => None,
            Self::Numbered(message) => Some(message.position),
        }
    }

    /// The type of the WebSocket message, and its parts in order.
    pub(super) fn frames(&self) -> (Data, Box<dyn ExactSizeIterator<Item = Bytes> + Send>) {
        match self {
            Self::WeaveScope(text) => (Data::Text, Box::new(text.parts())),
            Self::Numbered(message) => (Data::Binary, Box::new(message.text.parts(PART_BYTES))),
        }
    }
}

/// Follows one view, and creates its messages in one format.
pub(crate) trait ViewMessages: Send {
    /// Updates the view. Returns whether there is something to send. Changed metrics count only if `trigger` is
    /// [`MessageTrigger::MetricsInterval`].
    fn update(&mut self, cluster: &Cluster, trigger: MessageTrigger) -> bool;

    /// The changes of the last call of `update` that returned `true`. Ages are those at `now`.
    fn changes(&mut self, now: Timestamp) -> LiveMessage;

    /// All changes after the state `since` of a subscriber. For `None`, this is the whole view.
    fn all_since(&mut self, since: Option<StatePosition>, now: Timestamp) -> LiveMessage;
}

/// The messages of a view that shows nothing yet.
pub(super) fn messages(key: &LiveViewKey) -> Box<dyn ViewMessages> {
    match key.format {
        LiveFormat::WeaveScope => Box::new(WeaveScopeMessages::new(key.kind, key.options)),
        LiveFormat::Numbered => Box::new(NumberedMessages::new(key.kind, key.options)),
    }
}

/// The hosts that have other metrics in `new` than in `old`.
pub(super) fn newly_measured<'a>(old: &'a Cluster, new: &'a Cluster) -> impl Iterator<Item = &'a HostId> {
    let differ =
        |old: &HostEntry, new: &HostEntry| !Arc::ptr_eq(&old.metrics, &new.metrics) || old.summary != new.summary;
    new.hosts().filter(move |(peer, new)| old.host(peer).is_none_or(|old| differ(old, new))).map(|(peer, _)| peer)
}
