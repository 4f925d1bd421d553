//! Tests of the sandbox: hostile code runs in place of the sandboxed process, under its real restrictions.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};
use std::os::unix::net::UnixListener;
use std::os::unix::process::{CommandExt as _, parent_id};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use access::{AccessTokenId, Issuer, SignedRequest, TokenClaims, TokenKey};
use gossip::identity::secret::OperatorKey;
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use tempfile::TempDir;
use testwait::eventually;

use super::*;
use crate::UntrustedAddresses;
use crate::shared::channel::{TO_PRIVILEGED_BYTES_MAX, encode};
use crate::shared::config::MeshConfig;

/// A directory that all users may enter, with the operator key and the state directory.
fn host() -> TempDir {
    let host = TempDir::new().unwrap();
    fs::set_permissions(&host, Permissions::from_mode(0o777)).unwrap();
    let key = OperatorKey::generate().unwrap().reveal();
    StateDir::create(&host.path().join("state")).unwrap().write("operator.key", 0o600, key.as_bytes()).unwrap();
    host
}

/// In the sandboxed process: the path of [`host`].
fn path_of_host() -> PathBuf {
    std::env::args().next_back().unwrap().into()
}

fn operator_key(host: &Path) -> OperatorKey {
    fs::read_to_string(host.join("state/operator.key")).unwrap().parse().unwrap()
}

async fn run_privileged(host: &Path) -> RunError {
    let secret = Some(operator_key(host).join_secret().clone());
    let mesh = MeshConfig {
        listen: Vec::new(),
        advertise: Vec::new(),
        secret,
        untrusted: UntrustedAddresses::default(),
        discovery: Default::default(),
    };
    let mut config = config(&host.join("state"), Membership::Peers(mesh));
    config.sandboxed_arguments.push(host.display().to_string());
    crate::run(config, None, CancellationToken::new(), |_, _| {}).await.unwrap_err()
}

/// Runs a privileged process until its sandboxed process has called [`report`].
async fn report_of_sandboxed(host: &Path) -> Value {
    let read = async || serde_json::from_slice(&fs::read(host.join("state/front/report")).ok()?).ok();
    tokio::select! {
        error = run_privileged(host) => panic!("{error}"),
        report = eventually("the report of the sandboxed process", read) => report,
    }
}

async fn report(result: Value) {
    fs::write("report", result.to_string()).unwrap();
    std::future::pending::<()>().await;
}

fn send(sandboxed: &SandboxedProcess, bytes: &[u8]) {
    (&sandboxed.messages).write_all(bytes).unwrap();
}

/// Each attack, and whether it has succeeded. `own` is the directory of the sandboxed process.
fn attack_host(host: &Path, own: &Path, victim: &Child) -> Vec<(&'static str, bool)> {
    let pid = victim.id();
    let reads = |path: &str| File::open(host.join(path)).is_ok();
    vec![
        ("the socket of Docker", UnixStream::connect(host.join("docker.sock")).is_ok()),
        ("the socket of root", UnixStream::connect(host.join("state/control.sock")).is_ok()),
        ("/proc/1/root", reads("/proc/1/root/etc/passwd")),
        ("/etc/shadow", reads("/etc/shadow")),
        ("the variables of the privileged process", reads(&format!("/proc/{}/environ", parent_id()))),
        ("the operator key", reads("state/operator.key")),
        ("the token key", File::open(own.join("../token.key")).is_ok()),
        ("an existing link", File::open(own.join("link")).is_ok()),
        ("a new link", symlink("/etc/shadow", own.join(format!("link-{pid}"))).is_ok()),
        ("a file elsewhere", fs::write(host.join(format!("file-{pid}")), "").is_ok()),
        // SAFETY: this request takes no pointers.
        ("ptrace", unsafe { libc::ptrace(libc::PTRACE_SEIZE, pid, 0_usize, 0_usize) } == 0),
        ("a signal", rustix::process::test_kill_process(rustix::process::Pid::from_child(victim)).is_ok()),
        ("a program", Command::new("/bin/true").status().is_ok()),
        ("execve", Command::new("/nonexistent").exec().kind() == io::ErrorKind::NotFound),
        ("root", rustix::thread::set_thread_uid(rustix::process::Uid::ROOT).is_ok()),
    ]
}

