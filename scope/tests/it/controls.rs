//! Tests the commands that read logs and change containers, against a fake peer.

use access::{Issuer, TokenKey, TokenVerifier};
use jiff::Timestamp;
use node::secret::OperatorKey;
use serde_json::{Value, json};

use crate::command::{run, said, scope};
use crate::exec::Terminal;
use crate::fake_peer::{FakePeer, FakeRequest, FakeResponse, OTHER_HOST, OWN_HOST, node};

/// Writes a new operator key to the state directory of the peer. Returns its path.
fn operator_key(peer: &FakePeer) -> (OperatorKey, std::path::PathBuf) {
    let dir = peer.state_dir().join("keys");
    let created = run(std::process::Command::new(env!("CARGO_BIN_EXE_scope")).args(["secret", "new"]).arg(&dir));
    assert_eq!(created.status.code(), Some(0), "{}", said(&created));
    let path = dir.join("operator.key");
    let key = std::fs::read_to_string(&path).expect("the new key").parse().expect("an operator key");
    (key, path)
}

/// Checks tokens in the same way as the other host.
fn other_host(key: &OperatorKey) -> TokenVerifier {
    let own = TokenKey::new(&[1; 32], Issuer::Host(OTHER_HOST.to_owned()));
    let secret = key.join_secret();
    let operator = secret.operator_keys().next();
    TokenVerifier::new(&own, operator, vec![OTHER_HOST.to_owned()]).expect("a valid key")
}

fn targets(requests: &[FakeRequest]) -> Vec<&str> {
    requests.iter().map(|request| request.target.as_str()).collect()
}

#[test]
fn each_change_has_its_route_and_prints_what_was_done() {
    let route = |rest: &str| format!("POST /api/hosts/{OWN_HOST}/containers/aaaa1111/{rest}");
    let cases: [(&[&str], String, &str); 8] = [
        (&["start", "web"], route("start?wait=1"), "Started alpha/web\n"),
        (&["stop", "web"], route("stop?wait=1"), "Stopped alpha/web\n"),
        (&["restart", "web"], route("restart?wait=1"), "Restarted alpha/web\n"),
        (&["pause", "web"], route("pause?wait=1"), "Paused alpha/web\n"),
        (&["unpause", "web"], route("unpause?wait=1"), "Unpaused alpha/web\n"),
        (&["kill", "web"], route("kill?wait=1&signal=KILL"), "Sent the signal to alpha/web\n"),
        (&["kill", "-s", "hup", "web"], route("kill?wait=1&signal=HUP"), "Sent the signal to alpha/web\n"),
        (&["rm", "--force", "web"], route("remove?wait=1"), "Removed alpha/web\n"),
    ];
    let peer = FakePeer::start(|_| FakeResponse::Json(200, Value::Null));
    for (at, (arguments, target, printed)) in cases.iter().enumerate() {
        let output = run(&mut container(&peer, arguments));
        assert_eq!(String::from_utf8_lossy(&output.stdout), *printed, "{arguments:?}: {}", said(&output));
        let requests = peer.requests();
        assert_eq!(targets(&requests[at..]), [target]);
        assert_eq!(requests[at].headers.get("authorization"), None, "the socket is enough");
    }
}

/// `scope container …` for a peer. The subcommand comes before the flags.
fn container(peer: &FakePeer, arguments: &[&str]) -> std::process::Command {
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_scope"));
    command.env_remove("SCOPE_KEY").arg("container").args(arguments).arg("--state-dir").arg(peer.state_dir());
    command.stdin(std::process::Stdio::null());
    command
}

#[test]
fn only_force_removes_a_running_container_and_accepts_a_missing_one() {
    let peer = FakePeer::start(|_| FakeResponse::Json(200, Value::Null));
    let output = run(&mut container(&peer, &["rm", "web"]));
    assert_eq!(output.status.code(), Some(1));
    assert!(said(&output).contains("--force"), "{}", said(&output));
    assert_eq!(run(&mut container(&peer, &["rm", "--force", "missing"])).status.code(), Some(0));
    assert_eq!(targets(&peer.requests()), [""; 0]);
}

#[test]
fn a_slow_change_succeeds_only_if_the_host_says_so() {
    for (succeeded, code, text) in [(json!(true), 0, ""), (json!(false), 1, "why"), (Value::Null, 1, "unknown")] {
        let body = json!({ "message": "why", "succeeded": succeeded });
        let peer = FakePeer::start(move |_| FakeResponse::Json(202, body.clone()));
        let output = run(&mut container(&peer, &["stop", "web"]));
        assert!(output.status.code() == Some(code) && said(&output).contains(text), "{output:?}");
    }
}

