//! Tokens that were revoked before they expired. The list is in memory and, if the caller names a file, also in this file.
//!
//! A token of the operator key is valid on all hosts. So its revocation must reach all hosts. For this, the operator key signs a
//! **statement**. This is a second token, which allows only the revocation of the first one. Without the operator key, no host can revoke tokens on
//! other hosts. Anyone may pass a statement on, so it also reaches hosts that were switched off.
//!
//! ```text
//! POST /api/logins/revoked ─▶ RevokedTokens ─ changes ─▶ facts of this host ══ mesh ══ facts of other hosts ─ learn ─▶ RevokedTokens
//! ```

use std::collections::{BTreeMap, HashSet};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use access::{
    AccessTokenId, Authority, Role, SignedRequest, TokenClaims, TokenError, TokenForm, TokenVerifier, VerifiedToken,
};
use api::auth::REVOKE_ROUTE;
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tracing::warn;

use super::audit::AuditLog;
use super::stored_list::StoredList;
use crate::server::clock::token_time;

/// Maximum number of revoked tokens that have not expired. A revocation needs a token with the role `host`, the operator key or root. So
/// only a faulty script reaches this limit.
pub(crate) const REVOKED_MAX: usize = 4096;

/// A statement for all tokens also revokes new ones until its time has come. So this time may be only slightly in the future.
const FUTURE_MAX: SignedDuration = SignedDuration::from_mins(5);

/// A statement has this text instead of the nonce of a signed request, because it can be used any number of times.
const STATEMENT: &str = "revoke";

/// The same for a statement that revokes all older tokens.
const STATEMENT_FOR_ALL: &str = "revoke all";

/// A revoked token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RevokedToken {
    /// Number of the token.
    pub id: AccessTokenId,
    /// End of the token. After it, the revocation is forgotten.
    pub expires: Timestamp,
    /// The statement that revokes the token on other hosts. `None` if the token is valid on this host only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub statement: Option<String>,
    /// Whether all tokens that are older than `id` are revoked too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub all: bool,
}

impl RevokedToken {
    /// The text for the audit log.
    pub(super) fn description(&self) -> String {
        let tokens = if self.all { "all tokens".to_owned() } else { self.id.to_string() };
        if self.statement.is_some() { format!("{tokens} on all hosts, signed by the operator") } else { tokens }
    }
}

/// Why a token cannot be revoked.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RevokeError {
    #[error("{REVOKED_MAX} tokens are revoked, which is the limit; use `scope login revoke --all` instead")]
    Full,
    #[error("the token is revoked until the peer restarts, but it cannot be stored: {0}")]
    NotStored(io::Error),
}

type Entries = BTreeMap<AccessTokenId, RevokedToken>;

/// The revoked tokens. All clones share them. The default is only in memory.
#[derive(Clone, Debug, Default)]
pub struct RevokedTokens {
    entries: Arc<watch::Sender<Entries>>,
    file: StoredList,
    audit: Option<AuditLog>,
}

impl RevokedTokens {
    /// The list in a file. Without the file, the list is empty.
    ///
    /// # Errors
    /// If the file exists but cannot be read. A peer must not start without the list, because revoked tokens would be valid again.
    pub fn open(file: PathBuf) -> io::Result<Self> {
        let file = StoredList::at(file);
        let entries = file.read::<RevokedToken>()?.into_iter().map(|entry| (entry.id, entry)).collect();
        Ok(Self { entries: Arc::new(watch::Sender::new(entries)), file, audit: None })
    }

    /// Writes the revocations that this host [learns](Self::learn) to an audit log.
    #[must_use]
    pub fn recording_in(self, audit: AuditLog) -> Self {
        Self { audit: Some(audit), ..self }
    }

