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

/// The translation of connections whose client port is unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LikelyTranslation {
    /// The connections are not translated.
    Untranslated,
    /// All connections have this translation.
    As(AddressTranslation),
    /// The connections have several translations, each with its number of recent connections. No number is 0.
    Several(Vec<(AddressTranslation, u32)>),
    /// The connections seem to be untranslated, but the newest conntrack entries were not searched yet.
    NotYet,
}

/// Looks up the address translation of connections.
pub trait TranslationLookup {
    /// The translation of a connection. `local` and `remote` are the addresses of the client's socket.
    fn outgoing(&self, protocol: Protocol, local: SocketAddr, remote: SocketAddr) -> Option<AddressTranslation>;

    /// The translation of a connection. `local` and `remote` are the addresses of the server's socket.
    fn incoming(&self, protocol: Protocol, local: SocketAddr, remote: SocketAddr) -> Option<AddressTranslation>;

    /// The translation of connections from any port of `local` to `remote`.
    fn likely_outgoing(&self, protocol: Protocol, local: IpAddr, remote: SocketAddr) -> LikelyTranslation;

    /// The translation of connections from any port of `remote` to `local`.
    fn likely_incoming(&self, protocol: Protocol, local: SocketAddr, remote: IpAddr) -> LikelyTranslation;

    /// A counter that grows when earlier responses may be outdated.
    fn generation(&self) -> u64;
}

/// Used while the host's translations are unknown.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoTranslations;

impl TranslationLookup for NoTranslations {
    fn outgoing(&self, _: Protocol, _: SocketAddr, _: SocketAddr) -> Option<AddressTranslation> {
        None
    }

    fn incoming(&self, _: Protocol, _: SocketAddr, _: SocketAddr) -> Option<AddressTranslation> {
        None
    }

    fn likely_outgoing(&self, _: Protocol, _: IpAddr, _: SocketAddr) -> LikelyTranslation {
        LikelyTranslation::Untranslated
    }

    fn likely_incoming(&self, _: Protocol, _: SocketAddr, _: IpAddr) -> LikelyTranslation {
        LikelyTranslation::Untranslated
    }

    fn generation(&self) -> u64 {
        0
    }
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
