//! The connection of a host or a viewer to the service. It is opened again whenever it ends.

mod dialer;
mod failure;
mod http;
mod retry;
mod streams;

use std::sync::Arc;
use std::time::Duration;

use gossip::identity::key_conflict::KeyConflict;
use libp2p_identity::Keypair;
use outbound::{Proxy, TlsConfigError};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};
use tracing::{debug, warn};

use dialer::{Admitted, Dialer};
use failure::Failure;
use retry::Retries;
pub(super) use streams::UplinkStreams;

use super::handshake::{Hello, Run};
use super::links::{Connection, Links};
use super::opener::Route;
use super::session;
use super::stream::STREAMS_PER_CONNECTION_MAX;
use super::{IncomingStream, ServiceToken, StreamOpener, UplinkRole};
use crate::streams::{FRAME_BLOCKS_MAX, NetworkLimit, Session, Side};
use crate::swarm::{COMMANDS_MAX, NetworkCommand, NetworkEvent};

/// Settings of an uplink.
#[derive(Clone, Debug)]
pub struct UplinkConfig {
    /// Names the service and the tenant.
    pub token: ServiceToken,
    /// This peer's key. It must be ed25519.
    pub keypair: Keypair,
    /// Whether this peer is a host or a viewer.
    pub role: UplinkRole,
    /// Certificates in PEM form that are trusted besides those of the system: of authorities, or of the service itself.
    pub ca: Option<String>,
    /// The HTTP proxy through which the service is reached.
    pub proxy: Option<Proxy>,
}

/// A running uplink.
#[derive(Debug)]
pub struct Uplink {
    /// Commands of the mesh. `Dial` is ignored. During a ban, the uplink does not connect. It ends when all senders are dropped.
    pub commands: mpsc::Sender<NetworkCommand>,
    /// Events for the mesh. The peer id of the service can be different in each `Up`.
    pub events: mpsc::Receiver<NetworkEvent>,
    /// The state of the connection.
    pub status: watch::Receiver<UplinkStatus>,
    /// Opens circuits to hosts, if this peer is a viewer.
    pub opener: StreamOpener,
    /// The streams that others open, if this peer is a host. If this receiver is dropped, they are refused.
    pub incoming: mpsc::Receiver<IncomingStream>,
    /// The task of the uplink. It delivers the last frames before it ends, for at most half a second.
    pub task: JoinHandle<()>,
}

/// The state of the connection to the service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UplinkStatus {
    /// No attempt has had a result since the start, or since the last connection ended.
    Connecting,
    /// The service has admitted this peer.
    Connected {
        /// Seconds that the local clock is ahead of the service's clock. `None` if they differ by less than a minute.
        clock_ahead: Option<i64>,
    },
    /// The last attempt has failed. The text names the cause and the way out.
    Failed(String),
}

/// Why an uplink could not start.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UplinkStartError {
    /// [`UplinkConfig::ca`] is invalid.
    #[error("the file of --service-ca is invalid: {0}")]
    Ca(String),
    /// The host of the token's URL cannot be the name in a certificate.
    #[error("{0:?} is not a valid name for TLS: start the service with another --url, and use a new token")]
    ServerName(String),
}

impl From<TlsConfigError> for UplinkStartError {
    fn from(error: TlsConfigError) -> UplinkStartError {
        match error {
            TlsConfigError::Ca(reason) => UplinkStartError::Ca(reason),
            TlsConfigError::ServerName(host) => UplinkStartError::ServerName(host),
        }
    }
}

