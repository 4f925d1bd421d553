//! Test hosts with controls. Their containers do not exist, and streams in memory connect the hosts.

use std::collections::HashMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use access::{AccessTokenId, Delegation, Issuer, Role, TokenClaims, TokenKey, TokenVerifier};
use data_encoding::BASE64URL_NOPAD;
use futures_util::{StreamExt, stream};
use host_controls::{
    ContainerChange, ContainerPhase, ContainerState, ControlError, ControlFuture, Environment, HostAccess,
    HostControls, LogOptions, Output, OutputChannel, OutputStream, ProcessState, Signal, Terminal, TerminalRequest,
    TerminalSession, TerminalSize, TerminalTarget,
};
use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;
use rpc::streams::{ByteStream, IncomingStream, PeerStreamFuture, PeerStreams, PeerUnreachable};
use serde_json::{Value, json};
use shared_settings::{Keypair, Settings, StoredSettings, Trust};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, DuplexStream, duplex};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, watch};
use topology::{HostId, ProcessId};
use ui::{
    Access, App, AuditLog, Controls, History, Https, KnownTokens, Listeners, PeerAbout, ProcessLink, RevokedTokens,
    SharedSettings, Tls,
};

use super::harness::{Response, Served, ask_on};

/// Public label of the test mesh.
pub(crate) const MESH: [u8; 16] = [7; 16];

/// ID of a running container. A test host has only this container and the following ones.
pub(crate) const WEB: &str = "web0";

/// ID of a stopped container.
pub(crate) const OLD: &str = "old0";

/// ID of a container that needs 20 seconds for each change.
pub(crate) const SLOW: &str = "slow";

/// ID of a privileged container.
pub(crate) const PRIVILEGED: &str = "priv0";

/// ID of a container that never stops.
pub(crate) const STUBBORN: &str = "stubborn";

/// A process in a container. All others run outside of containers.
pub(crate) const CONTAINED_PID: u32 = 2;

/// Start time of all processes.
pub(crate) const STARTED: u64 = 4711;

/// A host with controls.
pub(crate) struct TestHost {
    pub(crate) served: Served,
    pub(crate) fake: Arc<FakeHost>,
    pub(crate) revoked: RevokedTokens,
    pub(crate) settings: SharedSettings,
    pub(crate) key: TokenKey,
    id: String,
    directory: TempDir,
}

/// Options of a test host. The default is a host of a closed mesh that allows everything.
pub(crate) struct HostOptions {
    pub(crate) limit: Role,
    pub(crate) view_without_login: bool,
    pub(crate) has_operator_key: bool,
    pub(crate) tls: Option<Tls>,
    pub(crate) history: History,
    /// The key that its ID contains. Without it, the host verifies no settings.
    pub(crate) peer_key: Option<Keypair>,
}

impl Default for HostOptions {
    fn default() -> Self {
        Self {
            limit: Role::Host,
            view_without_login: false,
            has_operator_key: false,
            tls: None,
            history: History::default(),
            peer_key: None,
        }
    }
}

/// The key with which a host signs its own tokens.
pub(crate) fn host_key(id: &str) -> TokenKey {
    let seed = id.bytes().last().expect("an id");
    TokenKey::new(&[seed; 32], Issuer::Host(id.to_owned()))
}

pub(crate) fn operator_key(mesh: [u8; 16]) -> TokenKey {
    TokenKey::new(&[99; 32], Issuer::Operator { mesh })
}

/// A token for an hour.
pub(crate) fn login(role: Role) -> TokenClaims {
    let expires = Timestamp::now() + SignedDuration::from_hours(1);
    TokenClaims::new(AccessTokenId(role as u64 + 1), role, expires)
}

/// The key in a login link of the operator.
pub(crate) fn delegation(claims: TokenClaims) -> Delegation {
    Delegation::new(&operator_key(MESH), claims, [5; 32])
}

/// The token of a browser that has opened such a link on `peer-a`.
pub(crate) fn session(role: Role) -> String {
    delegation(login(role)).session(&host_key("peer-a"))
}

