//! The identity of a running peer. The hub raises its epoch, and [`run`](crate::run) replaces its key.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;
use std::time::Instant;

use gossip::identity::key_conflict::RunStatements;
use gossip::identity::state_dir::StateDir;
use gossip::wire::signing::Ed25519;
use gossip::{Identity, IdentityError, PeerId};
use parking_lot::{Mutex, MutexGuard};
use tracing::warn;

use crate::control_setup::remove_certificate;
use crate::hub::CopiedKey;

/// An [`Identity`] that several threads use. It keeps the state directory locked while the peer changes its key.
#[derive(Clone)]
pub(crate) struct SharedIdentity {
    identity: Arc<Mutex<Identity>>,
    /// The peer ID at the start of this process.
    first_peer: PeerId,
}

impl SharedIdentity {
    pub(crate) fn new(identity: Identity) -> Self {
        Self { first_peer: identity.peer(), identity: Arc::new(Mutex::new(identity)) }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Identity> {
        self.identity.lock()
    }

    /// Whether this process has replaced its key.
    pub(crate) fn has_new_key(&self) -> bool {
        self.lock().peer() != self.first_peer
    }

    /// Creates the part of the hub that finds other runs with the current key.
    pub(crate) fn copied_key(&self) -> CopiedKey {
        let identity = self.lock();
        let shared = self.clone();
        let signatures = Ed25519::try_from(identity.keypair()).expect("an identity is an ed25519 key");
        let random_id = RandomState::new().hash_one(Instant::now());
        let statements = RunStatements::new(identity.peer(), Arc::new(signatures), random_id);
        CopiedKey::new(statements, Box::new(move |epoch| Ok(shared.lock().raise_epoch(epoch)?.epoch)))
    }

    /// Takes a new key, because another machine uses the same one.
    pub(crate) fn replace_key(&self, state_dir: &StateDir) {
        let mut identity = self.lock();
        let old = identity.peer();
        let stored = identity.replace_key();
        warn!(
            %old,
            new = %identity.peer(),
            "another machine uses this peer's key, because a state directory was copied: this peer takes a new key; its \
             earlier tokens are invalid, and `scope login` creates a new one"
        );
        if let Err(error) = stored.and(remove_certificate(state_dir).map_err(IdentityError::from)) {
            warn!(%error, "cannot store the new key: this peer takes another one at each start");
        }
    }
}
