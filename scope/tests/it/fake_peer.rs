//! A peer for tests of commands. It has a run file and the local socket, and responds to requests as the test wants.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Read as _, Write as _};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::sync::Arc;
use std::thread;

use api::status::About;
use node::CONTROL_SOCKET;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tempfile::TempDir;
use tungstenite::WebSocket;
use tungstenite::handshake::derive_accept_key;
use tungstenite::protocol::Role;

/// Peer ID of the host with the fake peer.
pub(crate) const OWN_HOST: &str = "12D3KooWown";

/// Peer ID of another host.
pub(crate) const OTHER_HOST: &str = "12D3KooWother";

/// A running fake peer.
pub(crate) struct FakePeer {
    state_dir: TempDir,
    requests: Arc<Mutex<Vec<FakeRequest>>>,
}

/// A request that the peer has received.
#[derive(Clone, Debug, Default)]
pub(crate) struct FakeRequest {
    /// Method and path, for example `GET /api`.
    pub(crate) target: String,
    /// The headers. Their names are in lower case.
    pub(crate) headers: BTreeMap<String, String>,
    pub(crate) body: String,
}

/// A response of the peer.
pub(crate) enum FakeResponse {
    Json(u16, Value),
    Bytes(Vec<u8>),
    /// Opens a WebSocket and gives it to the function.
    Socket(Box<dyn FnOnce(WebSocket<UnixStream>) + Send>),
}

impl FakePeer {
    /// Starts a peer in a mesh with a secret. `response` gets all requests, except those for [`map`].
    pub(crate) fn start(response: impl Fn(&FakeRequest) -> FakeResponse + Send + Sync + 'static) -> Self {
        Self::start_in_mesh(false, response)
    }

    /// Like [`FakePeer::start`]. `is_open`: whether the mesh has no secret.
    pub(crate) fn start_in_mesh(
        is_open: bool,
        response: impl Fn(&FakeRequest) -> FakeResponse + Send + Sync + 'static,
    ) -> Self {
        let state_dir = tempfile::tempdir().expect("a directory");
        // The commands check that the process in the run file runs. So the file contains the process of this test.
        let run = json!({ "pid": std::process::id(), "start": start_time(), "http_addr": "127.0.0.1:4040" });
        fs::write(state_dir.path().join("run.json"), run.to_string()).expect("a new file");
        let listener = UnixListener::bind(state_dir.path().join(CONTROL_SOCKET)).expect("a new socket");
        let requests = Arc::new(Mutex::new(Vec::new()));
        let response = Arc::new(response);
        let log = requests.clone();
        thread::spawn(move || {
            for stream in listener.incoming() {
                let response = response.clone();
                let log = log.clone();
                let stream = stream.expect("the socket accepts connections");
                // The client may end at any time, so errors are normal.
                thread::spawn(move || serve(stream, is_open, &*response, &log));
            }
        });
        Self { state_dir, requests }
    }

    pub(crate) fn state_dir(&self) -> &Path {
        self.state_dir.path()
    }

    /// The requests so far, except those for [`map`].
    pub(crate) fn requests(&self) -> Vec<FakeRequest> {
        self.requests.lock().clone()
    }
}

/// A node with only the fields that each node has.
pub(crate) fn node(id: &str, label: &str) -> Value {
    json!({ "id": id, "label": label, "labelMinor": "", "rank": "", "shape": "" })
}

