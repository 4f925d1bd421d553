//! The streams of an uplink: a viewer opens circuits, and a host accepts circuits and requests.

use std::sync::Arc;

use futures::AsyncReadExt as _;
use gossip::PeerId;
use libp2p_identity::Keypair;
use tokio::sync::mpsc;
use tracing::debug;

use super::UplinkConfig;
use crate::service::links::{Connection, Links};
use crate::service::opener::in_time;
use crate::service::stream::{StreamKind, ask, encrypt_circuit, respond};
use crate::service::{IncomingStream, OpenError, ServiceStream, TenantId, UplinkRole};
use crate::streams::{SessionStream, Side};

/// Opens and accepts the streams of an uplink.
#[derive(Debug)]
pub(in crate::service) struct UplinkStreams {
    role: UplinkRole,
    keypair: Keypair,
    tenant: TenantId,
    links: Arc<Links>,
    incoming: mpsc::Sender<IncomingStream>,
}

impl UplinkStreams {
    pub(super) fn new(config: &UplinkConfig, links: Arc<Links>, incoming: mpsc::Sender<IncomingStream>) -> Self {
        Self { role: config.role, keypair: config.keypair.clone(), tenant: config.token.tenant, links, incoming }
    }

    pub(in crate::service) async fn open_circuit(&self, host: PeerId) -> Result<ServiceStream, OpenError> {
        if self.role != UplinkRole::Viewer {
            return Err(OpenError::NotViewer);
        }
        let service = self.links.table().connections().next().cloned().ok_or(OpenError::NoService)?;
        let permit = service.limits.take(StreamKind::Circuit)?;
        let mut stream = service.streams.open().await.ok_or(OpenError::NoService)?;
        ask(&mut stream, host.as_bytes()).await?;
        let circuit = encrypt_circuit(stream, permit, Side::Client, &self.keypair, self.tenant).await;
        let (found, stream) = circuit.map_err(OpenError::Handshake)?;
        if found == host { Ok(stream) } else { Err(OpenError::WrongHost { found }) }
    }

    /// Handles a stream that the service has opened. A viewer drops it.
    pub(super) async fn serve_stream(&self, service: &Connection, stream: SessionStream) {
        if self.role == UplinkRole::Publisher
            && let Err(error) = in_time(self.accept(service, stream)).await
        {
            debug!(%error, "stream from the service not accepted");
        }
    }

    async fn accept(&self, service: &Connection, mut stream: SessionStream) -> Result<(), OpenError> {
        let mut byte = [0];
        stream.read_exact(&mut byte).await.map_err(|_| OpenError::NoService)?;
        let kind = if byte == [StreamKind::Circuit as u8] { StreamKind::Circuit } else { StreamKind::Request };
        let room = self.incoming.try_reserve().map_err(|_| OpenError::Busy);
        let permits = room.and_then(|room| Ok((room, service.limits.take(kind)?)));
        respond(&mut stream, permits.as_ref().err());
        let (room, permit) = permits?;
        let (peer, stream) = match kind {
            StreamKind::Request => (service.peer, ServiceStream::new(Box::new(stream), vec![permit])),
            StreamKind::Circuit => encrypt_circuit(stream, permit, Side::Server, &self.keypair, self.tenant)
                .await
                .map_err(OpenError::Handshake)?,
        };
        room.send(IncomingStream { peer, address: service.address, stream });
        Ok(())
    }
}
