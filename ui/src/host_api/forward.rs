//! Passes requests for another host on to its peer, and the responses back. Bytes of upgraded connections, such as WebSockets, are copied
//! in both directions.
//!
//! ```text
//! browser ── HTTP ──▶ this peer ══ stream of the mesh, HTTP/1.1 ══▶ target peer, which checks the token
//! ```
//!
//! The target peer lets all members of the mesh see the map without a token. So this peer has to check that its client may see the map.
//! It also checks the origin of the web page, and whether the client's connection is encrypted, because the target peer cannot see them.
//!
//! For a browser, the response comes from this peer. If the other host is hostile, scripts in its response could control all hosts. So this
//! peer lets through only data: it removes most headers, and allows only media types that browsers do not execute.
//!
//! The other host gets the caller's token only if it has to act. A page that shows a container regularly asks which actions are possible.
//! For these requests, the other host gets only the role of the token.

use std::sync::Arc;

use access::{AccessTokenId, Role, SignedRequest, TokenClaims, TokenError, TokenKey, VerifiedToken};
use api::control::MULTIPLEXED;
use axum::extract::rejection::RawPathParamsRejection;
use axum::extract::{MatchedPath, RawPathParams, Request, State};
use axum::http::header::{
    ACCEPT, AUTHORIZATION, CONNECTION, CONTENT_TYPE, HOST, HeaderName, HeaderValue, RETRY_AFTER, SEC_WEBSOCKET_ACCEPT,
    SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL, SEC_WEBSOCKET_VERSION, UPGRADE, WWW_AUTHENTICATE,
};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::Next;
use axum::response::Response;
use data_encoding::HEXLOWER;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use jiff::Timestamp;
use rpc::connection::{PeerConnection, RpcError};
use rpc::streams::PeerUnreachable;
use tokio::io::copy_bidirectional_with_sizes;
use tokio_util::sync::CancellationToken;
use topology::{ContainerId, HostId, HostLiveness};
use tracing::debug;

use crate::auth::{
    self, AccessError, CLIENT_HEADER, Caller, Identity, OPERATOR_HEADER, ROLE_HEADER, client_header, credentials,
};
use crate::control::ControlError;
use crate::host_api::error::HostApiError;
use crate::host_api::terminal::IDLE_MAX;
use crate::host_api::{HostApi, weave_scope};
use crate::http::PLAIN_TEXT;
use crate::http::client::Client;
use crate::http::error::{ApiError, RequestError, quoted};
use crate::http::fair_limit::Permit;
use crate::http::source::{RequestConnection, Source};

/// Size of the buffers for each direction of an upgraded connection.
const COPY_BYTES: usize = 32 * 1024;

/// Headers of a request that the other host needs. Others can contain secrets, for example cookies or the password for a proxy.
const OF_REQUESTS: [HeaderName; 3] = [ACCEPT, CONTENT_TYPE, HOST];

/// Headers that open a WebSocket, in the request or the response.
const OF_WEBSOCKETS: [HeaderName; 6] =
    [CONNECTION, UPGRADE, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL, SEC_WEBSOCKET_VERSION];

/// Endings of the routes that a page or a peer uses before an action, or for details. Requests to them change nothing.
const READING: [&str; 7] =
    ["/access", "/actions", "/nonce", "/summed-addresses", "/history/metrics", "/history/answer", "/history/events"];

/// Media types of data. Browsers execute none of them.
const DATA: [&str; 3] = ["application/json", PLAIN_TEXT, MULTIPLEXED];

/// Responds to requests for this host, and passes on all others. The path of the request names the host, or a pipe on it (`weave_scope`).
pub(crate) async fn forward_to_host(
    State(api): State<Arc<HostApi>>,
    parameters: Result<RawPathParams, RawPathParamsRejection>,
    request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    let parameters = parameters.map_err(|rejection| RequestError::BadPath(rejection.body_text()))?;
    let host = parameters.iter().find_map(|(name, value)| match name {
        "host" => Some(value),
        "pipe" => weave_scope::host_of_pipe(value),
        _ => None,
    });
    let container = parameters.iter().find_map(|(name, value)| match name {
        "id" => Some(value),
        "node" => value.strip_suffix(";<container>"),
        _ => None,
    });
    match host {
        Some(host) if host != api.server.about.id => {
            let host = HostId::new(host).map_err(|_| HostApiError::NoHost(quoted(host)))?;
            forward(&api, &host, container, request).await
        }
        _ => Ok(next.run(request).await),
    }
}

