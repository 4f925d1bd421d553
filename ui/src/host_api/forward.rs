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
//! The other host never gets the caller's token. If it has to act, it gets a proof for this one request. A page that shows a container
//! regularly asks which actions are possible. For these requests, the other host gets only the role of the token.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use access::{AccessTokenId, Authority, Delegation, Role, SignedRequest, TokenClaims, TokenError, TokenForm, TokenKey};
use api::control::{MULTIPLEXED, Nonce};
use axum::body::{Body, HttpBody as _};
use axum::extract::rejection::RawPathParamsRejection;
use axum::extract::{MatchedPath, RawPathParams, Request, State};
use axum::http::header::{
    ACCEPT, AUTHORIZATION, CONNECTION, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HOST, HeaderName, HeaderValue,
    RETRY_AFTER, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL, SEC_WEBSOCKET_VERSION, UPGRADE,
    WWW_AUTHENTICATE,
};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::Next;
use axum::response::Response;
use data_encoding::HEXLOWER;
use futures_util::TryStreamExt as _;
use host_controls::ControlError;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use rpc::connection::PeerConnection;
use tokio::io::copy_bidirectional_with_sizes;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use topology::{ContainerId, HostId, HostLiveness};
use tracing::debug;

use crate::auth::token_end::{TokenEnd, until_token_ends};
use crate::auth::{
    self, AccessError, Auth, CLIENT_HEADER, Caller, Identity, OPERATOR_HEADER, ROLE_HEADER, client_header, credentials,
};
use crate::host_api::HostApi;
use crate::host_api::error::HostApiError;
use crate::host_api::terminal::IDLE_MAX;
use crate::http::PLAIN_TEXT;
use crate::http::error::{ApiError, RequestError, quoted};
use crate::http::fair_limit::Permit;
use crate::http::source::{RequestConnection, Source};
use crate::server::clock::token_time;

/// Size of the buffers for each direction of an upgraded connection.
const COPY_BYTES: usize = 32 * 1024;

/// Time limit for showing a renewal to a host, and the delay before the next attempt.
const RENEWAL_TIME_MAX: Duration = Duration::from_secs(10);

/// Headers of a request that the other host needs. Others can contain secrets, for example cookies or the password for a proxy.
const OF_REQUESTS: [HeaderName; 3] = [ACCEPT, CONTENT_TYPE, HOST];

/// Headers that open a WebSocket, in the request or the response.
const OF_WEBSOCKETS: [HeaderName; 6] =
    [CONNECTION, UPGRADE, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL, SEC_WEBSOCKET_VERSION];

/// Endings of the routes that a page or a peer uses before an action, or for details. Requests to them change nothing.
const READING: [&str; 9] = [
    "/access",
    "/actions",
    "/nonce",
    "/summed-addresses",
    "/checks",
    "/history/metrics",
    "/history/trends",
    "/history/changes",
    "/history/events",
];

/// Media types of data. Browsers execute none of them.
const DATA: [&str; 5] = ["application/json", "application/vnd.sqlite3", "text/event-stream", PLAIN_TEXT, MULTIPLEXED];

/// Content security policy for the routes of a host. The content of their responses comes from containers and from other hosts. If a browser
/// shows such a response as a page, `sandbox` gives it an origin of its own, so that it cannot act as the page of this peer.
const DATA_CSP: &str = "default-src 'none'; frame-ancestors 'none'; sandbox";

/// Responds to requests for this host, and passes on all others. The path of the request names the host.
pub(crate) async fn forward_to_host(
    State(api): State<Arc<HostApi>>,
    parameters: Result<RawPathParams, RawPathParamsRejection>,
    request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    let parameters = parameters.map_err(|rejection| RequestError::BadPath(rejection.body_text()))?;
    let parameter = |wanted: &str| parameters.iter().find_map(|(name, value)| (name == wanted).then_some(value));
    let host = parameter("host");
    let container = parameter("id");
    let is_for_demo = api.is_demo() && (container.is_some() || request.uri().path().ends_with("/nonce"));
    match host {
        Some(host) if host != api.server.about.id && !is_for_demo => {
            let host = HostId::new(host).map_err(|_| HostApiError::NoHost(quoted(host)))?;
            let (parts, body) = request.into_parts();
            let (caller, credential) = check(&api, &host, &parts).await?;
            if let (Credential::Proof(_) | Credential::Signed(..), Some(container)) = (&credential, container) {
                check_owner(&api, &host, container)?;
            }
            forward(&api, &host, &caller, credential, Request::from_parts(parts, body)).await
        }
        _ => Ok(next.run(request).await),
    }
}

