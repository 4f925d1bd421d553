//! The service's streams to hosts: its own requests, and the circuits that it relays for viewers.

use std::io;
use std::sync::Arc;

use futures::io::{AsyncRead, AsyncWrite};
use futures::{AsyncReadExt as _, AsyncWriteExt as _};
use gossip::PeerId;

use super::Tenant;
use crate::service::links::Connection;
use crate::service::opener::in_time;
use crate::service::socket::Throttled;
use crate::service::stream::{StreamKind, StreamPermit, ask, respond};
use crate::service::{OpenError, ServiceStream, UplinkRole};
use crate::streams::SessionStream;
use crate::swarm::LinkDownReason;

/// Size of the buffer for each direction of a circuit.
const RELAY_BYTES: usize = 4096;

impl Tenant {
    pub(in crate::service) async fn open_request(&self, host: PeerId) -> Result<ServiceStream, OpenError> {
        let (stream, permits) = self.open(host, StreamKind::Request).await?;
        Ok(ServiceStream::new(Box::new(Throttled::new(stream, &self.stream_throttle)), permits.into()))
    }

    /// Handles a stream that a peer has opened. Only viewers may open streams, and each is a circuit.
    pub(super) async fn serve_stream(&self, from: &Connection, mut stream: SessionStream) {
        if from.hello.role != UplinkRole::Viewer {
            return from.end(LinkDownReason::Broken("the host has opened a stream, which is not allowed".to_owned()));
        }
        let opened = in_time(async {
            let permit = from.limits.take(StreamKind::Circuit)?;
            let mut host = [0; 32];
            stream.read_exact(&mut host).await.map_err(|_| OpenError::NotConnected)?;
            Ok((self.open(PeerId::from_bytes(host), StreamKind::Circuit).await?, permit))
        })
        .await;
        respond(&mut stream, opened.as_ref().err());
        let Ok(((to_host, _permits), _permit)) = opened else { return };
        let (from_viewer, to_viewer) = Throttled::new(stream, &self.stream_throttle).split();
        let (from_host, to_host) = Throttled::new(to_host, &self.stream_throttle).split();
        // If one end resets the circuit, dropping the streams passes the reset on.
        let _ = tokio::try_join!(relay(from_viewer, to_host), relay(from_host, to_viewer));
    }

    async fn open(&self, host: PeerId, kind: StreamKind) -> Result<(SessionStream, [StreamPermit; 2]), OpenError> {
        let host = self.host(host).ok_or(OpenError::NotConnected)?;
        let of_host = host.limits.take(kind)?;
        let of_tenant = self.stream_limits.take(kind).inspect_err(|error| self.report(error.to_string()))?;
        let mut stream = host.streams.open().await.ok_or(OpenError::NotConnected)?;
        ask(&mut stream, &[kind as u8]).await?;
        Ok((stream, [of_host, of_tenant]))
    }

    fn host(&self, peer: PeerId) -> Option<Arc<Connection>> {
        self.links.table().connection(peer).filter(|connection| connection.hello.role == UplinkRole::Publisher).cloned()
    }
}

/// Copies one direction of a circuit, including its end. Fails only if reading fails. If writing fails, the other direction
/// can still contain the last bytes of the receiver, and fails after them.
async fn relay(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) -> io::Result<()> {
    let mut buffer = vec![0; RELAY_BYTES];
    loop {
        let read = from.read(&mut buffer).await?;
        if read == 0 {
            return to.close().await.or(Ok(()));
        }
        if to.write_all(&buffer[..read]).await.is_err() {
            return Ok(());
        }
    }
}
