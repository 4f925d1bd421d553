//! Reasons of failed dials. They are derived from libp2p's errors and grouped by what a person or the mesh can do about
//! them.

use std::error::Error;
use std::io::{self, ErrorKind};
use std::net::IpAddr;

use libp2p::multiaddr::Multiaddr;
use libp2p::{TransportError, memory_connection_limits, swarm};

use super::setup::{TransportFailure, is_closed};
use gossip::PeerId;
use gossip::identity::key_conflict::KeyConflict;

/// Why a dial failed. The variants are ordered by how far the connection got, so the greatest of several errors is the most
/// useful one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum DialError {
    /// Any other error.
    #[error("{0}")]
    Other(String),
    /// No address was given.
    #[error("no address to dial")]
    NoAddress,
    /// The address is one of [`Config::untrusted`](super::Config::untrusted), so this peer neither dials nor accepts it.
    #[error(
        "{0} is refused, because it is a public address and the mesh has no secret: if it is your host, name it as a PEER, \
         or start this peer with `scope launch --allow-from {0}`"
    )]
    Untrusted(IpAddr),
    /// There is no route to the address.
    #[error("no route to this address")]
    Unreachable,
    /// No program listens on the port.
    #[error("connection refused")]
    Refused,
    /// No response within the timeout.
    #[error("no response in time")]
    Timeout,
    /// The other side closed the connection before the link was up. It may have reached its limit of neighbours, it may have
    /// banned this peer, or it may not be a `scope`.
    #[error("closed by the other side before the link was up: it may be full, refuse this peer, or not be a scope")]
    Dropped,
    /// The program that listens there does not speak the protocol of `scope`.
    #[error("the program that listens there is not a scope, or has an incompatible version")]
    NotScope,
    /// This host is untrusted to the other side.
    #[error(
        "{by} refuses this host, because {seen} is a public address and that peer has no secret: start it with \
         `scope launch --allow-from {seen}`, or give all hosts a secret from `scope secret new`"
    )]
    NotAllowed {
        /// The address of the other side.
        by: IpAddr,
        /// The address of this host, as the other side sees it.
        seen: IpAddr,
    },
    /// The handshake failed because the secrets differ, or because only one side has a secret.
    #[error("the secrets differ, or only one side has a secret: start both peers with the same --secret-file")]
    Secret,
    /// This peer denied the connection because of a limit or a ban.
    #[error(transparent)]
    Denied(#[from] DenialReason),
    /// Another peer than the expected one responded.
    #[error("another peer responded: {found}")]
    WrongPeer {
        /// The peer that responded.
        found: PeerId,
    },
    /// There is already a link to that peer.
    #[error("already linked to {found}")]
    AlreadyUp {
        /// The peer.
        found: PeerId,
    },
    /// The address belongs to this peer itself.
    #[error("the address belongs to this peer itself")]
    Itself,
    /// Another run with the key of this peer responded.
    #[error(transparent)]
    SameKey(KeyConflict),
}

/// Why this peer denied a connection, outgoing or incoming.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum DenialReason {
    /// The limit [`Config::links_max`](super::Config::links_max) is reached.
    #[error("there are already {0} neighbours")]
    LinksMax(usize),
    /// The limit [`Config::memory_bytes_max`](super::Config::memory_bytes_max) is exceeded.
    #[error("this process uses {resident_bytes} bytes of memory, more than the limit of {bytes_max}")]
    Memory {
        /// Resident memory of this process.
        resident_bytes: usize,
        /// The limit.
        bytes_max: usize,
    },
    /// A ban, another limit on connections, or a key that is not ed25519.
    #[error("{0}")]
    Limit(String),
}

impl DialError {
    /// Converts libp2p's error. If several addresses failed, the result is the error of the attempt that got furthest.
    pub(super) fn from_swarm(error: swarm::DialError) -> DialError {
        match error {
            // libp2p skips the addresses that this peer listens on. The driver never dials without an address. So
            // `NoAddresses` means that libp2p has skipped all given addresses.
            swarm::DialError::LocalPeerId { .. } | swarm::DialError::NoAddresses => DialError::Itself,
            swarm::DialError::WrongPeerId { obtained, .. } => wrong_peer(obtained),
            swarm::DialError::Denied { cause } => DialError::Denied(DenialReason::from_cause(&cause)),
            swarm::DialError::Transport(errors) => furthest(&errors),
            error => DialError::Other(error.to_string()),
        }
    }

