//! The HTTP request of an uplink, which upgrades the connection to a WebSocket.

use bytes::Bytes;
use http_body_util::Empty;
use hyper::body::Incoming;
use hyper::header::{
    CONNECTION, DATE, HOST, HeaderMap, LOCATION, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_VERSION,
    UPGRADE, USER_AGENT,
};
use hyper::upgrade::Upgraded;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use jiff::Timestamp;
use outbound::{AGENT, Transport};
use tokio_tungstenite::tungstenite::handshake::client::generate_key;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;

use super::failure::Failure;
use crate::service::handshake::printable;
use crate::service::{REFUSAL_HEADER, ServiceToken};

/// Maximum size of the text of a refusal.
const RESPONSE_BYTES_MAX: usize = 32 * 1024;

/// Smaller differences between the clocks are not reported. The `Date` header has whole seconds, and can be seconds old.
const CLOCK_OFFSET_SECONDS_MIN: i64 = 60;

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
        .header(SEC_WEBSOCKET_KEY, &key)
        .header(USER_AGENT, AGENT)
        .body(Empty::<Bytes>::new())
        .map_err(no_http)?;
    let response = http1::send(socket, request).await.map_err(no_http)?;
    let is_accepted =
        response.headers().get(SEC_WEBSOCKET_ACCEPT).is_some_and(|accept| *accept == derive_accept_key(key.as_bytes()));
    if response.status() != StatusCode::SWITCHING_PROTOCOLS || !is_accepted {
        return Err(refusal(response).await);
    }
    let clock_ahead = clock_ahead(response.headers(), Timestamp::now());
    let socket = hyper::upgrade::on(response).await.map_err(no_http)?;
    Ok((TokioIo::new(socket), clock_ahead))
}

fn no_http(error: impl std::error::Error) -> Failure {
    Failure::NoHttp(error.to_string())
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
