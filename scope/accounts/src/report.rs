//! Everything that the database holds about a tenant, without secrets.

use jiff::Timestamp;
use serde::Serialize;
use sqlx::query;

use crate::accounts::Accounts;
use crate::columns::to_time;
use crate::error::Result;
use crate::pool::Session;
use crate::tenant::{self, TenantLimits};

/// A tenant, for people. Its JSON form is the output of `scope tenant export`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TenantReport {
    /// The ID, in hexadecimal digits.
    pub id: String,
    /// The current name.
    pub name: String,
    /// When the tenant was added.
    pub created: Timestamp,
    /// The limits of the tenant.
    pub limits: TenantLimits,
    /// The service tokens, the oldest first.
    pub tokens: Vec<TokenReport>,
    /// The invitations, the oldest first. Expired ones remain until the next change of the tenant.
    pub invitations: Vec<InvitationReport>,
    /// The people and groups that can sign in.
    pub members: Vec<String>,
    /// The IDs of the notification targets. Their URLs are secrets.
    pub targets: Vec<String>,
}

/// A service token, without its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TokenReport {
    /// The ID, in hexadecimal digits.
    pub id: String,
    /// Whether the token is for `scope open`, and not for hosts.
    pub is_viewer: bool,
    /// When the token was created.
    pub created: Timestamp,
    /// When the token was revoked.
    pub revoked: Option<Timestamp>,
}

/// An invitation, without its token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct InvitationReport {
    /// The ID, in hexadecimal digits.
    pub id: String,
    /// The recipient of the invitation. Can be empty.
    pub note: String,
    /// When the invitation was created.
    pub created: Timestamp,
    /// When the invitation ends.
    pub expires: Timestamp,
    /// When the invitation was revoked.
    pub revoked: Option<Timestamp>,
}

impl Accounts {
    /// Everything that the database holds about a tenant, without secrets.
    pub async fn report(&self, name: &str) -> Result<TenantReport> {
        let mut session = self.pool.read().await?;
        let tenant = tenant::load_named(&mut session, name).await?;
        let id = tenant.id.to_string();
        let tokens = tokens(&mut session, &id).await?;
        let invitations = invitations(&mut session, &id).await?;
        session.end_read().await?;
        let members = tenant.members.iter().map(|(_, member)| member.to_string()).collect();
        let targets = tenant.targets.into_iter().map(|target| target.id).collect();
        Ok(TenantReport {
            id,
            name: tenant.name,
            created: tenant.created,
            limits: tenant.limits,
            tokens,
            invitations,
            members,
            targets,
        })
    }
}

async fn tokens(session: &mut Session<'_>, tenant: &str) -> Result<Vec<TokenReport>> {
    let select =
        query("SELECT id, created, revoked, is_viewer FROM tokens WHERE tenant = $1 ORDER BY number").bind(tenant);
    let convert = |(id, created, revoked, is_viewer): (String, i64, Option<i64>, i64)| {
        Ok(TokenReport {
            id,
            is_viewer: is_viewer != 0,
            created: to_time(created)?,
            revoked: revoked.map(to_time).transpose()?,
        })
    };
    session.rows(select).await?.into_iter().map(convert).collect()
}

async fn invitations(session: &mut Session<'_>, tenant: &str) -> Result<Vec<InvitationReport>> {
    let select =
        query("SELECT id, note, created, expires, revoked FROM invitations WHERE tenant = $1 ORDER BY created, id");
    let convert = |(id, note, created, expires, revoked): (String, String, i64, i64, Option<i64>)| {
        let revoked = revoked.map(to_time).transpose()?;
        Ok(InvitationReport { id, note, created: to_time(created)?, expires: to_time(expires)?, revoked })
    };
    session.rows(select.bind(tenant)).await?.into_iter().map(convert).collect()
}
