//! Counts the connections that the socket tables list.

use std::collections::HashMap;

use topology::model::fact::{Evidence, FlowKey, FlowOwner, Protocol};

use super::flow_table::{CountedConnection, OwnerlessFlowKey, TrafficSoFar};
use super::namespace::{ListedConnection, NamespaceSockets, SocketKey};
use super::{Tracker, flow_key, likely_flow};
use crate::translation::RemoteEnd;
use crate::{ClockReading, EndSource, NamespaceReport, RoundInput, SocketEnd, SocketSnapshot, TrafficTotals};

/// A namespace whose snapshot is being applied.
pub(super) struct ScannedNamespace<'a> {
    pub(super) report: &'a NamespaceReport,
    pub(super) snapshot: &'a SocketSnapshot,
    pub(super) sockets: &'a mut NamespaceSockets,
    /// Whether the previous snapshot had all connections, and all of them were counted.
    pub(super) had_all: bool,
    /// The flows of processes, as they were before the snapshots of this round were applied.
    pub(super) by_ownerless_key: &'a HashMap<OwnerlessFlowKey, FlowKey>,
}

impl Tracker {
    /// Closes the connections that the snapshot does not list as open any more.
    pub(super) fn close_unlisted(&mut self, namespace: &mut ScannedNamespace<'_>, round: &RoundInput<'_>) {
        let netns = namespace.report.netns;
        let now = round.now.clock;
        for (key, mut connection) in namespace.sockets.take_closed(namespace.snapshot, now) {
            let is_without_cookie = matches!(key, SocketKey::Addresses(Protocol::Tcp, ..));
            if is_without_cookie && round.end_source(netns) != EndSource::ScansOnly {
                // Another source also reports the end of this connection. Without a cookie, the tracker often cannot know
                // that both are the same connection. So it counts only the report.
                self.flows.remove(&connection.counted);
                continue;
            }
            self.flows.close(&mut connection.counted);
            connection.closed_at = Some(now);
            namespace.sockets.connections.insert(key, connection);
        }
    }

    /// Takes a socket of the snapshot.
    pub(super) fn take_socket(
        &mut self,
        socket: &SocketEnd,
        namespace: &mut ScannedNamespace<'_>,
        round: &RoundInput<'_>,
    ) {
        if socket.is_open {
            self.take_open(socket, namespace, round);
        } else if round.end_source(namespace.report.netns) == EndSource::ScansOnly
            && !namespace.sockets.connections.contains_key(&socket.key())
        {
            self.take_remains(socket, namespace, round);
        }
    }

    /// Counts an open connection. If it is already counted, updates its byte counts and its flow.
    fn take_open(&mut self, socket: &SocketEnd, namespace: &mut ScannedNamespace<'_>, round: &RoundInput<'_>) {
        let key = socket.key();
        let now = round.now.clock;
        // A process that is too new for the process table cannot own a flow yet.
        let owner = socket.owner.filter(|id| round.processes.contains(*id)).map(FlowOwner::Process);
        if let Some(previous) = namespace.sockets.connections.get_mut(&key)
            && previous.is_settled(owner, || round.translations.dumped(socket.addresses()).is_some())
        {
            let info = socket.info.unwrap_or(previous.counted.info);
            let counted = CountedConnection { info, ..previous.counted };
            self.flows.replace(&previous.counted, &counted, Some(namespace.snapshot.read_at.unwrap_or(now)));
            previous.counted = counted;
            return;
        }
        // A scan can miss a socket. So a connection that counts as closed can be listed as open again, and its cookie
        // shows that it is the same connection. Without a cookie, it counts as a new connection, because a new
        // connection can have the same addresses.
        let previous = namespace.sockets.connections.remove(&key);
        let previous = previous.filter(|previous| previous.counted.is_open || socket.cookie.is_some());
        let Some(connection) = self.assign_flow(socket, previous, owner, namespace, round) else {
            self.is_cut = true;
            namespace.sockets.has_all = false;
            return;
        };
        namespace.sockets.connections.insert(key, connection);
    }

    /// Finds the flow of an open connection and counts the connection there. `None` if there is no room for another flow.
    fn assign_flow(
        &mut self,
        socket: &SocketEnd,
        previous: Option<ListedConnection>,
        owner: Option<FlowOwner>,
        namespace: &ScannedNamespace<'_>,
        round: &RoundInput<'_>,
    ) -> Option<ListedConnection> {
        let SocketEnd { protocol, direction, local, remote, .. } = *socket;
        let netns = namespace.report.netns;
        let now = round.now;
        let translation = match previous {
            None => round.translations.ask(socket.addresses()),
            // The translation of a connection never changes, even if conntrack removes its entry.
            Some(previous) => previous.translation.or_else(|| round.translations.dumped(socket.addresses())),
        };
        let remote_end = RemoteEnd::new(direction, local, remote, translation);
        let with_owner = previous.filter(|previous| !previous.is_owner_assumed).map(|previous| previous.counted);
        let owner = owner.or(with_owner.map(|previous| previous.flow.owner));
        let flow = match owner {
            Some(owner) => flow_key(owner, direction, protocol, &remote_end),
            None => likely_flow(
                netns,
                direction,
                protocol,
                local,
                &remote_end,
                namespace.sockets,
                namespace.by_ownerless_key,
            ),
        };
        let scanned_at = ClockReading { clock: namespace.report.scanned_at, ..now };
        if !self.flows.observe(flow, netns, &remote_end, namespace.snapshot.source, scanned_at) {
            previous.iter().for_each(|previous| self.flows.remove(&previous.counted));
            return None;
        }
        let info = socket.info.or(previous.map(|previous| previous.counted.info)).unwrap_or_default();
        let counted = CountedConnection { flow, info, is_open: true };
        let read_at = Some(namespace.snapshot.read_at.unwrap_or(now.clock));
        match &previous {
            Some(previous) => self.flows.replace(&previous.counted, &counted, read_at),
            None => {
                self.flows.note_new_connection(&flow, now);
                let traffic = if namespace.had_all { TrafficSoFar::New } else { TrafficSoFar::Old };
                self.flows.add(&counted, traffic, read_at);
            }
        }
        Some(ListedConnection {
            counted,
            local,
            remote,
            is_owner_assumed: owner.is_none(),
            translation,
            closed_at: None,
        })
    }

    /// Counts a closed connection that no scan listed as open. The kernel no longer knows its process. If a running
    /// process has a flow with the same direction, remote address and port, the connection most likely belonged to that
    /// process.
    fn take_remains(&mut self, socket: &SocketEnd, namespace: &mut ScannedNamespace<'_>, round: &RoundInput<'_>) {
        let SocketEnd { protocol, direction, local, remote, .. } = *socket;
        let netns = namespace.report.netns;
        let now = round.now;
        let translation = round.translations.ask(socket.addresses());
        let remote_end = RemoteEnd::new(direction, local, remote, translation);
        let flow =
            likely_flow(netns, direction, protocol, local, &remote_end, namespace.sockets, namespace.by_ownerless_key);
        if !self.flows.observe(flow, netns, &remote_end, Evidence::TIME_WAIT, now) {
            self.is_cut = true;
        }
        let info = socket.info.unwrap_or_default();
        self.flows.note_new_connection(&flow, now);
        self.flows.add_ended(&flow, TrafficTotals::of_one(info), TrafficTotals::default(), 0, now.clock);
        let connection = ListedConnection {
            counted: CountedConnection { flow, info, is_open: false },
            local,
            remote,
            is_owner_assumed: true,
            translation,
            closed_at: Some(now.clock),
        };
        namespace.sockets.connections.insert(socket.key(), connection);
    }
}
