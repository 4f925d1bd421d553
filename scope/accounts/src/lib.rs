//! The database of the hosted service: tenants with their tokens, members and notification targets, and the processes of the service.
//!
//! The database is a file of SQLite or a PostgreSQL server. Both have the same tables and get the same queries. Of the facts of
//! hosts, they contain only names and the descriptions of problems.
//!
//! ```text
//!  scope tenant ── Accounts ──▶ database ── polls ──▶ Directory ──▶ each request to `scope serve`
//!                                  ▲
//!                                  └── heartbeats ──▶ ProcessList
//! ```
//!
//! Requests read only the [`Directory`], a copy in memory. So the service works while the database is away.
//!
//! # Revisions
//!
//! Each change is one transaction. It first writes a new **revision** to the only row of the table `service`. This locks the row, so
//! changes run one after another. It writes the same revision to the row of the tenant. The directory polls the revision of the
//! service. If that differs, the directory loads each tenant whose revision differs from its copy.
//!
//! A revision is a random number, and is only compared for equality. A counter would repeat its values after a backup was restored.

#![forbid(unsafe_code)]
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test fails by panicking"))]

mod accounts;
mod activity;
mod backup;
mod changes;
mod columns;
mod credentials;
mod database;
mod directory;
mod error;
mod members;
mod notify_targets;
mod pool;
mod processes;
mod quotas;
mod report;
mod schema;
mod tenant;

pub use accounts::Accounts;
pub use activity::Usage;
pub use credentials::{Revoked, TenantToken};
pub use database::Database;
pub use directory::Directory;
pub use error::AccountsError;
pub use notify_targets::TargetRecord;
pub use processes::ProcessList;
pub use quotas::{INVITATIONS_MAX, MEMBERS_MAX, TARGETS_MAX, TOKENS_MAX};
pub use report::{InvitationReport, TenantReport, TokenReport};
pub use tenant::{Tenant, TenantLimits, TokenRecord, check_name};
