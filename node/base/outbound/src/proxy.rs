//! The HTTP proxy through which a host reaches a server, and the environment variables that name it.

use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;

use bytes::Bytes;
use data_encoding::BASE64;
use http_body_util::Empty;
use hyper::header::{HOST, PROXY_AUTHORIZATION, USER_AGENT};
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use ipnet::IpNet;
use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};
use tokio::net::TcpStream;
use url::Url;

use crate::tcp::{self, TcpError, ip_address};
use crate::{AGENT, ServiceUrl, Transport};

/// An HTTP proxy that supports `CONNECT`. The text form is `[http://][USER:PASSWORD@]HOST[:PORT]`. `Display` and `Debug` show
/// only the host and the port.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proxy {
    host: String,
    port: u16,
    /// The value of the header `Proxy-Authorization`.
    authorization: Option<String>,
}

/// Why a text is not a [`Proxy`]. The message does not contain the text, which can contain a password.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProxyError {
    /// The proxy uses another protocol, such as SOCKS.
    #[error("only proxies with http:// are supported. The connection through the proxy is still encrypted")]
    Scheme,
    /// The text is no URL of a proxy.
    #[error("the proxy must have the form http://[USER:PASSWORD@]HOST:PORT. Write special characters like %2F")]
    Syntax,
    /// An environment variable contains an invalid proxy.
    #[error("${variable} is invalid: {cause}. To connect without a proxy, add the service to NO_PROXY")]
    Variable {
        /// Name of the variable.
        variable: String,
        /// The error in its value.
        cause: Box<ProxyError>,
    },
}

/// Why a proxy has not opened a tunnel.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TunnelError {
    /// The user or the password is missing or wrong.
    #[error("the proxy needs a valid user and password. Give them in its URL: http://USER:PASSWORD@HOST:PORT")]
    Login,
    /// The proxy has refused the request with this status.
    #[error(
        "the proxy does not allow the connection ({0}). Ask its administrator to allow CONNECT to this host and port, or \
         add the service to NO_PROXY"
    )]
    Forbidden(StatusCode),
    /// Another status or error, as text.
    #[error(
        "the proxy has not connected to the service ({0}). Check that the service runs and that the proxy can reach it"
    )]
    Failed(String),
}

impl Proxy {
    /// Connects to the proxy itself, like [`tcp::connect`].
    pub async fn connect(&self) -> Result<(TcpStream, SocketAddr), TcpError> {
        tcp::connect(&self.host, self.port).await
    }

    /// Asks the proxy on `socket` for a connection to `server`, without a time limit. The proxy resolves the name.
    pub async fn tunnel(&self, socket: TcpStream, server: &ServiceUrl) -> Result<Box<dyn Transport>, TunnelError> {
        let target = format!("{}:{}", server.host(), server.port());
        let mut request = Request::connect(&target).header(HOST, &target).header(USER_AGENT, AGENT);
        if let Some(authorization) = &self.authorization {
            request = request.header(PROXY_AUTHORIZATION, authorization);
        }
        let request = request.body(Empty::<Bytes>::new()).map_err(failed)?;
        let response = http1::send(socket, request).await.map_err(failed)?;
        match response.status() {
            status if status.is_success() => {
                let socket = hyper::upgrade::on(response).await.map_err(failed)?;
                Ok(Box::new(TokioIo::new(socket)))
            }
            // tinyproxy responds to a wrong password with 401.
            StatusCode::PROXY_AUTHENTICATION_REQUIRED | StatusCode::UNAUTHORIZED => Err(TunnelError::Login),
            status if status.is_client_error() => Err(TunnelError::Forbidden(status)),
            status => Err(failed(status)),
        }
    }

    /// The proxy for `url`: from `HTTPS_PROXY` or `HTTP_PROXY`, depending on the scheme, or else from `ALL_PROXY`. `None` if
    /// `NO_PROXY` contains `*`, the host, one of its domains, or its network. Variables in lower case come first.
    ///
    /// # Errors
    /// [`ProxyError::Variable`] if the proxy that would be used is invalid.
    pub fn from_environment(url: &ServiceUrl) -> Result<Option<Proxy>, ProxyError> {
        Proxy::from_variables(url, |name| std::env::var(name).ok())
    }

    fn from_variables(url: &ServiceUrl, get: impl Fn(&str) -> Option<String>) -> Result<Option<Proxy>, ProxyError> {
        let find = |name: &str| {
            let with_value =
                |name: String| get(&name).filter(|value| !value.trim().is_empty()).map(|value| (name, value));
            with_value(name.to_owned()).or_else(|| with_value(name.to_ascii_uppercase()))
        };
        if find("no_proxy").is_some_and(|(_, list)| list.split([',', ' ']).any(|entry| excludes(entry, url))) {
            return Ok(None);
        }
        let found = find(if url.is_tls() { "https_proxy" } else { "http_proxy" }).or_else(|| find("all_proxy"));
        let Some((variable, value)) = found else { return Ok(None) };
        value.parse().map(Some).map_err(|cause| ProxyError::Variable { variable, cause: Box::new(cause) })
    }
}

