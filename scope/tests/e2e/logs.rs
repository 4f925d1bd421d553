//! Tests the line that explains a problem, who may read it, and the search in logs.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::process::Command;
use std::time::Instant;

use rustix::process::Signal;
use serde_json::Value;
use testkit::command::output;
use testkit::hosts::lab::{Lab, OUTSIDE};
use testkit::lab;
use testkit::logs::measured;
use testkit::peers::api::Api;
use testkit::peers::browser::{self, picture};
use testkit::peers::closed_mesh::{self, OPERATOR_KEY, control};
use testkit::peers::mesh::Mesh;
use testkit::peers::peer::{self, Peer, STATE_DIR, binary};
use testkit::runtimes::containerd::Containerd;
use testkit::runtimes::dockerd::Dockerd;
use testkit::runtimes::podman::Podman;
use testkit::servers::webhook;
use testkit::wait::{WAIT_MAX, ensure, wait_for};

use crate::queries::{ask, wait_line};

/// It is in a log, but in no command line, which would be a fact.
const MARKER: &str = "zebracrossing";

/// Writes a long log, and then fails when the file `/fail` appears. Its last line has a secret and an escape sequence.
const FAILING: &str = r#"
    echo 'needle in the first line'
    busybox seq 15000 | busybox sed 's/^/INFO request /'
    echo '{"level":"warn","msg":"slow query","table":"orders"}'
    printf 'ERROR old trouble\nTraceback (most recent call last):\n  File "old.py"\nKeyError: 1\n'
    busybox seq 30 | busybox sed 's/^/INFO later /'
    sleep 3
    until [ -e /fail ]; do sleep 0.2; done
    printf 'FATAL \033[31munknown option\033[0m zebra%s in postgres://app:hun%s@db/app\n' crossing ter2 >&2
    busybox seq 60 | busybox sed 's/^/INFO closing /' >&2
    exit 3"#;

/// `shop/api` runs on `beta`, and `shop/web` on `alpha`, where the operator works.
struct Shop {
    mesh: Mesh,
    docker: [Dockerd; 2],
    /// The ID of the container of `shop/api`.
    api: String,
}

impl Shop {
    fn start(lab: &Lab, arguments: &[&str]) -> Self {
        peer::at_double_speed();
        let hosts = ["alpha", "beta"].map(|name| lab.host(name));
        let docker = [&hosts[0], &hosts[1]].map(Dockerd::start);
        start(&docker[0], "web", "echo 'ERROR web is sad'; exec sleep 100000");
        let api = start(&docker[1], "api", FAILING);
        let operator = hosts[0].namespaces().clone();
        let mesh = closed_mesh::launch_with(&operator, hosts.into(), arguments);
        mesh.wait_met();
        mesh.peers[0].api().wait_view("workloads", |view| view.has(&["web", "api"]));
        Self { mesh, docker, api }
    }

    /// Returns the problem as a viewer on the other host gets it.
    fn fail(&self) -> Value {
        self.docker[1].docker(&["exec", &self.api, "sh", "-c", "echo >/fail"]);
        wait_for("a problem with a log", || {
            let problem = self.problem("")?;
            ensure(log_of(&problem).is_some(), || problem.to_string()).map(|()| problem)
        })
    }

    fn problem(&self, query: &str) -> Result<Value, String> {
        let response = self.mesh.peers[0].api().json(&format!("/api/problems{query}"))?;
        let mut problems = response["problems"].as_array().into_iter().flatten();
        problems.find(|problem| problem["subject"] == "shop/api").cloned().ok_or_else(|| response.to_string())
    }

    /// Runs a command on `alpha`, with the operator key.
    fn with_key(&self, subcommand: &str, arguments: &[&str]) -> String {
        printed(&mut control(self.mesh.hosts[0].namespaces(), &[subcommand], arguments))
    }
}

/// The first log among the differences of a problem.
fn log_of(problem: &Value) -> Option<&Value> {
    problem["differences"].as_array()?.iter().find_map(|difference| difference.get("log"))
}

