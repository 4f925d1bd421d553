//! The [`Session`] of a connection to the service. Its first stream is the link, and both sides can open further streams.

use std::net::IpAddr;
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{AsyncWriteExt as _, StreamExt as _};
use gossip::mesh::LINK_IDLE_MAX;
use yamux::ConnectionError;

use super::stream::STREAMS_PER_CONNECTION_MAX;
use crate::streams::{NetworkLimit, Session, SessionConfig, SessionStream, Side, Silence};
use crate::swarm::{LinkDownReason, link};

/// The settings of a session with `remote`.
pub(super) fn config(side: Side, remote: IpAddr, frame_blocks: NetworkLimit) -> SessionConfig {
    SessionConfig {
        side,
        remote,
        frame_blocks,
        streams_max: STREAMS_PER_CONNECTION_MAX,
        // Small frames keep a terminal responsive.
        frame_bytes_max: 4096,
        // One late keep-alive must not end a link.
        silence_max: Duration::from_secs(LINK_IDLE_MAX.as_secs() * 3 / 2),
    }
}

/// Opens the stream of the link. Call it before [`serve`], so that the other side gets this stream first.
pub(super) async fn open_link(session: &mut Session) -> Option<SessionStream> {
    let mut stream = session.open().await.ok()?;
    // Yamux announces a stream with its first frame, even if that is empty.
    let _no_bytes = stream.write(&[]).await.ok()?;
    Some(stream)
}

/// Runs until the connection ends. `serve_stream` handles each stream that the other side opens. It must drop the stream at once
/// if a limit is reached.
pub(super) async fn serve<F: Future<Output = ()>>(
    mut session: Session,
    serve_stream: impl Fn(SessionStream) -> F,
) -> LinkDownReason {
    let mut serving = FuturesUnordered::new();
    loop {
        tokio::select! {
            biased;
            Some(()) = serving.next() => {}
            stream = session.accept() => match stream {
                // The box keeps the set small while it is empty.
                Ok(stream) => serving.push(Box::pin(serve_stream(stream))),
                Err(error) => return down_reason(error),
            },
        }
    }
}

fn down_reason(error: ConnectionError) -> LinkDownReason {
    match error {
        ConnectionError::Io(error) | ConnectionError::Decode(yamux::FrameDecodeError::Io(error)) => {
            if Silence::is_cause_of(&error) {
                LinkDownReason::Silent
            } else {
                link::broken(&error)
            }
        }
        ConnectionError::Closed => LinkDownReason::Closed,
        error => LinkDownReason::Broken(error.to_string()),
    }
}
