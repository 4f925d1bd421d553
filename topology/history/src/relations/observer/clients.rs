//! Finds the clients of an incoming flow whose address shows only their host: loopback, masquerade, or a shared namespace.
//! The outgoing flows of that host show which of its endpoints connect to the server.

use foldhash::HashMap;
use topology::cluster::HostEntry;
use topology::cluster::resolve::Edge;
use topology::model::fact::{Direction, Flow, Protocol};
use topology::model::usage::FlowUsage;
use topology::{HostId, Netns};

/// An outgoing flow, and its edge to this host.
pub(super) type ClientFlow<'a> = (&'a Flow, &'a Edge);

/// The outgoing flows to this host in one version of the cluster. The flows of a host are read on first use.
#[derive(Default)]
pub(super) struct ClientFlows<'a> {
    /// By the client's host, then by protocol and port. Over loopback this is the dialled port, otherwise the server's port.
    by_host: HashMap<&'a HostId, HashMap<(Protocol, u16), Vec<ClientFlow<'a>>>>,
}

impl<'a> ClientFlows<'a> {
    /// The flows of `client_host` that can be the other end of `usage`. Its connections end at `socket` on the host `own`.
    pub(super) fn find(
        &mut self,
        client_host: &'a HostEntry,
        own: &HostId,
        usage: &FlowUsage,
        socket: (Option<Netns>, u16),
    ) -> Vec<ClientFlow<'a>> {
        let by_port = self.by_host.entry(&client_host.graph.peer).or_insert_with(|| flows_to(own, client_host));
        let address = usage.key.remote.to_canonical();
        let matches = |(flow, edge): &ClientFlow<'_>| match (address.is_loopback(), is_over_loopback(flow)) {
            (true, true) => flow.netns == usage.netns,
            (false, false) => edge.server_socket == socket && client_host.may_appear_at(flow, &edge.client, address),
            _ => false,
        };
        let port = if address.is_loopback() { usage.key.port } else { socket.1 };
        by_port.get(&(usage.key.protocol, port)).into_iter().flatten().copied().filter(matches).collect()
    }
}

fn flows_to<'a>(server_host: &HostId, client_host: &'a HostEntry) -> HashMap<(Protocol, u16), Vec<ClientFlow<'a>>> {
    let mut by_port: HashMap<_, Vec<_>> = HashMap::default();
    for (flow, edge) in client_host.flows_with_edges().filter_map(|(flow, edge)| Some((flow, edge?))) {
        if edge.flow.direction == Direction::Outgoing && edge.server.peer() == Some(server_host) {
            let port = if is_over_loopback(flow) { edge.flow.port } else { edge.server_socket.1 };
            by_port.entry((edge.flow.protocol, port)).or_default().push((flow, edge));
        }
    }
    by_port
}

fn is_over_loopback(flow: &Flow) -> bool {
    flow.key.remote.to_canonical().is_loopback()
}
