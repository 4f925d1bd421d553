//! The flows that only the host's conntrack table shows: UDP without a connected socket, and connections that the host forwards.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};

use topology::model::fact::{Direction, Evidence, FlowKey, FlowOwner, Process, Protocol};
use topology::{Netns, ProcessId};

use super::ancestry::running_ancestor;
use super::flow_table::{CountedConnection, TrafficSoFar};
use super::{Tracker, flow_key};
use crate::translation::RemoteEnd;
use crate::{RoundInput, SocketEnd, TcpInfo, UdpFlow};

/// The namespace that has an address. `None` for an address that several namespaces have.
struct AddressOwners {
    addresses: HashMap<IpAddr, Option<Netns>>,
    host: Option<Netns>,
}

impl AddressOwners {
    fn find(&self, address: IpAddr) -> Option<Netns> {
        // This is the host's conntrack table, so loopback addresses in it belong to the host.
        if address.is_loopback() { self.host } else { self.addresses.get(&address).copied().flatten() }
    }
}

impl Tracker {
    /// Counts each end of a UDP flow that is on this host, and closes the ends that conntrack does not list any more.
    pub(super) fn take_udp_flows(&mut self, round: &mut RoundInput<'_>) {
        let Some(listed) = round.udp_flows.take() else { return };
        let mut before = std::mem::take(&mut self.udp_flows);
        let owners = self.address_owners(round.host);
        for flow in &listed {
            if let Some((netns, end)) = self.forwarded_end(flow, &owners) {
                let id = (netns, end.direction, end.key());
                let owner = FlowOwner::Forwarded(flow.server.ip());
                let remote = RemoteEnd {
                    remote: flow.client.ip(),
                    port: flow.server.port(),
                    via: Some(flow.requested),
                    masquerade: None,
                };
                let key = flow_key(owner, end.direction, end.protocol, &remote);
                if !self.udp_flows.contains_key(&id)
                    && let Some(counted) = self.count_listed(key, netns, (&end, &remote), before.remove(&id), round)
                {
                    self.udp_flows.insert(id, counted);
                }
                continue;
            }
            for (netns, end) in self.ends_on_this_host(flow, &owners) {
                let id = (netns, end.direction, end.key());
                if self.udp_flows.contains_key(&id) {
                    continue; // counted already: conntrack lists this flow once for each conntrack zone
                }
                let previous = before.remove(&id);
                let namespace = self.namespaces.get_mut(&netns);
                if let Some(connection) = namespace.and_then(|namespace| namespace.connections.get_mut(&end.key())) {
                    // This flow is already counted as the connection of a connected socket. Conntrack lists the flow
                    // for some time after that socket was closed. During this time the closed connection is kept, so
                    // that the flow is not counted again.
                    connection.closed_at = connection.closed_at.map(|_| round.now.clock);
                    previous.iter().for_each(|previous| self.flows.remove(previous));
                    continue;
                }
                if let Some(counted) = self.count_udp_end(netns, &end, previous, round) {
                    self.udp_flows.insert(id, counted);
                }
            }
        }
        before.values_mut().for_each(|gone| self.flows.close(gone));
    }

    /// Counts one end of a UDP flow. `None` if there is no room for another flow.
    fn count_udp_end(
        &mut self,
        netns: Netns,
        end: &SocketEnd,
        previous: Option<CountedConnection>,
        round: &RoundInput<'_>,
    ) -> Option<CountedConnection> {
        let SocketEnd { protocol, direction, local, remote, .. } = *end;
        let translation = round.translations.dumped(end.addresses());
        let remote_end = RemoteEnd::new(direction, local, remote, translation);
        // Conntrack lists a flow for a while after its socket was closed. During this time, the flow still belongs to the
        // process of that socket.
        let earlier = previous.and_then(|previous| match previous.flow.owner {
            FlowOwner::Process(id) => Some(id),
            _ => None,
        });
        let process = end.owner.or(earlier).or_else(|| self.owner_of_closed_client(netns, end, round));
        let owner = process.map_or(FlowOwner::Netns(netns), FlowOwner::Process);
        self.count_listed(flow_key(owner, direction, protocol, &remote_end), netns, (end, &remote_end), previous, round)
    }

