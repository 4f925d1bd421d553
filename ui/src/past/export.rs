//! `GET /api/history/export`: a period of the recording as one file, for `scope show`.
//!
//! The recording writes the file into a temporary directory. The server opens the file and removes the directory at once, so the kernel
//! frees the space when the download ends, in whatever way. There is one export at a time, because each can be as large as the recording.
//! A client on this machine can end the export of another machine, and the local socket that of any other client. So nobody can keep it
//! from an operator.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Read as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use api::past::REDACTED_HEADER;
use axum::Extension;
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_LENGTH, CONTENT_TYPE, HeaderName};
use axum::response::{IntoResponse, Response};
use futures_util::{Stream, TryStreamExt as _, stream};
use history::recording::{ExportError, Recording};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;
use topology::Timestamp;
use topology::model::redaction::Redaction;

use super::{PastError, Period};
use crate::auth::Caller;
use crate::auth::audit::AuditedAction;
use crate::http::client::Client;
use crate::http::error::ApiError;
use crate::http::fair_limit::{FairLimit, Permit};
use crate::http::params::{Params, flag};
use crate::http::shared_params::Between;
use crate::http::source::RequestConnection;
use crate::past::PastApi;

/// Time after which the response begins although the file is not complete, because a request has only 30 s. A later failure cannot change
/// the status, so it breaks the connection.
const RESPONSE_AFTER: Duration = Duration::from_secs(20);

/// Time limit for a download, so that a slow client cannot prevent other exports for long. 256 MiB need it at 1.2 Mbit/s.
const DOWNLOAD_DEADLINE: Duration = Duration::from_secs(30 * 60);

/// Space that an export leaves free on the disk, even if it is as large as the recording.
const SPARE_BYTES: u64 = 16 << 20;

/// Size of the parts in which the file is read and sent.
const PART_BYTES: u64 = 128 * 1024;

/// The permit for the one export.
pub(super) struct Exports {
    /// It exists only while a file is written.
    directory: PathBuf,
    /// Decides which client may export.
    permit: FairLimit,
    /// Taken while a file exists. This can be a little longer than its client has the permit.
    disk: Arc<Semaphore>,
}

/// The right to export.
#[derive(Debug)]
struct ExportPermit {
    _disk: OwnedSemaphorePermit,
    _permit: Permit,
}

/// A complete file that has no name any more.
struct ExportedFile {
    file: File,
    /// Number of bytes that have not been read yet.
    bytes: u64,
    _permit: ExportPermit,
}

impl Exports {
    /// Also removes what a crash during an export has left in `parent`.
    pub(super) fn new(parent: &Path) -> Self {
        let directory = parent.join("export.tmp");
        let _ = fs::remove_dir_all(&directory);
        Self { directory, permit: FairLimit::new(1), disk: Arc::new(Semaphore::new(1)) }
    }

    /// Takes the permit, and waits until the previous file is gone. `lost` is cancelled if another client gets the permit.
    async fn permit(&self, client: Client, lost: CancellationToken) -> Result<ExportPermit, PastError> {
        let permit = self.permit.take_until(client, lost).ok_or(PastError::ExportInProgress)?;
        let disk = self.disk.clone().acquire_owned().await.expect("the semaphore is never closed");
        Ok(ExportPermit { _disk: disk, _permit: permit })
    }
}

/// A period of the recording as one file, for `scope show`.
#[utoipa::path(get, path = "/api/history/export", responses((status = 200, content_type = "application/vnd.sqlite3")),
    params(Between, ("redact" = Option<bool>, Query, description = "Leaves out environment variables, arguments and labels.")))]