/// The responses about the peer and its map: container `web` on the own host, and `db` on another one.
fn map(target: &str, is_open: bool) -> Option<Value> {
    let container = |id: &str, name: &str, host_id: &str, host: &str| {
        let mut node = node(&format!("{id};<container>"), name);
        node["metadata"] =
            json!([{"id": "docker_container_state_human", "label": "", "priority": 0, "value": "Running"}]);
        node["parents"] = json!([{"id": format!("{host_id};<host>"), "label": host, "topologyId": "hosts"}]);
        node
    };
    let nodes = |nodes: &[Value]| {
        let nodes: serde_json::Map<String, Value> =
            nodes.iter().map(|node| (node["id"].as_str().expect("a text").to_owned(), node.clone())).collect();
        json!({ "nodes": nodes })
    };
    if let Some(wanted) = target.strip_prefix("GET /api/containers?name=") {
        let named = |id: &str, host: &str, name: &str| json!({ "id": id, "host": host, "name": name, "place": name, "subject": name, "state": "running", "isStale": false });
        let web = named("aaaa1111", OWN_HOST, "alpha/web");
        let db = named("bbbb2222", OTHER_HOST, "beta/db");
        return Some(match wanted.trim_end_matches("&groups=1") {
            "web" => json!([{ "name": "alpha/web", "containers": [web] }]),
            "db" => json!([{ "name": "beta/db", "containers": [db] }]),
            _ => json!([]),
        });
    }
    match target.strip_suffix("?q=").unwrap_or(target) {
        "GET /api" => Some(json!(About { id: OWN_HOST.into(), open_mesh: is_open, ..About::default() })),
        "GET /api/topology/containers" => Some(nodes(&[
            container("aaaa1111", "web", OWN_HOST, "alpha"),
            container("bbbb2222", "db", OTHER_HOST, "beta"),
        ])),
        "GET /api/topology/hosts" => {
            Some(nodes(&[node(&format!("{OWN_HOST};<host>"), "alpha"), node(&format!("{OTHER_HOST};<host>"), "beta")]))
        }
        _ => None,
    }
}

fn serve(
    mut stream: UnixStream,
    is_open: bool,
    response: &dyn Fn(&FakeRequest) -> FakeResponse,
    log: &Mutex<Vec<FakeRequest>>,
) -> io::Result<()> {
    let request = read(&mut stream)?;
    let response = match map(&request.target, is_open) {
        Some(json) => FakeResponse::Json(200, json),
        None => {
            log.lock().push(request.clone());
            response(&request)
        }
    };
    match response {
        FakeResponse::Json(status, json) => send(&mut stream, status, json.to_string().as_bytes()),
        FakeResponse::Bytes(bytes) => send(&mut stream, 200, &bytes),
        FakeResponse::Socket(session) => {
            let key = derive_accept_key(request.headers["sec-websocket-key"].as_bytes());
            write!(
                stream,
                "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
                 Sec-WebSocket-Accept: {key}\r\nSec-WebSocket-Protocol: {}\r\n\r\n",
                request.headers["sec-websocket-protocol"]
            )?;
            session(WebSocket::from_raw_socket(stream, Role::Server, None));
            Ok(())
        }
    }
}

fn read(stream: &mut UnixStream) -> io::Result<FakeRequest> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        let mut byte = [0];
        stream.read_exact(&mut byte)?;
        head.extend(byte);
    }
    let head = String::from_utf8(head).expect("requests are ASCII");
    let mut lines = head.lines();
    let target = lines.next().and_then(|line| line.strip_suffix(" HTTP/1.1")).expect("a request line").to_owned();
    let header = |line: &str| line.split_once(": ").map(|(name, value)| (name.to_ascii_lowercase(), value.to_owned()));
    let headers: BTreeMap<String, String> = lines.filter_map(header).collect();
    let mut body = vec![0; headers.get("content-length").map_or(0, |length| length.parse().expect("a number"))];
    stream.read_exact(&mut body)?;
    Ok(FakeRequest { target, headers, body: String::from_utf8(body).expect("JSON is UTF-8") })
}

fn send(stream: &mut UnixStream, status: u16, body: &[u8]) -> io::Result<()> {
    write!(stream, "HTTP/1.1 {status} -\r\nContent-Length: {}\r\nConnection: close\r\n\r\n", body.len())?;
    stream.write_all(body)
}

/// Start time of this process in clock ticks since boot, field 22 of `/proc/PID/stat`.
fn start_time() -> u64 {
    let stat = fs::read_to_string("/proc/self/stat").expect("Linux always has it");
    let (_, after_name) = stat.rsplit_once(") ").expect("the name ends with a parenthesis");
    after_name.split(' ').nth(19).and_then(|field| field.parse().ok()).expect("the start time")
}
