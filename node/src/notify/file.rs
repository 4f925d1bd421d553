//! Stores what a target knows, so that a restart of the peer repeats no message and loses none.

use gossip::identity::state_dir::StateDir;
use probe::SourceId;
use tokio::task::spawn_blocking;
use tracing::warn;

use super::Announcement;

/// Maximum size of a file that is read.
const BYTES_MAX: u64 = 32 << 20;

pub(super) struct AnnouncementFile {
    directory: StateDir,
    name: String,
    /// The last content that this peer has read, or has tried to write.
    content: Vec<u8>,
}

impl AnnouncementFile {
    /// Also returns its announcements. A missing or damaged file has none.
    pub(super) fn open(directory: StateDir, source: SourceId) -> (Self, Vec<Announcement>) {
        let name = format!("{source}.json");
        let file = directory.read(&name, BYTES_MAX).inspect_err(|error| warn!(%error, "cannot read {name}"));
        let content = file.ok().flatten().and_then(|file| file.bytes).unwrap_or_else(|| b"[]".to_vec());
        let announcements = serde_json::from_slice(&content).unwrap_or_default();
        (Self { directory, name, content }, announcements)
    }

    /// Writes in the background, because a disk that hangs is a reason to notify. Returns the task, if there is something to write.
    pub(super) fn save(&mut self, announcements: &[Announcement]) -> Option<tokio::task::JoinHandle<()>> {
        let content = serde_json::to_vec(announcements).expect("plain data");
        if content == self.content {
            return None;
        }
        self.content.clone_from(&content);
        let (directory, name) = (self.directory.clone(), self.name.clone());
        Some(spawn_blocking(move || {
            if let Err(error) = directory.write(&name, 0o600, &content) {
                warn!(%error, "a restart would repeat the notifications about open problems");
            }
        }))
    }
}
