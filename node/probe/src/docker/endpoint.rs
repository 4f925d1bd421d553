//! The address of a daemon: accepted forms and defaults. Also the messages that explain to people why a daemon does not respond.

use std::error::Error as _;
use std::io::ErrorKind;
use std::net::IpAddr;
use std::time::{Duration, Instant};
use std::{fmt, fs};

use bollard::errors::Error;
use probe_base::SourceId;
use probe_base::own_container::{host_path, lasting_path, path_on_host};
use tokio::time::timeout;

use super::client::DaemonClient;
use super::user_daemons;
use crate::container_texts::cut;

/// Docker's default socket on every distribution.
const DOCKER_SOCKET: &str = "/var/run/docker.sock";
/// Socket of podman's Docker-compatible API, if systemd's unit `podman.socket` is active.
const PODMAN_SOCKET: &str = "/run/podman/podman.sock";
/// Port that is used if the address of a daemon has no port. It is Docker's port for connections without encryption.
const TCP_PORT: u16 = 2375;
/// Longest accepted address, in bytes. The path of a Unix socket has at most 108 bytes (unix(7)).
const HOST_BYTES_MAX: usize = 512;

/// A daemon's address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DockerEndpoint {
    /// Path of a Unix socket.
    Unix(String),
    /// `host:port`, unencrypted.
    Tcp(String),
}

impl DockerEndpoint {
    /// The address of a runtime other than [`SourceId::Docker`]. `None` for Docker, whose address the operator can choose, and for
    /// sources without Docker's API.
    pub(super) fn of(runtime: SourceId) -> Option<Self> {
        let path = match runtime {
            SourceId::Podman => host_path(PODMAN_SOCKET),
            SourceId::UserPodman(_) | SourceId::UserDocker(_) => user_daemons::socket(runtime)?,
            _ => return None,
        };
        Some(Self::Unix(path))
    }

    /// Whether both addresses lead to the same socket. On some distributions, Docker's socket is a link to podman's.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        let real = |endpoint: &Self| match endpoint {
            Self::Unix(path) => fs::canonicalize(path).ok(),
            Self::Tcp(_) => None,
        };
        self == other || real(self).is_some_and(|path| real(other) == Some(path))
    }

    /// Whether the daemon is certainly on this host, so that its pids are valid here.
    pub(super) fn is_local(&self) -> bool {
        match self {
            Self::Unix(_) => true,
            Self::Tcp(address) => {
                let host = address.rsplit_once(':').map_or(address.as_str(), |(host, _)| host);
                let ip = host.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>();
                ip.map_or_else(|_| host.eq_ignore_ascii_case("localhost"), |ip| ip.is_loopback())
            }
        }
    }
}

impl fmt::Display for DockerEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unix(path) => f.write_str(path_on_host(path)),
            Self::Tcp(address) => write!(f, "tcp://{address}"),
        }
    }
}

/// An address that cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("Docker host {0:?}: use unix:///PATH or tcp://HOST:PORT")]
pub struct InvalidDockerHost(String);

impl std::str::FromStr for DockerEndpoint {
    type Err = InvalidDockerHost;

    fn from_str(text: &str) -> Result<Self, InvalidDockerHost> {
        parse(text).ok_or_else(|| InvalidDockerHost(text.chars().take(HOST_BYTES_MAX).collect()))
    }
}

fn parse(text: &str) -> Option<DockerEndpoint> {
    if text.len() > HOST_BYTES_MAX || text.contains(|c: char| c.is_control() || c.is_whitespace()) {
        return None;
    }
    if let Some(path) = text.strip_prefix("unix://") {
        return path.starts_with('/').then(|| DockerEndpoint::Unix(path.to_owned()));
    }
    let address = text.strip_prefix("tcp://").or_else(|| text.strip_prefix("http://"))?.trim_end_matches('/');
    let (host, port) = match address.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => (host, port.parse().ok()?),
        _ => (address, TCP_PORT),
    };
    let is_v6 = host.starts_with('[') && host.ends_with(']');
    let is_name = !host.is_empty() && !host.contains(['/', '@', '?', '#', ':', '[', ']']);
    (is_v6 || is_name).then(|| DockerEndpoint::Tcp(format!("{host}:{port}")))
}

