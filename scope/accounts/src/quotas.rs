//! Limits that are the same for all tenants.

/// Maximum number of valid service tokens of a tenant for each role. As many revoked ones are remembered, so that their hosts get a clear error.
pub const TOKENS_MAX: usize = 32;

/// Maximum number of invitations of a tenant. Revoked invitations count until a day after they have expired.
pub const INVITATIONS_MAX: usize = 1000;

/// Maximum number of members of a tenant. A group counts as one.
pub const MEMBERS_MAX: usize = 1000;

/// Maximum number of notification targets of a tenant.
pub const TARGETS_MAX: usize = 16;

/// Maximum length of the note of an invitation.
pub(crate) const NOTE_CHARS_MAX: usize = 200;
