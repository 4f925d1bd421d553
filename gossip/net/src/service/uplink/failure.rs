//! Why an attempt to connect has failed. Each message names the cause and how to fix it.

use std::net::SocketAddr;

use gossip::identity::key_conflict::RunAge;
use hyper::StatusCode;
use outbound::tcp::TcpError;
use outbound::{TlsError, TunnelError};

use super::dialer::STEP_MAX;
use crate::service::HandshakeError;

/// The failures in the order of the steps. All texts from the other side are already printable.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Failure {
    #[error(
        "{0}. Check that the service runs and that this host may connect to it. If it needs a proxy, give --service-proxy URL"
    )]
    Unreachable(TcpError),
    #[error(
        "the proxy cannot be reached: {0}. Check --service-proxy, HTTPS_PROXY, HTTP_PROXY and ALL_PROXY, or add the service to NO_PROXY"
    )]
    ProxyUnreachable(TcpError),
    #[error(transparent)]
    Tunnel(#[from] TunnelError),
    #[error("{0} got no response within {seconds} s. Check the network and the load of the service", seconds = STEP_MAX.as_secs())]
    Timeout(&'static str),
    #[error("{}", tls_advice(.0))]
    Tls(TlsError),

    #[error(
        "the server has sent no HTTP response ({0}). Check that the service runs. If it uses TLS, its --url and the token must \
         say https"
    )]
    NoHttp(String),
    /// The service itself has refused the HTTP request.
    #[error("{text}")]
    Refused { status: StatusCode, text: String },
    #[error("the server redirects to {0:?}. Set the service's --url to its final address, and use a new token")]
    Redirected(String),
    #[error("a reverse proxy or load balancer responds with {0}. Check that the service behind it runs")]
    GatewayFailed(StatusCode),
    #[error(
        "the server responds with {0} instead of opening a WebSocket. Check that the URL leads to `scope serve`. A reverse proxy \
         must pass /mesh/ with the headers Upgrade and Connection, and without a token"
    )]
    NoUpgrade(StatusCode),

    #[error(
        "the secret in the token is wrong, so the token was forged or changed. `scope tenant token NAME` prints the right \
         token on the service's machine"
    )]
    WrongSecret,
    #[error("its version of scope is incompatible ({0}). Upgrade the older one")]
    Version(HandshakeError),
    #[error("{0}. Check the network and the log of the service")]
    Handshake(HandshakeError),
    #[error("{0}")]
    NotAdmitted(String),
    #[error(
        "another machine ({}) uses this peer's key, because a state directory was copied. Restart scope on this machine, and \
         it takes a new key",
        address.ip()
    )]
    SameKey { other: RunAge, address: SocketAddr },
}

impl From<HandshakeError> for Failure {
    fn from(error: HandshakeError) -> Failure {
        match error {
            HandshakeError::Secret => Failure::WrongSecret,
            HandshakeError::Version(_) => Failure::Version(error),
            _ => Failure::Handshake(error),
        }
    }
}

impl From<TlsError> for Failure {
    fn from(error: TlsError) -> Failure {
        Failure::Tls(error)
    }
}

fn tls_advice(error: &TlsError) -> String {
    let now = jiff::Timestamp::now().strftime("%Y-%m-%d %H:%M UTC");
    match error {
        TlsError::NoTls => {
            "the server does not use TLS, but the token says https. Correct the service's --url, and use a new token".to_owned()
        }
        TlsError::Untrusted => {
            "its certificate is not trusted. Restart scope with --service-ca FILE, the certificate of the authority or of the \
             service. If the authority is public, the service may lack the chain of its certificate (fullchain.pem)".to_owned()
        }
        TlsError::WrongName => {
            "its certificate is for another name. The service needs a certificate that has the host of this URL as a subject \
             alternative name".to_owned()
        }
        TlsError::Expired => format!("its certificate has expired. Renew it, or correct this host's clock, which says {now}"),
        TlsError::NotValidYet => format!("its certificate is not valid yet. Check this host's clock, which says {now}"),
        TlsError::Other(reason) => {
            format!("the TLS handshake failed: {reason}. Check that the service runs at this address, with TLS")
        }
    }
}
