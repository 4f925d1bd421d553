//! Decodes what the BPF program writes into its maps: the structs of `tracer.bpf.c`, in native byte order.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use flows::{EndedConnections, SocketCookie, Task, TrafficTotals};
use topology::model::fact::{Direction, Failure};
use topology::model::metrics::Counters;
use topology::{Netns, ProcessId};

use super::ConnectAttempts;

/// `struct process`.
pub(super) type ProcessBytes = [u8; 16];
/// `struct task`.
pub(super) type TaskBytes = [u8; 64];
/// `struct flow`.
pub(super) type FlowBytes = [u8; 72];
/// `struct counters`.
pub(super) type CountersBytes = [u8; 72];
/// `struct holder`.
pub(super) type HolderBytes = [u8; 32];
/// `struct client`.
pub(super) type ClientBytes = [u8; 24];

const NANOS_PER_SECOND: u64 = 1_000_000_000;

/// Converts times to clock ticks, the unit in which `/proc` shows the start time of a process.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ticks {
    pub(super) per_second: u64,
}

impl Ticks {
    /// The process, with its start time as in `/proc`. `None` for pid 0.
    pub(super) fn process(self, bytes: &ProcessBytes) -> Option<ProcessId> {
        let pid = u32::from_ne_bytes(at(bytes, 8));
        let tick_nanos = (NANOS_PER_SECOND / self.per_second.max(1)).max(1);
        (pid != 0).then(|| ProcessId { pid, start: u64::from_ne_bytes(at(bytes, 0)) / tick_nanos })
    }

    /// Ancestors and name of a process.
    pub(super) fn task(self, bytes: &TaskBytes) -> (Vec<ProcessId>, String) {
        let ancestors = (0..3).map_while(|index| self.process(&at(bytes, index * 16))).collect();
        let name: [u8; 16] = at(bytes, 48);
        let name = name.split(|byte| *byte == 0).next().unwrap_or_default();
        (ancestors, String::from_utf8_lossy(name).into_owned())
    }
}

/// The inode of a socket and the process that holds it. `None` if the process is outside our pid namespace.
pub(super) fn holder(bytes: &HolderBytes, ticks: Ticks) -> Option<(u64, ProcessId)> {
    Some((u64::from_ne_bytes(at(bytes, 0)), ticks.process(&at(bytes, 8))?))
}

/// The network namespace and the descriptor of a holder's socket. `None` unless the socket uses TCP or UDP.
pub(super) fn netns_and_fd(bytes: &HolderBytes) -> Option<(Netns, i32)> {
    let netns = u32::from_ne_bytes(at(bytes, 24));
    (netns != 0).then(|| (Netns(netns.into()), i32::from_ne_bytes(at(bytes, 28))))
}

/// The network namespace and the process of a client. `None` if the process is outside our pid namespace.
pub(super) fn client(bytes: &ClientBytes, ticks: Ticks) -> Option<(Netns, ProcessId)> {
    Some((Netns(u64::from_ne_bytes(at(bytes, 16))), ticks.process(&at(bytes, 0))?))
}

/// The process in `flow`, which is a key of the map of ended connections.
pub(super) fn process_of(flow: &FlowBytes) -> ProcessBytes {
    at(flow, 0)
}

/// Decodes an entry of the map of ended connections: its key `flow` and its value `counters`. `task` describes the
/// process in the key.
pub(super) fn ended(flow: &FlowBytes, counters: &CountersBytes, task: Option<Arc<Task>>) -> EndedConnections {
    let local_port = u16::from_be_bytes(at(flow, 52));
    let remote_port = u16::from_be_bytes(at(flow, 54));
    let direction = match u64::from_ne_bytes(at(flow, 56)) {
        1 => Some(Direction::Incoming),
        2 => Some(Direction::Outgoing),
        _ => None,
    };
    let is_direction_unknown = direction.is_none();
    let direction = direction.unwrap_or(Direction::Outgoing);
    let (client_port, port) = match direction {
        Direction::Incoming => (remote_port, local_port),
        Direction::Outgoing => (local_port, remote_port),
    };
    let number = |index: usize| u64::from_ne_bytes(at(counters, index * 8));
    let last_ports = counters[40..].as_chunks().0.iter().map(|port| u16::from_be_bytes(*port));
    EndedConnections {
        netns: Netns(u32::from_ne_bytes(at(flow, 48)).into()),
        cookie: SocketCookie::new(u64::from_ne_bytes(at(flow, 64))),
        task,
        direction,
        is_direction_unknown,
        local: address(at(flow, 16)),
        remote: address(at(flow, 32)),
        port,
        client_port,
        last_client_ports: last_ports.filter(|port| *port != 0).collect(),
        totals: TrafficTotals {
            count: number(0),
            sent: number(1),
            received: number(2),
            counters: Counters { retransmits: number(3) },
        },
        rtt_micros: u32::try_from(number(4)).unwrap_or(0),
    }
}

