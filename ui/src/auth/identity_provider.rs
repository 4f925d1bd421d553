//! Talks to an identity provider: discovery, its keys, and the authorization code flow with PKCE (RFC 7636).
//!
//! This peer stores nothing between the two steps of a sign-in. The browser keeps a [`DelegatedKey`], and the state, the code verifier
//! and the nonce follow from it. In a renewal, the nonce follows from the key of the session instead.
//! The provider is asked only while people sign in or use their ID tokens.

use std::error::Error;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use access::{DelegatedKey, IdToken, IdTokenVerifier, ProviderSettings, TokenError};
use data_encoding::BASE64URL_NOPAD;
use futures_util::future::BoxFuture;
use openidconnect::core::{CoreAuthenticationFlow, CoreClient, CoreClientAuthMethod, CoreProviderMetadata};
use openidconnect::{
    AuthType, AuthorizationCode, ClientSecret, CsrfToken, HttpRequest, HttpResponse, Nonce, PkceCodeChallenge,
    PkceCodeVerifier, RedirectUrl, RequestTokenError, Scope, TokenResponse as _,
};
use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};
use tokio::time::{Instant, sleep_until, timeout};
use tracing::warn;

use crate::http::error::quoted;

/// The keys are fetched again if they are older when they are needed. So a key that the provider has withdrawn stops working.
const KEYS_KEPT: Duration = Duration::from_secs(300);

/// Minimum time between two fetches. Everybody can cause one with an unknown key ID.
const FETCH_PAUSE: Duration = Duration::from_secs(1);

/// After a failed fetch, callers get its error for this time, and need not wait again.
const FAILURE_KEPT: Duration = Duration::from_secs(5);

/// Time limit for the discovery document and the keys together.
const FETCH_TIME_MAX: Duration = Duration::from_secs(5);

/// Sends one HTTP request, and follows no redirect. The error is a text for people.
pub type Fetch = fn(HttpRequest) -> BoxFuture<'static, Result<HttpResponse, String>>;

/// Why a sign-in has failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SignInError {
    #[error("the identity provider is not available: {0}")]
    Unavailable(String),
    #[error(
        "the identity provider has refused the code ({0}); sign in again, or check the client: a confidential one needs --oidc-client-secret-file"
    )]
    Refused(String),
    #[error("this browser tab has not begun this sign-in; sign in again")]
    OtherBrowser,
    #[error("this is not the account of the current session; log out to change the account")]
    OtherAccount,
    #[error(transparent)]
    BadToken(#[from] TokenError),
}

/// An OpenID Connect provider.
#[derive(Debug)]
pub struct IdentityProvider {
    verifier: Arc<IdTokenVerifier>,
    client_secret: Option<ClientSecret>,
    fetch: Fetch,
    fetches: Mutex<Fetches>,
    /// Held during a fetch.
    turn: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct Fetches {
    /// The start of the last one, even if it was cancelled.
    attempted: Option<Instant>,
    /// The start and the result of the last successful one.
    success: Option<(Instant, CoreProviderMetadata)>,
    /// The end and the reason of the last failed one.
    failure: Option<(Instant, String)>,
}

impl Fetches {
    /// A fetch that still runs, or was cancelled, does not count. Otherwise a second request could use keys of any age.
    fn has_recent_result(&self) -> bool {
        let times = [self.success.as_ref().map(|success| success.0), self.failure.as_ref().map(|failure| failure.0)];
        times.into_iter().flatten().any(|at| at.elapsed() < KEYS_KEPT)
    }
}

impl IdentityProvider {
    /// Sends no request yet, so a peer also starts while the provider is down. `client_secret` is only for the exchange of codes.
    #[must_use]
    pub fn new(settings: ProviderSettings, client_secret: Option<String>, fetch: Fetch) -> Self {
        Self {
            verifier: Arc::new(IdTokenVerifier::new(settings)),
            client_secret: client_secret.map(ClientSecret::new),
            fetch,
            fetches: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
        }
    }

    /// The verifier that gets the keys of this provider.
    #[must_use]
    pub fn verifier(&self) -> &Arc<IdTokenVerifier> {
        &self.verifier
    }

