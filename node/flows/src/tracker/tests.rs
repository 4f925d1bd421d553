//! Tests of the tracker. Each test runs some rounds with given sockets and reports, and checks the resulting flows.

use std::cell::Cell;
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use topology::model::fact::{Evidence, InterfaceAddress, Listener};
use topology::{ProcessId, Timestamp};

mod aggregates;
mod forwarders;
mod late;
mod model;
mod rare;
mod remote_left;

use super::ended::{PROCESS_WAIT_MAX, WAIT_MAX, WAITING_MAX};
use super::*;
use crate::{
    AddressTranslation, EndSource, EndedConnections, NamespaceReport, ProcessRow, ProcessTable, SocketAddresses,
    SocketEnd, SocketSnapshot, Task, TcpInfo, TrafficTotals, TranslationLookup, UdpFlow,
};

const FADES_AFTER: Duration = Timing::REAL.flow_fades_after;
const REMOVED_AFTER: Duration = Timing::REAL.flow_removed_after;

const HOST: Netns = Netns(1);
const WEB: Netns = Netns(2);

/// A host and what happens on it.
struct World {
    tracker: Tracker,
    start: Instant,
    seconds: f64,
    table: ProcessTable,
    table_version: u64,
    /// Processes that run, but are not in the table.
    unlisted: BTreeSet<ProcessId>,
    namespaces: Vec<(Netns, &'static str)>,
    unreadable: Vec<Netns>,
    /// When the byte counts were read, in seconds after the start. `None`: in the round itself.
    read_at: Option<f64>,
    /// When the sockets were listed, in seconds after the start. `None`: in the last round that has a snapshot of them.
    scanned_at: Option<f64>,
    scans: BTreeMap<Netns, Instant>,
    /// Whether the source of the sockets delivers cookies.
    has_cookies: bool,
    /// Whether the source of the sockets left some sockets out.
    is_truncated: bool,
    end_source: EndSource,
    nat: Nat,
}

/// The cookie of a connection in these tests, made from its addresses. Port 0 stands for the client port of a connection
/// that no scan listed. Such a connection has no cookie.
fn cookie(local: SocketAddr, remote: SocketAddr) -> Option<SocketCookie> {
    let last_byte = |address: SocketAddr| match address.ip() {
        IpAddr::V4(v4) => u64::from(v4.octets()[3]),
        IpAddr::V6(v6) => u64::from(v6.octets()[15]),
    };
    let from = u64::from(local.port());
    let to = u64::from(remote.port());
    let number = from << 48 | to << 32 | last_byte(local) << 8 | last_byte(remote);
    (from != 0 && to != 0).then(|| SocketCookie::new(number).expect("ports are not 0"))
}

/// Reads the sockets of a namespace from lines of these forms:
/// - `7 10.0.0.2:4000 > 10.0.0.3:80`: an outgoing connection of pid 7
/// - `9 10.0.0.3:80 < 10.0.0.2:4000 1000 2000`: an incoming one, with bytes sent and received (`?` if they are unknown)
/// - `- …`: a connection or listener whose process is unknown
/// - `~ …`: the remains of a closed connection
/// - `9 *:80`: a listener
/// - `udp …`: one of the above, but for UDP
fn snapshot(netns: Netns, text: &str, table: &ProcessTable) -> SocketSnapshot {
    let mut snapshot = SocketSnapshot { source: Evidence::SOCK_DIAG, ..SocketSnapshot::default() };
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (line, protocol) = match line.strip_prefix("udp ") {
            Some(line) => (line, Protocol::Udp),
            None => (line, Protocol::Tcp),
        };
        let words: Vec<&str> = line.split_whitespace().collect();
        let owner = words[0].parse::<u32>().ok().map(|pid| table.rows[&pid].id);
        if words.len() == 2 {
            let bound: SocketAddr = words[1].replace('*', "0.0.0.0").parse().expect("an address");
            if protocol == Protocol::Udp {
                snapshot.unconnected.push((bound, owner));
            }
            let key = topology::model::fact::ListenerKey { netns, protocol, address: bound.ip(), port: bound.port() };
            snapshot.listeners.push(Listener { key, v6_only: false, owners: owner.into_iter().collect() });
            continue;
        }
        let number = |at: usize| words.get(at).map_or(0, |word| word.parse().expect("a number"));
        let [local, remote] = [1, 3].map(|at| words[at].parse().expect("an address"));
        snapshot.sockets.push(SocketEnd {
            cookie: cookie(local, remote).filter(|_| protocol == Protocol::Tcp),
            protocol,
            direction: if words[2] == ">" { Direction::Outgoing } else { Direction::Incoming },
            local,
            remote,
            owner,
            is_open: words[0] != "~",
            info: (words.get(4) != Some(&"?")).then(|| TcpInfo {
                sent: number(4),
                received: number(5),
                ..TcpInfo::default()
            }),
        });
    }
    snapshot
}

/// The translations in a test, each with the remote address of its sockets.
#[derive(Default)]
struct Nat {
    entries: Vec<(SocketAddr, AddressTranslation)>,
    /// Whether the last dump was made before these entries.
    is_dump_old: bool,
    /// The number of queries to the kernel.
    queries: Cell<usize>,
}

impl Nat {
    /// If an address has several entries, the port of the client selects one.
    fn find(&self, socket: SocketAddresses) -> Option<AddressTranslation> {
        let (client_port, is_meant): (_, &dyn Fn(SocketAddr) -> bool) = match socket.direction {
            Direction::Outgoing => (socket.local.port(), &|remote| remote == socket.remote),
            Direction::Incoming => (socket.remote.port(), &|remote| remote.ip() == socket.remote.ip()),
        };
        let entries = Vec::from_iter(self.entries.iter().filter(|(remote, _)| is_meant(*remote)));
        Some(entries[usize::from(client_port).checked_rem(entries.len())?].1)
    }
}

impl TranslationLookup for Nat {
    fn ask(&self, socket: SocketAddresses) -> Option<AddressTranslation> {
        self.queries.update(|queries| queries + 1);
        self.find(socket)
    }

    fn dumped(&self, socket: SocketAddresses) -> Option<AddressTranslation> {
        self.find(socket).filter(|_| !self.is_dump_old)
    }
}

