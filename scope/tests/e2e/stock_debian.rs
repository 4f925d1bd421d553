//! Tests the files of `make dist` on an unchanged Debian 12 in a virtual machine: Linux 6.1, cgroup v2, systemd, AppArmor and Debian's
//! Docker. One test uses Debian 11. `make test-vm` runs these tests.

use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use testkit::command::succeed;
use testkit::hosts::vm::Vm;
use testkit::lab;
use testkit::logs::{built_by, note};
use testkit::runtimes::image::IMAGE;
use testkit::servers::tls::CertificateAuthority;
use testkit::wait::{ensure, holds_for, wait_for};

const SOURCES: [&str; 12] = [
    "certificates",
    "settings",
    "connections",
    "conntrack",
    "docker",
    "ebpf",
    "host",
    "limits",
    "names",
    "process",
    "requests",
    "systemd",
];

/// A second run upgrades the packages, as far as their scripts can tell.
const INSTALL_SERVERS: &str = "DEBIAN_FRONTEND=noninteractive dpkg --install /srv/packages/*.deb";

/// The address of a release inside the machine.
const RELEASE_URL: &str = "http://127.0.0.1:8000";

const MIB: f64 = 1024.0 * 1024.0;

#[test]
fn a_peer_in_the_background_works() {
    let _lab = lab!();
    let vm = boot("bookworm");
    vm.run("cp /test/dist/scope /usr/local/bin && scope launch --detach");
    check_peer(&vm);
    vm.run("scope stop");
}

#[test]
fn a_peer_in_a_container_works_and_returns_after_a_reboot() {
    let _lab = lab!();
    let vm = boot("bookworm");
    vm.run("cp /test/dist/scope /usr/local/bin && scope launch --container");
    check_peer(&vm);
    check_cgroups(&vm);
    check_reboot(&vm);
    vm.run("scope stop");
}

/// Linux 5.10 counts BPF maps as locked memory, which Docker limits.
#[test]
fn a_peer_in_a_container_works_on_debian_11() {
    let _lab = lab!();
    let vm = boot("bullseye");
    vm.run("cp /test/dist/scope /usr/local/bin && scope launch --container");
    check_peer(&vm);
    check_cgroups(&vm);
}

/// Linux 5.10 has no Landlock.
#[test]
fn the_package_works_on_debian_11() {
    let _lab = lab!();
    let vm = boot("bullseye");
    vm.run("dpkg --install /test/dist/scope_*.deb && systemctl enable --now scope");
    check_peer(&vm);
    vm.run("scope doctor | grep 'no Landlock'");
}

#[test]
fn an_installed_peer_works_and_returns_after_an_upgrade_and_a_reboot() {
    let _lab = lab!();
    let directory = tempfile::tempdir().expect("a directory");
    let release = directory.path().join("release");
    let mut publish = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/release.sh"));
    succeed(publish.arg("files").arg(&release).args([RELEASE_URL, "scope"]).arg(built_by("make dist", "dist")));
    let vm = boot_with("bookworm", &release);
    vm.run("/test/busybox httpd -p 127.0.0.1:8000 -h /test/release");
    let download = format!("curl --fail --silent {RELEASE_URL}/install.sh | sh");
    vm.run(&format!("{download} && scope install --yes"));
    let process = || vm.run("systemctl show --property=MainPID --value scope");
    let first_process = process();
    assert!(vm.run(&download).contains("Restarted the service"));
    assert_ne!(process(), first_process);
    check_peer(&vm);
    check_reboot(&vm);
    vm.run("scope uninstall --yes");
    assert!(vm.json("/api").is_err(), "the peer is stopped");
}

#[test]
fn the_package_works_and_returns_after_a_reboot() {
    let _lab = lab!();
    let vm = boot("bookworm");
    vm.run("dpkg --install /test/dist/scope_*.deb && systemctl enable --now scope");
    vm.run("grep --quiet '^tokio .*: MIT' /usr/share/doc/scope/NOTICES");
    check_peer(&vm);
    check_cgroups(&vm);
    check_reboot(&vm);
    // The state can be on a disk of its own.
    vm.run("mount --bind /var/lib/scope /var/lib/scope && dpkg --purge scope && umount /var/lib/scope && rmdir /var/lib/scope");
    assert!(vm.json("/api").is_err(), "the peer is stopped");
}

