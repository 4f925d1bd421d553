//! The identity of the local peer: its key and its epoch. Both values are stored in the state directory.

pub mod key_conflict;
pub mod secret;

use std::fs::{File, TryLockError};
use std::path::PathBuf;

use libp2p_identity::Keypair;
use sha2::{Digest as _, Sha256};
use tracing::warn;

use crate::{Epoch, OriginId, PeerId};
use state_dir::{StateDir, StateDirError, StoredFile};

/// The ed25519 key pair in libp2p's protobuf encoding. Mode 0600.
const KEY_FILE: &str = "identity.key";
/// The epoch of the last run, as a decimal number.
const EPOCH_FILE: &str = "epoch";
/// Locked while the peer runs.
const LOCK_FILE: &str = "lock";

/// Domain separator of [`Identity::run_secret`]. Secrets that are derived from the key with another separator reveal nothing
/// about the run secret.
const RUN_SECRET_DOMAIN: &[u8] = b"scope run secret 1";

/// Maximum size of the key file and the epoch file. A key has 68 bytes and an epoch has up to 20 digits, so a longer file is
/// invalid.
const FILE_BYTES_MAX: u64 = 256;

/// The key and epoch of this run. The state directory stays locked while this value exists, because two peers with the same
/// key would overwrite each other's state on every host.
#[derive(Debug)]
pub struct Identity {
    keypair: Keypair,
    origin: OriginId,
    state_dir: StateDir,
    _lock: File,
}

/// Why the identity cannot be used. Each message contains the file and, if possible, a solution.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// A file cannot be read or written, or another user may control it.
    #[error(transparent)]
    StateDir(#[from] StateDirError),
    /// Another process holds the lock.
    #[error("{} is in use by another scope: stop it with `sudo scope stop`, or use another state directory", .0.display())]
    InUse(PathBuf),
    /// Other users can read or write the key.
    #[error("{} is accessible to other users (mode {mode:04o}): run chmod 600 on it", .path.display())]
    Permissions {
        /// The key file.
        path: PathBuf,
        /// Its permission bits.
        mode: u32,
    },
    /// The key file does not contain an ed25519 key.
    #[error("{} is not an ed25519 key: remove it to become a new peer", .0.display())]
    NotAKey(PathBuf),
    /// The epoch file does not contain a usable number.
    #[error(
        "{} is not an epoch: write a number to it that is higher than the epoch of any earlier run",
        .0.display()
    )]
    NotAnEpoch(PathBuf),
    /// The key file exists, but the epoch file does not. The peer cannot start again with epoch 1, because other peers
    /// ignore an epoch that is lower than the last one.
    #[error(
        "{} is missing: write a number to it that is higher than the epoch of any earlier run, or remove \
         {KEY_FILE} to become a new peer",
        .0.display()
    )]
    EpochLost(PathBuf),
}

impl Identity {
    /// Loads the identity from `state_dir` and starts a new run with the next epoch. Creates the identity if it does not
    /// exist. Blocks while it waits for the disk.
    ///
    /// If the disk is too full for the epoch or a new key, this run gets a temporary key. So two runs never have the same key and epoch.
    ///
    /// # Errors
    /// [`IdentityError`]. The epoch on disk may already be increased. A stored key is unchanged.
    pub fn open(state_dir: StateDir) -> Result<Identity, IdentityError> {
        let lock = lock(&state_dir)?;
        state_dir.remove_temporary_files()?;
        let stored = read_key(&state_dir)?;
        let epoch = next_epoch(&state_dir, stored.is_some())?;
        let keypair = match store_run(&state_dir, epoch, stored) {
            Ok(keypair) => keypair,
            Err(error) if error.is_disk_full() => {
                warn!(%error, "the disk is full: this run has a temporary key, and tokens of other runs are invalid");
                Keypair::generate_ed25519()
            }
            Err(error) => return Err(error.into()),
        };
        let key_path = state_dir.path_of(KEY_FILE);
        let peer = PeerId::try_from(keypair.public()).map_err(|_| IdentityError::NotAKey(key_path))?;
        Ok(Identity { keypair, origin: OriginId { peer, epoch }, state_dir, _lock: lock })
    }

    /// A secret of this run. Every call during a run returns the same value, and the next run has another secret. The mesh
    /// derives all random values from this secret, so these values are different in each run.
    #[must_use]
    pub fn run_secret(&self) -> [u8; 32] {
        let of_key = self.keypair.derive_secret(RUN_SECRET_DOMAIN).expect("an ed25519 key can derive secrets");
        let run = Sha256::new().chain_update(of_key).chain_update(self.origin.epoch.0.to_le_bytes());
        run.finalize().into()
    }

    /// Starts a new run with an epoch above `epoch`. This is necessary if other peers know another run with that epoch. The caller
    /// should [store](Self::store_epoch) the result. Otherwise the other peers have to tell a later run which epoch it needs.
    pub fn raise_epoch(&mut self, epoch: Epoch) -> Epoch {
        self.origin.epoch = Epoch(self.origin.epoch.max(epoch).0.saturating_add(1));
        self.origin.epoch
    }

