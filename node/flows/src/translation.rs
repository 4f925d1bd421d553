//! Address translation (NAT): how the tracker looks up the translation of a connection.

use std::net::{IpAddr, SocketAddr};

use topology::model::fact::{Direction, Protocol};

/// The addresses that the other end of a translated connection sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AddressTranslation {
    /// For a client: its own address as the server sees it. For a server: the client's real address.
    pub source: SocketAddr,
    /// For a client: the server's real address. For a server: the address that the client connected to.
    pub destination: SocketAddr,
}

/// A connection, as one of its sockets sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SocketAddresses {
    /// TCP, UDP or SCTP.
    pub protocol: Protocol,
    /// Outgoing for the socket of the client.
    pub direction: Direction,
    /// The address of this socket.
    pub local: SocketAddr,
    /// The address of the other end, as this socket knows it.
    pub remote: SocketAddr,
}

/// Looks up the address translation of connections. A connection without a result is not translated, as far as is known.
pub trait TranslationLookup {
    /// Asks the kernel, which knows a connection from its first packet until at least ten seconds after its end. This takes some
    /// microseconds, so the tracker asks only once for a connection.
    fn ask(&self, socket: SocketAddresses) -> Option<AddressTranslation>;

    /// The translation in the last dump of the kernel's table.
    fn dumped(&self, socket: SocketAddresses) -> Option<AddressTranslation>;
}

/// The remote end of a flow, with its real address instead of the translated one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RemoteEnd {
    pub(crate) remote: IpAddr,
    /// Port of the service.
    pub(crate) port: u16,
    /// The address that the client connected to, if the server's real address is another one.
    pub(crate) via: Option<SocketAddr>,
    /// The client's address as the server sees it, if that differs from the client's own.
    pub(crate) masquerade: Option<IpAddr>,
}

impl RemoteEnd {
    /// Finds the remote end from the addresses of one socket of the connection.
    pub(crate) fn new(
        direction: Direction,
        local: SocketAddr,
        remote: SocketAddr,
        translation: Option<AddressTranslation>,
    ) -> Self {
        match (direction, translation) {
            (Direction::Outgoing, None) => {
                Self { remote: remote.ip(), port: remote.port(), via: None, masquerade: None }
            }
            (Direction::Incoming, None) => {
                Self { remote: remote.ip(), port: local.port(), via: None, masquerade: None }
            }
            (Direction::Outgoing, Some(AddressTranslation { source, destination })) => Self {
                remote: destination.ip(),
                port: destination.port(),
                via: (destination != remote).then_some(remote),
                masquerade: (source.ip() != local.ip()).then_some(source.ip()),
            },
            (Direction::Incoming, Some(AddressTranslation { source, destination })) => Self {
                remote: source.ip(),
                port: local.port(),
                via: (destination != local).then_some(destination),
                masquerade: None,
            },
        }
    }
}
