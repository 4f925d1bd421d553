//! Streams to the hosts of a tenant. The service opens them itself, and a viewer opens them through the service.

use std::sync::Arc;

use api::peers::MeshReport;
use gossip::PeerId;
use gossip_net::service::StreamOpener;
use rpc::streams::{ByteStream, PeerStreamFuture, PeerStreams, PeerUnreachable};
use tokio::sync::watch;
use topology::HostId;

use super::{unknown, unreachable};

/// Opens streams to the hosts of a tenant.
pub(crate) struct ServiceStreams {
    opener: StreamOpener,
    /// Contains the names of the hosts.
    mesh: watch::Receiver<Arc<MeshReport>>,
}

impl ServiceStreams {
    pub(crate) fn new(opener: StreamOpener, mesh: watch::Receiver<Arc<MeshReport>>) -> Self {
        Self { opener, mesh }
    }

    async fn stream(&self, host: HostId) -> Result<Box<dyn ByteStream>, PeerUnreachable> {
        let peer: PeerId = host.as_str().parse().map_err(|_| unknown(&host))?;
        match self.opener.open(peer).await {
            Ok(stream) => Ok(Box::new(stream)),
            Err(error) => Err(unreachable(&self.name(&host), &error)),
        }
    }

    /// The name of a host for people.
    fn name(&self, host: &HostId) -> String {
        let mesh = self.mesh.borrow();
        let named = mesh.peers.iter().find(|peer| peer.id == *host && !peer.host.is_empty());
        named.map_or_else(|| host.to_string(), |peer| peer.host.clone())
    }
}

impl PeerStreams for ServiceStreams {
    fn open(&self, peer: &HostId) -> PeerStreamFuture<'_> {
        Box::pin(self.stream(peer.clone()))
    }
}
