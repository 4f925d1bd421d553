//! Creates and revokes service tokens, which are for hosts, and invitations, which are for people.

use access::{AccessTokenId, Role, TokenClaims, TokenVerifier};
use jiff::Timestamp;
use service_token::{ServiceToken, ServiceUrl, TenantId, TokenId, TokenSecret, UplinkRole};
use sqlx::query;

use crate::accounts::Accounts;
use crate::columns::{from_limit, from_secret, now, random_bytes, to_time};
use crate::error::{AccountsError, Result};
use crate::pool::Session;
use crate::quotas::{INVITATIONS_MAX, NOTE_CHARS_MAX, TOKENS_MAX};
use crate::tenant::Tenant;

/// A valid service token, without the URL of the service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TenantToken {
    /// The tenant that hosts join with this token.
    pub tenant: TenantId,
    /// The public part of the token.
    pub id: TokenId,
    /// The secret part of the token.
    pub secret: TokenSecret,
}

/// The credential that [`Accounts::revoke`] has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Revoked {
    /// A service token.
    Token(TokenId),
    /// An invitation.
    Invitation(AccessTokenId),
}

impl TenantToken {
    /// The token for hosts that reach the service at `url`.
    #[must_use]
    pub fn for_service(self, url: ServiceUrl) -> ServiceToken {
        ServiceToken { url, tenant: self.tenant, id: self.id, secret: self.secret }
    }
}

impl Accounts {
    /// The newest valid service token of a tenant for this role. Creates one if the tenant has none.
    pub async fn token(&self, name: &str, role: UplinkRole) -> Result<TenantToken> {
        let (mut session, tenant) = self.begin_change_of(name).await?;
        let newest = valid_tokens(&tenant, role).next_back();
        let token = match newest {
            Some(token) => token,
            None => insert_token(&mut session, tenant.id, role).await?,
        };
        session.commit().await?;
        Ok(token)
    }

    /// Creates a further service token. The others stay valid.
    ///
    /// # Errors
    /// Also [`AccountsError::TooManyTokens`].
    pub async fn new_token(&self, name: &str, role: UplinkRole) -> Result<TenantToken> {
        let (mut session, tenant) = self.begin_change_of(name).await?;
        if valid_tokens(&tenant, role).count() >= TOKENS_MAX {
            return Err(AccountsError::TooManyTokens);
        }
        let token = insert_token(&mut session, tenant.id, role).await?;
        session.commit().await?;
        Ok(token)
    }

    /// Creates an invitation. Returns its ID and its token, which is not stored. `note` says who gets it, and can be
    /// empty.
    ///
    /// # Errors
    /// Also [`AccountsError::InvalidNote`] and [`AccountsError::TooManyInvitations`].
    pub async fn invite(
        &self,
        name: &str,
        role: Role,
        expires: Timestamp,
        note: &str,
    ) -> Result<(AccessTokenId, String)> {
        if note.chars().count() > NOTE_CHARS_MAX || note.contains(char::is_control) {
            return Err(AccountsError::InvalidNote);
        }
        let (mut session, tenant) = self.begin_change_of(name).await?;
        let count = query("SELECT COUNT(*) FROM invitations WHERE tenant = $1").bind(tenant.id.to_string());
        if session.value::<i64>(count).await? >= from_limit(INVITATIONS_MAX) {
            return Err(AccountsError::TooManyInvitations);
        }
        let login = TokenClaims::new(
            AccessTokenId(u64::from_le_bytes(random_bytes())),
            role,
            // The database stores whole seconds.
            to_time(expires.as_second())?,
        );
        insert_invitation(&mut session, tenant.id, &login, note).await?;
        session.commit().await?;
        Ok((login.id, tenant.token_key().sign(&login)))
    }

    /// Ends a service token or an invitation. `text` is its ID, its token, or the link of an invitation. Revoking twice is no error.
    ///
    /// # Errors
    /// Also [`AccountsError::UnknownCredential`].
    pub async fn revoke(&self, name: &str, text: &str) -> Result<Revoked> {
        let (mut session, tenant) = self.begin_change_of(name).await?;
        let text = text.trim();
        let revoked = if let Some(id) = token_in(&tenant, text) {
            revoke_token(&mut session, tenant.id, id).await?;
            Some(Revoked::Token(id))
        } else if let Some(login) = login_in(&tenant, text) {
            // An invitation that is newer than a restored backup is valid, but has no row.
            insert_invitation(&mut session, tenant.id, &login, "").await?;
            revoke_invitation(&mut session, tenant.id, login.id).await?
        } else if let Ok(id) = text.parse() {
            revoke_invitation(&mut session, tenant.id, id).await?
        } else {
            None
        };
        let revoked = revoked.ok_or(AccountsError::UnknownCredential(tenant.name))?;
        session.commit().await?;
        Ok(revoked)
    }
}

