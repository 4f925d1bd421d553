//! `GET /api/history/export`: a period of the recording as one file, for `scope show`.
//!
//! The recording writes the file into a temporary directory. The server opens the file and removes the directory at once, so the kernel
//! frees the space when the download ends, in whatever way. There is one export at a time, because each can be as large as the recording.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Read as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_LENGTH, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use futures_util::{Stream, TryStreamExt as _, stream};
use history::recording::{ExportError, Recording};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout};
use topology::Timestamp;

use super::{PastError, Period};
use crate::api::Params;
use crate::error::ApiError;
use crate::server_state::ServerState;

/// Time after which the answer begins although the file is not complete, because a request has only 30 s. A later failure cannot change
/// the status, so it breaks the connection.
const ANSWER_AFTER: Duration = Duration::from_secs(20);

/// Time limit for a download, so that a slow client cannot prevent other exports for long. 256 MiB need it at 1.2 Mbit/s.
const DOWNLOAD_DEADLINE: Duration = Duration::from_secs(30 * 60);

/// Space that an export leaves free on the disk, even if it is as large as the recording.
const SPARE_BYTES: u64 = 16 << 20;

/// Size of the parts in which the file is read and sent.
const PART_BYTES: u64 = 128 * 1024;

/// The place for the one export.
pub(super) struct Exports {
    /// It exists only while a file is written.
    directory: PathBuf,
    running: Arc<Semaphore>,
}

/// A complete file that has no name any more.
struct ExportedFile {
    file: File,
    bytes: u64,
    _running: OwnedSemaphorePermit,
}

impl Exports {
    /// Also removes what a crash during an export has left in `parent`.
    pub(super) fn new(parent: &Path) -> Self {
        let directory = parent.join("export.tmp");
        let _ = fs::remove_dir_all(&directory);
        Self { directory, running: Arc::new(Semaphore::new(1)) }
    }
}

/// `GET /api/history/export`.
pub(crate) async fn serve(State(server): State<Arc<ServerState>>, Params(query): Params) -> Result<Response, ApiError> {
    let past = server.past()?;
    let period = Period::parse(&query, server.clock.now())?;
    let exports = past.exports.as_ref().ok_or(PastError::NoExportDirectory)?;
    let running = exports.running.clone().try_acquire_owned().map_err(|_| PastError::ExportInProgress)?;
    let (recording, directory) = (past.recording.clone(), exports.directory.clone());
    let mut writing = spawn_blocking(move || {
        let written = write(&recording, period, &directory);
        let _ = fs::remove_dir_all(&directory);
        written.map(|(file, bytes)| ExportedFile { file, bytes, _running: running })
    });
    let disposition = format!("attachment; filename=\"{}\"", file_name(period.to));
    let headers = [(CONTENT_TYPE, "application/vnd.sqlite3".to_owned()), (CONTENT_DISPOSITION, disposition)];
    if let Ok(written) = timeout(ANSWER_AFTER, &mut writing).await {
        let file = written.map_err(failed)??;
        return Ok((headers, [(CONTENT_LENGTH, file.bytes)], Body::from_stream(file.parts())).into_response());
    }
    let parts = stream::once(async { writing.await?.map(ExportedFile::parts).map_err(io::Error::other) });
    Ok((headers, Body::from_stream(parts.try_flatten())).into_response())
}

/// Writes the file and opens it. Also returns its size.
fn write(recording: &Recording, period: Period, directory: &Path) -> Result<(File, u64), PastError> {
    let status = recording.status();
    let from = period.start(status.from);
    DirBuilder::new().mode(0o700).create(directory).map_err(failed)?;
    let disk = rustix::fs::statvfs(directory).map_err(failed)?;
    let needed = status.bytes + SPARE_BYTES;
    if disk.f_bavail.saturating_mul(disk.f_frsize) < needed {
        return Err(PastError::NoSpace { needed_mib: needed.div_ceil(1 << 20) });
    }
    let path = directory.join("export");
    recording.export(from, period.to, &path).map_err(|error| match error {
        ExportError::Empty { .. } => PastError::EmptyPeriod,
        error => failed(error),
    })?;
    let file = File::open(path).map_err(failed)?;
    let bytes = file.metadata().map_err(failed)?.len();
    Ok((file, bytes))
}

fn failed(error: impl std::error::Error) -> PastError {
    PastError::ExportFailed(error.to_string())
}

/// A name with the end of the period, such as `scope-20260131T140320Z.sqlite`.
fn file_name(to: Timestamp) -> String {
    let whole_seconds = Timestamp(to.0 - to.0 % 1000);
    format!("scope-{}.sqlite", whole_seconds.to_string().replace(['-', ':'], ""))
}

impl ExportedFile {
    /// The content. Each part is read when the client is ready for it.
    fn parts(self) -> impl Stream<Item = io::Result<Bytes>> + Send {
        let deadline = Instant::now() + DOWNLOAD_DEADLINE;
        stream::try_unfold(self, move |exported| async move {
            if Instant::now() >= deadline {
                return Err(io::ErrorKind::TimedOut.into());
            }
            spawn_blocking(move || exported.read_part()).await?
        })
    }

    /// The next part, and the rest of the file. `None` at its end.
    fn read_part(self) -> io::Result<Option<(Bytes, Self)>> {
        let mut part = Vec::new();
        (&self.file).take(PART_BYTES).read_to_end(&mut part)?;
        Ok((!part.is_empty()).then(|| (part.into(), self)))
    }
}
