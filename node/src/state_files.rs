//! The JSON files in the state directory that a peer can do without.

use gossip::identity::state_dir::StateDir;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tracing::warn;

/// Maximum size of a file that is read.
const BYTES_MAX: u64 = 32 << 20;

pub(crate) fn json(content: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(content).expect("plain data")
}

/// A missing or damaged file counts as empty.
pub(crate) fn read<T: DeserializeOwned + Default>(directory: &StateDir, name: &str) -> T {
    let file = directory.read(name, BYTES_MAX).inspect_err(|error| warn!(%error, "cannot read {name}"));
    let Some(bytes) = file.ok().and_then(|file| file?.bytes) else { return T::default() };
    serde_json::from_slice(&bytes)
        .inspect_err(|error| warn!(%error, "{name} is damaged, and is ignored"))
        .unwrap_or_default()
}
