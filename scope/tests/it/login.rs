//! Tests `scope login` against a fake peer.

use access::{Issuer, Role, TokenKey, TokenVerifier};
use jiff::{SignedDuration, Timestamp};
use node::secret::OperatorKey;
use serde_json::{Value, json};

use crate::command::{run, said, scope};
use crate::exec::Terminal;
use crate::fake_peer::{FakePeer, FakeResponse};

#[test]
fn a_token_of_this_host_is_a_link_or_a_token() {
    let peer = FakePeer::start(|request| match request.target.as_str() {
        "POST /api/logins" => FakeResponse::Json(
            200,
            json!({ "code": "abc", "id": "00000000000000ff", "role": "logs", "expires": "2100-01-01T00:00:00Z" }),
        ),
        "POST /api/login" => FakeResponse::Json(200, json!({ "token": "v4.public.x" })),
        _ => FakeResponse::Json(404, json!({ "error": "no such route" })),
    });
    let link = run(scope("login", peer.state_dir()).args(["--role", "logs", "--expires", "12h"]));
    let printed = String::from_utf8_lossy(&link.stdout).into_owned();
    assert!(printed.contains("http://localhost:4040/#login=abc\n"), "{printed}{}", said(&link));
    let body: Value = serde_json::from_str(&peer.requests()[0].body).expect("JSON");
    let expires: Timestamp = body["expires"].as_str().expect("a text").parse().expect("a time");
    let left = expires.duration_since(Timestamp::now());
    assert_eq!((&body["role"], left.as_hours()), (&json!("logs"), 11));

    let token = run(scope("login", peer.state_dir()).arg("--token"));
    assert_eq!(String::from_utf8_lossy(&token.stdout), "v4.public.x\n", "{}", said(&token));
}

#[test]
fn a_token_of_the_operator_needs_no_peer() {
    let peer = FakePeer::start(|_| FakeResponse::Json(200, Value::Null));
    let path = peer.state_dir().join("operator.key");
    let key = OperatorKey::generate().expect("random bytes");
    std::fs::write(&path, key.reveal()).expect("a new file");
    let open = run(scope("login", &peer.state_dir().join("none")).args(["--token", "--key"]).arg(&path));
    assert!(said(&open).contains("chmod 600"), "others can read the key: {}", said(&open));
    std::fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(0o600)).expect("our own file");

    let arguments = ["--token", "--role", "view", "--expires", "90d", "--host", "db1", "--key"];
    let output = run(scope("login", &peer.state_dir().join("none")).args(arguments).arg(&path));
    let token = String::from_utf8(output.stdout.clone()).expect("a token");
    let host = TokenKey::new(&[1; 32], Issuer::Host("x".to_owned()));
    let secret = key.join_secret();
    let operator = secret.operator_keys().next();
    let verifier = |name: &str| TokenVerifier::new(&host, operator, vec![name.to_owned()]).expect("a valid key");
    let login = verifier("db1").verify(token.trim(), Timestamp::now()).expect("a valid token").claims;
    assert_eq!(login.role, Role::View);
    assert_eq!((login.expires - SignedDuration::from_hours(24 * 89)).duration_since(Timestamp::now()).as_hours(), 23);
    assert!(verifier("db2").verify(token.trim(), Timestamp::now()).is_err());
    assert!(said(&output).contains(&login.id.to_string()), "the ID is needed to revoke it: {}", said(&output));

    let for_all = run(scope("login", peer.state_dir()).args(["--token", "--key"]).arg(&path));
    assert!(for_all.stdout.is_empty() && said(&for_all).contains("name one with --host"), "{}", said(&for_all));
}

#[test]
fn a_peer_in_a_container_prints_no_login_links_because_they_would_be_in_its_log() {
    let state_dir = tempfile::tempdir().expect("a directory");
    let mut launch = scope("launch", state_dir.path());
    launch.args(["--no-probe", "--no-dns", "--http-addr", "127.0.0.1:0", "--mesh-addr", "127.0.0.1:0"]);
    launch.env("container", "docker");
    let mut terminal = Terminal::new();
    let mut peer = terminal.spawn(launch);
    // The peer always prints this command, with or without links.
    let printed = terminal.wait_for("sudo scope login");
    peer.kill().expect("a child of this test");
    peer.wait().expect("a child of this test");
    assert!(printed.contains("log in with a link from"), "{printed}");
}

#[test]
fn a_new_secret_comes_with_the_next_commands() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut new = std::process::Command::new(env!("CARGO_BIN_EXE_scope"));
    let printed =
        String::from_utf8(run(new.current_dir(&directory).args(["secret", "new", "my keys"])).stdout).expect("text");
    assert!(printed.contains("\n  scope open HOST --key 'my keys/operator.key'\n"), "{printed}");
}
