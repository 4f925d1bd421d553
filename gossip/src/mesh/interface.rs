//! The configuration, the inputs and the outputs of the [`Mesh`].

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;

#[cfg(doc)]
use super::{Mesh, UNREPORTED_BYTES_MAX};
use super::{PeerLiveness, Role};
use crate::wire::signing::ClusterId;
use crate::{EntryChange, Interval, PeerId, ReplicaLimits, Version};

/// Configuration of a [`Mesh`].
#[derive(Debug, Clone)]
pub struct Config {
    /// The part that this peer plays in its mesh.
    pub role: Role,
    /// Label of the cluster. All signatures include it, so a signature from one cluster is not valid in another.
    pub cluster: ClusterId,
    /// Name and version of this program. Other peers show it.
    pub agent: String,
    /// Addresses at which other peers can reach this peer.
    pub addresses: Vec<SocketAddr>,
    /// Limits for the data of all peers, including this one.
    pub limits: ReplicaLimits,
    /// Silence after which a peer is forgotten.
    pub forget_after: Duration,
}

/// An event that the caller reports to the [`Mesh`].
#[derive(Debug, Clone)]
pub enum Input {
    /// A connection to a peer is open. Both sides can send. For a [`Role::Service`], the peer is a viewer.
    Up {
        /// The peer. It has proven that it has the private key.
        peer: PeerId,
        /// Address of the peer.
        address: SocketAddr,
        /// Whether this side dialled.
        dialed: bool,
    },
    /// A publisher has connected to this [`Role::Service`]. Other roles handle it like [`Input::Up`].
    PublisherUp {
        /// The publisher. It has proven that it has the private key.
        peer: PeerId,
        /// Address of the publisher.
        address: SocketAddr,
    },
    /// The connection to a peer is closed.
    Down {
        /// The peer.
        peer: PeerId,
    },
    /// A neighbour sent a frame.
    Received {
        /// The neighbour.
        from: PeerId,
        /// The frame.
        frame: Bytes,
    },
    /// Data of [`Output::Send`] was written to the network, so more can be sent. See [`UNREPORTED_BYTES_MAX`].
    Sent {
        /// The receiver.
        to: PeerId,
        /// Number of bytes written.
        bytes: usize,
    },
    /// Discovery found addresses at which peers may listen.
    Found(Vec<SocketAddr>),
    /// An earlier run has joined through these addresses. They are dialled first, but only if discovery finds them.
    WorkedEarlier(Vec<SocketAddr>),
    /// An [`Output::Dial`] failed.
    DialFailed {
        /// As in [`Output::Dial`].
        peer: Option<PeerId>,
        /// As in [`Output::Dial`].
        addresses: Vec<SocketAddr>,
        /// Whether the address belongs to this peer itself.
        itself: bool,
    },
    /// The round trip time to a neighbour was measured.
    Rtt {
        /// The neighbour.
        peer: PeerId,
        /// The round trip time.
        rtt: Duration,
    },
    /// The time that [`Mesh::poll_timeout`] returned has come.
    Tick,
}

/// An action that the caller must carry out.
#[derive(Debug)]
pub enum Output {
    /// Connect to a peer. Report the result as `Up` or `DialFailed`. Only a [`Role::Member`] dials.
    Dial {
        /// The expected peer. `None` accepts any peer.
        peer: Option<PeerId>,
        /// The addresses to try, one after another or at the same time.
        addresses: Vec<SocketAddr>,
    },
    /// Send a frame. Report `Sent` when it is written, unless `Down` comes first.
    Send {
        /// The receiver.
        to: PeerId,
        /// The frame.
        frame: Bytes,
    },
    /// Close the connection to a peer.
    Disconnect {
        /// The peer.
        peer: PeerId,
        /// The reason.
        why: DisconnectReason,
    },
    /// The replica holds new changes of another peer.
    Changed {
        /// The applied interval. The replica may have held some of its changes before.
        interval: Interval,
        /// The version that the replica held before it applied the interval.
        held: Version,
        /// If a snapshot replaced an older state, the entries that the snapshot has changed or removed. Otherwise
        /// `None`.
        differences: Option<Vec<EntryChange>>,
    },
    /// The liveness of a peer has changed, or the peer is new.
    Life {
        /// The peer.
        peer: PeerId,
        /// Its liveness now.
        life: PeerLiveness,
    },
    /// A peer was forgotten. The replica no longer holds its entries.
    Forgotten {
        /// The peer.
        peer: PeerId,
    },
    /// Another run uses the key of this peer: the state directory is in use twice or was restored from a copy. The
    /// caller must call [`Mesh::restart`] with a higher epoch, or report an error to the user.
    Superseded {
        /// Epoch of the other run.
        epoch: crate::Epoch,
        /// Its [run statement](crate::identity::key_conflict), if it has published one. It is not verified.
        statement: Option<Bytes>,
    },
}

/// Why a neighbour is disconnected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DisconnectReason {
    /// Neither side needs the link, or one side may be overloaded. The neighbour may connect again at once.
    Unwanted,
    /// The neighbour violated the protocol, now or a short time ago.
    Misbehaved(ProtocolViolation),
}

/// A violation of the protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ProtocolViolation {
    /// A frame or payload is unreadable or too large.
    Malformed,
    /// The neighbour sent a state or a heartbeat that is not from its origin.
    Forged,
    /// A message is not valid at this point.
    OutOfTurn,
    /// The neighbour announces versions but does not deliver them.
    Mute,
    /// The neighbour sent more useless messages than an ordinary error can cause.
    Flood,
}
