//! Tests the commands on a host of a hosted service. In most tests, the token names a port that refuses connections.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};

use gossip::identity::secret::OperatorKey;
use node::service::{ServiceToken, TenantId, TokenId, TokenSecret};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::command::{run, said, scope};
use crate::fake_docker::FakeDocker;
use crate::fake_peer::{FakePeer, FakeResponse};

/// The port of the discard protocol, which no current system serves.
const URL: &str = "http://127.0.0.1:9";

/// Flags that leave only the sources that need no root.
const FEW_SOURCES: [&str; 5] = ["--no-docker", "--no-cri", "--no-ebpf", "--no-conntrack", "--no-names"];

fn token() -> String {
    let url = URL.parse().expect("a URL");
    ServiceToken { url, tenant: TenantId([1; 16]), id: TokenId([2; 8]), secret: TokenSecret([3; 32]) }.reveal()
}

/// Like [`scope`], without the proxy of this machine.
fn without_proxy(subcommand: &str, state_dir: &Path) -> Command {
    let mut command = scope(subcommand, state_dir);
    for (name, _) in std::env::vars().filter(|(name, _)| name.to_ascii_uppercase().ends_with("_PROXY")) {
        command.env_remove(name);
    }
    command
}

/// All that a command has printed.
fn printed(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), said(output))
}

fn write(directory: &Path, name: &str, text: &str) -> String {
    let path = directory.join(name);
    fs::write(&path, text).expect("a new file");
    path.display().to_string()
}

/// Repeats `attempt` until it returns something.
fn wait_for<T>(what: &str, attempt: impl Fn() -> Option<T>) -> T {
    testkit::wait::wait_for(what, || attempt().ok_or_else(String::new))
}

/// A peer in the background. Dropping it stops the peer.
struct ServiceHost {
    state_dir: TempDir,
    /// The output of `scope launch --detach`.
    greeting: String,
}

impl ServiceHost {
    fn launch(flags: &[&str]) -> Self {
        Self::launch_with(&token(), flags)
    }

    fn launch_with(token: &str, flags: &[&str]) -> Self {
        let state_dir = tempfile::tempdir().expect("a directory");
        let mut command = without_proxy("launch", state_dir.path());
        command.args(["--detach", "--service-token", token]).args(FEW_SOURCES).args(flags);
        let launch = run(command.envs(["SCOPE_SECRET", "SCOPE_PEERS", "SCOPE_OPERATOR"].map(|empty| (empty, ""))));
        let host = Self { state_dir, greeting: printed(&launch) };
        assert_eq!(launch.status.code(), Some(0), "{}", host.greeting);
        host
    }

    fn run(&self, subcommand: &str, arguments: &[&str]) -> Output {
        run(without_proxy(subcommand, self.state_dir.path()).args(arguments))
    }

    fn file(&self, name: &str) -> String {
        fs::read_to_string(self.state_dir.path().join(name)).expect("a file of the peer")
    }

    fn pid(&self) -> u64 {
        serde_json::from_str::<Value>(&self.file("run.json")).expect("JSON")["pid"].as_u64().expect("a pid")
    }

    /// Waits until the map has the process, and returns all that the API says about it.
    fn process(&self, pid: u64) -> String {
        let is_pid = |row: &Value| row["id"] == "pid" && row["value"] == *pid.to_string();
        let has_pid = |process: &&Value| process["metadata"].as_array().is_some_and(|rows| rows.iter().any(is_pid));
        wait_for("the process on the map", || {
            let listed = self.run("ps", &["processes", "--json", &format!("id:{pid}")]);
            let found: Value = serde_json::from_slice(&listed.stdout).expect("JSON");
            found["nodes"].as_array()?.iter().find(has_pid).map(Value::to_string)
        })
    }
}

impl Drop for ServiceHost {
    fn drop(&mut self) {
        let stop = self.run("stop", &[]);
        assert!(stop.status.success() || std::thread::panicking(), "{}", said(&stop));
    }
}

/// A command that runs until it is dropped.
struct Foreground(Child);

impl Foreground {
    /// Starts the command, and returns its lines up to the first one that contains `last`.
    fn start(command: &mut Command, last: &str) -> (Self, String) {
        let mut child = Self(command.stdout(Stdio::piped()).spawn().expect("cargo has built scope"));
        let mut output = BufReader::new(child.0.stdout.as_mut().expect("a pipe"));
        let mut text = String::new();
        while !text.contains(last) {
            assert_ne!(output.read_line(&mut text).expect("text"), 0, "the command has ended: {text}");
        }
        (child, text)
    }
}

