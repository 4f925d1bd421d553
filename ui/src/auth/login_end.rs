//! Waits for the end of a login, to close the terminals, logs and WebSockets that were opened with it.

use std::collections::BTreeMap;
use std::future::pending;
use std::io;
use std::time::Duration;

use access::{LoginId, TokenError};
use futures_util::{Stream, StreamExt as _, stream};
use jiff::Timestamp;
use tokio::sync::watch;
use tokio::time::sleep;

use super::revoked::RevokedLogin;
use super::{AccessError, Auth, Caller, Identity};
use crate::control::{Output, OutputStream};
use crate::server::clock::login_time;

/// Maximum time between two checks of the clock. People may change the clock, or the machine may sleep.
const CLOCK_INTERVAL_MAX: Duration = Duration::from_secs(60);

/// The end of a caller's login.
#[derive(Clone, Debug)]
pub(crate) struct LoginEnd {
    /// Number and time of expiry. `None` if the caller has no login.
    login: Option<(LoginId, Timestamp)>,
    revoked: watch::Receiver<BTreeMap<LoginId, RevokedLogin>>,
}

impl LoginEnd {
    pub(crate) fn of(caller: &Caller, auth: &Auth) -> Self {
        let login = match &caller.identity {
            Identity::Login(verified) => Some((verified.login.id, verified.login.expires)),
            Identity::Nobody | Identity::Root | Identity::ProxyUser(_) => None,
        };
        Self { login, revoked: auth.revoked.changes() }
    }

    /// Waits until the login has expired or was revoked. Returns the reason. Waits for ever if the caller has no login.
    pub(crate) async fn reached(mut self) -> AccessError {
        let Some((id, expires)) = self.login else { return pending().await };
        let revoked = async {
            // Fails if the list of revoked logins no longer exists. Then the server is about to end.
            if self.revoked.wait_for(|revoked| revoked.contains_key(&id)).await.is_err() {
                pending::<()>().await;
            }
        };
        tokio::select! {
            () = expiry(expires) => AccessError::BadToken(TokenError::Expired(expires)),
            () = revoked => AccessError::Revoked,
        }
    }
}

async fn expiry(expires: Timestamp) {
    loop {
        let now = login_time();
        if expires <= now {
            return;
        }
        sleep(expires.duration_since(now).unsigned_abs().min(CLOCK_INTERVAL_MAX)).await;
    }
}

/// The output until the login of its reader ends. Then the stream returns an error, so that the reader does not think that the
/// output is complete.
pub(crate) fn until_login_ends(
    output: OutputStream,
    end: LoginEnd,
) -> impl Stream<Item = io::Result<Output>> + Send + 'static {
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
    async fn a_login_ends_when_it_expires() {
        let expires = Timestamp::now() + SignedDuration::from_millis(50);
        let end = LoginEnd { login: Some((LoginId(1), expires)), revoked: watch::Sender::default().subscribe() };
        assert_eq!(end.reached().await, AccessError::BadToken(TokenError::Expired(expires)));
        assert!(Timestamp::now() >= expires);
    }
}
