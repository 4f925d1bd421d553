//! Addresses and ports that change their owner. A flow can outlive the party at its remote end: a client keeps idle
//! connections, or the flow fades. Such a flow must not lead to the next owner of the address.
//!
//! A flow *may be older* than its remote party in two cases. Neither compares the clocks of two hosts.
//! - The remote party is a container of the same host, and it started after the flow.
//! - The flow has the mark [`Flow::remote_has_left`]. Each host watches the edges of its own flows, and marks a flow when the
//!   remote party disappears or is replaced ([`flows_whose_remote_left`]). The next connection removes the mark. The mark is a
//!   part of the fact, so all peers draw the same map, even those that start later.
//!
//! Both cases are only suspicions. For example, a client can connect to the next owner before its host learns of the change.
//! So such a flow still counts if the other end reports the connections too.

use std::net::IpAddr;

use foldhash::HashMap;

use super::Edge;
use crate::claims::{AddressClaims, Party};
use crate::fact::{Direction, Flow, Protocol};
use crate::graph::HostGraph;
use crate::id::HostId;

/// Whether the connections of a flow of `host` may be older than the party that has the remote address now.
pub(super) fn may_be_older(flow: &Flow, host: &HostId, remote: &Party) -> bool {
    // The next datagram of a socket reaches the next owner.
    let is_sending = flow.open && (flow.key.protocol, flow.key.direction) == (Protocol::Udp, Direction::Outgoing);
    let Some(remote_host) = remote.peer().filter(|_| !is_sending) else { return false };
    let started_at = remote.container().filter(|_| remote_host == host).and_then(|container| container.started_at);
    flow.remote_has_left || started_at.is_some_and(|started_at| flow.first_seen.0 > 0 && started_at > flow.first_seen)
}

/// Serial numbers of the flows whose remote party in the edges `before` is not their remote party in the edges `now`.
pub(crate) fn flows_whose_remote_left<'a>(
    graph: &HostGraph,
    own: &AddressClaims,
    [before, now]: [&[Edge]; 2],
    claims_of: impl Fn(&HostId) -> Option<&'a AddressClaims>,
) -> Vec<u32> {
    let before: HashMap<u32, &Edge> = before.iter().map(|edge| (edge.serial, edge)).collect();
    let mut edges = now.iter().peekable();
    let has_left = |flow: &&Flow| {
        let new = edges.next_if(|edge| edge.is_of(flow));
        let Some(old) = before.get(&flow.serial).map(|edge| edge.remote_party()) else { return false };
        if flow.remote_has_left || old.peer().is_none() {
            return false;
        }
        // An edge also disappears for a moment when the local process ends.
        let Some(new) = new else { return own.owner(graph, flow).is_some() };
        let claims = || new.server.peer().and_then(&claims_of);
        !includes(old, new.remote_party())
            && !claims().is_some_and(|claims| is_handed_over(flow, old, new, own, claims))
    };
    graph.flows.values().map(AsRef::as_ref).filter(has_left).map(|flow| flow.serial).collect()
}

/// Whether `new` is the same party as `old`, or a part of it.
fn includes(old: &Party, new: &Party) -> bool {
    old.peer() == new.peer()
        && match (old, new) {
            (Party::Process { process: old, .. }, Party::Process { process: new, .. }) => old.id == new.id,
            (Party::Container { .. }, _) => is_in_same_container(old, new),
            (old, _) => matches!(old, Party::Host(_)),
        }
}

fn is_in_same_container(a: &Party, b: &Party) -> bool {
    a.container().zip(b.container()).is_some_and(|(a, b)| a.id == b.id)
}

/// Whether the new server of an outgoing flow has its connections, for example as another worker. A mark would change
/// nothing then, and would only cause messages. `claims` are those of the server's host.
fn is_handed_over(flow: &Flow, old: &Party, new: &Edge, own: &AddressClaims, claims: &AddressClaims) -> bool {
    let from = |remote: IpAddr| {
        is_in_same_container(old, &new.server)
            || (remote.is_loopback() && new.remote.to_canonical().is_loopback())
            || own.may_be_from(flow, &new.client, remote)
    };
    new.seen_from == Direction::Outgoing
        && old.peer() == new.server.peer()
        && claims.has_accepted(new.server_socket, new.protocol, &from)
}
