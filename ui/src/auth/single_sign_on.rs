//! The routes of single sign-on. A host turns the ID token into a session. The hosted service turns it into a token of the tenant.

use std::sync::Arc;
use std::time::Duration;

use access::{
    AccessTokenId, Authority, DelegatedKey, Delegation, IdToken, Member, Role, TokenClaims, TokenError, TokenForm,
    TokenKey, VerifiedToken,
};
use api::ErrorCode;
use api::auth::{NewToken, SignInCode, SignInStart};
use axum::Json;
use axum::extract::State;
use axum::http::header::ORIGIN;
use axum::http::request::Parts;
use openidconnect::RedirectUrl;
use tracing::info;

use super::audit::AuditedAction;
use super::handlers::{Body, read};
use super::identity_provider::{IdentityProvider, SignInError};
use super::{AccessError, Auth, Caller, Identity};
use crate::http::error::ApiError;
use crate::http::source::Source;
use crate::server::clock::token_time;
use crate::server::random::random_bytes;

/// Longest time for which a member of a tenant stays signed in, even if the ID token lasts longer.
pub const MEMBER_SESSION_MAX: Duration = Duration::from_hours(24);

/// Part of the state of each renewal. `ui/web/src/core/net/sign-in.ts` recognises it too.
const RENEWAL_MARK: &str = ".renewal.";

/// The single sign-on of a host or of the hosted service.
#[derive(Clone, Debug)]
pub struct SingleSignOn {
    /// The provider whose ID tokens are accepted.
    pub provider: Arc<IdentityProvider>,
    /// The address to which the provider sends browsers back. `None`: people sign in on other hosts.
    pub redirect: Option<RedirectUrl>,
}

/// The tenant at which somebody signs in.
pub struct TenantMembers {
    /// Its name.
    pub name: String,
    /// Signs the tokens of the members.
    pub key: TokenKey,
    /// Each member with the ID of its tokens. Revoking this ID ends all its sessions.
    pub members: Vec<(AccessTokenId, Member)>,
}

/// A sign-in that is still valid.
struct Session {
    key: DelegatedKey,
    claims: TokenClaims,
}

impl Session {
    /// The session of the caller. `None` at a tenant: its tokens have no key, so a renewal is a new sign-in.
    async fn of(auth: &Auth, request: &Parts) -> Result<Option<Self>, ApiError> {
        if tenant_of(request).is_some() {
            return Ok(None);
        }
        match Caller::of(auth, request).await?.identity {
            Identity::Token(VerifiedToken {
                claims,
                authority: Authority::Provider,
                form: TokenForm::Session(delegation),
            }) => Ok(Some(Self { key: delegation.key(), claims })),
            _ => Err(AccessError::BadToken(TokenError::SignInEnded).into()),
        }
    }

    fn continues_with(&self, id_token: &IdToken) -> bool {
        self.claims.id == id_token.id && self.claims.person.as_ref() == Some(&id_token.person)
    }
}

impl SingleSignOn {
    /// The origin of the page on which people sign in.
    pub(crate) fn origin(&self) -> Option<String> {
        Some(self.redirect.as_ref()?.url().origin().ascii_serialization())
    }
}

/// Begins a single sign-on. Only the page at `signInOrigin` may do this.
#[utoipa::path(post, path = "/api/sign-in", responses((status = 200, body = SignInStart)))]
pub(crate) async fn begin(State(auth): State<Arc<Auth>>, request: Parts) -> Result<Json<SignInStart>, ApiError> {
    authorize(&auth, &request, None, "").await
}

/// Begins the renewal of the caller's session. Its terminals and logs then last until the end of the new ID token.
#[utoipa::path(post, path = "/api/sign-in/renewal", responses((status = 200, body = SignInStart)))]
pub(crate) async fn begin_renewal(
    State(auth): State<Arc<Auth>>,
    request: Parts,
) -> Result<Json<SignInStart>, ApiError> {
    admit(&auth, &request)?;
    authorize(&auth, &request, Session::of(&auth, &request).await?, RENEWAL_MARK).await
}

async fn authorize(
    auth: &Auth,
    request: &Parts,
    session: Option<Session>,
    mark: &str,
) -> Result<Json<SignInStart>, ApiError> {
    let (provider, redirect) = admit(auth, request)?;
    let key = DelegatedKey(random_bytes());
    let nonce = session.map_or_else(|| key.public_half(), |session| session.key.renewal_nonce(session.claims.id));
    // All tenants have the same redirect address, so the state says where the browser goes from there.
    let tenant = tenant_of(request).map_or_default(|tenant| format!(".{}", tenant.name));
    let url = provider.authorization_url(key, redirect, nonce, &format!("{mark}{tenant}")).await?;
    Ok(Json(SignInStart { url, key: key.reveal() }))
}