/// Decodes an entry of the map of attempts. `None` for an entry that only counts other entries.
pub(super) fn attempts(key: &FlowBytes, count: u64, task: Option<Arc<Task>>) -> Option<ConnectAttempts> {
    let failure = match u64::from_ne_bytes(at(key, 64)) {
        1 => None,
        2 => Some(Failure::Refused),
        3 => Some(Failure::TimedOut),
        4 => Some(Failure::Unreachable),
        _ => return None,
    };
    let netns = Netns(u32::from_ne_bytes(at(key, 48)).into());
    let destination = SocketAddr::new(address(at(key, 32)), u16::from_be_bytes(at(key, 54)));
    Some(ConnectAttempts { netns, task, destination, failure, count })
}

/// Converts an address. The BPF program writes IPv4 addresses as IPv4-mapped IPv6 addresses.
pub(super) fn address(bytes: [u8; 16]) -> IpAddr {
    Ipv6Addr::from(bytes).to_canonical()
}

pub(super) fn at<const N: usize>(bytes: &[u8], start: usize) -> [u8; N] {
    *bytes[start..].first_chunk().expect("each field lies within its struct")
}

#[cfg(test)]
mod tests {
    use super::*;

    const TICKS: Ticks = Ticks { per_second: 100 };

    fn process(start_ns: u64, pid: u32) -> ProcessBytes {
        let bytes = [&start_ns.to_ne_bytes()[..], &pid.to_ne_bytes(), &[0; 4]].concat();
        bytes.try_into().expect("16 bytes")
    }

    #[test]
    fn a_start_time_is_converted_to_ticks_and_pid_0_is_no_process() {
        let cases = [
            // columns: start time in nanoseconds, pid, ticks per second, expected pid and start time in ticks
            (0, 1, 100, Some((1, 0))),
            (10_000_000, 7, 100, Some((7, 1))),
            (123_459_999_999, 7, 100, Some((7, 12_345))), // rounded down, as in the kernel
            (2_000_000_000, 7, 1000, Some((7, 2000))),
            (5, 7, 0, Some((7, 0))),
            (10_000_000, 0, 100, None),
        ];
        for (start_ns, pid, per_second, want) in cases {
            let got = Ticks { per_second }.process(&process(start_ns, pid));
            assert_eq!(got.map(|id| (id.pid, id.start)), want, "{start_ns} ns, pid {pid}");
        }
    }

    #[test]
    fn the_ancestors_of_a_task_end_before_the_first_empty_one() {
        let name = |text: &[u8; 16]| *text;
        let none = process(0, 0);
        let cases = [
            // columns: ancestors in the struct, name in the struct, expected number of ancestors, expected name
            (
                [process(30_000_000, 3), process(20_000_000, 2), process(10_000_000, 1)],
                name(b"curl\0\0\0\0\0\0\0\0\0\0\0\0"),
                3,
                "curl",
            ),
            ([process(30_000_000, 3), none, process(10_000_000, 1)], name(b"a-name-of-15-by\0"), 1, "a-name-of-15-by"),
            ([none, none, none], name(b"no-end-in-these!"), 0, "no-end-in-these!"),
            ([none, none, none], name(b"\xff\0rest of another"[..16].try_into().as_ref().expect("16")), 0, "\u{fffd}"),
            ([none, none, none], [0; 16], 0, ""),
        ];
        for (ancestors, name, count, want) in cases {
            let bytes: TaskBytes = [ancestors.concat(), name.to_vec()].concat().try_into().expect("64 bytes");
            let (got, text) = TICKS.task(&bytes);
            let want_ids: Vec<_> = (0..count).map(|index| 3 - index).collect();
            assert_eq!(got.iter().map(|id| id.pid).collect::<Vec<_>>(), want_ids, "{want:?}");
            assert!(got.iter().all(|id| id.start == u64::from(id.pid)));
            assert_eq!(text, want);
        }
    }

