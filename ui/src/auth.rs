//! Tokens, and the actions that they allow on this host.
//!
//! ```text
//! request ─▶ Caller::of ─ source and token ─────▶ Caller ─▶ require(role) ─▶ handler
//!                                                            └ limit of the host, origin, one-time use
//! ```
//!
//! | source | without a token | with a token |
//! | --- | --- | --- |
//! | local socket | everything | everything |
//! | web page | see the map, if this host allows it without a token | role of the token |
//! | another peer | see the map, because members of the mesh have it anyway | role of the token |
//!
//! The limit of the host applies to all sources. A wrong or expired token is always refused, also where no token is necessary.

mod access_error;
pub(crate) mod audit;
pub(crate) mod credentials;
pub(crate) mod devices;
pub(crate) mod failed_logins;
mod handlers;
pub(crate) mod identity_provider;
pub(crate) mod known_tokens;
pub(crate) mod nonces;
pub(crate) mod one_time_codes;
pub(crate) mod privileged_calls;
pub(crate) mod refusals;
mod renewals;
pub(crate) mod revoked;
pub(crate) mod routes;
pub(crate) mod single_sign_on;
pub(crate) mod stored_list;
pub(crate) mod token_end;

use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::Arc;

use access::{
    AccessTokenId, Authority, ID_TOKEN_START, Role, TOKEN_DURATION_MAX, TokenError, TokenForm, TokenKey, TokenVerifier,
    VerifiedToken,
};
use api::auth::{PERSON_CHARS_MAX, PERSON_HEADER};
use axum::extract::{FromRequestParts, Request, State};
use axum::http::Method;
use axum::http::header::{HeaderName, HeaderValue, UPGRADE};
use axum::http::request::Parts;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use data_encoding::HEXLOWER;
use host_controls::HostAccess;
use jiff::Timestamp;
use topology::HostId;
use utoipa::openapi::SecurityRequirement;
use utoipa_axum::router::OpenApiRouter;

pub(crate) use access_error::AccessError;

use crate::auth::audit::AuditLog;
use crate::http::client::Client;
use crate::http::error::ApiError;
use crate::http::other_process::OtherProcess;
use crate::http::source::Source;
use crate::server::clock::{CLOCK_SKEW_MAX, token_time};
use crate::server::random::random_bytes;
use crate::server::{Server, host_check};
use crate::settings::SharedSettings;
use failed_logins::FailedLogins;
use known_tokens::KnownTokens;
use nonces::Nonces;
use one_time_codes::OneTimeCodes;
use privileged_calls::ShownToken;
use renewals::Renewals;
use revoked::RevokedTokens;

/// Names the address of the client in a forwarded request. The target host uses it only for its audit log, because a peer can write any
/// address.
pub(crate) const CLIENT_HEADER: HeaderName = HeaderName::from_static("x-scope-client");

/// Names the role of the caller's token in a forwarded request that does not contain it. A peer can write any role, so the target host
/// uses it only to say which buttons a page enables.
pub(crate) const ROLE_HEADER: HeaderName = HeaderName::from_static("x-scope-role");

/// Names the public operator key, in hexadecimal, with which the forwarding peer would sign an action. Like [`ROLE_HEADER`], it only
/// decides which buttons a page enables.
pub(crate) const OPERATOR_HEADER: HeaderName = HeaderName::from_static("x-scope-operator");

/// Everything that is needed to check tokens.
pub(crate) struct Auth {
    pub(crate) server: Arc<Server>,
    /// In the sandboxed process: the process that has the keys. The verifier of a sandboxed process knows only the operator key.
    pub(crate) privileged: Option<OtherProcess>,
    pub(crate) verifier: Arc<TokenVerifier>,
    pub(crate) key: TokenKey,
    pub(crate) limit: Role,
    pub(crate) view_without_login: bool,
    pub(crate) single_sign_on: Option<single_sign_on::SingleSignOn>,
    pub(crate) revoked: RevokedTokens,
    pub(crate) known: KnownTokens,
    pub(crate) renewals: Renewals,
    pub(crate) settings: SharedSettings,
    pub(crate) codes: OneTimeCodes,
    pub(crate) nonces: Nonces,
    pub(crate) failed: FailedLogins,
    /// Signs the requests to other hosts, see [`Controls::operator`](crate::Controls::operator).
    pub(crate) operator: Option<TokenKey>,
    pub(crate) audit: Option<AuditLog>,
}

