//! The roles of peers, and what travels on the links between them. The [module `mesh`](super#roles) explains the star.

use crate::wire::message::Message;

/// The part that a peer plays in its mesh. A mesh has either only members, or one service with publishers and viewers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Role {
    /// One of many equal peers. It chooses its neighbours, and holds and relays all origins.
    #[default]
    Member,
    /// The centre of a star. It holds the origins of the publishers, watches them, and relays them to the viewers.
    Service,
    /// Sends its own origin to the service, and holds no other origin.
    Publisher,
    /// Gets the origins of all publishers from the service. Its own origin does not leave it.
    Viewer,
}

impl Role {
    /// Whether other peers hold the origin of a peer with this role.
    pub(super) fn publishes(self) -> bool {
        matches!(self, Role::Member | Role::Publisher)
    }

    /// The neighbour of a link that [`Input::Up`](super::Input::Up) reports.
    pub(super) fn counterpart(self) -> Counterpart {
        match self {
            Role::Member => Counterpart::Member,
            Role::Service => Counterpart::Viewer,
            Role::Publisher => Counterpart::ServiceOfPublisher,
            Role::Viewer => Counterpart::ServiceOfViewer,
        }
    }
}

/// The kind of neighbour at the other end of a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Counterpart {
    Member,
    Publisher,
    Viewer,
    /// The service, if the local peer is a publisher.
    ServiceOfPublisher,
    /// The service, if the local peer is a viewer.
    ServiceOfViewer,
}

impl Counterpart {
    /// Whether a neighbour of this kind may send a message. Other messages are ignored.
    pub(super) fn may_send(self, message: &Message) -> bool {
        use Counterpart::{Member, Publisher, ServiceOfPublisher, ServiceOfViewer, Viewer};
        let senders: &[Counterpart] = match message {
            Message::Hello { .. } | Message::Name { .. } | Message::KeepAlive { .. } | Message::Lazy => return true,
            // A publisher requests its own origin if the service holds a newer run.
            Message::Want { .. } => &[Publisher, Viewer, ServiceOfPublisher],
            Message::Have { .. } | Message::Push { .. } => &[Publisher, ServiceOfPublisher, ServiceOfViewer],
            Message::Graft { .. } | Message::Prune { .. } => &[Viewer, ServiceOfPublisher],
            Message::Beat { .. } => &[Publisher, ServiceOfViewer],
            Message::Lost { .. } => &[ServiceOfViewer],
            Message::RollCall { .. } => &[Viewer],
            Message::Digest(_) => &[Publisher],
            Message::Keep(_) | Message::AskBeat { .. } => &[],
        };
        self == Member || senders.contains(&self)
    }

    pub(super) fn is_service(self) -> bool {
        matches!(self, Counterpart::ServiceOfPublisher | Counterpart::ServiceOfViewer)
    }

    /// Whether the link is about one origin only, that of the publisher at one of its ends.
    pub(super) fn has_one_origin(self) -> bool {
        matches!(self, Counterpart::Publisher | Counterpart::ServiceOfPublisher)
    }
}
