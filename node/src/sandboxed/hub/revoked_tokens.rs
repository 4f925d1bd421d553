//! Spreads revoked tokens over the mesh. To revoke a token on all hosts, the operator key signs a statement. Each peer
//! publishes all statements that it knows. So a new peer gets all of them, even if the peers that published them first have
//! ended. In the mesh, a statement is an entry like a fact. But it does not describe a host, so the map does not use it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use access::{AccessTokenId, TokenVerifier};
use bytes::Bytes;
use gossip::{EntryChange, EntryKey};
use tokio::sync::watch;
use tracing::warn;
use ui::{RevokedToken, RevokedTokens};

use super::Hub;

/// Start of the keys of these entries. The rest of a key is the number of the token.
const KEY_PREFIX: &str = "revoked-login/";

/// The revoked tokens of this peer, and which of them are published.
#[derive(Debug)]
pub(crate) struct RevokedTokenSync {
    logins: RevokedTokens,
    /// Checks that the operator key has signed a statement.
    verifier: Arc<TokenVerifier>,
    changes: watch::Receiver<BTreeMap<AccessTokenId, RevokedToken>>,
    published: BTreeSet<EntryKey>,
}

impl RevokedTokenSync {
    pub(crate) fn new(logins: RevokedTokens, verifier: Arc<TokenVerifier>) -> Self {
        let mut changes = logins.changes();
        changes.mark_changed(); // the stored tokens are not published yet
        Self { logins, verifier, changes, published: BTreeSet::new() }
    }

    /// Waits until a token is revoked. Cancel safe.
    pub(super) async fn changed(&mut self) {
        // `logins` holds the sender, so the channel does not close.
        let _ = self.changes.changed().await;
    }

    /// Learns revoked tokens from the entries of another peer.
    pub(super) fn learn(&self, changes: &[EntryChange]) {
        let entries = changes.iter().filter(|change| change.key.as_bytes().starts_with(KEY_PREFIX.as_bytes()));
        let statements = entries.filter_map(|change| str::from_utf8(change.value.as_deref()?).ok());
        self.logins.learn(statements, &self.verifier);
    }

    /// The entries to publish. The value `None` removes an entry.
    fn take_changes(&mut self) -> Vec<(EntryKey, Option<Bytes>)> {
        let logins = self.changes.borrow_and_update();
        let statements = logins.values().filter_map(|login| Some((login.id, login.statement.clone()?)));
        let entries: BTreeMap<EntryKey, Bytes> =
            statements.map(|(login, statement)| (entry_key(login), Bytes::from(statement))).collect();
        let expired = self.published.iter().filter(|key| !entries.contains_key(*key)).map(|key| (key.clone(), None));
        let mut changes: Vec<_> = expired.collect();
        self.published = entries.keys().cloned().collect();
        changes.extend(entries.into_iter().map(|(key, statement)| (key, Some(statement))));
        changes
    }
}

fn entry_key(AccessTokenId(login): AccessTokenId) -> EntryKey {
    EntryKey::new(format!("{KEY_PREFIX}{login}").as_bytes()).expect("the key is short")
}

impl Hub {
    /// Publishes the revoked tokens. Entries that are already published cost nothing.
    pub(super) fn publish_revoked_tokens(&mut self) {
        let Some(member) = &mut self.member else { return };
        let changes = member.revoked_tokens.take_changes();
        if let Err(error) = self.mesh.publish(self.now(), changes) {
            warn!(%error, "some hosts may not learn of a revoked token: revoke it there too");
        }
    }
}
