use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::{Duration, Instant};

use probe::process::{self, COMMAND_LINE_BYTES_MAX, Config, ProcessProbeChannels, ProcessScanResult, ProcessScanner};
use probe::{ContainerInit, ContainerInits, ProbeUpdate, RuntimeContainers, SourceId, Viewers};
use probe_base::schedule::{ClockReading, EarlyRoundTrigger, read_clocks};
use testwait::WAIT_MAX;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use topology::model::fact::{Container, ContainerState, Fact, Process, SourceState};
use topology::{ContainerId, FactKey, Netns, ProcessId, Timestamp};

use crate::tree::{Tree, debian};

const WEB: &str = "3f4d0a1b2c3d4e5f69780a1b2c3d4e5f69780a1b2c3d4e5f697877aa55cc0912";
const REDIS: &str = "9be15566778899aabbcc5566778899aabbcc5566778899aabbcc0102030405ff";
const JAVA: &str = "c0ffee1234567890abcdef1234567890abcdef1234567890abcdef9876543210";
const BEAT: Duration = Duration::from_secs(2);

fn scan(proc_root: &Path) -> ProcessScanner {
    scan_with_host_user(proc_root, owner_of_cgroups(proc_root))
}

/// `host_user` is the owner of the cgroups that the host created.
fn scan_with_host_user(proc_root: &Path, host_user: u32) -> ProcessScanner {
    ProcessScanner::new(Config { proc_root: proc_root.to_owned(), ticks_per_second: 100, page_bytes: 4096, host_user })
}

/// The user who created the files of the recorded cgroups.
fn owner_of_cgroups(proc_root: &Path) -> u32 {
    let mountinfo = std::fs::read_to_string(proc_root.join("self/mountinfo")).expect("readable");
    let mount = mountinfo.lines().find(|line| line.contains(" - cgroup2 ")).expect("a mount");
    std::fs::metadata(mount.split(' ').nth(4).expect("a mount point")).expect("a directory").uid()
}

fn id(text: &str) -> ContainerId {
    ContainerId::new(text).expect("an id")
}

fn none() -> RuntimeContainers {
    RuntimeContainers::default()
}

/// A container as a runtime reports it. Without a pid, the container is stopped.
fn reported(runtime: SourceId, containers: &[(&str, Option<u32>)]) -> RuntimeContainers {
    let init = |pid: Option<u32>| pid.map_or(ContainerInit::Stopped, ContainerInit::Pid);
    let inits: ContainerInits = containers.iter().map(|(name, pid)| (id(name), init(*pid))).collect();
    let mut reported = RuntimeContainers::default();
    reported.replace(runtime, &Arc::new(inits));
    reported
}

fn later(now: ClockReading, by: Duration) -> ClockReading {
    ClockReading { clock: now.clock + by, at: Timestamp(now.at.0 + 2000) }
}

fn processes(scanned: &ProcessScanResult) -> BTreeMap<u32, Process> {
    let facts = scanned.facts.iter().flatten();
    facts
        .filter_map(
            |(_, fact)| if let Fact::Process(process) = fact { Some((process.id.pid, process.clone())) } else { None },
        )
        .collect()
}

fn containers(scanned: &ProcessScanResult) -> BTreeMap<String, Container> {
    let facts = scanned.facts.iter().flatten();
    let containers = facts
        .filter_map(|(_, fact)| if let Fact::Container(container) = fact { Some(container.clone()) } else { None });
    containers.map(|container| (container.id.to_string(), container)).collect()
}

#[test]
fn recorded_processes_have_their_names_users_and_containers() {
    let scanned = scan(&debian()).scan_once(read_clocks(), &none());
    let got = processes(&scanned);
    let rows: Vec<_> = got
        .values()
        .map(|process| {
            let container =
                process.container.as_ref().map(|id| if id.is_host_workload() { "service" } else { id.short() });
            (process.id.pid, process.name.as_str(), process.parent, process.user.as_str(), container)
        })
        .collect();
    let web = Some(&WEB[..12]);
    let redis = Some(&REDIS[..12]);
    let java = Some(&JAVA[..12]);
    let want = [
        (1, "init", 0, "root", None),
        (2, "[kthreadd]", 0, "root", None),
        (15, "[kworker/0:1]", 2, "root", None),
        (640, "sshd: /usr/sbin/sshd -D [listener] 0 of 10-100 startups", 1, "root", Some("service")),
        (812, "(sd-pam)", 640, "ann", None),
        (1200, "tmux", 1, "ann", None),
        (2000, "nginx: master process nginx -g daemon off;", 640, "0", web),
        (2031, "nginx: worker process", 2000, "101", web),
        (3000, "redis-server", 640, "999", redis),
        (3100, "java", 1, "1000", java),
        (4000, "sh", 640, "root", None),
        (4001, "sleep", 4000, "root", None),
    ];
    assert_eq!(rows, want, "all but the zombie 900");
    assert_eq!(scanned.status.state, SourceState::Ok, "{}", scanned.status.reason);
}

