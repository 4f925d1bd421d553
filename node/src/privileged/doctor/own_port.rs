//! Checks the mesh port of this host. If no peer listens there, the doctor does, so that other peers can try to reach the port.

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;

use gossip::identity::secret::ClusterSecret;
use gossip::{Identity, PeerId};
use gossip_net::swarm::{self, DialError, PeerCheck, SwarmHandle, SwarmStartError};
use limits::UntrustedAddresses;
use state_dir::StateDir;
use tokio_util::sync::CancellationToken;

use super::{Check, CheckStatus};

const SUBJECT: &str = "mesh port";

/// The mesh port of this host, and the peer that responds there.
#[derive(Debug)]
pub struct OwnPort {
    /// The port that other hosts dial.
    pub(super) port: u16,
    /// The peer that responds there.
    pub(super) peer: PeerId,
    /// The peer that would run with the state directory of this host.
    pub(super) stored_peer: Option<PeerId>,
    /// The addresses of `--advertise-addr`.
    pub(super) advertised: Vec<SocketAddr>,
    /// The doctor's own listener. It ends when it is dropped.
    _listener: Option<SwarmHandle>,
}

impl OwnPort {
    /// Finds the peer that listens on the addresses, or listens on them until the result is dropped. `None` if neither is possible.
    pub async fn open(
        listen: &[SocketAddr],
        secret: Option<&ClusterSecret>,
        untrusted: &UntrustedAddresses,
    ) -> (Option<OwnPort>, Check) {
        let config = swarm::Config {
            listen: listen.to_vec(),
            secret: secret.cloned(),
            untrusted: untrusted.clone(),
            // Peers that try to join must not take the doctor for a host.
            links_max: 0,
            ..swarm::Config::with_new_key()
        };
        match swarm::start(config, CancellationToken::new()).await {
            Ok(swarm) => match swarm.listens.first().map(SocketAddr::port) {
                Some(port) => (
                    Some(OwnPort::new(port, swarm.peer, Some(swarm))),
                    CheckStatus::Ok.of(SUBJECT, format!("port {port} is free")),
                ),
                None => (None, CheckStatus::Unused.of(SUBJECT, "the peer has no address to listen on")),
            },
            Err(SwarmStartError::Listen { address, reason }) if reason.kind() == ErrorKind::AddrInUse => {
                Self::in_use(address, secret).await
            }
            Err(error) => (None, CheckStatus::Failed.of(SUBJECT, error.to_string())),
        }
    }

    fn new(port: u16, peer: PeerId, listener: Option<SwarmHandle>) -> OwnPort {
        OwnPort { port, peer, stored_peer: None, advertised: Vec::new(), _listener: listener }
    }

    /// Takes the advertised addresses and the key of this host. Other hosts then dial the port of the first advertised address.
    #[must_use]
    pub fn with_settings(self, advertised: &[SocketAddr], state_dir: &Path) -> OwnPort {
        let stored_peer = StateDir::open(state_dir).ok().flatten().and_then(|dir| Identity::stored_peer(&dir));
        let port = advertised.first().map_or(self.port, SocketAddr::port);
        OwnPort { port, stored_peer, advertised: advertised.to_vec(), ..self }
    }

    async fn in_use(address: SocketAddr, secret: Option<&ClusterSecret>) -> (Option<OwnPort>, Check) {
        let port = address.port();
        let problem = match PeerCheck::connect(dialable(address), secret).await {
            Ok(check) => {
                let own = OwnPort::new(port, check.peer(), None);
                return (
                    Some(own),
                    CheckStatus::Ok.of(SUBJECT, format!("the peer of this host listens on port {port}")),
                );
            }
            Err(DialError::Secret) => format!(
                "the peer on port {port} of this host has another secret than this check, or only one of them has a secret: \
                 give the peer and `scope doctor` the same --secret-file"
            ),
            Err(DialError::Timeout | DialError::Refused) => format!(
                "port {port} is in use, but does not respond even to this host: open TCP port {port} in the firewall, or stop the \
                 program that uses the port"
            ),
            Err(_) => format!("another program uses port {port}: stop it, or choose another port with --mesh-addr"),
        };
        (None, CheckStatus::Failed.of(SUBJECT, problem))
    }
}

/// An address at which this host reaches its own listener.
fn dialable(mut listener: SocketAddr) -> SocketAddr {
    match listener.ip() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => listener.set_ip(Ipv4Addr::LOCALHOST.into()),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => listener.set_ip(Ipv6Addr::LOCALHOST.into()),
        _ => {}
    }
    listener
}