impl Drop for Foreground {
    fn drop(&mut self) {
        // The command may have ended already.
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// The lines of the kernel's tables for the listening TCP sockets and the UDP sockets of a process.
fn open_ports(pid: u64) -> Vec<String> {
    const LISTEN: &str = "0A";
    let files = fs::read_dir(format!("/proc/{pid}/fd")).expect("a process of this user");
    let files: BTreeSet<PathBuf> = files.filter_map(|file| fs::read_link(file.ok()?.path()).ok()).collect();
    let mut ports = Vec::new();
    for table in ["tcp", "tcp6", "udp", "udp6"] {
        for line in fs::read_to_string(format!("/proc/{pid}/net/{table}")).unwrap_or_default().lines().skip(1) {
            let columns: Vec<&str> = line.split_ascii_whitespace().collect();
            let is_own = files.contains(Path::new(&format!("socket:[{}]", columns[9])));
            ports.extend((is_own && (table.starts_with("udp") || columns[3] == LISTEN)).then(|| line.to_owned()));
        }
    }
    ports
}

#[test]
fn a_host_opens_no_port_and_every_command_says_why_it_is_not_connected() {
    let host = ServiceHost::launch(&[]);
    assert_eq!(open_ports(host.pid()), [""; 0]);
    let status: Value = serde_json::from_slice(&host.run("status", &["--json"]).stdout).expect("JSON");
    assert_eq!(status["peers"]["mesh"]["service"], json!({ "url": URL, "connected": false }));
    let cause = status["peers"]["mesh"]["problems"][0].as_str().expect("the cause");
    assert!(cause.contains("127.0.0.1:9"), "{cause}");

    let status = host.run("status", &[]);
    let doctor = host.run("doctor", &[]);
    assert_eq!((status.status.code(), doctor.status.code()), (Some(0), Some(1)));
    for text in [&host.greeting, &printed(&status), &printed(&doctor)] {
        assert!(text.contains(cause) && text.contains("ot connected"), "{text}");
        assert!(!text.contains("4040") && !text.contains("4030"), "{text}");
    }
    assert!(host.greeting.contains("No other machine can control this host"), "{}", host.greeting);
    assert!(said(&host.run("login", &[])).contains("scope tenant invite"));
}

#[test]
fn the_token_and_the_password_of_the_proxy_appear_in_no_output_and_no_file() {
    let key = OperatorKey::generate().expect("random bytes").public().to_string();
    let host = ServiceHost::launch(&["--service-proxy", "http://anna:hunter2@127.0.0.1:9", "--operator", &key]);
    assert!(host.greeting.contains("People with the operator key can control this host"), "{}", host.greeting);
    let own_process = host.process(host.pid());
    assert!(own_process.contains("--service-token"), "{own_process}");
    let outputs = ["status", "doctor"].map(|command| printed(&host.run(command, &[])));
    let texts = [host.greeting.clone(), own_process, host.file("run.json"), host.file("scope.log")];
    for text in texts.iter().chain(&outputs) {
        assert!(!text.contains(&token()["scope-service1-".len()..][..40]) && !text.contains("hunter2"), "{text}");
    }
}

#[test]
fn the_api_of_a_host_has_no_arguments_if_they_are_redacted() {
    // `cat` ends when the test closes its input.
    let mut cat = Command::new("cat").args(["-", "/dev/null"]).stdin(Stdio::piped()).spawn().expect("a usual program");
    for (redacted, has_arguments) in [("env,labels", true), ("args", false)] {
        let process = ServiceHost::launch(&["--service-redact", redacted]).process(cat.id().into());
        assert!(process.contains("\"cat\""), "{process}");
        assert_eq!(process.contains("/dev/null"), has_arguments, "{redacted}: {process}");
    }
    cat.wait().expect("a child of this test");
}

#[test]
fn the_doctor_tries_to_reach_the_service_and_checks_no_port() {
    let state_dir = tempfile::tempdir().expect("a directory");
    let doctor = run(without_proxy("doctor", state_dir.path()).args(FEW_SOURCES).env("SCOPE_SERVICE_TOKEN", token()));
    let text = printed(&doctor);
    assert!(text.lines().any(|line| line.starts_with("  FAIL  service") && line.contains("127.0.0.1:9")), "{text}");
    assert!(!text.contains("page port") && !text.contains("mesh port"), "{text}");
}

#[test]
fn wrong_flags_are_refused_with_the_reason_and_without_the_secret() {
    let directory = tempfile::tempdir().expect("a directory");
    let token = token();
    let private = OperatorKey::generate().expect("random bytes").reveal();
    let private_file = write(directory.path(), "operator.key", &private);
    let with_token = ("SCOPE_SERVICE_TOKEN", token.as_str());
    let empty_token = ("SCOPE_SERVICE_TOKEN", "");
    let no_token = ("SCOPE_SERVICE_CA", "");
    // Columns: the command line, a variable, a part of the error.
    let cases: [(&[&str], (&str, &str), &str); 17] = [
        (&["launch", "db1"], with_token, "PEER cannot be used with a service token"),
        (&["launch", "--http-addr", ":4040"], with_token, "--http-addr cannot be used with a service token"),
        (&["launch", "--demo", "5"], with_token, "--demo cannot be used with a service token"),
        (&["launch", "--service-token", &token], ("SCOPE_SECRET", "x"), "$SCOPE_SECRET cannot be used with"),
        (&["launch", "--service-token", &token], ("SCOPE_NO_PROBE", "1"), "$SCOPE_NO_PROBE cannot be used with"),
        (&["launch", "--service-token", "x"], ("SCOPE_NO_PROBE", "0"), "--service-token or $SCOPE_SERVICE_TOKEN"),
        (&["launch", "--service-token", ""], empty_token, "--service-token or $SCOPE_SERVICE_TOKEN"),
        (&["launch", "--service-token-file", &token], empty_token, "--service-token-file scope-service1-***"),
        (&["launch", "--operator", "operator.pub"], no_token, "required arguments were not provided"),
        (&["launch", "--service-redact", "env"], no_token, "required arguments were not provided"),
        (&["launch", "--service-ca", "ca.pem"], no_token, "required arguments were not provided"),
        (&["launch", "--operator", &private], with_token, "must never be on a host"),
        (&["launch", "--operator", &private_file], with_token, "must never be on a host"),
        (&["open", "db1"], with_token, "HOST cannot be used with a service token"),
        (&["open"], no_token, "<HOST>"),
        (&["launch"], empty_token, "--service-token or $SCOPE_SERVICE_TOKEN"),
        (&["doctor"], ("SCOPE_SECRET", ""), "the secret is empty"),
    ];
    for (arguments, (variable, value), reason) in cases {
        let refused = run(without_proxy(arguments[0], directory.path()).args(&arguments[1..]).env(variable, value));
        let text = printed(&refused);
        assert!(!refused.status.success() && text.contains(reason), "{arguments:?}: {text}");
        assert!(!text.contains(&token) && !text.contains(&private), "{arguments:?}: {text}");
    }
}

#[test]
fn the_unit_of_systemd_and_the_printed_settings_contain_no_secret() {
    let directory = tempfile::tempdir().expect("a directory");
    let key = OperatorKey::generate().expect("random bytes").public().to_string();
    let [token_file, key_file] =
        [("token", &token()), ("operator.pub", &key)].map(|(name, text)| write(directory.path(), name, text));
    let install = |arguments: &[&str]| {
        printed(&run(Command::new(env!("CARGO_BIN_EXE_scope"))
            .env_clear()
            .args(["install", "--print", "--detach", "--state-dir"])
            .arg(directory.path())
            .args(arguments)))
    };
    let unit = install(&["--service-token-file", &token_file, "--operator", &key_file, "--service-redact", "env,args"]);
    assert!(unit.contains(" launch\n") && unit.contains(&format!("SCOPE_SERVICE_TOKEN_FILE={token_file}\n")), "{unit}");
    let unit = install(&["--service-token", &token(), "--service-proxy", "http://a:b@c:1"]);
    assert!(unit.contains("SCOPE_SERVICE_TOKEN=***") && !unit.contains(&token()) && !unit.contains("a:b@"), "{unit}");
}

#[test]
fn the_container_gets_the_token_as_a_file_and_the_authorities_and_the_proxy() {
    let report = api::peers::MeshReport {
        mesh: api::peers::LocalPeerReport {
            service: Some(api::peers::ServiceReport { url: URL.to_owned(), connected: true }),
            ..Default::default()
        },
        ..Default::default()
    };
    let peer = FakePeer::start(move |_| FakeResponse::Json(200, json!(report)));
    let state_dir = peer.state_dir();
    // The peer in the container has not started yet.
    fs::remove_file(state_dir.join("run.json")).expect("the fake peer has written it");
    let docker = FakeDocker::start(([127, 0, 0, 1], 0).into(), json!({}));
    let key = OperatorKey::generate().expect("random bytes").public().to_string();
    let [ca, authorities, key_file] =
        ["ca.pem", "authorities.pem", "operator.pub"].map(|name| write(state_dir, name, &key));
    let mut launch = without_proxy("launch", state_dir);
    launch.args(["--container", "--service-token", &token(), "--service-ca", &ca, "--operator", &key_file]);
    launch.arg(format!("--docker-host=unix://{}", docker.socket().display())).env_remove("DOCKER_HOST");
    let launch = run(launch.env("SSL_CERT_FILE", &authorities).env("https_proxy", "http://proxy:3128"));
    assert!(printed(&launch).contains(&format!("Connected to the service at {URL}.")), "{}", printed(&launch));

    let created = docker.requests().into_iter().find(|request| request.target.starts_with("POST /containers/create"));
    let created: Value = serde_json::from_slice(&created.expect("a container").body).expect("JSON");
    assert!(!created.to_string().contains(&token()), "{created}");
    let command: Vec<String> = serde_json::from_value(created["Cmd"].clone()).expect("texts");
    let token_file = command.iter().find_map(|word| word.strip_prefix("--service-token-file=")).expect("the flag");
    assert_eq!(fs::read_to_string(token_file).expect("the stored token"), token());
    assert!(
        command.contains(&format!("--operator={key}")) && command.contains(&format!("--service-ca={ca}")),
        "{command:?}"
    );
    assert_eq!(created["Env"], json!([format!("SSL_CERT_FILE={authorities}"), "https_proxy=http://proxy:3128"]));
    let mounts = created["HostConfig"]["Mounts"].as_array().expect("a list");
    assert!([ca, authorities].iter().all(|file| mounts.iter().any(|mount| mount["Source"] == *file)), "{mounts:?}");
}

#[test]
fn commands_reach_a_host_through_scope_open_with_and_without_their_own_key() {
    let [service_dir, operator_dir] = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
    let service_dir = service_dir.path();
    let operator_dir = operator_dir.path();
    let _service =
        Foreground::start(scope("serve", service_dir).args(["--http-addr", "127.0.0.1:0"]), "The service is at");
    let [_, token] = ["add", "token"].map(|command| run(scope("tenant", service_dir).args([command, "shop"])).stdout);
    let token = String::from_utf8(token).expect("a token");
    let key = OperatorKey::generate().expect("random bytes");
    let key_file = write(operator_dir, "operator.key", &key.reveal());
    fs::set_permissions(&key_file, fs::Permissions::from_mode(0o600)).expect("the owner may change the mode");

    let flags = ["--hostname", "web1", "--controls", "host", "--operator", &key.public().to_string()];
    let host = ServiceHost::launch_with(token.trim(), &flags);
    assert!(host.greeting.contains("Connected to the service"), "{}", host.greeting);
    let doctor = printed(&host.run("doctor", &["--service-token", token.trim()]));
    assert!(doctor.contains("accepts the token"), "{doctor}");

    let mut open = without_proxy("open", operator_dir);
    open.args(["--no-browser", "--key", &key_file]).env("SCOPE_SERVICE_TOKEN", &token);
    drop(Foreground::start(&mut open, "this token is for hosts"));
    let viewer_token = run(scope("tenant", service_dir).args(["token", "shop", "--viewer"])).stdout;
    open.env("SCOPE_SERVICE_TOKEN", String::from_utf8(viewer_token).expect("a token"));
    let (_open, greeting) = Foreground::start(&mut open, "#login=");
    assert!(greeting.contains("Connected to the service"), "{greeting}");
    wait_for("the host on the map", || {
        printed(&run(scope("ps", operator_dir).arg("hosts"))).contains("web1").then_some(())
    });
    for (earlier, own_key) in [&[][..], &["--key", &key_file]].into_iter().enumerate() {
        let input = fs::File::open(write(operator_dir, "input", "exit\n")).expect("a new file");
        let shell = run(scope("exec", operator_dir).args(own_key).args(["--interactive", "web1/"]).stdin(input));
        // Whether a shell can start depends on the machine. The audit log shows that the host has accepted the request.
        let audit = host.file("audit.log") + &host.file("audit.failures.log");
        let accepted = audit.lines().filter(|line| {
            line.contains("of the operator") && line.contains(r#""action":"shell""#) && line.contains("durationMs")
        });
        assert_eq!(accepted.count(), earlier + 1, "{own_key:?}: {}", printed(&shell));
    }
}

#[test]
fn a_service_token_replaces_the_settings_of_a_joined_mesh() {
    let state_dir = tempfile::tempdir().expect("a directory");
    let settings = "SCOPE_PEERS=db1\nSCOPE_SECRET_FILE=/etc/scope/join.secret\nSCOPE_NO_NAMES=1\n";
    let settings = write(state_dir.path(), "settings", settings);
    fs::set_permissions(settings, fs::Permissions::from_mode(0o600)).expect("our own file");
    let token = write(state_dir.path(), "token", &token());

    let output =
        run(without_proxy("install", state_dir.path()).args(["--print", "--detach", "--service-token-file", &token]));
    let text = printed(&output);
    assert!(output.status.success(), "{text}");
    let removed = text.lines().filter_map(|line| line.strip_prefix("# Removed from ")?.rsplit(' ').next());
    assert_eq!(Vec::from_iter(removed), ["SCOPE_PEERS", "SCOPE_SECRET_FILE"], "{text}");
}
