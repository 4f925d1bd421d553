//! Checks invitations. An invitation is a token with the role `view` or `lifecycle` that the key of a tenant has signed.

use access::{AccessTokenId, Role, TokenError, TokenKey, TokenVerifier};
use api::ErrorCode;
use jiff::Timestamp;

use crate::http::error::ApiError;
use crate::server::clock::token_time;

/// Why the hosted service refuses a request. Each text says what to do about it.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum InvitationError {
    #[error(
        "this needs an invitation: ask the people who run this service for one; scripts send the header `Authorization: Bearer \
         TOKEN`, with a token from `scope tenant invite NAME --token`"
    )]
    Missing,
    #[error("the invitation is invalid: it was changed or copied incompletely; ask for a new one")]
    Invalid,
    #[error("this invitation belongs to another tenant; open the link that you were given for this one")]
    OtherTenant,
    #[error("this invitation or sign-in expired at {0}; ask for a new invitation, or sign in again")]
    Expired(Timestamp),
    #[error("this invitation was revoked, or this member was removed; ask the people who run this service")]
    Revoked,
    #[error(
        "this service accepts only an invitation; operators control hosts with `scope open \
         --service-token-file FILE --key operator.key`"
    )]
    NotAnInvitation,
    #[error(
        "this service can show hosts, but not act on them; operators control hosts with `scope open --service-token-file FILE \
         --key operator.key`"
    )]
    OnlyShows,
}

impl From<InvitationError> for ApiError {
    fn from(error: InvitationError) -> Self {
        let code = match error {
            InvitationError::OnlyShows => ErrorCode::NotAvailableHere,
            InvitationError::Missing => ErrorCode::TokenRequired,
            InvitationError::Expired(_) => ErrorCode::TokenExpired,
            InvitationError::Revoked => ErrorCode::TokenRevoked,
            InvitationError::Invalid | InvitationError::OtherTenant | InvitationError::NotAnInvitation => {
                ErrorCode::TokenInvalid
            }
        };
        Self::new(code, &error)
    }
}

/// Accepts only the tokens that `key` has signed.
pub(super) fn verifier(key: &TokenKey) -> TokenVerifier {
    TokenVerifier::new(key, None, Vec::new()).expect("there is no operator key that could be invalid")
}

/// Checks that `token` is a valid invitation of the tenant whose key is `key`.
pub(super) fn verify(
    token: &str,
    key: &TokenKey,
    is_revoked: impl FnOnce(AccessTokenId) -> bool,
) -> Result<(), InvitationError> {
    let verified = verifier(key).verify(token, token_time()).map_err(|error| match error {
        TokenError::Invalid | TokenError::UnknownRestriction => InvitationError::Invalid,
        TokenError::OtherHost => InvitationError::OtherTenant,
        TokenError::Expired(at) => InvitationError::Expired(at),
        TokenError::OtherMesh
        | TokenError::NotThisHost(_)
        | TokenError::OtherRequest
        | TokenError::FromFuture
        | TokenError::SignInEnded
        | TokenError::OtherProvider
        | TokenError::NoProviderKeys
        | TokenError::NoRole(..)
        | TokenError::TooManyGroups
        | TokenError::NoOperator
        | TokenError::OtherOperator
        | TokenError::NotSigned => InvitationError::NotAnInvitation,
    })?;
    if verified.claims.role > Role::Lifecycle || verified.claims.request.is_some() {
        return Err(InvitationError::NotAnInvitation);
    }
    if is_revoked(verified.claims.id) { Err(InvitationError::Revoked) } else { Ok(()) }
}