/// Sends the request of a checked caller to a host. The response ends when the token of the caller does.
pub(super) async fn forward(
    api: &Arc<HostApi>,
    host: &HostId,
    caller: &Caller,
    credential: Credential<'_>,
    mut request: Request,
) -> Result<Response, ApiError> {
    let client_upgrade = hyper::upgrade::on(&mut request);
    let (mut parts, body) = request.into_parts();
    let client = caller.client;
    let is_upgrade = parts.headers.contains_key(UPGRADE);
    // An upgraded connection no longer counts in the limit for HTTP connections, so it counts as a WebSocket.
    let permit = is_upgrade.then(|| api.server.admit_socket(client));
    let permit = permit.transpose()?;
    let mut peer = PeerConnection::open(&api.rpc, host).await?;
    parts.headers =
        selected(&parts.headers, |name, _| OF_REQUESTS.contains(name) || (is_upgrade && OF_WEBSOCKETS.contains(name)));
    credentials::remove_token(&mut parts.headers);
    let is_delegated = matches!(credential, Credential::Signed(Signer::Delegate(_), _));
    match credential {
        Credential::Nothing => {}
        Credential::Role(role) => {
            parts.headers.insert(ROLE_HEADER, HeaderValue::from_static(role.name()));
            if let Some(key) = &api.auth.operator {
                let public = HeaderValue::try_from(HEXLOWER.encode(&key.public())).expect("digits are ASCII");
                parts.headers.insert(OPERATOR_HEADER, public);
            }
        }
        Credential::Proof(token) => {
            parts.headers.insert(AUTHORIZATION, authorization(&token)?);
        }
        Credential::Signed(signer, role) => {
            let Nonce { nonce, .. } = peer.nonce().await?;
            let path = parts.uri.path_and_query().map_or("/", |path| path.as_str());
            let request = SignedRequest::new(&nonce, parts.method.as_str(), path);
            let claims = TokenClaims::proof(token_id(caller), role, host.as_str(), request);
            let proof = match signer {
                Signer::Operator(key) => key.sign(&TokenClaims { person: caller.person.clone(), ..claims }),
                Signer::Delegate(key) => key.sign(&claims),
            };
            parts.headers.insert(AUTHORIZATION, authorization(&proof)?);
        }
    }
    parts.headers.insert(CLIENT_HEADER, client_header(client));
    // People may read logs slowly, for example with a pager.
    RequestConnection::of(&parts.extensions).write_limit.set(IDLE_MAX);
    parts.extensions.clear();
    let mut response = peer.send(Request::from_parts(parts, body)).await?;
    let mut token_end = TokenEnd::of(caller, &api.auth);
    if is_delegated && let Identity::Token(token) = &caller.identity {
        let renewals = pass_renewals(api.clone(), host.clone(), token.claims.clone());
        tokio::spawn(token_end.unused().run_until_cancelled_owned(renewals));
    }
    match permit {
        Some(permit) if response.status() == StatusCode::SWITCHING_PROTOCOLS => {
            let peer_upgrade = hyper::upgrade::on(&mut response);
            api.server.tasks.spawn(copy(api.server.stop.clone(), client_upgrade, peer_upgrade, permit, token_end));
            *response.headers_mut() = selected(response.headers(), |name, _| OF_WEBSOCKETS.contains(name));
        }
        _ => {
            *response.headers_mut() = headers_of_data(response.headers());
            if response.body().size_hint().exact().is_none() {
                let parts = |body: Body| body.into_data_stream().map_err(io::Error::other);
                response = response.map(|body| Body::from_stream(until_token_ends(parts(body), token_end)));
            }
        }
    }
    Ok(response)
}

/// Shows each renewal of a session to a host, which would otherwise close its terminals and logs. The host checks the new ID token itself.
async fn pass_renewals(api: Arc<HostApi>, host: HostId, mut claims: TokenClaims) {
    loop {
        let renewed = api.auth.renewals.next(&claims).await;
        let TokenForm::Session(key) = &renewed.form else {
            // Another host has passed this renewal on, so it has come without the key.
            claims.expires = renewed.claims.expires;
            continue;
        };
        if timeout(RENEWAL_TIME_MAX, show_session(&api, &host, key, &renewed.claims)).await == Ok(Ok(StatusCode::OK)) {
            claims.expires = renewed.claims.expires;
        } else {
            sleep(RENEWAL_TIME_MAX).await;
        }
    }
}

/// Sends a signed request that changes nothing.
async fn show_session(
    api: &HostApi,
    host: &HostId,
    key: &Delegation,
    claims: &TokenClaims,
) -> Result<StatusCode, ApiError> {
    let mut peer = PeerConnection::open(&api.rpc, host).await?;
    let path = format!("/api/hosts/{host}/access");
    let signed = SignedRequest::new(&peer.nonce().await?.nonce, "GET", &path);
    let proof = key.sign(&TokenClaims::proof(claims.id, claims.role, host.as_str(), signed));
    let request = Request::get(path).header(HOST, "localhost").header(AUTHORIZATION, authorization(&proof)?);
    Ok(peer.send(request.body(Body::empty()).expect("a peer ID is valid in a path")).await?.status())
}

/// Adds [`DATA_CSP`].
pub(super) fn isolated(mut response: Response) -> Response {
    response.headers_mut().insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(DATA_CSP));
    response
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

/// Stands for the caller's token in a forwarded request.
pub(super) enum Credential<'a> {
    /// Nothing, because the token is valid on this host only.
    Nothing,
    /// The role that this peer has verified. It allows nothing.
    Role(Role),
    /// A text that the client has signed for this request.
    Proof(String),
    /// This peer signs the request for the caller, with this role.
    Signed(Signer<'a>, Role),
}

