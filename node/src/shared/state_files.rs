//! The JSON files in the state directory that a peer can do without.
//!
//! A disk that is full, read-only or frozen is a reason to notify. So the sandboxed process never waits for a write, and the privileged
//! process keeps a copy of its files in memory, for the next sandboxed process.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use state_dir::StateDir;
use tokio::sync::{mpsc, watch};
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::{info, warn};

use crate::shared::channel::ToPrivileged;

/// Maximum size of a file that is read.
const BYTES_MAX: u64 = 32 << 20;

/// Time until a failed write is repeated.
const RETRY: Duration = Duration::from_secs(30);

/// The privileged process keeps no copy of a larger file.
const COPY_BYTES_MAX: usize = 2 << 20;

/// Maximum size of all copies in the privileged process, with their names.
const COPIES_BYTES_MAX: usize = 8 << 20;

/// Maximum number of these copies.
const COPIES_MAX: usize = 64;

/// The files of the sandboxed process. All clones share them.
#[derive(Clone, Debug)]
pub(crate) struct StateFiles {
    directory: StateDir,
    files: Arc<watch::Sender<Files>>,
}

#[derive(Debug, Default)]
struct Files {
    /// The newest content of each file that was read or written.
    contents: BTreeMap<String, Arc<str>>,
    /// The names of those that the disk lacks.
    unsaved: BTreeSet<String>,
    /// The names of those that the privileged process lacks.
    uncopied: BTreeSet<String>,
}

/// The files of the last sandboxed process, in the privileged process. Their names and contents mean nothing there.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct FileCopies(BTreeMap<String, String>);

impl StateFiles {
    /// The `copies` replace the files in `directory`. Only [`Self::save`] writes to it.
    pub(crate) fn new(directory: StateDir, copies: FileCopies) -> Self {
        let contents: BTreeMap<_, _> = copies.0.into_iter().map(|(name, content)| (name, content.into())).collect();
        let files = Files { unsaved: contents.keys().cloned().collect(), contents, uncopied: BTreeSet::new() };
        Self { directory, files: Arc::new(watch::Sender::new(files)) }
    }

    /// Files in a new directory, which is removed with its guard.
    #[cfg(test)]
    pub(crate) fn temporary() -> (tempfile::TempDir, Self) {
        let guard = tempfile::tempdir().unwrap();
        let directory = StateDir::create(&guard.path().join("state")).unwrap();
        (guard, Self::new(directory, FileCopies::default()))
    }

    /// A missing or damaged file counts as empty.
    pub(crate) fn read<T: DeserializeOwned + Default>(&self, name: &str) -> T {
        let known = self.files.borrow().contents.get(name).cloned();
        let Some(content) = known.or_else(|| Some(read_text(&self.directory, name)?.into())) else {
            return T::default();
        };
        self.files.send_modify(|files| {
            files.contents.insert(name.to_owned(), content.clone());
            files.uncopied.insert(name.to_owned());
        });
        parse(&self.directory, name, &content)
    }

    /// Replaces the content of a file, and returns at once. An unchanged content costs no write.
    pub(crate) fn write(&self, name: &str, content: &impl Serialize) {
        let content: Arc<str> = serde_json::to_string(content).expect("plain data").into();
        self.files.send_if_modified(|files| {
            let is_new = files.contents.insert(name.to_owned(), content.clone()) != Some(content);
            if is_new {
                files.unsaved.insert(name.to_owned());
                files.uncopied.insert(name.to_owned());
            }
            is_new
        });
    }

    /// Writes the changed files to the disk. Runs until it is dropped.
    pub(crate) async fn save(self) {
        let mut is_failing = false;
        loop {
            let mut failure = None;
            for (name, content) in self.wait_for(|files| &files.unsaved).await {
                match self.write_to_disk(name.clone(), content.clone()).await {
                    Ok(()) => self.files.send_modify(|files| {
                        if files.contents.get(&name) == Some(&content) {
                            files.unsaved.remove(&name);
                        }
                    }),
                    Err(error) => failure = Some(error),
                }
            }
            match (&failure, std::mem::replace(&mut is_failing, failure.is_some())) {
                (Some(error), false) => {
                    warn!(error, "open problems and new settings will not outlast the end of this peer");
                }
                (None, true) => info!("the state directory works again"),
                _ => {}
            }
            if is_failing {
                sleep(RETRY).await;
            }
        }
    }