    /// Fetches the keys, if they are old or lack the key of this ID token. After a failure, the old keys stay.
    pub(crate) async fn prepare_for(&self, id_token: &str) {
        if !self.verifier.has_key_of(id_token) {
            _ = self.metadata(Duration::ZERO).await;
        } else if !self.fetches.lock().has_recent_result() {
            _ = self.metadata(KEYS_KEPT).await;
        }
    }

    /// The address at which the owner of `key` signs in. The state ends with `suffix`.
    pub(crate) async fn authorization_url(
        &self,
        key: DelegatedKey,
        redirect: &RedirectUrl,
        nonce: String,
        suffix: &str,
    ) -> Result<String, SignInError> {
        let metadata = self.metadata(Duration::ZERO).await?;
        // Some providers list groups only on request, and others refuse this scope.
        let has_groups = metadata.scopes_supported().is_some_and(|all| all.iter().any(|scope| **scope == "groups"));
        let usual =
            || ["email", "profile"].into_iter().chain(has_groups.then_some("groups")).map(str::to_owned).collect();
        let scopes = self
            .verifier
            .settings()
            .scopes
            .clone()
            .unwrap_or_else(usual)
            .into_iter()
            .filter(|scope| scope != "openid")
            .map(Scope::new);
        let state = CsrfToken::new(derived(key, "state") + suffix);
        let nonce = Nonce::new(nonce);
        let client = CoreClient::from_provider_metadata(metadata, self.verifier.settings().client_id.clone(), None)
            .set_redirect_uri(redirect.clone());
        let request =
            client.authorize_url(CoreAuthenticationFlow::AuthorizationCode, || state, || nonce).add_scopes(scopes);
        Ok(request.set_pkce_challenge(PkceCodeChallenge::from_code_verifier_sha256(&code_verifier(key))).url().0.into())
    }

    /// Exchanges an authorization code. Returns the text and the content of the ID token. The caller must check its end and its nonce.
    pub(crate) async fn redeem(
        &self,
        key: DelegatedKey,
        redirect: &RedirectUrl,
        code: String,
        state: &str,
    ) -> Result<(String, IdToken), SignInError> {
        if !state.starts_with(&derived(key, "state")) {
            return Err(SignInError::OtherBrowser);
        }
        let metadata = self.metadata(KEYS_KEPT).await?;
        let auth_type = match metadata.token_endpoint_auth_methods_supported() {
            Some(methods) if !methods.contains(&CoreClientAuthMethod::ClientSecretBasic) => AuthType::RequestBody,
            _ => AuthType::BasicAuth,
        };
        let client_id = self.verifier.settings().client_id.clone();
        let client = CoreClient::from_provider_metadata(metadata, client_id, self.client_secret.clone())
            .set_auth_type(auth_type)
            .set_redirect_uri(redirect.clone());
        let request = client
            .exchange_code(AuthorizationCode::new(code))
            .map_err(|error| SignInError::Unavailable(with_causes(&error)))?;
        let response = request.set_pkce_verifier(code_verifier(key)).request_async(&self.http()).await.map_err(
            |error| match error {
                RequestTokenError::ServerResponse(refusal) => SignInError::Refused(quoted(&refusal.to_string())),
                error => SignInError::Unavailable(with_causes(&error)),
            },
        )?;
        let text = response
            .id_token()
            .ok_or_else(|| SignInError::Unavailable("it has sent no ID token".to_owned()))?
            .to_string();
        self.prepare_for(&text).await;
        let token = self.verifier.verify(&text)?;
        Ok((text, token))
    }

    /// The result of a fetch that has begun at most `age_max` before this call. Callers that wait share one fetch.
    async fn metadata(&self, age_max: Duration) -> Result<CoreProviderMetadata, SignInError> {
        let called = Instant::now();
        let known = || match &*self.fetches.lock() {
            Fetches { success: Some((at, metadata)), .. } if *at + age_max >= called => Some(Ok(metadata.clone())),
            Fetches { failure: Some((at, reason)), .. } if *at + FAILURE_KEPT >= called => Some(Err(reason.clone())),
            _ => None,
        };
        let _turn = self.turn.lock().await;
        match known() {
            Some(result) => result,
            None => Box::pin(self.fetch_metadata()).await,
        }
        .map_err(SignInError::Unavailable)
    }