/// A key that signs proofs.
pub(super) enum Signer<'a> {
    /// The key of `scope open`.
    Operator(&'a TokenKey),
    /// The key in the caller's session.
    Delegate(Delegation),
}

/// Checks that a client may send a request to `host` through this peer.
async fn check<'a>(api: &'a HostApi, host: &HostId, request: &Parts) -> Result<(Caller, Credential<'a>), ApiError> {
    if matches!(Source::of(&request.extensions), Source::Peer { .. }) {
        return Err(HostApiError::ForwardedTwice(quoted(host.as_str())).into());
    }
    auth::check_origin(&api.auth, request)?;
    // Terminals are as secret as tokens, and the other host cannot see whether the client's connection is encrypted.
    if request.headers.contains_key(UPGRADE) {
        auth::check_privacy(&api.auth, request)?;
    }
    let names = [host.to_string(), name_of(api, host)];
    if let Some(token) = credentials::token(&request.headers)? {
        match api.auth.verifier.verify_for(&names, &token, token_time()) {
            // The other host checks that the proof fits the request, and was not used before.
            Ok(proof) if proof.authority == Authority::Operator && proof.claims.request.is_some() => {
                auth::check_privacy(&api.auth, request)?;
                return Ok((Caller::new(&api.auth, request, Identity::Nobody), Credential::Proof(token)));
            }
            // Root needs no token here, but must learn why the key is wrong.
            Err(error) if *Source::of(&request.extensions) == Source::LocalSocket => {
                return Err(AccessError::BadToken(error).into());
            }
            _ => {}
        }
    }
    let caller = Caller::of(&api.auth, request).await?;
    caller.check_role(&api.auth, Role::View)?;
    caller.spend_token(&api.auth, request).await?;
    let route = request.extensions.get::<MatchedPath>().map_or("", MatchedPath::as_str);
    let credential = match credential(&api.auth, &caller, &names) {
        Credential::Signed(_, role) if READING.iter().any(|end| route.ends_with(end)) => Credential::Role(role),
        credential => credential,
    };
    Ok((caller, credential))
}

/// How this peer can vouch for the caller to the host with these names.
fn credential<'a>(auth: &'a Auth, caller: &Caller, names: &[String]) -> Credential<'a> {
    match (&caller.identity, &auth.operator) {
        (Identity::Root, Some(key)) => Credential::Signed(Signer::Operator(key), Role::Host),
        (Identity::Token(token), Some(key)) if token.authority == Authority::Host => {
            Credential::Signed(Signer::Operator(key), token.claims.role)
        }
        (Identity::Token(token), _) if token.authority != Authority::Host && token.claims.is_for(names) => {
            match &token.form {
                TokenForm::Session(key) => Credential::Signed(Signer::Delegate(key.clone()), token.claims.role),
                _ => Credential::Role(Role::View),
            }
        }
        _ => Credential::Nothing,
    }
}

/// The ID of the caller's token. Root gets a new one, which no earlier revocation affects.
fn token_id(caller: &Caller) -> AccessTokenId {
    if let Identity::Token(token) = &caller.identity { token.claims.id } else { Auth::new_id() }
}

/// The name that a host has given itself, or its peer ID.
fn name_of(api: &HostApi, host: &HostId) -> String {
    let mesh = api.server.peers.borrow();
    let named = mesh.peers.iter().find(|peer| peer.id == *host && !peer.host.is_empty());
    named.map_or_else(|| host.to_string(), |peer| peer.host.clone())
}

/// Checks that no other host says that it runs the container too. If two hosts say this, the map shows the container on only one of them.
/// A hostile host could claim the containers of other hosts in this way. It would then get the input of people who want to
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

/// The value of the header with a token.
fn authorization(token: &str) -> Result<HeaderValue, AccessError> {
    let value = HeaderValue::try_from(format!("Bearer {token}"));
    let mut value = value.map_err(|_| AccessError::BadToken(TokenError::Invalid))?;
    value.set_sensitive(true);
    Ok(value)
}

/// Copies the bytes of an upgraded connection until both ends have closed it, the token ends, or another client needs the permit.
async fn copy(stop: CancellationToken, client: OnUpgrade, peer: OnUpgrade, permit: Permit, token_end: TokenEnd) {
    let copied = async {
        let (client, peer) = tokio::try_join!(client, peer)?;
        let mut client = TokioIo::new(client);
        let mut peer = TokioIo::new(peer);
        let copied = copy_bidirectional_with_sizes(&mut client, &mut peer, COPY_BYTES, COPY_BYTES).await;
        Ok::<_, hyper::Error>(copied)
    };
    tokio::select! {
        copied = copied => debug!(?copied, "forwarded connection closed"),
        () = permit.lost() => debug!("closed a forwarded connection, because another client needs it"),
        reason = token_end.reached() => debug!(%reason, "closed a forwarded connection"),
        () = stop.cancelled() => {}
    }
}
