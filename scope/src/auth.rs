//! The commands that create secrets, keys and tokens.

pub(crate) mod login;
pub(crate) mod secret;
