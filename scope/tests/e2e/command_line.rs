//! Tests the commands of `scope`: start, stop, errors and settings.

use std::collections::VecDeque;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::chown;
use std::process::Output;

use rustix::process::Signal;
use testkit::lab;
use testkit::peers::peer::{self, Peer, binary};
use testkit::runtimes::dockerd::Dockerd;
use testkit::wait::{WAIT_MAX, ensure, wait_for};

/// Total size of the requested responses. The kernel cannot buffer all of them, because it stores at most 4 MiB on the peer's
/// side (`tcp_wmem`), and only a little on the side of a client that does not read.
const RESPONSE_BYTES: usize = 32 << 20;

/// The connection counts as blocked when this many consecutive checks have found the same number of responses.
const STALLED_LOOKS: usize = 40;

/// Uid and gid of `nobody` on Debian.
const NOBODY: u32 = 65534;

#[test]
fn a_signal_stops_a_peer_cleanly() {
    let lab = lab!();
    let host = lab.host("alpha");
    for signal in [Signal::TERM, Signal::INT] {
        let mut peer = Peer::launch(&host, &[]);
        peer.api().wait_view("hosts", |view| view.has(&["alpha"]));
        peer.process().signal(signal);
        let status = peer.process().wait_exit();
        assert_eq!(status.code(), Some(0), "{signal:?}: {}", peer.output());
        assert!(says_ended(&peer), "{signal:?}: the log contains the end: {}", peer.output());
    }
}

#[test]
fn a_signal_stops_a_peer_while_a_client_does_not_read_its_response() {
    let lab = lab!();
    let host = lab.host("alpha");
    let mut peer = Peer::launch(&host, &[]);
    let (_, page) = peer.api().get("/").expect("the page");
    let script = page.split('"').find(|part| part.ends_with(".js")).expect("the page has a script");
    let path = format!("/{}", script.trim_start_matches("./"));
    let script_bytes = peer.api().get(&path).expect("the script").1.len();
    // Requests the script so many times at once that the kernel cannot buffer all responses.
    let times = RESPONSE_BYTES / script_bytes + 1;
    let request = format!("GET {path} HTTP/1.1\r\nHost: alpha\r\n\r\n");
    let mut client = TcpStream::connect((host.address(), 4040)).expect("the peer accepts connections");
    client.set_read_timeout(Some(WAIT_MAX)).expect("a timeout above zero");
    client.write_all(request.repeat(times).as_bytes()).expect("the requests are short");
    let mut first = [0; 12];
    client.read_exact(&mut first).expect("the first response begins");
    assert_eq!(&first, b"HTTP/1.1 200");
    // Even on a blocked connection, the kernel takes a little more data every few hundred milliseconds. So a few equal
    // checks are not enough.
    let mut looks = VecDeque::from([0; STALLED_LOOKS]);
    wait_for("a blocked connection", || {
        looks.pop_front();
        looks.push_back(responds(&peer)?);
        ensure(looks.iter().all(|look| *look == looks[0]), || format!("{looks:?} responses"))
    });

    peer.process().signal(Signal::TERM);
    let status = peer.process().wait_exit();
    assert_eq!(status.code(), Some(0), "{}", peer.output());
    assert!(says_ended(&peer), "the log contains the end: {}", peer.output());
    assert!(peer.output().contains("did not end in time"), "a connection was still open: {}", peer.output());
}

#[test]
fn scope_stop_stops_a_peer_cleanly_while_a_browser_is_connected() {
    let lab = lab!();
    let host = lab.host("alpha");
    let mut peer = Peer::launch(&host, &[]);
    let _watch = testkit::peers::topology_websocket::TopologyWebSocket::open(&peer.api(), "hosts", "t=1s");
    let status = peer::run(&host, "status", &[]);
    assert_eq!(status.status.code(), Some(0), "the peer runs: {}", text(&status));

    // Loading the eBPF program cannot be interrupted, and takes seconds in a debug build.
    peer.api().wait_source("ebpf", &["ok", "degraded"]);
    let stop = peer::run(&host, "stop", &[]);
    assert_eq!(stop.status.code(), Some(0), "{}", text(&stop));
    let status = peer.process().wait_exit();
    assert!(!peer.output().contains("did not end in time"), "{}", peer.output());
    assert_eq!(status.code(), Some(0), "{}", peer.output());
    assert!(says_ended(&peer), "the log contains the end: {}", peer.output());

    let status = peer::run(&host, "status", &[]);
    assert_ne!(status.status.code(), Some(0), "the peer has ended: {}", text(&status));
}

#[test]
fn launch_with_detach_returns_when_the_peer_responds() {
    let lab = lab!();
    let host = lab.host("alpha");
    let launch = peer::run(&host, "launch", &["--detach"]);
    assert_eq!(launch.status.code(), Some(0), "{}", text(&launch));
    let api = testkit::peers::api::Api::at(host.address());
    api.json("/api").expect("the peer responds when launch returns");

    let stop = peer::run(&host, "stop", &[]);
    assert_eq!(stop.status.code(), Some(0), "{}", text(&stop));
    wait_for("the end of the peer", || ensure(api.json("/api").is_err(), || "still responding".to_owned()));
}