fn id(pid: u32) -> ProcessId {
    ProcessId { pid, start: u64::from(pid) * 10 }
}

impl World {
    #[expect(clippy::disallowed_methods, reason = "an `Instant` cannot be made in another way; any will do")]
    fn new(end_source: EndSource) -> Self {
        let mut world = Self {
            tracker: Tracker::default(),
            start: Instant::now(),
            seconds: 0.0,
            table: ProcessTable::default(),
            table_version: 0,
            unlisted: BTreeSet::new(),
            namespaces: vec![(HOST, "10.0.0.1"), (WEB, "172.17.0.2")],
            unreadable: Vec::new(),
            read_at: None,
            scanned_at: None,
            scans: BTreeMap::new(),
            has_cookies: true,
            is_truncated: false,
            end_source,
            nat: Nat::default(),
        };
        // Process 1 is init, 50 starts containers, 7 is a shell in a container, 8 is its child, 9 is a server on the host.
        for (pid, parent, netns) in [(1, 0, HOST), (50, 1, HOST), (7, 50, WEB), (8, 7, WEB), (9, 1, HOST)] {
            world.start(pid, parent, netns);
        }
        world
    }

    fn start(&mut self, pid: u32, parent: u32, netns: Netns) {
        let row = ProcessRow {
            id: id(pid),
            name: "x".into(),
            parent,
            netns: Some(netns),
            container: None,
            application: None,
        };
        self.table.rows.insert(pid, row);
        self.table_version += 1;
    }

    fn end(&mut self, pid: u32) {
        self.table.rows.remove(&pid);
        self.table_version += 1;
    }

    /// Runs a round at `seconds` after the start. The sockets of namespaces that are not in `seen` are unchanged.
    fn round(&mut self, seconds: f64, seen: &[(Netns, &str)], ended: Vec<EndedConnections>) {
        self.full_round(seconds, seen, ended, None);
    }

    fn full_round(
        &mut self,
        seconds: f64,
        seen: &[(Netns, &str)],
        ended: Vec<EndedConnections>,
        udp_flows: Option<Vec<UdpFlow>>,
    ) {
        self.seconds = seconds;
        let at = |seconds| self.start + Duration::from_secs_f64(seconds);
        let read_at = self.read_at.map(at);
        let scanned_at = self.scanned_at.map(at);
        let scan = |netns, text: &str| {
            let mut snapshot =
                SocketSnapshot { read_at, is_truncated: self.is_truncated, ..snapshot(netns, text, &self.table) };
            if !self.has_cookies {
                snapshot.sockets.iter_mut().for_each(|socket| socket.cookie = None);
                snapshot.source = Evidence::PROC_NET;
            }
            snapshot
        };
        let clock = self.now().clock;
        for (netns, _) in &self.namespaces {
            let last_scan = self.scans.get(netns).copied();
            let is_seen = seen.iter().any(|(of, _)| of == netns);
            let last = last_scan.filter(|_| !is_seen).unwrap_or(clock);
            self.scans.insert(*netns, scanned_at.unwrap_or(last));
        }
        let namespaces = self.namespaces.iter().map(|(netns, address)| NamespaceReport {
            netns: *netns,
            networks: Some([InterfaceAddress::new("eth0", address.parse().expect("an address"), 24)].into()),
            scanned_at: self.scans[netns],
            snapshot: seen.iter().find(|(of, _)| of == netns).map(|(_, text)| scan(*netns, text)),
        });
        let namespaces = namespaces.filter(|namespace| !self.unreadable.contains(&namespace.netns)).collect();
        let alive = self.namespaces.iter().map(|(netns, _)| *netns).collect();
        let now = self.now();
        self.tracker.take(RoundInput {
            now,
            host: Some(HOST),
            processes: &self.table,
            unlisted: &self.unlisted,
            reading_interval: Duration::from_secs(5),
            processes_version: self.table_version,
            alive: &alive,
            namespaces,
            end_source: self.end_source,
            end_source_elsewhere: self.end_source,
            ended,
            udp_flows,
            translations: &self.nat,
        });
    }

    fn now(&self) -> ClockReading {
        let clock = self.start + Duration::from_secs_f64(self.seconds);
        ClockReading { clock, at: Timestamp(1_000_000 + (self.seconds * 1000.0) as u64) }
    }

    /// One line for each flow: its key, the number of open connections and of all connections so far, bytes per second, its
    /// translation, and whether it fades.
    fn flows(&mut self) -> String {
        let now = self.now();
        let changed = self.tracker.flows.metrics_if_changed(now);
        let metrics = changed.or_else(|| self.tracker.flows.published()).unwrap_or_default();
        let mut flows: Vec<_> = self.tracker.flows.flows().cloned().collect();
        flows.sort_by_key(|flow| flow.key);
        let mut text = String::new();
        for flow in flows {
            let counters = metrics.of_flow(flow.serial).expect("every flow has a row");
            let key = FactKey::Flow(flow.key).to_string();
            let key = key.trim_start_matches("flow/").replace("outgoing/tcp", "to").replace("incoming/tcp", "from");
            write!(text, "{key} {}/{}", counters.open, counters.opened).expect("a string takes all");
            if counters.sent + counters.received > 0 {
                write!(text, " {}+{}B/s", counters.sent, counters.received).expect("a string takes all");
            }
            flow.via.iter().for_each(|via| write!(text, " via {via}").expect("a string takes all"));
            flow.masquerade.iter().for_each(|address| write!(text, " as {address}").expect("a string takes all"));
            text.push_str(if flow.open { "\n" } else { " fading\n" });
        }
        text
    }

    #[track_caller]
    fn expect(&mut self, want: &str) {
        let want: Vec<&str> = want.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
        let got = self.flows();
        let got: Vec<&str> = got.lines().collect();
        assert_eq!(got, want, "after {} s", self.seconds);
    }
}