    async fn fetch_metadata(&self) -> Result<CoreProviderMetadata, String> {
        let allowed_at = self.fetches.lock().attempted.map_or_else(Instant::now, |at| at + FETCH_PAUSE);
        sleep_until(allowed_at).await;
        let begun = *self.fetches.lock().attempted.insert(Instant::now());
        let issuer = &self.verifier.settings().issuer;
        let http = self.http();
        let result = match timeout(FETCH_TIME_MAX, CoreProviderMetadata::discover_async(issuer.clone(), &http)).await {
            Ok(result) => result.map_err(|error| with_causes(&error)),
            Err(_) => Err(format!("no response within {FETCH_TIME_MAX:?}")),
        };
        let mut fetches = self.fetches.lock();
        match &result {
            Ok(metadata) => {
                self.verifier.set_keys(metadata.jwks().clone());
                fetches.success = Some((begun, metadata.clone()));
            }
            Err(reason) => {
                warn!(issuer = issuer.as_str(), reason, "cannot fetch the keys of the identity provider");
                fetches.failure = Some((Instant::now(), reason.clone()));
            }
        }
        result
    }

    /// The discovery document names further addresses. With plain HTTP, everybody on the way could replace the keys.
    fn http(&self) -> impl Fn(HttpRequest) -> BoxFuture<'static, io::Result<HttpResponse>> + Send + Sync + use<> {
        let fetch = self.fetch;
        let is_local = self.verifier.settings().issuer.url().scheme() == "http";
        move |request| {
            Box::pin(async move {
                if !is_local && request.uri().scheme_str() != Some("https") {
                    return Err(io::Error::other(format!(
                        "it names {}, which is not encrypted",
                        quoted(&request.uri().to_string())
                    )));
                }
                fetch(request).await.map_err(io::Error::other)
            })
        }
    }
}

/// A value that reveals nothing about the key, or about values with other labels. It has 43 characters.
fn derived(key: DelegatedKey, label: &str) -> String {
    BASE64URL_NOPAD
        .encode(&Sha256::new().chain_update("scope sign-in 1 ").chain_update(label).chain_update(key.0).finalize())
}

fn code_verifier(key: DelegatedKey) -> PkceCodeVerifier {
    PkceCodeVerifier::new(derived(key, "code verifier"))
}

fn with_causes(error: &dyn Error) -> String {
    let all = std::iter::successors(Some(error), |&error| error.source());
    all.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use openidconnect::{ClientId, IssuerUrl};
    use serde_json::json;
    use tokio::time::{advance, sleep};

    use super::*;

    const ISSUER: &str = "https://id.example.org";

    thread_local! {
        /// The ID of the provider's only key.
        static KEY: Cell<&'static str> = const { Cell::new("old") };
    }

    /// One document serves for discovery and as the key set.
    async fn respond() -> Result<HttpResponse, String> {
        sleep(Duration::from_millis(100)).await;
        let document = json!({
            "issuer": ISSUER, "authorization_endpoint": ISSUER, "jwks_uri": ISSUER, "response_types_supported": ["code"],
            "subject_types_supported": ["public"], "id_token_signing_alg_values_supported": ["EdDSA"],
            "keys": [{ "kty": "OKP", "crv": "Ed25519", "kid": KEY.get(), "x": BASE64URL_NOPAD.encode(&[1; 32]) }],
        });
        Ok(HttpResponse::new(document.to_string().into_bytes()))
    }

    #[tokio::test(start_paused = true)]
    async fn a_cancelled_fetch_does_not_keep_a_withdrawn_key_valid() {
        let issuer = IssuerUrl::new(ISSUER.into()).expect("a URL");
        let client_id = ClientId::new("scope".into());
        let settings = ProviderSettings { issuer, client_id, groups_claim: "groups".into(), scopes: None };
        let provider = IdentityProvider::new(settings, None, |_| Box::pin(respond()));
        let token = BASE64URL_NOPAD.encode(br#"{"kid":"old"}"#);
        provider.prepare_for(&token).await;
        assert!(provider.verifier.has_key_of(&token));

        KEY.set("new");
        advance(KEYS_KEPT * 2).await;
        assert!(timeout(Duration::from_millis(50), provider.prepare_for(&token)).await.is_err());
        provider.prepare_for(&token).await;
        assert!(!provider.verifier.has_key_of(&token));
    }
}
