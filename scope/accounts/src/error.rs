//! The errors of this crate.

use std::io;
use std::path::PathBuf;

use crate::quotas::{INVITATIONS_MAX, NOTE_CHARS_MAX, TOKENS_MAX};

/// Why a call has failed. No text contains a secret.
#[derive(Debug, thiserror::Error)]
pub enum AccountsError {
    /// The database does not respond now. The call has changed nothing, so the caller can repeat it.
    #[error("{database} is not available: {cause}")]
    Away {
        /// Description of the database.
        database: String,
        /// The error of the driver or of the server.
        cause: String,
    },
    /// The database stopped responding at the end of a change.
    #[error("{0} has not confirmed the change, but may have stored it: check this with `scope tenant list`")]
    Unconfirmed(String),
    /// The database refuses the call, for example because the password is wrong.
    #[error("cannot use {database}: {cause}")]
    Refused {
        /// Description of the database.
        database: String,
        /// The error of the driver or of the server.
        cause: String,
    },
    /// The URL is not one of PostgreSQL.
    #[error(
        "the URL of the database is invalid: write postgres://USER:PASSWORD@HOST/DATABASE with one host, and percent-encode special \
         characters in the password"
    )]
    InvalidUrl,
    /// A newer program has migrated the database.
    #[error(
        "a newer version of scope has changed the database (its tables have version {found}, this program knows version \
         {known}): upgrade scope on this machine"
    )]
    NewerSchema {
        /// Version of the tables.
        found: i64,
        /// Newest version that this program knows.
        known: i64,
    },
    /// A row contains a value that this program would not write.
    #[error("the database contains an invalid {0}: correct it, or restore a backup")]
    InvalidValue(&'static str),
    /// A file operation failed.
    #[error("cannot {action} {}: {cause}", .path.display())]
    File {
        /// The operation that failed.
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        cause: io::Error,
    },
    /// The file is not a backup that can be restored while the service runs.
    #[error("cannot restore {}: {reason}", .path.display())]
    InvalidBackup {
        /// The file.
        path: PathBuf,
        /// The cause and the way out.
        reason: &'static str,
    },
    /// Backups of PostgreSQL are made with its own tools.
    #[error("this works only with SQLite: for PostgreSQL, use `pg_dump` and `pg_restore --clean --single-transaction`")]
    OnlySqlite,
    /// The name cannot be part of a URL.
    #[error("the name of a tenant has 1 to 63 characters: lower-case letters from a to z, digits and `-`")]
    InvalidName,
    /// Another tenant has this name.
    #[error("a tenant with the name {0} exists already: choose another name")]
    NameTaken(String),
    /// No tenant has this name.
    #[error("no tenant has the name {0}: `scope tenant list` shows all tenants")]
    UnknownTenant(String),
    /// The tenant has [`TOKENS_MAX`] valid service tokens.
    #[error("a tenant can have at most {TOKENS_MAX} service tokens: end one with `scope tenant revoke`")]
    TooManyTokens,
    /// The tenant has [`INVITATIONS_MAX`] invitations.
    #[error(
        "a tenant can have at most {INVITATIONS_MAX} invitations, and revoked ones count until they expire: wait until \
         one expires, and choose a shorter --expires"
    )]
    TooManyInvitations,
    /// The tenant has too many members or targets.
    #[error("a tenant can have at most {0} {1}: remove one")]
    TooMany(usize, &'static str),
    /// The tenant has no such member or target.
    #[error("the tenant {tenant} has no such {what}: `scope tenant show {tenant}` lists them")]
    Unknown {
        /// Name of the tenant.
        tenant: String,
        /// The kind of the missing thing.
        what: &'static str,
    },
    /// The note of an invitation is too long, or is not one line.
    #[error("the note of an invitation is one line of at most {NOTE_CHARS_MAX} characters")]
    InvalidNote,
    /// The text names nothing that the tenant could revoke.
    #[error("the tenant {0} has no such service token or invitation: `scope tenant show {0}` lists their IDs")]
    UnknownCredential(String),
}

impl AccountsError {
    /// Whether the call has changed nothing, and may succeed later.
    #[must_use]
    pub fn is_temporary(&self) -> bool {
        matches!(self, Self::Away { .. })
    }

    pub(crate) fn file(action: &'static str, path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        move |cause| Self::File { action, path: path.into(), cause }
    }
}

pub(crate) type Result<T, E = AccountsError> = std::result::Result<T, E>;
