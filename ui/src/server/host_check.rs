//! Protects the map from web pages of other sites. Such a page may be open in a browser that can reach this server.
//!
//! - **DNS rebinding.** The owner of a domain can make its name resolve to the address of this server. The browser then lets
//!   a page of that domain read all responses. But the browser sends the domain's name in the header `Host`, and the server
//!   accepts only known names.
//! - **WebSockets.** Browsers let any page open a WebSocket to any server, and send the page's origin in the header
//!   `Origin`. The server accepts only the origin of its own page. Requests without `Origin` do not come from a browser.
//!   They are accepted, because a client that is not a browser could send any `Origin` anyway.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::header::{HOST, HeaderName, ORIGIN};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, Uri};
use axum::middleware::Next;
use axum::response::Response;

use crate::http::error::{ApiError, RequestError, quoted};
use crate::http::source::Source;
use crate::server::Server;

/// Routes for monitoring. They respond under any name, because monitoring often uses names of its own. Under such a name, their
/// responses contain no details of hosts or containers.
const ANY_NAME: [&str; 2] = ["/healthz", "/metrics"];

/// The names under which the server responds, in lower case. IP addresses and `localhost` are always accepted, so they are
/// not in this set.
#[derive(Clone, Debug, Default)]
pub(crate) struct HostNames(BTreeSet<String>);

impl HostNames {
    pub(crate) fn new(names: &[String]) -> Self {
        Self(names.iter().map(|name| plain(name)).collect())
    }

    fn contains(&self, host: &str) -> bool {
        let host = plain(host);
        let address = host.trim_start_matches('[').trim_end_matches(']');
        host == "localhost" || address.parse::<IpAddr>().is_ok() || self.0.contains(&host)
    }
}

/// A name in lower case and without the final dot.
fn plain(name: &str) -> String {
    name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase()
}

/// Refuses requests for other host names.
pub(crate) async fn check_host(
    State(server): State<Arc<Server>>,
    request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    for name in [&HOST, &ORIGIN] {
        single(request.headers(), name)?;
    }
    if !ANY_NAME.contains(&request.uri().path()) {
        check_name(&server, request.uri(), request.headers(), Source::of(request.extensions()))?;
    }
    Ok(next.run(request).await)
}

/// Checks that a request names this host.
pub(crate) fn check_name(server: &Server, uri: &Uri, headers: &HeaderMap, source: &Source) -> Result<(), ApiError> {
    // Browsers cannot use the other sources. A peer that forwards a request of a browser has already made this check.
    if matches!(source, Source::Network { .. }) {
        let authority = requested_authority(uri, headers)?;
        // The host may have been renamed since the start.
        if !server.host_names.contains(authority.host()) && plain(authority.host()) != plain(&server.hostname()) {
            return Err(RequestError::UnknownHost(quoted(authority.host())).into());
        }
    }
    Ok(())
}

/// The host and port that the client wants to reach. An address in the request line takes precedence over the header `Host`
/// (RFC 9112, section 3.2.2).
pub(crate) fn requested_authority(uri: &Uri, headers: &HeaderMap) -> Result<Authority, ApiError> {
    let in_header = single(headers, &HOST)?;
    let authority = match (uri.authority(), in_header) {
        (Some(authority), _) => Some(authority.clone()),
        (None, host) => host.and_then(|host| host.parse().ok()),
    };
    // Refuses an authority with a user name, as in `user@host`.
    authority.filter(|authority| !authority.as_str().contains('@')).ok_or(RequestError::BadHost.into())
}

/// The value of a header that may appear only once. An unreadable value counts as empty.
fn single<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Result<Option<&'a str>, ApiError> {
    let mut values = headers.get_all(name).into_iter();
    let value = values.next();
    if values.next().is_some() {
        return Err(RequestError::RepeatedHeader(name.clone()).into());
    }
    Ok(value.map(|value| value.to_str().unwrap_or_default()))
}