impl Auth {
    /// The ID for a new token.
    pub(crate) fn new_id() -> AccessTokenId {
        AccessTokenId::new(token_time(), random_bytes())
    }

    /// [`Self::verify`] in the process that has the keys.
    async fn verify_here(&self, shown: ShownToken) -> Result<VerifiedToken, AccessError> {
        let token = shown.token.as_str();
        let client = Client::at(shown.client);
        if let Some(sign_on) = self.single_sign_on.as_ref().filter(|_| token.starts_with(ID_TOKEN_START)) {
            sign_on.provider.prepare_for(token.split('~').next().unwrap_or_default()).await;
        }
        let now = token_time();
        let mut verified = self.verifier.verify(token, now).map_err(|error| {
            // Only this error can come from an attempt to guess a token.
            if error == TokenError::Invalid {
                self.failed.count(client);
                if self.failed.must_wait(client) {
                    return AccessError::TooManyFailures;
                }
            }
            AccessError::BadToken(error)
        })?;
        if self.revoked.contains(&verified.claims) {
            return Err(AccessError::Revoked);
        }
        if matches!(&verified.claims.hosts[..], [name] if shown.has_namesake && *name != self.server.about.id) {
            verified.reduce_if_bearer();
        }
        // A proof of the operator key has no expiry, and belongs to no token.
        if verified.claims.request.is_none() || verified.form == TokenForm::DelegatedProof {
            if is_too_late(verified.claims.expires) {
                return Err(AccessError::TooLong);
            }
            self.known.note(&verified.claims, verified.authority, Some(now));
            self.renewals.note(&verified, now);
        }
        Ok(verified)
    }
}

/// Whether a token with this end would last too long.
fn is_too_late(expires: Timestamp) -> bool {
    token_time().checked_add(TOKEN_DURATION_MAX + CLOCK_SKEW_MAX).is_ok_and(|latest| expires > latest)
}

/// The identity of the caller, and how the caller has proved it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant, reason = "each request has only one")]
pub(crate) enum Identity {
    /// The caller has proved no identity.
    Nobody,
    /// The caller has opened the local socket.
    Root,
    /// The caller has sent a valid token.
    Token(VerifiedToken),
}

impl Identity {
    fn without_token(request: &Parts) -> Self {
        if *Source::of(&request.extensions) == Source::LocalSocket { Self::Root } else { Self::Nobody }
    }
}

/// The sender of a request.
#[derive(Clone, Debug)]
pub(crate) struct Caller {
    pub(crate) source: Source,
    pub(crate) client: Client,
    pub(crate) identity: Identity,
    /// The name in the token, or the user who has called `sudo`.
    pub(crate) person: Option<String>,
    /// The role of the caller, before the limit of this host. `None` if the caller may do nothing.
    pub(crate) granted: Option<Role>,
    /// The address of the client, if it is untrusted.
    untrusted_address: Option<IpAddr>,
    /// Address of the client according to the peer that has forwarded the request.
    forwarded_for: Option<IpAddr>,
    /// Role of the token according to the peer that has forwarded the request, see [`ROLE_HEADER`].
    forwarded_role: Option<Role>,
    /// See [`OPERATOR_HEADER`].
    forwarded_operator: Option<Vec<u8>>,
}

impl Caller {
    /// Finds out who sent a request.
    ///
    /// # Errors
    /// If the request contains a token that is not valid here, or not for this request.
    pub(crate) async fn of(auth: &Auth, request: &Parts) -> Result<Self, ApiError> {
        let headers = &request.headers;
        let source = Source::of(&request.extensions);
        let identity = match (source, credentials::token(headers)?) {
            (Source::LocalSocket, _) | (_, None) => Identity::without_token(request),
            (_, Some(token)) => {
                let verified = auth.verify(&token, request).await?;
                if verified.claims.role > Role::View {
                    check_privacy(auth, request)?;
                }
                one_time_number(&verified, request)?;
                Identity::Token(verified)
            }
        };
        Ok(Self::new(auth, request, identity))
    }

