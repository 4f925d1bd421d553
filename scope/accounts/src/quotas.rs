//! Limits that are the same for all tenants.

/// Maximum number of valid service tokens of a tenant. As many revoked ones are remembered, so that their hosts get a clear error.
pub const TOKENS_MAX: usize = 32;

/// Maximum number of invitations of a tenant. Revoked invitations count until a day after they have expired.
pub const INVITATIONS_MAX: usize = 1000;

/// Maximum length of the note of an invitation.
pub(crate) const NOTE_CHARS_MAX: usize = 200;