    /// Stores the epoch of a run. Blocks while it waits for the disk.
    ///
    /// # Errors
    /// [`StateDirError`]
    pub fn store_epoch(state_dir: &StateDir, epoch: Epoch) -> Result<(), StateDirError> {
        write_epoch(state_dir, epoch.0)
    }

    /// The id of the peer that uses a state directory. `None` if it has no readable key. Changes nothing, and needs no lock.
    #[must_use]
    pub fn stored_peer(state_dir: &StateDir) -> Option<PeerId> {
        PeerId::try_from(read_key(state_dir).ok()??.public()).ok()
    }

    /// Becomes a new peer, because another machine uses the key. Blocks while it waits for the disk.
    ///
    /// # Errors
    /// [`IdentityError`] if the new key cannot be stored. This run has the new key nevertheless.
    pub fn replace_key(&mut self) -> Result<(), IdentityError> {
        self.keypair = Keypair::generate_ed25519();
        self.origin.peer = PeerId::try_from(self.keypair.public()).expect("the key is an ed25519 key");
        Ok(write_key(&self.state_dir, &self.keypair)?)
    }

    /// The id of this peer.
    #[must_use]
    pub fn peer(&self) -> PeerId {
        self.origin.peer
    }

    /// This peer and its current run.
    #[must_use]
    pub fn origin(&self) -> OriginId {
        self.origin
    }

    /// The key pair of this peer.
    #[must_use]
    pub fn keypair(&self) -> &Keypair {
        &self.keypair
    }
}

fn lock(state_dir: &StateDir) -> Result<File, IdentityError> {
    let file = state_dir.append(LOCK_FILE)?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(IdentityError::InUse(state_dir.path().to_owned())),
        Err(TryLockError::Error(source)) => {
            Err(StateDirError::Io { action: "lock", path: state_dir.path_of(LOCK_FILE), source }.into())
        }
    }
}

fn read_key(state_dir: &StateDir) -> Result<Option<Keypair>, IdentityError> {
    let path = state_dir.path_of(KEY_FILE);
    let Some(StoredFile { bytes, mode }) = state_dir.read(KEY_FILE, FILE_BYTES_MAX)? else {
        return Ok(None);
    };
    if mode & 0o077 != 0 {
        return Err(IdentityError::Permissions { path, mode });
    }
    match bytes.as_deref().map(Keypair::from_protobuf_encoding) {
        Some(Ok(keypair)) => Ok(Some(keypair)),
        _ => Err(IdentityError::NotAKey(path)),
    }
}

/// Writes the epoch of a new run, and a new key if none is stored. Returns the key of the run.
fn store_run(state_dir: &StateDir, epoch: Epoch, stored: Option<Keypair>) -> Result<Keypair, StateDirError> {
    // The epoch is written before a new key. So if there is a key but no epoch, the epoch was lost.
    write_epoch(state_dir, epoch.0)?;
    stored.map_or_else(|| create_key(state_dir), Ok)
}

fn create_key(state_dir: &StateDir) -> Result<Keypair, StateDirError> {
    let keypair = Keypair::generate_ed25519();
    write_key(state_dir, &keypair)?;
    Ok(keypair)
}

fn write_key(state_dir: &StateDir, keypair: &Keypair) -> Result<(), StateDirError> {
    let bytes = keypair.to_protobuf_encoding().expect("an ed25519 key has an encoding");
    state_dir.write(KEY_FILE, 0o600, &bytes)
}

/// The epoch on disk, plus one.
fn next_epoch(state_dir: &StateDir, has_key: bool) -> Result<Epoch, IdentityError> {
    let path = state_dir.path_of(EPOCH_FILE);
    let last = match state_dir.read(EPOCH_FILE, FILE_BYTES_MAX)? {
        Some(stored) => stored.bytes.as_deref().and_then(parse_epoch),
        None if has_key => return Err(IdentityError::EpochLost(path)),
        None => Some(0),
    };
    last.and_then(|last| last.checked_add(1)).map(Epoch).ok_or(IdentityError::NotAnEpoch(path))
}

fn write_epoch(state_dir: &StateDir, epoch: u64) -> Result<(), StateDirError> {
    state_dir.write_or_overwrite(EPOCH_FILE, format!("{epoch}\n").as_bytes())
}

