//! The address of a web server.

use std::fmt;
use std::str::FromStr;

use url::Url;

/// Maximum length of the text of a [`ServiceUrl`]. A host name has at most 253 characters.
const URL_BYTES_MAX: usize = 300;

/// `http://host[:port]` or `https://host[:port]`. The text form has no slash at its end, and no default port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceUrl {
    is_tls: bool,
    host: String,
    port: u16,
}

/// Why a text is not a [`ServiceUrl`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidServiceUrl {
    /// The scheme is missing or wrong.
    #[error("the URL must begin with https:// or http://")]
    Scheme,
    /// The host or the port is invalid.
    #[error("the URL is invalid: {0}")]
    Syntax(url::ParseError),
    /// The URL has a user, a path, a query or a fragment.
    #[error("the URL must have only a host and a port, for example https://scope.example.com:8443")]
    ExtraParts,
    /// The URL is too long.
    #[error("the URL is longer than {URL_BYTES_MAX} characters")]
    TooLong,
}

impl ServiceUrl {
    /// The name in lower case, or the IP address. An IPv6 address is in brackets.
    #[must_use]
    pub fn host(&self) -> &str {
        &self.host
    }

    /// The port. If the URL names none, this is 443 or 80.
    #[must_use]
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Whether the scheme is `https`.
    #[must_use]
    pub fn is_tls(&self) -> bool {
        self.is_tls
    }

    /// The host, and the port unless it is the default. This is the value of HTTP's `Host` header.
    #[must_use]
    pub fn authority(&self) -> String {
        let default_port = if self.is_tls { 443 } else { 80 };
        if self.port == default_port { self.host.clone() } else { format!("{}:{}", self.host, self.port) }
    }
}

impl FromStr for ServiceUrl {
    type Err = InvalidServiceUrl;

    fn from_str(text: &str) -> Result<ServiceUrl, InvalidServiceUrl> {
        let is_tls = match text.split_once("://") {
            Some((scheme, _)) if scheme.eq_ignore_ascii_case("https") => true,
            Some((scheme, _)) if scheme.eq_ignore_ascii_case("http") => false,
            _ => return Err(InvalidServiceUrl::Scheme),
        };
        let url = Url::parse(text).map_err(InvalidServiceUrl::Syntax)?;
        if url.as_str().len() > URL_BYTES_MAX {
            return Err(InvalidServiceUrl::TooLong);
        }
        let has_user = !url.username().is_empty() || url.password().is_some();
        if has_user || url.path() != "/" || url.query().is_some() || url.fragment().is_some() {
            return Err(InvalidServiceUrl::ExtraParts);
        }
        let (host, port) = url
            .host_str()
            .zip(url.port_or_known_default())
            .ok_or(InvalidServiceUrl::Syntax(url::ParseError::EmptyHost))?;
        Ok(ServiceUrl { is_tls, host: host.to_owned(), port })
    }
}

impl fmt::Display for ServiceUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", if self.is_tls { "https" } else { "http" }, self.authority())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_normalised_or_refused_with_the_reason() {
        let long = format!("http://{}example.com", "a.".repeat(150));
        let cases = [
            ("https://Scope.Example.com/", Ok("https://scope.example.com")),
            ("https://example.com:443", Ok("https://example.com")),
            ("http://example.com:443", Ok("http://example.com:443")),
            ("http://[2001:db8::1]:4040", Ok("http://[2001:db8::1]:4040")),
            ("example.com:4040", Err(InvalidServiceUrl::Scheme)),
            ("wss://example.com", Err(InvalidServiceUrl::Scheme)),
            ("http://example.com:99999", Err(InvalidServiceUrl::Syntax(url::ParseError::InvalidPort))),
            ("http://example.com/scope", Err(InvalidServiceUrl::ExtraParts)),
            ("http://me@example.com", Err(InvalidServiceUrl::ExtraParts)),
            (&long, Err(InvalidServiceUrl::TooLong)),
        ];
        for (text, want) in cases {
            assert_eq!(text.parse::<ServiceUrl>().map(|url| url.to_string()), want.map(str::to_owned), "{text}");
        }
    }
}