/// The address of Docker: the one that the operator gave with `named`, else `environment`, the value of `$DOCKER_HOST`, else
/// Docker's default socket.
///
/// # Errors
/// [`InvalidDockerHost`] if the address has no accepted form.
pub(super) fn docker(named: Option<&str>, environment: Option<&str>) -> Result<DockerEndpoint, InvalidDockerHost> {
    let chosen = named.or(environment.filter(|host| !host.is_empty()));
    Ok(match chosen.map(str::parse).transpose()? {
        None => DockerEndpoint::Unix(host_path(DOCKER_SOCKET)),
        Some(DockerEndpoint::Unix(path)) => DockerEndpoint::Unix(lasting_path(path)),
        Some(tcp) => tcp,
    })
}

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
    fn only_a_unix_socket_or_a_loopback_address_is_certainly_local() {
        let cases = [
            ("unix:///run/docker.sock", true),
            ("tcp://127.0.0.1:2375", true),
            ("tcp://127.8.0.1", true),
            ("http://[::1]:2375", true),
            ("tcp://localhost", true),
            ("tcp://LocalHost:1", true),
            ("tcp://other:2375", false),
            ("tcp://localhost.example:2375", false),
            ("tcp://192.0.2.7:2375", false),
            ("tcp://[2001:db8::1]:2375", false),
        ];
        for (host, want) in cases {
            assert_eq!(host.parse::<DockerEndpoint>().expect("an address").is_local(), want, "{host}");
        }
    }

    #[test]
    fn a_docker_host_is_a_unix_socket_or_a_tcp_address() {
        let unix = |path: &str| Some(DockerEndpoint::Unix(path.to_owned()));
        let tcp = |address: &str| Some(DockerEndpoint::Tcp(address.to_owned()));
        let cases = [
            ("unix:///run/docker.sock", unix("/run/docker.sock")),
            ("tcp://10.0.0.1:2376", tcp("10.0.0.1:2376")),
            ("http://daemon:80/", tcp("daemon:80")),
            ("tcp://daemon", tcp("daemon:2375")),
            ("tcp://[::1]:2375", tcp("[::1]:2375")),
            ("tcp://[::1]", tcp("[::1]:2375")),
            ("tcp://::1", None),
            ("tcp://", None),
            ("tcp://daemon:port", None),
            ("tcp://user@daemon:1", None),
            ("unix://relative", None),
            ("ssh://daemon", None),
            ("https://daemon:2376", None),
            ("npipe:////./pipe/docker_engine", None),
            ("fd://", None),
            ("/var/run/docker.sock", None),
            ("unix:///a b", None),
            ("", None),
        ];
        for (text, want) in cases {
            assert_eq!(text.parse().ok(), want, "{text:?}");
        }
    }

    #[test]
    fn the_operators_address_goes_before_the_environment_and_the_default_socket() {
        let text = |named, environment| docker(named, environment).expect("good").to_string();
        assert_eq!(text(Some("unix:///a"), Some("unix:///b")), "/a");
        assert_eq!(text(None, Some("tcp://b:1")), "tcp://b:1");
        assert_eq!([text(None, Some("")), text(None, None)], [DOCKER_SOCKET, DOCKER_SOCKET]);
        let refused = docker(None, Some("ssh://b")).expect_err("no ssh");
        assert_eq!(refused.to_string(), r#"Docker host "ssh://b": use unix:///PATH or tcp://HOST:PORT"#);
    }

    #[test]
    fn a_link_leads_to_the_same_socket() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let [socket, link, other] =
            ["podman.sock", "docker.sock", "other.sock"].map(|name| directory.path().join(name));
        fs::write(&socket, "").expect("written");
        std::os::unix::fs::symlink(&socket, &link).expect("linked");
        let [socket, link, other] = [socket, link, other].map(|path| DockerEndpoint::Unix(path.display().to_string()));
        assert!(socket.is_same(&link) && link.is_same(&socket) && other.is_same(&other));
        assert!(!socket.is_same(&other) && !other.is_same(&link));
    }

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
