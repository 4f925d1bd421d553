//! Finds the token in a request. Scripts send it in the header `Authorization`. Browsers cannot add headers to WebSockets, so these carry
//! the token as a sub-protocol, as in Kubernetes.
//!
//! `Authorization` can also contain a password or a token for a reverse proxy. This peer ignores them. A browser adds the password itself,
//! but only if the page does not set `Authorization`. So the page sends its token in a header of its own.

use axum::http::header::{AUTHORIZATION, SEC_WEBSOCKET_PROTOCOL};
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use data_encoding::BASE64URL_NOPAD;

use crate::http::error::{ApiError, RequestError};

/// Start of the sub-protocol that contains the token. The rest is the token in Base64 for URLs, without padding.
pub(crate) const TOKEN_PROTOCOL: &str = "base64url.bearer.authorization.scope.";

/// The header in which the page sends the token.
const TOKEN_HEADER: HeaderName = HeaderName::from_static("x-scope-token");

/// Start of all access tokens (PASETO, version 4).
const TOKEN_START: &str = "v4.public.";

/// The token of a request. `None` if it has none. A malformed token from a page becomes an empty text, which is never valid.
///
/// # Errors
/// [`RequestError::RepeatedHeader`] if the request has several tokens.
pub(crate) fn token(headers: &HeaderMap) -> Result<Option<String>, ApiError> {
    let in_header = headers.get_all(AUTHORIZATION).into_iter().filter_map(bearer);
    let of_page = headers.get_all(TOKEN_HEADER).into_iter().map(|token| token.to_str().unwrap_or_default().to_owned());
    let in_protocol = protocols(headers).filter_map(|name| name.strip_prefix(TOKEN_PROTOCOL)).map(decode);
    let mut tokens = in_header.chain(of_page).chain(in_protocol);
    let token = tokens.next();
    match tokens.next() {
        Some(_) => Err(RequestError::RepeatedHeader(AUTHORIZATION).into()),
        None => Ok(token),
    }
}

/// The token in the value of the header `Authorization`. Upper and lower case do not matter in `Bearer` (RFC 9110, section 11.1).
fn bearer(value: &HeaderValue) -> Option<String> {
    let (scheme, token) = value.to_str().ok()?.split_once(' ')?;
    // An ID token alone can be meant for a proxy. Ours are followed by a proof or a session.
    let has_evidence = token.split_once('~').is_some_and(|(_, evidence)| evidence.starts_with("v4."));
    let is_ours = scheme.eq_ignore_ascii_case("bearer") && (token.trim().starts_with(TOKEN_START) || has_evidence);
    is_ours.then(|| token.trim().to_owned())
}

fn decode(text: &str) -> String {
    let bytes = BASE64URL_NOPAD.decode(text.as_bytes()).unwrap_or_default();
    String::from_utf8(bytes).unwrap_or_default()
}

/// The sub-protocols that a client offers for a WebSocket, in its order of preference.
fn protocols(headers: &HeaderMap) -> impl Iterator<Item = &str> {
    let lines = headers.get_all(SEC_WEBSOCKET_PROTOCOL).into_iter().filter_map(|value| value.to_str().ok());
    lines.flat_map(|line| line.split(',')).map(str::trim).filter(|name| !name.is_empty())
}

/// Removes the token, wherever it is.
pub(crate) fn remove_token(headers: &mut HeaderMap) {
    headers.remove(AUTHORIZATION);
    headers.remove(TOKEN_HEADER);
    let others: Vec<_> = protocols(headers).filter(|name| !name.starts_with(TOKEN_PROTOCOL)).collect();
    let others = HeaderValue::try_from(others.join(", ")).ok().filter(|value| !value.is_empty());
    headers.remove(SEC_WEBSOCKET_PROTOCOL);
    if let Some(others) = others {
        headers.insert(SEC_WEBSOCKET_PROTOCOL, others);
    }
}

/// Whether the client offers this sub-protocol.
pub(crate) fn offers_protocol(headers: &HeaderMap, wanted: &str) -> bool {
    protocols(headers).any(|name| name == wanted)
}

/// The header that selects the first sub-protocol which is no token. Browsers close a WebSocket if they offer sub-protocols and the
/// server selects none.
pub(crate) fn selected_protocol(headers: &HeaderMap) -> Option<(HeaderName, HeaderValue)> {
    let name = protocols(headers).find(|name| !name.starts_with(TOKEN_PROTOCOL))?;
    Some((SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_str(name).ok()?))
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
    fn a_token_is_found_in_both_places_but_only_once() {
        let protocol = format!("v5.channel.k8s.io, {TOKEN_PROTOCOL}{}", BASE64URL_NOPAD.encode(b"abc"));
        let cases = [
            (vec![], Ok(None)),
            (vec![(AUTHORIZATION, "Bearer v4.public.x")], Ok(Some("v4.public.x"))),
            (vec![(AUTHORIZATION, "bearer  v4.public.x ")], Ok(Some("v4.public.x"))),
            (vec![(AUTHORIZATION, "Basic dXNlcjp3b3Jk")], Ok(None)),
            (vec![(AUTHORIZATION, "Bearer eyJhbGciOiJub25lIn0.e30.")], Ok(None)),
            (vec![(AUTHORIZATION, "Bearer")], Ok(None)),
            (vec![(AUTHORIZATION, "Basic dXNlcjp3b3Jk"), (TOKEN_HEADER, "v4.public.x")], Ok(Some("v4.public.x"))),
            (vec![(AUTHORIZATION, "Bearer v4.public.x"), (TOKEN_HEADER, "v4.public.x")], Err(AUTHORIZATION)),
            (vec![(SEC_WEBSOCKET_PROTOCOL, &*protocol)], Ok(Some("abc"))),
            (vec![(SEC_WEBSOCKET_PROTOCOL, "v5.channel.k8s.io")], Ok(None)),
            (vec![(AUTHORIZATION, "Basic abc"), (SEC_WEBSOCKET_PROTOCOL, &*protocol)], Ok(Some("abc"))),
            (vec![(AUTHORIZATION, "Bearer v4.public.x"), (SEC_WEBSOCKET_PROTOCOL, &*protocol)], Err(AUTHORIZATION)),
            (vec![(AUTHORIZATION, "Bearer v4.public.x"), (AUTHORIZATION, "Bearer v4.public.x")], Err(AUTHORIZATION)),
        ];
        for (lines, want) in cases {
            let want = want.map(|token| token.map(str::to_owned)).map_err(RequestError::RepeatedHeader);
            assert_eq!(token(&headers(&lines)), want.map_err(ApiError::from), "{lines:?}");
        }
    }

    #[test]
    fn a_token_is_never_selected_as_sub_protocol() {
        let with_token = format!("{TOKEN_PROTOCOL}YWJj, scope.map");
        let selected =
            |value: &str| selected_protocol(&headers(&[(SEC_WEBSOCKET_PROTOCOL, value)])).map(|(_, name)| name);
        assert_eq!(selected(&with_token), Some(HeaderValue::from_static("scope.map")));
        assert_eq!(selected(&format!("{TOKEN_PROTOCOL}YWJj")), None);
        let mut headers = headers(&[(AUTHORIZATION, "Bearer abc"), (SEC_WEBSOCKET_PROTOCOL, &with_token)]);
        remove_token(&mut headers);
        assert_eq!(headers.len(), 1);
        assert_eq!(headers[SEC_WEBSOCKET_PROTOCOL], "scope.map");
    }
}
