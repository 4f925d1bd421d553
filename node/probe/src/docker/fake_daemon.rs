//! A fake daemon for tests. It lists and inspects containers, and streams events and samples of CPU and memory use, with
//! HTTP/1.1 over a Unix socket. On demand it delays responses, ends the streams of samples, or crashes. After a crash, all
//! connections are closed and new connections are refused.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use parking_lot::{Mutex, MutexGuard};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{broadcast, watch};
use tokio::task::{JoinHandle, JoinSet};

/// Id of the image of all containers.
pub(super) const IMAGE: &str = "1111111111111111";

/// The first process of all running containers, unless [`FakeDaemon::set_process`] has set another one. The kernel assigns no pid that
/// large.
pub(super) const NO_PROCESS: u32 = 5_000_000;

/// State of the daemon. The ids of containers are short names like `a`, which the probe accepts.
struct FakeDaemonState {
    is_podman: bool,
    /// Name and status of each container, by its id.
    containers: BTreeMap<String, (String, String)>,
    /// First processes of containers, by the id of the container.
    processes: BTreeMap<String, u32>,
    image_tags: Vec<String>,
    /// Events so far, each with its time in seconds.
    history: Vec<(u64, String)>,
    /// Requests so far: `list`, `events`, `inspect:a`, …
    requests: Vec<String>,
    /// Requests that a socket proxy in front of the daemon refuses.
    refused: BTreeSet<String>,
    refusal: Refusal,
}

/// The reason that a socket proxy gives for a refusal.
pub(super) const REFUSAL: &str = "a rule forbids this";

/// How a socket proxy refuses a request.
#[derive(Clone, Copy, Debug)]
pub(super) enum Refusal {
    /// It responds with this status, and with [`REFUSAL`] in plain text.
    Response(&'static str),
    /// It closes the connection.
    HangUp,
}

/// A daemon at a socket in a temporary directory.
pub(super) struct FakeDaemon {
    socket: PathBuf,
    shared: Arc<SharedDaemonState>,
    server: Option<JoinHandle<()>>,
    _dir: tempfile::TempDir,
}

struct SharedDaemonState {
    world: Mutex<FakeDaemonState>,
    live: broadcast::Sender<String>,
    /// Requests whose responses are delayed.
    held: watch::Sender<BTreeSet<String>>,
    /// Number of open streams of samples.
    streams: watch::Sender<usize>,
    /// Ends the open streams of samples.
    end_streams: broadcast::Sender<()>,
}

impl FakeDaemon {
    /// A daemon with these containers, not started yet.
    pub(super) fn new(containers: &[(&str, &str)]) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let world = FakeDaemonState {
            is_podman: false,
            containers: BTreeMap::new(),
            processes: BTreeMap::new(),
            image_tags: vec!["toolbox:latest".to_owned()],
            history: Vec::new(),
            requests: Vec::new(),
            refused: BTreeSet::new(),
            refusal: Refusal::Response("403 Forbidden"),
        };
        let shared = SharedDaemonState {
            world: Mutex::new(world),
            live: broadcast::channel(1024).0,
            held: watch::channel(BTreeSet::new()).0,
            streams: watch::channel(0).0,
            end_streams: broadcast::channel(1).0,
        };
        let fake = Self { socket: dir.path().join("docker.sock"), shared: Arc::new(shared), server: None, _dir: dir };
        for (id, status) in containers {
            fake.put(id, status);
        }
        fake
    }

    /// Responds like podman from now on.
    pub(super) fn pose_as_podman(&self) {
        self.world().is_podman = true;
    }

    pub(super) fn host(&self) -> String {
        format!("unix://{}", self.socket.display())
    }

    pub(super) fn socket(&self) -> &Path {
        &self.socket
    }

    /// Starts to serve. The state of an earlier start is kept.
    pub(super) fn start(&mut self) {
        let _ = std::fs::remove_file(&self.socket);
        let listener = UnixListener::bind(&self.socket).expect("a free path");
        self.server = Some(tokio::spawn(serve(listener, Arc::clone(&self.shared))));
    }

    /// Closes all connections and refuses new ones. The socket file stays, as after a real crash.
    pub(super) async fn crash(&mut self) {
        let server = self.server.take().expect("started");
        server.abort();
        let _ = server.await;
    }

    /// Adds or changes a container, without an event.
    pub(super) fn put(&self, id: &str, status: &str) {
        let name = self.world().containers.get(id).map_or_else(|| id.to_owned(), |(name, _)| name.clone());
        self.world().containers.insert(id.to_owned(), (name, status.to_owned()));
    }