    /// A caller with this identity.
    pub(crate) fn new(auth: &Auth, request: &Parts, identity: Identity) -> Self {
        let source = Source::of(&request.extensions).clone();
        let client = source.client(&auth.server.proxies, &request.headers);
        let untrusted_address = auth.server.untrusted_address(request);
        let granted = match &identity {
            Identity::Root => Some(Role::Host),
            Identity::Token(verified) => Some(verified.claims.role),
            Identity::Nobody => anonymous_role(auth, &source).filter(|_| untrusted_address.is_none()),
        };
        let person = match &identity {
            Identity::Root => request.headers.get(PERSON_HEADER).and_then(|name| name.to_str().ok()),
            Identity::Token(verified) => verified.claims.person.as_deref(),
            Identity::Nobody => None,
        };
        let person = person.map(|name| name.chars().take(PERSON_CHARS_MAX).collect());
        let is_forwarded = matches!(source, Source::Peer { .. });
        let by_peer = |name| request.headers.get(name).filter(|_| is_forwarded)?.to_str().ok();
        let forwarded_for = by_peer(CLIENT_HEADER).and_then(|address| address.parse().ok());
        let forwarded_role = by_peer(ROLE_HEADER).and_then(|role| role.parse().ok());
        let forwarded_operator = by_peer(OPERATOR_HEADER).and_then(|key| HEXLOWER.decode(key.as_bytes()).ok());
        Self {
            source,
            client,
            identity,
            person,
            granted,
            untrusted_address,
            forwarded_for,
            forwarded_role,
            forwarded_operator,
        }
    }

    /// The role of the caller on this host.
    pub(crate) fn role(&self, auth: &Auth) -> Option<Role> {
        self.granted.map(|role| role.min(auth.limit))
    }

    /// Checks that the caller has the role `needed` on this host.
    pub(crate) fn check_role(&self, auth: &Auth, needed: Role) -> Result<(), AccessError> {
        if let (None, Some(untrusted_address)) = (self.granted, self.untrusted_address) {
            return Err(AccessError::Untrusted(untrusted_address));
        }
        check_limit(auth, needed)?;
        self.check_granted(auth, needed)
    }

    /// Like [`Caller::check_role`], whatever the limit of this host is.
    pub(crate) fn check_granted(&self, auth: &Auth, needed: Role) -> Result<(), AccessError> {
        match &self.identity {
            _ if self.granted >= Some(needed) => Ok(()),
            Identity::Token(verified) if verified.form == TokenForm::Reduced => Err(AccessError::Reduced { needed }),
            Identity::Nobody => Err(lack_of_role(auth, self.forwarded_role.filter(|role| *role < needed), needed)),
            _ => Err(lack_of_role(auth, self.granted, needed)),
        }
    }

    /// The role that a page shows for the caller on this host. It is not verified, see [`ROLE_HEADER`].
    pub(crate) fn shown_role(&self, auth: &Auth) -> Option<Role> {
        let forwarded = self.forwarded_role.filter(|_| self.refusal_of_operator(auth).is_none());
        forwarded.or(self.granted).map(|role| role.min(auth.limit))
    }

    /// Why this host will refuse the actions that the forwarding peer signs.
    fn refusal_of_operator(&self, auth: &Auth) -> Option<TokenError> {
        auth.verifier.refusal_of_operator(self.forwarded_operator.as_deref())
    }

    /// Like [`Caller::check_role`], for a page that shows what is possible. Do not use it to decide whether the caller may act,
    /// because the role is not verified.
    pub(crate) fn check_shown_role(&self, auth: &Auth, needed: Role) -> Result<(), AccessError> {
        match self.forwarded_role {
            Some(role) => match self.refusal_of_operator(auth) {
                Some(refusal) => Err(AccessError::BadToken(refusal)),
                None if role >= needed => check_limit(auth, needed),
                None => check_limit(auth, needed).and(Err(lack_of_role(auth, Some(role), needed))),
            },
            None => self.check_role(auth, needed),
        }
    }

    /// Whether the caller may control the whole host.
    pub(crate) fn host_access(&self, auth: &Auth) -> HostAccess {
        self.check_role(auth, Role::Host).map_err(|error| error.to_string())
    }

