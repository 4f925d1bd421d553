use std::fs;
use std::net::{TcpListener, TcpStream};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

use probe_base::process::ProcessStat;
use rustix::fs::StatVfs;
use rustix::process::{Pid, WaitOptions, kill_process, waitpid};
use topology::model::fact::{self, Container, ContainerState, Listener, ListenerKey};
use topology::{HostId, ProcessId};

use super::*;

/// A probe with its input. Time passes only between its rounds.
struct Bench {
    tree: tempfile::TempDir,
    probe: SaturationProbe,
    graph: HostGraph,
    now: ClockReading,
}

impl Bench {
    /// Without `proc_root`, the probe reads the files that the test writes.
    fn new(proc_root: Option<&str>) -> Self {
        let tree = tempfile::tempdir().unwrap();
        let probe = SaturationProbe::new(proc_root.map_or(tree.path(), Path::new));
        Self { tree, probe, graph: HostGraph::new(HostId::new("host").unwrap()), now: schedule::read_clocks() }
    }

    fn write(&self, path: &str, text: &(impl AsRef<[u8]> + ?Sized)) {
        let path = self.tree.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    /// `mounts` has the kind, the source and the target of each.
    fn add_container(&mut self, id: &str, pid: u32, mounts: &[[&str; 3]]) -> ContainerId {
        let id = ContainerId::new(id).unwrap();
        let mounts = mounts.iter().map(|mount| mount.map(str::to_owned));
        let container = Container {
            name: id.to_string(),
            state: ContainerState::Running,
            init_pid: Some(pid),
            mounts: mounts
                .map(|[kind, source, target]| fact::Mount { target, kind, source, read_only: false })
                .collect(),
            ..Container::new(id.clone())
        };
        self.graph.containers.insert((id.clone(), container.into()));
        id
    }

    fn add_process(&mut self, pid: u32, change: impl FnOnce(&mut Process)) -> ProcessId {
        let start = ProcessStat::parse(&fs::read(format!("/proc/{pid}/stat")).unwrap()).unwrap().start;
        let mut process = Process::new(ProcessId { pid, start });
        change(&mut process);
        self.graph.processes.insert((process.id, process.into()));
        ProcessId { pid, start }
    }

    fn signals(&mut self) -> Vec<Signal> {
        self.now.clock += SCHEDULE.base;
        self.probe.round(&self.graph, self.now).0
    }

    /// Empty unless the next round measures everything.
    fn disks_of_host(&mut self) -> Vec<String> {
        self.now.clock += SCHEDULE.base;
        let (_, report) = self.probe.round(&self.graph, self.now);
        let [ProbeUpdate::MetricBlock(_, MetricBlock::Limits(rows))] = &report.updates[..] else { return Vec::new() };
        let disks = rows.iter().filter(|row| row.container.is_none() && row.limit == Limit::Space);
        disks.map(|row| row.object.clone()).collect()
    }

    /// The usage signals of the next round, each with the first letter of its container.
    fn usage(&mut self) -> Vec<String> {
        let text = |signal| {
            let Signal::Usage { holder, limit, object, percent, max } = signal else { return None };
            let holder = if let Holder::Container(id) = &holder { &id.as_str()[..1] } else { "host" };
            Some(format!("{holder} {limit:?}({object}) {percent}% of {max}"))
        };
        self.signals().into_iter().filter_map(text).collect()
    }
}

/// A bench with the container `a` in the hierarchies with these options.
fn with_cgroup(fs_type: &str, controllers: &str, line: &str) -> Bench {
    let mut bench = Bench::new(None);
    let id = "a".repeat(64);
    let point = bench.tree.path().join("cgroup");
    bench.write("self/mountinfo", &format!("1 0 0:1 /{id} {} rw - {fs_type} c rw{controllers}\n", point.display()));
    bench.write("7/cgroup", &format!("{line}:/{id}\n"));
    bench.add_container(&id, 7, &[]);
    bench
}

#[test]
fn limits_of_both_cgroup_versions_are_measured_and_may_change() {
    let v1 = [
        ("cpu.cfs_quota_us", "1000\n"),
        ("cpu.cfs_period_us", "100000\n"),
        ("memory.limit_in_bytes", "1000\n"),
        ("memory.usage_in_bytes", "1000\n"),
        ("memory.stat", "total_inactive_anon 500\ntotal_active_anon 100\ntotal_active_file 300\ntotal_unevictable 0\n"),
    ];
    let v2 = [
        ("cpu.max", "1000 100000\n"),
        ("memory.max", "1000\n"),
        ("memory.current", "1000\n"),
        ("memory.stat", "anon 100\nfile 850\nshmem 500\ninactive_file 50\nactive_file 300\nslab_reclaimable 50\n"),
    ];
    let cases = [
        (with_cgroup("cgroup", ",cpu,memory,pids", "1:cpu,memory,pids"), &v1[..], "-1\n"),
        (with_cgroup("cgroup2", "", "0:"), &v2[..], "max 100000\n"),
    ];
    for (mut bench, files, no_quota) in cases {
        bench.write(&format!("cgroup/{}", files[0].0), no_quota);
        bench.write("cgroup/cpu.stat", "nr_periods 0\nnr_throttled 0\n");
        bench.write("cgroup/pids.max", "max\n");
        bench.write("cgroup/pids.current", "63\n");
        assert_eq!([bench.usage(), bench.usage()], [[""; 0]; 2]);

        files.iter().for_each(|(file, text)| bench.write(&format!("cgroup/{file}"), text));
        bench.write("cgroup/pids.max", "64\n");
        assert_eq!(bench.usage(), ["a Memory() 60% of 1000", "a Pids() 98% of 64"]);
        bench.write("cgroup/cpu.stat", "nr_periods 50\nnr_throttled 45\n");
        assert_eq!(bench.usage()[0], "a Cpu() 90% of 10");
        bench.write("cgroup/cpu.stat", "nr_periods 52\nnr_throttled 47\n");
        assert_eq!(bench.usage()[0], "a Cpu() 8% of 10", "a container that seldom runs");
    }
}

#[test]
fn the_conntrack_table_is_a_limit_of_the_host() {
    let mut bench = Bench::new(None);
    bench.write("sys/net/netfilter/nf_conntrack_max", "200\n");
    bench.write("sys/net/netfilter/nf_conntrack_count", "199\n");
    assert_eq!([bench.usage(), bench.usage()], [["host Conntrack() 99% of 200"]; 2]);
    bench.write("sys/net/netfilter/nf_conntrack_count", "2\n");
    assert_eq!([bench.usage(), bench.usage(), bench.usage()].concat(), ["host Conntrack() 1% of 200"]);
}

#[test]
fn a_delayed_round_reports_its_interval() {
    let mut bench = Bench::new(None);
    assert_eq!([bench.signals(), bench.signals()], [[], []]);
    bench.now.clock += 3 * SCHEDULE.base;
    assert_eq!(bench.signals(), [Signal::SamplesDelayed(4 * SCHEDULE.base)]);
}

/// Each file system is full, except that at `/hung`, which never responds.
fn full_or_hung(mount: &mounts::Mount) -> Option<StatVfs> {
    if mount.point == "/hung" {
        loop {
            std::thread::park();
        }
    }
    let mut stat = rustix::fs::statvfs("/").ok()?;
    (stat.f_frsize, stat.f_blocks, stat.f_bfree, stat.f_bavail, stat.f_files) = (1, 100, 5, 0, 0);
    Some(stat)
}

#[test]
fn a_full_file_system_belongs_to_its_containers_unless_it_is_shared_by_the_host() {
    let mut bench = Bench::new(None);
    bench.probe.file_systems.stat = full_or_hung;
    let of_host = "\
1 0 8:1 / / rw - ext4 d rw
2 1 8:1 /x /again rw - ext4 d rw
3 1 7:0 / /snap/core ro - squashfs d ro
4 1 8:2 / /shared rw - xfs d rw
5 1 8:3 / /dedicated rw - xfs d rw
6 1 0:50 / /var/lib/docker/volumes/receipts/_data rw - tmpfs t rw
7 1 0:51 / /hung rw - nfs4 s:/ rw
8 1 0:52 / /remote rw - nfs4 s:/ rw
9 1 0:53 / /auto rw - autofs a rw
10 9 0:54 / /auto rw - nfs4 s:/ rw
";
    let of_both = "\
1 0 0:60 / / rw - overlay o rw
2 1 0:61 / /dev rw - tmpfs t rw
3 1 0:50 / /receipts rw - tmpfs t rw
4 1 8:2 /files /files rw - xfs d rw
";
    let of_a = "\
5 1 8:1 /var/lib/docker/volumes/cache/_data /cache rw - ext4 d rw
6 1 8:3 /db /db rw - xfs d rw
7 1 0:62 / /dev/shm rw - tmpfs t rw
";
    bench.write("self/mountinfo", &[of_host.as_bytes(), b"11 1 0:55 / /\xff rw - fuse f rw\n"].concat());
    bench.write("7/mountinfo", &[of_both, of_a].concat());
    bench.write("8/mountinfo", &[of_both, "5 1 8:3 /db /db ro - xfs d rw\n"].concat());
    let mounts = [
        ["volume", "receipts", "/receipts"],
        ["volume", "cache", "/cache"],
        ["bind", "/shared/files", "/files"],
        ["bind", "/dedicated/db", "/db"],
    ];
    bench.add_container("a", 7, &mounts);
    bench.add_container("b", 8, &mounts);
    let want = [
        ("host", "/"),
        ("host", "/remote"),
        ("host", "/shared"),
        ("a", "/db"),
        ("a", "/dev/shm"),
        ("a", "receipts"),
        ("b", "receipts"),
    ];
    let want = want.map(|(holder, name)| format!("{holder} Space({name}) 100% of 95"));
    // On a busy machine, other mounts than the hung one can miss their timeout too.
    let found = std::iter::repeat_with(|| bench.usage()).take(20).find(|found| found.len() >= want.len());
    assert_eq!(found.unwrap(), want);

    let want = ["/dedicated", "/", "/remote", "/shared"];
    let found = std::iter::repeat_with(|| bench.disks_of_host()).take(40).find(|found| found.len() >= want.len());
    assert_eq!(found.unwrap(), want);
}

#[test]
fn a_stopped_main_process_and_its_open_files_are_reported() {
    let mut bench = Bench::new(Some("/proc"));
    let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
    let pid = Pid::from_child(&child);
    let container = bench.add_container("a", child.id(), &[]);
    let id = bench
        .add_process(child.id(), |process| (process.container, process.open_files_max) = (Some(container), Some(3)));
    let files = Signal::Usage {
        holder: Holder::Process(id),
        limit: Limit::OpenFiles,
        object: String::new(),
        percent: 100,
        max: 3,
    };
    let mut has = || {
        let signals = bench.signals();
        [&files, &Signal::Frozen(id)].map(|signal| signals.contains(signal))
    };
    assert_eq!(has(), [true, false]);
    kill_process(pid, rustix::process::Signal::STOP).unwrap();
    waitpid(Some(pid), WaitOptions::UNTRACED).unwrap();
    assert_eq!([has(), has()], [[true, true]; 2]);
    child.kill().unwrap();
    child.wait().unwrap();
    assert_eq!(has(), [false, false]);
}

#[test]
fn a_full_accept_queue_is_reported() {
    let mut bench = Bench::new(Some("/proc"));
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    rustix::net::listen(&server, 2).unwrap();
    let address = server.local_addr().unwrap();
    let netns = connections::netns::of(Path::new("/proc"), std::process::id()).unwrap();
    let owner = bench.add_process(std::process::id(), |process| process.netns = Some(netns));
    let key = ListenerKey { netns, protocol: Protocol::Tcp, address: address.ip(), port: address.port() };
    bench.graph.listeners.insert((key, Listener { key, v6_only: false, owners: vec![owner] }.into()));
    let _clients = [(); 3].map(|()| TcpStream::connect(address).unwrap());
    let usage = bench.usage();
    assert!(usage.contains(&format!("host AcceptQueue({}) 100% of 2", address.port())), "{usage:?}");
}

#[test]
fn a_session_of_postgresql_that_waits_for_a_lock_is_reported() {
    let mut bench = Bench::new(Some("/proc"));
    let server = bench.add_container("db", 1, &[]);
    let waits = |has_idle_transaction| vec![Signal::LockWait { server: server.clone(), has_idle_transaction }];
    let sessions = [
        ("COMMIT waiting for 0/3000148", vec![]),
        ("ALTER TABLE waiting", waits(false)),
        ("idle in transaction (aborted)", waits(false)),
        ("idle in transaction", waits(true)),
    ];
    let children = sessions.map(|(state, want)| {
        let title = format!("postgres: app shop [local] {state}");
        let child = Command::new("cat").arg0(&title).stdin(Stdio::piped()).spawn().unwrap();
        testwait::wait_for("its title", || {
            let shown = fs::read_to_string(format!("/proc/{}/cmdline", child.id())).unwrap();
            if shown.contains(&title) { Ok(()) } else { Err(shown) }
        });
        bench.add_process(child.id(), |process| {
            (process.container, process.name) = (Some(server.clone()), title);
        });
        let mut signals = [bench.signals(), bench.signals()].concat();
        signals.retain(|signal| matches!(signal, Signal::LockWait { .. }));
        assert_eq!(signals, want, "{state}");
        child
    });
    for mut child in children {
        child.wait().unwrap();
    }
}