#[test]
fn a_recorded_process_has_all_its_details() {
    let scanned = scan(&debian()).scan_once(read_clocks(), &none());
    let got = processes(&scanned);
    let want = Process {
        name: "nginx: worker process".to_owned(),
        command_line: "nginx: worker process".to_owned(),
        parent: 2000,
        container: Some(id(WEB)),
        user: "101".to_owned(),
        threads: 1,
        netns: Some(Netns(4_026_532_501)),
        open_files_max: Some(1_048_576),
        ..Process::new(ProcessId { pid: 2031, start: 20010 })
    };
    assert_eq!(got[&2031], want);
    assert_eq!(got[&1200].open_files_max, None, "unlimited");
    assert_eq!(got[&4000].command_line, "sh -c while true; do  date  done");
    assert!(got[&3100].command_line.len() > COMMAND_LINE_BYTES_MAX - 4, "cut at a character boundary");
    let table = scanned.table.expect("a table");
    assert_eq!(table.rows.keys().collect::<Vec<_>>(), got.keys().collect::<Vec<_>>());
    let row = &table.rows[&3000];
    assert_eq!(
        (&*row.name, row.netns, row.container.clone()),
        ("redis-server", Some(Netns(4_026_532_602)), Some(id(REDIS)))
    );
}

#[test]
fn containers_are_found_and_measured_by_their_cgroups() {
    let scanned = scan(&debian()).scan_once(read_clocks(), &none());
    let mut found = containers(&scanned);
    let (_, service) = found.pop_last().expect("the id of a service comes after all digits");
    assert_eq!((service.name.as_str(), service.runtime.as_str()), ("ssh.service", "systemd"));
    let rows: Vec<_> = found
        .values()
        .map(|container| (container.id.as_str(), container.runtime.as_str(), container.init_pid, container.state))
        .collect();
    let running = ContainerState::Running;
    let want = [
        (WEB, "docker", Some(2000), running),
        (REDIS, "docker", Some(3000), running),
        (JAVA, "podman", Some(3100), running),
    ];
    assert_eq!(rows, want);
    assert_eq!(found[WEB].started_at, Some(Timestamp(1_795_339_800_000 + 200_000)));
    let (_, metrics) = scanned.metrics.expect("metrics");
    assert_eq!(metrics.containers, [id(WEB).prefix(), id(REDIS).prefix()]);
    assert_eq!(metrics.memory_kib, [(20_971_520 - 10_485_760) / 1024, (33_554_432 - 2_097_152) / 1024]);
    assert_eq!(metrics.memory_max_kib, [262_144, 8_000_000], "the host's memory where there is no limit");
    let unmeasured = scanned.unmeasured.expect("java's usage is not recorded");
    assert_eq!(*unmeasured, [id(JAVA)].into());
}

