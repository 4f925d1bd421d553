//! A receiver of notifications.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener};
use std::sync::mpsc::{self, Receiver};
use std::thread;

use serde_json::Value;

/// Starts a receiver at `address`, which can have the port 0. Returns its URL, and the documents that it gets at `/{secret}`.
pub fn start(address: impl Into<SocketAddr>, secret: &str) -> (String, Receiver<Value>) {
    let listener = TcpListener::bind(address.into()).expect("a free port");
    let (sender, receiver) = mpsc::channel();
    let url = format!("http://{}/{secret}", listener.local_addr().expect("a bound socket"));
    let request_line = format!("POST /{secret} HTTP/1.1");
    thread::spawn(move || {
        for mut client in listener.incoming().flatten().map(BufReader::new) {
            let head: Vec<_> =
                (&mut client).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
            assert_eq!(head[0], request_line);
            let length = head.iter().find_map(|line| line.strip_prefix("Content-Length: ")?.parse().ok());
            let document = serde_json::from_reader((&mut client).take(length.expect("a length"))).expect("JSON");
            client.get_mut().write_all(b"HTTP/1.1 204 No Content\r\n\r\n").expect("the sender waits");
            drop(sender.send(document));
        }
    });
    (url, receiver)
}
