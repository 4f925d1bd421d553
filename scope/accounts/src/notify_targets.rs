//! The receivers of a tenant's notifications.

use std::fmt;

use data_encoding::HEXLOWER;
use sqlx::query;

use crate::columns::random_bytes;
use crate::error::Result;
use crate::{Accounts, AccountsError, TARGETS_MAX};

/// A notification target of a tenant. `Debug` does not show the URL.
#[derive(Clone, PartialEq, Eq)]
pub struct TargetRecord {
    /// Eight hexadecimal digits.
    pub id: String,
    /// The URL, which can begin with its format. It is a secret.
    pub url: String,
    /// Whether warnings cause messages too.
    pub with_warnings: bool,
}

impl Accounts {
    /// Adds a target, and returns its ID. It replaces a target with the same URL and another severity. The caller must check the URL.
    ///
    /// # Errors
    /// Also [`AccountsError::TooMany`].
    pub async fn add_target(&self, name: &str, url: &str, with_warnings: bool) -> Result<String> {
        let (mut session, tenant) = self.begin_change_of(name).await?;
        if tenant.targets.iter().filter(|target| target.url != url).count() >= TARGETS_MAX {
            return Err(AccountsError::TooMany(TARGETS_MAX, "notification targets"));
        }
        let same = tenant.targets.iter().find(|target| target.url == url && target.with_warnings == with_warnings);
        let id = same.map_or_else(|| HEXLOWER.encode(&random_bytes::<4>()), |target| target.id.clone());
        session
            .execute(
                query("DELETE FROM notify_targets WHERE tenant = $1 AND url = $2")
                    .bind(tenant.id.to_string())
                    .bind(url),
            )
            .await?;
        let insert = query("INSERT INTO notify_targets (tenant, id, url, with_warnings) VALUES ($1, $2, $3, $4)");
        session.execute(insert.bind(tenant.id.to_string()).bind(&id).bind(url).bind(i64::from(with_warnings))).await?;
        session.commit().await.map(|()| id)
    }

    /// Removes the target with this ID.
    ///
    /// # Errors
    /// Also [`AccountsError::Unknown`].
    pub async fn remove_target(&self, name: &str, id: &str) -> Result<()> {
        let (mut session, tenant) = self.begin_change_of(name).await?;
        let delete =
            query("DELETE FROM notify_targets WHERE tenant = $1 AND id = $2").bind(tenant.id.to_string()).bind(id);
        if session.execute(delete).await? == 0 {
            return Err(AccountsError::Unknown { tenant: tenant.name, what: "notification target" });
        }
        session.commit().await
    }
}

impl fmt::Debug for TargetRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TargetRecord").field("id", &self.id).finish_non_exhaustive()
    }
}