#[tokio::test]
#[ignore = "needs root: run `make unit-as-root`"]
async fn a_hostile_sandboxed_process_cannot_reach_the_host() {
    in_sandboxed(async || {
        let host = path_of_host();
        let victims = [(); 2].map(|()| Command::new("cat").stdin(Stdio::piped()).spawn().unwrap());
        let free = attack_host(&host, &host.join("state/front"), &victims[0]);
        let _sandboxed = SandboxedProcess::enter().unwrap();
        let confined = attack_host(&host, Path::new("."), &victims[1]);
        let with_result = |all: Vec<_>, wanted| {
            Vec::from_iter(all.into_iter().filter_map(|(name, result)| (result == wanted).then_some(name)))
        };
        report(json!({ "fails as root": with_result(free, false), "works": with_result(confined, true) })).await;
    });
    let host = host();
    let path = |name| host.path().join(name);
    let _docker = UnixListener::bind(path("docker.sock")).unwrap();
    fs::set_permissions(path("docker.sock"), Permissions::from_mode(0o666)).unwrap();
    fs::create_dir(path("state/front")).unwrap();
    symlink("../operator.key", path("state/front/link")).unwrap();
    fs::hard_link(path("state/operator.key"), path("state/front/hard-link")).unwrap();

    let works = Vec::from_iter((!sandbox::has_landlock()).then_some("a file elsewhere"));
    assert_eq!(report_of_sandboxed(host.path()).await, json!({ "fails as root": [], "works": works }));
    assert_eq!(path("state/operator.key").metadata().unwrap().uid(), 0, "the privileged process has followed a link");
}

/// Sends a request to the privileged process, and claims that it has this source. Returns `ok` or the code of the error, and the body.
async fn ask(sandboxed: &SandboxedProcess, request: &str, source: &Value, token: &str, body: Value) -> (String, Value) {
    let (own, far) = tokio::net::UnixStream::pair().unwrap();
    descriptors::send(&sandboxed.for_files, far).unwrap();
    let (method, path) = request.split_once(' ').unwrap();
    let request = hyper::Request::builder()
        .method(method)
        .uri(path)
        .header("host", "localhost")
        .header("content-type", "application/json")
        .header("authorization", format!("Bearer {token}"))
        .header("x-scope-relayed", json!({ "source": source, "has_namesake": false }).to_string());
    let response = http1::send(own, request.body(body.to_string()).unwrap()).await.unwrap();
    let body: Value = serde_json::from_slice(&http1::read(response.into_body(), 1 << 20).await.unwrap()).unwrap();
    (body["code"].as_str().unwrap_or("ok").to_owned(), body)
}

#[tokio::test]
#[ignore = "needs root: run `make unit-as-root`"]
async fn a_hostile_sandboxed_process_gets_nothing_from_the_privileged_process_without_a_credential() {
    in_sandboxed(async || {
        let operator = operator_key(&path_of_host());
        let sandboxed = SandboxedProcess::enter().unwrap();
        send(&sandboxed, &encode(&ToPrivileged::Started(Started::default())));
        let id = sandboxed.setup.identity.peer().to_string();
        let root = json!("LocalSocket");
        let peer = json!({ "Peer": { "id": "other", "address": "10.0.0.2" } });
        let path = format!("/api/hosts/{id}/logins");
        let list_logins =
            async |source, token: &str| ask(&sandboxed, &format!("GET {path}"), source, token, Value::Null).await.0;

        // The sandboxed process has the key of the peer. A key that is derived from it must not sign tokens.
        let seed = sandboxed.setup.identity.keypair().derive_secret(b"scope login key 1").unwrap();
        let claims = TokenClaims::new(AccessTokenId(1), Role::Host, Timestamp::now() + SignedDuration::from_hours(1));
        let forged = TokenKey::new(&seed, Issuer::Host(format!("core of {id}"))).sign(&claims);
        let (_, nonce) = ask(&sandboxed, &format!("GET /api/hosts/{id}/nonce"), &peer, "", Value::Null).await;
        let claims = TokenClaims::proof(
            claims.id,
            Role::Host,
            &id,
            SignedRequest::new(nonce["nonce"].as_str().unwrap(), "GET", &path),
        );
        let proof = sandboxed.setup.config.mesh.signing_key(&operator).sign(&claims);
        for action in ["exec", "silence"] {
            let line = json!({ "time": "", "action": action, "target": "db", "who": "root", "address": "::1", "result": "ok" });
            ask(&sandboxed, "POST /privileged/audit", &peer, "", json!([line, false])).await;
        }
        let results = [
            list_logins(&root, "").await,
            ask(&sandboxed, "POST /api/logins", &root, "", json!({ "role": "host" })).await.0,
            list_logins(&peer, &forged).await,
            list_logins(&peer, &proof).await,
            list_logins(&peer, &proof).await,
        ];
        report(json!(results)).await;
    });
    let host = host();
    let want = json!(["token_required", "not_available_here", "token_invalid", "ok", "token_invalid"]);
    assert_eq!(report_of_sandboxed(host.path()).await, want, "as root, a new login, forged, a proof, its replay");
    let audit = fs::read_to_string(host.path().join("state/audit.log")).unwrap();
    assert!(audit.contains("silence") && !audit.contains("exec"), "{audit}");
}

#[tokio::test]
#[ignore = "needs root: run `make unit-as-root`"]
async fn the_privileged_process_kills_a_sandboxed_process_whose_message_is_too_long() {
    in_sandboxed(async || {
        let sandboxed = SandboxedProcess::enter().unwrap();
        send(&sandboxed, &u32::try_from(TO_PRIVILEGED_BYTES_MAX + 1).unwrap().to_be_bytes());
        std::future::pending::<()>().await;
    });
    let error = run_privileged(host().path()).await.to_string();
    assert!(error.contains("invalid message"), "{error}");
}
