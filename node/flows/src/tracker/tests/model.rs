//! Compares the tracker with a model of a namespace. Connections open and close. Their ends are reported before or after the
//! next scan, and some scans are repeated or skipped. Each connection must be counted exactly once.

use std::collections::BTreeMap;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;

use super::*;

/// The processes that connect: a shell in a container, and its child, which can end.
const PARENT: u32 = 7;
const CHILD: u32 = 8;
const REMOTES: [&str; 2] = ["10.9.9.1:80", "10.9.9.2:80"];

/// Which sockets the tracker gets in a round.
#[derive(Clone, Copy, Debug)]
enum Scan {
    /// The current sockets.
    New,
    /// The sockets of the last scan, again.
    Repeated,
    /// No sockets, because nothing seems to have changed.
    Skipped,
}

#[derive(Clone, Debug)]
enum Step {
    /// A process connects. The next `unknown` scans do not find the process.
    Open { pid: u32, remote: usize, unknown: u8 },
    /// One of the open connections ends.
    Close(Index),
    /// The child ends with all its connections.
    EndChild,
    /// A round. `tenths` is the time since the previous round, in tenths of a second. First the reports of ended
    /// connections are read. Then the connection `last` ends, if there is one. Then the sockets are scanned.
    Round { tenths: u8, last: Option<Index>, scan: Scan },
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let pid = prop_oneof![Just(PARENT), Just(CHILD)];
    let scan = prop_oneof![3 => Just(Scan::New), 2 => Just(Scan::Repeated), 2 => Just(Scan::Skipped)];
    let step = prop_oneof![
        6 => (pid, 0..REMOTES.len(), 0..=2_u8).prop_map(|(pid, remote, unknown)| Step::Open { pid, remote, unknown }),
        4 => any::<Index>().prop_map(Step::Close),
        1 => Just(Step::EndChild),
        8 => (1..12_u8, any::<Option<Index>>(), scan).prop_map(|(tenths, last, scan)| Step::Round { tenths, last, scan }),
    ];
    vec(step, 1..40)
}

#[derive(Clone, Debug)]
struct Connection {
    pid: u32,
    port: u16,
    remote: usize,
    /// Number of scans that do not find its process.
    unknown: u8,
    /// Whether a scan listed it, so that it has a cookie.
    is_listed: bool,
}

impl Connection {
    /// A line for [`snapshot`].
    fn line(&self, processes: &ProcessTable) -> String {
        let is_known = self.unknown == 0 && processes.rows.contains_key(&self.pid);
        let process = if is_known { self.pid.to_string() } else { "-".to_owned() };
        format!("{process} 172.17.0.2:{} > {} 10 20", self.port, REMOTES[self.remote])
    }

    fn end_report(&self) -> EndedConnections {
        let pids = if self.pid == CHILD { &[CHILD, PARENT][..] } else { &[PARENT] };
        let port = if self.is_listed { self.port } else { 0 };
        ended(WEB, pids, &format!("172.17.0.2:{port} > {}", REMOTES[self.remote]), 1)
    }
}

/// A namespace, and what the tracker knows about it.
struct Model {
    world: World,
    open: Vec<Connection>,
    /// Connections that have ended, but are not reported yet.
    unreported: Vec<Connection>,
    /// Number of connections that were ever opened, by remote address.
    opened: [u64; REMOTES.len()],
    /// The sockets of the last scan, and its time in seconds.
    scanned: Option<(Vec<Connection>, f64)>,
    /// The last snapshot that the tracker got.
    snapshot: String,
    next_port: u16,
}

impl Model {
    fn new() -> Self {
        let mut world = World::new(EndSource::Ebpf);
        world.round(0.0, &[], Vec::new());
        Self {
            world,
            open: Vec::new(),
            unreported: Vec::new(),
            opened: [0; REMOTES.len()],
            scanned: None,
            snapshot: String::new(),
            next_port: 4000,
        }
    }