/// The header with a token.
pub(crate) fn bearer(token: &str) -> String {
    format!("Bearer {token}")
}

/// The sub-protocols of a terminal, with a token.
pub(crate) fn terminal_protocols(token: &str) -> String {
    let token = BASE64URL_NOPAD.encode(token.as_bytes());
    format!("v5.channel.k8s.io, base64url.bearer.authorization.scope.{token}")
}

impl TestHost {
    /// Starts the host `id`. Its name lacks the prefix `peer-`.
    pub(crate) async fn start(id: &str, mesh: &TestMesh, options: HostOptions) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let HostOptions { limit, view_without_login, has_operator_key, tls, history, peer_key } = options;
        let key = host_key(id);
        let operator = operator_key(MESH);
        let verifier = TokenVerifier::new(&key, Some((MESH, operator.public())), vec![id.to_owned()]);
        let fake = Arc::new(FakeHost::default());
        let revoked = RevokedTokens::open(directory.path().join("revoked.json")).expect("an empty list");
        let settings = peer_key.map_or_else(SharedSettings::default, |peer_key| {
            let trust = Trust::of_mesh(vec![(MESH, operator.public())], Vec::new());
            let none = Settings::restore(trust, StoredSettings::default(), topology::Timestamp(0));
            SharedSettings::new(none, peer_key, revoked.clone())
        });
        let controls = Controls {
            host: fake.clone(),
            peers: Arc::new(mesh.of(id)),
            verifier: Arc::new(verifier.expect("a key")),
            key: host_key(id),
            limit,
            view_without_login,
            single_sign_on: None,
            operator: has_operator_key.then_some(operator),
            revoked: revoked.clone(),
            known: KnownTokens::default(),
            settings: settings.clone(),
            audit: Some(AuditLog::open(directory.path()).expect("files")),
        };
        let local = UnixListener::bind(directory.path().join("control.sock")).expect("a socket");
        let peers = mesh.join(id);
        let about =
            PeerAbout { id: id.to_owned(), hostname: id.trim_start_matches("peer-").to_owned(), version: "0.1.0" };
        let keyless = Controls::none(&about);
        let of_sandboxed = Controls {
            peers: controls.peers.clone(),
            verifier: Arc::new(
                TokenVerifier::new(&keyless.key, Some((MESH, operator_key(MESH).public())), vec![id.to_owned()])
                    .expect("a key"),
            ),
            limit,
            view_without_login,
            operator: has_operator_key.then(|| operator_key(MESH)),
            revoked: revoked.clone(),
            settings: settings.clone(),
            ..keyless
        };
        let (to_privileged, from_sandboxed) = mpsc::channel(1);
        let (to_sandboxed, from_privileged) = mpsc::channel(1);
        let privileged = Some(ProcessLink { opened: to_privileged, accepted: from_privileged });
        let listeners = |http| Listeners { http: Some(http), tls: tls.clone(), privileged, peers: Some(peers) };
        let served = Served::start_with(id, Some(of_sandboxed), history, listeners).await;
        let https = tls.map(|tls| Https::new(served.address.port(), &tls).expect("a certificate"));
        let sandboxed = ProcessLink { opened: to_sandboxed, accepted: from_sandboxed };
        tokio::spawn(ui::serve_privileged(
            App::of_privileged(about, Access::default(), controls),
            https,
            local,
            sandboxed,
            served.stop.clone(),
        ));
        Self { served, fake, revoked, settings, key, id: id.to_owned(), directory }
    }

    /// Like [`session`], on this host.
    pub(crate) fn session(&self, role: Role) -> String {
        delegation(login(role)).session(&self.key)
    }

    /// The path of a route below `/api/hosts/{host}/`.
    pub(crate) fn path(&self, rest: &str) -> String {
        format!("/api/hosts/{}/{rest}", self.id)
    }

    /// Sends a request as root, over the local socket.
    pub(crate) async fn ask_as_root(&self, method: &str, path: &str, body: &Value) -> Response {
        let headers = [("host", "localhost"), ("content-type", "application/json")];
        ask_on(self.local_socket().await, method, path, &headers, &body.to_string()).await
    }

    /// Connects to the local socket.
    pub(crate) async fn local_socket(&self) -> UnixStream {
        UnixStream::connect(self.directory.path().join("control.sock")).await.expect("a socket")
    }

    /// Creates a one-time code.
    pub(crate) async fn code(&self, role: Role) -> String {
        let response = self.ask_as_root("POST", "/api/logins", &json!({ "role": role })).await;
        response.json()["code"].as_str().expect("a code").to_owned()
    }

    /// All lines of the audit file: who, what, target and result.
    pub(crate) fn audit(&self) -> Vec<[String; 4]> {
        self.audit_in("audit.log")
    }

    /// The same for one of the other files.
    pub(crate) fn audit_in(&self, file: &str) -> Vec<[String; 4]> {
        let text = std::fs::read_to_string(self.directory.path().join(file)).expect("a file");
        let lines = text.lines().map(|line| serde_json::from_str::<Value>(line).expect("a line is JSON"));
        lines
            .map(|line| ["who", "action", "target", "result"].map(|name| line[name].as_str().expect("text").to_owned()))
            .collect()
    }
}