/// The report of ended connections. The first of `pids` is their process, and the others are the ancestors of this process.
/// A client port of 0 stands for connections that no scan listed.
fn ended(netns: Netns, pids: &[u32], text: &str, count: u64) -> EndedConnections {
    let words: Vec<&str> = text.split_whitespace().collect();
    let [local, remote]: [SocketAddr; 2] = [words[0], words[2]].map(|word| word.parse().expect("an address"));
    let direction = if words[1] == ">" { Direction::Outgoing } else { Direction::Incoming };
    let task = pids.split_first().map(|(pid, ancestors)| Task {
        id: id(*pid),
        ancestors: ancestors.iter().map(|pid| id(*pid)).collect(),
        name: String::new(),
    });
    let client_port = if direction == Direction::Outgoing { local.port() } else { remote.port() };
    EndedConnections {
        netns,
        cookie: cookie(local, remote),
        task: task.map(Arc::new),
        direction,
        is_direction_unknown: false,
        local: local.ip(),
        remote: remote.ip(),
        port: if direction == Direction::Outgoing { remote.port() } else { local.port() },
        client_port,
        last_client_ports: vec![client_port],
        totals: TrafficTotals { count, sent: 100 * count, received: 1000 * count, ..TrafficTotals::default() },
        rtt_micros: 50,
    }
}

const OPEN: &str = "7 172.17.0.2:4000 > 10.9.9.9:80 1000 5000";
const REMAINS: &str = "~ 172.17.0.2:4000 > 10.9.9.9:80";

const ENDED: &str = "172.17.0.2:4000 > 10.9.9.9:80";

#[test]
fn a_connection_is_counted_once_by_each_source() {
    // The first connection is open, then in TIME_WAIT, then gone. No scan lists the second connection as open.
    let another = "~ 172.17.0.2:4001 > 10.9.9.9:80";
    let want = "7.70/to/10.9.9.9/80 0/2";
    let mut scans_only = World::new(EndSource::ScansOnly);
    scans_only.round(0.0, &[(WEB, OPEN)], Vec::new());
    scans_only.expect("7.70/to/10.9.9.9/80 1/1");
    scans_only.round(1.0, &[(WEB, REMAINS)], Vec::new());
    scans_only.expect("7.70/to/10.9.9.9/80 0/1");
    scans_only.round(2.0, &[(WEB, &format!("{REMAINS}\n{another}"))], Vec::new());
    scans_only.round(3.0, &[(WEB, another)], Vec::new());
    scans_only.expect(want);

    let mut ebpf = World::new(EndSource::Ebpf);
    ebpf.round(0.0, &[(WEB, OPEN)], Vec::new());
    // The end is reported before the next scan.
    ebpf.round(0.5, &[], vec![ended(WEB, &[7], ENDED, 1)]);
    ebpf.expect("7.70/to/10.9.9.9/80 0/1");
    ebpf.round(1.0, &[(WEB, REMAINS)], Vec::new());
    ebpf.expect("7.70/to/10.9.9.9/80 0/1");
    ebpf.round(
        2.0,
        &[(WEB, &format!("{REMAINS}\n{another}"))],
        vec![ended(WEB, &[7], "172.17.0.2:0 > 10.9.9.9:80", 1)],
    );
    ebpf.expect(want);

    let mut notified = World::new(EndSource::Notifications);
    notified.round(0.0, &[(WEB, OPEN)], Vec::new());
    // The scan was before the notification, and still lists the connection.
    notified.round(1.0, &[(WEB, OPEN)], vec![ended(WEB, &[], ENDED, 1)]);
    notified.expect("7.70/to/10.9.9.9/80 0/1");
    notified.round(2.0, &[(WEB, REMAINS)], vec![ended(WEB, &[], "172.17.0.2:4001 > 10.9.9.9:80", 1)]);
    notified.round(3.0, &[(WEB, "")], Vec::new());
    notified.expect(want);
}

#[test]
fn the_report_of_an_end_names_a_process_that_the_scans_did_not_find() {
    let mut world = World::new(EndSource::Ebpf);
    let without_process = OPEN.replacen('7', "-", 1);
    world.round(0.0, &[(WEB, &without_process)], Vec::new());
    world.expect("net.2/to/10.9.9.9/80 1/1");
    world.round(1.0, &[(WEB, "")], vec![ended(WEB, &[7], ENDED, 1)]);
    world.expect("7.70/to/10.9.9.9/80 0/1");
    // The edge stays while the tracker waits for a process that may be too new for the process table.
    let mut world = World::new(EndSource::Ebpf);
    world.round(0.0, &[(WEB, &without_process)], Vec::new());
    world.unlisted.insert(id(60));
    world.round(1.0, &[(WEB, "")], vec![ended(WEB, &[60, 8], ENDED, 1)]);
    world.expect("net.2/to/10.9.9.9/80 0/1");
    world.start(60, 8, WEB);
    world.round(2.0, &[], Vec::new());
    world.expect("60.600/to/10.9.9.9/80 0/1");
}

#[test]
fn a_connection_that_one_scan_missed_is_not_counted_again() {
    let mut world = World::new(EndSource::Ebpf);
    for (at, sockets, want) in [(0.0, OPEN, "1/1"), (1.0, "", "0/1"), (2.0, OPEN, "1/1")] {
        world.round(at, &[(WEB, sockets)], Vec::new());
        world.expect(&format!("7.70/to/10.9.9.9/80 {want}"));
    }
    world.round(3.0, &[(WEB, "")], vec![ended(WEB, &[7], ENDED, 1)]);
    world.expect("7.70/to/10.9.9.9/80 0/1");
}

#[test]
fn connections_without_a_cookie_are_counted_once_in_the_end() {
    // The sockets are read from /proc/net/tcp, which has no cookies. eBPF reports the ends.
    let mut world = World::new(EndSource::Ebpf);
    world.has_cookies = false;
    world.round(0.0, &[(WEB, OPEN)], Vec::new());
    world.expect("7.70/to/10.9.9.9/80 1/1");
    let end = || ended(WEB, &[7], "172.17.0.2:0 > 10.9.9.9:80", 1);
    world.round(1.0, &[(WEB, "")], vec![end()]);
    world.expect("7.70/to/10.9.9.9/80 0/1");
    // If a connection is older than the eBPF program, the report of its end has the ports of both ends. So a connection that
    // a scan listed can be found by its addresses, without a cookie.
    let older = |text| EndedConnections { is_direction_unknown: true, cookie: None, ..ended(WEB, &[7], text, 1) };
    world.round(2.0, &[(WEB, OPEN)], Vec::new());
    world.round(3.0, &[(WEB, "")], vec![older(ENDED), older("172.17.0.2:4001 > 10.9.9.9:80")]);
    world.expect("7.70/to/10.9.9.9/80 0/2");
}

