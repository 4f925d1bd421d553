//! Tokens: who may do what, on which hosts.
//!
//! A [`TokenClaims`] has a [`Role`]. Its text form is a token, a PASETO of version 4
//! (<https://github.com/paseto-standard/paseto-spec/blob/master/docs/01-Protocol-Versions/Version4.md>). A token is signed with one
//! of two keys:
//!
//! - the **operator key**. All hosts of the mesh know its public half from the join secret, so they accept the token, unless it
//!   names other hosts.
//! - the **key of a host**. Only this host accepts the token.
//!
//! ```text
//!  LoginKey ── sign ──▶ token ── browser, script or other peer ──▶ LoginVerifier ── verify ──▶ Token
//! ```
//!
//! Anyone who has a token can use it until it expires. A token for a **single request** can be used only once. It contains a hash
//! of the request, and a number that the target host has created for it ([`SignedRequest`]).
#![forbid(unsafe_code)]
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test fails by panicking"))]

mod claims;
mod role;
mod token;

pub use claims::{AccessTokenId, SignedRequest, TokenClaims, is_host_called};
pub use role::{Role, UnknownRole};
pub use token::{Issuer, MAX_TOKEN_BYTES, TokenError, TokenKey, TokenVerifier, VerifiedToken};
