//! The two HTTP requests of an uplink: `CONNECT` to a proxy, and the WebSocket upgrade to the service.

use bytes::Bytes;
use http_body_util::Empty;
use hyper::body::Incoming;
use hyper::header::{
    CONNECTION, DATE, HOST, HeaderMap, LOCATION, PROXY_AUTHORIZATION, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY,
    SEC_WEBSOCKET_VERSION, UPGRADE, USER_AGENT,
};
use hyper::http::request::Builder;
use hyper::upgrade::Upgraded;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use jiff::Timestamp;
use tokio_tungstenite::tungstenite::handshake::client::generate_key;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;

use super::Proxy;
use super::dialer::Transport;
use super::failure::Failure;
use crate::service::handshake::printable;
use crate::service::{REFUSAL_HEADER, ServiceToken, ServiceUrl};

/// Maximum size of the text of a refusal.
const RESPONSE_BYTES_MAX: usize = 32 * 1024;

/// Smaller differences between the clocks are not reported. The `Date` header has whole seconds, and can be seconds old.
const CLOCK_OFFSET_SECONDS_MIN: i64 = 60;

/// Asks a proxy for a connection to the service. The proxy resolves the name.
pub(super) async fn tunnel(
    socket: impl Transport,
    proxy: &Proxy,
    url: &ServiceUrl,
) -> Result<TokioIo<Upgraded>, Failure> {
    let target = format!("{}:{}", url.host(), url.port());
    let mut request = Request::connect(&target).header(HOST, &target);
    if let Some(authorization) = &proxy.authorization {
        request = request.header(PROXY_AUTHORIZATION, authorization);
    }
    let response = send(socket, request).await.map_err(Failure::ProxyFailed)?;
    match response.status() {
        status if status.is_success() => take_socket(response).await.map_err(Failure::ProxyFailed),
        // tinyproxy responds to a wrong password with 401.
        StatusCode::PROXY_AUTHENTICATION_REQUIRED | StatusCode::UNAUTHORIZED => Err(Failure::ProxyLogin),
        status if status.is_client_error() => Err(Failure::ProxyForbids(status)),
        status => Err(Failure::ProxyFailed(status.to_string())),
    }
}

/// Asks the service for a WebSocket. Also returns the seconds that the local clock is ahead, if it is far off.
pub(super) async fn upgrade(
    socket: impl Transport,
    token: &ServiceToken,
) -> Result<(TokioIo<Upgraded>, Option<i64>), Failure> {
    let key = generate_key();
    let request = Request::get(format!("/mesh/{}/{}", token.tenant, token.id))
        .header(HOST, token.url.authority())
        .header(CONNECTION, "Upgrade")
        .header(UPGRADE, "websocket")
        .header(SEC_WEBSOCKET_VERSION, "13")
        .header(SEC_WEBSOCKET_KEY, &key);
    let response = send(socket, request).await.map_err(Failure::NoHttp)?;
    let is_accepted =
        response.headers().get(SEC_WEBSOCKET_ACCEPT).is_some_and(|it| *it == derive_accept_key(key.as_bytes()));
    if response.status() != StatusCode::SWITCHING_PROTOCOLS || !is_accepted {
        return Err(refusal(response).await);
    }
    let clock_ahead = clock_ahead(response.headers(), Timestamp::now());
    Ok((take_socket(response).await.map_err(Failure::NoHttp)?, clock_ahead))
}

/// Sends a request without a body.
async fn send(socket: impl Transport, request: Builder) -> Result<Response<Incoming>, String> {
    let request = request.header(USER_AGENT, concat!("scope/", env!("CARGO_PKG_VERSION")));
    let request = request.body(Empty::<Bytes>::new()).map_err(|error| error.to_string())?;
    http1::send(socket, request).await.map_err(|error| error.to_string())
}

async fn take_socket(response: Response<Incoming>) -> Result<TokioIo<Upgraded>, String> {
    hyper::upgrade::on(response).await.map(TokioIo::new).map_err(|error| error.to_string())
}

/// Explains a response that opens no WebSocket.
async fn refusal(response: Response<Incoming>) -> Failure {
    let status = response.status();
    if response.headers().contains_key(REFUSAL_HEADER) {
        let body = http1::read(response.into_body(), RESPONSE_BYTES_MAX).await;
        let text = body.map(|body| printable(&body)).ok().filter(|text| !text.is_empty());
        return Failure::Refused { status, text: text.unwrap_or_else(|| format!("it responds with {status}")) };
    }
    match response.headers().get(LOCATION) {
        Some(location) if status.is_redirection() => Failure::Redirected(printable(location.as_bytes())),
        _ if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS => Failure::GatewayFailed(status),
        _ => Failure::NoUpgrade(status),
    }
}

fn clock_ahead(headers: &HeaderMap, now: Timestamp) -> Option<i64> {
    let remote = jiff::fmt::rfc2822::DateTimeParser::new().parse_timestamp(headers.get(DATE)?).ok()?;
    Some(now.as_second() - remote.as_second()).filter(|ahead| ahead.abs() >= CLOCK_OFFSET_SECONDS_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_difference_between_the_clocks_is_reported() {
        let now = "2026-03-02T12:00:00Z".parse().unwrap();
        let cases = [
            ("Mon, 02 Mar 2026 11:59:01 GMT", None),
            ("Mon, 02 Mar 2026 11:00:00 GMT", Some(3600)),
            ("Mon, 02 Mar 2026 12:02:00 GMT", Some(-120)),
            ("yesterday", None),
        ];
        for (date, want) in cases {
            assert_eq!(clock_ahead(&HeaderMap::from_iter([(DATE, date.parse().unwrap())]), now), want, "{date}");
        }
    }
}