#[test]
fn open_connections_are_not_counted_again_if_their_source_changes() {
    let mut world = World::new(EndSource::ScansOnly);
    for (at, has_cookies) in [(0.0, true), (1.0, false), (2.0, true)] {
        world.has_cookies = has_cookies;
        world.round(at, &[(WEB, OPEN)], Vec::new());
        world.expect("7.70/to/10.9.9.9/80 1/1");
    }
}

#[test]
fn a_connection_older_than_the_source_counts_only_if_a_scan_listed_it() {
    let mut world = World::new(EndSource::Ebpf);
    let older = |text| EndedConnections { is_direction_unknown: true, ..ended(WEB, &[7], text, 1) };
    world.round(0.0, &[(WEB, OPEN)], vec![older("172.17.0.2:0 > 10.9.9.9:81")]);
    world.expect("7.70/to/10.9.9.9/80 1/1");
    world.round(1.0, &[], vec![older(ENDED)]);
    world.expect("7.70/to/10.9.9.9/80 0/1");
}

#[test]
fn the_bytes_of_a_connection_are_counted_once_in_any_order_of_the_reports() {
    let end = || EndedConnections {
        totals: TrafficTotals { count: 1, sent: 1_000_000, received: 5000, ..TrafficTotals::default() },
        ..ended(WEB, &[7], ENDED, 1)
    };
    let open = "7 172.17.0.2:4000 > 10.9.9.9:80 1000000 5000";
    let orders: [&[(&str, bool)]; 4] = [
        &[("unread", true), ("", false)], // reported before the next scan
        &[("", true), ("", false)],       // in the same round as the scan
        &[("", false), ("", true)],       // after the scan
        &[("", false), ("", false)],      // never reported
    ];
    for order in orders {
        let mut world = World::new(EndSource::Ebpf);
        world.round(0.0, &[(WEB, open)], Vec::new());
        for (at, (sockets, is_reported)) in (1..).zip(order) {
            let seen = [(WEB, *sockets)];
            let seen = if *sockets == "unread" { &[][..] } else { &seen[..] };
            world.round(f64::from(at), seen, is_reported.then(end).into_iter().collect());
            world.expect("7.70/to/10.9.9.9/80 0/1");
        }
        for interval in 1..4 {
            world.round(5.0 * f64::from(interval), &[], Vec::new());
            assert!(!world.flows().contains("B/s"), "no byte was new after {order:?}: {}", world.flows());
        }
        // The bytes of the next connection count in full.
        world.round(16.0, &[(WEB, "7 172.17.0.2:4001 > 10.9.9.9:80 10000 0")], Vec::new());
        world.round(20.0, &[], Vec::new());
        assert!(world.flows().contains("1/2 1"), "{}", world.flows());
    }
}

#[test]
fn bytes_from_before_a_connection_changed_its_owner_are_not_in_the_rate() {
    let mut world = World::new(EndSource::Ebpf);
    world.round(0.0, &[(WEB, "- 172.17.0.2:4000 > 10.9.9.9:80 90000000 0")], Vec::new());
    world.round(1.0, &[(WEB, "7 172.17.0.2:4000 > 10.9.9.9:80 90000000 0")], Vec::new());
    world.round(5.0, &[], Vec::new());
    world.round(10.0, &[], Vec::new());
    world.expect("7.70/to/10.9.9.9/80 1/1");
}

#[test]
fn a_namespace_that_could_not_be_read_keeps_its_flows() {
    let mut world = World::new(EndSource::Ebpf);
    world.round(0.0, &[(WEB, &format!("7 *:80\n{OPEN}"))], Vec::new());
    world.tracker.facts_if_changed(Some(HOST));
    world.unreadable = vec![WEB];
    world.round(1.0, &[], Vec::new());
    world.expect("7.70/to/10.9.9.9/80 1/1");
    assert_eq!(world.tracker.facts_if_changed(Some(HOST)), None, "nothing differs");
}

#[test]
fn a_container_runtime_is_no_successor_of_container_processes() {
    let mut world = World::new(EndSource::Ebpf);
    world.start(40, 1, HOST);
    world.table.rows.get_mut(&40).expect("just started").name = "containerd-shim-runc-v2".into();
    // A short command in a container that uses the host's network.
    world.round(0.0, &[], vec![ended(HOST, &[99, 40, 1], "10.0.0.1:0 > 10.9.9.9:80", 1)]);
    world.table_version += 1;
    world.round(1.0, &[], Vec::new());
    world.expect("net.1/to/10.9.9.9/80 0/1");
    // A process outside containers is no successor of a process in a container.
    let mut seen = World::new(EndSource::ScansOnly);
    seen.start(41, 9, HOST);
    seen.table.rows.get_mut(&41).expect("just started").container = topology::ContainerId::new("c1").ok();
    seen.round(0.0, &[(HOST, "41 10.0.0.1:4000 > 10.9.9.9:80")], Vec::new());
    seen.end(41);
    seen.round(1.0, &[(HOST, "")], Vec::new());
    seen.expect("net.1/to/10.9.9.9/80 0/1");
}

#[test]
fn a_listener_on_one_address_goes_before_a_listener_on_all_addresses() {
    let mut world = World::new(EndSource::Ebpf);
    world.round(0.0, &[(WEB, "7 *:80\n8 172.17.0.2:80")], vec![ended(WEB, &[], "172.17.0.2:80 < 10.9.9.9:0", 1)]);
    world.expect("8.80/from/10.9.9.9/80 0/1");
}

