//! The members of a tenant: the people and groups that see it after single sign-on.

use std::time::Duration;

use access::{AccessTokenId, Member, Role, TokenClaims};
use jiff::Timestamp;
use sqlx::query;

use crate::columns::random_bytes;
use crate::credentials::{insert_invitation, revoke_invitation};
use crate::error::Result;
use crate::{Accounts, AccountsError, MEMBERS_MAX};

impl Accounts {
    /// Adds a member. Adding it twice is no error.
    ///
    /// # Errors
    /// Also [`AccountsError::TooMany`].
    pub async fn add_member(&self, name: &str, member: &Member) -> Result<()> {
        let (mut session, tenant) = self.begin_change_of(name).await?;
        if tenant.members.iter().filter(|(_, other)| other != member).count() >= MEMBERS_MAX {
            return Err(AccountsError::TooMany(MEMBERS_MAX, "members"));
        }
        let id = AccessTokenId(u64::from_le_bytes(random_bytes()));
        let insert = query("INSERT INTO members (tenant, member, id) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING");
        session.execute(insert.bind(tenant.id.to_string()).bind(member.to_string()).bind(id.to_string())).await?;
        session.commit().await
    }

    /// Removes a member, and revokes its tokens. None of them lasts longer than `session_max`.
    ///
    /// # Errors
    /// Also [`AccountsError::Unknown`].
    pub async fn remove_member(&self, name: &str, member: &Member, session_max: Duration) -> Result<()> {
        let (mut session, tenant) = self.begin_change_of(name).await?;
        let Some((id, _)) = tenant.members.iter().find(|(_, other)| other == member) else {
            return Err(AccountsError::Unknown { tenant: tenant.name, what: "member" });
        };
        let delete = query("DELETE FROM members WHERE tenant = $1 AND member = $2");
        session.execute(delete.bind(tenant.id.to_string()).bind(member.to_string())).await?;
        let tokens =
            TokenClaims::new(*id, Role::View, Timestamp::now().checked_add(session_max).unwrap_or(Timestamp::MAX));
        insert_invitation(&mut session, tenant.id, &tokens, &format!("the former member {member}")).await?;
        revoke_invitation(&mut session, tenant.id, *id).await?;
        session.commit().await
    }
}
