//! Tests servers outside of containers: Debian's nginx and Redis, with a real systemd and without one. `stock_debian.rs` has the cases
//! that need a whole machine.

use std::fs;
use std::time::Duration;

use serde_json::Value;
use testkit::hosts::host::Host;
use testkit::hosts::systemd::Systemd;
use testkit::lab;
use testkit::peers::api::{Api, View};
use testkit::peers::browser::{self, picture};
use testkit::peers::peer::{self, Peer, binary};
use testkit::process::Process;
use testkit::runtimes::dockerd::Dockerd;
use testkit::wait::{ensure, holds_for, wait_for};

/// The view that the page shows first.
const FIRST_SCREEN: &str = "containers?system=application";

/// Debian's `redis-server` is a link to this program, whose package does not start a server.
const REDIS: &str = "/bin/bash -c 'exec -a redis-server redis-check-rdb --save \"\" --dir /tmp'";
const REDIS_CLIENT: &str = "/usr/bin/redis-cli -r -1 -i 0.3 ping";

const OPERATOR_KEY: &str = "/etc/scope/operator.key";

const START_POSTGRES: &str = "pg_ctl start --log=/run/pg/log --options='-h 0.0.0.0 -k /run/pg'";

#[test]
fn units_are_workloads_and_each_of_their_failures_is_one_problem() {
    let lab = lab!();
    let host = lab.host("alpha");
    let systemd = boot(&host);
    write_unit(&systemd, "broken.service", "[Service]\nExecStart=/bin/false");
    write_unit(&systemd, "lazy.socket", "[Socket]\nListenStream=7000");
    write_unit(&systemd, "lazy.service", "[Service]\nExecStart=/bin/sleep 1");
    write_unit(&systemd, "report.timer", "[Timer]\nOnActiveSec=1\nOnUnitInactiveSec=3\nAccuracySec=1");
    write_unit(&systemd, "report.service", "[Service]\nExecStart=/usr/bin/redis-cli -r 10 -i 0.3 ping");
    let with_socket = REDIS.replace("--dir", "--port 0 --unixsocket /run/queue.sock --dir");
    write_unit(&systemd, "queue.service", &format!("[Service]\nRestart=on-failure\nExecStart={with_socket}"));
    systemd.run("systemctl", &["start", "broken", "lazy.socket", "report.timer", "queue"]);
    let api = install(&systemd, &host, &["SCOPE_CONTROL_UNITS=1"]);
    let _customer = customer(&host, 80);

    api.wait_source("systemd", &["ok"]);
    wait_workloads(&api, &["nginx", "queue", "redis", "worker"], &[("worker", "redis")]);
    systemd.run("systemd-run", &["--unit=reader", "redis-cli", "-s", "/run/queue.sock", "blpop", "jobs", "0"]);
    api.wait_view(FIRST_SCREEN, |view| view.has_exactly(&["reader", "queue"], &[("reader", "queue")]));
    systemd.run("systemctl", &["stop", "reader"]);
    let listed = systemd.run("scope", &["ps"]);
    assert!(listed.contains("nginx") && !listed.contains("journald"), "{listed}");
    wait_clients(&api, "nginx");
    systemd.run("systemctl", &["reload", "nginx"]);
    // The job would really fail if it ran during the restart of its server.
    systemd.run("systemctl", &["stop", "report.timer", "report"]);
    systemd.run("systemctl", &["restart", "nginx", "redis"]);
    wait_for("redis", || {
        let response = systemd.run("sh", &["-c", "redis-cli ping 2>&1 | cat"]);
        ensure(response.contains("PONG"), || response)
    });
    systemd.run("systemctl", &["start", "report.timer"]);
    holds_for("no problem", Duration::from_secs(10), || has_problems(&api, &[]));

    systemd.run("systemctl", &["kill", "--signal=KILL", "nginx", "queue"]);
    wait_for("the crash before an automatic restart", || {
        let changes = systemd.run("scope", &["changes"]);
        ensure(changes.lines().any(|line| line.contains("queue") && line.contains("exit code 137")), || changes)
    });
    wait_problems(&api, &["critical: alpha/nginx was killed with exit code 137"]);
    systemd.run("sh", &["-c", "echo 'lisen 80;' >/etc/nginx/conf.d/typo.conf && ! systemctl start nginx"]);
    wait_problems(&api, &["critical: alpha/nginx has failed to start"]);
    wait_for("the line from the journal, and the edit", || {
        let text = systemd.run("sh", &["-c", "scope problems | head -1; scope changes"]);
        ensure(text.contains(r#"unknown directive "lisen""#) && text.contains("typo.conf was edited"), || text)
    });
    systemd.run("sh", &["-c", "rm /etc/nginx/conf.d/typo.conf && systemctl start nginx && systemctl stop redis"]);
    wait_problems(&api, &["critical: alpha/redis was stopped on request"]);

    write_unit(&systemd, "redis.service", "[Service]\nRestart=always\nExecStart=/bin/sh -c 'exit 3'");
    systemd.run("sh", &["-c", "systemctl daemon-reexec && systemctl start redis"]);
    wait_problems(&api, &["critical: alpha/redis crashed with exit code 3, start limit reached"]);
}

#[test]
fn by_default_a_problem_has_the_class_of_a_line_in_the_journal_but_not_its_text() {
    let lab = lab!();
    let host = lab.host("alpha");
    let systemd = boot(&host);
    let api = install(&systemd, &host, &[]);
    api.wait_source("systemd", &["ok"]);
    wait_workloads(&api, &["nginx", "redis", "worker"], &[("worker", "redis")]);
    systemd.run("sh", &["-c", "echo 'lisen 80;' >/etc/nginx/conf.d/typo.conf && ! systemctl restart nginx"]);
    wait_for("the class", || {
        let text = systemd.run("sh", &["-c", "scope problems 2>&1 | cat"]);
        assert!(!text.contains("lisen"), "{text}");
        ensure(text.contains(": invalid configuration"), || text)
    });
}

#[test]
fn units_that_use_the_same_server_have_their_own_requests() {
    let lab = lab!();
    let host = lab.host("alpha");
    let systemd = boot(&host);
    let api = install(&systemd, &host, &[]);
    systemd.run("systemd-run", &["--unit=faulty", "redis-cli", "-r", "-1", "-i", "0.3", "get"]);

    wait_for("errors only for one client", || {
        let view = api.view("workloads")?;
        let id = |name| view.find(name).map(|node| node["id"].as_str().unwrap_or_default());
        let share_of_errors = |client| {
            let edge = api.edge("workloads", id(client)?, id("redis")?)?;
            let count = |field: &str| edge["relations"][0]["requests"][field].as_f64().filter(|count| *count > 0.0);
            Ok::<_, String>(count("total").map(|total| count("totalErrors").unwrap_or_default() / total))
        };
        let shares = [share_of_errors("worker")?, share_of_errors("faulty")?];
        ensure(shares == [Some(0.0), Some(1.0)], || format!("{shares:?}"))
    });
}

#[test]
fn the_controls_of_units_need_the_role_host_unless_the_host_has_opted_in() {
    let lab = lab!();
    let host = lab.host("alpha");
    let systemd = boot(&host);
    systemd.run("scope", &["secret", "new", "/etc/scope"]);
    let with_key = |command: &str| format!("scope {command} --key {OPERATOR_KEY} 2>&1");
    let token =
        |role: &str| systemd.run("scope", &["login", "--key", OPERATOR_KEY, "--role", role, "--host=alpha", "--token"]);
    let allowed = |command: &str| systemd.run("sh", &["-c", &with_key(command)]);
    let refused = |command: &str| systemd.run("sh", &["-c", &format!("! {}", with_key(command))]);
    let launch = |variables: &[&str]| {
        let api = install(&systemd, &host, &[&["SCOPE_SECRET_FILE=/etc/scope/join.secret"], variables].concat());
        let api = api.with_token(Some(token("view")));
        wait_workloads(&api, &["nginx", "redis", "worker"], &[("worker", "redis")]);
    };
    let pid = |unit: &str| systemd.run("systemctl", &["show", "--property=MainPID", unit]);

    launch(&[]);
    for command in ["logs redis", "container restart redis"] {
        let reason = refused(command);
        assert!(reason.contains("--control-units"), "{reason}");
    }

    launch(&["SCOPE_CONTROL_UNITS=1"]);
    assert!(allowed("logs redis").contains("Ready to accept connections"));
    let before = pid("nginx");
    allowed("container restart nginx");
    assert_ne!(pid("nginx"), before);
    for command in ["logs systemd-journald", "container stop scope"] {
        let reason = refused(command);
        assert!(reason.contains("is a part of the host"), "{reason}");
    }
    write_unit(&systemd, "guard.service", "[Unit]\nRequires=nginx.service\n[Service]\nExecStart=/bin/sleep 1000");
    systemd.run("systemctl", &["start", "guard"]);
    wait_for("a refusal", || {
        let output = systemd.run("sh", &["-c", &format!("{}; true", with_key("logs nginx"))]);
        ensure(output.contains("guard.service is a part of the host, and would stop with nginx.service"), || output)
    });
    write_unit(&systemd, "fence.service", "[Unit]\nStopWhenUnneeded=yes\n[Service]\nExecStart=/bin/sleep 1000");
    systemd.run("sh", &["-c", "systemctl add-wants worker.service fence.service && systemctl start fence"]);
    wait_for("a refusal for a unit that would become unneeded", || {
        let output = systemd.run("sh", &["-c", &format!("{}; true", with_key("logs worker"))]);
        ensure(output.contains("fence.service is a part of the host, and would stop with worker.service"), || output)
    });

    let before = pid("redis");
    let mut script = browser::script("live-units.mjs");
    script.arg(format!("https://{}:4040/#token={}", host.address(), token("lifecycle"))).arg(picture("units.png"));
    browser::run(&mut script);
    assert_ne!(pid("redis"), before, "the browser has restarted the unit");
}

#[test]
fn without_systemd_a_program_with_its_children_is_a_workload() {
    peer::at_double_speed();
    let lab = lab!();
    let host = lab.host("alpha");
    host.run("install", &["--directory", "--owner=nobody", "/run/pg"]);
    postgres(&host, "initdb --no-sync --username=shop --auth=trust");
    host.run("sh", &["-c", "echo 'host all all all trust' >>/run/pg/data/pg_hba.conf"]);
    postgres(&host, START_POSTGRES);
    let configuration = "daemon off; pid /run/nginx.pid; events {} http { access_log off; server { return 200; } }";
    fs::write(host.namespaces().path("/run/nginx.conf"), configuration).expect("/run is writable");
    host.run("mkdir", &["-p", "/var/lib/nginx"]);
    let mut nginx = host.namespaces().command("nginx");
    nginx.args(["-e", "stderr", "-c", "/run/nginx.conf"]);
    let _nginx = Process::spawn(nginx);
    let peer = Peer::launch(&host, &["--no-docker"]);
    let api = peer.api();
    // Each query has a process of its own, whose title names its client.
    let query = format!("psql postgres://shop@{}/postgres --command 'select pg_sleep(1)'", host.address());
    let _customers = [customer(&host, 80), repeat(&query)];

    let source = api.wait_source("systemd", &["off"]);
    assert!(source.to_string().contains("this host has no systemd"), "{source}");
    wait_workloads(&api, &["nginx", "postgres"], &[]);
    ["nginx", "postgres"].into_iter().for_each(|server| wait_clients(&api, server));

    host.run("sh", &["-c", "pid=$(cat /run/nginx.pid); kill -KILL $pid $(cat /proc/$pid/task/$pid/children)"]);
    postgres(&host, "pg_ctl stop --mode=immediate");
    let nginx = "critical: alpha/nginx has stopped or was killed";
    wait_problems(&api, &[nginx, "critical: alpha/postgres has stopped or was killed"]);
    postgres(&host, START_POSTGRES);
    wait_problems(&api, &[nginx]);
}

#[test]
fn a_published_port_that_refuses_its_clients_is_an_outage_but_not_if_they_only_check_it() {
    peer::at_double_speed();
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    for (name, port) in [("shop", "8080:80"), ("checked", "8081:80")] {
        docker.run(name, &["--publish", port, "--stop-timeout=0"], &["busybox", "httpd", "-f", "-h", "/bin"]);
    }
    let peer = Peer::launch(&host, &[]);
    let api = peer.api();
    let _monitor = repeat(&format!("busybox nc {} 8081 </dev/null", host.address()));
    let _customer = customer(&host, 8080);
    ["shop", "checked"].into_iter().for_each(|server| wait_clients(&api, server));

    docker.docker(&["stop", "checked", "shop"]);
    wait_problems(&api, &["critical: alpha/shop was stopped on request"]);
    docker.docker(&["start", "shop"]);
    wait_problems(&api, &[]);
}

/// Boots systemd with Debian's unit of nginx, a Redis, and a client of it.
fn boot(host: &Host) -> Systemd {
    let systemd = Systemd::boot(host);
    fs::copy(binary(), systemd.path("/usr/local/bin/scope")).expect("the file system of the host has room");
    write_unit(&systemd, "redis.service", &format!("[Service]\nExecStart={REDIS}"));
    let retry = format!("/bin/sh -c 'while sleep 0.5; do {REDIS_CLIENT} >/dev/null; done'");
    write_unit(&systemd, "worker.service", &format!("[Service]\nExecStart={retry}"));
    systemd.run("mkdir", &["/var/log/nginx"]);
    systemd.run("systemctl", &["start", "dbus", "systemd-journald", "nginx", "redis", "worker"]);
    systemd
}

fn write_unit(systemd: &Systemd, name: &str, text: &str) {
    fs::write(systemd.path(&format!("/etc/systemd/system/{name}")), text).expect("the directory is writable");
}

/// Installs a peer that runs at double speed, or replaces it.
fn install(systemd: &Systemd, host: &Host, variables: &[&str]) -> Api {
    let settings = [&["SCOPE_TEST_SPEED=2", "SCOPE_NO_DOCKER=1"], variables].concat().join("\n");
    fs::write(systemd.path("/etc/default/scope"), settings).expect("the directory is writable");
    systemd.run("scope", &["install", "--yes"]);
    Api::at(host.address())
}

/// Runs a program of the newest PostgreSQL of this machine, which refuses to run as root.
fn postgres(host: &Host, command: &str) {
    let as_nobody = "PGDATA=/run/pg/data setpriv --reuid=nobody --regid=nogroup --clear-groups";
    host.run("sh", &["-c", &format!("cd $(ls -dv /usr/lib/postgresql/*/bin | tail -n 1) && {as_nobody} ./{command}")]);
}

/// Sends requests from outside the cluster.
fn customer(host: &Host, port: u16) -> Process {
    repeat(&format!("curl --silent --noproxy '*' http://{}:{port}/", host.address()))
}

/// Runs a command outside the cluster again and again.
pub(crate) fn repeat(command: &str) -> Process {
    let mut shell = Process::command_outside("sh");
    shell.args(["-c", &format!("while sleep 0.3; do {command} >/dev/null 2>&1; done")]);
    Process::spawn(shell)
}

/// Waits until the first screen and the view of the workloads have exactly these nodes, and these edges between them.
#[track_caller]
fn wait_workloads(api: &Api, names: &[&str], edges: &[(&str, &str)]) {
    for topology in [FIRST_SCREEN, "workloads"] {
        api.wait_view(topology, |view| {
            view.has_exactly(names, edges)?;
            ensure(view.labels().len() == names.len(), || "further nodes".to_owned())
        });
    }
}

/// Waits until a server has served clients for long enough that the detector knows of them.
#[track_caller]
fn wait_clients(api: &Api, server: &str) {
    let has_client = |view: &View| ensure(view.edges().iter().any(|(_, to)| *to == server), || "no client".to_owned());
    api.wait_view(FIRST_SCREEN, has_client);
    holds_for("the clients", Duration::from_secs(8), || has_client(&api.view(FIRST_SCREEN)?));
}

#[track_caller]
pub(crate) fn wait_problems(api: &Api, wanted: &[&str]) {
    wait_for(&format!("the problems {wanted:?}"), || has_problems(api, wanted));
}

/// `wanted` has the beginnings of `SEVERITY: SUMMARY`, in alphabetical order.
pub(crate) fn has_problems(api: &Api, wanted: &[&str]) -> Result<(), String> {
    let response = api.json("/api/problems")?;
    let text = |problem: &Value| ["severity", "summary"].map(|field| problem[field].as_str().unwrap_or("")).join(": ");
    let problems = response["problems"].as_array().into_iter().flatten();
    // A disk of the machine that runs the test can be full too.
    let mut found: Vec<String> = problems.filter(|problem| problem["subject"] != "alpha").map(text).collect();
    found.sort();
    let are_equal =
        found.len() == wanted.len() && found.iter().zip(wanted).all(|(found, start)| found.starts_with(start));
    ensure(are_equal, || response.to_string())
}