    /// Sends the changed files to the privileged process. Runs until the privileged process has ended.
    pub(crate) async fn copy(self, privileged: mpsc::Sender<ToPrivileged>) {
        loop {
            let changed = self.wait_for(|files| &files.uncopied).await;
            self.files.send_modify(|files| {
                files.uncopied.retain(|name| files.contents.get(name) != changed.get(name));
            });
            for (name, content) in changed {
                let content = (content.len() <= COPY_BYTES_MAX).then(|| content.to_string());
                if privileged.send(ToPrivileged::File { name, content }).await.is_err() {
                    return;
                }
            }
        }
    }

    /// Waits until the disk has all files. With a disk that fails, that is never.
    pub(crate) async fn saved(&self) {
        let _ = self.files.subscribe().wait_for(|files| files.unsaved.is_empty()).await;
    }

    /// Waits until a list has names, and returns their files.
    async fn wait_for(&self, list: fn(&Files) -> &BTreeSet<String>) -> BTreeMap<String, Arc<str>> {
        let mut changes = self.files.subscribe();
        let files = changes.wait_for(|files| !list(files).is_empty()).await.expect("this value has the sender");
        list(&files).iter().map(|name| (name.clone(), files.contents[name].clone())).collect()
    }

    async fn write_to_disk(&self, name: String, content: Arc<str>) -> Result<(), String> {
        let directory = self.directory.clone();
        let written = spawn_blocking(move || directory.write(&name, 0o600, content.as_bytes())).await;
        written.map_err(|error| error.to_string())?.map_err(|error| crate::shared::with_causes(&error))
    }
}

impl FileCopies {
    /// Replaces a copy. Without a content, or without room for it, the next sandboxed process reads the file.
    pub(crate) fn set(&mut self, name: String, content: Option<String>) {
        self.0.remove(&name);
        let bytes: usize = self.0.iter().map(|(name, content)| name.len() + content.len()).sum();
        let fits =
            |content: &String| self.0.len() < COPIES_MAX && bytes + name.len() + content.len() <= COPIES_BYTES_MAX;
        if let Some(content) = content.filter(fits) {
            self.0.insert(name, content);
        }
    }
}

pub(crate) fn json(content: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(content).expect("plain data")
}

/// Reads a file of the privileged process. A missing or damaged file counts as empty.
pub(crate) fn read<T: DeserializeOwned + Default>(directory: &StateDir, name: &str) -> T {
    read_text(directory, name).map_or_default(|content| parse(directory, name, &content))
}

fn read_text(directory: &StateDir, name: &str) -> Option<String> {
    let file = directory.read(name, BYTES_MAX).inspect_err(|error| warn!(%error, "cannot read {name}"));
    Some(String::from_utf8_lossy(&file.ok()??.bytes?).into_owned())
}

/// A file that cannot be parsed is renamed, so that the next write does not destroy it.
fn parse<T: DeserializeOwned + Default>(directory: &StateDir, name: &str, content: &str) -> T {
    serde_json::from_str(content).unwrap_or_else(|error| {
        let kept = format!("{name}.old");
        match directory.rename(name, &kept) {
            Ok(()) => warn!(%error, "{name} is damaged or from an older version, and was renamed to {kept}; you can delete it"),
            Err(_) => warn!(%error, "{name} is damaged or from an older version, and is ignored"),
        }
        T::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_next_sandboxed_process_gets_the_files_that_the_disk_has_refused_and_writes_them_later() {
        let (_guard, first) = StateFiles::temporary();
        first.directory.write("old", 0o600, b"1").unwrap();
        assert_eq!(first.read::<u8>("old"), 1);
        first.write("new", &2);
        let (privileged, mut messages) = mpsc::channel(1);
        tokio::spawn(first.copy(privileged));
        let mut copies = FileCopies::default();
        while copies.0.len() < 2 {
            let Some(ToPrivileged::File { name, content }) = messages.recv().await else { panic!("no file") };
            copies.set(name, content);
        }

        let (_guard, empty) = StateFiles::temporary();
        let next = StateFiles::new(empty.directory.clone(), copies);
        assert_eq!(["old", "new"].map(|name| next.read::<u8>(name)), [1, 2]);
        tokio::spawn(next.clone().save());
        next.saved().await;
        assert_eq!(empty.read::<u8>("new"), 2);
    }

    #[test]
    fn a_hostile_sandboxed_process_cannot_fill_the_memory_of_the_privileged_process() {
        for bytes in [1, COPY_BYTES_MAX] {
            let mut copies = FileCopies::default();
            (0..100).for_each(|number| copies.set(number.to_string(), Some("x".repeat(bytes))));
            assert!(copies.0.len() <= COPIES_MAX && copies.0.len() * bytes <= COPIES_BYTES_MAX);
        }
    }
}
