//! A WebSocket on a topology, as a browser opens it. Applies the diffs to a view.

use std::collections::BTreeMap;
use std::net::TcpStream;
use std::panic::resume_unwind;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;
use tungstenite::client::IntoClientRequest;
use tungstenite::{Error, Message, WebSocket};

use super::api::{Api, View, label};
use crate::wait::{WAIT_MAX, wait_for};

/// Timeout of one read. After each read, the caller's time limit is checked.
const READ_TIMEOUT: Duration = Duration::from_millis(50);

/// A change that a diff made to one node. The text is the node's label.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NodeChange {
    Add(String),
    Update(String),
    Remove(String),
}

/// An open WebSocket, and the view after all diffs so far.
pub struct TopologyWebSocket {
    socket: WebSocket<TcpStream>,
    nodes: BTreeMap<String, Value>,
    changes: Vec<NodeChange>,
}

impl TopologyWebSocket {
    /// Opens the WebSocket of a topology, for example `containers`, with a query, for example `t=1s&stopped=both`. Then
    /// reads the first diff, which contains the whole view.
    #[track_caller]
    pub fn open(api: &Api, topology: &str, query: &str) -> Self {
        let url = format!("{}/api/topology/{topology}/ws?{query}", api.url().replacen("http", "ws", 1));
        let stream = TcpStream::connect((api.address(), 4040)).expect("the peer serves");
        stream.set_nodelay(true).expect("a connected socket");
        let mut request = url.into_client_request().expect("the address is well-formed");
        if let Some(authorization) = api.authorization() {
            request.headers_mut().insert("Authorization", authorization.parse().expect("a token is ASCII"));
        }
        let (socket, _) = tungstenite::client::client(request, stream)
            .unwrap_or_else(|error| panic!("WebSocket of {topology}: {error}"));
        socket.get_ref().set_read_timeout(Some(READ_TIMEOUT)).expect("a timeout above zero");
        let mut watch = Self { socket, nodes: BTreeMap::new(), changes: Vec::new() };
        let first = watch.next_diff(Duration::from_secs(20)).expect("the first diff comes at once");
        assert_eq!(first["reset"], true, "the first diff contains the whole view: {first}");
        watch
    }

    /// The view after all diffs so far.
    pub fn view(&self) -> View {
        View::new(self.nodes.clone())
    }

    /// Returns all changes since the last call.
    pub fn take_changes(&mut self) -> Vec<NodeChange> {
        std::mem::take(&mut self.changes)
    }

    /// Reads diffs until `accept` returns `Ok` for the view. Returns the time at which `accept` succeeded.
    #[track_caller]
    pub fn wait_until(&mut self, what: &str, mut accept: impl FnMut(&View) -> Result<(), String>) -> Instant {
        let end = Instant::now() + WAIT_MAX;
        loop {
            let view = self.view();
            let Err(why) = accept(&view) else {
                return Instant::now();
            };
            let rest = end.saturating_duration_since(Instant::now());
            if self.next_diff(rest).is_none() {
                panic!("{what}: not within {WAIT_MAX:?}: {why}; changes {:?}", self.changes);
            }
        }
    }

    /// Runs `work` on another thread, and reads diffs meanwhile. Reading also responds to the peer's pings. Without these
    /// responds, the peer would close the connection.
    pub fn read_during<T: Send>(&mut self, work: impl FnOnce() -> T + Send) -> T {
        thread::scope(|scope| {
            let worker = scope.spawn(work);
            while !worker.is_finished() {
                self.next_diff(READ_TIMEOUT);
            }
            worker.join().unwrap_or_else(|panic| resume_unwind(panic))
        })
    }

    /// Waits for the next diff, applies it and returns it. `None` if no diff comes within `bound`.
    #[track_caller]
    fn next_diff(&mut self, bound: Duration) -> Option<Value> {
        let end = Instant::now() + bound;
        while Instant::now() < end {
            match self.socket.read() {
                Ok(Message::Text(text)) => {
                    let diff = serde_json::from_str(&text).expect("a diff is JSON");
                    self.apply(&diff);
                    return Some(diff);
                }
                Ok(Message::Close(frame)) => panic!("the peer closed the WebSocket: {frame:?}"),
                Ok(_) => {}
                Err(Error::Io(error)) if is_timeout(&error) => {}
                Err(error) => panic!("WebSocket: {error}"),
            }
        }
        None
    }

    /// Reads and ignores all messages until the connection ends.
    #[track_caller]
    pub fn wait_end(&mut self) {
        wait_for("the end of the WebSocket", || match self.socket.read() {
            Err(Error::Io(error)) if is_timeout(&error) => Err("still open".to_owned()),
            Ok(Message::Close(_)) | Err(_) => Ok(()),
            Ok(message) => Err(format!("received {message}")),
        });
    }

    fn apply(&mut self, diff: &Value) {
        if diff["reset"] == true {
            self.nodes.clear();
        }
        for (list, change) in [("add", NodeChange::Add as fn(String) -> NodeChange), ("update", NodeChange::Update)] {
            for node in diff[list].as_array().into_iter().flatten() {
                let id = node["id"].as_str().expect("a node has an id");
                let known = self.nodes.insert(id.to_owned(), node.clone()).is_some();
                assert_eq!(known, list == "update", "{list} of {id}");
                self.changes.push(change(label(node).to_owned()));
            }
        }
        for id in diff["remove"].as_array().into_iter().flatten().filter_map(Value::as_str) {
            let node = self.nodes.remove(id).unwrap_or_else(|| panic!("remove of unknown {id}"));
            self.changes.push(NodeChange::Remove(label(&node).to_owned()));
        }
    }
}

fn is_timeout(error: &std::io::Error) -> bool {
    matches!(error.kind(), std::io::ErrorKind::WouldBlock | std::io::ErrorKind::TimedOut)
}
