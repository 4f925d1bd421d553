//! Connections to servers: the hosted service, the targets of notifications, and identity providers.
//!
//! ```text
//!  dns ──▶ tcp ──▶ Proxy::tunnel, if there is a proxy ──▶ TlsClient, for https
//! ```
//!
//! Each step has its own error type, so that a caller can add advice for its kind of server. [`Webhook`] and [`fetch`] run all
//! steps for one HTTP request. [`Mailer`] sends e-mail, without a proxy.
#![forbid(unsafe_code)]
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test fails by panicking"))]

pub mod dns;
mod mail;
mod proxy;
pub mod tcp;
mod tls;
mod url;
mod webhook;

use tokio::io::{AsyncRead, AsyncWrite};

pub use self::url::{InvalidServiceUrl, ServiceUrl};
pub use ::url::Url;
pub use mail::{InvalidMailUrl, Mailer};
pub use proxy::{Proxy, ProxyError, TunnelError};
pub use tls::{TlsClient, TlsConfigError, TlsError, TlsVerifier, crypto_provider, keep_system_certificates};
pub use webhook::{Webhook, fetch};

/// The value of the header `User-Agent` in all requests.
pub const AGENT: &str = concat!("scope/", env!("CARGO_PKG_VERSION"));

/// The bytes of a connection: a socket, a tunnel through a proxy, or a TLS session.
pub trait Transport: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin + 'static> Transport for S {}