/// Accepts a request if its `Origin` is that of our own page, or if it has no `Origin`. `is_https` says whether the client
/// used HTTPS.
///
/// # Errors
/// [`RequestError::ForeignOrigin`] if scheme, host or port of `Origin` are not those of the request.
pub(crate) fn check_origin(uri: &Uri, headers: &HeaderMap, is_https: bool) -> Result<(), ApiError> {
    let Some(origin) = single(headers, &ORIGIN)? else { return Ok(()) };
    let requested = requested_authority(uri, headers)?;
    let own_scheme = if is_https { "https" } else { "http" };
    let place = |scheme: &str, authority: &Authority| {
        let default_port = if scheme == "https" { 443 } else { 80 };
        (scheme.to_owned(), plain(authority.host()), authority.port_u16().unwrap_or(default_port))
    };
    let from = origin.split_once("://").and_then(|(scheme, rest)| Some(place(scheme, &rest.parse().ok()?)));
    if from == Some(place(own_scheme, &requested)) {
        return Ok(());
    }
    Err(RequestError::ForeignOrigin { origin: quoted(origin), own: quoted(&format!("{own_scheme}://{requested}")) }
        .into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(lines: &[(HeaderName, &str)]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in lines {
            headers.append(name, value.parse().expect("a header's value"));
        }
        headers
    }

    #[test]
    fn only_addresses_and_known_names_are_accepted() {
        let names = HostNames::new(&["db1".to_owned(), "Scope.Example.".to_owned()]);
        let cases = [
            ("127.0.0.1:4040", true),
            ("10.0.0.7", true),
            ("[::1]:4040", true),
            ("[fd00::1]", true),
            ("localhost:4040", true),
            ("LOCALHOST.", true),
            ("db1", true),
            ("DB1:80", true),
            ("scope.example", true),
            ("evil.example", false),
            ("db1.evil.example", false),
            ("localhost.evil.example", false),
            ("127.0.0.1.evil.example", false),
            ("10.0.0.7.nip.io:4040", false),
        ];
        for (host, want) in cases {
            let authority = requested_authority(&Uri::from_static("/api"), &headers(&[(HOST, host)]));
            assert_eq!(names.contains(authority.expect("well-formed").host()), want, "{host}");
        }
    }

    #[test]
    fn the_requested_host_is_unambiguous() {
        let uri = |text: &'static str| Uri::from_static(text);
        let host = |uri: &Uri, lines: &[&str]| {
            let lines: Vec<_> = lines.iter().map(|line| (HOST, *line)).collect();
            requested_authority(uri, &headers(&lines)).map(|authority| authority.to_string())
        };
        assert_eq!(host(&uri("/api"), &["a:1"]), Ok("a:1".to_owned()));
        assert_eq!(host(&uri("http://b:2/api"), &["a:1"]), Ok("b:2".to_owned()));
        assert_eq!(host(&uri("/api"), &["a", "a"]), Err(RequestError::RepeatedHeader(HOST).into()));
        for lines in [&[][..], &[""], &["localhost@evil.example"], &["a b"], &["a/b"]] {
            assert_eq!(host(&uri("/api"), lines), Err(RequestError::BadHost.into()), "{lines:?}");
        }
    }

    #[test]
    fn pages_of_other_origins_are_refused() {
        let cases = [
            // columns: origin, host, whether the client used HTTPS, whether the request is accepted
            (None, "a:4040", false, true),
            (Some("http://a:4040"), "a:4040", false, true),
            (Some("http://a"), "a:80", false, true),
            (Some("https://Scope.Example"), "scope.example", true, true),
            (Some("https://scope.example"), "scope.example:443", true, true),
            (Some("http://[fd00::1]:4040"), "[fd00::1]:4040", false, true),
            (Some("https://a:4040"), "a:4040", false, false),
            (Some("http://a:4040"), "a:4040", true, false),
            (Some("http://a"), "a:4040", false, false),
            (Some("http://evil.example"), "a:4040", false, false),
            (Some("http://a:4040.evil.example"), "a:4040", false, false),
            (Some("null"), "a:4040", false, false),
            (Some("a:4040"), "a:4040", false, false),
            (Some(""), "a:4040", false, false),
        ];
        for (origin, host, is_https, want) in cases {
            let lines: Vec<_> = origin.into_iter().map(|origin| (ORIGIN, origin)).chain([(HOST, host)]).collect();
            let got = check_origin(&Uri::from_static("/"), &headers(&lines), is_https);
            assert_eq!(got.is_ok(), want, "{origin:?} at {host:?}: {got:?}");
        }
        let two = headers(&[(ORIGIN, "http://a"), (ORIGIN, "http://a"), (HOST, "a")]);
        assert_eq!(check_origin(&Uri::from_static("/"), &two, false), Err(RequestError::RepeatedHeader(ORIGIN).into()));
    }
}
