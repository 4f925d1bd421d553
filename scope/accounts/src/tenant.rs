//! A tenant as the service needs it, and the queries that load it.

use std::collections::BTreeMap;
use std::fmt;

use access::{AccessTokenId, Issuer, Member, TokenKey};
use jiff::Timestamp;
use serde::Serialize;
use service_token::{TenantId, TokenId, TokenSecret, UplinkRole};
use sqlx::{AssertSqlSafe, query};

use crate::columns::{to_id, to_limit, to_secret, to_time};
use crate::error::{AccountsError, Result};
use crate::pool::{Query, Session};

/// Maximum length of a name. It is that of a DNS label.
const NAME_BYTES_MAX: usize = 63;

/// One customer of the service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tenant {
    /// Never changes, and is never used again.
    pub id: TenantId,
    /// The part of the page's URL after `/t/`.
    pub name: String,
    /// The limits of the tenant.
    pub limits: TenantLimits,
    /// The valid service tokens and those revoked last, the oldest first.
    pub tokens: Vec<TokenRecord>,
    /// The revoked invitations, each with the time at which it expires.
    pub revoked_tokens: Vec<(AccessTokenId, Timestamp)>,
    /// Each member with the ID of its tokens, ordered by their texts.
    pub members: Vec<(AccessTokenId, Member)>,
    /// The receivers of notifications.
    pub targets: Vec<crate::TargetRecord>,
    /// The invitations that are not revoked.
    pub(crate) invitations: Vec<AccessTokenId>,
    pub(crate) revision: i64,
    pub(crate) created: Timestamp,
    token_seed: TokenSeed,
}

/// A service token of a tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenRecord {
    /// The public part of the token.
    pub id: TokenId,
    /// `None` if the token is revoked.
    pub secret: Option<TokenSecret>,
    /// The only role in which its holder can connect.
    pub role: UplinkRole,
}

/// The limits of one tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct TenantLimits {
    /// Hosts on the map.
    pub hosts: usize,
    /// Bytes of the facts of all hosts.
    pub bytes: usize,
    /// Browsers that watch the map at the same time.
    pub browsers: usize,
    /// HTTP requests per second.
    pub requests_per_second: u32,
}

#[derive(Clone, PartialEq, Eq)]
struct TokenSeed([u8; 32]);

impl Tenant {
    /// The key that signs the invitations of this tenant.
    #[must_use]
    pub fn token_key(&self) -> TokenKey {
        TokenKey::new(&self.token_seed.0, Issuer::Host(format!("tenant {}", self.id)))
    }
}

impl Default for TenantLimits {
    fn default() -> Self {
        Self { hosts: 500, bytes: 256 << 20, browsers: 32, requests_per_second: 100 }
    }
}

impl fmt::Debug for TokenSeed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LoginSeed(hidden)")
    }
}

/// Checks that a tenant can have this name.
///
/// # Errors
/// [`AccountsError::InvalidName`]
pub fn check_name(name: &str) -> Result<()> {
    let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
    let is_valid = (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_allowed);
    is_valid.then_some(()).ok_or(AccountsError::InvalidName)
}

/// Loads the tenant with this name. The session must be in a transaction.
pub(crate) async fn load_named(session: &mut Session<'_>, name: &str) -> Result<Tenant> {
    check_name(name)?;
    let unknown = || AccountsError::UnknownTenant(name.to_owned());
    let ids: Vec<(String,)> = session.rows(query("SELECT id FROM tenants WHERE name = $1").bind(name)).await?;
    let id = to_id(&ids.first().ok_or_else(unknown)?.0)?;
    load(session, Some(id)).await?.pop().ok_or_else(unknown)
}

