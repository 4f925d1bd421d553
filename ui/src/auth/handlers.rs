//! Routes to log in, to create login links, and to revoke tokens.

use std::sync::Arc;
use std::time::Duration;

use access::{Authority, Delegation, Role, TOKEN_DURATION_MAX, TokenClaims, TokenError};
use api::ErrorCode;
use api::auth::{LoginLink, LoginStatus, NewLogin, NewToken, OneTimeCode, PERSON_CHARS_MAX, Revocation};
use axum::Json;
use axum::extract::State;
use axum::extract::rejection::JsonRejection;
use axum::http::StatusCode;
use axum::http::request::Parts;
use jiff::Timestamp;

use crate::SingleSignOn;
use crate::auth::audit::{AuditedAction, REVOKE_ACTION};
use crate::auth::revoked::{RevokedToken, RevokedTokens, read_statement};
use crate::auth::{self, AccessError, Auth, Caller, Identity, credentials};
use crate::http::error::{ApiError, RequestError, bad_parameter};
use crate::http::source::Source;
use crate::server::clock::{CLOCK_SKEW_MAX, token_time};

/// Validity of a token if its creator gives no time.
const TOKEN_VALID: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// A JSON document in the body of a request.
pub(super) type Body<T> = Result<Json<T>, JsonRejection>;

pub(super) fn read<T>(body: Body<T>) -> Result<T, RequestError> {
    body.map(|Json(document)| document).map_err(|rejection| RequestError::BadBody(rejection.body_text()))
}

/// The role and the token of the caller.
#[utoipa::path(get, path = "/api/login", responses((status = 200, body = LoginStatus)))]
pub(crate) async fn status(State(auth): State<Arc<Auth>>, request: Parts) -> Result<Json<LoginStatus>, ApiError> {
    let caller = Caller::of(&auth, &request).await?;
    caller.spend_token(&auth, &request).await?;
    let (claims, is_of_mesh) = match &caller.identity {
        Identity::Token(verified) => (Some(&verified.claims), verified.authority != Authority::Host),
        _ => (None, false),
    };
    let sign_in_origin = auth.single_sign_on.as_ref().or(request.extensions.get()).and_then(SingleSignOn::origin);
    let is_valid_elsewhere = is_of_mesh || auth.operator.is_some();
    Ok(Json(LoginStatus {
        role: if is_valid_elsewhere { caller.granted } else { caller.role(&auth) },
        id: claims.map(|claims| claims.id),
        expires: claims.map(|claims| claims.expires),
        expires_in: claims
            .filter(|_| sign_in_origin.is_some())
            .map(|claims| claims.expires.duration_since(token_time()).as_secs()),
        is_encrypted: caller.source.is_private(&auth.server.proxies, &request.headers),
        https_port: auth.server.https.as_ref().map(|https| https.port),
        hosted: false,
        has_operator: auth.verifier.has_operator(),
        person: caller.person.clone(),
        sign_in_origin,
    }))
}

/// `GET /api/login` on the hosted service.
pub(crate) async fn hosted_status(auth: State<Arc<Auth>>, request: Parts) -> Result<Json<LoginStatus>, ApiError> {
    status(auth, request).await.map(|Json(status)| Json(LoginStatus { hosted: true, ..status }))
}

/// Exchanges the code of a login link for a token. Only this host accepts the token.
#[utoipa::path(post, path = "/api/login", request_body = OneTimeCode, responses((status = 200, body = NewToken)))]
pub(crate) async fn exchange(
    State(auth): State<Arc<Auth>>,
    request: Parts,
    body: Body<OneTimeCode>,
) -> Result<Json<NewToken>, ApiError> {
    auth::check_origin(&auth, &request)?;
    let OneTimeCode { code } = read(body)?;
    let client = Source::of(&request.extensions).client(&auth.server.proxies, &request.headers);
    if auth.failed.must_wait(client) {
        return Err(AccessError::TooManyFailures.into());
    }
    if let Some(delegation) = Delegation::parse(&code) {
        auth::check_privacy(&auth, &request)?;
        let token = delegation.session(&auth.key);
        let caller = Caller::new(&auth, &request, Identity::Token(auth.verify(&token, &request).await?));
        AuditedAction::new(&auth, &caller, "log in", "this host")?.end(Ok(()));
        return Ok(Json(NewToken { token }));
    }
    let Some(claims) = auth.codes.redeem(&code) else {
        auth.failed.count(client);
        return Err(AccessError::UnknownCode.into());
    };
    // Others may have read the code on the way. It is invalid now, so they cannot use it.
    if claims.role > Role::View && auth::check_privacy(&auth, &request).is_err() {
        return Err(AccessError::CodeExposed.into());
    }
    Ok(Json(NewToken { token: auth.key.sign(&claims) }))
}