    /// Sets the first process of a container.
    pub(super) fn set_process(&self, id: &str, pid: u32) {
        self.world().processes.insert(id.to_owned(), pid);
    }

    pub(super) fn rename(&self, id: &str, name: &str) {
        self.world().containers.get_mut(id).expect("a container").0 = name.to_owned();
    }

    pub(super) fn remove(&self, id: &str) {
        self.world().containers.remove(id);
    }

    pub(super) fn tag(&self, tags: &[&str]) {
        self.world().image_tags = tags.iter().map(|tag| (*tag).to_owned()).collect();
    }

    /// Sends an event to all subscribers. Later subscribers get it if they ask for past events.
    pub(super) fn event(&self, kind: &str, action: &str, id: &str) {
        let event = json!({"Type": kind, "Action": action, "Actor": {"ID": id, "Attributes": {}}});
        let mut world = self.world();
        world.history.push((now_seconds(), format!("{event}\n")));
        let _ = self.shared.live.send(format!("{event}\n"));
    }

    /// Delays the responses to these requests until [`Self::release`].
    pub(super) fn hold(&self, requests: &[&str]) {
        self.shared.held.send_modify(|held| held.extend(requests.iter().map(|request| (*request).to_owned())));
    }

    /// Refuses these requests from now on, and allows all others.
    pub(super) fn refuse(&self, requests: &[&str]) {
        self.world().refused = requests.iter().map(|request| (*request).to_owned()).collect();
    }

    /// Changes how requests are refused.
    pub(super) fn refuse_with(&self, refusal: Refusal) {
        self.world().refusal = refusal;
    }

    /// Sends the delayed responses to this request.
    pub(super) fn respond(&self, request: &str) {
        self.shared.held.send_modify(|held| held.retain(|held| held != request));
    }

    /// Sends all delayed responses.
    pub(super) fn release(&self) {
        self.shared.held.send_modify(BTreeSet::clear);
    }

    /// Number of requests with this name so far.
    pub(super) fn count(&self, request: &str) -> usize {
        self.world().requests.iter().filter(|asked| *asked == request).count()
    }

    /// Removes the socket, as a daemon does when it stops.
    pub(super) async fn stop(&mut self) {
        self.crash().await;
        std::fs::remove_file(&self.socket).expect("the daemon has created it");
    }

    /// Ends all streams of samples. New streams may start.
    pub(super) fn end_streams(&self) {
        let _ = self.shared.end_streams.send(()); // an error means that there is no stream
    }

    /// Number of open streams of samples.
    pub(super) fn streams(&self) -> watch::Receiver<usize> {
        self.shared.streams.subscribe()
    }

    fn world(&self) -> MutexGuard<'_, FakeDaemonState> {
        self.shared.world()
    }
}

impl SharedDaemonState {
    fn world(&self) -> MutexGuard<'_, FakeDaemonState> {
        self.world.lock()
    }

    async fn wait_while_held(&self, request: &str) {
        let _ = self.held.subscribe().wait_for(|held| !names(held, request)).await;
    }
}

/// Whether the set has this request or its kind. The kind `inspect` stands for `inspect:a`, `inspect:b` and so on.
fn names(requests: &BTreeSet<String>, request: &str) -> bool {
    let kind = request.split(':').next().unwrap_or_default();
    requests.contains(request) || requests.contains(kind)
}

async fn serve(listener: UnixListener, shared: Arc<SharedDaemonState>) {
    let mut connections = JoinSet::new(); // an abort of this task drops the set and closes all connections
    while let Ok((stream, _)) = listener.accept().await {
        connections.spawn(respond(stream, Arc::clone(&shared)));
    }
}

