//! Routes to log in, to create login links, and to revoke logins.

use std::sync::Arc;
use std::time::Duration;

use access::{Level, LoginId};
use axum::Json;
use axum::extract::State;
use axum::extract::rejection::JsonRejection;
use axum::http::StatusCode;
use axum::http::request::Parts;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::auth::audit::AuditedAction;
use crate::auth::revoked::{RevokedLogin, RevokedLogins, read_statement};
use crate::auth::{self, AccessError, Auth, Caller, Identity, credentials};
use crate::http::error::{ApiError, RequestError};
use crate::http::source::Source;
use crate::server::clock::login_time;

/// Validity of a login if its creator gives no time.
const LOGIN_VALID: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// A JSON document in the body of a request.
type Body<T> = Result<Json<T>, JsonRejection>;

fn read<T>(body: Body<T>) -> Result<T, RequestError> {
    body.map(|Json(document)| document).map_err(|rejection| RequestError::BadBody(rejection.body_text()))
}

/// The identity of the caller.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LoginStatus {
    /// `None` if the caller may not even see the map. The limit of this host does not reduce the level of a login that is also valid on
    /// other hosts.
    level: Option<Level>,
    id: Option<LoginId>,
    expires: Option<Timestamp>,
    /// Whether logins above the level `view` are accepted on this connection.
    is_encrypted: bool,
    https_port: Option<u16>,
    /// Whether this is the page of a hosted service, which has no controls.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    hosted: bool,
}

/// `GET /api/login`.
pub(crate) async fn status(State(auth): State<Arc<Auth>>, request: Parts) -> Result<Json<LoginStatus>, ApiError> {
    let caller = Caller::of(&auth, &request)?;
    caller.spend_token(&auth, &request)?;
    let (login, by_operator) = match &caller.identity {
        Identity::Login(verified) => (Some(&verified.login), verified.by_operator),
        _ => (None, false),
    };
    let is_valid_elsewhere = by_operator || auth.operator.is_some();
    Ok(Json(LoginStatus {
        level: if is_valid_elsewhere { caller.granted } else { caller.level(&auth) },
        id: login.map(|login| login.id),
        expires: login.map(|login| login.expires),
        is_encrypted: caller.source.is_private(&auth.server.proxies, &request.headers),
        https_port: auth.server.https.as_ref().map(|https| https.port),
        hosted: false,
    }))
}

/// `GET /api/login` on the hosted service.
pub(crate) async fn hosted_status(auth: State<Arc<Auth>>, request: Parts) -> Result<Json<LoginStatus>, ApiError> {
    status(auth, request).await.map(|Json(status)| Json(LoginStatus { hosted: true, ..status }))
}

#[derive(Deserialize)]
pub(crate) struct OneTimeCode {
    code: String,
}

#[derive(Serialize)]
pub(crate) struct NewToken {
    token: String,
}

/// `POST /api/login`: exchanges a one-time code for a token.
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
    let Some(login) = auth.codes.redeem(&code) else {
        auth.failed.count(client);
        return Err(AccessError::UnknownCode.into());
    };
    // Others may have read the code on the way. It is invalid now, so they cannot use it.
    if login.level > Level::View && auth::check_privacy(&auth, &request).is_err() {
        return Err(AccessError::CodeExposed.into());
    }
    Ok(Json(NewToken { token: auth.key.sign(&login) }))
}

#[derive(Deserialize)]
pub(crate) struct WantedLogin {
    level: Level,
    expires: Option<Timestamp>,
}

/// A login link for this host, without the address of the page.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LoginLink {
    /// Can be exchanged once for a token.
    code: String,
    id: LoginId,
    level: Level,
    expires: Timestamp,
    https_port: Option<u16>,
    /// SHA-256 of the certificate, as browsers show it.
    fingerprint: Option<String>,
}

/// `POST /api/logins`: creates a login for this host.
pub(crate) async fn create(
    State(auth): State<Arc<Auth>>,
    request: Parts,
    body: Body<WantedLogin>,
) -> Result<Json<LoginLink>, ApiError> {
    let caller = Caller::of(&auth, &request)?;
    if caller.identity != Identity::Root {
        return Err(AccessError::OnlyLocal.into());
    }
    let WantedLogin { level, expires } = read(body)?;
    let expires = expires.unwrap_or_else(|| login_time().saturating_add(LOGIN_VALID).unwrap_or(Timestamp::MAX));
    let login = Auth::create(level, expires);
    AuditedAction::new(auth.audit.as_ref(), &caller, "create login", &format!("{} with the level {level}", login.id))
        .end(Ok(()));
    Ok(Json(LoginLink {
        id: login.id,
        level,
        expires,
        code: auth.codes.create(login),
        https_port: auth.server.https.as_ref().map(|https| https.port),
        fingerprint: auth.server.https.as_ref().map(|https| https.fingerprint.clone()),
    }))
}

/// A login to revoke.
#[derive(Deserialize)]
pub(crate) struct LoginToRevoke {
    id: LoginId,
    /// End of the login, if the caller knows it.
    expires: Option<Timestamp>,
}

/// `POST /api/logins/revoked`: revokes a login. If the token of the request is a statement that the operator key has signed, the
/// revocation is valid on all hosts, and the body is ignored.
pub(crate) async fn revoke(
    State(auth): State<Arc<Auth>>,
    request: Parts,
    body: Body<LoginToRevoke>,
) -> Result<StatusCode, ApiError> {
    auth::check_origin(&auth, &request)?;
    let token = credentials::token(&request.headers)?;
    let statement = token.as_deref().and_then(|token| read_statement(token, &auth.verifier).ok());
    let (caller, revoked) = match statement {
        Some(revoked) => (Caller::new(&auth, &request, Identity::Nobody), revoked),
        None => {
            let caller = Caller::of(&auth, &request)?;
            if caller.identity != Identity::Root {
                caller.check_level(&auth, Level::Host)?;
                caller.spend_token(&auth, &request)?;
            } else if let Some(token) = token {
                // Root needs no token for this host. So the token is a statement for all hosts, and root must learn why it is not valid.
                auth.verify(&token, caller.client)?;
            }
            (caller, revocation_here(&auth, &read(body)?))
        }
    };
    let target = match revoked.statement {
        Some(_) => format!("{} on all hosts, signed by the operator", revoked.id),
        None => revoked.id.to_string(),
    };
    let result = auth.revoked.add(revoked, login_time()).map_err(|error| error.to_string());
    // Anyone can send a statement again. This changes nothing, so it is not recorded.
    if result != Ok(false) {
        // The name of the action is part of the format of the audit log.
        let action = AuditedAction::new(auth.audit.as_ref(), &caller, "withdraw login", &target);
        action.end(result.as_ref().map(|_| ()).map_err(String::as_str));
    }
    result.map_err(|error| ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, &error)).map(|_| StatusCode::NO_CONTENT)
}

/// The revocation of a login. It is valid on all hosts if this peer has the operator key.
fn revocation_here(auth: &Auth, login: &LoginToRevoke) -> RevokedLogin {
    let LoginToRevoke { id, expires } = *login;
    let expires = expires.unwrap_or(Timestamp::MAX);
    let statement = auth.operator.as_ref().map(|key| key.sign(&RevokedLogins::statement(id, expires)));
    RevokedLogin { id, expires, statement }
}
