//! Opens the database, and changes tenants and the settings of the service.

use std::fmt;
use std::sync::Arc;

use service_token::{ServiceUrl, TenantId, TokenSecret};
use sqlx::query;

use crate::columns::{from_limit, from_secret, now, random_bytes, random_number, to_secret};
use crate::database::Database;
use crate::error::{AccountsError, Result};
use crate::pool::{Pool, Session};
use crate::schema;
use crate::tenant::{self, Tenant, TenantLimits, check_name};

/// Seconds for which a revoked invitation is kept after it has expired. Another machine may have a clock that is behind.
const REVOKED_KEPT_SECONDS: i64 = 86_400;

/// An open database. Clones share its connections.
///
/// Each step of a call has a time limit of five seconds. Each call can fail with [`AccountsError::Away`] or
/// [`AccountsError::Refused`], each change with [`AccountsError::Unconfirmed`], and each call that names a tenant with
/// [`AccountsError::UnknownTenant`]. A change that is cancelled is stored completely or not at all.
#[derive(Clone)]
pub struct Accounts {
    pub(crate) pool: Arc<Pool>,
}

impl Accounts {
    /// Opens the database, and creates or migrates its tables. Several processes can do this at the same time. Creates a missing file
    /// of SQLite with mode 0600.
    ///
    /// # Errors
    /// Also [`AccountsError::InvalidUrl`], [`AccountsError::File`] and [`AccountsError::NewerSchema`].
    pub async fn open(database: &Database) -> Result<Self> {
        let pool = Pool::new(database)?;
        database.prepare_file()?;
        schema::migrate(&pool).await?;
        Ok(Self { pool: Arc::new(pool) })
    }

    /// Stores the URL at which hosts and people reach the service.
    pub async fn set_url(&self, url: &ServiceUrl) -> Result<()> {
        let mut session = self.pool.session().await?;
        session.execute(query("UPDATE service SET url = $1").bind(url.to_string())).await?;
        session.release();
        Ok(())
    }

    /// The URL of the service. `None` if no service has stored it yet.
    pub async fn url(&self) -> Result<Option<ServiceUrl>> {
        let mut session = self.pool.session().await?;
        let url: Option<String> = session.value(query("SELECT url FROM service")).await?;
        session.release();
        url.map(|url| url.parse().map_err(|_| AccountsError::InvalidValue("URL of the service"))).transpose()
    }

    /// The secret by which the processes of the service recognise each other. The first call creates it.
    pub async fn process_secret(&self) -> Result<TokenSecret> {
        let mut session = self.pool.session().await?;
        let create = query("UPDATE service SET process_secret = $1 WHERE process_secret IS NULL");
        session.execute(create.bind(from_secret(&random_bytes()))).await?;
        let secret: String = session.value(query("SELECT process_secret FROM service")).await?;
        session.release();
        to_secret(&secret).map(TokenSecret)
    }

    /// All tenants, sorted by name.
    pub async fn list(&self) -> Result<Vec<Tenant>> {
        let mut session = self.pool.read().await?;
        let mut tenants = tenant::load(&mut session, None).await?;
        session.end_read().await?;
        tenants.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(tenants)
    }

    /// The tenant with this name.
    pub async fn tenant(&self, name: &str) -> Result<Tenant> {
        let mut session = self.pool.read().await?;
        let tenant = tenant::load_named(&mut session, name).await?;
        session.end_read().await.map(|()| tenant)
    }

    /// Creates a tenant without tokens.
    ///
    /// # Errors
    /// Also [`AccountsError::InvalidName`] and [`AccountsError::NameTaken`].
    pub async fn add(&self, name: &str, limits: TenantLimits) -> Result<Tenant> {
        let (mut session, revision) = self.begin_change().await?;
        check_free(&mut session, name).await?;
        let id = TenantId(random_bytes());
        let insert = query(
            "INSERT INTO tenants (id, name, revision, created, login_seed, hosts_max, bytes_max, browsers_max, \
             requests_per_second_max) VALUES ($1, $2, $3, $4, $5, 0, 0, 0, 0)",
        );
        let seed = from_secret(&random_bytes());
        session.execute(insert.bind(id.to_string()).bind(name).bind(revision).bind(now()).bind(seed)).await?;
        store_limits(&mut session, id, limits).await?;
        let tenant = tenant::load_named(&mut session, name).await?;
        session.commit().await?;
        Ok(tenant)
    }