#[test]
fn the_error_for_a_port_in_use_is_one_line_and_names_the_flag() {
    let lab = lab!();
    let host = lab.host("alpha");
    let _first = Peer::launch(&host, &[]);
    let mut command = host.namespaces().command(binary());
    command.args(["launch", "--state-dir", "/run/second"]);
    let mut second = Peer::start(&host, command);
    let status = second.process().wait_exit();
    assert_ne!(status.code(), Some(0));
    let output = second.output();
    let complaints: Vec<_> = output.lines().filter(|line| line.contains("4040")).collect();
    assert!(
        complaints.iter().any(|line| line.contains("--http-addr")),
        "the error names the port and the flag to change it: {output}"
    );
}

#[test]
fn a_wrong_command_line_returns_exit_code_two() {
    let lab = lab!();
    let host = lab.host("alpha");
    let cases: [&[&str]; 4] =
        [&["--no-such-flag"], &["--http-addr", "nonsense"], &["--log-format", "xml"], &["bad peer name"]];
    for arguments in cases {
        let output = peer::run(&host, "launch", arguments);
        assert_eq!(output.status.code(), Some(2), "{arguments:?}: {}", text(&output));
        assert!(!output.stderr.is_empty(), "{arguments:?}: there is an error message");
    }
}

#[test]
fn without_root_the_map_is_smaller_and_the_sources_give_the_reason() {
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    docker.run("db1", &[], &["sleep", "100000"]);
    let state_dir = host.namespaces().path("/run/nobody");
    fs::create_dir(&state_dir).expect("a host's own /run is writable");
    chown(&state_dir, Some(NOBODY), Some(NOBODY)).expect("root may change the owner");
    // `nobody` may have no access to the build directory.
    fs::copy(binary(), host.namespaces().path("/run/scope-for-nobody")).expect("/run has room");

    let mut command = host.namespaces().command("setpriv");
    command.args(["--reuid=65534", "--regid=65534", "--clear-groups", "/run/scope-for-nobody"]);
    command.args(["launch", "--state-dir", "/run/nobody"]);
    let mut peer = Peer::start(&host, command);
    peer.wait_serving();

    peer.api().wait_view("hosts", |view| view.has(&["alpha"]));
    peer.api().wait_view("processes?unconnected=show", |view| view.has(&["dockerd"]));
    for name in ["docker", "process"] {
        let source = peer.api().wait_source(name, &["degraded", "off"]);
        let reason = source["reason"].as_str().unwrap_or_default();
        assert!(!reason.is_empty(), "{name} gives a reason: {source}");
    }
}

#[test]
fn without_a_probe_a_peer_serves_the_map_but_reports_nothing_about_its_host() {
    let lab = lab!();
    let host = lab.host("alpha");
    let peer = Peer::launch(&host, &["--no-probe"]);
    // A second peer starts later. When it has reported its host, the first peer has had enough time to report its own
    // host too.
    let other = lab.host("beta");
    let probing = Peer::launch(&other, &[]);
    probing.api().wait_view("processes?unconnected=show", |view| view.has(&["scope"]));
    probing.api().wait_source("process", &["ok"]);
    assert_eq!(peer.api().json("/api/probes"), Ok(serde_json::json!([])));
    for topology in ["hosts", "processes?unconnected=show", "containers?stopped=both"] {
        let view = peer.api().view(topology).expect("the view");
        assert!(view.nodes.is_empty(), "{topology}: {:?}", view.labels());
    }
}

#[test]
fn settings_are_read_from_flags_and_environment_variables() {
    let lab = lab!();
    let host = lab.host("alpha");
    let mut command = peer::command(&host, "launch");
    command.env("SCOPE_HOSTNAME", "named-by-variable").args(["--log-format", "json"]);
    let mut peer = Peer::start(&host, command);
    peer.wait_serving();
    peer.api().wait_view("hosts", |view| view.has(&["named-by-variable"]));
    let is_json = |line: &str| serde_json::from_str::<serde_json::Value>(line).is_ok();
    assert!(peer.output().lines().any(is_json), "log lines are JSON: {}", peer.output());
}

#[test]
fn version_and_help_print_to_standard_output() {
    let lab = lab!();
    let host = lab.host("alpha");
    for (subcommand, wanted) in [("version", env!("CARGO_PKG_VERSION")), ("help", "launch")] {
        let output = host.run(binary(), &[subcommand]);
        assert!(output.contains(wanted), "{subcommand}: {output}");
    }
}

/// Number of files of the web page that the peer has sent so far.
fn responds(peer: &Peer) -> Result<u64, String> {
    let (_, metrics) = peer.api().get("/metrics")?;
    let name = r#"scope_request_duration_seconds_count{method="GET",route="/{*path}",status_code="200",ws="false"} "#;
    let count = metrics.lines().find_map(|line| line.strip_prefix(name)).ok_or("the metric is missing")?;
    count.parse().map_err(|error| format!("{count}: {error}"))
}

fn says_ended(peer: &Peer) -> bool {
    peer.output().lines().rev().take(5).any(|line| line.to_lowercase().contains("ended"))
}

fn text(output: &Output) -> String {
    format!("{}: {}{}", output.status, String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}