async fn respond(mut stream: UnixStream, shared: Arc<SharedDaemonState>) -> std::io::Result<()> {
    let target = read_target(&mut stream).await?;
    let (path, query) = target.split_once('?').unwrap_or((&target, ""));
    let parts: Vec<&str> = path.trim_matches('/').split('/').collect();
    let request = match parts[..] {
        ["_ping"] => "ping".to_owned(),
        ["events"] => "events".to_owned(),
        ["containers", "json"] if query.contains("limit=1") => "list:short".to_owned(),
        ["containers", "json"] => "list".to_owned(),
        ["containers", id, "json"] => format!("inspect:{id}"),
        ["containers", id, "stats"] => format!("stats:{id}"),
        ["images", id, "json"] => format!("image:{id}"),
        _ => path.to_owned(),
    };
    let refusal = {
        let mut world = shared.world();
        world.requests.push(request.clone());
        names(&world.refused, &request).then_some(world.refusal)
    };
    match refusal {
        Some(Refusal::Response(status)) => {
            let response = format!("HTTP/1.1 {status}\r\nConnection: close\r\n\r\n{REFUSAL}\n");
            return stream.write_all(response.as_bytes()).await;
        }
        Some(Refusal::HangUp) => return Ok(()),
        None => {}
    }
    if request == "events" {
        shared.wait_while_held(&request).await;
        return stream_events(stream, &shared, query).await;
    }
    if request.starts_with("stats:") {
        return stream_samples(stream, &shared).await;
    }
    let body = body(&shared.world(), &parts); // created before the wait, so a delayed response is outdated
    shared.wait_while_held(&request).await;
    let (status, body) = body.map_or(("404 Not Found", json!({"message": "no such thing"})), |body| ("200 OK", body));
    let body = body.to_string();
    let length = body.len();
    let of_podman = if shared.world().is_podman { "Libpod-API-Version: 4.3.1\r\n" } else { "" };
    let head = format!("HTTP/1.1 {status}\r\n{of_podman}Connection: close\r\nContent-Length: {length}\r\n\r\n");
    stream.write_all((head + &body).as_bytes()).await
}

async fn read_target(stream: &mut UnixStream) -> std::io::Result<String> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await?);
    }
    let head = String::from_utf8_lossy(&head).into_owned();
    Ok(head.split(' ').nth(1).unwrap_or_default().to_owned())
}

fn body(world: &FakeDaemonState, parts: &[&str]) -> Option<Value> {
    Some(match parts {
        ["_ping"] => json!("OK"),
        ["containers", "json"] => world.containers.iter().map(|(id, row)| listed(id, row)).collect(),
        ["containers", id, "json"] => {
            let pid = world.processes.get(*id).copied().unwrap_or(NO_PROCESS);
            inspected(id, world.containers.get(*id)?, pid)
        }
        ["images", IMAGE, "json"] => json!({"Id": format!("sha256:{IMAGE}"), "RepoTags": world.image_tags, "Size": 5}),
        _ => return None,
    })
}

fn listed(id: &str, (name, status): &(String, String)) -> Value {
    json!({
        "Id": id, "Names": [format!("/{name}")], "Image": "toolbox", "ImageID": format!("sha256:{IMAGE}"),
        "State": status, "Status": "", "Created": 1_700_000_000
    })
}

/// Like the listed container, plus the host name and the first process, which only an inspection has.
fn inspected(id: &str, (name, status): &(String, String), pid: u32) -> Value {
    let pid = if status == "running" { pid } else { 0 };
    json!({
        "Id": id, "Name": format!("/{name}"), "Image": format!("sha256:{IMAGE}"),
        "State": {"Status": status, "Pid": pid}, "Config": {"Image": "toolbox", "Hostname": format!("in-{id}")}
    })
}

async fn stream_events(mut stream: UnixStream, shared: &SharedDaemonState, query: &str) -> std::io::Result<()> {
    let since = query.split('&').find_map(|pair| pair.strip_prefix("since=")?.parse().ok()).unwrap_or(u64::MAX);
    let (mut live, past) = {
        let world = shared.world(); // events are sent under this lock, so none is lost or sent twice
        let past: String =
            world.history.iter().filter(|(at, _)| *at >= since).map(|(_, event)| event.as_str()).collect();
        (shared.live.subscribe(), past)
    };
    stream.write_all(format!("HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{past}").as_bytes()).await?;
    while let Ok(event) = live.recv().await {
        stream.write_all(event.as_bytes()).await?;
    }
    Ok(())
}

async fn stream_samples(mut stream: UnixStream, shared: &SharedDaemonState) -> std::io::Result<()> {
    let sample = json!({
        "precpu_stats": {"cpu_usage": {"total_usage": 0}, "system_cpu_usage": 1000},
        "cpu_stats": {"cpu_usage": {"total_usage": 250}, "system_cpu_usage": 2000},
        "memory_stats": {"usage": 4096, "limit": 8192}
    });
    let mut end = shared.end_streams.subscribe();
    shared.streams.send_modify(|count| *count += 1);
    let said = stream.write_all(format!("HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{sample}\n").as_bytes()).await;
    tokio::select! {
        _ = stream.read_u8() => {} // until the client disconnects
        _ = end.recv() => {}
    }
    shared.streams.send_modify(|count| *count -= 1);
    said
}

fn now_seconds() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_secs()
}