async fn forward(
    api: &Arc<HostApi>,
    host: &HostId,
    container: Option<&str>,
    mut request: Request,
) -> Result<Response, ApiError> {
    let client_upgrade = hyper::upgrade::on(&mut request);
    let (mut parts, body) = request.into_parts();
    let source = Source::of(&parts.extensions);
    if matches!(source, Source::Peer { .. }) {
        return Err(HostApiError::ForwardedTwice(quoted(host.as_str())).into());
    }
    let client = source.client(&api.server.proxies, &parts.headers);
    let claims = check(api, host, client, &parts)?;
    if let (ForwardedToken::Token(_) | ForwardedToken::Signed { .. }, Some(container)) = (&claims, container) {
        check_owner(api, host, container)?;
    }
    let is_upgrade = parts.headers.contains_key(UPGRADE);
    // An upgraded connection no longer counts in the limit for HTTP connections, so it counts as a WebSocket.
    let permit = is_upgrade.then(|| api.server.admit_socket(client));
    let permit = permit.transpose()?;
    let mut peer = match PeerConnection::open(&api.rpc, host).await {
        // The full reason contains addresses of the mesh, which this client may not see.
        Err(_) if !may_view(api, &parts) => {
            return Err(RpcError::from(PeerUnreachable(format!("cannot reach {host}"))).into());
        }
        opened => opened?,
    };
    parts.headers =
        selected(&parts.headers, |name, _| OF_REQUESTS.contains(name) || (is_upgrade && OF_WEBSOCKETS.contains(name)));
    credentials::remove_token(&mut parts.headers);
    match claims {
        ForwardedToken::Nothing => {}
        ForwardedToken::Role(role) => {
            parts.headers.insert(ROLE_HEADER, HeaderValue::from_static(role.name()));
            if let Some(key) = &api.auth.operator {
                let public = HeaderValue::try_from(HEXLOWER.encode(&key.public())).expect("digits are ASCII");
                parts.headers.insert(OPERATOR_HEADER, public);
            }
        }
        ForwardedToken::Token(token) => {
            parts.headers.insert(AUTHORIZATION, authorization(&token)?);
        }
        ForwardedToken::Signed { key, id, role } => {
            let path = parts.uri.path_and_query().map_or("/", |path| path.as_str());
            let request = SignedRequest::new(&peer.nonce().await?, parts.method.as_str(), path);
            parts.headers.insert(AUTHORIZATION, authorization(&sign_for(key, host, id, role, request))?);
        }
    }
    parts.headers.insert(CLIENT_HEADER, client_header(client));
    // People may read logs slowly, for example with a pager.
    RequestConnection::of(&parts.extensions).write_limit.set(IDLE_MAX);
    parts.extensions.clear();
    let mut response = peer.send(Request::from_parts(parts, body)).await?;
    match permit {
        Some(permit) if response.status() == StatusCode::SWITCHING_PROTOCOLS => {
            let peer_upgrade = hyper::upgrade::on(&mut response);
            api.server.tasks.spawn(copy(api.server.stop.clone(), client_upgrade, peer_upgrade, permit));
            *response.headers_mut() = selected(response.headers(), |name, _| OF_WEBSOCKETS.contains(name));
        }
        _ => *response.headers_mut() = headers_of_data(response.headers()),
    }
    Ok(response)
}

/// The headers that a response of another host may have. Unknown media types become plain text. The router adds the headers that
/// protect the browser.
fn headers_of_data(response: &HeaderMap) -> HeaderMap {
    let mut headers = selected(response, |name, value| {
        name == RETRY_AFTER
            || (name == CONTENT_TYPE && DATA.iter().any(|data| value == data))
            // Another method would let the browser ask for a password.
            || (name == WWW_AUTHENTICATE && value == "Bearer")
    });
    headers.entry(CONTENT_TYPE).or_insert(HeaderValue::from_static(PLAIN_TEXT));
    headers
}

/// A copy of some headers.
fn selected(headers: &HeaderMap, is_selected: impl Fn(&HeaderName, &HeaderValue) -> bool) -> HeaderMap {
    let selected = headers.iter().filter(|(name, value)| is_selected(name, value));
    selected.map(|(name, value)| (name.clone(), value.clone())).collect()
}

/// The part of the caller's token that the other host learns.
enum ForwardedToken<'a> {
    /// Nothing, because the token is valid on this host only.
    Nothing,
    /// The role that this peer has verified.
    Role(Role),
    /// The token, because the other host has to check it.
    Token(String),
    /// This peer signs the request for the caller, who has this role here.
    Signed { key: &'a TokenKey, id: AccessTokenId, role: Role },
}