/// Loads the tenant `only`, or all tenants. The session must be in a transaction.
pub(crate) async fn load(session: &mut Session<'_>, only: Option<TenantId>) -> Result<Vec<Tenant>> {
    let mut tenants = load_rows(session, only).await?;

    let tokens =
        select("SELECT tenant, id, secret, is_viewer FROM tokens WHERE {tenant} ORDER BY number", "tenant", only);
    for (tenant, id, secret, is_viewer) in session.rows::<(String, String, Option<String>, i64)>(tokens).await? {
        let Some(tenant) = tenants.get_mut(&tenant) else { continue };
        let secret = secret.as_deref().map(to_secret).transpose()?.map(TokenSecret);
        tenant.tokens.push(TokenRecord {
            id: to_id(&id)?,
            secret,
            role: if is_viewer == 0 { UplinkRole::Publisher } else { UplinkRole::Viewer },
        });
    }

    let invitations =
        select("SELECT tenant, id, expires, revoked FROM invitations WHERE {tenant} ORDER BY id", "tenant", only);
    for (tenant, id, expires, revoked) in session.rows::<(String, String, i64, Option<i64>)>(invitations).await? {
        match (tenants.get_mut(&tenant), revoked) {
            (Some(tenant), Some(_)) => tenant.revoked_tokens.push((to_id(&id)?, to_time(expires)?)),
            (Some(tenant), None) => tenant.invitations.push(to_id(&id)?),
            (None, _) => {}
        }
    }
    let members = select("SELECT tenant, id, member FROM members WHERE {tenant} ORDER BY member", "tenant", only);
    for (tenant, id, member) in session.rows::<(String, String, String)>(members).await? {
        let Some(tenant) = tenants.get_mut(&tenant) else { continue };
        tenant.members.push((to_id(&id)?, member.parse().map_err(|_| AccountsError::InvalidValue("member"))?));
    }
    let targets =
        select("SELECT tenant, id, url, with_warnings FROM notify_targets WHERE {tenant} ORDER BY id", "tenant", only);
    for (tenant, id, url, with_warnings) in session.rows::<(String, String, String, i64)>(targets).await? {
        let Some(tenant) = tenants.get_mut(&tenant) else { continue };
        tenant.targets.push(crate::TargetRecord { id, url, with_warnings: with_warnings != 0 });
    }
    Ok(tenants.into_values().collect())
}

/// Loads tenants without the rows of other tables. The key is the column `id`.
async fn load_rows(session: &mut Session<'_>, only: Option<TenantId>) -> Result<BTreeMap<String, Tenant>> {
    type Row = (String, String, i64, i64, String, i64, i64, i64, i64);
    let sql = "SELECT id, name, revision, created, login_seed, hosts_max, bytes_max, browsers_max, requests_per_second_max \
               FROM tenants WHERE {tenant}";
    let convert = |(id, name, revision, created, seed, hosts, bytes, browsers, requests): Row| {
        let limits = TenantLimits {
            hosts: to_limit(hosts)?,
            bytes: to_limit(bytes)?,
            browsers: to_limit(browsers)?,
            requests_per_second: to_limit(requests)?,
        };
        let tenant = Tenant {
            id: to_id(&id)?,
            name,
            limits,
            tokens: Vec::new(),
            revoked_tokens: Vec::new(),
            members: Vec::new(),
            targets: Vec::new(),
            invitations: Vec::new(),
            revision,
            created: to_time(created)?,
            token_seed: TokenSeed(to_secret(&seed)?),
        };
        Ok((id, tenant))
    };
    session.rows(select(sql, "id", only)).await?.into_iter().map(convert).collect()
}

/// Replaces `{tenant}` in `sql` by the condition that `column` has the value `only`. Without `only`, all rows match.
fn select(sql: &'static str, column: &'static str, only: Option<TenantId>) -> Query<'static> {
    match only {
        Some(id) => query(AssertSqlSafe(sql.replace("{tenant}", &format!("{column} = $1")))).bind(id.to_string()),
        None => query(AssertSqlSafe(sql.replace("{tenant}", "TRUE"))),
    }
}
