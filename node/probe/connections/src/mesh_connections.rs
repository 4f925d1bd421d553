//! Recognizes the connections of the mesh itself, so that they are left out of the flows. Otherwise each new link and each
//! request to another peer would change facts on two hosts, and these changes would be sent to all hosts. Also recognizes the
//! connections of other processes that only seem to be the peer's.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use flows::{EndedConnections, SocketEnd};
use serde::{Deserialize, Serialize};
use topology::ProcessId;
use topology::model::fact::{Direction, Protocol};

/// The process of this peer that uses the network.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct MeshProcess {
    /// Its [pid](own_pid).
    pub pid: Option<u32>,
    /// The addresses on which the mesh listens.
    pub listen: Vec<SocketAddr>,
}

/// The pid of the calling process in the `/proc` at this path.
#[must_use]
pub fn own_pid(proc_root: &Path) -> Option<u32> {
    std::fs::read_link(proc_root.join("self")).ok()?.to_str()?.parse().ok()
}

/// The mesh's TCP connections in the peer's own network namespace: all that use its port, and all that the peer opens.
#[derive(Clone, Debug)]
pub(super) struct MeshConnections {
    pub(super) process: MeshProcess,
    /// The pid of the probes.
    pid: Option<u32>,
}

impl MeshConnections {
    pub(super) fn new(proc_root: &Path, process: MeshProcess) -> Self {
        Self { process, pid: own_pid(proc_root) }
    }

    pub(super) fn has_socket(&self, socket: &SocketEnd) -> bool {
        socket.protocol == Protocol::Tcp
            && (self.listens_on(socket.local.ip(), socket.local.port())
                || socket.direction == Direction::Outgoing && self.has_opened(socket.owner, socket.remote.port()))
    }

    pub(super) fn has_ended(&self, ended: &EndedConnections) -> bool {
        match ended.direction {
            Direction::Incoming => self.listens_on(ended.local, ended.port),
            Direction::Outgoing => self.has_opened(ended.task.as_ref().map(|task| task.id), ended.port),
        }
    }

    /// Removes this peer as the process of a connection that it has only closed. While the peer looks for the owners of sockets, it
    /// holds each file for a moment. If the owner closes the file in that moment, the kernel ends the connection in this peer's thread.
    pub(super) fn disown_closed(&self, ended: &mut EndedConnections) {
        let has_only_closed = ended.direction == Direction::Incoming || ended.is_direction_unknown;
        ended.task.take_if(|task| has_only_closed && Some(task.id.pid) == self.pid);
    }

    fn listens_on(&self, address: IpAddr, port: u16) -> bool {
        self.process.listen.iter().any(|own| own.port() == port && (own.ip().is_unspecified() || own.ip() == address))
    }

    /// Whether the peer has opened a connection to `port`. If the process is unknown, the port decides, because the peers of a
    /// mesh usually have the same port.
    fn has_opened(&self, process: Option<ProcessId>, port: u16) -> bool {
        match process {
            Some(process) => [self.pid, self.process.pid].contains(&Some(process.pid)),
            None => self.process.listen.iter().any(|own| own.port() == port),
        }
    }
}

#[cfg(test)]
mod tests {
    use Direction::{Incoming, Outgoing};

    use super::*;

    fn mesh_of_process_7() -> MeshConnections {
        MeshConnections {
            process: MeshProcess { pid: None, listen: vec!["10.0.0.1:4030".parse().unwrap()] },
            pid: Some(7),
        }
    }

    fn socket(pid: Option<u32>, local: &str, direction: Direction, remote: &str) -> SocketEnd {
        let owner = pid.map(|pid| ProcessId { pid, start: 1 });
        let [local, remote] = [local, remote].map(|address| address.parse().unwrap());
        SocketEnd { cookie: None, protocol: Protocol::Tcp, direction, local, remote, owner, is_open: true, info: None }
    }

    fn ended(socket: &SocketEnd) -> EndedConnections {
        EndedConnections {
            netns: topology::Netns(1),
            cookie: None,
            task: socket.owner.map(|id| flows::Task { id, ancestors: Vec::new(), name: String::new() }.into()),
            direction: socket.direction,
            is_direction_unknown: false,
            local: socket.local.ip(),
            remote: socket.remote.ip(),
            port: if socket.direction == Incoming { socket.local.port() } else { socket.remote.port() },
            client_port: 0,
            last_client_ports: Vec::new(),
            totals: flows::TrafficTotals::default(),
            rtt_micros: 0,
        }
    }

    #[test]
    fn only_connections_of_the_mesh_are_recognized() {
        let mesh = mesh_of_process_7();
        let cases = [
            // columns: process, local address, direction, remote address, whether the connection belongs to the mesh
            (Some(7), "10.0.0.1:4030", Incoming, "10.0.0.2:50000", true),
            (None, "10.0.0.1:4030", Incoming, "10.0.0.2:50000", true),
            (Some(7), "10.0.0.1:50000", Outgoing, "10.0.0.2:4031", true),
            (None, "10.0.0.1:50000", Outgoing, "10.0.0.2:4030", true),
            (Some(7), "10.0.0.1:4040", Incoming, "10.0.0.2:50000", false), // a browser
            (Some(8), "10.0.0.1:50000", Outgoing, "10.0.0.2:4030", false), // a port scanner
            (Some(8), "127.0.0.1:4030", Incoming, "127.0.0.1:50000", false),
            (None, "10.0.0.1:50000", Outgoing, "10.0.0.2:80", false),
        ];
        for (pid, local, direction, remote, want) in cases {
            let socket = socket(pid, local, direction, remote);
            assert_eq!((mesh.has_socket(&socket), mesh.has_ended(&ended(&socket))), (want, want), "{socket:?}");
        }
    }

    #[test]
    fn the_peer_owns_no_connection_that_it_has_only_closed() {
        // columns: process, direction, whether the direction is unknown, whether the connection keeps its process
        let cases = [
            (7, Incoming, false, false),
            (7, Outgoing, true, false),
            (7, Outgoing, false, true),
            (8, Incoming, false, true),
        ];
        for (pid, direction, is_direction_unknown, is_kept) in cases {
            let socket = socket(Some(pid), "10.0.0.1:80", direction, "10.0.0.2:50000");
            let mut ended = EndedConnections { is_direction_unknown, ..ended(&socket) };
            mesh_of_process_7().disown_closed(&mut ended);
            assert_eq!(ended.task.is_some(), is_kept, "{ended:?}");
        }
    }
}