    fn take(&mut self, step: &Step) {
        match step {
            Step::Open { pid, remote, unknown } => {
                self.next_port += 1;
                self.opened[*remote] += 1;
                let pid = if self.world.table.rows.contains_key(pid) { *pid } else { PARENT };
                let port = self.next_port;
                let remote = *remote;
                let unknown = *unknown;
                self.open.push(Connection { pid, port, remote, unknown, is_listed: false });
            }
            Step::Close(which) => self.close(*which),
            Step::EndChild => {
                self.unreported.extend(self.open.extract_if(.., |connection| connection.pid == CHILD));
                if self.world.table.rows.contains_key(&CHILD) {
                    self.world.end(CHILD);
                }
            }
            Step::Round { tenths, last, scan } => self.round(f64::from(*tenths) / 10.0, *last, *scan),
        }
    }

    fn close(&mut self, which: Index) {
        if !self.open.is_empty() {
            self.unreported.push(self.open.swap_remove(which.index(self.open.len())));
        }
    }

    fn round(&mut self, seconds: f64, last: Option<Index>, scan: Scan) {
        let reports = self.unreported.drain(..).map(|connection| connection.end_report()).collect();
        last.into_iter().for_each(|which| self.close(which));
        let seconds = self.world.seconds + seconds;
        if matches!(scan, Scan::New) {
            self.open.iter_mut().for_each(|connection| connection.is_listed = true);
            self.scanned = Some((self.open.clone(), seconds));
            self.open.iter_mut().for_each(|connection| connection.unknown = connection.unknown.saturating_sub(1));
        }
        let scanned = self.scanned.as_ref().filter(|_| !matches!(scan, Scan::Skipped));
        let lines = scanned.map(|(sockets, _)| {
            sockets.iter().map(|connection| connection.line(&self.world.table) + "\n").collect::<String>()
        });
        // The tracker gets no snapshot if a new scan finds nothing new.
        let lines = lines.filter(|lines| !matches!(scan, Scan::New) || *lines != self.snapshot);
        lines.iter().for_each(|lines| self.snapshot.clone_from(lines));
        let scanned_at = self.scanned.as_ref().map(|(_, at)| *at);
        (self.world.scanned_at, self.world.read_at) = (scanned_at, scanned_at);
        let seen: Vec<_> = lines.iter().map(|lines| (WEB, lines.as_str())).collect();
        self.world.round(seconds, &seen, reports);
    }

    /// Number of open connections and of all connections so far, by remote address, as the tracker counts them.
    fn counted(&mut self) -> BTreeMap<IpAddr, (u64, u64)> {
        let now = self.world.now();
        let flows = &mut self.world.tracker.flows;
        let metrics = flows.metrics_if_changed(now).or_else(|| flows.published()).unwrap_or_default();
        let mut counted = BTreeMap::new();
        for flow in flows.flows() {
            let sample = metrics.of_flow(flow.serial).expect("every flow has a row");
            let (open, opened) = counted.entry(flow.key.remote).or_insert((0, 0));
            (*open, *opened) = (*open + u64::from(sample.open), *opened + u64::from(sample.opened));
        }
        counted
    }

    fn truth(&self) -> BTreeMap<IpAddr, (u64, u64)> {
        let of = |(at, remote): (usize, &&str)| {
            let open = self.open.iter().filter(|connection| connection.remote == at).count() as u64;
            (remote.parse::<SocketAddr>().expect("an address").ip(), (open, self.opened[at]))
        };
        REMOTES.iter().enumerate().map(of).filter(|(_, (_, opened))| *opened > 0).collect()
    }
}

proptest! {
    #[test]
    fn each_connection_is_counted_exactly_once(steps in steps()) {
        let mut model = Model::new();
        let mut before = BTreeMap::new();
        for step in &steps {
            model.take(step);
            let truth = model.truth();
            let counted = model.counted();
            for (remote, (_, opened)) in &truth {
                let of = |counts: &BTreeMap<IpAddr, (u64, u64)>| counts.get(remote).map_or(0, |(_, opened)| *opened);
                let range = of(&before)..=*opened;
                prop_assert!(range.contains(&of(&counted)), "{} to {remote}, not {range:?}, after {step:?}", of(&counted));
            }
            before = counted;
        }
        // Nothing happens any more, and all reports arrive.
        for _ in 0..4 {
            model.round(3.0, None, Scan::New);
        }
        prop_assert_eq!(model.counted(), model.truth());
    }
}