    /// Gives a tenant another name. Its tokens and invitations stay valid.
    ///
    /// # Errors
    /// Also [`AccountsError::InvalidName`] and [`AccountsError::NameTaken`].
    pub async fn rename(&self, name: &str, new_name: &str) -> Result<()> {
        let (mut session, tenant) = self.begin_change_of(name).await?;
        check_free(&mut session, new_name).await?;
        session
            .execute(query("UPDATE tenants SET name = $1 WHERE id = $2").bind(new_name).bind(tenant.id.to_string()))
            .await?;
        session.commit().await
    }

    /// Deletes a tenant with its tokens and invitations.
    pub async fn remove(&self, name: &str) -> Result<()> {
        let (mut session, tenant) = self.begin_change_of(name).await?;
        session.execute(query("DELETE FROM tenants WHERE id = $1").bind(tenant.id.to_string())).await?;
        session.commit().await
    }

    /// Calls `change` with the limits of a tenant. Stores and returns the result.
    pub async fn change_limits(&self, name: &str, change: impl FnOnce(&mut TenantLimits)) -> Result<TenantLimits> {
        let (mut session, Tenant { id, mut limits, .. }) = self.begin_change_of(name).await?;
        change(&mut limits);
        store_limits(&mut session, id, limits).await?;
        session.commit().await?;
        Ok(limits)
    }

    /// Begins a change, after all earlier changes have ended. Returns the new revision.
    async fn begin_change(&self) -> Result<(Session<'_>, i64)> {
        let mut session = self.pool.write().await?;
        let revision = random_number();
        session.execute(query("UPDATE service SET revision = $1").bind(revision)).await?;
        Ok((session, revision))
    }

    /// Begins a change of a tenant, and deletes its expired invitations. Returns the tenant as it was before.
    pub(crate) async fn begin_change_of(&self, name: &str) -> Result<(Session<'_>, Tenant)> {
        let (mut session, revision) = self.begin_change().await?;
        let tenant = tenant::load_named(&mut session, name).await?;
        let id = tenant.id.to_string();
        session.execute(query("UPDATE tenants SET revision = $1 WHERE id = $2").bind(revision).bind(&id)).await?;
        let expired =
            query("DELETE FROM invitations WHERE tenant = $1 AND expires <= $2 AND (revoked IS NULL OR expires <= $3)");
        session.execute(expired.bind(&id).bind(now()).bind(now() - REVOKED_KEPT_SECONDS)).await?;
        Ok((session, tenant))
    }
}

impl fmt::Debug for Accounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Accounts").field(&self.pool.database).finish()
    }
}

async fn check_free(session: &mut Session<'_>, name: &str) -> Result<()> {
    check_name(name)?;
    let owners: i64 = session.value(query("SELECT COUNT(*) FROM tenants WHERE name = $1").bind(name)).await?;
    if owners > 0 { Err(AccountsError::NameTaken(name.to_owned())) } else { Ok(()) }
}

async fn store_limits(session: &mut Session<'_>, id: TenantId, limits: TenantLimits) -> Result<()> {
    let update = query(
        "UPDATE tenants SET hosts_max = $1, bytes_max = $2, browsers_max = $3, requests_per_second_max = $4 WHERE id = $5",
    )
    .bind(from_limit(limits.hosts))
    .bind(from_limit(limits.bytes))
    .bind(from_limit(limits.browsers))
    .bind(i64::from(limits.requests_per_second))
    .bind(id.to_string());
    session.execute(update).await.map(drop)
}
