//! Finds the connections over Unix sockets that cross the boundary of a container or of an application of the host. The tracker counts
//! them like connected UDP sockets. No source reports their ends, so a connection is seen only if it is open during a scan.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::{IpAddr, SocketAddr};

use flows::{ProcessTable, SocketEnd};
use topology::model::fact::{Direction, Fact, Protocol, UnixListener};
use topology::model::workload::programs::is_infrastructure;
use topology::{ContainerId, FactKey, Netns, ProcessId};

use super::socket_owners::SocketOwners;
use crate::netns::NetnsScan;
use crate::sock_diag::unix::{UnixAddress, UnixRole};

/// Maximum number of published listeners of one container that have no client outside of it.
const UNUSED_PER_CONTAINER_MAX: usize = 32;

/// The Unix sockets of a host.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct UnixConnections {
    /// The clients' ends, by namespace.
    clients: BTreeMap<Netns, Vec<SocketEnd>>,
    /// All listeners with a known process, each with its container.
    listeners: BTreeMap<IpAddr, (UnixListener, Option<ContainerId>)>,
}

impl UnixConnections {
    pub(crate) fn find(scans: &[NetnsScan], owners: &SocketOwners, table: &ProcessTable) -> Self {
        let sockets = || scans.iter().flat_map(|scan| scan.unix.iter().map(|socket| (scan.netns, socket)));
        let mut found = Self::default();
        let mut by_address = HashMap::<_, Vec<_>>::new();
        for (netns, socket) in sockets() {
            let UnixRole::Server(at) = &socket.role else { continue };
            by_address.entry(at).or_default().push((netns, socket.inode));
            if let Some(owner) = owner(socket.inode, owners, table) {
                let address = UnixListener::address_of(socket.inode);
                let listener = UnixListener { address, path: at.path.to_string(), owner };
                found.listeners.insert(address, (listener, container(owner, table).cloned()));
            }
        }
        for (netns, socket) in sockets() {
            let server = match &socket.role {
                UnixRole::Server(_) => None,
                UnixRole::Client(at) => by_address.get(at).and_then(|servers| only_server(servers, at, netns)),
                UnixRole::Sender(server) => Some(*server),
            };
            let listener = server.and_then(|inode| found.listeners.get(&UnixListener::address_of(inode)));
            if let Some((listener, server_container)) = listener
                && let Some(client) = owner(socket.inode, owners, table)
                && (container(client, table) != server_container.as_ref()
                    || is_between_applications(client, listener.owner, table))
            {
                found.clients.entry(netns).or_default().push(SocketEnd {
                    cookie: None,
                    protocol: Protocol::Unix,
                    direction: Direction::Outgoing,
                    local: SocketAddr::new(UnixListener::address_of(socket.inode), 0),
                    remote: SocketAddr::new(listener.address, 0),
                    owner: Some(client),
                    is_open: true,
                    info: None,
                });
            }
        }
        found
    }

    pub(crate) fn clients_in(&self, netns: Netns) -> &[SocketEnd] {
        self.clients.get(&netns).map_or(&[], Vec::as_slice)
    }

    /// The processes that listen on a file.
    pub(crate) fn servers(&self) -> impl Iterator<Item = ProcessId> {
        let listeners = self.listeners.values().map(|(listener, _)| listener);
        listeners.filter(|listener| listener.path.starts_with('/')).map(|listener| listener.owner)
    }

    /// Adds the listeners to which a flow in `facts` leads, and those of containers. The latter may have short connections.
    pub(crate) fn add_listeners(&self, facts: &mut BTreeMap<FactKey, Fact>) {
        let remote = |key: &FactKey| match key {
            FactKey::Flow(flow) if flow.protocol == Protocol::Unix => Some(flow.remote),
            _ => None,
        };
        let used = facts.keys().filter_map(remote).collect::<BTreeSet<_>>();
        let mut unused = HashMap::new();
        for (address, (listener, container)) in &self.listeners {
            let has_room =
                |id| *unused.entry(id).and_modify(|count| *count += 1).or_insert(1) <= UNUSED_PER_CONTAINER_MAX;
            if used.contains(address) || container.as_ref().is_some_and(has_room) {
                facts.insert(FactKey::UnixListener(*address), Fact::UnixListener(listener.clone()));
            }
        }
    }
}

/// Whether any process runs in a container, or belongs to an application of the host.
pub(crate) fn has_workloads(table: &ProcessTable) -> bool {
    table.rows.values().any(|row| row.container.is_some() || row.application.is_some())
}

/// Whether one end is an application of the host, and the other one is or can become another application. Nearly all programs use the journal and D-Bus.
fn is_between_applications(client: ProcessId, server: ProcessId, table: &ProcessTable) -> bool {
    let (Some(client), Some(server)) = (table.rows.get(&client.pid), table.rows.get(&server.pid)) else { return false };
    client.application != server.application && !is_infrastructure(&client.name) && !is_infrastructure(&server.name)
}

/// The server of a client in `netns`, among those with the address `at`. Even files can look the same, in two snapshots of Btrfs.
fn only_server(servers: &[(Netns, u64)], at: &UnixAddress, netns: Netns) -> Option<u64> {
    let mut possible = servers.iter().filter(|(of, _)| at.file.is_some() || *of == netns);
    possible.next().filter(|_| possible.next().is_none()).map(|(_, inode)| *inode)
}

/// The oldest holder of a socket. A manager such as systemd counts only if it has not passed the socket to a service.
fn owner(inode: u64, owners: &SocketOwners, table: &ProcessTable) -> Option<ProcessId> {
    let running = owners.of(inode).iter().copied().filter(|id| table.contains(*id));
    running.min_by_key(|id| (table.is_socket_manager(*id), id.start))
}

fn container(process: ProcessId, table: &ProcessTable) -> Option<&ContainerId> {
    table.rows.get(&process.pid)?.container.as_ref()
}
