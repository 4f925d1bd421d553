//! Sends requests to web servers.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, HOST, USER_AGENT};
use hyper::{Request, Response};
use tokio::time::timeout;
use url::{Position, Url};

use crate::proxy::basic_authorization;
use crate::tcp::{self, TcpError};
use crate::{AGENT, InvalidServiceUrl, Proxy, ServiceUrl, TlsClient, TlsError, Transport};

/// Time limit of a request, from the look-up of the name to the response.
const REQUEST_MAX: Duration = Duration::from_secs(10);

const FETCHED_BYTES_MAX: usize = 1 << 20;

/// A URL that scope calls. It is a secret, so neither `Debug` nor an error shows any part of it.
#[derive(Clone, PartialEq, Eq)]
pub struct Webhook {
    url: Url,
    server: ServiceUrl,
}

impl Webhook {
    /// The URL in its normal form.
    #[must_use]
    pub fn secret_url(&self) -> &Url {
        &self.url
    }

    /// Sends one request. A user in the URL becomes basic authentication. HTTPS uses the proxy of the environment.
    ///
    /// # Errors
    /// The reason as text for people, unless the response has a status of success.
    pub async fn post(&self, headers: &[(&'static str, String)], body: String) -> Result<(), String> {
        let request = headers.iter().fold(Request::post("/"), |request, (name, value)| request.header(*name, value));
        self.call(request.body(body.into_bytes()).map_err(|error| error.to_string())?).await
    }

    /// Like [`Self::post`], with the method `GET`.
    ///
    /// # Errors
    /// The same.
    pub async fn get(&self) -> Result<(), String> {
        self.call(Request::default()).await
    }

    async fn call(&self, request: Request<Vec<u8>>) -> Result<(), String> {
        let status = in_time(REQUEST_MAX, self.send(request)).await?.status();
        if status.is_success() { Ok(()) } else { Err(format!("the server responded with {status}")) }
    }

    /// Sends a request to this URL, whatever its own address is.
    async fn send(&self, request: Request<Vec<u8>>) -> Result<Response<Incoming>, String> {
        let (parts, body) = request.into_parts();
        let mut request = Request::builder()
            .method(parts.method)
            .uri(&self.url[Position::BeforePath..Position::AfterQuery])
            .header(HOST, self.server.authority())
            .header(USER_AGENT, AGENT);
        if let Some(authorization) = basic_authorization(&self.url) {
            request = request.header(AUTHORIZATION, authorization);
        }
        let request = parts.headers.iter().fold(request, |request, (name, value)| request.header(name, value));
        let request = request.body(Full::new(Bytes::from(body))).map_err(|error| error.to_string())?;
        http1::send(self.connect().await?, request)
            .await
            .map_err(|error| format!("the server sent no HTTP response: {error}"))
    }

    async fn connect(&self) -> Result<Box<dyn Transport>, String> {
        let server = &self.server;
        if !server.is_tls() {
            return open(server).await;
        }
        let tls = TlsClient::new(server.host(), None).map_err(|_| "TLS does not allow the name of the server")?;
        let socket: Box<dyn Transport> = match Proxy::from_environment(server).map_err(|error| error.to_string())? {
            Some(proxy) => {
                let (socket, _) =
                    proxy.connect().await.map_err(|error| format!("the proxy: {}", without_name(&error)))?;
                proxy.tunnel(socket, server).await.map_err(|error| error.to_string())?
            }
            None => open(server).await?,
        };
        Ok(Box::new(tls.connect(socket).await.map_err(|error| tls_advice(&error))?))
    }
}

/// The text of an error, without the name of the server.
pub(crate) fn tls_advice(error: &TlsError) -> &'static str {
    match error {
        TlsError::Untrusted => "the certificate is not trusted: name its authority in $SSL_CERT_FILE",
        TlsError::WrongName => "the certificate is for another name",
        TlsError::Expired | TlsError::NotValidYet => "the certificate is not valid at this time",
        TlsError::NoTls | TlsError::Other(_) => "the TLS handshake failed",
    }
}

/// Sends a request with an absolute address like [`Webhook::post`], and reads the response, whatever its status. Follows no redirect.
///
/// # Errors
/// The reason as text for people, also if the body has more than 1 MiB.
pub async fn fetch(request: Request<Vec<u8>>) -> Result<Response<Vec<u8>>, String> {
    let server: Webhook = request.uri().to_string().parse().map_err(|error: InvalidServiceUrl| error.to_string())?;
    in_time(REQUEST_MAX, async {
        let (parts, body) = server.send(request).await?.into_parts();
        let body =
            http1::read(body, FETCHED_BYTES_MAX).await.map_err(|error| format!("cannot read the response: {error}"))?;
        Ok(Response::from_parts(parts, body.into()))
    })
    .await
}

pub(crate) async fn in_time<T>(
    limit: Duration,
    exchange: impl Future<Output = Result<T, String>>,
) -> Result<T, String> {
    timeout(limit, exchange).await.map_err(|_| format!("the server did not respond within {} s", limit.as_secs()))?
}

async fn open(server: &ServiceUrl) -> Result<Box<dyn Transport>, String> {
    let (socket, _) = tcp::connect(server.host(), server.port()).await.map_err(|error| without_name(&error))?;
    Ok(Box::new(socket))
}

/// The text of an error. That of a failed look-up could contain the name, which is part of the secret.
pub(crate) fn without_name(error: &TcpError) -> String {
    match error {
        TcpError::Name(_) => "the name was not found".to_owned(),
        error => error.to_string(),
    }
}

impl FromStr for Webhook {
    type Err = InvalidServiceUrl;

    fn from_str(text: &str) -> Result<Self, InvalidServiceUrl> {
        let url = Url::parse(text).map_err(|error| match error {
            url::ParseError::RelativeUrlWithoutBase => InvalidServiceUrl::Scheme,
            error => InvalidServiceUrl::Syntax(error),
        })?;
        Ok(Self { server: url.origin().ascii_serialization().parse()?, url })
    }
}

impl fmt::Debug for Webhook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Webhook")
    }
}