    #[test]
    fn a_holder_outside_our_pid_namespace_is_skipped() {
        for (pid, want) in [(7, Some((99, ProcessId { pid: 7, start: 3 }))), (0, None)] {
            let bytes = [&99_u64.to_ne_bytes()[..], &process(30_000_000, pid), &[0; 8]].concat();
            assert_eq!(holder(&bytes.try_into().expect("32 bytes"), TICKS), want);
        }
    }

    fn flow(local: &str, remote: &str, ports: (u16, u16), direction: u64, cookie: u64) -> FlowBytes {
        let address = |text: &str| match text.parse().expect("an address") {
            IpAddr::V4(v4) => v4.to_ipv6_mapped().octets(),
            IpAddr::V6(v6) => v6.octets(),
        };
        let bytes = [
            &process(10_000_000, 42)[..],
            &address(local),
            &address(remote),
            &4_026_531_840_u32.to_ne_bytes(),
            &ports.0.to_be_bytes(),
            &ports.1.to_be_bytes(),
            &direction.to_ne_bytes(),
            &cookie.to_ne_bytes(),
        ];
        bytes.concat().try_into().expect("72 bytes")
    }

    fn counters(numbers: [u64; 5]) -> CountersBytes {
        [&numbers.map(u64::to_ne_bytes).concat()[..], &4000_u16.to_be_bytes(), &[0; 30]]
            .concat()
            .try_into()
            .expect("72 bytes")
    }

    #[test]
    fn ended_connections_have_the_port_of_the_service_and_plain_ipv4_addresses() {
        use Direction::{Incoming, Outgoing};
        let cases = [
            // columns: local address, remote address, local and remote port, direction in the struct, expected direction,
            // whether it is unknown, expected service port
            ("10.0.0.1", "10.0.0.2", (0, 443), 2, Outgoing, false, 443),
            ("10.0.0.1", "10.0.0.2", (80, 0), 1, Incoming, false, 80),
            ("fd00::1", "fd00::2", (0, 443), 2, Outgoing, false, 443),
            ("::1", "::1", (80, 0), 1, Incoming, false, 80),
            ("10.0.0.1", "10.0.0.2", (40_000, 443), 0, Outgoing, true, 443),
            ("10.0.0.1", "10.0.0.2", (443, 40_000), 0, Outgoing, true, 40_000),
            ("10.0.0.1", "10.0.0.2", (443, 443), 0, Outgoing, true, 443),
            ("10.0.0.1", "10.0.0.2", (443, 40_000), 99, Outgoing, true, 40_000),
        ];
        for (local, remote, ports, written, direction, is_direction_unknown, port) in cases {
            let bytes = flow(local, remote, ports, written, 7);
            assert_eq!(process_of(&bytes), process(10_000_000, 42));
            let want = EndedConnections {
                netns: Netns(4_026_531_840),
                cookie: SocketCookie::new(7),
                task: None,
                direction,
                is_direction_unknown,
                local: local.parse().expect("an address"),
                remote: remote.parse().expect("an address"),
                port,
                client_port: if ports.0 == port { ports.1 } else { ports.0 },
                last_client_ports: vec![4000],
                totals: TrafficTotals { count: 1, sent: 2, received: 3, counters: Counters { retransmits: u64::MAX } },
                rtt_micros: 150,
            };
            assert_eq!(ended(&bytes, &counters([1, 2, 3, u64::MAX, 150]), None), want);
        }
    }

    #[test]
    fn a_cookie_of_0_is_none_and_an_impossible_round_trip_time_is_0() {
        let bytes = flow("10.0.0.1", "10.0.0.2", (0, 443), 2, 0);
        for (rtt, want) in [(0, 0), (150, 150), (u64::from(u32::MAX), u32::MAX), (u64::MAX, 0)] {
            let got = ended(&bytes, &counters([1, 2, 3, 4, rtt]), None);
            assert_eq!((got.cookie, got.rtt_micros), (None, want));
        }
    }
}
