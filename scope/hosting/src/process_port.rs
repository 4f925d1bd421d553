//! Accepts connections from other processes of the service. They prove that they know the secret in the database.

use std::sync::Arc;
use std::time::Duration;

use gossip_net::service::{TokenSecret, secure_incoming};
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, mpsc};
use tracing::{debug, warn};
use ui::remote::ByteStream;

/// Maximum number of handshakes at the same time. Further connections wait in the queue of the kernel.
pub(crate) const HANDSHAKES_MAX: usize = 1024;

/// Pause after `accept` failed. The usual reason is a lack of file descriptors, which is temporary.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// Sends each authenticated connection to `accepted`. Runs until it is dropped.
pub(crate) async fn accept(listener: TcpListener, secret: TokenSecret, accepted: mpsc::Sender<Box<dyn ByteStream>>) {
    let handshakes = Arc::new(Semaphore::new(HANDSHAKES_MAX));
    while let Ok(place) = handshakes.clone().acquire_owned().await {
        let (socket, from) = match listener.accept().await {
            Ok(connection) => connection,
            Err(error) => {
                warn!(%error, "cannot accept a connection of another process");
                tokio::time::sleep(ACCEPT_RETRY).await;
                continue;
            }
        };
        _ = socket.set_nodelay(true);
        let (secret, accepted) = (secret.clone(), accepted.clone());
        tokio::spawn(async move {
            match secure_incoming(socket, &secret).await {
                Ok(stream) => _ = accepted.send(Box::new(stream)).await,
                Err(error) => debug!(%from, %error, "refused a connection to the port for processes"),
            }
            drop(place);
        });
    }
}
