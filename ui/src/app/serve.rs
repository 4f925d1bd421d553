//! Accepts connections from all sources, until shutdown. [`connection`](crate::server::connection) serves them.

use std::future::pending;
use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use axum::http::HeaderMap;
use futures_util::future::OptionFuture;
use rpc::streams::IncomingStream;
use tokio::net::{TcpListener, UnixListener, UnixStream};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use crate::App;
use crate::app::features::Features;
use crate::app::router;
use crate::http::certificate::{CertificateError, Tls};
use crate::http::client::{Client, TrustedProxies};
use crate::http::other_process::{OtherProcess, ProcessLink};
use crate::http::source::Source;
use crate::server::connection::Connections;
use crate::server::{Https, Server};

/// Time for unfinished responses and close frames at shutdown. Sending a response from memory takes far less. The whole peer
/// must end within two seconds, and its probes need part of that time.
const GRACE: Duration = Duration::from_millis(500);

/// Pause after `accept` failed. The usual reason is a lack of file descriptors, which is temporary.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// The response if there are too many connections.
const BUSY: &[u8] =
    b"HTTP/1.1 503 Service Unavailable\r\nretry-after: 5\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";

/// Where a server accepts requests. All sources have the same routes, but not the same rights.
#[derive(Debug)]
pub struct Listeners {
    /// The port of the web page. `None` if the peer shows no page.
    pub http: Option<TcpListener>,
    /// With a certificate, the port of the web page accepts HTTP and HTTPS.
    pub tls: Option<Tls>,
    /// Makes the server the sandboxed process of this [privileged process](crate::serve_privileged).
    pub privileged: Option<ProcessLink>,
    /// Streams that other peers have opened.
    pub peers: Option<mpsc::Receiver<IncomingStream>>,
}

impl From<TcpListener> for Listeners {
    /// Only plain HTTP.
    fn from(http: TcpListener) -> Self {
        Self { http: Some(http), tls: None, privileged: None, peers: None }
    }
}

/// Serves `app` on `listeners` until `stop` is cancelled.
///
/// After that, it finishes open requests and closes the WebSockets, but waits at most half a second for them.
///
/// # Errors
/// If the certificate cannot be used, or the listener has no local address. Failed connections are not errors.
pub async fn serve(listeners: impl Into<Listeners>, mut app: App, stop: CancellationToken) -> io::Result<()> {
    let Listeners { http, tls, privileged, peers } = listeners.into();
    let address = http.as_ref().map(TcpListener::local_addr).transpose()?;
    let unusable = |error: CertificateError| io::Error::new(io::ErrorKind::InvalidInput, error);
    let https = tls.as_ref().zip(address).map(|(tls, address)| Https::new(address.port(), tls)).transpose();
    let (to_privileged, from_privileged) = privileged.map(|link| (OtherProcess(link.opened), link.accepted)).unzip();
    app.privileged = to_privileged;
    let tls = tls.as_ref().map(acceptor).transpose().map_err(unusable)?;
    let clock_requests = app.clock_requests.take();
    let features = Features::new(app, https.map_err(unusable)?, stop.clone());
    // The first request must not see an empty list.
    features.map.update_problems();
    let connections = Connections::new(features.server.clone(), router::router(&features));
    debug!(?address, https = tls.is_some(), "serving HTTP");
    let network = OptionFuture::from(http.as_ref().map(|http| accept_network(http, tls.as_ref(), &connections)));
    tokio::select! {
        () = stop.cancelled() => {}
        Some(()) = network => {}
        () = accept_process(from_privileged, Source::LocalSocket,  &connections) => {}
        () = accept_peers(peers, &connections) => {}
        () = features.maintain(clock_requests) => {}
    }
    drop(http);
    finish(&features.server).await;
    Ok(())
}

/// Waits a short time for the connections of a stopped server.
pub(crate) async fn finish(server: &Server) {
    server.tasks.close();
    if timeout(GRACE, server.tasks.wait()).await.is_err() {
        warn!(left = server.tasks.len(), "some connections did not end in time");
    }
}

pub(crate) fn acceptor(tls: &Tls) -> Result<TlsAcceptor, CertificateError> {
    let unusable = |error: rustls::Error| CertificateError::Unusable(error.to_string());
    let provider = outbound::crypto_provider();
    let mut config = rustls::ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(unusable)?
        .with_no_client_auth()
        .with_single_cert(tls.chain()?, tls.private_key()?)
        .map_err(unusable)?;
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(Arc::new(config).into())
}

pub(crate) async fn accept_network(listener: &TcpListener, tls: Option<&TlsAcceptor>, connections: &Connections) {
    loop {
        match listener.accept().await {
            Ok((stream, from)) => match connections.permit(Client::at(from.ip())) {
                Some(permit) => connections.serve_tcp(stream, from.ip(), tls.cloned(), permit),
                None => refuse(stream.into_std()),
            },
            Err(error) => failed_to_accept(&error).await,
        }
    }
}

/// Serves the connections that the other process of this peer opens.
pub(super) async fn accept_process(
    streams: Option<mpsc::Receiver<UnixStream>>,
    source: Source,
    connections: &Connections,
) {
    let Some(mut streams) = streams else { return pending().await };
    let client = source.client(&TrustedProxies(Vec::new()), &HeaderMap::new());
    while let Some(stream) = streams.recv().await {
        // Without a permit the stream is closed. The other process then tells its client that the peer is busy.
        if let Some(permit) = connections.permit(client) {
            connections.serve(Box::new(stream), source.clone(), permit);
        }
    }
    pending::<()>().await;
}

pub(super) async fn accept_local(listener: &UnixListener, connections: &Connections) {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => match connections.permit(Client::LOCAL_SOCKET) {
                Some(permit) => connections.serve(Box::new(stream), Source::LocalSocket, permit),
                None => refuse(stream.into_std()),
            },
            Err(error) => failed_to_accept(&error).await,
        }
    }
}

/// Tells a client that there are too many connections. An empty send buffer has room for the response, so this does not block.
fn refuse(stream: io::Result<impl Write>) {
    if let Err(error) = stream.and_then(|mut stream| stream.write(BUSY)) {
        debug!(%error, "refused a connection without a response");
    }
}

async fn failed_to_accept(error: &io::Error) {
    warn!(%error, "cannot accept a connection");
    sleep(ACCEPT_RETRY).await;
}

async fn accept_peers(streams: Option<mpsc::Receiver<IncomingStream>>, connections: &Connections) {
    let Some(mut streams) = streams else { return pending().await };
    while let Some(IncomingStream { peer, address, stream }) = streams.recv().await {
        // Without a permit the stream is closed. The other peer then tells its client that this host did not respond.
        if let Some(permit) = connections.permit(Client::at(address.ip())) {
            connections.serve(stream, Source::Peer { id: peer, address: address.ip() }, permit);
        }
    }
    // The mesh has ended. The other sources remain.
    pending::<()>().await;
}
