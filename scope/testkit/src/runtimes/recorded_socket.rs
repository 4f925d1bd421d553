//! Records what `scope` commands send to the peer on their machine, like somebody who can read the connection.

use std::fs;
use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;

use node::CONTROL_SOCKET;
use parking_lot::Mutex;

use crate::hosts::host::Namespaces;
use crate::peers::peer::STATE_DIR;

/// A state directory that looks like that of the running peer. Commands that use it reach the same peer.
pub const RECORDED_STATE_DIR: &str = "/run/recorded";

/// Commands need this file and the socket of the peer.
const RUN_FILE: &str = "run.json";

/// The recorded requests. Each connection has one.
pub struct RecordedSocket {
    /// The socket of the peer.
    peer: PathBuf,
    requests: Arc<Mutex<Vec<Vec<u8>>>>,
}

impl RecordedSocket {
    /// Creates [`RECORDED_STATE_DIR`] on a machine whose peer runs.
    pub fn create(machine: &Namespaces) -> Self {
        let [real, recorded] = [STATE_DIR, RECORDED_STATE_DIR].map(|directory| machine.path(directory));
        fs::create_dir(&recorded).expect("a host's own /run is writable");
        fs::copy(real.join(RUN_FILE), recorded.join(RUN_FILE)).expect("the peer runs");
        let listener = UnixListener::bind(recorded.join(CONTROL_SOCKET)).expect("the directory is new");
        let this = Self { peer: real.join(CONTROL_SOCKET), requests: Arc::default() };
        let peer = this.peer.clone();
        let requests = Arc::clone(&this.requests);
        // The thread waits for connections until the test process ends.
        thread::spawn(move || {
            for (number, client) in listener.incoming().enumerate() {
                requests.lock().push(Vec::new());
                let client = client.expect("a connection");
                let requests = Arc::clone(&requests);
                forward(client, &peer, move |bytes| {
                    requests.lock()[number].extend_from_slice(bytes);
                });
            }
        });
        this
    }

    /// The request that begins with this text, for example `POST `.
    #[track_caller]
    pub fn request(&self, start: &str) -> Vec<u8> {
        let requests = self.requests.lock();
        let found = requests.iter().find(|request| request.starts_with(start.as_bytes()));
        found.unwrap_or_else(|| panic!("no request {start}")).clone()
    }

    /// Sends the bytes of a recorded request to the peer again. Returns the response.
    #[track_caller]
    pub fn send_again(&self, request: &[u8]) -> String {
        let text = str::from_utf8(request).expect("requests are text");
        // With this header the response ends with the connection.
        let text = text.replacen("\r\n", "\r\nconnection: close\r\n", 1);
        let mut stream = UnixStream::connect(&self.peer).expect("the peer runs");
        stream.write_all(text.as_bytes()).expect("the peer reads");
        let mut response = String::new();
        stream.read_to_string(&mut response).expect("the peer responds");
        response
    }
}

/// Connects a client with the peer. `record` gets all bytes of the client, before the peer does.
fn forward(client: UnixStream, peer: &Path, record: impl Fn(&[u8]) + Send + 'static) {
    let peer = UnixStream::connect(peer).expect("the peer runs");
    let clone = |stream: &UnixStream| stream.try_clone().expect("a free file descriptor");
    let mut from_client = clone(&client);
    let mut to_peer = clone(&peer);
    let mut from_peer = peer;
    let mut to_client = client;
    // Errors mean that one of the two has closed the connection.
    thread::spawn(move || {
        let mut buffer = [0; 16 << 10];
        while let Ok(count @ 1..) = from_client.read(&mut buffer) {
            record(&buffer[..count]);
            if to_peer.write_all(&buffer[..count]).is_err() {
                break;
            }
        }
        let _ = to_peer.shutdown(Shutdown::Write);
    });
    thread::spawn(move || {
        let _ = io::copy(&mut from_peer, &mut to_client);
        let _ = to_client.shutdown(Shutdown::Both);
    });
}
