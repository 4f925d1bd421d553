//! The first bytes, timeouts and errors of a connection's set-up. Links and connections for requests both use them.

use std::error::Error;
use std::io::{self, ErrorKind};
use std::time::Duration;

use gossip::identity::key_conflict::KeyConflict;
use libp2p::core::transport::timeout::TransportTimeoutError;
use libp2p::core::upgrade::NegotiationError;
use libp2p::swarm::derive_prelude::Either;
use libp2p::{TransportError, noise};

/// The first bytes of a connection for requests, in each direction. The connection of a link begins with another byte, 0x13.
pub(super) const REQUEST_PREFACE: &[u8; 16] = b"/scope/request/1";

/// The first bytes of a path MTU probe. The line break makes most other servers respond with an error at once.
pub(super) const PROBE_PREFACE: &[u8; 12] = b"size test 1\n";

/// Timeout for one step of setting up a connection, such as the TCP connection with its path MTU probe. While a host is unreachable, TCP
/// repeats the first packet after 1, 3 and 7 s. This timeout ends the dial before the long pause, and a new dial starts with
/// short pauses again. So a host that is reachable again is usually noticed within three seconds.
pub(super) const HANDSHAKE_MAX: Duration = Duration::from_secs(5);

/// Timeout for all steps of a link together. They take about four round trips, and a slow path can need two seconds for each.
pub(super) const LINK_SETUP_MAX: Duration = HANDSHAKE_MAX.saturating_mul(2);

/// The step that failed. libp2p returns this value inside an `io::Error`.
#[derive(Debug, thiserror::Error)]
pub(super) enum TransportFailure {
    #[error("{0}")]
    Tcp(io::Error),
    /// The other side does not support the protocol of the next step.
    #[error("{0}")]
    Negotiation(String),
    /// The other side closed the connection during the Noise handshake.
    #[error("connection closed during the handshake")]
    NoiseClosed,
    /// The other side sent a wrong message in the Noise handshake.
    #[error("{0}")]
    Noise(String),
    #[error("no response within {LINK_SETUP_MAX:?}")]
    Timeout,
    /// The other side is another run with our key.
    #[error(transparent)]
    SameKey(KeyConflict),
    /// No failure: the connection is for requests, and the request service has it now.
    #[error(transparent)]
    HandedOver(HandedOver),
}

/// The connection is for requests, so the request service has it now. libp2p sees this as a failed connection.
#[derive(Debug, thiserror::Error)]
#[error("the connection is for requests")]
pub(super) struct HandedOver;

impl TransportFailure {
    /// Finds the failure in one of libp2p's errors.
    pub(super) fn find(error: &TransportError<io::Error>) -> Option<&TransportFailure> {
        match error {
            TransportError::Other(error) => error.get_ref()?.downcast_ref(),
            TransportError::MultiaddrNotSupported(_) => None,
        }
    }

    /// Converts libp2p's error of an upgrade, which is the Noise or the Yamux step. The type of the error is private,
    /// but its source says what went wrong.
    fn of_upgrade(error: &dyn Error) -> TransportFailure {
        if let Some(conflict) = error.source().and_then(|cause| cause.downcast_ref()) {
            return TransportFailure::SameKey(*conflict);
        }
        match error.source().and_then(|cause| cause.downcast_ref()) {
            Some(error) => TransportFailure::of_noise(error),
            None => TransportFailure::Negotiation(error.to_string()),
        }
    }

    pub(super) fn of_noise(error: &noise::Error) -> TransportFailure {
        match error {
            noise::Error::Io(error) if is_closed(error.kind()) => TransportFailure::NoiseClosed,
            noise::Error::Io(error) if let Some(code) = error.raw_os_error() => {
                TransportFailure::Tcp(io::Error::from_raw_os_error(code))
            }
            // The protocol negotiation fails with an IO error that contains a `NegotiationError` or nothing. The failure appears
            // here because Noise starts before the negotiation has finished (`V1Lazy`).
            noise::Error::Io(error)
                if error.kind() != ErrorKind::InvalidData
                    || error.get_ref().is_none_or(<dyn Error + Send + Sync>::is::<NegotiationError>) =>
            {
                TransportFailure::Negotiation(error.to_string())
            }
            error => TransportFailure::Noise(error.to_string()),
        }
    }
}

/// Whether an error means that the other side closed the connection.
pub(crate) fn is_closed(kind: ErrorKind) -> bool {
    use ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof, WriteZero};
    matches!(kind, BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof | WriteZero)
}

/// Errors of the steps, as libp2p nests them.
type Nested<Noise, Yamux> = TransportTimeoutError<Either<Either<Either<io::Error, HandedOver>, Noise>, Yamux>>;

impl<Noise: Error, Yamux: Error> From<Nested<Noise, Yamux>> for TransportFailure {
    fn from(error: Nested<Noise, Yamux>) -> TransportFailure {
        use Either::{Left, Right};
        use TransportTimeoutError::{Other, Timeout, TimerError};
        match error {
            Timeout => TransportFailure::Timeout,
            TimerError(error) | Other(Left(Left(Left(error)))) => TransportFailure::Tcp(error),
            Other(Left(Left(Right(handed_over)))) => TransportFailure::HandedOver(handed_over),
            Other(Left(Right(error))) => TransportFailure::of_upgrade(&error),
            Other(Right(error)) => TransportFailure::of_upgrade(&error),
        }
    }
}