/// Starts to connect to the service, as one task on the current runtime. Reads the system's certificates if the service uses TLS.
///
/// # Errors
/// See [`UplinkStartError`]. A service that cannot be reached is no error here, see [`Uplink::status`].
pub fn start_uplink(config: UplinkConfig) -> Result<Uplink, UplinkStartError> {
    let hello = Hello { role: config.role, is_check: false, run: Run::start() };
    let (links, events) = Links::new();
    let (commands, commands_in) = mpsc::channel(COMMANDS_MAX);
    let (status_out, status) = watch::channel(UplinkStatus::Connecting);
    let (incoming_out, incoming) = mpsc::channel(STREAMS_PER_CONNECTION_MAX);
    let streams = Arc::new(UplinkStreams::new(&config, links.clone(), incoming_out));
    let opener = StreamOpener(Route::Relayed(streams.clone()));
    let driver = Driver { dialer: Dialer::new(config)?, hello, links: links.clone(), streams, status: status_out };
    let task = tokio::spawn(async move {
        tokio::join!(links.run(commands_in), driver.run());
    });
    Ok(Uplink { commands, events, status, opener, incoming, task })
}

/// Asks the service once whether it would admit this peer. The peer does not join, and a running peer with the same key keeps
/// its connection. The result is never [`UplinkStatus::Connecting`].
pub async fn check_uplink(config: UplinkConfig) -> UplinkStatus {
    let hello = Hello { role: config.role, is_check: true, run: Run::start() };
    let dialer = match Dialer::new(config) {
        Ok(dialer) => dialer,
        Err(error) => return UplinkStatus::Failed(error.to_string()),
    };
    match dialer.dial(hello).await {
        Ok(Admitted { clock_ahead, .. }) => UplinkStatus::Connected { clock_ahead },
        Err(failure) => UplinkStatus::Failed(dialer.describe(&failure)),
    }
}

/// The task of an uplink.
struct Driver {
    dialer: Dialer,
    hello: Hello,
    links: Arc<Links>,
    streams: Arc<UplinkStreams>,
    status: watch::Sender<UplinkStatus>,
}

impl Driver {
    async fn run(self) {
        let closing = &self.links.closing;
        let mut retries = Retries::new(Instant::now());
        while let Some(attempt) = closing.run_until_cancelled(Box::pin(self.dialer.dial(self.hello))).await {
            let pause = match attempt {
                Ok(admitted) => {
                    let service = admitted.service;
                    let since = Instant::now();
                    self.run_connection(admitted).await;
                    self.status.send_replace(UplinkStatus::Connecting);
                    retries.after_connection(since, Instant::now()).max(self.links.table().ban(service))
                }
                Err(failure) => self.on_failure(&failure, &mut retries),
            };
            closing.run_until_cancelled(sleep(pause)).await;
        }
    }

    /// Runs until the connection ends.
    async fn run_connection(&self, Admitted { service, address, socket, clock_ahead }: Admitted) {
        let (connection, calls) = Connection::new(service, address, self.hello);
        let config = session::config(Side::Client, address.ip(), NetworkLimit::new(FRAME_BLOCKS_MAX));
        let mut session = Session::new(socket, config, calls);
        let Some(Ok(stream)) = self.links.closing.run_until_cancelled(session.accept()).await else { return };
        let Ok::<_, ()>(Some(registration)) = self.links.register(&connection, |_| Ok(())) else { return };
        self.status.send_replace(UplinkStatus::Connected { clock_ahead });
        let up = NetworkEvent::Up { peer: service, address, dialed: true };
        let session = Box::pin(session::serve(session, |stream| self.streams.serve_stream(&connection, stream)));
        let reason = registration.run(up, Box::new(stream), session).await;
        debug!(%reason, "connection to the service ended");
    }

    /// Reports a failed attempt. Returns the pause before the next one.
    fn on_failure(&self, failure: &Failure, retries: &mut Retries) -> Duration {
        let text = self.dialer.describe(failure);
        if retries.is_new(failure) {
            warn!("{text}");
        }
        if let Failure::SameKey { other, address } = *failure {
            let conflict = KeyConflict { own: self.hello.run.age(), other };
            self.links.table().try_report(NetworkEvent::SameKey { address, conflict });
        }
        self.status.send_replace(UplinkStatus::Failed(text));
        retries.after_failure(failure, Instant::now())
    }
}
