//! Old connections: the TCP connections that were open when their flow got the mark
//! [`remote_has_left`](topology::model::fact::Flow::remote_has_left).
//!
//! When the flow gets a new connection, it leads to the next owner of the address. So the old connections are *left out* of it
//! from then on. The mark is only a suspicion. A connection is no longer old if it carries data, or if its remote endpoint returns.

use std::collections::{BTreeMap, HashMap};
use std::time::Instant;

use topology::Netns;
use topology::model::fact::{Evidence, Protocol};

use super::Tracker;
use super::flow_table::{FlowTable, TrafficSoFar};
use super::namespace::{END_REPORT_WAIT, ListedConnection, NamespaceSockets, SocketKey};
use super::open::ScannedNamespace;
use crate::translation::RemoteEnd;
use crate::{ClockReading, SocketEnd, free_spare_room};

/// The byte counts of a connection grow by this number without any data, because the FIN of each end counts as one byte.
const FIN_BYTES: u64 = 2;

#[derive(Debug)]
struct OldConnection {
    /// The serial number of the flow. `None` if the flow got another mark since, which is about another endpoint.
    serial: Option<u32>,
    marked_at: Instant,
    /// The bytes in both directions, at the first reading after the mark.
    bytes: Option<u64>,
    /// The connection, if it is left out. Otherwise it is in [`NamespaceSockets::connections`].
    left_out: Option<Box<ListedConnection>>,
}

/// The old connections of a namespace.
#[derive(Debug, Default)]
pub(super) struct OldConnections(HashMap<SocketKey, OldConnection>);

impl OldConnections {
    pub(super) fn contains(&self, key: &SocketKey) -> bool {
        self.0.contains_key(key)
    }

    /// Forgets a connection that has ended. Returns whether it was left out.
    pub(super) fn forget(&mut self, key: &SocketKey) -> bool {
        self.0.remove(key).is_some_and(|old| old.left_out.is_some())
    }

    /// Begins a snapshot. Each left-out connection counts as closed, until the snapshot lists it.
    pub(super) fn begin_snapshot(&mut self, now: Instant) {
        for connection in self.0.values_mut().filter_map(|old| old.left_out.as_mut()) {
            connection.closed_at.get_or_insert(now);
        }
    }

    /// Ends a snapshot. Forgets the left-out connections that were closed so long ago that no report of their end can follow.
    pub(super) fn end_snapshot(&mut self, now: Instant) {
        let is_recent = |at| now.saturating_duration_since(at) < END_REPORT_WAIT;
        self.0.retain(|_, old| old.left_out.as_ref().and_then(|left_out| left_out.closed_at).is_none_or(is_recent));
    }
}

impl Tracker {
    /// Sets or removes the mark [`remote_has_left`](topology::model::fact::Flow::remote_has_left) of flows, by their serial numbers.
    pub fn mark_remote_left(&mut self, marks: &BTreeMap<u32, bool>, now: ClockReading) {
        if marks.is_empty() {
            return;
        }
        let marked = self.flows.mark_remote_left(marks, now.clock);
        for (netns, sockets) in &mut self.namespaces {
            let mark = |old: &OldConnection| marks.get(&old.serial?).copied();
            let returned: Vec<_> = sockets.old.0.extract_if(|_, old| mark(old) == Some(false)).collect();
            for (key, old) in returned {
                // The connection may have taken the mark to a flow with another serial number.
                sockets
                    .connections
                    .get(&key)
                    .iter()
                    .for_each(|connection| self.flows.remove_mark(&connection.counted.flow));
                count_again(&mut self.flows, *netns, sockets, key, old, now);
            }
            for old in sockets.old.0.values_mut().filter(|old| old.left_out.is_some() && mark(old).is_some()) {
                old.serial = None;
            }
            for (key, ListedConnection { counted, .. }) in &sockets.connections {
                let serial = marked.get(&counted.flow).copied();
                if serial.is_some() && counted.is_open && counted.flow.protocol == Protocol::Tcp {
                    let old = OldConnection { serial, marked_at: now.clock, bytes: None, left_out: None };
                    sockets.old.0.insert(*key, old);
                }
            }
        }
    }

    /// Takes a socket of a snapshot, if it is old. Returns whether the socket is left out.
    pub(super) fn take_if_old(
        &mut self,
        socket: &SocketEnd,
        namespace: &mut ScannedNamespace<'_>,
        now: ClockReading,
    ) -> bool {
        let key = socket.key();
        let sockets = &mut *namespace.sockets;
        let Some(old) = sockets.old.0.get_mut(&key) else { return false };
        if let Some(connection) = &mut old.left_out {
            connection.closed_at = (!socket.is_open).then_some(now.clock);
        }
        let info = socket.info.filter(|_| namespace.snapshot.read_at.is_none_or(|at| at >= old.marked_at));
        let bytes = info.map(|info| info.sent.saturating_add(info.received));
        let has_data = bytes.is_some_and(|bytes| bytes.saturating_sub(*old.bytes.get_or_insert(bytes)) > FIN_BYTES);
        if !(has_data && socket.is_open) {
            return old.left_out.is_some();
        }
        if let Some(old) = sockets.old.0.remove(&key) {
            count_again(&mut self.flows, namespace.report.netns, sockets, key, old, now);
        }
        if let Some(connection) = sockets.connections.get(&key) {
            self.flows.note_new_connection(&connection.counted.flow, now);
        }
        false
    }

    /// Leaves out the old connections of the flows that have got a new connection.
    pub(super) fn leave_out_old(&mut self, now: ClockReading) {
        for NamespaceSockets { old, connections, .. } in self.namespaces.values_mut() {
            old.0.retain(|key, old| {
                if old.left_out.is_some() {
                    return true;
                }
                let Some(counted) =
                    connections.get(key).map(|connection| connection.counted).filter(|counted| counted.is_open)
                else {
                    return false;
                };
                if !self.flows.has_only_old_connections(&counted.flow) {
                    self.flows.remove(&counted);
                    old.left_out = connections.remove(key).map(Box::new);
                }
                true
            });
            free_spare_room(&mut old.0);
        }
        self.flows.restart_reconnected(now);
    }
}

/// Counts a connection in its flow again, if it was left out and is still open.
fn count_again(
    flows: &mut FlowTable,
    netns: Netns,
    sockets: &mut NamespaceSockets,
    key: SocketKey,
    old: OldConnection,
    now: ClockReading,
) {
    let Some(connection) = old.left_out.filter(|connection| connection.closed_at.is_none()) else { return };
    let ListedConnection { counted, local, remote, translation, .. } = *connection;
    let remote_end = RemoteEnd::new(counted.flow.direction, local, remote, translation);
    if flows.observe(counted.flow, netns, &remote_end, Evidence::default(), now) {
        flows.add(&counted, TrafficSoFar::Old, None);
        sockets.connections.insert(key, *connection);
    }
}