/// Checks that a client may send a request to `host` through this peer.
fn check<'a>(api: &'a HostApi, host: &HostId, client: Client, request: &Parts) -> Result<ForwardedToken<'a>, ApiError> {
    auth::check_origin(&api.auth, request)?;
    // Terminals are as secret as tokens, and the other host cannot see whether the client's connection is encrypted. The checks of tokens
    // below are not enough, because the pipe of a terminal needs only the role `view`.
    if request.headers.contains_key(UPGRADE) {
        auth::check_privacy(&api.auth, request)?;
    }
    let route = request.extensions.get::<MatchedPath>().map_or("", MatchedPath::as_str);
    let is_reading = READING.iter().any(|end| route.ends_with(end));
    if let Some(token) = credentials::token(&request.headers)? {
        let mesh = api.server.peers.borrow().clone();
        let name = mesh.peers.iter().find(|peer| peer.id == *host).map_or("", |peer| &peer.host);
        match api.auth.verify_for(&[host.as_str(), name], &token, client) {
            Ok(VerifiedToken { claims, by_operator: true }) => {
                if claims.role > Role::View {
                    auth::check_privacy(&api.auth, request)?;
                }
                // A token for a single request is always sent, because the other host has to check that it was not used before. Nobody
                // can use such a token a second time.
                let hides_token = is_reading && claims.request.is_none();
                return Ok(if hides_token { ForwardedToken::Role(claims.role) } else { ForwardedToken::Token(token) });
            }
            // Only the other host can verify its own tokens.
            Err(AccessError::BadToken(TokenError::OtherHost(issuer))) if issuer == host.as_str() => {
                auth::check_privacy(&api.auth, request)?;
                return Ok(ForwardedToken::Token(token));
            }
            // The token is not valid on the other host. If the client may see the map here, it may still read the list of actions there.
            // The list says that no action is allowed, and why.
            Err(AccessError::BadToken(TokenError::NotThisHost(_))) if is_reading => {
                Caller::of(&api.auth, request)?.check_role(&api.auth, Role::View)?;
                return Ok(ForwardedToken::Nothing);
            }
            Err(error) => return Err(error.into()),
            Ok(_) => {}
        }
    }
    let caller = Caller::of(&api.auth, request)?;
    caller.check_role(&api.auth, Role::View)?;
    let id = match &caller.identity {
        Identity::Root => AccessTokenId(0),
        Identity::Token(verified) => verified.claims.id,
        Identity::Nobody | Identity::ProxyUser(_) => return Ok(ForwardedToken::Nothing),
    };
    Ok(match (&api.auth.operator, caller.granted) {
        (Some(_), Some(role)) if is_reading => ForwardedToken::Role(role),
        (Some(key), Some(role)) => ForwardedToken::Signed { key, id, role },
        _ => ForwardedToken::Nothing,
    })
}

/// Checks that no other host says that it runs the container too. If two hosts say this, the map shows the container on only one of them.
/// A hostile host could claim the containers of other hosts in this way. It would then get the tokens and the input of people who want to
/// control them.
///
/// A host that knows no name for the container does not count. The container then runs inside of another container of that host, and that
/// host cannot control it.
fn check_owner(api: &HostApi, host: &HostId, container: &str) -> Result<(), ApiError> {
    // The other host refuses a malformed ID.
    let Ok(id) = ContainerId::new(container) else { return Ok(()) };
    let cluster = api.server.cluster.borrow().clone();
    let other = cluster.hosts().find(|(peer, entry)| {
        let has_named = entry.graph.containers.get(&id).is_some_and(|container| !container.name.is_empty());
        *peer != host && has_named && !matches!(entry.life, HostLiveness::Gone { .. })
    });
    let Some((peer, entry)) = other else { return Ok(()) };
    let name = quoted(entry.graph.name());
    let reason = format!(
        "{name} ({peer}) says that it runs this container too, so it is unknown which host is right; stop the peer of the wrong one"
    );
    Err(ControlError::NotPossible(reason).into())
}

/// Whether the client may see the map of this host. It may not if it has a token that only another host can verify.
fn may_view(api: &HostApi, request: &Parts) -> bool {
    let caller = Caller::of(&api.auth, request);
    api.auth.view_without_login || caller.is_ok_and(|caller| caller.check_role(&api.auth, Role::View).is_ok())
}

/// A token for a single request to a host. It needs no time of expiry, because the host accepts the number in it only once and for a
/// short time. So the clocks of the hosts need not agree.
fn sign_for(key: &TokenKey, host: &HostId, id: AccessTokenId, role: Role, request: SignedRequest) -> String {
    key.sign(&TokenClaims { id, role, expires: Timestamp::MAX, hosts: vec![host.to_string()], request: Some(request) })
}

/// The value of the header with a token.
fn authorization(token: &str) -> Result<HeaderValue, AccessError> {
    let value = HeaderValue::try_from(format!("Bearer {token}"));
    let mut value = value.map_err(|_| AccessError::BadToken(TokenError::Invalid))?;
    value.set_sensitive(true);
    Ok(value)
}

/// Copies the bytes of an upgraded connection until both ends have closed it, or another client needs the permit.
async fn copy(stop: CancellationToken, client: OnUpgrade, peer: OnUpgrade, permit: Permit) {
    let copied = async {
        let (client, peer) = tokio::try_join!(client, peer)?;
        let (mut client, mut peer) = (TokioIo::new(client), TokioIo::new(peer));
        let copied = copy_bidirectional_with_sizes(&mut client, &mut peer, COPY_BYTES, COPY_BYTES).await;
        Ok::<_, hyper::Error>(copied)
    };
    tokio::select! {
        copied = copied => debug!(?copied, "forwarded connection closed"),
        () = permit.lost() => debug!("closed a forwarded connection, because another client needs it"),
        () = stop.cancelled() => {}
    }
}