/// Creates a read-only copy of the caller's token for this host. It expires and is revoked together with the original.
#[utoipa::path(post, path = "/api/login/read-only", security(("token" = ["view"])), responses((status = 200, body = NewToken)))]
pub(crate) async fn share(State(auth): State<Arc<Auth>>, request: Parts) -> Result<Json<NewToken>, ApiError> {
    auth::check_origin(&auth, &request)?;
    let caller = Caller::of(&auth, &request).await?;
    let (Identity::Token(verified), Some(text)) = (&caller.identity, credentials::token(&request.headers)?) else {
        return Err(AccessError::NeedsToken { host: auth.server.hostname() }.into());
    };
    let claims = verified.read_only(&text).ok_or(AccessError::BadToken(TokenError::OtherRequest))?;
    // A copy of a copy is the same token. Its holder must not use up the rate limit of the original.
    if claims != verified.claims {
        AuditedAction::new(&auth, &caller, "share", "a read-only link")?.end(Ok(()));
    }
    Ok(Json(NewToken { token: auth.key.sign(&claims) }))
}

/// Creates a login link for this host. Only over the socket in the state directory.
#[utoipa::path(post, path = "/api/logins", request_body = NewLogin, responses((status = 200, body = LoginLink)))]
pub(crate) async fn create(
    State(auth): State<Arc<Auth>>,
    request: Parts,
    body: Body<NewLogin>,
) -> Result<Json<LoginLink>, ApiError> {
    let caller = Caller::of(&auth, &request).await?;
    if caller.identity != Identity::Root {
        return Err(AccessError::OnlyLocal.into());
    }
    let NewLogin { role, expires, person } = read(body)?;
    let expires = expires.unwrap_or_else(|| token_time().saturating_add(TOKEN_VALID).unwrap_or(Timestamp::MAX));
    if auth::is_too_late(expires) {
        return Err(bad_parameter("expires", &expires.to_string(), "a token can last at most 366 days"));
    }
    if let Some(person) = person.as_ref().filter(|person| person.chars().count() > PERSON_CHARS_MAX) {
        return Err(bad_parameter("person", person, "a name has at most 64 characters"));
    }
    let owner = person.as_ref().map_or_default(|person| format!(" for {person}"));
    let claims = TokenClaims { person, ..TokenClaims::new(Auth::new_id(), role, expires) };
    AuditedAction::new(&auth, &caller, "create login", &format!("{} with the level {role}{owner}", claims.id))?
        .end(Ok(()));
    auth.known.note(&claims, Authority::Host, None);
    Ok(Json(LoginLink {
        id: claims.id,
        role,
        expires,
        code: auth.codes.create(claims),
        https_port: auth.server.https.as_ref().map(|https| https.port),
        fingerprint: auth.server.https.as_ref().map(|https| https.fingerprint.clone()),
    }))
}

/// Revokes a token on this host. Needs the role `host`.
///
/// If the token of the request is a statement that the operator key has signed, the revocation is valid on all hosts, and the body
/// is ignored.
#[utoipa::path(post, path = "/api/logins/revoked", request_body = Revocation, security(("token" = ["host"])), responses((status = 204)))]
pub(crate) async fn revoke(
    State(auth): State<Arc<Auth>>,
    request: Parts,
    body: Body<Revocation>,
) -> Result<StatusCode, ApiError> {
    auth::check_origin(&auth, &request)?;
    let token = credentials::token(&request.headers)?;
    let statement = token.as_deref().and_then(|token| read_statement(token, &auth.verifier).ok());
    let (caller, revoked) = match statement {
        Some(revoked) => (Caller::new(&auth, &request, Identity::without_token(&request)), revoked),
        None => {
            let caller = Caller::of(&auth, &request).await?;
            if caller.identity != Identity::Root {
                caller.check_role(&auth, Role::Host)?;
                caller.spend_token(&auth, &request).await?;
            } else if let Some(token) = token {
                // Root needs no token for this host. So the token is a statement for all hosts, and root must learn why it is not valid.
                read_statement(&token, &auth.verifier).map_err(AccessError::BadToken)?;
            }
            (caller, revocation_here(&auth, &read(body)?))
        }
    };
    let target = revoked.description();
    let result = auth.revoked.add(revoked, token_time()).map_err(|error| error.to_string());
    // Anyone can send a statement again. This changes nothing, so it is not recorded.
    if result != Ok(false) {
        let action = AuditedAction::unlimited(&auth, &caller, REVOKE_ACTION, &target);
        action.end(result.as_ref().map(|_| ()).map_err(String::as_str));
    }
    result.map_err(|error| ApiError::new(ErrorCode::Failed, &error)).map(|_| StatusCode::NO_CONTENT)
}

/// The revocation of a token. It is valid on all hosts if this peer has the operator key.
fn revocation_here(auth: &Auth, claims: &Revocation) -> RevokedToken {
    let Revocation { id, expires, all } = *claims;
    let latest = token_time().checked_add(TOKEN_DURATION_MAX + CLOCK_SKEW_MAX).unwrap_or(Timestamp::MAX);
    let claims = if all {
        RevokedTokens::statement_for_all(Auth::new_id())
    } else {
        RevokedTokens::statement(id, expires.unwrap_or(latest))
    };
    let statement = auth.operator.as_ref().map(|key| key.sign(&claims));
    RevokedToken { id: claims.id, expires: claims.expires, statement, all }
}
