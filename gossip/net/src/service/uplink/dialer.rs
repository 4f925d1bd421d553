//! One attempt to connect to the service: TCP, the proxy, TLS, the HTTP upgrade and the handshake.

use std::net::SocketAddr;
use std::time::Duration;

use gossip::PeerId;
use outbound::{TlsClient, Transport, tcp};

use super::failure::Failure;
use super::{UplinkConfig, UplinkStartError, http};
use crate::service::handshake::{Hello, Refusal, introduce};
use crate::streams::Socket;

/// Time limit of each step between TCP and the handshake.
pub(super) const STEP_MAX: Duration = Duration::from_secs(10);

/// Connects to the service.
pub(super) struct Dialer {
    config: UplinkConfig,
    /// `None` if the service does not use TLS.
    tls: Option<TlsClient>,
}

/// A connection on which the service has admitted this peer.
pub(super) struct Admitted {
    pub(super) service: PeerId,
    /// Address of the service, or of the proxy.
    pub(super) address: SocketAddr,
    pub(super) socket: Box<dyn Socket>,
    /// See [`UplinkStatus::Connected`](super::UplinkStatus::Connected).
    pub(super) clock_ahead: Option<i64>,
}

impl Dialer {
    pub(super) fn new(config: UplinkConfig) -> Result<Dialer, UplinkStartError> {
        let url = &config.token.url;
        let tls = url.is_tls().then(|| TlsClient::new(url.host(), config.ca.as_deref())).transpose()?;
        Ok(Dialer { config, tls })
    }

    pub(super) async fn dial(&self, hello: Hello) -> Result<Admitted, Failure> {
        let UplinkConfig { token, keypair, .. } = &self.config;
        let (mut socket, address) = self.connect().await?;
        if let Some(tls) = &self.tls {
            socket = Box::new(in_time("the TLS handshake", tls.connect(socket)).await?);
        }
        let (socket, clock_ahead) = in_time("the HTTP request", http::upgrade(socket, token)).await?;
        let (service, socket, verdict) = introduce(socket, keypair, &token.secret, hello).await?;
        match verdict {
            Ok(()) => Ok(Admitted { service, address, socket, clock_ahead }),
            Err(Refusal::Text(text)) => Err(Failure::NotAdmitted(text)),
            Err(Refusal::SameKey { other, address }) => Err(Failure::SameKey { other, address }),
        }
    }

    /// The text of a failure for people.
    pub(super) fn describe(&self, failure: &Failure) -> String {
        let through = self.config.proxy.as_ref().map(|proxy| format!(" through the proxy {proxy}"));
        format!("cannot connect to the service at {}{}: {failure}", self.config.token.url, through.unwrap_or_default())
    }

    /// A connection to the port of the service.
    async fn connect(&self) -> Result<(Box<dyn Transport>, SocketAddr), Failure> {
        let url = &self.config.token.url;
        let Some(proxy) = &self.config.proxy else {
            let (socket, address) = tcp::connect(url.host(), url.port()).await.map_err(Failure::Unreachable)?;
            return Ok((Box::new(socket), address));
        };
        let (socket, address) = proxy.connect().await.map_err(Failure::ProxyUnreachable)?;
        let tunnel = in_time("the request to the proxy", proxy.tunnel(socket, url)).await?;
        Ok((tunnel, address))
    }
}

async fn in_time<T, E: Into<Failure>>(
    name: &'static str,
    step: impl Future<Output = Result<T, E>>,
) -> Result<T, Failure> {
    let result = tokio::time::timeout(STEP_MAX, step).await.map_err(|_| Failure::Timeout(name))?;
    result.map_err(Into::into)
}
