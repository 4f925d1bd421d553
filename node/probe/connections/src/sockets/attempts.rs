//! Turns failed attempts to connect into [signals](Signal::Attempts). They never reach the tracker, so they do not become flows.
//!
//! The eBPF program counts an attempt when it ends. But the kernel waits two minutes for a response. So a socket that stays in
//! `SYN_SENT` also counts as timed out, in each scan. Without eBPF, these are the only known failures.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use flows::{EndedConnections, ProcessTable, SocketCookie, Task};
use probe_base::signals::RECENTLY_FAILED;
use topology::model::fact::{Direction, Failure, FlowOwner};
use topology::model::signal::{Destination, Signal};
use topology::{Netns, ProcessId};

use crate::ebpf::ConnectAttempts;
use crate::netns::NetnsScan;

/// Time in `SYN_SENT` after which a socket counts as timed out. The kernel has then sent at least two SYNs in vain.
const WAIT_MAX: Duration = Duration::from_secs(3);

/// Replaces [`WAIT_MAX`] without eBPF, which would report the clients that give up earlier. Two regular scans span this time.
const WAIT_MAX_WITHOUT_EBPF: Duration = Duration::from_millis(900);

/// Maximum number of destinations whose last failure is remembered.
const FAILED_MAX: usize = 2048;

/// The signal for attempts that the eBPF program has counted.
pub(crate) fn of_tracer(attempts: ConnectAttempts, processes: &ProcessTable) -> Signal {
    let ConnectAttempts { netns, task, destination, failure, count } = attempts;
    let client = task.and_then(|task| living_relative(&task, netns, processes));
    signal(client, netns, destination, failure, count)
}

/// The process or its nearest ancestor that still runs. The runtime that has started a container is in another namespace.
fn living_relative(task: &Task, netns: Netns, processes: &ProcessTable) -> Option<ProcessId> {
    let is_there =
        |id: &&ProcessId| processes.rows.get(&id.pid).is_some_and(|row| row.id == **id && row.netns == Some(netns));
    [&task.id].into_iter().chain(&task.ancestors).find(is_there).copied()
}

fn signal(client: Option<ProcessId>, netns: Netns, to: SocketAddr, failure: Option<Failure>, count: u64) -> Signal {
    let client = client.map_or(FlowOwner::Netns(netns), FlowOwner::Process);
    Signal::Attempts { client, netns, destination: Destination::Address(to), failure, count }
}

/// Follows the sockets in `SYN_SENT` from scan to scan.
#[derive(Debug, Default)]
pub(crate) struct ConnectingSockets {
    /// When each socket of the last scan was first and last seen.
    seen: HashMap<SocketCookie, (Instant, Instant)>,
    failed_at: HashMap<SocketAddr, Instant>,
}

impl ConnectingSockets {
    /// One failure for each socket that has waited too long. `owner` finds a process by the inode of its socket.
    pub(crate) fn timed_out(
        &mut self,
        now: Instant,
        scans: &[NetnsScan],
        has_ebpf: bool,
        owner: impl Fn(u64) -> Option<ProcessId>,
    ) -> Vec<Signal> {
        let wait_max = if has_ebpf { WAIT_MAX } else { WAIT_MAX_WITHOUT_EBPF };
        let before = std::mem::take(&mut self.seen);
        let mut signals = Vec::new();
        self.failed_at.retain(|_, at| now.saturating_duration_since(*at) < RECENTLY_FAILED);
        for scan in scans {
            // The scan of a quiet namespace repeats an older list.
            let at = scan.looked_at.unwrap_or(now);
            for (socket, cookie) in scan.connecting.iter().filter_map(|socket| Some((socket, socket.cookie?))) {
                let (first, last) = before.get(&cookie).copied().unwrap_or((at, at));
                self.seen.insert(cookie, (first, at));
                if at > last && at.saturating_duration_since(first) >= wait_max {
                    signals.push(signal(owner(socket.inode), scan.netns, socket.remote, Some(Failure::TimedOut), 1));
                    if self.failed_at.len() < FAILED_MAX || self.failed_at.contains_key(&socket.remote) {
                        self.failed_at.insert(socket.remote, now);
                    }
                }
            }
        }
        signals
    }

    /// The successes among `ended`, at destinations that have recently timed out. The eBPF program counts them itself.
    pub(crate) fn succeeded(&self, ended: &[EndedConnections]) -> Vec<Signal> {
        let mut counts = HashMap::<_, u64>::new();
        for ended in ended.iter().filter(|ended| ended.direction == Direction::Outgoing) {
            let destination = SocketAddr::new(ended.remote, ended.port);
            if self.failed_at.contains_key(&destination) {
                *counts.entry((ended.netns, destination)).or_default() += ended.totals.count;
            }
        }
        counts.into_iter().map(|((netns, to), count)| signal(None, netns, to, None, count)).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use topology::model::fact::Protocol;

    use super::*;
    use crate::netns::{EPHEMERAL_DEFAULT, SocketDifference, SocketSource};
    use crate::sock_diag::{InetSocket, SocketState};
    use flows::ProcessRow;

    fn scan(cookie: u64, at: Instant) -> NetnsScan {
        let socket = InetSocket {
            local: "10.0.0.1:40000".parse().unwrap(),
            remote: "10.0.0.2:80".parse().unwrap(),
            protocol: Protocol::Tcp,
            state: SocketState::SynSent,
            inode: 1,
            cookie: SocketCookie::new(cookie),
            counters: None,
            direction: None,
        };
        NetnsScan {
            netns: Netns(1),
            listeners: Arc::default(),
            connections: Arc::default(),
            connecting: [socket].into(),
            datagrams: Arc::default(),
            unix: Arc::default(),
            freshness: SocketDifference::Sockets,
            networks: Arc::default(),
            ephemeral: EPHEMERAL_DEFAULT,
            is_truncated: false,
            source: SocketSource::SockDiag,
            looked_at: Some(at),
            read_at: None,
        }
    }

    #[test]
    fn a_socket_that_waits_too_long_fails_once_in_each_reading() {
        let mut sockets = ConnectingSockets::default();
        let start = Instant::now();
        let steps = [
            // columns: second of the reading, cookie, whether eBPF runs, expected failures
            (0, 7, true, 0),
            (2, 7, true, 0),
            (5, 7, true, 1),
            (5, 7, true, 0),
            (10, 7, true, 1),
            (15, 8, true, 0),
            (16, 8, false, 1),
        ];
        for (second, cookie, has_ebpf, want) in steps {
            let at = start + Duration::from_secs(second);
            assert_eq!(sockets.timed_out(at, &[scan(cookie, at)], has_ebpf, |_| None).len(), want, "second {second}");
        }
    }

    #[test]
    fn the_attempts_of_an_ended_process_count_for_an_ancestor_in_its_namespace() {
        let id = |pid| ProcessId { pid, start: 1 };
        let row = |(pid, netns)| {
            (
                pid,
                ProcessRow {
                    id: id(pid),
                    name: "x".into(),
                    parent: 1,
                    netns: Some(Netns(netns)),
                    container: None,
                    application: None,
                },
            )
        };
        let processes = ProcessTable { rows: [(1, 1), (2, 2), (3, 2)].map(row).into() };
        for (pid, ancestors, want) in [(3, [2, 1], Some(3)), (9, [2, 1], Some(2)), (9, [8, 1], None)] {
            let task = Task { id: id(pid), ancestors: ancestors.map(id).into(), name: String::new() };
            assert_eq!(living_relative(&task, Netns(2), &processes), want.map(id));
        }
    }
}
