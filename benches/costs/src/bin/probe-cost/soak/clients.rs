//! Measures how much memory a peer needs for hundreds of clients of its web page, and whether it returns the memory afterwards.
//!
//! The host has 5,000 processes, so the report and the view of processes are megabytes large.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::net::UnixStream;
use std::thread;
use std::time::{Duration, Instant};

use costs::load;
use node::CONTROL_SOCKET;
use testkit::hosts::lab::Lab;
use testkit::peers::api::Api;
use testkit::peers::peer::{Peer, STATE_DIR};

use super::memory_check::{MemoryCheck, MemoryLimits};
use crate::table::megabytes;

/// Number of requests for the report.
const REPORTS: usize = 62;

/// Time for which clients stay connected. This is longer than the 10 s after which the peer closes the WebSocket of a
/// client that does not read.
const STAY: Duration = Duration::from_secs(15);

const LIMITS: MemoryLimits = MemoryLimits { is_limited_during_load: true, returned_within: Duration::from_secs(60) };

/// Headers with which a client opens a WebSocket.
const UPGRADE: &str = "upgrade: websocket\r\nconnection: upgrade\r\nsec-websocket-version: 13\r\nsec-websocket-key: \
                       dGhlIHNhbXBsZSBub25jZQ==\r\n";

/// Prints the memory of a peer before, during and after each kind of client. Returns whether it stayed within its limits.
pub(super) fn run() -> bool {
    let lab = Lab::named("probe-cost.clients");
    let host = lab.host("alpha");
    let world = load::quiet(&host, 5_000);
    let container = world.docker.run("terminal", &[], &["sleep", "1000000"]);
    let mut peer = Peer::launch(&host, &[]);
    let api = peer.api();
    world.wait_seen(&api);
    let mut check = MemoryCheck::of_idle_peer(peer.process().pid().expect("the peer runs"));
    let mut run = |what: &str, load: &(dyn Fn() + Sync)| check.run(what, LIMITS, load);

    run("62 requests for the report, one after another", &|| (0..REPORTS).for_each(|_| read_report(&api)));
    run("62 clients that read the report 3 times", &|| {
        for _ in 0..3 {
            thread::scope(|scope| (0..REPORTS).for_each(|_| drop(scope.spawn(|| read_report(&api)))));
        }
    });
    run("62 clients that do not read the report", &|| {
        stay((0..REPORTS).map(|_| ask(&api, "/api/report", "")).collect());
    });
    run("62 clients that do not read 62 different searches", &|| {
        let search = |number| format!("/api/topology/processes?unconnected=show&q=-other{number}");
        stay((0..REPORTS).map(|number| ask(&api, &search(number), "")).collect());
    });
    let processes = "/api/topology/processes/ws?unconnected=show";
    run("250 WebSockets that do not read", &|| {
        stay((0..250).map(|_| ask(&api, processes, UPGRADE)).collect());
    });
    run("64 WebSockets with 64 values of `t`", &|| {
        stay((1..=64).map(|seconds| ask(&api, &format!("{processes}&t={seconds}s"), UPGRADE)).collect());
    });
    run("256 WebSockets that read", &|| {
        let sockets: Vec<TcpStream> = (0..256).map(|_| ask(&api, "/api/topology/containers/ws", UPGRADE)).collect();
        thread::scope(|scope| sockets.into_iter().for_each(|socket| drop(scope.spawn(|| read_all(socket)))));
    });
    // The socket for the commands of root needs no token.
    let socket = host.namespaces().path(&format!("{STATE_DIR}/{CONTROL_SOCKET}"));
    let about = api.json("/api").expect("a response");
    let peer_id = about["id"].as_str().expect("a peer ID");
    let terminal = format!("/api/hosts/{peer_id}/containers/{container}/exec?tty=1");
    let terminal_upgrade = format!("{UPGRADE}sec-websocket-protocol: v5.channel.k8s.io\r\n");
    run("1,000 half-open terminals", &|| {
        let open = |_| {
            let stream = UnixStream::connect(&socket).expect("the peer listens");
            begin(stream, "localhost", &terminal, &terminal_upgrade)
        };
        stay((0..1000).map(open).collect());
    });
    run("1,024 idle connections", &|| stay((0..1024).map(|_| connect(&api)).collect()));
    run("256 clients that send their headers slowly", &|| send_slowly((0..256).map(|_| connect(&api)).collect()));

    println!("The report has {}.", megabytes(api.get("/api/report").expect("a report").1.len() as u64));
    check.is_passed()
}

fn read_report(api: &Api) {
    // With too many clients, some of them get the status 503.
    api.get("/api/report").expect("a response");
}

fn connect(api: &Api) -> TcpStream {
    TcpStream::connect((api.address(), 4040)).expect("the peer listens")
}

/// Sends a request, and reads only the first bytes of the response.
fn ask(api: &Api, path: &str, headers: &str) -> TcpStream {
    begin(connect(api), &api.address().to_string(), path, headers)
}

fn begin<S: Read + Write>(mut stream: S, host: &str, path: &str, headers: &str) -> S {
    // The peer may have closed the connection already.
    let request = format!("GET {path} HTTP/1.1\r\nhost: {host}\r\n{headers}\r\n");
    let _ = stream.write_all(request.as_bytes()).and_then(|()| stream.read(&mut [0; 12]));
    stream
}

/// Keeps the connections for a while without reading from them.
fn stay<S>(streams: Vec<S>) {
    thread::sleep(STAY);
    drop(streams);
}

/// Reads for a while, or until the peer closes the connection.
fn read_all(mut stream: TcpStream) {
    let start = Instant::now();
    stream.set_read_timeout(Some(Duration::from_secs(1))).expect("a timeout above zero");
    while start.elapsed() < STAY && !matches!(stream.read(&mut [0; 16 * 1024]), Ok(0)) {}
}

/// Sends a request that never ends, one byte per second on each connection.
fn send_slowly(mut streams: Vec<TcpStream>) {
    let header = b"GET / HTTP/1.1\r\nx-slow: ".iter().copied().chain(std::iter::repeat(b'x'));
    for byte in header.take(usize::try_from(STAY.as_secs()).expect("a few seconds")) {
        // The peer closes a connection whose headers take too long.
        streams.retain_mut(|stream| stream.write_all(&[byte]).is_ok());
        thread::sleep(Duration::from_secs(1));
    }
}
