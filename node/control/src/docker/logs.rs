//! Reads the log of a container.
//!
//! Docker ends the stream of a followed log when the container stops, and sometimes when it rotates the file. The reader then
//! continues at the same place, until the container is removed.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{FutureExt as _, stream};
use host_controls::{ControlError, ControlFuture, LogOptions, Output, OutputStream};
use http_body_util::BodyExt as _;
use hyper::Response;
use hyper::body::Incoming;
use jiff::Timestamp;
use limits::backoff;
use tokio::time::{sleep, timeout};
use topology::ContainerId;

use super::client::{DockerClient, DockerRequest};
use super::frames::OutputDecoder;
use super::log_text::{LogFormat, LogPosition, LogText};
use super::no_such_container;

/// After a stream has ended, the reader waits this long before it checks whether there are new logs.
const RESUME_BACKOFF: Duration = Duration::from_millis(500);

/// Longest wait before the check for new logs. The wait doubles while there are none. This saves work if Docker cannot read a part
/// of the log, because it then reads the whole file again for each request.
const RESUME_BACKOFF_MAX: Duration = Duration::from_secs(8);

/// Time limit for the start of a response. After it, the reader assumes that the daemon waits for the first line of a followed log.
const SILENT_AFTER: Duration = Duration::from_secs(1);

/// Starts to read a log.
pub(super) async fn read(
    client: DockerClient,
    id: ContainerId,
    options: LogOptions,
) -> Result<OutputStream, ControlError> {
    let container = client.container(&id).await?;
    let is_tty = container.has_terminal();
    let lines = options.tail.map_or_else(|| "all".to_owned(), |lines| lines.to_string());
    // Docker needs much time to add timestamps. So this requests them only if the user wants them, or if the reader may have to
    // continue at one.
    let has_times = options.follow || options.timestamps;
    let query = format!("timestamps={}&since={}&tail={lines}", u8::from(has_times), options.since.max(0));
    let response = request(&client, &id, options.follow, &query).await.map_err(|error| match error {
        ControlError::NotPossible(_) if !can_be_read(container.log_driver()) => {
            let driver = container.log_driver();
            ControlError::NotPossible(format!(
                "Docker cannot read the logs of this container: its log driver is {driver}"
            ))
        }
        error => no_such_container(&id, error),
    })?;
    // Without old lines, there may be no timestamp at which to continue. The reader then continues from now.
    let since = if options.tail == Some(0) {
        Timestamp::now()
    } else {
        Timestamp::from_second(options.since).unwrap_or_default()
    };
    let reader = LogReader {
        client,
        id,
        follow: options.follow,
        since,
        last_run: container.last_run(),
        response: Some(response),
        decoder: OutputDecoder::new(is_tty),
        text: if has_times {
            let drops_line_ends = !matches!(container.log_driver(), "json-file" | "journald" | "k8s-file");
            LogText::new(LogFormat { has_terminal: is_tty, timestamps: options.timestamps, drops_line_ends })
        } else {
            LogText::plain()
        },
        is_tty,
        resumed: None,
        empty_responses: 0,
    };
    Ok(Box::pin(stream::try_unfold(reader, |mut reader| async move {
        let output = reader.next().await?;
        Ok(output.map(|output| (output, reader)))
    })))
}

/// Whether Docker can read what this log driver has stored.
fn can_be_read(driver: &str) -> bool {
    matches!(driver, "json-file" | "local" | "journald")
}

async fn request(
    client: &DockerClient,
    id: &ContainerId,
    follow: bool,
    query: &str,
) -> Result<LogResponse, ControlError> {
    let path = format!("/containers/{id}/logs?stdout=1&stderr=1&follow={}&{query}", u8::from(follow));
    let request = DockerRequest::get(path);
    if !follow {
        return Ok(LogResponse::Arriving(client.send(request).await?.into()));
    }
    let client = client.clone();
    let request = request.limit(Duration::MAX);
    let mut response: ControlFuture<'static, _> = Box::pin(async move { client.send(request).await });
    match timeout(SILENT_AFTER, &mut response).await {
        Ok(response) => Ok(LogResponse::Arriving(response?.into())),
        Err(_) => Ok(LogResponse::Awaited(response)),
    }
}

/// The daemon's response to a request for logs.
enum LogResponse {
    /// It has not begun. Before version 5.3, podman responds to a request for a followed log only when there is a line, which can take
    /// days.
    Awaited(ControlFuture<'static, Response<Incoming>>),
    Arriving(Box<Response<Incoming>>),
}

struct LogReader {
    client: DockerClient,
    id: ContainerId,
    follow: bool,
    /// Where to continue if no message has been read.
    since: Timestamp,
    is_tty: bool,
    /// The last run of the container before the current response began.
    last_run: (String, String),
    /// The current response of Docker. `None` if it has ended.
    response: Option<LogResponse>,
    decoder: OutputDecoder,
    text: LogText,
    /// Where the current response began. `None` for the first response.
    resumed: Option<[LogPosition; 2]>,
    /// Number of responses in a row without anything new.
    empty_responses: u32,
}

impl LogReader {
    async fn next(&mut self) -> io::Result<Option<Output>> {
        loop {
            if let Some(output) = self.text.pop_complete() {
                return Ok(Some(output));
            }
            let response = match &mut self.response {
                Some(LogResponse::Arriving(response)) => response,
                Some(LogResponse::Awaited(response)) => {
                    self.response = match response.await {
                        Ok(response) => Some(LogResponse::Arriving(response.into())),
                        Err(error) if self.resumed.is_some() && is_removed(&error) => None,
                        Err(error) => return Err(io::Error::other(error)),
                    };
                    continue;
                }
                None => {
                    if let Some(output) = self.text.pop() {
                        return Ok(Some(output));
                    }
                    if !self.follow || !self.resume().await? {
                        return Ok(None);
                    }
                    continue;
                }
            };
            // podman repeats nothing, and gives the same time to all lines that it has read at once.
            self.text.may_repeat = self.follow && !response.headers().contains_key("libpod-api-version");
            // Docker sends each line separately. Lines that have already arrived are joined.
            let frame = match response.frame().now_or_never() {
                Some(frame) => frame,
                None if !self.text.is_empty() => return Ok(self.text.pop()),
                None => response.frame().await,
            };
            match frame.transpose().map_err(io::Error::other)? {
                Some(frame) => self.push(frame.into_data().unwrap_or_default())?,
                None => self.response = None,
            }
        }
    }