fn failed(reason: impl fmt::Display) -> TunnelError {
    TunnelError::Failed(reason.to_string())
}

/// Whether an entry of `NO_PROXY` applies to `url`.
fn excludes(entry: &str, url: &ServiceUrl) -> bool {
    let entry = entry.to_ascii_lowercase();
    let without_port = entry.strip_suffix(&format!(":{}", url.port())).unwrap_or(&entry);
    let is_match = match ip_address(url.host()) {
        Some(ip) => {
            [entry.as_str(), without_port].into_iter().any(|form| ip_address(form) == Some(ip))
                || entry.parse::<IpNet>().is_ok_and(|network| network.contains(&ip))
        }
        None => {
            let domain = without_port.trim_start_matches(['*', '.']);
            !domain.is_empty()
                && url.host().strip_suffix(domain).is_some_and(|prefix| prefix.is_empty() || prefix.ends_with('.'))
        }
    };
    is_match || entry == "*"
}

impl FromStr for Proxy {
    type Err = ProxyError;

    fn from_str(text: &str) -> Result<Proxy, ProxyError> {
        let (scheme, rest) = text.trim().split_once("://").unwrap_or(("http", text.trim()));
        if !scheme.eq_ignore_ascii_case("http") {
            return Err(ProxyError::Scheme);
        }
        // With a path, a slash in the password could turn a part of the password into the host.
        let is_bare = |url: &Url| url.path() == "/" && url.query().is_none() && url.fragment().is_none();
        let url = Url::parse(&format!("http://{rest}")).ok().filter(is_bare).ok_or(ProxyError::Syntax)?;
        let (host, port) = url.host_str().zip(url.port_or_known_default()).ok_or(ProxyError::Syntax)?;
        Ok(Proxy { host: host.to_owned(), port, authorization: basic_authorization(&url) })
    }
}

/// The value of a header for the user and the password in a URL.
pub(crate) fn basic_authorization(url: &Url) -> Option<String> {
    let login = format!("{}:{}", url.username(), url.password().unwrap_or_default());
    let decoded: Vec<u8> = percent_decode_str(&login).collect();
    (login != ":").then(|| format!("Basic {}", BASE64.encode(&decoded)))
}

impl fmt::Display for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

impl fmt::Debug for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Proxy({self})")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_proxy_is_read_from_its_text_and_hides_its_password() {
        let cases = [
            ("proxy:3128", Ok(("Proxy(proxy:3128)", None))),
            ("http://[::1]/", Ok(("Proxy([::1]:80)", None))),
            ("http://me:a%2Fb+5%@proxy:1", Ok(("Proxy(proxy:1)", Some("me:a/b+5%")))),
            ("http://me:12/34@proxy:1", Err(ProxyError::Syntax)),
            ("socks5://proxy:1080", Err(ProxyError::Scheme)),
        ];
        let basic = |login: &str| format!("Basic {}", BASE64.encode(login.as_bytes()));
        for (text, want) in cases {
            let got = text.parse::<Proxy>().map(|proxy| (format!("{proxy:?}"), proxy.authorization));
            assert_eq!(got, want.map(|(shown, login)| (shown.to_owned(), login.map(basic))), "{text}");
        }
    }

    #[test]
    fn the_environment_chooses_the_proxy() {
        let cases = [
            ("https://a.example", "HTTPS_PROXY=s HTTP_PROXY=p ALL_PROXY=all", Some("s")),
            ("http://a.example", "HTTPS_PROXY=s HTTP_PROXY=p ALL_PROXY=all", Some("p")),
            ("http://a.example", "HTTPS_PROXY=s", None),
            ("https://a.example", "HTTPS_PROXY=upper https_proxy=lower", Some("lower")),
            ("https://a.example", "https_proxy= ALL_PROXY=all", Some("all")),
            ("https://a.example", "ALL_PROXY=socks5://all NO_PROXY=*", None),
            ("https://a.example", "ALL_PROXY=all no_proxy=other,.Example", None),
            ("https://a.example", "ALL_PROXY=all NO_PROXY=a.example:443", None),
            ("https://a.example", "ALL_PROXY=all NO_PROXY=ample,,a.example:80", Some("all")),
            ("https://10.1.2.3", "ALL_PROXY=all NO_PROXY=10.0.0.0/8", None),
            ("https://10.1.2.3", "ALL_PROXY=all NO_PROXY=2.3,10.1.2.4", Some("all")),
            ("https://[::1]", "ALL_PROXY=all NO_PROXY=::1", None),
        ];
        for (url, variables, want) in cases {
            let get =
                |name: &str| variables.split(' ').find_map(|variable| variable.strip_prefix(name)?.strip_prefix('='));
            let proxy = Proxy::from_variables(&url.parse().unwrap(), |name| get(name).map(str::to_owned)).unwrap();
            assert_eq!(proxy.map(|proxy| proxy.host).as_deref(), want, "{url} with {variables}");
        }
    }
}
