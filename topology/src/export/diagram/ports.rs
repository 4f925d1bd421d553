//! The ports on an edge of a diagram.

use std::collections::BTreeSet;

use crate::cluster::claims::ContainerIdentity;
use crate::cluster::resolve::Edge;
use crate::model::fact::Protocol;

/// Maximum number of ports on an edge. An edge with more ports lists none, because such a list changes all the time.
const PORTS_MAX: usize = 6;

/// The first port that Linux gives to a program that asks for any port.
const DYNAMIC_PORT_MIN: u16 = 32768;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Port {
    Fixed(u16),
    /// The server probably gets another port at its next start.
    Dynamic,
}

/// The ports on which a server accepts the connections of a client. For a published port, this is the port inside the container,
/// because the runtime may choose the outer one at random.
#[derive(Debug, Default)]
pub(super) struct Ports(BTreeSet<(Protocol, Port)>);

impl Ports {
    pub(super) fn add(&mut self, edge: &Edge) {
        let (_, number) = edge.server_socket;
        let mut exposed = edge.server.container().into_iter().flat_map(ContainerIdentity::ports);
        let is_fixed = number < DYNAMIC_PORT_MIN || exposed.any(|port| port.container_port == number);
        if self.0.len() <= PORTS_MAX {
            self.0.insert((edge.flow.protocol, if is_fixed { Port::Fixed(number) } else { Port::Dynamic }));
        }
    }

    /// For example `80, 443, dynamic, 53/udp`.
    pub(super) fn text(&self) -> String {
        if self.0.len() > PORTS_MAX {
            return "many ports".to_owned();
        }
        let text = |(protocol, port): &(Protocol, Port)| {
            let port = match port {
                _ if *protocol == Protocol::Unix => return "Unix socket".to_owned(),
                Port::Fixed(number) => number.to_string(),
                Port::Dynamic => "dynamic".to_owned(),
            };
            if *protocol == Protocol::Tcp { port } else { format!("{port}/{}", protocol.as_str()) }
        };
        self.0.iter().map(text).collect::<Vec<_>>().join(", ")
    }
}