/// Connects test hosts. Streams to unknown hosts fail.
#[derive(Clone, Default)]
pub(crate) struct TestMesh(Arc<Mutex<HashMap<String, mpsc::Sender<IncomingStream>>>>);

/// The mesh, as one host sees it.
struct MeshOf(TestMesh, HostId);

impl TestMesh {
    /// Adds a host. Returns the streams that others open to it.
    pub(crate) fn join(&self, id: &str) -> mpsc::Receiver<IncomingStream> {
        let (streams, incoming) = mpsc::channel(8);
        self.0.lock().insert(id.to_owned(), streams);
        incoming
    }

    fn of(&self, id: &str) -> MeshOf {
        MeshOf(self.clone(), HostId::new(id).expect("an id"))
    }

    /// Opens a stream from one host to another one.
    pub(crate) async fn open(&self, from: &HostId, to: &str) -> Result<Box<dyn ByteStream>, PeerUnreachable> {
        let streams = self.0.lock().get(to).cloned();
        let streams = streams.ok_or_else(|| PeerUnreachable(format!("{to} does not respond at 10.0.0.9:4030")))?;
        let (near, far) = duplex(64 * 1024);
        let address = SocketAddr::from(([10, 0, 0, 1], 4030));
        let incoming = IncomingStream { peer: from.clone(), address, stream: Box::new(far) };
        streams.send(incoming).await.map_err(|_| PeerUnreachable(format!("{to} has stopped")))?;
        Ok(Box::new(near))
    }
}

impl PeerStreams for MeshOf {
    fn open(&self, peer: &HostId) -> PeerStreamFuture<'_> {
        let peer = peer.clone();
        Box::pin(async move { self.0.open(&self.1, peer.as_str()).await })
    }
}

/// Controls that record what people do.
pub(crate) struct FakeHost {
    actions: watch::Sender<Vec<String>>,
    /// Number of programs that run in terminals.
    pub(crate) running: watch::Sender<usize>,
    /// Number of bytes that programs have written to their terminals.
    pub(crate) written: watch::Sender<usize>,
    /// Number of requests for the state of a container.
    pub(crate) queries: AtomicUsize,
    /// Whether the programs `sleep` have woken up.
    pub(crate) awake: watch::Sender<bool>,
    resizes: watch::Sender<usize>,
}

impl Default for FakeHost {
    fn default() -> Self {
        Self {
            actions: watch::Sender::default(),
            running: watch::Sender::new(0),
            written: watch::Sender::new(0),
            queries: AtomicUsize::new(0),
            awake: watch::Sender::new(false),
            resizes: watch::Sender::new(0),
        }
    }
}

impl FakeHost {
    /// The actions of people since the last call.
    pub(crate) fn take_actions(&self) -> Vec<String> {
        self.actions.send_replace(Vec::new())
    }

    /// Waits until this action was recorded.
    pub(crate) async fn wait_for_action(&self, action: &str) {
        let done = |actions: &Vec<String>| actions.iter().any(|done| done == action);
        self.actions.subscribe().wait_for(done).await.expect("the sender exists");
    }

