//! Tracks the newest token of each single sign-on session, so that open terminals and logs keep running when their token is renewed.

use std::collections::BTreeMap;

use access::{Authority, TokenClaims, VerifiedToken};
use jiff::Timestamp;
use tokio::sync::watch;
use tracing::warn;

/// Maximum number of sessions. The terminals of further ones end with the token that has opened them.
const SESSIONS_MAX: usize = 1024;

/// The tokens, by the public key of their session. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Renewals(watch::Sender<BTreeMap<String, VerifiedToken>>);

impl Renewals {
    /// Takes each token that this host has accepted.
    pub(crate) fn note(&self, token: &VerifiedToken, now: Timestamp) {
        let (Authority::Provider, Some(key)) = (token.authority, &token.claims.delegate) else { return };
        self.0.send_if_modified(|sessions| {
            if sessions.get(key).is_some_and(|known| known.claims.expires >= token.claims.expires) {
                return false;
            }
            sessions.retain(|other, known| other != key && known.claims.expires > now);
            if sessions.len() >= SESSIONS_MAX {
                warn!("more than {SESSIONS_MAX} people are signed in, so some terminals end with their first ID token");
                return false;
            }
            sessions.insert(key.clone(), token.clone());
            true
        });
    }

    /// Waits for a token of the same session and person that lasts longer, and allows at least as much.
    pub(crate) async fn next(&self, old: &TokenClaims) -> VerifiedToken {
        let continues = |VerifiedToken { claims: new, .. }: &&VerifiedToken| {
            new.id == old.id && new.person == old.person && new.role >= old.role && new.expires > old.expires
        };
        let mut sessions = self.0.subscribe();
        loop {
            let renewed = old.delegate.as_ref().and_then(|key| sessions.borrow().get(key).filter(continues).cloned());
            match renewed {
                Some(token) => return token,
                None => sessions.changed().await.expect("`self` has the sender"),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use access::{AccessTokenId, Role, TokenForm};
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn only_the_same_session_with_the_same_rights_renews_a_token() {
        let claims = |key: &str, person: &str, role, expires| TokenClaims {
            delegate: Some(key.to_owned()),
            person: Some(person.to_owned()),
            ..TokenClaims::new(AccessTokenId(1), role, Timestamp::constant(expires, 0))
        };
        let old = claims("key", "alice", Role::Exec, 300);
        let cases = [
            (claims("key", "alice", Role::Exec, 500), true),
            (claims("key", "alice", Role::Exec, 300), false),
            (claims("key", "alice", Role::Logs, 500), false),
            (claims("key", "bob", Role::Exec, 500), false),
            (claims("other", "alice", Role::Exec, 500), false),
        ];
        for (claims, want) in cases {
            let renewals = Renewals::default();
            let token = VerifiedToken { claims, authority: Authority::Provider, form: TokenForm::DelegatedProof };
            renewals.note(&token, Timestamp::UNIX_EPOCH);
            assert_eq!(renewals.next(&old).now_or_never().is_some(), want, "{token:?}");
        }
    }
}
