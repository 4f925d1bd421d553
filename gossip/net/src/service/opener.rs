//! Opens streams to hosts.

use std::sync::Arc;
use std::time::Duration;

use gossip::PeerId;

use super::tenant::Tenant;
use super::uplink::UplinkStreams;
use super::{HandshakeError, ServiceStream};

/// Time limit for opening a stream. A circuit needs two round trips from the viewer to the host.
const OPEN_MAX: Duration = Duration::from_secs(10);

/// Opens streams to the hosts of a tenant: requests on the service, and circuits on a viewer.
#[derive(Clone, Debug)]
pub struct StreamOpener(pub(super) Route);

/// The way to the hosts.
#[derive(Clone, Debug)]
pub(super) enum Route {
    Direct(Arc<Tenant>),
    Relayed(Arc<UplinkStreams>),
}

/// Why no stream was opened.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// This peer is a host.
    #[error("a host of the service cannot reach other hosts: use `scope open`")]
    NotViewer,
    /// This peer has no connection to the service.
    #[error("there is no connection to the service: `scope status` shows the cause")]
    NoService,
    /// The other peer has no connection to the service, or is no host.
    #[error("the host is not connected to the service")]
    NotConnected,
    /// A limit on the number of streams is reached.
    #[error("too many terminals, logs and requests are open: close some, or try again later")]
    Busy,
    /// The host did not accept the stream in time.
    #[error("the host did not respond within {} s", OPEN_MAX.as_secs())]
    NoResponse,
    /// The handshake inside the circuit failed.
    #[error("cannot encrypt the connection to the host: {0}")]
    Handshake(HandshakeError),
    /// The other end of the circuit has another key than the host.
    #[error("the service has connected to the peer {found} instead of the host: the service may be compromised")]
    WrongHost {
        /// The peer at the other end.
        found: PeerId,
    },
}

impl StreamOpener {
    /// Opens a stream, and waits until the host has accepted it. The stream has no limit on its duration or its bytes.
    ///
    /// # Errors
    /// [`OpenError`], after at most 10 s.
    pub async fn open(&self, peer: PeerId) -> Result<ServiceStream, OpenError> {
        match &self.0 {
            Route::Direct(tenant) => in_time(tenant.open_request(peer)).await,
            Route::Relayed(streams) => in_time(Box::pin(streams.open_circuit(peer))).await,
        }
    }
}

/// Fails after [`OPEN_MAX`].
pub(super) async fn in_time<T>(steps: impl Future<Output = Result<T, OpenError>>) -> Result<T, OpenError> {
    tokio::time::timeout(OPEN_MAX, steps).await.unwrap_or(Err(OpenError::NoResponse))
}