/// Exchanges the code of the identity provider for a token. It ends with the ID token. A renewal needs the token of its session.
#[utoipa::path(post, path = "/api/sign-in/code", request_body = SignInCode, responses((status = 200, body = NewToken)))]
pub(crate) async fn finish(
    State(auth): State<Arc<Auth>>,
    request: Parts,
    body: Body<SignInCode>,
) -> Result<Json<NewToken>, ApiError> {
    let (provider, redirect) = admit(&auth, &request)?;
    let SignInCode { code, state, key } = read(body)?;
    let client = Source::of(&request.extensions).client(&auth.server.proxies, &request.headers);
    if auth.failed.must_wait(client) {
        return Err(AccessError::TooManyFailures.into());
    }
    let key = DelegatedKey::parse(&key).ok_or(SignInError::OtherBrowser)?;
    let session = if state.contains(RENEWAL_MARK) { Session::of(&auth, &request).await? } else { None };
    let (text, id_token) = provider.redeem(key, redirect, code, &state).await.inspect_err(|error| {
        if !matches!(error, SignInError::Unavailable(_)) {
            auth.failed.count(client);
        }
    })?;
    let key = session.as_ref().map_or(key, |session| session.key);
    if !key.is_named_by(&id_token) {
        return Err(SignInError::OtherBrowser.into());
    }
    if session.as_ref().is_some_and(|session| !session.continues_with(&id_token)) {
        return Err(SignInError::OtherAccount.into());
    }
    if let Some(tenant) = tenant_of(&request) {
        return Ok(Json(NewToken { token: tenant.token_for(id_token)? }));
    }
    let token = Delegation::of_id_token(text, key).session(&auth.key);
    let verified = auth
        .verify(&token, &request)
        .await
        .inspect_err(|reason| info!(person = id_token.person, %reason, "sign-in refused"))?;
    if session.is_none() {
        AuditedAction::new(&auth, &Caller::new(&auth, &request, Identity::Token(verified)), "sign in", "this host")?
            .end(Ok(()));
    }
    Ok(Json(NewToken { token }))
}

/// Checks that a request comes from the page on which people sign in.
fn admit<'a>(auth: &'a Auth, request: &Parts) -> Result<(&'a IdentityProvider, &'a RedirectUrl), ApiError> {
    let refusal = |text: &str| ApiError::new(ErrorCode::NotAvailableHere, &text);
    let Some(sign_on @ SingleSignOn { provider, redirect: Some(redirect) }) = &auth.single_sign_on else {
        return Err(refusal("single sign-on is not set up for this page"));
    };
    let origin = sign_on.origin().unwrap_or_default();
    if request.headers.get(ORIGIN).is_none_or(|own| *own != origin) {
        return Err(refusal(&format!("single sign-on works only on the page at {origin}")));
    }
    super::check_privacy(auth, request)?;
    Ok((provider, redirect))
}

fn tenant_of(request: &Parts) -> Option<&Arc<TenantMembers>> {
    request.extensions.get()
}

impl TenantMembers {
    fn token_for(&self, id_token: IdToken) -> Result<String, ApiError> {
        let now = token_time();
        let tenant = &self.name;
        let person = &id_token.person;
        if id_token.expires <= now {
            return Err(AccessError::BadToken(TokenError::SignInEnded).into());
        }
        let Some((id, member)) = self.members.iter().find(|(_, member)| member.includes(&id_token)) else {
            info!(tenant, person, "sign-in refused");
            let text = format_args!(
                "the account {person} is not a member of this tenant; ask the people who run this service{}",
                id_token.missing_claims()
            );
            return Err(ApiError::new(ErrorCode::SignInRefused, &text));
        };
        info!(tenant, person, %member, "signed in");
        let expires = now.checked_add(MEMBER_SESSION_MAX).map_or(now, |latest| latest.min(id_token.expires));
        Ok(self.key.sign(&TokenClaims { person: Some(id_token.person), ..TokenClaims::new(*id, Role::View, expires) }))
    }
}

impl From<SignInError> for ApiError {
    fn from(error: SignInError) -> Self {
        match error {
            SignInError::BadToken(error) => AccessError::BadToken(error).into(),
            SignInError::Unavailable(_) => Self::new(ErrorCode::Unavailable, &error),
            SignInError::Refused(_) | SignInError::OtherBrowser | SignInError::OtherAccount => {
                Self::new(ErrorCode::TokenInvalid, &error)
            }
        }
    }
}