#[test]
fn a_flow_fades_and_is_removed_and_keeps_its_serial_number_meanwhile() {
    let mut world = World::new(EndSource::ScansOnly);
    world.round(0.0, &[(WEB, OPEN)], Vec::new());
    let serial = world.tracker.flows.flows().next().map(|flow| flow.serial);
    let closed = 1.0;
    world.round(closed, &[(WEB, "")], Vec::new());
    let fades = FADES_AFTER.as_secs_f64();
    let goes = REMOVED_AFTER.as_secs_f64();
    world.round(fades - 0.1, &[], Vec::new());
    world.expect("7.70/to/10.9.9.9/80 0/1");
    world.round(closed + fades, &[], Vec::new());
    world.expect("7.70/to/10.9.9.9/80 0/1 fading");
    world.round(goes - 1.0, &[(WEB, "7 172.17.0.2:4002 > 10.9.9.9:80")], Vec::new());
    world.expect("7.70/to/10.9.9.9/80 1/2");
    assert_eq!(world.tracker.flows.flows().next().map(|flow| flow.serial), serial);
    world.round(goes, &[(WEB, "")], Vec::new());
    world.round(3.0 * goes, &[], Vec::new());
    world.expect("");
}

#[test]
fn a_flow_that_returns_once_a_minute_does_not_fade_in_between() {
    for (period, want_open) in [(60, true), (40, false)] {
        let mut world = World::new(EndSource::Ebpf);
        for second in 0..4 * period {
            let connection = (second % period == 0).then(|| ended(WEB, &[7], "172.17.0.2:0 > 10.9.9.9:80", 1));
            world.round(second.into(), &[(WEB, "")], Vec::from_iter(connection));
        }
        assert_eq!(world.tracker.flows.flows().next().map(|flow| flow.open), Some(want_open), "every {period} s");
    }
}

#[test]
fn a_flow_fades_by_the_time_of_the_end_and_not_of_the_next_scan() {
    let mut world = World::new(EndSource::Ebpf);
    world.round(0.0, &[(WEB, OPEN)], Vec::new());
    world.round(1.0, &[], vec![ended(WEB, &[7], ENDED, 1)]);
    world.round(4.0, &[], Vec::new());
    world.round(5.0, &[(WEB, "")], Vec::new());
    let fades = 1.0 + FADES_AFTER.as_secs_f64();
    world.round(fades - 0.1, &[], Vec::new());
    world.expect("7.70/to/10.9.9.9/80 0/1");
    world.round(fades, &[], Vec::new());
    world.expect("7.70/to/10.9.9.9/80 0/1 fading");
}

#[test]
fn a_snapshot_of_an_earlier_scan_does_not_open_ended_connections() {
    let mut world = World::new(EndSource::Ebpf);
    world.round(0.0, &[(WEB, OPEN)], Vec::new());
    world.round(1.0, &[], vec![ended(WEB, &[7], ENDED, 1)]);
    // There is a new listener, but the connections are those of the previous scan.
    (world.scanned_at, world.read_at) = (Some(0.0), Some(0.0));
    world.round(2.0, &[(WEB, &format!("{OPEN}\n8 *:80"))], Vec::new());
    // The same sockets are sent again, because translations may have changed.
    world.round(3.0, &[(WEB, &format!("{OPEN}\n8 *:80"))], Vec::new());
    (world.scanned_at, world.read_at) = (None, None);
    world.round(5.0, &[(WEB, "8 *:80")], Vec::new());
    // The next scan does not count the connection again.
    for seconds in [5.0, 10.0, 1.0 + FADES_AFTER.as_secs_f64() - 0.1] {
        world.round(seconds, &[], Vec::new());
        world.expect("7.70/to/10.9.9.9/80 0/1");
    }
    world.round(1.0 + FADES_AFTER.as_secs_f64(), &[], Vec::new());
    world.expect("7.70/to/10.9.9.9/80 0/1 fading");
}

#[test]
fn a_short_connection_beside_an_open_one_does_not_make_the_flow_fade() {
    let mut world = World::new(EndSource::Ebpf);
    world.round(0.0, &[(WEB, OPEN)], Vec::new());
    world.round(1.0, &[], vec![ended(WEB, &[7], "172.17.0.2:0 > 10.9.9.9:80", 1)]);
    world.round(5.0, &[(WEB, OPEN)], Vec::new());
    for at in [10.0, 15.0, 20.0] {
        world.round(at, &[(WEB, OPEN)], Vec::new());
        world.expect("7.70/to/10.9.9.9/80 1/2");
    }
}

#[test]
fn a_rate_covers_the_time_between_two_readings_of_the_byte_counts() {
    let mut world = World::new(EndSource::Ebpf);
    let carried = |bytes: u64| format!("7 172.17.0.2:4000 > 10.9.9.9:80 {bytes} 0");
    let short = || vec![ended(WEB, &[7], "172.17.0.2:0 > 10.9.9.9:80", 1)];
    world.round(0.0, &[(WEB, &carried(0))], Vec::new());
    world.round(4.0, &[(WEB, &carried(4000))], Vec::new());
    world.round(5.0, &[], Vec::new());
    world.expect("7.70/to/10.9.9.9/80 1/1 1000+0B/s");
    // There is a new listener, but the byte counts are those of the previous reading.
    world.read_at = Some(4.0);
    world.round(7.0, &[(WEB, &format!("{}\n8 *:80", carried(4000)))], Vec::new());
    world.read_at = None;
    world.round(9.0, &[(WEB, &carried(9000))], Vec::new());
    // A short connection adds its own bytes.
    world.round(9.9, &[], short());
    world.round(10.0, &[], Vec::new());
    world.expect("7.70/to/10.9.9.9/80 1/2 1000+200B/s");
}

#[test]
fn rates_cover_the_traffic_since_the_last_computation() {
    let mut world = World::new(EndSource::Ebpf);
    world.round(0.0, &[(WEB, "7 172.17.0.2:4000 > 10.9.9.9:80 1000000 5000")], Vec::new());
    world.expect("7.70/to/10.9.9.9/80 1/1"); // traffic from before the first scan is not in the rate
    world.round(5.0, &[(WEB, "7 172.17.0.2:4000 > 10.9.9.9:80 1012345 5000")], Vec::new());
    world.expect("7.70/to/10.9.9.9/80 1/1 2400+0B/s"); // rounded to two digits
    // Three short connections of process 7 end between two scans, and process 8 opens a connection. All bytes of these four
    // connections are in the rates.
    let seen = "7 172.17.0.2:4000 > 10.9.9.9:80 1012345 5000\n8 172.17.0.2:4001 > 10.9.9.9:81 500 0";
    world.round(10.0, &[(WEB, seen)], vec![ended(WEB, &[7], "172.17.0.2:0 > 10.9.9.9:80", 3)]);
    world.expect(
        "7.70/to/10.9.9.9/80 1/4 60+600B/s
         8.80/to/10.9.9.9/81 1/1 100+0B/s",
    );
    world.round(15.0, &[], Vec::new());
    world.round(20.0, &[], Vec::new());
    world.expect(
        "7.70/to/10.9.9.9/80 1/4
         8.80/to/10.9.9.9/81 1/1",
    );
}