#[test]
fn the_unit_of_a_peer_drops_capabilities_and_does_not_confine_the_host_shell() {
    let _lab = lab!();
    let vm = boot("bookworm");
    vm.run("dpkg --install /test/dist/scope_*.deb && mount -o remount,hidepid=2 /proc");
    let start = |role: &str| {
        vm.run(&format!("echo SCOPE_CONTROLS={role} >/etc/default/scope && systemctl restart scope"));
        vm.wait_sources(&SOURCES);
    };
    vm.run(&docker_run("backup", "--volume /etc:/backup:ro", "exec sleep 100000"));
    start("exec");
    // CHOWN, DAC_OVERRIDE, KILL, SETGID, SETUID, NET_BROADCAST, NET_ADMIN, NET_RAW, SYS_PTRACE and SYS_ADMIN.
    assert_eq!(process_status(&vm, "scope", "CapBnd"), "00000000002838e3");
    wait_for("the containers", || vm.view("containers")?.has(&["web", "backup"]));
    assert_eq!(vm.run("scope exec web -- cat /proc/1/comm"), "traffic");
    let refused = vm.run("! scope exec backup -- cat /backup/default/scope");
    assert!(refused.contains("secrets of scope in /etc/default/scope"), "{refused}");

    start("host");
    let script = "touch /etc/a /etc/b; chmod 4755 /etc/a; systemd-run --wait chmod 4755 /etc/b; exit";
    vm.run(&format!("echo '{script}' | scope exec --interactive vm/"));
    assert_eq!(vm.run("find /etc/a /etc/b -perm /4000"), "/etc/b");
}