    /// If the token is valid for a single request, checks that this is the request, and makes the token invalid.
    pub(crate) async fn spend_token(&self, auth: &Auth, request: &Parts) -> Result<(), ApiError> {
        let Identity::Token(verified) = &self.identity else { return Ok(()) };
        match one_time_number(verified, request)? {
            Some(nonce) => auth.spend(nonce).await,
            None => Ok(()),
        }
    }

    /// The caller for the audit file.
    pub(crate) fn name(&self) -> String {
        match &self.identity {
            Identity::Nobody => "nobody".to_owned(),
            Identity::Root => "root".to_owned(),
            Identity::Token(VerifiedToken { claims, authority, .. }) => match authority {
                Authority::Host if claims.is_copy => format!("read-only link of login {}", claims.id),
                Authority::Host => format!("login {}", claims.id),
                Authority::Operator => format!("login {} of the operator", claims.id),
                Authority::Provider => format!("login {} of the identity provider", claims.id),
            },
        }
    }

    /// The owner of the caller's limits. A person who signs in can choose the ID of the session, but not the name.
    pub(crate) fn account(&self) -> String {
        match &self.identity {
            Identity::Nobody => self.client.address().to_string(),
            Identity::Token(VerifiedToken { authority: Authority::Provider, .. }) => {
                format!("person {}", self.person.as_deref().unwrap_or_default())
            }
            Identity::Root | Identity::Token(_) => self.name(),
        }
    }

    /// Address of the client for the audit file.
    pub(crate) fn address(&self) -> IpAddr {
        self.forwarded_for.unwrap_or_else(|| self.client.address())
    }

    /// The peer that has forwarded the request.
    pub(crate) fn forwarded_by(&self) -> Option<&HostId> {
        match &self.source {
            Source::Peer { id, .. } => Some(id),
            _ => None,
        }
    }
}

/// Checks that this host allows the role `needed`.
fn check_limit(auth: &Auth, needed: Role) -> Result<(), AccessError> {
    if needed > auth.limit {
        return Err(AccessError::SwitchedOff { host: auth.server.hostname(), limit: auth.limit, needed });
    }
    Ok(())
}

/// The error for a caller without the role `needed`. `role` is that of the caller's token.
fn lack_of_role(auth: &Auth, role: Option<Role>, needed: Role) -> AccessError {
    let host = auth.server.hostname();
    let has_operator = auth.verifier.has_operator();
    match (role, auth.verifier.refusal_of_operator(None)) {
        (Some(role), _) => AccessError::RoleTooLow { host, needed, role, has_operator },
        (None, Some(refusal)) => AccessError::BadToken(refusal),
        (None, None) if needed == Role::View => AccessError::NeedsToken { host },
        (None, None) => AccessError::NeedsRole { host, needed, has_operator },
    }
}

/// If the token is valid for a single request, checks that this is the request. Returns the nonce of the token.
fn one_time_number<'a>(verified: &'a VerifiedToken, request: &Parts) -> Result<Option<&'a str>, AccessError> {
    let path = request.uri.path_and_query().map_or("/", |path| path.as_str());
    verified.nonce_for(request.method.as_str(), path).map_err(AccessError::BadToken)
}

fn anonymous_role(auth: &Auth, source: &Source) -> Option<Role> {
    let may_view = matches!(source, Source::Peer { .. }) || auth.view_without_login;
    may_view.then_some(Role::View)
}

/// Checks that nobody can read the request on its way.
pub(crate) fn check_privacy(auth: &Auth, request: &Parts) -> Result<(), AccessError> {
    if Source::of(&request.extensions).is_private(&auth.server.proxies, &request.headers) {
        return Ok(());
    }
    let requested = host_check::requested_authority(&request.uri, &request.headers).ok();
    let https = auth.server.https.as_ref().zip(requested).map(|(https, requested)| {
        // The server accepts HTTP and HTTPS on the same port. So the port in the request also works with HTTPS, even if a router
        // forwards it to another port of this host.
        format!("https://{}:{}/", requested.host(), requested.port_u16().unwrap_or(https.port))
    });
    Err(AccessError::NotEncrypted { https })
}

