//! The address of a daemon: accepted forms and defaults. Also the messages that explain to people why a daemon does not respond.

use std::net::IpAddr;
use std::{fmt, fs};

use probe_base::SourceId;
use probe_base::own_container::{host_path, lasting_path, path_on_host};

use super::user_daemons;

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
}
