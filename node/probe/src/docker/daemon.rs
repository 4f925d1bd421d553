//! Connects to a daemon, and explains why that fails.

use std::error::Error as _;
use std::io::ErrorKind;
use std::time::{Duration, Instant};

use bollard::errors::Error;
use probe_base::SourceId;
use tokio::time::timeout;

use super::client::DaemonClient;
use super::endpoint::DockerEndpoint;
use crate::container_texts::cut;

/// A daemon that responded.
#[derive(Clone, Debug)]
pub(super) struct DockerDaemon {
    pub(super) client: DaemonClient,
    pub(super) endpoint: DockerEndpoint,
    /// `docker` or `podman`.
    pub(super) runtime: &'static str,
    /// Time that the daemon needed for its first response.
    pub(super) responded_after: Duration,
}

/// Connects to the daemon of a source. The daemon usually responds within `patience`. After `limit`, the attempt fails.
pub(super) async fn connect(
    source: SourceId,
    endpoint: &DockerEndpoint,
    patience: Duration,
    limit: Duration,
) -> Result<DockerDaemon, DaemonFailure> {
    let started_at = Instant::now();
    let client = DaemonClient::new(endpoint.clone(), source.user()).map_err(|error| DaemonFailure::of(&error))?;
    let pong = timeout(limit, client.ping(patience)).await.map_err(|_| DaemonFailure::Silent(limit))?;
    let is_podman = pong.map_err(|error| DaemonFailure::of(&error))?.unwrap_or_else(|| is_podman(source));
    let runtime = if is_podman { "podman" } else { "docker" };
    Ok(DockerDaemon { client, endpoint: endpoint.clone(), runtime, responded_after: started_at.elapsed() })
}

fn is_podman(source: SourceId) -> bool {
    matches!(source, SourceId::Podman | SourceId::UserPodman(_))
}

/// Why a daemon cannot be used.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum DaemonFailure {
    /// The socket does not exist.
    Absent,
    /// Nothing listens at the socket.
    Refused,
    /// No permission to use the socket.
    Forbidden,
    /// No response in time.
    Silent(Duration),
    /// The daemon, or a proxy in front of it, does not allow the request.
    Denied(String),
    /// Anything else, such as a proxy that cannot reach the daemon.
    Other(String),
}

impl DaemonFailure {
    pub(super) fn of(error: &Error) -> Self {
        let text = match (error, error.source()) {
            (Error::DockerResponseServerError { status_code, message }, _) if message.is_empty() => {
                format!("status {status_code}")
            }
            (Error::DockerResponseServerError { status_code, message }, _) => {
                format!("status {status_code}: {message}")
            }
            (_, Some(cause)) => format!("{error}: {cause}"),
            (_, None) => error.to_string(),
        };
        let text = cut(&text, 200).to_owned();
        match error {
            Error::DockerResponseServerError { status_code: 400..=499, .. } => Self::Denied(text),
            Error::IOError { err } => match err.kind() {
                ErrorKind::NotFound => Self::Absent,
                ErrorKind::ConnectionRefused => Self::Refused,
                ErrorKind::PermissionDenied => Self::Forbidden,
                _ => Self::Other(text),
            },
            _ => Self::Other(text),
        }
    }

    /// A text for people: the problem, the address and what to do.
    pub(super) fn reason(&self, source: SourceId, endpoint: &DockerEndpoint) -> String {
        let is_podman = is_podman(source);
        let daemon = if is_podman { "podman" } else { "the Docker daemon" };
        match self {
            Self::Absent | Self::Refused if is_podman => {
                let user = if source.user().is_some() { "--user " } else { "" };
                format!(
                    "podman's API is off, so scope learns nothing new of its containers: \
                     `systemctl {user}enable --now podman.socket` starts it at {endpoint}"
                )
            }
            Self::Absent => {
                format!(
                    "no Docker daemon at {endpoint}: start one, name another with --docker-host, or use --no-docker"
                )
            }
            Self::Refused => {
                format!("nothing listens at {endpoint}: start the Docker daemon or name another with --docker-host")
            }
            Self::Forbidden if is_podman => format!("no permission to use {endpoint}: run as root"),
            Self::Forbidden => {
                format!("no permission to use {endpoint}: run as root or add this user to the group docker")
            }
            Self::Silent(timeout) => {
                let seconds = timeout.as_secs_f32();
                format!("{daemon} at {endpoint} did not respond within {seconds} s: is it stuck?")
            }
            Self::Denied(error) | Self::Other(error) => format!("{daemon} at {endpoint} failed: {error}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_of_a_request_says_what_is_wrong_with_the_daemon() {
        let io = |kind: ErrorKind| Error::IOError { err: kind.into() };
        let response =
            |status_code, message: &str| Error::DockerResponseServerError { status_code, message: message.to_owned() };
        let cases = [
            (io(ErrorKind::PermissionDenied), DaemonFailure::Forbidden),
            (io(ErrorKind::ConnectionRefused), DaemonFailure::Refused),
            (io(ErrorKind::NotFound), DaemonFailure::Absent),
            (io(ErrorKind::BrokenPipe), DaemonFailure::Other("broken pipe".to_owned())),
            (response(403, "no"), DaemonFailure::Denied("status 403: no".to_owned())),
            (response(502, ""), DaemonFailure::Other("status 502".to_owned())),
        ];
        for (error, want) in cases {
            assert_eq!(DaemonFailure::of(&error), want, "{error}");
        }
    }

    #[test]
    fn a_reason_names_the_socket_and_what_to_do() {
        let endpoint = DockerEndpoint::Unix("/run/d.sock".to_owned());
        let cases = [
            (SourceId::Docker, DaemonFailure::Absent, "--no-docker"),
            (SourceId::Docker, DaemonFailure::Refused, "start the Docker daemon"),
            (SourceId::Docker, DaemonFailure::Forbidden, "group docker"),
            (SourceId::Docker, DaemonFailure::Silent(Duration::from_millis(2500)), "2.5 s"),
            (SourceId::Docker, DaemonFailure::Other("code 500".to_owned()), "code 500"),
            (SourceId::Podman, DaemonFailure::Absent, "`systemctl enable --now podman.socket`"),
            (SourceId::UserPodman(7), DaemonFailure::Refused, "`systemctl --user enable --now podman.socket`"),
            (SourceId::Podman, DaemonFailure::Forbidden, "run as root"),
        ];
        for (source, failure, want) in cases {
            let reason = failure.reason(source, &endpoint);
            assert!(reason.contains(want) && reason.contains("/run/d.sock"), "{reason}");
        }
    }
}