#[test]
fn requests_for_other_hosts_are_signed_for_one_use() {
    let peer = FakePeer::start(|request| match request.target.as_str() {
        target if target.ends_with("/nonce") => FakeResponse::Json(200, json!({ "nonce": "n1" })),
        _ => FakeResponse::Json(200, Value::Null),
    });
    let (key, path) = operator_key(&peer);
    let output = run(container(&peer, &["stop", "db"]).arg("--key").arg(path));
    assert_eq!(output.status.code(), Some(0), "{}", said(&output));

    let requests = peer.requests();
    let route = format!("/api/hosts/{OTHER_HOST}/containers/bbbb2222/stop?wait=1");
    assert_eq!(targets(&requests), [format!("GET /api/hosts/{OTHER_HOST}/nonce"), format!("POST {route}")]);
    let token = requests[1].headers["authorization"].strip_prefix("Bearer ").expect("a token");
    let login = other_host(&key).verify(token, Timestamp::now()).expect("the host accepts the token");
    assert_eq!(login.nonce_for("POST", &route), Ok(Some("n1")));
    assert!(login.nonce_for("POST", "/api/hosts/x/containers/y/stop").is_err(), "it is valid for this request only");
}

#[test]
fn a_refused_request_for_another_host_has_one_solution() {
    // Columns: whether the mesh is open; status of the response; the solution that the command prints.
    let cases = [
        (false, 401, "use --key FILE"),
        (true, 401, "run this command on the host itself"),
        (false, 403, r"open\u001b[2J the link"),
    ];
    for (is_open, status, solution) in cases {
        let error = json!({ "error": "open\u{1b}[2J the link" });
        let peer = FakePeer::start_in_mesh(is_open, move |_| FakeResponse::Json(status, error.clone()));
        let output = run(&mut container(&peer, &["stop", "db"]));
        let error = said(&output);
        assert_eq!(output.status.code(), Some(1));
        assert!(error.contains(solution) && error.contains("the link") == (status == 403), "{error}");
    }
}

#[test]
fn logs_go_to_the_output_to_which_the_container_has_written_them() {
    let frames = b"\x01\0\0\0\0\0\0\x04one\n\x02\0\0\0\0\0\0\x06error\n\x01\0\0\0\0\0\0\x07\x1b[2Jtwo";
    let peer = FakePeer::start(|_| FakeResponse::Bytes(frames.to_vec()));
    let output = run(scope("logs", peer.state_dir()).args(["--tail", "5", "web"]));
    assert_eq!(output.status.code(), Some(0), "{}", said(&output));
    assert_eq!(output.stdout, b"one\n\x1b[2Jtwo", "a program gets the logs as they are");
    assert_eq!(said(&output), "error\n");
    let requests = peer.requests();
    assert_eq!(targets(&requests), [format!("GET /api/hosts/{OWN_HOST}/containers/aaaa1111/logs?tail=5")]);
    assert_eq!(requests[0].headers["accept"], "application/vnd.docker.multiplexed-stream");
}

#[test]
fn both_outputs_of_a_container_appear_in_their_order() {
    let frames = b"\x01\0\0\0\0\0\0\x06start \x02\0\0\0\0\0\0\x06error\n";
    let peer = FakePeer::start(|_| FakeResponse::Bytes(frames.to_vec()));
    let mut terminal = Terminal::new();
    let mut command = scope("logs", peer.state_dir());
    command.arg("web");
    let mut child = terminal.spawn(command);
    let seen = terminal.wait_for("error");
    assert!(seen.contains("start error"), "{seen:?}");
    assert!(child.wait().expect("a child of this test").success());
}

#[test]
fn lists_contain_the_names_that_other_commands_accept() {
    let edge = |target: &str| json!({"source": "aaaa1111;<container>", "target": target, "open": 2, "ports": [], "confirmed": true, "fading": false});
    let health_check = edge("aaaa1111;<container>");
    let edges = json!({"edges": [health_check, edge("bbbb2222;<container>")]});
    let peer = FakePeer::start(move |request| match request.target.as_str() {
        "GET /api/problems" => FakeResponse::Json(200, json!({"problems": []})),
        _ => FakeResponse::Json(200, edges.clone()),
    });
    let printed = |subcommand, arguments: &[&str]| {
        let output = run(scope(subcommand, peer.state_dir()).args(arguments));
        assert_eq!(output.status.code(), Some(0), "{}", said(&output));
        String::from_utf8(output.stdout).expect("text")
    };
    let ps = printed("ps", &[]);
    let names: Vec<&str> = ps.lines().filter_map(|line| line.split_whitespace().next()).collect();
    assert_eq!(names, ["NAME", "alpha/web", "beta/db"]);
    assert_eq!(printed("ps", &["hosts"]).lines().count(), 3);
    let edges = printed("edges", &[]);
    assert!(edges.lines().nth(1).is_some_and(|line| line.starts_with("alpha/web  beta/db")), "{edges}");
    let json: Value = serde_json::from_str(&printed("ps", &["--json"])).expect("one JSON document");
    assert_eq!(json["nodes"][0]["label"], "web");
}

#[test]
fn the_words_of_ps_are_a_search_that_the_peer_evaluates() {
    let found = json!({"nodes": {"x;<host>": node("x;<host>", "beta")}, "hidden": 1});
    let peer = FakePeer::start(move |_| FakeResponse::Json(200, found.clone()));
    let output = run(scope("ps", peer.state_dir()).args(["hosts", "BETA", "cpu > 50%"]));
    assert_eq!(output.status.code(), Some(0), "{}", said(&output));
    assert_eq!(String::from_utf8_lossy(&output.stdout).lines().count(), 2, "a header and a host");
    assert_eq!(targets(&peer.requests()), ["GET /api/topology/hosts?q=BETA%20cpu%20%3E%2050%25"]);
}
