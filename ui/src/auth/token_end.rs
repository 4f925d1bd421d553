//! Waits until a token expires or is revoked, to close the terminals, logs and WebSockets that were opened with it.

use std::future::pending;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use access::{TokenClaims, TokenError};
use futures_util::{Stream, StreamExt as _, stream};
use jiff::Timestamp;
use tokio::time::sleep;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::renewals::Renewals;
use super::revoked::RevokedTokens;
use super::{AccessError, Auth, Caller, Identity};
use crate::server::clock::token_time;

/// Maximum time between two checks of the clock. People may change the clock, or the machine may sleep.
const CLOCK_INTERVAL_MAX: Duration = Duration::from_secs(60);

/// The end of a caller's token.
#[derive(Clone, Debug, Default)]
pub(crate) struct TokenEnd {
    /// `None` if the caller has no token.
    claims: Option<TokenClaims>,
    revoked: RevokedTokens,
    renewals: Renewals,
    /// See [`Self::unused`].
    in_use: Option<Arc<DropGuard>>,
}

impl TokenEnd {
    pub(crate) fn of(caller: &Caller, auth: &Auth) -> Self {
        let claims = match &caller.identity {
            Identity::Token(verified) => Some(verified.claims.clone()),
            Identity::Nobody | Identity::Root => None,
        };
        Self { claims, revoked: auth.revoked.clone(), renewals: auth.renewals.clone(), in_use: None }
    }

    /// Returns a signal that is cancelled when nobody waits for this end any more.
    pub(crate) fn unused(&mut self) -> CancellationToken {
        let unused = CancellationToken::new();
        self.in_use = Some(Arc::new(unused.clone().drop_guard()));
        unused
    }

    /// Waits until the token was revoked, or has expired without a renewal. Returns the reason. Waits for ever if the caller has no token.
    pub(crate) async fn reached(self) -> AccessError {
        let Some(mut claims) = self.claims else { return pending().await };
        loop {
            claims.expires = tokio::select! {
                biased;
                () = self.revoked.wait_for(&claims) => return AccessError::Revoked,
                renewed = self.renewals.next(&claims) => renewed.claims.expires,
                () = expiry(claims.expires) => return AccessError::BadToken(TokenError::Expired(claims.expires)),
            };
        }
    }
}

async fn expiry(expires: Timestamp) {
    loop {
        let now = token_time();
        if expires <= now {
            return;
        }
        sleep(expires.duration_since(now).unsigned_abs().min(CLOCK_INTERVAL_MAX)).await;
    }
}

/// The output until the token of its reader ends. Then the stream returns an error, so that the reader does not think that the
/// output is complete.
pub(crate) fn until_token_ends<T: Send + 'static>(
    output: impl Stream<Item = io::Result<T>> + Send + Unpin + 'static,
    end: TokenEnd,
) -> impl Stream<Item = io::Result<T>> + Send + 'static {
    stream::try_unfold((output, Box::pin(end.reached())), async |(mut output, mut end)| {
        tokio::select! {
            reason = &mut end => Err(io::Error::other(reason)),
            piece = output.next() => Ok(piece.transpose()?.map(|piece| (piece, (output, end)))),
        }
    })
}

#[cfg(test)]
mod tests {
    use jiff::SignedDuration;

    use super::*;

    #[tokio::test]
    async fn a_token_ends_when_it_expires() {
        let expires = Timestamp::now() + SignedDuration::from_millis(50);
        let end = TokenEnd {
            claims: Some(TokenClaims::new(Auth::new_id(), access::Role::View, expires)),
            ..TokenEnd::default()
        };
        assert_eq!(end.reached().await, AccessError::BadToken(TokenError::Expired(expires)));
        assert!(Timestamp::now() >= expires);
    }
}
