//! Stores the problems and the usage of running tenants. The process that owns a tenant writes both.

use std::collections::BTreeMap;

use service_token::TenantId;
use sqlx::query;

use crate::Accounts;
use crate::columns::{from_limit, now, to_id, to_limit};
use crate::error::Result;

/// Usage that is older than this number of seconds belongs to a tenant that no longer runs.
const USAGE_SECONDS_MAX: i64 = 30;

/// The current usage of a tenant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct Usage {
    /// Hosts that report.
    pub hosts: usize,
    /// Bytes of the facts of all hosts.
    pub bytes: usize,
    /// Browsers that watch the map.
    pub browsers: usize,
    /// Open problems.
    pub problems: usize,
}

impl Accounts {
    /// The text that [`Accounts::store_problems`] has stored last.
    pub async fn problems(&self, tenant: TenantId) -> Result<Option<String>> {
        let mut session = self.pool.session().await?;
        let mut rows: Vec<(String,)> =
            session.rows(query("SELECT state FROM problems WHERE tenant = $1").bind(tenant.to_string())).await?;
        session.release();
        Ok(rows.pop().map(|(state,)| state))
    }

    /// Stores the state of a tenant's problems. Does nothing if the tenant was removed.
    pub async fn store_problems(&self, tenant: TenantId, state: &str, is_needed: bool) -> Result<()> {
        let mut session = self.pool.session().await?;
        let upsert = query(
            "INSERT INTO problems (tenant, state, is_needed) SELECT id, $2, $3 FROM tenants WHERE id = $1 \
             ON CONFLICT (tenant) DO UPDATE SET state = excluded.state, is_needed = excluded.is_needed",
        );
        session.execute(upsert.bind(tenant.to_string()).bind(state).bind(i64::from(is_needed))).await?;
        session.release();
        Ok(())
    }

    /// The tenants that must run even if no host connects.
    pub async fn needed_tenants(&self) -> Result<Vec<TenantId>> {
        let mut session = self.pool.session().await?;
        let rows: Vec<(String,)> = session.rows(query("SELECT tenant FROM problems WHERE is_needed = 1")).await?;
        session.release();
        rows.iter().map(|(id,)| to_id(id)).collect()
    }

    /// Stores the usage of running tenants. Their owner must repeat this within 30 s.
    pub async fn store_usage(&self, usages: &BTreeMap<TenantId, Usage>) -> Result<()> {
        let mut session = self.pool.write().await?;
        for (tenant, usage) in usages {
            let upsert = query(
                "INSERT INTO tenant_usage (tenant, measured, hosts, bytes, browsers, problems) SELECT id, $2, $3, $4, $5, $6 FROM tenants \
                 WHERE id = $1 ON CONFLICT (tenant) DO UPDATE SET measured = excluded.measured, hosts = excluded.hosts, \
                 bytes = excluded.bytes, browsers = excluded.browsers, problems = excluded.problems",
            );
            let numbers = [usage.hosts, usage.bytes, usage.browsers, usage.problems].map(from_limit);
            session
                .execute(
                    numbers.into_iter().fold(upsert.bind(tenant.to_string()).bind(now()), sqlx::query::Query::bind),
                )
                .await?;
        }
        session.commit().await
    }

    /// The usage of the tenants that run.
    pub async fn usage(&self) -> Result<BTreeMap<TenantId, Usage>> {
        let mut session = self.pool.session().await?;
        let select = query("SELECT tenant, hosts, bytes, browsers, problems FROM tenant_usage WHERE measured >= $1");
        let rows: Vec<(String, i64, i64, i64, i64)> = session.rows(select.bind(now() - USAGE_SECONDS_MAX)).await?;
        session.release();
        let convert = |(id, hosts, bytes, browsers, problems): (String, _, _, _, _)| {
            Ok((
                to_id(&id)?,
                Usage {
                    hosts: to_limit(hosts)?,
                    bytes: to_limit(bytes)?,
                    browsers: to_limit(browsers)?,
                    problems: to_limit(problems)?,
                },
            ))
        };
        rows.into_iter().map(convert).collect()
    }
}