pub(crate) async fn serve(
    State(api): State<Arc<PastApi>>,
    Extension(connection): Extension<RequestConnection>,
    caller: Caller,
    params: Params,
) -> Result<Response, ApiError> {
    let past = api.past()?;
    let response_at = Instant::now() + RESPONSE_AFTER;
    let period = Period::parse(&params.0, api.server.clock.now())?;
    let is_redacted = flag(&params, "redact");
    let redaction = if is_redacted { Redaction::ALL } else { Redaction::default() };
    let exports = past.exports.as_ref().ok_or(PastError::NoExportDirectory)?;
    let permit = exports.permit(caller.client, connection.end).await?;
    let from = period.from.map_or("the start".to_owned(), |from| from.to_string());
    let extent = if is_redacted { ", redacted" } else { "" };
    let action = AuditedAction::new(&api.auth, &caller, "export", &format!("from {from} to {}{extent}", period.to))?;
    let recording = past.recording.clone();
    let directory = exports.directory.clone();
    let mut writing = spawn_blocking(move || {
        let written = write(&recording, period, redaction, &directory);
        let _ = fs::remove_dir_all(&directory);
        action.record(written).map(|(file, bytes)| ExportedFile { file, bytes, _permit: permit })
    });
    let disposition = format!("attachment; filename=\"{}\"", file_name(period.to));
    let headers = [
        (CONTENT_TYPE, "application/vnd.sqlite3".to_owned()),
        (CONTENT_DISPOSITION, disposition),
        (HeaderName::from_static(REDACTED_HEADER), is_redacted.to_string()),
    ];
    if let Ok(written) = timeout_at(response_at, &mut writing).await {
        let file = written.map_err(failed)??;
        return Ok((headers, [(CONTENT_LENGTH, file.bytes)], Body::from_stream(file.parts())).into_response());
    }
    let parts = stream::once(async { writing.await?.map(ExportedFile::parts).map_err(io::Error::other) });
    Ok((headers, Body::from_stream(parts.try_flatten())).into_response())
}

/// Writes the file and opens it. Also returns its size.
fn write(
    recording: &Recording,
    period: Period,
    redaction: Redaction,
    directory: &Path,
) -> Result<(File, u64), PastError> {
    let status = recording.status();
    let from = period.start(status.from);
    DirBuilder::new().mode(0o700).create(directory).map_err(failed)?;
    let disk = rustix::fs::statvfs(directory).map_err(failed)?;
    let needed = status.bytes + SPARE_BYTES;
    if disk.f_bavail.saturating_mul(disk.f_frsize) < needed {
        return Err(PastError::NoSpace { needed_mib: needed.div_ceil(1 << 20) });
    }
    let path = directory.join("export");
    recording.export(from, period.to, redaction, &path).map_err(|error| match error {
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
        stream::try_unfold(Some(self), move |rest| async move {
            match rest {
                None => Ok(None),
                Some(_) if Instant::now() >= deadline => Err(io::ErrorKind::TimedOut.into()),
                Some(rest) => spawn_blocking(move || rest.read_part()).await?.map(Some),
            }
        })
    }

    /// The next part, and the rest of the file. The export ends before its last part is sent, so the client can start the next one at once.
    fn read_part(mut self) -> io::Result<(Bytes, Option<Self>)> {
        let length = self.bytes.min(PART_BYTES);
        let mut part = vec![0; length as usize];
        self.file.read_exact(&mut part)?;
        self.bytes -= length;
        Ok((part.into(), (self.bytes > 0).then_some(self)))
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn there_is_one_export_at_a_time_and_this_machine_has_priority() {
        let directory = tempfile::tempdir().expect("a directory");
        let exports = Exports::new(directory.path());
        let [one, other] = [1, 2].map(|last| Client::at([10, 0, 0, last].into()));
        let lost = CancellationToken::new();
        let running = exports.permit(one, lost.clone()).await.expect("a free permit");
        let refused = exports.permit(other, CancellationToken::new()).await;
        assert_eq!((refused.err(), lost.is_cancelled()), (Some(PastError::ExportInProgress), false));

        let mut of_root = Box::pin(exports.permit(Client::LOCAL_SOCKET, CancellationToken::new()));
        assert!((&mut of_root).now_or_never().is_none(), "the other file still exists");
        assert!(lost.is_cancelled());
        drop(running);
        of_root.await.expect("the permit");
    }
}