#[test]
fn the_failures_of_debians_servers_are_problems_and_routine_work_is_none() {
    let _lab = lab!();
    let vm = Vm::with_system("bookworm", &[&built_by("make dist", "dist")]);
    vm.run(
        "cp /test/dist/scope /usr/local/bin && echo SCOPE_CONTROL_UNITS=1 >/etc/default/scope && scope install --yes",
    );
    start_servers(&vm);
    assert!(vm.run("scope logs redis-server").contains("Started redis-server.service"));

    vm.run("systemctl reload nginx && systemctl start apt-daily.service fstrim.service");
    vm.run(&format!("{INSTALL_SERVERS} && scope container restart redis-server"));
    vm.reboot();
    wait_servers(&vm);
    holds_for("no problem", Duration::from_secs(60), || has_problems(&vm, &[]));
    let past = vm.json("/api/problems?since=1h").expect("the peer serves").to_string();
    assert!(!past.contains("critical"), "{past}");

    vm.run("systemctl kill --signal=SEGV nginx");
    wait_problems(&vm, &["vm/nginx crashed"]);
    vm.run("echo 'lisen 80;' >/etc/nginx/conf.d/typo.conf && ! scope container start nginx");
    wait_problems(&vm, &["vm/nginx failed-start"]);
    assert!(vm.run("scope logs nginx").contains(r#"unknown directive "lisen""#));
    vm.run("rm /etc/nginx/conf.d/typo.conf && scope container start nginx");

    vm.run("systemctl set-property --runtime redis-server MemoryMax=30M && redis-cli setrange large 90000000 x; true");
    wait_problems(&vm, &["vm/redis-server oom-kill"]);
}

/// This has the oldest systemd, and the peer must use the `journalctl` of the host.
#[test]
fn a_peer_in_a_container_follows_and_controls_units_on_debian_11() {
    let _lab = lab!();
    let vm = Vm::with_system("bullseye", &[&built_by("make dist", "dist")]);
    vm.run("cp /test/dist/scope /usr/local/bin && scope launch --container --control-units");
    start_servers(&vm);
    vm.run("scope container restart nginx && systemctl kill --signal=SEGV nginx");
    wait_problems(&vm, &["vm/nginx crashed"]);
    assert!(vm.run("scope logs nginx").contains("status=11/SEGV"));
}

/// Installs nginx and Redis, and a unit that uses both.
fn start_servers(vm: &Vm) {
    let script = "while sleep 1; do curl -so /dev/null localhost; redis-cli ping >/dev/null; done";
    let unit = format!("[Service]\nExecStart=/bin/sh -c '{script}'\n[Install]\nWantedBy=multi-user.target");
    vm.run(INSTALL_SERVERS);
    vm.run(&format!("printf {unit:?} >/etc/systemd/system/shop.service && systemctl enable --now shop"));
    wait_servers(vm);
}

fn wait_servers(vm: &Vm) {
    wait_for("the first screen", || {
        let view = vm.view("containers?system=application")?;
        view.has_exactly(&["nginx", "redis-server", "shop"], &[("shop", "nginx"), ("shop", "redis-server")])?;
        // The agent of the test queries the peer.
        let others = Vec::from_iter(view.labels().into_iter().filter(|label| *label != "test-agent"));
        ensure(others.len() == 3, || format!("{others:?}"))
    });
}

#[track_caller]
fn wait_problems(vm: &Vm, wanted: &[&str]) {
    wait_for("the problems", || has_problems(vm, wanted));
}

/// `wanted` has the subject and the kind of each problem, in alphabetical order.
fn has_problems(vm: &Vm, wanted: &[&str]) -> Result<(), String> {
    let response = vm.json("/api/problems")?;
    let text = |problem: &Value| ["subject", "kind"].map(|field| problem[field].as_str().unwrap_or_default()).join(" ");
    let mut found: Vec<String> = response["problems"].as_array().into_iter().flatten().map(text).collect();
    found.sort();
    ensure(found == wanted, || response.to_string())
}

/// The virtual addresses and the ingress of a Swarm need IPVS.
#[test]
fn the_services_of_a_swarm_have_edges_through_virtual_addresses_and_the_ingress() {
    let _lab = lab!();
    let vm = boot("bookworm");
    vm.run("ip link add eth0 up type bridge && ip address add 10.91.0.1/24 dev eth0 && modprobe -a ip_vs ip_vs_rr");
    vm.run("docker swarm init --advertise-addr 10.91.0.1 && docker network create --driver overlay over");
    vm.run("cp /test/dist/scope /usr/local/bin && scope install --yes");
    // Swarm tries to pull an image for minutes, unless it is given by its ID.
    let image = vm.run(&format!("docker images --quiet --no-trunc {IMAGE}"));
    let create = |name: &str, options: &str, script: &str| {
        vm.run(&format!(
            "docker service create --detach --no-resolve-image --name {name} --network over {options} {image} sh -c '{script}'"
        ))
    };
    // Under emulation, Docker needs minutes to start a service. Frequent checks would take the only CPU from it.
    let wait_replicas = |name: &str, count: u32| {
        vm.run(&format!("until docker service ls --filter name={name} | grep ' {count}/{count} '; do sleep 10; done"))
    };
    create("back", "--replicas 2 --publish 8080:80", "exec traffic serve 80");
    wait_replicas("back", 2);
    create("front", "", "while sleep 1; do nc back 80 </dev/null; done");
    wait_replicas("front", 1);
    create("nowhere", "--constraint node.labels.absent==1", "true");
    vm.run(&docker_run("visitor", "", "while sleep 1; do nc 10.91.0.1 8080 </dev/null; done"));
    wait_for("the edges and the replicas", || {
        let view = vm.view("workloads")?;
        view.has_exactly(&["back", "front", "nowhere", "visitor"], &[("front", "back"), ("visitor", "back")])?;
        let to_replicas = vm.view("containers")?.edges().iter().filter(|(_, to)| to.starts_with("back.")).count();
        let states = [&view.find("back")?["labelMinor"], &view.find("nowhere")?["labelMinor"]];
        ensure(to_replicas == 4 && states == ["2 of 2 ready", "0 of 1 ready"], || {
            format!("{to_replicas} edges, {states:?}")
        })
    });
    wait_for("the error of a task", || {
        let problems = vm.json("/api/problems")?.to_string();
        ensure(problems.contains("swarm/nowhere cannot be scheduled: no suitable node"), || problems)
    });
}

/// Follows docs/guides/hosted-service.md.
#[test]
fn the_unit_of_the_hosted_service_serves_port_443_without_root() {
    let _lab = lab!();
    let authority = CertificateAuthority::new();
    let directory = tempfile::tempdir().expect("a directory");
    let tls = authority.issue(Ipv4Addr::LOCALHOST);
    let files = directory.path().join("tls");
    let guide = include_str!("../../../docs/guides/hosted-service.md");
    let drop_in = guide.split("```").find_map(|block| block.strip_prefix("ini")).expect("the lines for TLS");
    fs::create_dir(&files).expect("a new directory");
    for (name, text) in [
        ("tls.conf", drop_in),
        ("ca.pem", &authority.pem()),
        ("fullchain.pem", &tls.certificate),
        ("privkey.pem", &tls.key),
    ] {
        fs::write(files.join(name), text).expect("a new file");
    }
    let vm = Vm::with_system("bookworm", &[&built_by("make dist", "dist"), &files]);
    // The database belongs to root at first.
    vm.run("dpkg --install /test/dist/scope_*.deb && scope tenant add older");
    vm.run("install -D --mode=600 --target-directory=/etc/scope /test/tls/*.pem");
    vm.run("install -D --mode=644 --target-directory=/etc/systemd/system/scope-service.service.d /test/tls/tls.conf");
    vm.run("echo SCOPE_SERVICE_URL=https://127.0.0.1 >/etc/default/scope-service");
    vm.run("useradd --system --user-group scope-service && systemctl enable --now scope-service");
    assert_eq!(process_status(&vm, "scope-service", "Uid"), vm.run("id --user scope-service"));
    // The threshold is in tenths.
    vm.run("systemd-analyze security --threshold=29 scope-service");

    vm.run("scope tenant show older && scope tenant add shop && scope tenant token shop >/etc/scope/shop.token");
    vm.run("scope tenant backup /var/lib/scope-service/backup.db");
    vm.run("scope tenant restore --yes /var/lib/scope-service/backup.db");
    assert_eq!(vm.run("find /var/lib/scope-service -user root"), "");
    vm.run("scope install --yes --service-token-file /etc/scope/shop.token --service-ca /etc/scope/ca.pem");
    let token = vm.run("scope tenant invite shop --token 2>/dev/null");
    let curl = format!("curl --silent --show-error --cacert /etc/scope/ca.pem --oauth2-bearer {token}");
    wait_for("the host on the map of the tenant", || {
        let hosts = vm.try_run(&format!("{curl} https://127.0.0.1/t/shop/api/topology/hosts"))?;
        ensure(hosts.contains(r#""label":"vm""#), || hosts)
    });
    vm.run("dpkg --purge scope && ! systemctl is-active scope-service && test -f /var/lib/scope-service/service.db");
}

/// The first value of a field in `/proc/PID/status` of a systemd unit.
fn process_status(vm: &Vm, unit: &str, field: &str) -> String {
    vm.run(&format!("grep ^{field}: /proc/$(systemctl show --property=MainPID --value {unit})/status | cut -f2"))
}

/// Boots a machine with the container `web`.
fn boot(suite: &str) -> Vm {
    boot_with(suite, &built_by("make dist", "dist"))
}

/// Like [`boot`], with a copy of the directory `files` in `/test`.
fn boot_with(suite: &str, files: &Path) -> Vm {
    let vm = Vm::with_system(suite, &[files]);
    assert_eq!(vm.run("docker info --format '{{.CgroupDriver}} {{.CgroupVersion}}'"), "systemd 2");
    vm.run(&format!(
        "tar -C /test/image -c . | docker import - {IMAGE} && docker network create --subnet 10.9.0.0/24 shop"
    ));
    vm.run(&docker_run("web", "--ip 10.9.0.100 --restart always", "echo listening; exec traffic serve 80"));
    assert_eq!(vm.run("docker inspect --format '{{.AppArmorProfile}}' web"), "docker-default");
    vm
}

fn docker_run(name: &str, options: &str, script: &str) -> String {
    format!("docker run --detach --name {name} --network shop {options} {IMAGE} sh -c '{script}'")
}

fn check_peer(vm: &Vm) {
    vm.wait_sources(&SOURCES);
    let front = vm.run("grep -E '^(Uid|CapPrm|Seccomp):' $(grep -ls '^Name:.scope-front' /proc/*/status) | cut -f2");
    assert_eq!(front, "65524\n0000000000000000\n2");
    check_short_connections(vm, "client");
    assert_eq!(vm.run("scope logs web"), "listening");
    assert_eq!(vm.run("scope exec web -- cat /proc/1/comm"), "traffic");
    vm.run("docker exec --detach web traffic answer 82");
    vm.run(&docker_run("asking", "", "until traffic hold 1 10.9.0.100:82; do sleep 1; done"));
    vm.wait_requests("containers");
    vm.run("docker rm --force asking");
}

/// This takes minutes under emulation, so it runs only once for each confinement and kernel. `scope install` and the package have the
/// same unit, and a peer in the background is not confined.
fn check_cgroups(vm: &Vm) {
    check_metrics(vm);
    check_problems(vm);
}

/// Exhausts each limit of cgroup v2, a volume and the open files, and uses a wrong name.
fn check_problems(vm: &Vm) {
    vm.run("docker volume create -o type=tmpfs -o device=tmpfs -o o=size=1m receipts");
    let fill = |file: &str, mib: u32| format!("busybox dd if=/dev/zero of={file} bs=1M count={mib}");
    let cases = [
        ("throttled", "--cpus 0.02", "while true; do true; done".to_owned()),
        ("memory-full", "--memory 128m --shm-size 128m", fill("/dev/shm/used", 123)),
        ("pids-full", "--pids-limit 30", "for _ in $(busybox seq 27); do sleep 100000 & done".to_owned()),
        ("files-full", "", "exec 3<&0 4<&0 5<&0 6<&0 7<&0 8<&0; ulimit -n 10".to_owned()),
        ("disk-full", "--volume receipts:/data", fill("/data/file", 2)),
        (
            "out-of-memory",
            "--memory 16m",
            "until [ -e /go ]; do sleep 1; done; busybox tail /dev/zero; sleep 1; exit 137".to_owned(),
        ),
        ("oom-kills", "--memory 16m", "while sleep 5; do busybox tail /dev/zero; done".to_owned()),
        ("failing-destination", "", "while sleep 2; do nc wrong 80; done".to_owned()),
    ];
    // Cache that fills the limit is no problem.
    vm.run(&docker_run("cached", "--memory 16m", &format!("{}; exec sleep 100000", fill("/file", 40))));
    for (kind, options, script) in &cases {
        vm.run(&docker_run(kind, options, &format!("{script}; exec sleep 100000")));
    }
    // containerd watches for OOM kills only after it has started the container, and misses an earlier one.
    vm.run("docker exec out-of-memory busybox touch /go");
    let mut wanted = cases.each_ref().map(|(kind, ..)| format!("vm/{kind} {kind}"));
    wanted.sort();
    wait_problems(vm, &wanted.each_ref().map(String::as_str));
    vm.run(&format!("docker rm --force cached {}", cases.map(|(kind, ..)| kind).join(" ")));
}

fn check_short_connections(vm: &Vm, client: &str) {
    vm.wait_sources(&SOURCES);
    let command = docker_run(client, "--stop-timeout 0", "exec traffic burst 10.9.0.100:80 100");
    vm.check_count("containers", (client, "web"), 100, &command);
}

/// Compares a container with `docker stats`. It uses a quarter of a core, 20 MiB of memory, and 10 MiB of cache that must not count.
fn check_metrics(vm: &Vm) {
    let fill = |file: &str, mib: u32| format!("busybox dd if=/dev/zero of={file} bs=1M count={mib}");
    let script = format!("{}; {}; while :; do :; done", fill("/cached", 10), fill("/dev/shm/used", 20));
    vm.run(&docker_run("busy", "--cpus 0.25 --memory 64m", &script));
    let agreed = wait_for("the figures of `docker stats`", || {
        let stats = vm.run("docker stats --no-stream --format '{{.CPUPerc}}{{.MemUsage}}' busy");
        let figures: Vec<f64> = stats.split(['%', 'M']).map_while(|figure| figure.parse().ok()).collect();
        let [docker_cpu, docker_mib] = figures[..] else { return Err(stats) };
        let view = vm.view("containers")?;
        let busy = view.find("busy")?;
        // For Docker, 100 % is one core. For scope, it is all cores, and this machine has one.
        let cpu = metric(busy, "docker_cpu_total_usage", "value")?;
        let mib = metric(busy, "docker_memory_usage", "value")? / MIB;
        let limit = metric(busy, "docker_memory_usage", "max")? / MIB;
        let both = format!("scope: {cpu:.1} %, {mib:.1} of {limit} MiB; Docker: {docker_cpu} %, {docker_mib} MiB");
        let is_loaded = docker_cpu > 15.0 && docker_mib > 20.0;
        let agrees = (cpu - docker_cpu).abs() < 3.0 && (mib - docker_mib).abs() < 1.0 && limit == 64.0;
        ensure(is_loaded && agrees, || both.clone()).map(|()| both)
    });
    note(&agreed);
    vm.run("docker rm --force busy");
}

fn metric(node: &Value, id: &str, field: &str) -> Result<f64, String> {
    let metric = node["metrics"].as_array().into_iter().flatten().find(|metric| metric["id"] == id);
    metric.and_then(|metric| metric[field].as_f64()).ok_or_else(|| format!("no {field} of {id} in {node}"))
}

/// The peer starts by itself, with its id and its history.
fn check_reboot(vm: &Vm) {
    let id = || vm.json("/api").expect("the peer serves")["id"].clone();
    let id_before = id();
    let time_before = vm.run("date --utc +%FT%TZ");
    vm.run("docker rm --force client");
    vm.reboot();
    check_short_connections(vm, "later");
    assert_eq!(id(), id_before);
    let past = vm.view(&format!("containers?timestamp={time_before}"));
    past.and_then(|view| view.has(&["web", "client"])).expect("the map before the reboot");
}