    fn push(&mut self, mut bytes: Bytes) -> io::Result<()> {
        while let Some(piece) = self.decoder.next(&mut bytes)? {
            self.text.push(piece);
        }
        Ok(())
    }

    /// Waits until the container may have new logs, and continues to read them. Returns false if the container has been removed.
    async fn resume(&mut self) -> io::Result<bool> {
        let has_new = self.resumed.as_ref() != Some(self.text.positions());
        self.empty_responses = if has_new { 0 } else { self.empty_responses.saturating_add(1) };
        loop {
            sleep(backoff::delay(self.empty_responses.saturating_add(1), RESUME_BACKOFF, RESUME_BACKOFF_MAX)).await;
            let container = match self.client.container(&self.id).await {
                Ok(container) => container,
                Err(ControlError::NotFound(_)) => return Ok(false),
                Err(error) => return Err(io::Error::other(error)),
            };
            let last_run = container.last_run();
            if container.state.pid == 0 && last_run == self.last_run {
                continue;
            }
            let since = self.text.resume().parse().unwrap_or(self.since);
            match request(&self.client, &self.id, self.follow, &format!("timestamps=1&since={}", unix_time(since)))
                .await
            {
                Ok(response) => self.response = Some(response),
                Err(error) if is_removed(&error) => continue,
                Err(error) => return Err(io::Error::other(error)),
            }
            self.last_run = last_run;
            self.resumed = Some(self.text.positions().clone());
            self.decoder = OutputDecoder::new(self.is_tty);
            return Ok(true);
        }
    }
}

/// Whether Docker refuses a log that it has sent before, because it removes the container.
fn is_removed(error: &ControlError) -> bool {
    matches!(error, ControlError::NotFound(_) | ControlError::NotPossible(_))
}

/// A time in seconds since 1970, as Docker accepts it.
fn unix_time(time: Timestamp) -> String {
    format!("{}.{:09}", time.as_second(), time.subsec_nanosecond())
}

#[cfg(test)]
mod tests {
    use futures_util::StreamExt as _;
    use probe::docker::DockerEndpoint;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{UnixListener, UnixStream};
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn a_log_can_be_followed_although_the_daemon_responds_only_with_the_first_line() {
        let directory = tempfile::tempdir().unwrap();
        let socket = directory.path().join("podman.sock");
        let listener = UnixListener::bind(&socket).unwrap();
        let accept = async || -> UnixStream {
            let (mut stream, _) = listener.accept().await.unwrap();
            assert_ne!(stream.read(&mut [0; 4096]).await.unwrap(), 0);
            stream
        };
        let (print, printed) = oneshot::channel();
        let daemon = async {
            let inspected = include_str!("../../../probe/tests/fixtures/docker/inspect-web.json");
            let head = format!("HTTP/1.0 200 OK\r\ncontent-length: {}\r\n\r\n", inspected.len());
            accept().await.write_all((head + inspected).as_bytes()).await.unwrap();
            let mut logs = accept().await;
            printed.await.unwrap();
            let head = b"HTTP/1.0 200 OK\r\n\r\n\x01\0\0\0\0\0\0\x23";
            logs.write_all(&[&head[..], b"2026-12-01T12:00:00.000000000Z one\n"].concat()).await.unwrap();
            logs // returned, so that the log does not end
        };
        let reader = async {
            let endpoint = DockerEndpoint::Unix(socket.to_str().unwrap().to_owned());
            let client = DockerClient { endpoint, user: None };
            let follow = LogOptions { follow: true, ..LogOptions::default() };
            let mut logs = read(client, ContainerId::new(&"a".repeat(64)).unwrap(), follow).await.unwrap();
            print.send(()).unwrap();
            logs.next().await.unwrap().unwrap()
        };
        let (_logs, output) = tokio::join!(daemon, reader);
        assert_eq!(output.bytes, "one\n");
    }

    #[test]
    fn the_time_of_a_message_becomes_a_time_that_docker_accepts() {
        let cases = [
            ("2026-12-01T12:00:01.020000003Z", "1796126401.020000003"),
            ("2026-12-01T13:00:01+01:00", "1796126401.000000000"),
        ];
        for (time, want) in cases {
            assert_eq!(unix_time(time.parse().unwrap()), want, "{time:?}");
        }
    }
}
