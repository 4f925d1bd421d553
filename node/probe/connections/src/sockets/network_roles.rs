//! Tells the process probe which processes are servers or clients, so that it can find the applications of the host.

use std::collections::{BTreeMap, BTreeSet};

use flows::ProcessTable;
use topology::model::fact::{Direction, Fact, FlowOwner, Protocol};
use topology::{FactKey, ProcessId};

use super::unix_connections::UnixConnections;

/// Many distributions listen on these ports without being asked: for mail, DNS, printing and LLMNR. Such a port counts only while it
/// has clients.
const SYSTEM_PORTS: [u16; 4] = [25, 53, 631, 5355];

const DNS_PORT: u16 = 53;

/// The part of a process in connections over TCP or Unix sockets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NetworkRole {
    /// It listens on a Unix socket without a known client. Most system services do, but short connections are not seen either.
    UnixListener,
    /// It only opens connections.
    Client,
    /// It accepts connections, and may open some too.
    Server,
}

/// The processes outside of containers that have a role.
pub type NetworkRoles = BTreeMap<ProcessId, NetworkRole>;

/// Finds the roles in the facts of the connections probe.
pub(crate) fn of(facts: &BTreeMap<FactKey, Fact>, unix: &UnixConnections, table: &ProcessTable) -> NetworkRoles {
    let mut roles = NetworkRoles::new();
    let mut add = |process: ProcessId, role: NetworkRole| {
        if table.rows.get(&process.pid).is_some_and(|row| row.container.is_none()) {
            roles.entry(process).and_modify(|known| *known = role.max(*known)).or_insert(role);
        }
    };
    unix.servers().for_each(|server| add(server, NetworkRole::UnixListener));
    let mut unix_clients = BTreeSet::new();
    for fact in facts.values() {
        match fact {
            Fact::Listener(listener)
                if listener.key.protocol == Protocol::Tcp && !SYSTEM_PORTS.contains(&listener.key.port) =>
            {
                listener.owners.iter().for_each(|owner| add(*owner, NetworkRole::Server));
            }
            Fact::Flow(flow) => match (flow.key.owner, flow.key.protocol, flow.key.direction) {
                (FlowOwner::Process(owner), Protocol::Unix, _) => {
                    add(owner, NetworkRole::Client);
                    unix_clients.insert(flow.key.remote);
                }
                (FlowOwner::Process(owner), Protocol::Tcp, Direction::Incoming) => add(owner, NetworkRole::Server),
                (FlowOwner::Process(owner), Protocol::Tcp, _) if flow.key.port != DNS_PORT => {
                    add(owner, NetworkRole::Client);
                }
                _ => {}
            },
            _ => {}
        }
    }
    for address in unix_clients {
        if let Some(Fact::UnixListener(listener)) = facts.get(&FactKey::UnixListener(address)) {
            add(listener.owner, NetworkRole::Server);
        }
    }
    roles
}
