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
//! A token that a host has seen must be useless to this host elsewhere. So a bearer token above `view` is valid on one host only. Other
//! hosts get a **proof**: a token for a single request, with a hash of the request and a nonce of the target host ([`SignedRequest`]).
//! The operator key signs proofs itself, or lets another key sign them ([`Delegation`]). After single sign-on, an [`IdToken`] names that key.

#![forbid(unsafe_code)]
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test fails by panicking"))]

mod claims;
mod delegation;
mod id_token;
mod member;
mod role;
mod token;

pub use claims::{AccessTokenId, SignedRequest, TOKEN_DURATION_MAX, TokenClaims, is_host_called};
pub use delegation::{DelegatedKey, Delegation};
pub use id_token::{ID_TOKEN_START, IdToken, IdTokenVerifier, ProviderSettings};
pub use member::{InvalidMember, Member};
pub use role::{Role, UnknownRole};
pub use token::{Authority, Issuer, MAX_TOKEN_BYTES, TokenError, TokenForm, TokenKey, TokenVerifier, VerifiedToken};