#[test]
fn a_flow_names_the_first_short_process_that_has_used_it() {
    let opened_by = |pids: &[u32], name: &str, server: &str| {
        let task =
            Task { id: id(pids[0]), ancestors: pids[1..].iter().map(|pid| id(*pid)).collect(), name: name.into() };
        EndedConnections { task: Some(task.into()), ..ended(WEB, pids, &format!("172.17.0.2:0 > {server}:80"), 1) }
    };
    let mut world = World::new(EndSource::Ebpf);
    world.round(0.0, &[], vec![opened_by(&[99, 7], "curl", "10.9.9.1"), opened_by(&[7], "nginx", "10.9.9.2")]);
    world.round(1.0, &[], vec![opened_by(&[98, 7], "wget", "10.9.9.1")]);

    let mut flows = Vec::from_iter(world.tracker.flows.flows());
    flows.sort_by_key(|flow| flow.key);
    assert_eq!(Vec::from_iter(flows.iter().map(|flow| flow.opened_by.as_deref())), [Some("curl"), None]);
}

#[test]
fn the_nearest_ancestor_in_the_namespace_is_the_successor_of_an_ended_process() {
    let connection = "172.17.0.2:0 > 10.9.9.9:80";
    let on_host = "10.0.0.1:0 > 10.9.9.9:80";
    let cases = [
        // namespace, addresses, process and its ancestors (60 runs, but is too new for the table), flow
        (WEB, connection, vec![8], "8.80/to/10.9.9.9/80 0/1"),
        (WEB, connection, vec![99, 8, 7], "8.80/to/10.9.9.9/80 0/1"),
        (WEB, connection, vec![99, 98, 7], "7.70/to/10.9.9.9/80 0/1"),
        (WEB, connection, vec![99, 50, 1], "net.2/to/10.9.9.9/80 0/1"), // a container runtime on the host
        (HOST, on_host, vec![99, 9], "9.90/to/10.9.9.9/80 0/1"),
        (HOST, on_host, vec![99, 1], "net.1/to/10.9.9.9/80 0/1"), // init is the parent of all orphans
        (WEB, connection, vec![60, 8], ""),
        (WEB, connection, vec![99, 60, 8], ""),
        (WEB, connection, vec![99, 8, 60], "8.80/to/10.9.9.9/80 0/1"),
    ];
    for (netns, connection, pids, want) in cases {
        let mut world = World::new(EndSource::Ebpf);
        world.unlisted.insert(id(60));
        world.round(0.0, &[], vec![ended(netns, &pids, connection, 1)]);
        world.expect(want);
    }
    // The tracker waits for a process only for a limited time. A process that appears in time gets the connection.
    let mut world = World::new(EndSource::Ebpf);
    world.unlisted.extend([id(60), id(99)]);
    let real = AddressTranslation { source: at("172.17.0.2:0"), destination: at("172.17.0.3:8000") };
    world.nat.entries.push((at("10.9.9.9:80"), real));
    world.round(0.0, &[], vec![ended(WEB, &[99, 8], connection, 1), ended(WEB, &[60, 8], connection, 1)]);
    // On a busy host, the next scan of the processes can be 40 seconds later. Conntrack does not remember a translation that long.
    world.nat = Nat::default();
    world.round(40.0, &[], Vec::new());
    world.expect("");
    world.start(60, 8, WEB);
    world.round(PROCESS_WAIT_MAX.as_secs_f64(), &[], Vec::new());
    assert!(!world.tracker.waits_for_processes());
    world.expect(
        "8.80/to/172.17.0.3/8000 0/1 5+50B/s via 10.9.9.9:80
         60.600/to/172.17.0.3/8000 0/1 5+50B/s via 10.9.9.9:80",
    );
}

#[test]
fn flows_of_an_ended_process_go_to_its_successor_with_their_totals() {
    let mut world = World::new(EndSource::ScansOnly);
    world.round(0.0, &[(WEB, "7 172.17.0.2:4000 > 10.9.9.9:80\n8 172.17.0.2:4001 > 10.9.9.9:80")], Vec::new());
    world.end(8);
    world.round(1.0, &[(WEB, "7 172.17.0.2:4000 > 10.9.9.9:80")], Vec::new());
    world.expect("7.70/to/10.9.9.9/80 1/2");
    world.end(7);
    world.round(2.0, &[(WEB, "")], Vec::new());
    world.expect("net.2/to/10.9.9.9/80 0/2");
    world.namespaces.pop();
    world.round(3.0, &[], Vec::new());
    world.expect("");
}

#[test]
fn a_connection_without_a_process_belongs_to_a_process_with_such_a_flow_or_to_the_listener() {
    let listener = "9 *:80";
    let left = |text: &str| format!("~ {text}");
    let cases = [
        // sockets at first, sockets later, flow
        (OPEN.to_owned(), left("172.17.0.2:4001 > 10.9.9.9:80"), "7.70/to/10.9.9.9/80 0/2"),
        (String::new(), left("172.17.0.2:4001 > 10.9.9.9:80"), "net.2/to/10.9.9.9/80 0/1"),
        ("7 *:80".to_owned(), format!("7 *:80\n{}", left("172.17.0.2:80 < 10.9.9.9:999")), "7.70/from/10.9.9.9/80 0/1"),
        (
            "7 *:81".to_owned(),
            format!("7 *:81\n{}", left("172.17.0.2:80 < 10.9.9.9:999")),
            "net.2/from/10.9.9.9/80 0/1",
        ),
    ];
    for (first, then, want) in cases {
        let mut world = World::new(EndSource::ScansOnly);
        world.round(0.0, &[(WEB, &first), (HOST, listener)], Vec::new());
        world.round(1.0, &[(WEB, &then)], Vec::new());
        world.expect(want);
    }
    // The listener also gets ended connections whose report names no process, for example after a reset.
    let mut world = World::new(EndSource::Ebpf);
    world.round(0.0, &[(HOST, listener)], vec![ended(HOST, &[], "10.0.0.1:80 < 10.9.9.9:0", 2)]);
    world.expect("9.90/from/10.9.9.9/80 0/2");
}