fn parse_epoch(bytes: &[u8]) -> Option<u64> {
    std::str::from_utf8(bytes).ok()?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::PermissionsExt;
    use std::path::Path;

    use tempfile::TempDir;

    use super::*;

    #[test]
    fn a_restarted_peer_keeps_its_id_and_gets_the_next_epoch() {
        let dir = TempDir::new().unwrap();
        let state_dir = dir.path().join("not/yet/there");
        let first = open(&state_dir).unwrap().origin();
        let second = open(&state_dir).unwrap();
        assert_eq!(first.epoch, Epoch(1));
        assert_eq!(second.origin(), OriginId { epoch: Epoch(2), ..first });
        let signature = second.keypair().sign(b"said").unwrap();
        assert!(first.peer.verifies(b"said", &signature));
        assert_eq!(mode(&state_dir.join(KEY_FILE)), 0o600);
        assert_eq!(mode(&state_dir), 0o700);
    }

    #[test]
    fn the_epoch_can_be_raised_above_a_run_that_other_peers_know() {
        let dir = TempDir::new().unwrap();
        let mut identity = open(dir.path()).unwrap();
        let secret = identity.run_secret();
        assert_eq!(secret, identity.run_secret());
        // Columns: the epoch that other peers know; the local epoch after the call.
        for (known, want) in [(7, 8), (7, 9), (3, 10)] {
            assert_eq!(identity.raise_epoch(Epoch(known)), Epoch(want));
        }
        assert_ne!(secret, identity.run_secret());
        Identity::store_epoch(&identity.state_dir, identity.origin().epoch).unwrap();
        drop(identity);
        assert_eq!(open(dir.path()).unwrap().origin().epoch, Epoch(11));
    }

    #[test]
    fn a_new_key_is_used_even_if_it_cannot_be_stored() {
        let dir = TempDir::new().unwrap();
        let mut identity = open(dir.path()).unwrap();
        let first = identity.peer();
        identity.replace_key().unwrap();
        let second = identity.peer();
        // A directory in place of the temporary file makes the write fail, even for root.
        fs::create_dir(dir.path().join(".scope-new-identity.key")).unwrap();
        identity.replace_key().unwrap_err();
        assert!(first != second && ![first, second].contains(&identity.peer()));
        drop(identity);
        assert_eq!(open(dir.path()).unwrap().peer(), second);
    }

    #[test]
    fn only_one_peer_can_use_a_state_directory() {
        let dir = TempDir::new().unwrap();
        let running = open(dir.path()).unwrap();
        let error = open(dir.path()).unwrap_err();
        assert!(matches!(error, IdentityError::InUse(_)), "{error}");
        drop(running);
        assert_eq!(open(dir.path()).unwrap().origin().epoch, Epoch(2));
    }

    #[test]
    fn an_invalid_file_is_reported_and_not_changed() {
        let long = vec![b'1'; 1 << 20];
        // Columns: the file; its new content (`None`: the file is removed); its mode; a part of the error.
        let cases: [(&str, Option<&[u8]>, u32, &str); 10] = [
            (KEY_FILE, Some(b""), 0o600, "not an ed25519 key"),
            (KEY_FILE, Some(b"no key"), 0o600, "not an ed25519 key"),
            (KEY_FILE, Some(&long), 0o600, "not an ed25519 key"),
            (KEY_FILE, Some(b"no key"), 0o640, "accessible to other users (mode 0640)"),
            (EPOCH_FILE, Some(b""), 0o600, "not an epoch"),
            (EPOCH_FILE, Some(b"-1"), 0o600, "not an epoch"),
            (EPOCH_FILE, Some(b"18446744073709551615"), 0o600, "not an epoch"),
            (EPOCH_FILE, Some(b"\xff\xfe"), 0o600, "not an epoch"),
            (EPOCH_FILE, Some(&long), 0o600, "not an epoch"),
            (EPOCH_FILE, None, 0o600, "missing"),
        ];
        for (file, contents, mode, want) in cases {
            let dir = TempDir::new().unwrap();
            drop(open(dir.path()).unwrap());
            let path = dir.path().join(file);
            fs::remove_file(&path).unwrap();
            if let Some(contents) = contents {
                fs::write(&path, contents).unwrap();
                fs::set_permissions(&path, Permissions::from_mode(mode)).unwrap();
            }
            let error = open(dir.path()).unwrap_err().to_string();
            let named = error.starts_with(&path.display().to_string());
            assert!(named && error.contains(want), "{error}, expected {path:?} {want}");
            assert_eq!(fs::read(&path).ok().as_deref(), contents, "{path:?}");
        }
    }

    #[test]
    fn incomplete_files_of_earlier_runs_are_deleted_at_start() {
        let dir = TempDir::new().unwrap();
        // Columns: the file; whether it stays.
        let files = [
            (".scope-new-epoch", false),
            (".scope-new-identity.key", false),
            ("scope.log", true),
            ("notes.new", true),
            (".tmp", true),
        ];
        for (name, _) in files {
            fs::write(dir.path().join(name), "x").unwrap();
        }
        let running = open(dir.path()).unwrap();
        for (name, stays) in files {
            assert_eq!(dir.path().join(name).exists(), stays, "{name}");
        }
        // The second peer does not start, so it must not delete the temporary files of the first peer.
        fs::write(dir.path().join(".scope-new-epoch"), "x").unwrap();
        open(dir.path()).unwrap_err();
        assert!(dir.path().join(".scope-new-epoch").exists());
        drop(running);
    }

    fn open(state_dir: &Path) -> Result<Identity, IdentityError> {
        Identity::open(StateDir::create(state_dir)?)
    }

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().permissions().mode() & 0o7777
    }
}
