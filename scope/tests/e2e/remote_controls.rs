//! Tests that people control containers on other hosts, in a mesh with a secret: with a browser and with commands.

use std::fs;
use std::io::{self, Write};
use std::process::Command;
use std::time::Instant;

use rustix::process::Signal;
use serde_json::Value;
use testkit::command::output;
use testkit::hosts::host::{Host, Namespaces};
use testkit::hosts::lab::{Lab, OUTSIDE};
use testkit::lab;
use testkit::logs::{Log, measured};
use testkit::peers::api::{Api, View};
use testkit::peers::browser::{self, picture};
use testkit::peers::closed_mesh::{self, OPERATOR_KEY, control};
use testkit::peers::mesh::Mesh;
use testkit::peers::peer::{self, Peer, STATE_DIR, binary};
use testkit::process::Process;
use testkit::runtimes::dockerd::Dockerd;
use testkit::runtimes::recorded_socket::{RECORDED_STATE_DIR, RecordedSocket};
use testkit::wait::{ensure, wait_for};

/// Controls a container in a browser.
const SCRIPT: &str = "live-controls.mjs";

/// Three hosts with Docker. The operator works on the first one, and the container `web` runs on the third one.
struct Cluster {
    mesh: Mesh,
    docker: [Dockerd; 3],
    /// ID of the container.
    web: String,
}

impl Cluster {
    #[track_caller]
    fn start(lab: &Lab) -> Self {
        let hosts = ["alpha", "beta", "gamma"].map(|name| lab.host(name));
        let docker = [&hosts[0], &hosts[1], &hosts[2]].map(Dockerd::start);
        let web = start_web(&docker[2]);
        let operator = hosts[0].namespaces().clone();
        let mesh = closed_mesh::launch(&operator, hosts.into());
        mesh.wait_met();
        for api in mesh.apis() {
            api.wait_view("containers", |view| view.has(&["web"]));
        }
        Self { mesh, docker, web }
    }

    fn alpha(&self) -> &Namespaces {
        self.mesh.hosts[0].namespaces()
    }

    fn gamma(&self) -> &Host {
        &self.mesh.hosts[2]
    }
}

#[test]
fn a_browser_controls_a_container_through_the_page_of_another_host() {
    let lab = lab!();
    let cluster = Cluster::start(&lab);
    let printed = cluster.alpha().run(binary(), &["login", "--key", OPERATOR_KEY, "--expires", "1h"]);
    let link = printed.split_whitespace().find(|word| word.starts_with("https://HOST:")).expect("a link");
    let link = link.replace("HOST", &cluster.alpha().address().to_string());
    use_controls(browser::script(SCRIPT), &link, "controls-remote.png");

    wait_state(&cluster.mesh.peers[1].api(), "Exited");
    assert_eq!(cluster.docker[2].engine().inspect(&cluster.web)["State"]["Running"], false);
    // The browser has seen the value of the variable. A viewer gets only its name, from any peer.
    let gamma = cluster.mesh.peers[0].api().wait_member("gamma").id;
    for api in cluster.mesh.apis() {
        let report = api.json("/api/report").expect("a report").to_string();
        assert!(report.contains("docker_env_SETUP") && !report.contains("only-on-its-host"), "{report}");
        let refused = api.get(&format!("/api/hosts/{gamma}/containers/{}/environment", cluster.web));
        assert!(matches!(refused, Ok((401 | 403, _))), "{refused:?}");
    }
    // The audit files of the controlled host say who acted, and through which peer the request came.
    let through = cluster.mesh.peers[0].api().wait_member("alpha").id;
    for (action, result) in [("environment", "ok"), ("logs", "ok"), ("exec", "started"), ("exec", "ok"), ("stop", "ok")]
    {
        let lines = audit(cluster.gamma());
        let line = lines.iter().find(|line| line["action"] == action && line["result"] == result);
        let line = line.unwrap_or_else(|| panic!("no {action} with the result {result} in {lines:#?}"));
        assert!(line["who"].as_str().is_some_and(|who| who.ends_with("of the operator")), "{line}");
        assert_eq!((&line["through"], &line["address"]), (&through.clone().into(), &OUTSIDE.to_string().into()));
    }
}