/// The oldest token comes first.
fn valid_tokens(tenant: &Tenant, role: UplinkRole) -> impl DoubleEndedIterator<Item = TenantToken> {
    let tokens = tenant.tokens.iter().filter(move |token| token.role == role);
    tokens.filter_map(|token| Some(TenantToken { tenant: tenant.id, id: token.id, secret: token.secret.clone()? }))
}

/// The service token of this tenant that `text` contains or names.
fn token_in(tenant: &Tenant, text: &str) -> Option<TokenId> {
    let id = text.parse::<ServiceToken>().map(|token| token.id).ok().or_else(|| text.parse().ok())?;
    tenant.tokens.iter().any(|token| token.id == id).then_some(id)
}

/// The claims in a token or a link, if this tenant has signed it. It may have expired.
fn login_in(tenant: &Tenant, text: &str) -> Option<TokenClaims> {
    let token = text.rsplit_once("#token=").map_or(text, |(_, token)| token);
    let verifier = TokenVerifier::new(&tenant.token_key(), None, Vec::new()).ok()?;
    Some(verifier.verify(token, Timestamp::MIN).ok()?.claims)
}

async fn insert_token(session: &mut Session<'_>, tenant: TenantId, role: UplinkRole) -> Result<TenantToken> {
    let token = TenantToken { tenant, id: TokenId(random_bytes()), secret: TokenSecret(random_bytes()) };
    let insert = query(
        "INSERT INTO tokens (tenant, id, number, created, secret, is_viewer) \
         SELECT $1, $2, COALESCE(MAX(number), 0) + 1, $3, $4, $5 FROM tokens WHERE tenant = $1",
    );
    let secret = from_secret(&token.secret.0);
    session
        .execute(
            insert
                .bind(tenant.to_string())
                .bind(token.id.to_string())
                .bind(now())
                .bind(secret)
                .bind(i64::from(role == UplinkRole::Viewer)),
        )
        .await?;
    Ok(token)
}

async fn revoke_token(session: &mut Session<'_>, tenant: TenantId, id: TokenId) -> Result<()> {
    let revoke =
        query("UPDATE tokens SET secret = NULL, revoked = COALESCE(revoked, $1) WHERE tenant = $2 AND id = $3");
    session.execute(revoke.bind(now()).bind(tenant.to_string()).bind(id.to_string())).await?;
    let forget_oldest = query(
        "DELETE FROM tokens WHERE tenant = $1 AND secret IS NULL AND id NOT IN \
         (SELECT id FROM tokens WHERE tenant = $1 AND secret IS NULL ORDER BY revoked DESC, number DESC LIMIT $2)",
    );
    session.execute(forget_oldest.bind(tenant.to_string()).bind(from_limit(TOKENS_MAX))).await.map(drop)
}

/// Does nothing if the invitation has a row already.
pub(crate) async fn insert_invitation(
    session: &mut Session<'_>,
    tenant: TenantId,
    login: &TokenClaims,
    note: &str,
) -> Result<()> {
    let insert = query(
        "INSERT INTO invitations (tenant, id, note, created, expires) VALUES ($1, $2, $3, $4, $5) ON CONFLICT DO NOTHING",
    )
    .bind(tenant.to_string())
    .bind(login.id.to_string())
    .bind(note)
    .bind(now())
    .bind(login.expires.as_second());
    session.execute(insert).await.map(drop)
}

/// Returns `None` if the tenant has no such invitation.
pub(crate) async fn revoke_invitation(
    session: &mut Session<'_>,
    tenant: TenantId,
    id: AccessTokenId,
) -> Result<Option<Revoked>> {
    let revoke = query("UPDATE invitations SET revoked = COALESCE(revoked, $1) WHERE tenant = $2 AND id = $3");
    let found = session.execute(revoke.bind(now()).bind(tenant.to_string()).bind(id.to_string())).await?;
    Ok((found > 0).then_some(Revoked::Invitation(id)))
}