    /// The statement that revokes a token on all hosts, if the operator key signs it. `expires` is the end of the token, or a later time.
    #[must_use]
    pub fn statement(id: AccessTokenId, expires: Timestamp) -> TokenClaims {
        let request = SignedRequest::new(STATEMENT, "POST", REVOKE_ROUTE);
        TokenClaims { request: Some(request), ..TokenClaims::new(id, Role::View, expires) }
    }

    /// The statement that revokes all tokens that are older than the new ID `id`. It never expires.
    #[must_use]
    pub fn statement_for_all(id: AccessTokenId) -> TokenClaims {
        let request = Some(SignedRequest::new(STATEMENT_FOR_ALL, "POST", REVOKE_ROUTE));
        TokenClaims { request, ..Self::statement(id, Timestamp::MAX) }
    }

    /// Adds statements that another host has sent, up to the first one that the operator key has not signed. `verifier` is that of this
    /// host.
    pub fn learn<'a>(&self, statements: impl IntoIterator<Item = &'a str>, verifier: &TokenVerifier) {
        let mut revoked = Vec::new();
        for statement in self.unknown(statements) {
            match read_statement(statement, verifier) {
                Ok(claims) => revoked.push(claims),
                // This is normal: by the clock of the other host, the token has not expired yet, or a newer version has signed it,
                // or the operator key was rotated.
                Err(
                    TokenError::Expired(_)
                    | TokenError::FromFuture
                    | TokenError::OtherMesh
                    | TokenError::UnknownRestriction,
                ) => {}
                // Honest hosts send only valid statements. A hostile host could send thousands of invalid ones, and checking them would
                // take seconds.
                Err(_) => break,
            }
        }
        for new in revoked.iter().filter(|new| !self.entries.borrow().contains_key(&new.id)) {
            self.audit.iter().for_each(|audit| audit.record_revocation(&new.description()));
        }
        self.extend(revoked);
    }

    /// Adds revocations without checking them.
    pub fn extend(&self, revoked: Vec<RevokedToken>) {
        if !revoked.is_empty()
            && let Err(error) = self.add_all(revoked, token_time())
        {
            warn!(%error, "cannot revoke some tokens");
        }
    }

    /// The statements that are not in the list, each once.
    fn unknown<'a>(&self, statements: impl IntoIterator<Item = &'a str>) -> Vec<&'a str> {
        let mut statements: Vec<_> = statements.into_iter().collect();
        if !statements.is_empty() {
            let entries = self.entries.borrow();
            let mut known: HashSet<_> = entries.values().filter_map(|entry| entry.statement.as_deref()).collect();
            statements.retain(|&statement| known.insert(statement));
        }
        statements
    }

    /// Reports each change of the list, to send the statements to other hosts.
    #[must_use]
    pub fn changes(&self) -> watch::Receiver<BTreeMap<AccessTokenId, RevokedToken>> {
        self.entries.subscribe()
    }

    pub(crate) fn contains(&self, token: &TokenClaims) -> bool {
        is_revoked(&self.entries.borrow(), token)
    }

    /// Waits until the token is revoked.
    pub(crate) async fn wait_for(&self, token: &TokenClaims) {
        // `self` holds the sender, so the channel does not close.
        let _ = self.changes().wait_for(|entries| is_revoked(entries, token)).await;
    }

    /// Revokes a token. Returns whether this has changed the list.
    pub(crate) fn add(&self, revoked: RevokedToken, now: Timestamp) -> Result<bool, RevokeError> {
        self.add_all(vec![revoked], now).map(|added| added > 0)
    }

    /// Revokes tokens. Returns the number of new and changed entries. The file is written once, after the list in memory has changed. So
    /// a check of a token, which reads this list, does not wait for the disk.
    fn add_all(&self, revoked: Vec<RevokedToken>, now: Timestamp) -> Result<usize, RevokeError> {
        let mut added = 0;
        let mut is_full = false;
        self.entries.send_if_modified(|entries| {
            entries.retain(|_, entry| entry.expires > now);
            for revoked in revoked {
                // An entry with a statement replaces one without, so that other hosts learn of the revocation.
                let is_better = |known: &RevokedToken| {
                    known.expires < revoked.expires || (known.statement.is_none() && revoked.statement.is_some())
                };
                if revoked.all && entries.len() >= REVOKED_MAX {
                    entries.retain(|id, known| !known.all || *id >= revoked.id);
                }
                match entries.get(&revoked.id) {
                    Some(known) if known.all || !is_better(known) => {}
                    None if entries.len() >= REVOKED_MAX + usize::from(revoked.all) => is_full = true,
                    _ => {
                        entries.insert(revoked.id, revoked);
                        added += 1;
                    }
                }
            }
            added > 0
        });
        // A repeated revocation must not succeed while the file lacks it.
        if added > 0 || self.file.is_behind() {
            self.file.write(|| self.entries.borrow().values().cloned().collect()).map_err(RevokeError::NotStored)?;
        }
        if is_full { Err(RevokeError::Full) } else { Ok(added) }
    }
}

