//! A client that follows a live view, over a [WebSocket](super::socket) or an [event stream](super::event_stream).

use std::sync::Arc;

use tokio::sync::broadcast::error::RecvError;
use tokio::sync::oneshot;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{LiveMessage, LiveViewKey, LiveViews, StatePosition, ViewSubscription};
use crate::auth::token_end::TokenEnd;
use crate::http::client::Client;
use crate::http::fair_limit::Permit;

/// A subscriber whose connection is about to open.
pub(crate) struct ViewSubscriber {
    pub(crate) live: Arc<LiveViews>,
    pub(crate) key: LiveViewKey,
    pub(crate) feed: oneshot::Receiver<ViewSubscription>,
    pub(crate) stop: CancellationToken,
    /// The client that subscribed.
    pub(crate) client: Client,
    pub(crate) token_end: TokenEnd,
    /// The permit of this connection in the limit of [`SOCKETS_MAX`](super::SOCKETS_MAX) (see `FairLimit`).
    pub(crate) permit: Permit,
    /// Ends the playback that the view follows. `None` for a view of the present.
    pub(crate) _playback: Option<DropGuard>,
}

impl ViewSubscriber {
    /// Waits until the subscription has to end although the client is still there. Returns the reason.
    pub(super) fn end(&self) -> impl Future<Output = &'static str> + Send + use<> {
        let stop = self.stop.clone();
        let lost = self.permit.lost();
        let token_end = self.token_end.clone();
        async move {
            tokio::select! {
                () = stop.cancelled() => "the peer is shutting down",
                () = lost => "another client needs the connection",
                _ = token_end.reached() => "the token has ended",
            }
        }
    }

    /// The next message for a client in the state `position`. `None` if the view has ended.
    pub(super) async fn next_message(
        &self,
        position: Option<StatePosition>,
        feed: &mut ViewSubscription,
        received: Result<LiveMessage, RecvError>,
    ) -> Option<LiveMessage> {
        self.live.next_message(self.key, self.client, position, feed, received).await
    }
}
