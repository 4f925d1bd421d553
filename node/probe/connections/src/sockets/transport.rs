//! Finds the open connections that have stalled, and counts the segments that are lost. The counters come with each reading of the sockets.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use flows::TcpInfo;
use topology::Netns;
use topology::model::signal::Signal;

use crate::netns::NetnsScan;
use crate::sock_diag::{InetSocket, SocketState};

/// Segments are counted for this time after a retransmit in any namespace. So the detector also learns of the paths that lose none.
const COUNTED_FOR: Duration = Duration::from_secs(30);

/// Maximum number of signals of each kind for one reading of a namespace.
const SIGNALS_MAX: usize = 64;

#[derive(Debug, Default)]
pub(crate) struct Transport {
    /// The time and the sockets of the last reading of each namespace.
    readings: HashMap<Netns, (Instant, Arc<[InetSocket]>)>,
    retransmitted_at: Option<Instant>,
}

impl Transport {
    /// The signals of the namespaces whose counters are new.
    pub(crate) fn take(&mut self, scans: &[NetnsScan]) -> Vec<Signal> {
        let mut before = std::mem::take(&mut self.readings);
        let mut signals = Vec::new();
        for (scan, at) in scans.iter().filter_map(|scan| Some((scan, scan.read_at?))) {
            self.readings.insert(scan.netns, (at, scan.connections.clone()));
            let Some((_, old)) = before.remove(&scan.netns).filter(|(old_at, _)| *old_at < at) else { continue };
            let stalled = established(&scan.connections).filter_map(|(socket, info)| {
                Some(Signal::Stalled {
                    netns: scan.netns,
                    local: socket.local,
                    remote: socket.remote,
                    stall: info.stall?,
                })
            });
            signals.extend(stalled.take(SIGNALS_MAX));
            if all_retransmits(&scan.connections) != all_retransmits(&old) {
                self.retransmitted_at = Some(at);
            }
            if self.retransmitted_at.is_some_and(|last| at.saturating_duration_since(last) < COUNTED_FOR) {
                signals.extend(segments(scan.netns, &old, &scan.connections));
            }
        }
        signals
    }
}

fn established(sockets: &[InetSocket]) -> impl Iterator<Item = (&InetSocket, TcpInfo)> {
    let open = sockets.iter().filter(|socket| socket.state == SocketState::Established);
    open.filter_map(|socket| Some((socket, socket.counters?)))
}

fn all_retransmits(sockets: &[InetSocket]) -> u64 {
    established(sockets).map(|(_, info)| u64::from(info.counters.retransmits)).sum()
}

/// The segments between two readings, for the busiest remote addresses.
fn segments(netns: Netns, old: &[InetSocket], new: &[InetSocket]) -> impl Iterator<Item = Signal> {
    let before: HashMap<_, _> = established(old).map(|(socket, info)| (socket.cookie, info)).collect();
    let mut sums = BTreeMap::<IpAddr, (u32, u32)>::new();
    for (socket, info) in established(new).filter(|(socket, _)| !socket.remote.ip().is_loopback()) {
        let old = before.get(&socket.cookie).copied().unwrap_or_default();
        // A connection that gets nothing through says more about its other end than about the path.
        if info.sent == old.sent || info.stall.is_some() {
            continue;
        }
        let (sent, retransmitted) = sums.entry(socket.remote.ip()).or_default();
        *sent = sent.saturating_add(info.segments.wrapping_sub(old.segments));
        // A busy receiver causes retransmits of segments that have arrived.
        let retransmits = info.counters.retransmits.wrapping_sub(old.counters.retransmits);
        *retransmitted = retransmitted
            .saturating_add(retransmits.saturating_sub(info.duplicates.wrapping_sub(old.duplicates).into()));
    }
    let mut busiest = Vec::from_iter(sums.into_iter().filter(|(_, (sent, _))| *sent > 0));
    busiest.sort_by_key(|(_, (sent, _))| std::cmp::Reverse(*sent));
    busiest.truncate(SIGNALS_MAX);
    busiest.into_iter().map(move |(remote, (sent, retransmitted))| Signal::Segments {
        netns,
        remote,
        sent,
        retransmitted,
    })
}