#[test]
fn the_report_of_an_end_waits_for_its_namespace_for_a_limited_time() {
    let new = Netns(3);
    let late = || ended(new, &[], "172.17.0.3:0 > 10.9.9.9:80", 1);
    let mut world = World::new(EndSource::Ebpf);
    world.round(0.0, &[], vec![late()]);
    world.namespaces.push((new, "172.17.0.3"));
    world.round(1.0, &[], Vec::new());
    world.expect("net.3/to/10.9.9.9/80 0/1");

    let mut other_host = World::new(EndSource::Ebpf);
    other_host.round(0.0, &[], vec![late()]);
    other_host.round(WAIT_MAX.as_secs_f64(), &[], Vec::new());
    other_host.namespaces.push((new, "172.17.0.3"));
    other_host.round(3.0, &[], Vec::new());
    other_host.expect("");
}

fn at(text: &str) -> SocketAddr {
    text.parse().expect("an address")
}

#[test]
fn a_translated_connection_has_the_real_addresses_of_both_ends() {
    let mut world = World::new(EndSource::ScansOnly);
    let real = AddressTranslation { source: at("10.0.0.1:4000"), destination: at("172.17.0.3:8000") };
    world.nat.entries.push((at("10.9.9.9:80"), real));
    let real = AddressTranslation { source: at("172.17.0.9:555"), destination: at("10.0.0.1:8080") };
    world.nat.entries.push((at("172.17.0.1:555"), real));
    world.round(0.0, &[(WEB, &format!("{OPEN}\n8 172.17.0.2:80 < 172.17.0.1:555"))], Vec::new());
    world.expect(
        "7.70/to/172.17.0.3/8000 1/1 via 10.9.9.9:80 as 10.0.0.1
         8.80/from/172.17.0.9/80 1/1 via 10.0.0.1:8080",
    );
    // Conntrack forgets the entries, but the connections keep their translations.
    world.nat = Nat::default();
    world.round(1.0, &[(WEB, &format!("{OPEN}\n8 172.17.0.2:80 < 172.17.0.1:555"))], Vec::new());
    world.expect(
        "7.70/to/172.17.0.3/8000 1/1 via 10.9.9.9:80 as 10.0.0.1
         8.80/from/172.17.0.9/80 1/1 via 10.0.0.1:8080",
    );
    // If the translation becomes known later, the connection moves to another flow, and its first flow is removed.
    let mut late = World::new(EndSource::ScansOnly);
    late.round(0.0, &[(WEB, OPEN)], Vec::new());
    late.expect("7.70/to/10.9.9.9/80 1/1");
    let real = AddressTranslation { source: at("172.17.0.2:4000"), destination: at("172.17.0.3:8000") };
    late.nat.entries.push((at("10.9.9.9:80"), real));
    late.round(1.0, &[(WEB, OPEN)], Vec::new());
    late.expect("7.70/to/172.17.0.3/8000 1/1 via 10.9.9.9:80");
}

#[test]
fn ended_connections_are_divided_among_the_clients_behind_one_address() {
    let mut world = World::new(EndSource::Ebpf);
    for client in ["172.17.0.8:555", "172.17.0.9:555"] {
        let real = AddressTranslation { source: at(client), destination: at("10.0.0.1:8080") };
        world.nat.entries.push((at("172.17.0.1:555"), real));
    }
    let sum = ended(WEB, &[8], "172.17.0.2:80 < 172.17.0.1:0", 3);
    world.round(0.0, &[], vec![EndedConnections { last_client_ports: vec![4000, 4001, 4002], ..sum }]);
    world.expect(
        "8.80/from/172.17.0.8/80 0/2 via 10.0.0.1:8080
         8.80/from/172.17.0.9/80 0/1 via 10.0.0.1:8080",
    );
}

#[test]
fn ended_connections_to_a_balanced_address_are_divided_among_its_servers() {
    let mut world = World::new(EndSource::Ebpf);
    for server in ["172.17.0.3:8000", "172.17.0.4:8000"] {
        let real = AddressTranslation { source: at("172.17.0.2:0"), destination: at(server) };
        world.nat.entries.push((at("10.96.0.1:80"), real));
    }
    let reports = |count| {
        let sum = ended(WEB, &[7], "172.17.0.2:0 > 10.96.0.1:80", count);
        vec![EndedConnections { last_client_ports: vec![4000, 4001], ..sum }]
    };
    world.round(0.0, &[], reports(5));
    world.round(1.0, &[], reports(3));
    world.round(2.0, &[], reports(2));
    world.expect(
        "7.70/to/172.17.0.3/8000 0/5 via 10.96.0.1:80
         7.70/to/172.17.0.4/8000 0/5 via 10.96.0.1:80",
    );
}

#[test]
fn connections_of_an_ended_process_do_not_count_for_another_process() {
    let mut world = World::new(EndSource::Ebpf);
    world.round(0.0, &[(WEB, OPEN)], Vec::new());
    let gone = ended(WEB, &[77], "172.17.0.2:0 > 10.9.9.9:80", 20);
    world.round(1.0, &[], vec![gone]);
    world.round(1.0 + WAIT_MAX.as_secs_f64(), &[(WEB, OPEN)], Vec::new());
    world.expect(
        "7.70/to/10.9.9.9/80 1/1
         net.2/to/10.9.9.9/80 0/20",
    );
}