    /// Waits until terminals were resized this number of times.
    pub(crate) async fn wait_for_resizes(&self, number: usize) {
        self.resizes.subscribe().wait_for(|resizes| *resizes == number).await.expect("the sender exists");
    }

    /// Waits until this number of programs run.
    pub(crate) async fn wait_for_programs(&self, number: usize) {
        self.running.subscribe().wait_for(|running| *running == number).await.expect("the sender exists");
    }

    fn record(&self, action: String) {
        self.actions.send_modify(|actions| actions.push(action));
    }

    fn check(id: &str) -> Result<(), ControlError> {
        let is_known = [WEB, OLD, SLOW, PRIVILEGED, STUBBORN].contains(&id);
        is_known.then_some(()).ok_or_else(|| ControlError::NotFound(format!("there is no container {id}")))
    }
}

fn piece(channel: OutputChannel, text: &'static str) -> std::io::Result<Output> {
    Ok(Output { channel, bytes: text.into() })
}

impl HostControls for FakeHost {
    fn quote(&self, _: &str, _: u64) -> Option<logs::QuotedMessage> {
        logs::Explanation::of_last_message(&[logs::Line { text: "started".to_owned(), ..logs::Line::default() }])
            .map(|explanation| explanation.quote)
    }

    fn container(&self, id: &str) -> ControlFuture<'_, ContainerState> {
        self.queries.fetch_add(1, Ordering::Relaxed);
        let phase = if id == OLD { ContainerPhase::Exited } else { ContainerPhase::Running };
        let controls_host = (id == PRIVILEGED).then(|| "it is privileged".to_owned());
        let id = id.to_owned();
        let name = "web".to_owned();
        let state = ContainerState { id, name, phase, tty: false, open_stdin: false, controls_host };
        let known = Self::check(&state.id);
        Box::pin(async move { known.map(|()| state) })
    }

    fn change_object(&self, object: [String; 3], change: host_controls::ObjectChange) -> ControlFuture<'_, ()> {
        self.record(format!("{change:?} {object:?}"));
        Box::pin(std::future::ready(Ok(())))
    }

    fn change(&self, id: &str, change: ContainerChange) -> ControlFuture<'_, ()> {
        let id = id.to_owned();
        Box::pin(async move {
            Self::check(&id)?;
            if id == OLD && change == ContainerChange::Stop {
                return Err(ControlError::NotPossible("the container does not run".to_owned()));
            }
            if id == SLOW {
                tokio::time::sleep(Duration::from_secs(20)).await;
            }
            self.record(format!("{change:?} {id}"));
            if id == STUBBORN && change == ContainerChange::Stop {
                std::future::pending::<()>().await;
            }
            Ok(())
        })
    }

    fn inspect(&self, id: &str) -> ControlFuture<'_, Value> {
        let known = Self::check(id);
        Box::pin(async move { known.map(|()| json!({ "Name": "/web" })) })
    }

    fn environment(&self, id: &str) -> ControlFuture<'_, Environment> {
        let known = Self::check(id);
        Box::pin(async move { known.map(|()| Environment { variables: [("MODE".into(), "test".into())].into() }) })
    }

    fn logs(&self, id: &str, options: LogOptions) -> ControlFuture<'_, OutputStream> {
        self.record(format!("{options:?}"));
        let known = Self::check(id);
        let lines = [piece(OutputChannel::Stdout, "started\n"), piece(OutputChannel::Stderr, "no <b>disk</b>\n")];
        let lines = stream::iter(lines);
        let lines: OutputStream = match options.follow {
            true => Box::pin(lines.chain(stream::pending())),
            false => Box::pin(lines),
        };
        Box::pin(async move { known.map(|()| lines) })
    }

    /// The program `cat` is the default. `yes` writes without end, and `exit 3` ends at once. `sleep` reads no input until it wakes up,
    /// and then does the same as `cat`.
    fn terminal(&self, request: TerminalRequest, host_access: HostAccess) -> ControlFuture<'_, Terminal> {
        self.record(format!("{request:?}"));
        let (container, command) = match request.target {
            TerminalTarget::Exec { container, command, .. } => (container, command),
            TerminalTarget::Attach(container) => (container, Vec::new()),
            TerminalTarget::HostShell => (WEB.to_owned(), Vec::new()),
        };
        let access = if container == PRIVILEGED { host_access.map_err(ControlError::Forbidden) } else { Ok(()) };
        if let Err(error) = Self::check(&container).and(access) {
            return Box::pin(async { Err(error) });
        }
        let (input, typed) = duplex(1024);
        let written = self.written.clone();
        let words: Vec<_> = command.iter().map(String::as_str).collect();
        let (code, output): (i32, OutputStream) = match words[..] {
            ["exit", code] => (code.parse().expect("a number"), Box::pin(stream::empty())),
            ["yes"] => {
                let text = "y".repeat(10_000);
                let pieces = stream::repeat_with(move || {
                    written.send_modify(|bytes| *bytes += text.len());
                    Ok(Output { channel: OutputChannel::Stdout, bytes: text.clone().into() })
                });
                (0, Box::pin(pieces))
            }
            _ => {
                let mut awake = self.awake.subscribe();
                let sleeps = words == ["sleep"];
                let woken = async move {
                    if sleeps {
                        awake.wait_for(|awake| *awake).await.expect("the sender exists");
                    }
                    typed
                };
                let echo = |typed| {
                    stream::unfold(typed, async |mut typed: DuplexStream| {
                        let mut bytes = vec![0; 512];
                        let length = typed.read(&mut bytes).await.ok().filter(|length| *length > 0)?;
                        bytes.truncate(length);
                        Some((Ok(Output { channel: OutputChannel::Stdout, bytes: bytes.into() }), typed))
                    })
                };
                (0, Box::pin(stream::once(woken).flat_map(echo)))
            }
        };
        self.running.send_modify(|running| *running += 1);
        let session = Box::new(FakeSession {
            resizes: self.resizes.clone(),
            code,
            running: self.running.clone(),
            size: request.size,
        });
        Box::pin(async move { Ok(Terminal { input: Box::pin(input), output, session }) })
    }

    fn process(&self, pid: u32) -> ControlFuture<'_, ProcessState> {
        let id = ProcessId { pid, start: STARTED };
        Box::pin(async move { Ok(ProcessState { id, is_contained: pid == CONTAINED_PID, controls_host: None }) })
    }

    fn signal(&self, process: ProcessId, signal: Signal, host_access: HostAccess) -> ControlFuture<'_, ()> {
        let pid = process.pid;
        Box::pin(async move {
            if let (false, Err(reason)) = (pid == CONTAINED_PID, host_access) {
                return Err(ControlError::Forbidden(format!("process {pid} does not run in a container: {reason}")));
            }
            self.record(format!("{signal:?} {process:?}"));
            Ok(())
        })
    }
}

struct FakeSession {
    code: i32,
    running: watch::Sender<usize>,
    resizes: watch::Sender<usize>,
    size: TerminalSize,
}

impl TerminalSession for FakeSession {
    fn resize(&mut self, size: TerminalSize) -> ControlFuture<'_, ()> {
        self.size = size;
        self.resizes.send_modify(|resizes| *resizes += 1);
        Box::pin(async { Ok(()) })
    }

    /// If the terminal was resized, the exit code is its number of columns, so that tests see the new size.
    fn exit_code(&mut self) -> ControlFuture<'_, Option<i32>> {
        let code = if self.size.columns == 80 { self.code } else { self.size.columns.into() };
        Box::pin(async move { Ok(Some(code)) })
    }
}

impl Drop for FakeSession {
    fn drop(&mut self) {
        self.running.send_modify(|running| *running -= 1);
    }
}

/// The address `127.0.0.1` with the port of the server.
pub(crate) fn localhost(served: &Served) -> String {
    format!("{}:{}", Ipv4Addr::LOCALHOST, served.address.port())
}

/// The path of a file in `docs`.
pub(crate) fn docs(file: &str) -> PathBuf {
    PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs")).join(file)
}