/// The recorded tree, with the cgroup files of its containers.
fn tree_with_cgroups() -> Tree {
    let tree = Tree::of_debian();
    tree.copy_in(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/cgroup"), "cgroup");
    let point = tree.root().join("cgroup").display().to_string();
    let mountinfo = std::fs::read_to_string(debian().join("self/mountinfo")).expect("readable");
    tree.write("self/mountinfo", mountinfo.replace("tests/fixtures/cgroup", &point).as_bytes());
    tree
}

#[test]
fn without_a_memory_controller_the_cpu_is_still_measured() {
    let tree = tree_with_cgroups();
    let of_web = format!("cgroup/unified/system.slice/docker-{WEB}.scope");
    for file in ["memory.current", "memory.stat", "memory.max"] {
        std::fs::remove_file(tree.root().join(&of_web).join(file)).expect("was there");
    }
    let mut scan = scan(tree.root());
    let now = read_clocks();
    scan.scan_once(now, &none());
    tree.write(&format!("{of_web}/cpu.stat"), b"usage_usec 9000000000\n");
    let (_, metrics) = scan.scan_once(later(now, BEAT), &none()).metrics.expect("metrics");
    let row = metrics.containers.binary_search(&id(WEB).prefix()).expect("a row");
    assert_eq!((metrics.cpu[row], metrics.memory_kib[row]), (10_000, 0));
}

#[test]
fn without_viewers_every_fifth_scan_measures_a_container() {
    let tree = tree_with_cgroups();
    let mut scan = scan(tree.root());
    let mut now = read_clocks();
    let mut cpu = |is_watched: bool, used_ms: u32| {
        let file = format!("cgroup/unified/system.slice/docker-{WEB}.scope/cpu.stat");
        tree.write(&file, format!("usage_usec {used_ms}000\n").as_bytes());
        now = later(now, BEAT);
        scan.set_watched(is_watched);
        let (_, metrics) = scan.scan_once(now, &none()).metrics.expect("metrics");
        metrics.cpu[metrics.containers.binary_search(&id(WEB).prefix()).expect("a row")]
    };
    let [_, first, rest @ ..] = [0, 400, 400, 4400, 4400, 4400, 4400].map(|used_ms| cpu(false, used_ms));
    assert!(first > 0, "a new container is measured twice");
    assert_eq!(rest, [first, first, first, first, 2 * first], "the mean of ten seconds");
    assert_eq!(cpu(true, 4400), 0, "a viewer gets new values from the next scan");
}

/// Scans a tree in which the counters of all processes and of the cgroup of `WEB` grow at constant rates.
struct IoLab {
    tree: Tree,
    scan: ProcessScanner,
    now: ClockReading,
    /// The counters are multiples of this.
    bytes: u64,
    containers: RuntimeContainers,
}

impl IoLab {
    fn new(tree: Tree) -> Self {
        Self { scan: scan(tree.root()), tree, now: read_clocks(), bytes: 1_000_000, containers: none() }
    }

    /// The rates of `WEB` and `REDIS` after one more scan: received, sent, read and written.
    fn step(&mut self, bytes_per_second: u64) -> [[Option<u64>; 4]; 2] {
        self.bytes += bytes_per_second * BEAT.as_secs();
        let [one, two, three, four] = [1, 2, 3, 4].map(|factor| factor * self.bytes);
        for pid in [2000, 2031, 3000] {
            std::fs::create_dir_all(self.tree.root().join(format!("{pid}/net"))).expect("made");
            let interfaces = format!("    lo: {four} 0 0 0 0 0 0 0 {four} 0\n  eth0: {one} 0 0 0 0 0 0 0 {two} 0\n");
            self.tree.write(&format!("{pid}/net/dev"), interfaces.as_bytes());
            let io = format!("rchar: {four}\nread_bytes: {two}\nwrite_bytes: {one}\ncancelled_write_bytes: 0\n");
            self.tree.write(&format!("{pid}/io"), io.as_bytes());
        }
        let file = format!("cgroup/unified/system.slice/docker-{WEB}.scope/io.stat");
        self.tree.write(&file, format!("8:0 rbytes={three} wbytes={four} rios=1 wios=1\n").as_bytes());
        self.now = later(self.now, BEAT);
        let (_, metrics) = self.scan.scan_once(self.now, &self.containers).metrics.expect("metrics");
        let row = |name| metrics.containers.binary_search(&id(name).prefix()).expect("a row");
        [WEB, REDIS].map(|name| std::array::from_fn(|column| metrics.rates()[column][row(name)].value()))
    }
}

#[test]
fn disk_io_comes_from_the_cgroup_or_else_from_the_processes() {
    let mut lab = IoLab::new(tree_with_cgroups());
    assert_eq!(lab.step(100), [[None; 4]; 2], "the first reading");
    assert_eq!(lab.step(100), [[100, 200, 300, 400].map(Some), [100, 200, 200, 100].map(Some)]);
}

#[test]
fn only_one_container_shows_the_traffic_of_a_namespace() {
    let cases = [
        // columns: case, namespace of `REDIS`, whether `WEB` is a sandbox, expected traffic of both
        ("the host's", 4_026_531_840_u64, false, [Some(100), None]),
        ("borrowed", 4_026_532_501, false, [Some(100), None]),
        ("a pod", 4_026_532_501, true, [None, Some(100)]),
    ];
    for (case, netns, is_sandbox, want) in cases {
        let tree = tree_with_cgroups();
        let link = tree.root().join("3000/ns/net");
        std::fs::remove_file(&link).expect("was there");
        std::os::unix::fs::symlink(format!("net:[{netns}]"), link).expect("linked");
        let mut lab = IoLab::new(tree);
        if is_sandbox {
            let inits = [(id(WEB), ContainerInit::Sandbox(2000)), (id(REDIS), ContainerInit::Pid(3000))];
            lab.containers.replace(SourceId::Docker, &std::sync::Arc::new(inits.into()));
        }
        lab.step(100);
        assert_eq!(lab.step(100).map(|[received, ..]| received), want, "{case}");
    }
}

#[test]
fn counters_are_read_less_often_without_viewers_and_for_idle_containers() {
    // columns: whether somebody watches, rate so far, number of scans until a new rate appears
    for (is_watched, rate, want) in [(true, 100, 2), (true, 0, 6), (false, 100, 10), (false, 0, 30)] {
        let mut lab = IoLab::new(tree_with_cgroups());
        lab.scan.set_watched(is_watched);
        lab.step(rate);
        let first = lab.step(rate);
        assert_eq!((1..40).find(|_| lab.step(5000) != first), Some(want), "{is_watched} {rate}");
    }
}

#[test]
fn a_container_that_moves_to_other_cgroups_is_measured_there() {
    let tree = tree_with_cgroups();
    let whole = std::fs::read(tree.root().join("3000/cgroup")).expect("readable");
    // The cgroups of the process, as a scan may find them while the container runtime moves the process into one cgroup
    // hierarchy after another.
    tree.write("3000/cgroup", format!("5:memory:/docker/{REDIS}\n3:cpu,cpuacct:/\n0::/\n").as_bytes());
    let mut scan = scan(tree.root());
    let mut now = read_clocks();
    let mut measured = || {
        now = later(now, BEAT);
        let (_, metrics) = scan.scan_once(now, &none()).metrics.expect("metrics");
        metrics.containers.contains(&id(REDIS).prefix())
    };
    assert!(!measured(), "no cgroup has its CPU time");
    tree.write("3000/cgroup", &whole);
    assert!(measured());
}

#[test]
fn only_the_creator_of_a_container_can_add_processes_to_it() {
    let user = "/user.slice/user-1000.slice/user@1000.service";
    let unused = "ab".repeat(32);
    let cases = [
        // columns: cgroups of a process, expected container
        (format!("0::{user}/docker/{WEB}"), None),
        (format!("0::{user}/app.slice/docker-{WEB}.scope"), None),
        (format!("0::{user}/system.slice/docker-{WEB}.scope"), None),
        (format!("0::{user}/user.slice/libpod-{JAVA}.scope/container"), None),
        (format!("0::{user}/user-0.slice/docker/{WEB}"), None),
        (format!("0::/user.slice/user-1000.slice/session-3.scope/kubepods/pod1/{REDIS}"), None),
        (format!("0::/user.slice/docker/{WEB}"), None),
        (format!("0::{user}/docker/{unused}"), None),
        // Containers of LXC, systemd-nspawn and libvirt choose the names of cgroups below their own.
        (format!("0::/lxc.payload.mail/docker/{WEB}"), None),
        (format!("0::/lxc/mail/docker/{WEB}"), None),
        (format!("0::/machine.slice/machine-mail.scope/payload/system.slice/docker-{WEB}.scope"), None),
        (format!("0::/machine.slice/systemd-nspawn@mail.service/payload/docker/{unused}"), None),
        (format!("4:memory:/user.slice\n1:name=systemd:{user}/docker/{WEB}\n0::{user}"), None),
        // A program in a container can create containers inside it, but cannot join other containers.
        (format!("5:memory:/docker/{REDIS}/docker/{WEB}"), Some(REDIS)),
        (format!("5:memory:/docker/{REDIS}{user}/docker/{unused}"), Some(REDIS)),
        (format!("5:memory:/docker/{REDIS}/docker/{unused}"), Some(unused.as_str())),
        (format!("0::/system.slice/docker-{WEB}.scope"), Some(WEB)),
    ];
    for (cgroups, want) in cases {
        let tree = Tree::of_debian();
        // This process has a lower pid than the processes of the containers, so a scan finds this process first.
        tree.write("1200/cgroup", cgroups.as_bytes());
        let scanned = scan(tree.root()).scan_once(read_clocks(), &none());
        // The process may be in a plain container, such as `mail`. This test is only about the other containers. Their
        // ids have another length.
        let got = processes(&scanned)[&1200].container.clone().filter(|id| id.as_str().len() == WEB.len());
        assert_eq!(got.as_ref().map(ContainerId::as_str), want, "{cgroups}");
    }
}

#[test]
fn a_runtime_knows_more_than_a_cgroup_with_the_name_of_a_machine() {
    let tree = Tree::of_debian();
    tree.write("4001/cgroup", b"5:memory:/lxc/mail\n0::/\n");
    let container = |runtime: &RuntimeContainers| {
        let scanned = scan(tree.root()).scan_once(read_clocks(), runtime);
        let container = processes(&scanned)[&4001].container.clone().expect("a container");
        containers(&scanned).get(container.as_str()).map_or(container.to_string(), |known| known.name.clone())
    };
    assert_eq!(container(&none()), "mail");
    assert_eq!(container(&reported(SourceId::Docker, &[("by-init", Some(4001))])), "by-init");
}

#[test]
fn a_container_of_a_user_counts_if_the_users_runtime_started_it() {
    let own = "ab".repeat(32);
    let [podman, shim] = [
        format!("/usr/bin/conmon\0--api-version\01\0-c\0{own}\0-u\0{own}\0"),
        format!("/usr/bin/containerd-shim-runc-v2\0-namespace\0moby\0-id\0{own}\0"),
    ];
    let cases = [
        // columns: case, arguments of the parent process, user of the parent process, container id in the cgroup of the
        // child process, whether the child process is in that container
        ("rootless podman", podman.clone(), 1000, own.as_str(), true),
        ("rootless Docker", shim, 1000, &own, true),
        ("a monitor of another container", podman.clone(), 1000, &"cd".repeat(32), false),
        ("a monitor of another user", podman.clone(), 1001, &own, false),
        ("no monitor", format!("bash\0{own}\0"), 1000, &own, false),
        ("a false monitor for a container of the host", podman.replace(&own, WEB), 1000, WEB, false),
    ];
    for (what, arguments, user, id, is_inside) in cases {
        let tree = Tree::of_debian();
        tree.write("4000/cmdline", arguments.as_bytes());
        tree.edit("4000/status", "Uid:\t0\t0", &format!("Uid:\t{user}\t{user}"));
        let slice = "/user.slice/user-1000.slice/user@1000.service/user.slice";
        tree.write("4001/cgroup", format!("0::{slice}/libpod-{id}.scope/container\n").as_bytes());
        let scanned = scan(tree.root()).scan_once(read_clocks(), &none());
        let got = processes(&scanned)[&4001].container.clone();
        assert_eq!(got.as_ref().map(ContainerId::as_str), is_inside.then_some(id), "{what}");
        assert_eq!(containers(&scanned).len(), 4 + usize::from(is_inside), "{what}");
    }
}

#[test]
fn a_cgroup_belongs_to_the_host_only_if_its_directory_does() {
    let tree = tree_with_cgroups();
    let user = owner_of_cgroups(tree.root());
    let [host, another] = [user + 1, user + 2];
    // The cgroup of this container looks like one of Docker. Its first process is a child of process 640.
    let runtime = |host_user| {
        let scanned = scan_with_host_user(tree.root(), host_user).scan_once(read_clocks(), &none());
        containers(&scanned).get(WEB).map(|container| container.runtime.clone())
    };
    assert_eq!(runtime(user).as_deref(), Some("docker"), "created by the host");
    assert_eq!(runtime(host), None, "created by a user");

    let mut uid = "0".to_owned();
    let mut monitor_of = |user: u32| {
        tree.write("640/cmdline", format!("/usr/bin/containerd-shim-runc-v2\0-id\0{WEB}\0").as_bytes());
        let next = user.to_string();
        tree.edit("640/status", &format!("Uid:\t{uid}\t{uid}"), &format!("Uid:\t{next}\t{next}"));
        uid = next;
    };
    monitor_of(another);
    assert_eq!(runtime(host), None, "started by the runtime of another user");
    monitor_of(user);
    assert_eq!(runtime(host).as_deref(), Some(""), "started by the user's own runtime");
    // If a container may change its cgroup, Docker makes the container's user the owner of the cgroup.
    monitor_of(0);
    assert_eq!(runtime(host).as_deref(), Some(""), "started by the host's runtime");

    tree.write("self/mountinfo", b"");
    assert_eq!(runtime(host).as_deref(), Some("docker"), "the directory is not visible, but root's runtime started it");
    monitor_of(another);
    assert_eq!(runtime(host), None, "the directory is not visible, and a user's runtime started it");
}

#[test]
fn a_user_cannot_add_processes_to_a_container_that_the_runtime_knows() {
    let stopped = "ab".repeat(32);
    let tree = Tree::of_debian();
    // Process 4000 of a user looks like a runtime that started process 4001 in the container.
    tree.write("4000/cmdline", format!("/usr/bin/conmon\0-c\0{stopped}\0").as_bytes());
    tree.edit("4000/status", "Uid:\t0\t0", "Uid:\t1000\t1000");
    let slice = "/user.slice/user-1000.slice/user@1000.service/user.slice";
    tree.write("4001/cgroup", format!("0::{slice}/libpod-{stopped}.scope/container\n").as_bytes());
    // Process 1200 runs in another container, and its cgroup also names the stopped container.
    tree.write("1200/cgroup", format!("5:memory:/docker/{REDIS}/docker/{stopped}\n").as_bytes());
    let known = |init_pid| reported(SourceId::Docker, &[(&stopped, init_pid)]);
    let mut scan = scan(tree.root());
    let mut now = read_clocks();
    let mut containers_of = |runtime: &RuntimeContainers| {
        now = later(now, BEAT);
        let table = scan.scan_once(now, runtime).table.expect("another result than before");
        [4001, 1200].map(|pid| table.rows[&pid].container.as_ref().map(ToString::to_string))
    };
    let inside = Some(stopped.clone());
    let of_redis = Some(REDIS.to_owned());
    assert_eq!(containers_of(&none()), [None, inside.clone()], "the runtime does not know the container");
    assert_eq!(containers_of(&known(None)), [None, of_redis.clone()], "the container is stopped");
    assert_eq!(containers_of(&known(Some(4001))), [inside, of_redis], "the runtime started this process");
}

#[test]
fn a_users_runtime_says_nothing_about_the_processes_of_others() {
    let own = "ab".repeat(32);
    let [podman, of_another] = [1000, 1001].map(SourceId::UserPodman);
    // Process 4000 of the user 1000 is the monitor of process 4001. No cgroup shows the container.
    let tree = Tree::of_debian();
    tree.write("4000/cmdline", format!("/usr/bin/conmon\0-c\0{own}\0").as_bytes());
    tree.edit("4000/status", "Uid:\t0\t0", "Uid:\t1000\t1000");
    let container = |runtime: &RuntimeContainers, pid: u32| {
        let scanned = scan(tree.root()).scan_once(read_clocks(), runtime);
        processes(&scanned)[&pid].container.as_ref().map(ToString::to_string)
    };
    assert_eq!(container(&reported(podman, &[(&own, Some(4001))]), 4001), Some(own.clone()));
    assert_eq!(container(&reported(of_another, &[(&own, Some(4001))]), 4001), None, "a monitor of another user");
    assert_eq!(container(&reported(podman, &[(&own, Some(1200))]), 1200), None, "not started by the monitor");

    let slice = "/user.slice/user-1000.slice/user@1000.service/user.slice";
    tree.write("4001/cgroup", format!("0::{slice}/libpod-{own}.scope/container\n").as_bytes());
    assert_eq!(container(&reported(podman, &[(&own, None)]), 4001), None, "the user's own runtime has stopped it");
    assert_eq!(container(&reported(of_another, &[(&own, None)]), 4001), Some(own.clone()), "another user says so");
}

#[test]
fn a_process_is_in_the_container_of_its_nearest_known_ancestor() {
    let mut scan = scan(&debian());
    let now = read_clocks();
    let runtime = reported(SourceId::Docker, &[("by-init", Some(4000)), ("not-by-cgroup", Some(2000))]);
    let scanned = scan.scan_once(now, &runtime);
    let got = processes(&scanned);
    let container = |pid: u32| got[&pid].container.clone();
    assert_eq!((container(4000), container(4001)), (Some(id("by-init")), Some(id("by-init"))));
    assert_eq!(container(2000), Some(id(WEB)), "the id in the name of a cgroup has priority");
    assert_eq!(got[&4001].user, "0", "users of a container are numbers");
    let missing = scanned.unmeasured.expect("some");
    assert_eq!(*missing, [id(JAVA), id("by-init"), id("not-by-cgroup")].into());
    let scanned = scan.scan_once(later(now, BEAT), &none());
    let after = processes(&scanned);
    assert_eq!((after[&4001].container.clone(), after[&4001].user.as_str()), (None, "root"));
}

#[test]
fn metrics_are_rates_since_the_last_regular_scan() {
    let tree = Tree::of_debian();
    let mut scan = scan(tree.root());
    let now = read_clocks();
    let (first, _) = scan.scan_once(now, &none()).metrics.expect("metrics");
    let row = |metrics: &topology::model::metrics::ProcessMetrics, pid: u32| {
        let row = metrics.pids.binary_search(&pid).expect("a row");
        (metrics.cpu[row], metrics.memory_kib[row], metrics.open_files[row])
    };
    assert_eq!((row(&first, 3000), row(&first, 15)), ((0, 10_400, 8), (0, 0, 0)));
    tree.edit("3000/stat", " 700 300 0 0 ", " 760 320 0 0 ");
    let early = scan.scan_once(later(now, BEAT / 10), &none());
    assert!(early.metrics.is_none() && early.facts.is_none(), "an early scan without changes reports nothing");
    let scanned = scan.scan_once(later(now, BEAT), &none());
    assert!(scanned.facts.is_none() && scanned.table.is_none(), "metrics are not facts");
    let (second, _) = scanned.metrics.expect("metrics");
    assert_eq!(row(&second, 3000), (2000, 10_400, 8), "0.8 s in 2 s on two CPUs");
}

#[test]
fn ends_execs_and_reused_pids_are_detected() {
    let tree = Tree::of_debian();
    let mut scan = scan(tree.root());
    let mut now = read_clocks();
    scan.scan_once(now, &none());
    let mut next = |what: &str| {
        now = later(now, BEAT / 10);
        let scanned = scan.scan_once(now, &none());
        assert!(scanned.facts.is_some() && scanned.table.is_some(), "{what}");
        scanned
    };
    tree.remove("2000");
    tree.remove("2031");
    let scanned = next("an end");
    assert!(!processes(&scanned).contains_key(&2031) && !containers(&scanned).contains_key(WEB));

    tree.edit("4001/stat", "(sleep)", "(date)");
    tree.write("4001/cmdline", b"/bin/date\0-u\0");
    let scanned = next("an exec");
    assert_eq!(processes(&scanned)[&4001].command_line, "/bin/date -u");

    tree.edit("4001/stat", " 140720000000000 ", " 140729999999999 ");
    tree.write("4001/cmdline", b"date\0");
    let scanned = next("an exec under the same name");
    assert_eq!(processes(&scanned)[&4001].command_line, "date");

    tree.edit("4001/stat", " 40900 ", " 50900 ");
    let scanned = next("a pid used again");
    let key = |start| FactKey::Process(ProcessId { pid: 4001, start });
    let facts = scanned.facts.expect("facts");
    assert!(facts.contains_key(&key(50900)) && !facts.contains_key(&key(40900)));

    tree.edit("4001/stat", ") S ", ") Z ");
    assert!(!processes(&next("a zombie")).contains_key(&4001));
}

#[test]
fn a_thread_pool_that_grows_and_shrinks_is_reported_once_a_minute() {
    let tree = Tree::of_debian();
    let mut scan = scan(tree.root());
    let mut now = read_clocks();
    let mut beat = |threads: &str| {
        tree.edit("3100/stat", " 20 0 42 0 ", &format!(" 20 0 {threads} 0 "));
        now = later(now, BEAT);
        let published = processes(&scan.scan_once(now, &none())).get(&3100).map(|process| process.threads);
        tree.edit("3100/stat", &format!(" 20 0 {threads} 0 "), " 20 0 42 0 ");
        published
    };
    assert_eq!((beat("42"), beat("41"), beat("40")), (Some(42), Some(41), Some(40)), "while the process is new");
    let published = (0..30).filter_map(|round| beat(if round % 2 == 0 { "50" } else { "51" })).count();
    assert_eq!(published, 1);
    assert_eq!(beat("100"), Some(100), "much more than before");
}

#[test]
fn a_thread_that_exists_for_a_moment_changes_no_fact() {
    let tree = Tree::of_debian();
    let mut scan = scan(tree.root());
    let start = read_clocks();
    for beat in 0..70 {
        // The extra thread exists in two of three scans, among them those that read the details of the process.
        let threads = if beat < 3 || beat % 3 == 2 { " 20 0 42 0 " } else { " 20 0 43 0 " };
        tree.edit("3100/stat", " 20 0 42 0 ", threads);
        assert_eq!(scan.scan_once(later(start, BEAT * beat), &none()).facts.is_some(), beat == 0, "scan {beat}");
        tree.edit("3100/stat", threads, " 20 0 42 0 ");
    }
}

#[test]
fn a_process_is_left_out_while_it_may_be_a_short_one() {
    let cases = [
        // columns: uptime, whether a container has started, whether the process that started at 509 s is published
        ("509.29 1.00\n", false, false),
        ("508.99 1.00\n", false, false), // it started during the scan
        ("509.31 1.00\n", false, true),
        ("509.00 1.00\n", true, true),
        ("12.00 1.00\n", false, true), // the uptime of a system container
        ("", false, true),
    ];
    for (uptime, has_started, want) in cases {
        let tree = Tree::of_debian();
        let mut scan = scan(tree.root());
        let now = read_clocks();
        scan.scan_once(now, &none());
        tree.edit("4001/stat", " 40900 ", " 50900 ");
        tree.write("uptime", uptime.as_bytes());
        let runtime = if has_started { reported(SourceId::Docker, &[("new", Some(4001))]) } else { none() };
        assert_eq!(processes(&scan.scan_once(later(now, BEAT), &runtime)).contains_key(&4001), want, "{uptime}");
    }
}

#[test]
fn an_early_scan_does_not_read_old_processes() {
    let tree = Tree::of_debian();
    let mut scan = scan(tree.root());
    let start = read_clocks();
    for beat in 0..=2 {
        scan.scan_once(later(start, BEAT * beat), &none());
    }
    tree.edit("4001/stat", "(sleep)", "(date)");
    tree.write("4001/cmdline", b"date\0");
    assert!(scan.scan_once(later(start, BEAT * 2 + BEAT / 10), &none()).facts.is_none());
    assert_eq!(processes(&scan.scan_once(later(start, BEAT * 3), &none()))[&4001].name, "date");
}

#[test]
fn late_titles_are_noticed_and_details_are_read_again_in_turns() {
    let tree = Tree::of_debian();
    let mut scan = scan(tree.root());
    let mut now = read_clocks();
    let mut beat = || {
        now = later(now, BEAT);
        scan.scan_once(now, &none())
    };
    beat();
    tree.write("3000/cmdline", b"redis-server 0.0.0.0:6379\0");
    assert_eq!(processes(&beat())[&3000].command_line, "redis-server 0.0.0.0:6379", "the process is new");
    for _ in 0..3 {
        beat();
    }
    tree.write("3000/cmdline", b"redis-server [saving]\0");
    let seen = (1..=30).find(|_| beat().facts.is_some());
    assert!(seen.is_some(), "within a minute");
    tree.edit("1/root/etc/passwd", "ann", "anna");
    let passwd = std::fs::File::options().append(true).open(tree.root().join("1/root/etc/passwd")).expect("opened");
    passwd.set_modified(std::time::SystemTime::now() + BEAT).expect("set");
    assert_eq!(processes(&beat())[&1200].user, "anna", "a renamed user");
}

#[test]
fn missing_or_invalid_files_never_end_the_scan() {
    let tree = Tree::of_debian();
    let files = ["stat", "cmdline", "status", "limits", "cgroup"];
    let bytes: [&[u8]; 5] = [b"", b"\0", b"\xff\xfe(\n)) :::\0", b"9999999999999999999999 (x) S 1", &[b'('; 70_000]];
    let mut now = read_clocks();
    let mut scan = scan(tree.root());
    for file in files {
        for garbage in bytes {
            tree.write(&format!("640/{file}"), garbage);
            tree.write("stat", garbage);
            tree.write("meminfo", garbage);
            tree.write("self/mountinfo", garbage);
            now = later(now, BEAT);
            let scanned = scan.scan_once(now, &none());
            assert_eq!(scanned.status.state, SourceState::Ok, "{file}: {}", scanned.status.reason);
            let again = ProcessScanner::new(Config::new(tree.root().to_owned())).scan_once(now, &none());
            assert!(processes(&again).contains_key(&1200), "the others are still there");
        }
    }
}

#[test]
fn a_missing_proc_gives_a_reason_and_is_scanned_once_it_is_back() {
    let tree = Tree::of_debian();
    let mut scan = scan(tree.root());
    let now = read_clocks();
    scan.scan_once(now, &none());
    let gone = tree.root().with_extension("gone");
    std::fs::rename(tree.root(), &gone).expect("renamed");
    let mut missing = ProcessScanner::new(Config::new(tree.root().to_owned()));
    let scanned = missing.scan_once(now, &none());
    assert_eq!((scanned.status.state, scanned.facts.is_some()), (SourceState::Off, false));
    assert!(scanned.status.reason.contains("cannot read"), "{}", scanned.status.reason);
    std::fs::rename(&gone, tree.root()).expect("renamed");
    assert_eq!(processes(&missing.scan_once(later(now, BEAT), &none())).len(), 12);
}

#[test]
fn a_program_that_was_started_through_a_link_in_proc_has_its_own_name() {
    let mut command = std::process::Command::new("cat");
    let mut child =
        command.arg0("/proc/self/exe").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("a child");
    // The echo shows that the program runs.
    child.stdin.as_mut().expect("a pipe").write_all(b"x").expect("written");
    child.stdout.as_mut().expect("a pipe").read_exact(&mut [0]).expect("read");
    let mut scan = ProcessScanner::new(Config::new(PathBuf::from("/proc")));
    let now = read_clocks();
    let deadline = Instant::now() + WAIT_MAX;
    let found = (0..)
        .take_while(|_| Instant::now() < deadline)
        .find_map(|beat| processes(&scan.scan_once(later(now, BEAT * beat), &none())).remove(&child.id()));
    child.wait().expect("it ends with its input");
    let found = found.expect("a scan finds the child");
    assert_eq!((&*found.name, &*found.command_line), ("cat", "/proc/self/exe"));
}

#[test]
fn a_scan_finds_this_process() {
    let mut scan = ProcessScanner::new(Config::new(PathBuf::from("/proc")));
    let now = read_clocks();
    let first = scan.scan_once(now, &none());
    let us = processes(&first)[&std::process::id()].clone();
    assert_eq!(us.parent, std::os::unix::process::parent_id());
    let arguments: Vec<String> = std::env::args().collect();
    assert!(us.command_line.starts_with(&arguments[0]), "{us:?}");
    assert!(us.threads >= 1 && us.netns.is_some() && us.open_files_max.is_some() && !us.user.is_empty(), "{us:?}");
    let booted_at = probe::host::HostResources::read(Path::new("/proc")).booted_at.0;
    let started_at = booted_at + us.id.start * 1000 / Config::new(PathBuf::new()).ticks_per_second;
    assert!(started_at.abs_diff(read_clocks().at.0) < 600_000, "started at {started_at}");
    let (metrics, _) = first.metrics.expect("metrics");
    let row = metrics.pids.binary_search(&us.id.pid).expect("a row");
    assert!(metrics.memory_kib[row] > 500 && metrics.open_files[row] >= 3, "{} KiB", metrics.memory_kib[row]);

    let held: Vec<_> = (0..50).map(|_| std::fs::File::open("/dev/null").expect("opened")).collect();
    let counted = (1..=15).any(|beat| {
        let (metrics, _) = scan.scan_once(later(now, BEAT * beat), &none()).metrics.expect("metrics");
        metrics.open_files[metrics.pids.binary_search(&us.id.pid).expect("a row")] >= 53
    });
    assert!(counted, "{} more open files", held.len());

    let mut child = std::process::Command::new("sleep").arg("3600").spawn().expect("a child");
    let pid = child.id();
    let deadline = Instant::now() + WAIT_MAX;
    let found = std::iter::repeat(()).take_while(|()| Instant::now() < deadline).find_map(|()| {
        let scanned = scan.scan_once(later(now, BEAT * 16), &none());
        // During an exec, a program already has its name but no arguments yet.
        processes(&scanned)
            .get(&pid)
            .filter(|process| process.name == "sleep" && !process.command_line.is_empty())
            .cloned()
    });
    child.kill().expect("ended");
    // The scans skip a sleeping process. They must still notice its end, even before its parent has read the exit status.
    let mut regular_scans = (17..).take_while(|_| Instant::now() < deadline);
    let has_ended = regular_scans.any(|beat| {
        let table = scan.scan_once(later(now, BEAT * beat), &none()).table;
        table.is_some_and(|table| !table.rows.contains_key(&pid))
    });
    child.wait().expect("reaped");
    assert!(has_ended);
    let found = found.expect("the child");
    assert_eq!((found.parent, found.command_line.as_str()), (us.id.pid, "sleep 3600"));
}

mod needs_root {
    use super::*;

    #[tokio::test]
    #[ignore = "needs root: run `make unit-as-root`"]
    async fn the_probe_reports_its_scans_and_scans_early_when_a_container_starts() {
        let (updates, mut hub) = mpsc::channel(16);
        let (table, scanned) = watch::channel(Arc::default());
        let (unmeasured, missing) = watch::channel(Arc::default());
        let (containers, known) = watch::channel(RuntimeContainers::default());
        let stop = CancellationToken::new();
        let viewers = Viewers::new(watch::channel(None).1);
        let channels = ProcessProbeChannels {
            updates,
            table,
            unmeasured,
            runtime_containers: containers.clone(),
            viewers,
            roles: watch::channel(Arc::default()).1,
            units: watch::channel(None).1,
        };
        // No second regular scan happens during the test.
        let interval = Duration::from_secs(24 * 60 * 60);
        // The probe trusts only the cgroups of root, and the checkout can belong to any user.
        let tree = tree_with_cgroups();
        let probe =
            process::spawn(tree.root().to_owned(), interval, channels, EarlyRoundTrigger::default(), stop.clone());
        let mut said = Vec::new();
        while said.len() < 4 {
            said.push(match hub.recv().await.expect("the probe runs") {
                ProbeUpdate::Facts(SourceId::Process, facts) => format!("{} facts", facts.len()),
                ProbeUpdate::MetricBlock(_, topology::model::metrics::MetricBlock::Processes(_)) => {
                    "Processes".to_owned()
                }
                ProbeUpdate::MetricBlock(_, topology::model::metrics::MetricBlock::Containers(_)) => {
                    "Containers".to_owned()
                }
                ProbeUpdate::Status(SourceId::Process, source) => format!("{:?}", source.state),
                other => panic!("{other:?}"),
            });
        }
        assert_eq!(said, ["16 facts", "Processes", "Containers", "Ok"]);
        assert_eq!((scanned.borrow().rows.len(), missing.borrow().len()), (12, 1));
        assert_eq!(known.borrow().find(&id(WEB)), Some((SourceId::Process, ContainerInit::Pid(2000))));

        containers.send_replace(reported(SourceId::Docker, &[("started", Some(4000))]));
        let update = timeout(WAIT_MAX, hub.recv()).await.expect("an early scan");
        let Some(ProbeUpdate::Facts(_, facts)) = update else { panic!("{update:?}") };
        let key = FactKey::Process(ProcessId { pid: 4001, start: 40900 });
        assert!(matches!(&facts[&key], Fact::Process(process) if process.container == Some(id("started"))));
        stop.cancel();
        probe.await.expect("no panic");
    }
}