#[test]
fn udp_flows_without_a_connected_socket_come_from_conntrack() {
    let tracked = |client: &str, server: &str, has_reply| UdpFlow {
        has_ended: false,
        protocol: Protocol::Udp,
        client: at(client),
        requested: at(server),
        server: at(server),
        translated_client: at(client),
        has_reply,
        is_stream: false,
    };
    let dns = tracked("172.17.0.2:5000", "10.0.0.1:53", true);
    let sockets: &[(Netns, &str)] = &[(WEB, "udp 7 *:5000"), (HOST, "udp 9 *:53")];
    let mut world = World::new(EndSource::Ebpf);
    world.full_round(0.0, sockets, vec![], Some(vec![dns]));
    world.expect(
        "7.70/outgoing/udp/10.0.0.1/53 1/1
         9.90/incoming/udp/172.17.0.2/53 1/1",
    );
    world.full_round(1.0, &[], vec![], Some(vec![dns, tracked("172.17.0.2:5001", "10.0.0.1:53", true)]));
    world.expect(
        "7.70/outgoing/udp/10.0.0.1/53 1/1
         9.90/incoming/udp/172.17.0.2/53 1/2
         net.2/outgoing/udp/10.0.0.1/53 0/1",
    );
    world.full_round(2.0, &[], vec![], Some(Vec::new()));
    assert!(world.flows().lines().all(|line| line.contains(" 0/")), "{}", world.flows());

    // A flow without a response counts only if a process on this host receives the datagrams.
    let mut unanswered = World::new(EndSource::Ebpf);
    let tries =
        vec![tracked("172.17.0.2:5000", "10.9.9.9:9", false), tracked("172.17.0.2:5000", "10.0.0.1:514", false)];
    unanswered.full_round(0.0, &[(WEB, "udp 7 *:5000"), (HOST, "udp 9 *:514")], vec![], Some(tries));
    unanswered.expect(
        "7.70/outgoing/udp/10.0.0.1/514 1/1
         9.90/incoming/udp/172.17.0.2/514 1/1",
    );

    // The scans already count the flow of a connected socket.
    let mut connected = World::new(EndSource::Ebpf);
    let sockets: &[(Netns, &str)] = &[(WEB, "udp 7 172.17.0.2:5000 > 10.0.0.1:53"), (HOST, "udp 9 *:53")];
    connected.full_round(0.0, sockets, vec![], Some(vec![dns]));
    connected.expect(
        "7.70/outgoing/udp/10.0.0.1/53 1/1
         9.90/incoming/udp/172.17.0.2/53 1/1",
    );
}

#[test]
fn a_connection_that_changes_its_owner_leaves_no_flow_behind() {
    let mut world = World::new(EndSource::ScansOnly);
    world.round(0.0, &[(WEB, "- 172.17.0.2:80 < 10.9.9.9:999")], Vec::new());
    world.expect("net.2/from/10.9.9.9/80 1/1");
    world.round(1.0, &[(WEB, "7 172.17.0.2:80 < 10.9.9.9:999")], Vec::new());
    world.expect("7.70/from/10.9.9.9/80 1/1");
    world.round(2.0, &[(WEB, "- 172.17.0.2:80 < 10.9.9.9:999")], Vec::new());
    world.expect("7.70/from/10.9.9.9/80 1/1"); // the process is unknown again, but the flow keeps its owner
}

#[test]
fn facts_and_metrics_are_returned_only_if_they_changed() {
    let mut world = World::new(EndSource::ScansOnly);
    world.round(0.0, &[(WEB, &format!("7 *:80\n{OPEN}"))], Vec::new());
    let facts = world.tracker.facts_if_changed(Some(HOST)).expect("they are new");
    let kinds: Vec<_> = facts.keys().map(ToString::to_string).collect();
    assert_eq!(kinds, ["listener/2/tcp/0.0.0.0/80", "flow/7.70/outgoing/tcp/10.9.9.9/80", "netns/2"]);
    let now = world.now();
    assert!(world.tracker.metrics_if_changed(now).is_some());
    world.round(1.0, &[(WEB, &format!("7 *:80\n{OPEN}"))], Vec::new());
    let now = world.now();
    assert_eq!(world.tracker.facts_if_changed(Some(HOST)), None);
    assert_eq!(world.tracker.metrics_if_changed(now), None);
    assert_eq!(world.tracker.external_addresses(), [(at("10.9.9.9:80").ip(), [WEB].into())].into());
}

#[test]
fn addresses_of_this_host_are_not_external() {
    let mut world = World::new(EndSource::ScansOnly);
    let of_host = "9 10.0.0.1:4000 > 172.17.0.2:80\n9 10.0.0.1:4001 > 10.0.0.99:80";
    world.round(0.0, &[(HOST, of_host), (WEB, "7 172.17.0.2:80 < 10.0.0.1:4000")], Vec::new());
    world.expect(
        "7.70/from/10.0.0.1/80 1/1
         9.90/to/10.0.0.99/80 1/1
         9.90/to/172.17.0.2/80 1/1",
    );
    let neighbour: BTreeMap<IpAddr, BTreeSet<Netns>> = [(at("10.0.0.99:80").ip(), [HOST].into())].into();
    assert_eq!(world.tracker.external_addresses(), neighbour);
    // The container ends before the flows that led to it.
    world.namespaces.retain(|(netns, _)| *netns != WEB);
    world.round(1.0, &[(HOST, of_host)], Vec::new());
    assert_eq!(world.tracker.external_addresses(), neighbour);
}

#[test]
fn the_numbers_of_flows_and_of_waiting_reports_are_limited() {
    let mut world = World::new(EndSource::Ebpf);
    let many = |number: u32, pids: &[u32]| {
        let of = |number: u32| EndedConnections {
            remote: IpAddr::from(number.to_be_bytes()),
            ..ended(WEB, pids, "172.17.0.2:0 > 9.9.9.9:80", 1)
        };
        (0..number).map(of).collect::<Vec<_>>()
    };
    let flows = u32::try_from(FLOWS_MAX).expect("fits");
    world.round(0.0, &[], many(flows + 5, &[7]));
    assert_eq!((world.tracker.flows.keys().count(), world.tracker.is_cut()), (FLOWS_MAX, true));
    let mut waiting = World::new(EndSource::Ebpf);
    let waiting_max = u32::try_from(WAITING_MAX).expect("fits");
    waiting.unlisted.insert(id(99));
    waiting.round(0.0, &[], many(waiting_max + 5, &[99, 7]));
    assert_eq!((waiting.tracker.waiting.len(), waiting.tracker.flows.keys().count()), (WAITING_MAX, 5));
}
