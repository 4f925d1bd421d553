//! Serves HTTP/1.1 on one connection of any kind: TCP, TLS, a Unix socket or a stream of another peer.
//!
//! `axum::serve` cannot disconnect clients that never finish their headers or never read the response. Therefore this module
//! does it, with time limits.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::http::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use rpc::streams::ByteStream;
use rustix::net::sockopt;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tracing::debug;

use crate::http::client::Client;
use crate::http::fair_limit::Permit;
use crate::http::source::{RequestConnection, Source};
use crate::http::write_deadline::{WriteDeadline, WriteLimit};
use crate::server::Server;

/// Time limit for the first byte, for the handshake of TLS, and for the headers of each request.
pub(crate) const HEADERS_DEADLINE: Duration = Duration::from_secs(10);

/// Maximum size of the headers of a request. Also the maximum size of the part of a response that waits in memory for the client.
/// Proxies accept up to 32 KB of headers (nginx: `large_client_header_buffers`).
pub(crate) const BUFFER_BYTES_MAX: usize = 32 * 1024;

/// A connection is closed if the client reads nothing of a response for this long. A working link never stalls for that long.
const WRITE_DEADLINE: Duration = Duration::from_secs(30);

/// Time after which the kernel closes the connection of a client that has vanished, for example because its machine was switched off.
/// The kernel treats a client that reads nothing in the same way. So this time also limits how long people can pause while they read
/// logs.
const VANISHED_AFTER: Duration = Duration::from_secs(120);

/// Silence after which the kernel checks whether the client still exists, and interval of these checks.
const KEEPALIVE: Duration = Duration::from_secs(30);

/// The first byte of a TLS connection: the type of a record with a handshake message (RFC 8446, section 5.1). The first byte of
/// an HTTP request is a letter.
const TLS_HANDSHAKE: u8 = 22;

/// Serves connections, each in its own task.
#[derive(Clone)]
pub(crate) struct Connections {
    server: Arc<Server>,
    router: Router,
}

impl Connections {
    pub(crate) fn new(server: Arc<Server>, router: Router) -> Self {
        Self { server, router }
    }

    /// A permit for a new connection. `None` if there are too many connections.
    pub(crate) fn permit(&self, client: Client) -> Option<Permit> {
        self.server.connections.take(client)
    }

    /// Serves HTTP or, if `tls` exists and the client starts a handshake, HTTPS.
    pub(crate) fn serve_tcp(&self, stream: TcpStream, from: IpAddr, tls: Option<TlsAcceptor>, permit: Permit) {
        let this = self.clone();
        self.server.tasks.spawn(async move {
            let opened = tokio::select! {
                opened = timeout(HEADERS_DEADLINE, open(stream, tls)) => opened,
                () = permit.lost() => return,
                () = this.server.stop.cancelled() => return,
            };
            match opened {
                Ok(Ok((stream, is_encrypted))) => {
                    this.run(stream, Source::Network { address: from, is_encrypted }, permit).await;
                }
                Ok(Err(error)) => debug!(%from, %error, "connection failed"),
                Err(_) => debug!(%from, "closed a connection, because the client is silent"),
            }
        });
    }

    /// Serves HTTP.
    pub(crate) fn serve(&self, stream: Box<dyn ByteStream>, source: Source, permit: Permit) {
        drop(self.server.tasks.spawn(self.clone().run(stream, source, permit)));
    }

    /// Serves one connection until it ends or another client needs its permit (see `FairLimit`). At shutdown, only the current response
    /// is finished.
    async fn run(self, stream: Box<dyn ByteStream>, source: Source, permit: Permit) {
        let write_limit = WriteLimit::new(WRITE_DEADLINE);
        let stream = WriteDeadline::new(stream, write_limit.clone());
        let service = TowerToHyperService::new(self.router);
        let end = CancellationToken::new();
        let of_request =
            RequestConnection { source: source.clone(), end: end.clone(), write_limit: write_limit.clone() };
        let service = service_fn(move |mut request: Request<Incoming>| {
            write_limit.set(WRITE_DEADLINE);
            request.extensions_mut().insert(of_request.clone());
            service.call(request)
        });
        let connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(self.server.headers_deadline)
            .max_buf_size(BUFFER_BYTES_MAX)
            .serve_connection(TokioIo::new(stream), service)
            .with_upgrades();
        tokio::pin!(connection);
        let ended = tokio::select! {
            ended = connection.as_mut() => ended,
            () = permit.lost() => return debug!(?source, "closed a connection, because another client needs it"),
            () = end.cancelled() => return debug!(?source, "closed a connection, because another client needs a response"),
            () = self.server.stop.cancelled() => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        };
        if let Err(error) = ended {
            debug!(?source, %error, "connection failed");
        }
    }
}

/// Waits for the first byte, which says whether the client wants TLS. Returns whether the stream is encrypted.
async fn open(stream: TcpStream, tls: Option<TlsAcceptor>) -> io::Result<(Box<dyn ByteStream>, bool)> {
    // Sends small diffs at once, without Nagle's delay. The connection also works if this fails.
    drop(stream.set_nodelay(true));
    let _ = close_if_client_vanishes(&stream, VANISHED_AFTER);
    let mut first = [0];
    stream.peek(&mut first).await?;
    match tls {
        Some(tls) if first == [TLS_HANDSHAKE] => Ok((Box::new(tls.accept(stream).await?), true)),
        _ => Ok((Box::new(stream), false)),
    }
}

/// Tells the kernel to close the connection if the client does not respond, or reads nothing, for the time `after`.
fn close_if_client_vanishes(stream: &TcpStream, after: Duration) -> rustix::io::Result<()> {
    sockopt::set_tcp_user_timeout(stream, u32::try_from(after.as_millis()).unwrap_or(u32::MAX))?;
    sockopt::set_tcp_keepidle(stream, KEEPALIVE)?;
    sockopt::set_tcp_keepintvl(stream, KEEPALIVE)?;
    sockopt::set_socket_keepalive(stream, true)
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn the_kernel_closes_the_connection_of_a_client_that_does_not_respond() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let client = TcpStream::connect(listener.local_addr().expect("bound")).await.expect("the listener exists");
        let (mut stream, _) = listener.accept().await.expect("a client");
        close_if_client_vanishes(&stream, Duration::from_millis(100)).expect("a TCP socket");
        assert_eq!(sockopt::socket_keepalive(&stream), Ok(true));
        while stream.write_all(&[0; 65536]).await.is_ok() {}
        drop(client);
    }
}