fn is_revoked(entries: &Entries, token: &TokenClaims) -> bool {
    entries.contains_key(&token.id) || entries.values().any(|entry| entry.all && !token.is_newer_than(entry.id))
}

/// The token that a [statement](RevokedTokens::statement) revokes.
///
/// # Errors
/// If the text is no statement that is valid here.
pub(crate) fn read_statement(statement: &str, verifier: &TokenVerifier) -> Result<RevokedToken, TokenError> {
    let VerifiedToken { claims, authority, form } = verifier.verify(statement, token_time())?;
    let TokenClaims { id, expires, request, .. } = claims;
    let [one, all] =
        [STATEMENT, STATEMENT_FOR_ALL].map(|text| request == Some(SignedRequest::new(text, "POST", REVOKE_ROUTE)));
    if authority != Authority::Operator || form != TokenForm::Direct || !(one || all) {
        return Err(TokenError::Invalid);
    }
    if all && id.created().duration_since(token_time()) > FUTURE_MAX {
        return Err(TokenError::FromFuture);
    }
    Ok(RevokedToken { id, expires, statement: Some(statement.to_owned()), all })
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileTypeExt as _;

    use access::{Issuer, TokenKey};

    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).expect("a time")
    }

    fn revoked(id: u64, expires: i64) -> RevokedToken {
        RevokedToken { id: AccessTokenId(id), expires: at(expires), statement: None, all: false }
    }

    fn token(id: u64) -> TokenClaims {
        TokenClaims::new(AccessTokenId(id), Role::Exec, at(1000))
    }

    #[test]
    fn revoked_tokens_survive_a_restart_until_they_expire() {
        let directory = tempfile::tempdir().expect("a directory");
        let file = directory.path().join("revoked.json");
        let logins = RevokedTokens::open(file.clone()).expect("an empty list");
        assert!(logins.add(revoked(1, 100), at(0)).expect("stored"));
        assert!(!logins.add(revoked(1, 100), at(0)).expect("known"));
        let again = RevokedTokens::open(file.clone()).expect("the stored list");
        assert!(again.contains(&token(1)));
        assert!(again.add(revoked(2, 300), at(200)).expect("stored"));
        assert!(!again.contains(&token(1)), "expired");
        std::fs::write(&file, "broken").expect("written");
        assert!(RevokedTokens::open(file).is_err());
    }

    #[test]
    fn only_the_operator_key_revokes_tokens_on_other_hosts() {
        let operator = |seed| TokenKey::new(&[seed; 32], Issuer::Operator { mesh: [7; 16] });
        let host = TokenKey::new(&[1; 32], Issuer::Host("a".to_owned()));
        let verifier = TokenVerifier::new(&host, Some(([7; 16], operator(2).public())), Vec::new()).expect("a key");
        let statement = RevokedTokens::statement(AccessTokenId(5), Timestamp::MAX);
        let logins = RevokedTokens::default();
        let claims = operator(2).sign(&TokenClaims { request: None, ..statement.clone() });
        let signed = operator(2).sign(&statement);
        for other in [host.sign(&statement), operator(3).sign(&statement), "x".to_owned(), claims] {
            logins.learn([&*other, &*signed], &verifier);
            assert!(!logins.contains(&token(5)), "the rest of a hostile host's statements is not checked");
        }
        logins.learn([&*signed], &verifier);
        assert!(logins.contains(&token(5)));
        assert!(logins.unknown([&*signed]).is_empty());
        let sent: Vec<_> = logins.changes().borrow().values().map(|entry| entry.statement.clone()).collect();
        assert_eq!(sent, [Some(signed)]);
    }

    #[tokio::test]
    async fn checks_of_tokens_do_not_wait_for_the_disk() {
        let directory = tempfile::tempdir().expect("a directory");
        let [file, new] = ["revoked.json", "revoked.new"].map(|name| directory.path().join(name));
        // This named pipe replaces the new file. The writer waits until the test reads the pipe.
        assert!(std::process::Command::new("mkfifo").arg(&new).status().expect("mkfifo").success());
        let logins = RevokedTokens::open(file.clone()).expect("an empty list");
        let writer = logins.clone();
        let mut changes = logins.changes();
        let batch = (0..100).map(|id| revoked(id, 100)).collect();
        let writer = std::thread::spawn(move || writer.add_all(batch, at(0)));
        changes.wait_for(|entries| entries.len() == 100).await.expect("the list exists");
        assert!(logins.contains(&token(99)));
        let written: Vec<RevokedToken> = serde_json::from_slice(&std::fs::read(&new).expect("a list")).expect("JSON");
        assert_eq!((written.len(), writer.join().expect("no panic").expect("stored")), (100, 100));
        let is_pipe = std::fs::metadata(&file).expect("a file").file_type().is_fifo();
        assert!(is_pipe, "the list was written only once");
    }

    #[test]
    fn the_number_of_revoked_tokens_is_limited() {
        let logins = RevokedTokens::default();
        for id in 0..REVOKED_MAX {
            assert!(logins.add(revoked(id as u64, 100), at(0)).expect("room"));
        }
        assert!(matches!(logins.add(revoked(u64::MAX, 100), at(0)), Err(RevokeError::Full)));
        for id in [1 << 20, 2 << 20] {
            assert!(logins.add(RevokedToken { all: true, ..revoked(id, 100) }, at(0)).expect("room for all"));
        }
        assert!(logins.contains(&token(0)));
    }

    #[test]
    fn revoking_all_tokens_spares_only_newer_ones() {
        let logins = RevokedTokens::default();
        let id = |second| AccessTokenId::new(at(second), [0, 7]).0;
        logins.add(RevokedToken { all: true, ..revoked(id(50), 2000) }, at(50)).expect("room");
        let random = 0x4f5e_6a7b_8c9d_0e1f;
        assert_eq!(
            [id(49), id(50) + 1, random, id(51)].map(|id| logins.contains(&token(id))),
            [true, true, true, false]
        );
    }

    #[test]
    fn a_delegated_key_cannot_sign_statements() {
        let operator = TokenKey::new(&[2; 32], Issuer::Operator { mesh: [7; 16] });
        let host = TokenKey::new(&[1; 32], Issuer::Host("a".to_owned()));
        let verifier =
            TokenVerifier::new(&host, Some(([7; 16], operator.public())), vec!["a".to_owned()]).expect("a key");
        let delegation =
            access::Delegation::new(&operator, TokenClaims { expires: Timestamp::MAX, ..token(5) }, [3; 32]);
        let statement = RevokedTokens::statement_for_all(AccessTokenId(5));
        let statement = TokenClaims { hosts: vec!["a".to_owned()], ..statement };
        assert!(read_statement(&operator.sign(&statement), &verifier).is_ok());
        assert_eq!(read_statement(&delegation.sign(&statement), &verifier), Err(TokenError::Invalid));
    }
}
