//! Stores what a target knows, so that a restart of the peer repeats no message and loses none.

use gossip::identity::state_dir::StateDir;
use probe::SourceId;
use tokio::task::spawn_blocking;
use tracing::warn;

use super::Announcement;
use crate::state_files::{json, read};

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
        let announcements: Vec<Announcement> = read(&directory, &name);
        (Self { directory, name, content: json(&announcements) }, announcements)
    }

    /// Writes in the background, because a disk that hangs is a reason to notify. Returns the task, if there is something to write.
    pub(super) fn save(&mut self, announcements: &[Announcement]) -> Option<tokio::task::JoinHandle<()>> {
        let content = json(&announcements);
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