    /// The process that has closed the socket of a client, or its nearest running ancestor.
    fn owner_of_closed_client(&self, netns: Netns, end: &SocketEnd, round: &RoundInput<'_>) -> Option<ProcessId> {
        let (task, _) = self.closed_udp.get(&(netns, end.local.port()))?;
        if end.direction == Direction::Incoming || Process::is_forwarder(&task.name) {
            return None;
        }
        let itself = round.processes.contains(task.id).then_some(task.id);
        itself.or_else(|| running_ancestor(&task.ancestors, netns, round.host, round.processes))
    }

    /// Counts an entry of conntrack in a flow.
    fn count_listed(
        &mut self,
        flow: FlowKey,
        netns: Netns,
        (end, remote_end): (&SocketEnd, &RemoteEnd),
        previous: Option<CountedConnection>,
        round: &RoundInput<'_>,
    ) -> Option<CountedConnection> {
        if !self.flows.observe(flow, netns, remote_end, Evidence::CONNTRACK, round.now) {
            self.is_cut = true;
            previous.iter().for_each(|previous| self.flows.remove(previous));
            return None;
        }
        let counted = CountedConnection { flow, info: TcpInfo::default(), is_open: end.is_open };
        match &previous {
            Some(previous) => self.flows.replace(previous, &counted, None),
            None => {
                self.flows.note_new_connection(&flow, round.now);
                self.flows.add(&counted, TrafficSoFar::New, None);
            }
        }
        Some(counted)
    }

    /// The end of a connection that this host forwards, if neither the client nor the server can tell who the other one is.
    fn forwarded_end(&self, flow: &UdpFlow, owners: &AddressOwners) -> Option<(Netns, SocketEnd)> {
        let hides_both = flow.server != flow.requested && flow.translated_client.ip() != flow.client.ip();
        let is_from_outside = || !flow.client.ip().is_loopback() && !owners.addresses.contains_key(&flow.client.ip());
        // Swarm can change the port once more in the namespace of the server.
        let server = || self.namespaces.get(&owners.find(flow.server.ip())?)?.listening(flow.protocol, flow.server);
        if !(hides_both && flow.has_reply && is_from_outside() && server().is_none()) {
            return None;
        }
        let is_open = if flow.protocol == Protocol::Tcp { !flow.has_ended } else { flow.is_stream };
        let cookie = None;
        let protocol = flow.protocol;
        let direction = Direction::Incoming;
        Some((
            owners.host?,
            SocketEnd {
                cookie,
                protocol,
                direction,
                local: flow.requested,
                remote: flow.client,
                owner: None,
                is_open,
                info: None,
            },
        ))
    }

    /// The ends of a flow that are in namespaces of this host, each with the process that has the socket.
    fn ends_on_this_host(&self, flow: &UdpFlow, owners: &AddressOwners) -> Vec<(Netns, SocketEnd)> {
        if flow.protocol == Protocol::Tcp {
            return Vec::new();
        }
        // Conntrack lists a finished exchange, such as a DNS query, for half a minute or more.
        let is_open = match owners.find(flow.client.ip()).and_then(|netns| self.namespaces.get(&netns)) {
            Some(namespace) if flow.protocol == Protocol::Udp => namespace.has_udp_socket(flow.client, flow.requested),
            _ => flow.is_stream || !flow.has_reply,
        };
        let end = |direction, local: SocketAddr, remote| {
            let netns = owners.find(local.ip())?;
            let namespace = self.namespaces.get(&netns)?;
            let listening = || namespace.listening(flow.protocol, local);
            let owner = match direction {
                Direction::Incoming => listening().or_else(|| namespace.unconnected(local)),
                Direction::Outgoing => namespace.unconnected(local).or_else(listening),
            };
            let cookie = None;
            let protocol = flow.protocol;
            Some((netns, SocketEnd { cookie, protocol, direction, local, remote, owner, is_open, info: None }))
        };
        let server = end(Direction::Incoming, flow.server, flow.translated_client);
        // If the server did not respond, and no process on this host receives the datagrams, there may be no server. Such a
        // flow is not counted.
        if !flow.has_reply && server.as_ref().is_none_or(|(_, server)| server.owner.is_none()) {
            return Vec::new();
        }
        end(Direction::Outgoing, flow.client, flow.requested).into_iter().chain(server).collect()
    }

    fn address_owners(&self, host: Option<Netns>) -> AddressOwners {
        let mut addresses = HashMap::new();
        for (netns, namespace) in &self.namespaces {
            for network in namespace.networks.iter() {
                let owner = addresses.entry(network.address).or_insert(Some(*netns));
                if *owner != Some(*netns) {
                    *owner = None;
                }
            }
        }
        AddressOwners { addresses, host }
    }
}
