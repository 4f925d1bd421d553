//! Takes the snapshots of the source `conntrack` for the rounds of the connections probe.

use std::collections::HashSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use flows::{SocketAddresses, TranslationLookup, UdpFlow};
use tokio::sync::watch;
use topology::model::fact::{Direction, Protocol};

use crate::conntrack::{ConntrackSnapshot, LatestSnapshot};
use crate::sock_diag::InetSocket;

/// Interval at which the UDP flows of a snapshot are listed again, because their sockets and processes change.
const UDP_FLOWS_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(crate) struct ConntrackSource {
    snapshots: watch::Receiver<LatestSnapshot>,
    current: Arc<ConntrackSnapshot>,
    /// When the UDP flows of `current` were last listed.
    listed_at: Option<Instant>,
}

/// How a snapshot differs from the previous one.
#[derive(Debug, Default)]
pub(crate) struct ConntrackNews {
    /// Whether connections that scans have already listed may have a translation now.
    pub(crate) has_translations: bool,
    /// The addresses of the clients and servers of new UDP conversations.
    pub(crate) udp_addresses: HashSet<IpAddr>,
}

impl ConntrackSource {
    pub(crate) fn new(snapshots: watch::Receiver<LatestSnapshot>) -> Self {
        Self { snapshots, current: Arc::default(), listed_at: None }
    }

    /// Whether the source has finished its first round.
    pub(crate) fn has_started(&self) -> bool {
        self.snapshots.borrow().is_some()
    }

    /// Takes the latest snapshot.
    pub(crate) fn update(&mut self) -> ConntrackNews {
        let latest = self.snapshots.borrow().clone().filter(|latest| !Arc::ptr_eq(latest, &self.current));
        let Some(latest) = latest else { return ConntrackNews::default() };
        let earlier = std::mem::replace(&mut self.current, latest);
        self.listed_at = None;
        let known = conversations(&earlier);
        let new = conversations(&self.current).into_iter().filter(|conversation| !known.contains(conversation));
        ConntrackNews {
            has_translations: self.current.has_new_translations(&earlier),
            udp_addresses: new.flat_map(|(client, server)| [client, server.ip()]).collect(),
        }
    }

    pub(crate) fn translations(&self) -> &dyn TranslationLookup {
        &*self.current
    }

    /// The direction of a socket's connection, if the dump has its translation.
    pub(crate) fn direction(&self, socket: &InetSocket) -> Option<Direction> {
        let InetSocket { protocol, local, remote, .. } = *socket;
        let has_entry =
            |&direction: &_| self.current.dumped(SocketAddresses { protocol, direction, local, remote }).is_some();
        [Direction::Outgoing, Direction::Incoming].into_iter().find(has_entry)
    }

    /// The UDP flows and the forwarded connections, if a list is due.
    pub(crate) fn udp_flows_if_due(&mut self, now: Instant) -> Option<Vec<UdpFlow>> {
        if self.listed_at.is_some_and(|at| now.saturating_duration_since(at) < UDP_FLOWS_INTERVAL) {
            return None;
        }
        self.listed_at = Some(now);
        Some(self.current.udp_flows().collect())
    }
}

/// The pairs of a client and a server that talk over UDP.
fn conversations(snapshot: &ConntrackSnapshot) -> HashSet<(IpAddr, SocketAddr)> {
    let flows = snapshot.udp_flows().filter(|flow| flow.protocol == Protocol::Udp);
    flows.map(|flow| (flow.client.ip(), flow.server)).collect()
}
