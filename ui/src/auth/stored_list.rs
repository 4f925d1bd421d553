//! A list in a file of JSON.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use rustix::fs::OFlags;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::server::render_limiter::blocking;

/// The file, and whether the last write has failed. A writer holds the lock. The default stores nothing.
#[derive(Clone, Debug, Default)]
pub(crate) struct StoredList(Option<Arc<Mutex<(PathBuf, bool)>>>);

impl StoredList {
    pub(crate) fn at(file: PathBuf) -> Self {
        Self(Some(Arc::new(Mutex::new((file, false)))))
    }

    /// Without the file, the list is empty.
    pub(crate) fn read<T: DeserializeOwned>(&self) -> io::Result<Vec<T>> {
        match self.0.as_ref().map(|file| fs::read(&file.lock().0)) {
            Some(Ok(bytes)) => Ok(serde_json::from_slice(&bytes)?),
            Some(Err(error)) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(Vec::new()),
        }
    }

    /// Writes a new file and then replaces the old one, so that a crash or a power failure leaves a complete list. Calls `list` after it
    /// has taken the lock, so that the last writer writes the newest list.
    pub(crate) fn write<T: Serialize>(&self, list: impl FnOnce() -> Vec<T>) -> io::Result<()> {
        blocking(|| self.replace_file(list))
    }

    fn replace_file<T: Serialize>(&self, list: impl FnOnce() -> Vec<T>) -> io::Result<()> {
        let Some(file) = &self.0 else { return Ok(()) };
        let (file, is_behind) = &mut *file.lock();
        *is_behind = true;
        let new = file.with_extension("new");
        let bytes = serde_json::to_vec(&list())?;
        let on_disk = OFlags::DSYNC.bits().cast_signed();
        let mut options = OpenOptions::new();
        options
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .custom_flags(on_disk)
            .open(&new)?
            .write_all(&bytes)?;
        fs::rename(&new, file).map(|()| *is_behind = false)
    }

    /// Whether the last write has failed. Waits for a write in progress.
    pub(crate) fn is_behind(&self) -> bool {
        self.0.as_ref().is_some_and(|file| blocking(|| file.lock().1))
    }
}