/// Checks that a request that changes something, or opens a WebSocket, does not come from a page of another site.
pub(crate) fn check_origin(auth: &Auth, request: &Parts) -> Result<(), ApiError> {
    let source = Source::of(&request.extensions);
    let only_reads = [Method::GET, Method::HEAD].contains(&request.method) && !request.headers.contains_key(UPGRADE);
    if only_reads || !matches!(source, Source::Network { .. }) {
        return Ok(());
    }
    host_check::check_origin(&request.uri, &request.headers, source.is_https(&auth.server.proxies, &request.headers))
}

/// Checks that a request to a guarded route does not come from another peer without a token. Such a peer must not read the recording of
/// this peer, or make it ask all hosts.
pub(crate) fn check_not_peer(request: &Parts) -> Result<(), AccessError> {
    let has_token = matches!(request.extensions.get(), Some(Caller { identity: Identity::Token(_), .. }));
    let is_peer = matches!(Source::of(&request.extensions), Source::Peer { .. });
    if is_peer && !has_token { Err(AccessError::NotForPeers) } else { Ok(()) }
}

/// Applies [`check_not_peer`] to a route.
pub(crate) async fn refuse_peers(request: Request, next: Next) -> Result<Response, ApiError> {
    let (parts, body) = request.into_parts();
    check_not_peer(&parts)?;
    Ok(next.run(Request::from_parts(parts, body)).await)
}

/// Lets only callers with this role use the routes. Their handlers can extract the [`Caller`].
pub(crate) fn guarded(mut routes: OpenApiRouter, auth: &Arc<Auth>, role: Role) -> OpenApiRouter {
    let items = routes.get_openapi_mut().paths.paths.values_mut();
    for operation in items.flat_map(|item| [&mut item.get, &mut item.post, &mut item.delete]).flatten() {
        operation.security = Some(vec![SecurityRequirement::new("token", [role.name()])]);
    }
    routes.route_layer(from_fn_with_state((auth.clone(), role), require))
}

async fn require(
    State((auth, role)): State<(Arc<Auth>, Role)>,
    request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    let (mut parts, body) = request.into_parts();
    check_origin(&auth, &parts)?;
    let caller = Caller::of(&auth, &parts).await?;
    caller.check_role(&auth, role)?;
    caller.spend_token(&auth, &parts).await?;
    parts.extensions.insert(caller);
    Ok(next.run(Request::from_parts(parts, body)).await)
}

impl<S: Sync> FromRequestParts<S> for Caller {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(parts.extensions.get::<Self>().expect("only the handlers of guarded routes extract a caller").clone())
    }
}

/// The value of [`CLIENT_HEADER`] for a client.
pub(crate) fn client_header(client: Client) -> HeaderValue {
    HeaderValue::try_from(client.address().to_string()).expect("an address is ASCII")
}

#[cfg(test)]
mod tests {
    use access::TokenClaims;

    use super::*;

    fn caller(authority: Authority, id: u64, person: Option<&str>, is_copy: bool) -> Caller {
        let claims = TokenClaims { is_copy, ..TokenClaims::new(AccessTokenId(id), Role::View, Timestamp::MAX) };
        let address = IpAddr::from([192, 0, 2, 1]);
        Caller {
            source: Source::Network { address, is_encrypted: true },
            client: Client::at(address),
            identity: Identity::Token(VerifiedToken { claims, authority, form: TokenForm::Direct }),
            person: person.map(str::to_owned),
            granted: Some(Role::View),
            untrusted_address: None,
            forwarded_for: None,
            forwarded_role: None,
            forwarded_operator: None,
        }
    }

    #[test]
    fn a_read_only_link_has_its_own_name_and_limits() {
        let [owner, link] = [false, true].map(|is_copy| caller(Authority::Host, 1, None, is_copy));
        assert_ne!(owner.name(), link.name());
        assert_ne!(owner.account(), link.account());
    }

    #[test]
    fn the_limits_of_a_sign_in_follow_the_person_and_not_the_session() {
        let account = |id, person| caller(Authority::Provider, id, Some(person), false).account();
        assert_ne!(account(1, "ada"), account(1, "eve"));
        assert_eq!(account(1, "eve"), account(2, "eve"));
    }
}
