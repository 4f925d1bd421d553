//! The tokens that this host has issued or seen, for `scope login list`. The list decides nothing, and contains no credentials.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use access::{AccessTokenId, Authority, TokenClaims};
use api::auth::KnownToken;
use jiff::Timestamp;
use parking_lot::Mutex;
use tokio::task::spawn_blocking;
use tracing::warn;

use super::revoked::RevokedTokens;
use super::stored_list::StoredList;
use crate::server::clock::token_time;

/// Maximum number of listed tokens. A further one replaces the token that was not used for the longest time.
const KNOWN_MAX: usize = 1024;

/// The list. The default is only in memory.
#[derive(Clone, Debug, Default)]
pub struct KnownTokens {
    entries: Arc<Mutex<BTreeMap<AccessTokenId, KnownToken>>>,
    file: StoredList,
}

impl KnownTokens {
    /// The list in a file. If the file cannot be read, it stays unchanged, and the list is only in memory.
    #[must_use]
    pub fn open(path: PathBuf) -> Self {
        let file = StoredList::at(path);
        match file.read::<KnownToken>() {
            Ok(tokens) => Self {
                entries: Arc::new(Mutex::new(tokens.into_iter().map(|token| (token.id, token)).collect())),
                file,
            },
            Err(error) => {
                warn!(%error, "cannot read tokens.json, so `scope login list` is incomplete: remove it from the state directory");
                Self::default()
            }
        }
    }

    /// Adds a token, or notes its use. Writes the file in the background, for each token at most once an hour.
    pub(crate) fn note(&self, claims: &TokenClaims, authority: Authority, last_used: Option<Timestamp>) {
        let TokenClaims { id, role, expires, .. } = claims;
        let person = claims.person.clone();
        let by_operator = authority != Authority::Host;
        let mut entries = self.entries.lock();
        let mut token =
            KnownToken { id: *id, person, role: *role, expires: *expires, by_operator, last_used, is_revoked: false };
        // Proofs and read-only copies have the ID of their token, but allow less.
        if let Some(known) = entries.get(id) {
            token.role = token.role.max(known.role);
            token.expires = token.expires.max(known.expires);
            token.person = token.person.or_else(|| known.person.clone());
            token.by_operator |= known.by_operator;
        }
        let hour = |time: Option<Timestamp>| time.map(|time| time.as_second() / 3600);
        if entries.insert(*id, token).is_some_and(|before| hour(before.last_used) == hour(last_used)) {
            return;
        }
        let now = token_time();
        entries.retain(|_, token| token.expires > now);
        let oldest = entries.values().min_by_key(|token| token.last_used).map(|token| token.id);
        if let Some(oldest) = oldest.filter(|_| entries.len() > KNOWN_MAX) {
            warn!(token = %oldest, "more than {KNOWN_MAX} tokens are valid, so `scope login list` leaves one out");
            entries.remove(&oldest);
        }
        let Self { entries, file } = self.clone();
        spawn_blocking(move || {
            if let Err(error) = file.write(|| entries.lock().values().cloned().collect()) {
                warn!(%error, "cannot store the list of tokens");
            }
        });
    }

    /// The tokens that have not expired.
    pub(crate) fn list(&self, revoked: &RevokedTokens) -> Vec<KnownToken> {
        let entries = self.entries.lock().clone();
        let now = token_time();
        let is_revoked = |token: &KnownToken| revoked.contains(&TokenClaims::new(token.id, token.role, token.expires));
        entries
            .into_values()
            .filter(|token| token.expires > now)
            .map(|token| KnownToken { is_revoked: is_revoked(&token), ..token })
            .collect()
    }
}