#[test]
fn commands_on_one_host_control_a_container_on_another() {
    let lab = lab!();
    let cluster = Cluster::start(&lab);
    let alpha = cluster.alpha();
    let listed = |arguments: &[&str]| {
        let output = peer::run(&cluster.mesh.hosts[0], "ps", arguments);
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    let line = listed(&["web"]).lines().nth(1).expect("a container").to_owned();
    assert!(line.starts_with("gamma/web ") && line.contains("Running"), "{line}");

    let log = Log::create("followed");
    let mut follow = control(alpha, &["logs"], &["--follow", "gamma/web"]);
    follow.stdout(log.writer()).stderr(log.writer());
    let mut follow = Process::spawn(follow);
    wait_text(&log, "listening\n");
    let command = "echo more >/proc/1/fd/1; echo out; echo problem >&2; exit 7";
    let exec = output(&mut control(alpha, &["exec"], &["gamma/web", "--", "sh", "-c", command]));
    let [printed, errors] = [&exec.stdout, &exec.stderr].map(|text| String::from_utf8_lossy(text));
    assert_eq!((exec.status.code(), &*printed, &*errors), (Some(7), "out\n", "problem\n"));
    wait_text(&log, "listening\nmore\n");

    let without_key = peer::run(&cluster.mesh.hosts[0], "logs", &["gamma/web"]);
    let errors = String::from_utf8_lossy(&without_key.stderr);
    assert!(!without_key.status.success() && errors.contains("--key"), "{errors}");

    let without_key = peer::run(&cluster.mesh.hosts[0], "silence", &["web"]);
    assert!(!without_key.status.success() && String::from_utf8_lossy(&without_key.stderr).contains("--key"));
    let silence = output(&mut control(alpha, &["silence"], &["web", "--for", "90m"]));
    assert_eq!(silence.stdout, b"gamma/web is under maintenance on all hosts for 1 h 30 min.\n", "{silence:?}");
    crate::queries::wait_line(&cluster.mesh.hosts[1], "silence", &[], &["gamma/web is under maintenance on all hosts"]);

    let stop = output(&mut control(alpha, &["container", "stop"], &["gamma/web"]));
    assert_eq!(String::from_utf8_lossy(&stop.stdout), "Stopped gamma/web\n", "{stop:?}");
    wait_for("the stopped container in `scope ps`", || {
        let running = listed(&["web"]);
        let all = listed(&["--all", "web"]);
        ensure(!running.contains("gamma/web") && all.contains("Exited"), || format!("{running}{all}"))
    });
    assert_eq!(follow.status(), None, "the container can start again, so its logs have not ended");
    follow.signal(Signal::INT);
    follow.wait_exit();

    use_workload(&cluster);
}

/// Uses a service of Compose that has a replica on each of the other hosts.
fn use_workload(cluster: &Cluster) {
    let start = |host: usize, text: &str| {
        let labels = ["project=shop", "service=api"].map(|label| format!("--label=com.docker.compose.{label}"));
        let command = ["sh", "-c", &format!("echo {text}; exec sleep 100000")];
        cluster.docker[host].run(&format!("shop-api-{host}"), &[&labels[0], &labels[1], "--stop-timeout=0"], &command);
    };
    let scope = |command: &[&str], arguments: &[&str]| {
        let output = output(&mut control(cluster.alpha(), command, arguments));
        (output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
    };
    start(2, "first");
    start(1, "second");
    wait_for("the logs of both replicas", || {
        let (_, text) = scope(&["logs"], &["shop/api"]);
        ensure(text == "gamma/shop-api-2 | first\nbeta/shop-api-1 | second\n", || text)
    });
    let [merged, single] = ["api", "shop-api-2"].map(|name| {
        let log = Log::create("followed");
        let mut follow = control(cluster.alpha(), &["logs"], &["--follow", name]);
        follow.stdout(log.writer());
        let process = Process::spawn(follow);
        wait_text(&log, "first\n");
        (log, process)
    });
    cluster.docker[2].docker(&["rm", "--force", "shop-api-2"]);
    start(2, "third");
    wait_text(&merged.0, "gamma/shop-api-2 | third\n");
    wait_text(&single.0, "first\nthird\n");

    let exec =
        ["-u", "12", "-w", "/proc", "-e", "A=b c", "gamma/shop/api", "sh", "-c", "echo $(busybox id -u) $PWD $A"];
    assert_eq!(scope(&["exec"], &exec), (true, "12 /proc b c\n".to_owned()));
    let (is_done, text) = scope(&["container", "stop"], &["api"]);
    assert!(!is_done && text.contains("beta/shop-api-1") && text.contains("--yes"), "{text}");
    let stopped = "Stopped beta/shop-api-1\nStopped gamma/shop-api-2\n";
    assert_eq!(scope(&["container", "stop"], &["--yes", "api"]), (true, stopped.to_owned()));
}

#[test]
fn no_process_of_a_shell_survives_the_peer_through_which_it_was_opened() {
    let lab = lab!();
    let mut cluster = Cluster::start(&lab);
    let running = |cluster: &Cluster| processes_in(cluster.gamma(), &cluster.web);
    let only_main = running(&cluster);
    assert_eq!(only_main.len(), 1, "{only_main:?}");

    let log = Log::create("shell");
    let (input, mut keyboard) = io::pipe().expect("a pipe");
    let mut shell = control(cluster.alpha(), &["exec"], &["--interactive", "--tty", "gamma/web"]);
    shell.stdin(input).stdout(log.writer()).stderr(log.writer());
    let mut shell = Process::spawn(shell);
    keyboard.write_all(b"trap '' HUP; sleep 4711 & sleep 4712\n").expect("the command reads");
    wait_for("the shell and two programs", || {
        let running = running(&cluster);
        ensure(running.len() == 4, || format!("{running:?}; {}", log.text()))
    });

    let killed = Instant::now();
    cluster.mesh.peers[0].process().signal(Signal::KILL);
    wait_for("the end of the shell and its programs", || {
        let running = running(&cluster);
        ensure(running == only_main, || format!("{running:?}"))
    });
    measured("the processes of a shell end after the death of the peer in between", killed.elapsed());
    assert_eq!(shell.wait_exit().code(), Some(125), "{}", log.text());
    wait_text(&log, "the connection to the host was lost");
}

#[test]
fn a_machine_without_a_probe_controls_hosts_with_requests_that_work_only_once() {
    let lab = lab!();
    let laptop = lab.host("laptop");
    let gamma = lab.host("gamma");
    let docker = Dockerd::start(&gamma);
    let web = start_web(&docker);
    let address = gamma.address().to_string();
    let _mesh = closed_mesh::launch(laptop.namespaces(), vec![gamma]);
    let open = control(laptop.namespaces(), &["open"], &["--no-browser", &address]);
    let map = Peer::start(&laptop, open);
    let link = wait_for("a link", || {
        let printed = map.output();
        let link = printed.split_whitespace().find(|word| word.starts_with("http://localhost:"));
        link.map(ToOwned::to_owned).ok_or(printed)
    });
    // The page can be opened only on the laptop, so the browser must run there too.
    use_controls(browser::script_on(laptop.namespaces(), SCRIPT), &link, "controls-open.png");
    let is_running = || docker.engine().inspect(&web)["State"]["Running"] == true;
    assert!(!is_running(), "the browser has stopped the container");

    let recorded = RecordedSocket::create(laptop.namespaces());
    let change = |change: &str, state_dir: &str| {
        let mut command = laptop.namespaces().command(binary());
        command.args(["container", change, "--state-dir", state_dir, "--key", OPERATOR_KEY, "gamma/web"]);
        let output = output(&mut command);
        assert!(output.status.success(), "{change}: {}", String::from_utf8_lossy(&output.stderr));
    };
    change("start", RECORDED_STATE_DIR);
    assert!(is_running());
    change("stop", STATE_DIR);
    let response = recorded.send_again(&recorded.request("POST "));
    assert!(response.starts_with("HTTP/1.1 401 ") && response.contains("was sent before"), "{response}");
    assert!(!is_running(), "the request has no effect");
}

/// Starts the container that the tests control, and returns its ID. Its main process ignores SIGTERM.
fn start_web(docker: &Dockerd) -> String {
    docker.run(
        "web",
        &["--stop-timeout=1", "--env=SETUP=only-on-its-host"],
        &["sh", "-c", "echo listening; exec sleep 100000"],
    )
}

/// Runs [`SCRIPT`] for the container `web`.
#[track_caller]
fn use_controls(mut script: Command, link: &str, screenshot: &str) {
    browser::run(script.args(["--link", link, "--container", "web", "--screenshot"]).arg(picture(screenshot)));
}

/// Waits until the container `web` is in this state on a peer's map.
#[track_caller]
fn wait_state(api: &Api, wanted: &str) {
    api.wait_view("containers", |view: &View| {
        let rows = view.find("web")?["metadata"].as_array().cloned().unwrap_or_default();
        let state = rows.iter().find(|row| row["id"] == "docker_container_state_human").map(|row| row["value"].clone());
        let is_wanted = state.as_ref().and_then(Value::as_str).is_some_and(|state| state.starts_with(wanted));
        ensure(is_wanted, || format!("{state:?}"))
    });
}

#[track_caller]
fn wait_text(log: &Log, wanted: &str) {
    wait_for(&format!("the output {wanted:?}"), || ensure(log.text().contains(wanted), || log.text()));
}

/// The lines of a host's audit files.
#[track_caller]
fn audit(host: &Host) -> Vec<Value> {
    let path = |file| host.namespaces().path(&format!("{STATE_DIR}/{file}"));
    let text = ["audit.log", "audit.reads.log"].map(|file| fs::read_to_string(path(file)).expect("a file of the peer"));
    text.concat().lines().map(|line| serde_json::from_str(line).expect("a line is JSON")).collect()
}

/// The command lines of the running processes in a container. Ended processes have no command line. They stay in `/proc`, because
/// the main process `sleep` never reads their exit status.
fn processes_in(host: &Host, container: &str) -> Vec<String> {
    let processes = fs::read_dir(host.namespaces().path("/proc")).expect("the host runs").flatten();
    let read = |process: &fs::DirEntry, file| fs::read_to_string(process.path().join(file)).ok();
    processes
        .filter(|process| read(process, "cgroup").is_some_and(|cgroup| cgroup.contains(container)))
        .filter_map(|process| read(&process, "cmdline").filter(|line| !line.is_empty()))
        .collect()
}