fn start(docker: &Dockerd, service: &str, script: &str) -> String {
    let labels =
        ["project=shop", &format!("service={service}")].map(|label| format!("--label=com.docker.compose.{label}"));
    docker.run(&format!("shop-{service}-1"), &[&labels[0], &labels[1], "--stop-timeout=0"], &["sh", "-c", script])
}

#[track_caller]
fn printed(command: &mut Command) -> String {
    let output = output(command);
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

#[test]
fn the_text_of_a_log_reaches_only_readers_with_the_role_and_outlasts_its_container() {
    let lab = lab!();
    let (url, messages) = webhook::start((OUTSIDE, 0), "topic");
    let mut shop = Shop::start(&lab, &["--notify", &url, "--notify-warnings"]);
    let problem = shop.fail();
    assert_eq!(problem["summary"], "shop/api crashed with exit code 3: invalid configuration");

    let next = || messages.recv_timeout(WAIT_MAX).expect("a notification");
    let mut notifications = std::iter::repeat_with(next).filter(|message| message["problem"]["subject"] == "shop/api");
    let beginning = notifications.next().expect("the iterator has no end");
    for api in shop.mesh.apis() {
        check_viewer(&api, log_of(&problem).expect("it has one"));
    }
    let [alpha, beta] = &shop.mesh.hosts[..] else { unreachable!() };
    let files_with_marker = format!("grep -rl {MARKER} {STATE_DIR} || true");
    assert_eq!(alpha.run("sh", &["-c", &files_with_marker]), "");
    assert_eq!(beta.run("sh", &["-c", &files_with_marker]), format!("{STATE_DIR}/quotes.json"));
    // The mesh is encrypted, so its packets prove nothing. But the memory of a peer has all that it has received.
    let in_memory: Vec<bool> = shop.mesh.peers.iter_mut().map(has_marker_in_memory).collect();
    assert_eq!(in_memory, [false, true]);

    let line = format!("> unknown option {MARKER} in postgres://app:***@db/app\n");
    let without_key = printed(&mut peer::command(alpha, "problems"));
    assert!(without_key.contains("--key") && !without_key.contains(MARKER), "{without_key}");
    for listed in [printed(&mut peer::command(beta, "problems")), shop.with_key("problems", &[])] {
        assert!(listed.contains(&line), "{listed}");
    }

    shop.docker[1].docker(&["rm", &shop.api]);
    wait_for("the end", || ensure(shop.problem("").is_err(), || "it lasts".to_owned()));
    let both = format!("{beginning} {}", notifications.next().expect("the iterator has no end"));
    assert!(both.contains("invalid configuration") && !both.contains(MARKER), "{both}");
    let mut old = shop.mesh.peers.remove(1);
    old.process().signal(Signal::TERM);
    old.process().wait_exit();
    let _new = Peer::launch(beta, &["--secret-file", closed_mesh::JOIN_SECRET, &alpha.address().to_string()]);
    wait_for("the line of the ended problem", || {
        let listed = shop.with_key("problems", &["--since", "1h"]);
        ensure(listed.contains(&line), || listed)
    });
}

#[test]
fn a_new_error_is_shown_without_a_problem() {
    let lab = lab!();
    peer::at_double_speed();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    // An error is new only after a time without it.
    start(&docker, "worker", "echo INFO ready; sleep 60; while sleep 1; do echo ERROR no price; done");
    let _peer = Peer::launch(&host, &[]);
    wait_line(&host, "problems", &[], &["IN A LOG", "shop/worker keeps logging a new error"]);
    let changes = printed(&mut peer::command(&host, "changes"));
    assert!(changes.contains("keeps logging a new error") && changes.contains("> no price"), "{changes}");
}

#[test]
fn an_agent_finds_the_cause_of_an_outage_on_another_host_in_three_calls() {
    let lab = lab!();
    let shop = Shop::start(&lab, &[]);
    shop.fail();
    // As in the guide, the agent uses the peer of `scope open`, which can read the logs of all hosts.
    let alpha = &shop.mesh.hosts[0];
    let laptop = lab.host("laptop");
    let machine = laptop.namespaces();
    machine.run("mkdir", &["-p", "/run/keys"]);
    fs::copy(alpha.namespaces().path(OPERATOR_KEY), machine.path(OPERATOR_KEY)).expect("/run is writable");
    let _open = Peer::start(&laptop, control(machine, &["open"], &["--no-browser", &alpha.address().to_string()]));
    wait_line(&laptop, "problems", &[], &[MARKER]);
    let token = |role| ask(&laptop, "login", &["--token", "--role", role]).rows.trim().to_owned();
    let arguments = ["http://localhost:4040/mcp", &token("view"), &token("logs"), MARKER];
    browser::run(browser::script_on(machine, "mcp.mjs").args(arguments));
}

/// Asks for everything that the API documents, with the role `view`.
fn check_viewer(api: &Api, log: &Value) {
    let text = |field: &str| log[field].as_str().map_or_else(|| log[field].to_string(), str::to_owned);
    let values = [
        ("{host}", text("host")),
        ("{id}", text("container")),
        ("{quote}", text("quote")),
        ("{t}", "containers".into()),
    ];
    let document = api.json("/api/openapi.json").expect("the document");
    let mut responses = 0;
    for (path, methods) in document["paths"].as_object().expect("paths") {
        let is_endless = methods["get"]["responses"]["200"]["content"].get("text/event-stream").is_some();
        if methods.get("get").is_some() && !is_endless {
            let path = values.iter().fold(path.clone(), |path, (name, value)| path.replace(name, value));
            let Ok((status, body)) = api.get(&path.replace(['{', '}'], "")) else { continue };
            assert!(!body.contains(MARKER), "{path}: {body}");
            responses += usize::from(status == 200);
        }
    }
    assert!(responses >= 10, "only {responses} routes respond");
}

fn has_marker(bytes: &[u8]) -> bool {
    String::from_utf8_lossy(bytes).contains(MARKER)
}

fn has_marker_in_memory(peer: &mut Peer) -> bool {
    let pid = peer.process().pid().expect("it runs");
    let memory = File::open(format!("/proc/{pid}/mem")).expect("root may read it");
    let maps = fs::read_to_string(format!("/proc/{pid}/maps")).expect("root may read it");
    maps.lines().filter(|region| region.contains(" rw-p ")).any(|region| {
        let mut addresses = region.split(['-', ' ']).map(|number| u64::from_str_radix(number, 16).expect("an address"));
        let [start, end] = [(); 2].map(|()| addresses.next().expect("a range"));
        let mut bytes = vec![0; usize::try_from(end - start).expect("it is in memory")];
        memory.read_exact_at(&mut bytes, start).is_ok() && has_marker(&bytes)
    })
}

#[test]
fn a_project_and_a_problem_have_one_log_that_the_hosts_search() {
    let lab = lab!();
    let shop = Shop::start(&lab, &[]);
    let errors = "alpha/shop-web-1 | ERROR web is sad\n\
                  beta/shop-api-1 | ERROR old trouble\nbeta/shop-api-1 | Traceback (most recent call last):\n\
                  beta/shop-api-1 |   File \"old.py\"\nbeta/shop-api-1 | KeyError: 1\n";
    assert_eq!(shop.with_key("logs", &["shop", "--level", "error"]), errors);
    assert_eq!(
        shop.with_key("logs", &["shop/api", "--grep", "^NEEDLE|t 1499[9]"]),
        "needle in the first line\nINFO request 14999\n"
    );
    let stop = output(&mut control(shop.mesh.hosts[0].namespaces(), &["container", "stop"], &["shop"]));
    assert!(String::from_utf8_lossy(&stop.stderr).contains("there is no container or workload shop"), "{stop:?}");

    let problem = shop.fail();
    let reference = problem["reference"].as_str().expect("a reference");
    assert!(shop.with_key("logs", &[reference, "--level", "fatal"]).contains(MARKER));

    let alpha = shop.mesh.hosts[0].namespaces();
    let link = |role| {
        let printed = alpha.run(binary(), &["login", "--key", OPERATOR_KEY, "--role", role]);
        let link = printed.split_whitespace().find(|word| word.contains("://HOST:")).expect("a link");
        link.replace("HOST", &alpha.address().to_string())
    };
    browser::run(browser::script("live-logs.mjs").args([link("view"), link("logs")]).arg(picture("logs.png")));
}

#[test]
fn a_search_finds_the_last_line_of_a_large_log() {
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    let line = "2026-12-01 10:00:00 INFO [worker-7] request & was served from the cache, for a customer whose basket has three items";
    let id = docker.run(
        "busy",
        &[],
        &["sh", "-c", &format!("busybox seq 250000 | busybox sed 's/.*/{line}/'; echo ERROR needle")],
    );
    docker.docker(&["wait", &id]);
    let peer = Peer::launch(&host, &["--no-ebpf"]);
    peer.api().wait_view("containers?stopped=both", |view| view.has(&["busy"]));
    assert!(printed(peer::command(&host, "logs").args(["busy", "--tail", "2"])).contains("request 250000 was"));
    for filter in [["--grep", "ne+dle"], ["--level", "error"]] {
        let start = Instant::now();
        let found = output(peer::command(&host, "logs").arg("busy").args(filter));
        assert!(found.status.success() && found.stderr.is_empty() && found.stdout == b"ERROR needle\n", "{found:?}");
        measured(&format!("{} in 30 MB", filter[0]), start.elapsed());
    }
    let start = Instant::now();
    let url = format!("http://docker/containers/{id}/logs?stdout=1&timestamps=1");
    host.run("curl", &["--silent", "--fail", "--output", "/dev/null", "--unix-socket", "/run/docker.sock", &url]);
    measured("Docker delivers these 30 MB", start.elapsed());
}

#[test]
fn a_demo_has_logs_without_a_login() {
    let lab = lab!();
    let host = lab.host("alpha");
    let peer = Peer::launch(&host, &["--demo", "20"]);
    let found = peer.api().json("/api/containers?name=shop&groups=1").expect("the shop");
    let containers = found[0]["containers"].as_array().expect("containers");
    let container = containers.iter().find(|container| container["state"] == "running").expect("one runs");
    let path = format!("/api/hosts/{}/containers/{}", container["host"], container["id"]).replace('"', "");
    let (status, log) = peer.api().get(&format!("{path}/logs?tail=20")).expect("a response");
    assert!(status == 200 && log.lines().count() >= 19, "{status}: {log}");
    assert_eq!(peer.api().json(&format!("{path}/actions")).expect("actions")[0]["isAllowed"], true);
    assert!(!printed(peer::command(&host, "logs").args(["shop", "--since", "1h", "--level", "warning"])).is_empty());
}

#[test]
fn a_problem_has_the_last_words_of_containers_of_podman_and_containerd() {
    let lab = lab!();
    let host = lab.host("alpha");
    let podman = Podman::start(&host);
    let containerd = Containerd::start(&host);
    let peer = Peer::launch(&host, &[]);
    let script = "trap 'echo FATAL no price; exit 3' USR1; sleep 100000 & wait";
    podman.run("by-podman", &["sh", "-c", script]);
    containerd.run_pod("pod", &[("main", &["sh", "-c", script])]);
    peer.api().wait_view("containers", |view| view.has(&["by-podman", "main"]));
    host.run("pkill", &["-USR1", "--full", "^[^ ]*sh -c trap"]);
    wait_for("both quotes", || {
        let listed = printed(&mut peer::command(&host, "problems"));
        ensure(listed.matches("> no price").count() == 2, || listed)
    });
}
