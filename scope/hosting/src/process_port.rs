//! Accepts connections from other processes of the service. They prove that they know the secret in the database.

use std::sync::Arc;
use std::time::Duration;

use gossip_net::service::{TokenSecret, secure_incoming};
use rpc::streams::ByteStream;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tracing::{debug, warn};
use ui::hosted::Gateway;

/// Maximum number of authenticated connections that wait for the gateway.
pub(crate) const ACCEPTED_MAX: usize = 64;

/// Pause after `accept` failed. The usual reason is a lack of file descriptors, which is temporary.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// Sends each authenticated connection to `accepted`. A handshake counts as a request of its address. Runs until it is dropped.
pub(crate) async fn accept(
    listener: TcpListener,
    secret: TokenSecret,
    gateway: Arc<Gateway>,
    accepted: mpsc::Sender<Box<dyn ByteStream>>,
) {
    loop {
        let (socket, from) = match listener.accept().await {
            Ok(connection) => connection,
            Err(error) => {
                warn!(%error, "cannot accept a connection of another process");
                tokio::time::sleep(ACCEPT_RETRY).await;
                continue;
            }
        };
        let Some(permit) = gateway.permit(from.ip()) else { continue };
        _ = socket.set_nodelay(true);
        let secret = secret.clone();
        let accepted = accepted.clone();
        tokio::spawn(permit.hold(async move {
            match secure_incoming(socket, &secret).await {
                Ok(stream) => _ = accepted.send(Box::new(stream)).await,
                Err(error) => debug!(%from, %error, "refused a connection to the port for processes"),
            }
        }));
    }
}