    pub(super) fn from_transport(error: &TransportError<io::Error>) -> DialError {
        TransportFailure::find(error).map_or_else(|| DialError::Other(error.to_string()), DialError::from_failure)
    }

    pub(super) fn from_failure(failure: &TransportFailure) -> DialError {
        match failure {
            TransportFailure::Timeout => DialError::Timeout,
            TransportFailure::Negotiation(_) => DialError::NotScope,
            TransportFailure::NoiseClosed => DialError::Dropped,
            TransportFailure::Noise(_) => DialError::Secret,
            TransportFailure::SameKey(conflict) => DialError::SameKey(*conflict),
            TransportFailure::Tcp(error) => DialError::from_tcp(error),
            TransportFailure::HandedOver(_) => DialError::Other(failure.to_string()),
        }
    }

    fn from_tcp(error: &io::Error) -> DialError {
        if let Some(refusal) = error.get_ref().and_then(|cause| cause.downcast_ref::<DialError>()) {
            return refusal.clone();
        }
        match error.kind() {
            ErrorKind::ConnectionRefused => DialError::Refused,
            ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable => DialError::Unreachable,
            ErrorKind::TimedOut => DialError::Timeout,
            ErrorKind::InvalidData => DialError::NotScope, // a wrong response to the path MTU probe
            kind if is_closed(kind) => DialError::Dropped,
            _ => DialError::Other(error.to_string()),
        }
    }
}

impl DenialReason {
    pub(super) fn from_cause(cause: &swarm::ConnectionDenied) -> DenialReason {
        if let Some(denied) = cause.downcast_ref::<DenialReason>() {
            return denied.clone();
        }
        if let Some(exceeded) = cause.downcast_ref::<memory_connection_limits::MemoryUsageLimitExceeded>() {
            return DenialReason::Memory {
                resident_bytes: exceeded.process_physical_memory_bytes(),
                bytes_max: exceeded.max_allowed_bytes(),
            };
        }
        DenialReason::Limit(cause.source().map_or_else(|| cause.to_string(), ToString::to_string))
    }
}

fn wrong_peer(found: libp2p::PeerId) -> DialError {
    PeerId::try_from(found).map_or_else(
        |error| DialError::Denied(DenialReason::Limit(error.to_string())),
        |found| DialError::WrongPeer { found },
    )
}

fn furthest(errors: &[(Multiaddr, TransportError<io::Error>)]) -> DialError {
    let errors = errors.iter().map(|(_, error)| DialError::from_transport(error));
    errors.max().unwrap_or(DialError::NoAddress)
}

/// Whether an incoming connection is for requests. libp2p reports such a connection as failed, but the request service
/// uses it.
pub(super) fn is_request_connection(error: &TransportError<io::Error>) -> bool {
    matches!(TransportFailure::find(error), Some(TransportFailure::HandedOver(_)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failed(failure: TransportFailure) -> TransportError<io::Error> {
        TransportError::Other(io::Error::other(failure))
    }

    #[test]
    fn each_transport_error_maps_to_a_dial_error() {
        let tcp = |kind: ErrorKind| failed(TransportFailure::Tcp(kind.into()));
        let cases = [
            (tcp(ErrorKind::ConnectionRefused), DialError::Refused),
            (tcp(ErrorKind::HostUnreachable), DialError::Unreachable),
            (tcp(ErrorKind::NetworkUnreachable), DialError::Unreachable),
            (tcp(ErrorKind::TimedOut), DialError::Timeout),
            (tcp(ErrorKind::ConnectionReset), DialError::Dropped),
            (tcp(ErrorKind::PermissionDenied), DialError::Other("permission denied".to_owned())),
            (failed(TransportFailure::Timeout), DialError::Timeout),
            (failed(TransportFailure::Negotiation("no".to_owned())), DialError::NotScope),
            (failed(TransportFailure::NoiseClosed), DialError::Dropped),
            (failed(TransportFailure::Noise("no".to_owned())), DialError::Secret),
        ];
        for (error, want) in cases {
            assert_eq!(DialError::from_transport(&error), want, "{error:?}");
        }
    }

    #[test]
    fn the_error_of_the_address_that_got_furthest_is_reported() {
        let at = |failure| (Multiaddr::empty(), failed(failure));
        let refused = at(TransportFailure::Tcp(ErrorKind::ConnectionRefused.into()));
        let secret = at(TransportFailure::Noise("no".to_owned()));
        assert_eq!(furthest(&[secret, refused]), DialError::Secret);
    }
}
