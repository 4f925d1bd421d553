//! Three network namespaces of this process: a client, a server, and a gateway with NAT between them.
//!
//! ```text
//! client 10.40.0.2, fd40::2 -- 10.40.0.1, fd40::1 gateway 10.41.0.1, fd41::1 -- 10.41.0.2, fd41::2 server
//! ```

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Instant;

use rustix::thread::gettid;
use testwait::WAIT_MAX;

use testnetns::enter_new_netns;

/// Address translation of the gateway. Its TCP port 8080 and its UDP port 5300 lead to the server. Its TCP port 8090 leads
/// back to the client (hairpin). Packets from the client to TCP port 81 and UDP port 54 get the gateway's own source address
/// (masquerade).
const RULES: &str = "
table inet nat {
    chain prerouting {
        type nat hook prerouting priority dstnat;
        ip daddr 10.40.0.1 tcp dport 8080 dnat ip to 10.41.0.2:80
        ip daddr 10.40.0.1 udp dport 5300 dnat ip to 10.41.0.2:53
        ip daddr 10.40.0.1 tcp dport 8090 dnat ip to 10.40.0.2:90
        ip6 daddr fd40::1 tcp dport 8080 dnat ip6 to [fd41::2]:80
        ip6 daddr fd40::1 udp dport 5300 dnat ip6 to [fd41::2]:53
    }
    chain postrouting {
        type nat hook postrouting priority srcnat;
        ip saddr 10.40.0.0/24 ip daddr 10.40.0.0/24 masquerade
        ip saddr 10.40.0.0/24 tcp dport 81 masquerade
        ip saddr 10.40.0.0/24 udp dport 54 masquerade
    }
}";

/// A thread in its own network namespace that runs jobs.
pub(crate) struct TestNetns {
    jobs: mpsc::Sender<Box<dyn FnOnce() + Send>>,
}

impl TestNetns {
    fn new() -> Self {
        let (jobs, todo) = mpsc::channel::<Box<dyn FnOnce() + Send>>();
        std::thread::spawn(move || {
            enter_new_netns();
            for job in todo {
                job();
            }
        });
        Self { jobs }
    }

    /// Runs `job` in the namespace and waits for its result.
    pub(crate) fn run<T: Send + 'static>(&self, job: impl FnOnce() -> T + Send + 'static) -> T {
        let (sender, result) = mpsc::channel();
        self.jobs.send(Box::new(move || drop(sender.send(job())))).expect("the thread runs");
        result.recv().expect("the job did not panic")
    }
}

/// The three namespaces.
pub(crate) struct TestNetwork {
    pub(crate) client: TestNetns,
    pub(crate) gateway: TestNetns,
    pub(crate) server: TestNetns,
}

impl TestNetwork {
    pub(crate) fn new() -> Self {
        let [client, gateway, server] = [TestNetns::new(), TestNetns::new(), TestNetns::new()];
        for (place, net) in [(&client, 40), (&server, 41)] {
            let thread = place.run(|| gettid().as_raw_nonzero());
            gateway.run(move || {
                ip(&format!("link add net{net} type veth peer name up0 netns {thread}"));
                addresses(&format!("net{net}"), net, 1);
            });
            place.run(move || {
                addresses("up0", net, 2);
                ip(&format!("-4 route add default via 10.{net}.0.1"));
                ip(&format!("-6 route add default via fd{net}::1"));
            });
        }
        gateway.run(|| {
            for switch in ["ipv4/ip_forward", "ipv6/conf/all/forwarding"] {
                std::fs::write(format!("/proc/sys/net/{switch}"), "1").expect("forwarding can be turned on");
            }
        });
        // These connections are not tracked, because the rules do not exist yet.
        client.run(|| ["10.41.0.2:9", "[fd41::2]:9"].map(wait_reached));
        gateway.run(|| nft(RULES));
        Self { client, gateway, server }
    }

    /// Connects from the client's `port` to the address `named`. The connection arrives at a listener in `place` with the
    /// address `real`. Both ends have sent data.
    pub(super) fn connect(&self, place: &TestNetns, port: u16, named: &str, real: &str) -> Connection {
        let named: SocketAddr = addr(named);
        let real: SocketAddr = addr(real);
        let listener = place.run(move || listen(real));
        let there = self.client.run(move || dial(client_of(named, port), named));
        let here = listener.accept().expect("the connection arrives").0;
        let mut connection = Connection { there, here };
        connection.exchange();
        connection
    }

    /// Sends a UDP query from the client's `port` to the address `named`. The query arrives at a socket of the server
    /// with the address `real`, and the server responds to it.
    pub(super) fn ask(&self, port: u16, named: &str, real: &str) -> UdpPair {
        let named: SocketAddr = addr(named);
        let real: SocketAddr = addr(real);
        let here = self.server.run(move || UdpSocket::bind(real).expect("the port is free"));
        let there = self.client.run(move || UdpSocket::bind(client_of(named, port)).expect("the port is free"));
        let pair = UdpPair { there, here };
        pair.exchange(named);
        pair
    }
}

/// Both ends of a connection through the gateway.
pub(super) struct Connection {
    pub(super) there: TcpStream,
    pub(super) here: TcpStream,
}

impl Connection {
    fn exchange(&mut self) {
        self.there.write_all(b"ask").expect("the other end is there");
        self.here.read_exact(&mut [0; 3]).expect("asked");
        self.here.write_all(b"answer").expect("the other end is there");
        self.there.read_exact(&mut [0; 6]).expect("answered");
    }

    /// Closes the client's end first. Each end waits until the other end has closed the connection.
    pub(super) fn close(mut self) {
        self.there.shutdown(std::net::Shutdown::Write).expect("it is open");
        assert_eq!(self.here.read(&mut [0]).expect("the end"), 0);
        drop(self.here);
        assert_eq!(self.there.read(&mut [0]).expect("the end"), 0);
    }
}

/// Two UDP sockets that are not connected.
pub(super) struct UdpPair {
    pub(super) there: UdpSocket,
    pub(super) here: UdpSocket,
}

impl UdpPair {
    pub(super) fn exchange(&self, named: SocketAddr) {
        for socket in [&self.there, &self.here] {
            socket.set_read_timeout(Some(WAIT_MAX)).expect("a valid time");
        }
        self.there.send_to(b"ask", named).expect("there is a route");
        let (_, from) = self.here.recv_from(&mut [0; 9]).expect("asked");
        self.here.send_to(b"answer", from).expect("there is a route");
        self.there.recv_from(&mut [0; 9]).expect("answered");
    }
}

pub(super) fn addr(text: &str) -> SocketAddr {
    text.parse().expect("an address and a port")
}

fn client_of(named: SocketAddr, port: u16) -> SocketAddr {
    let ip = if named.is_ipv4() { "10.40.0.2" } else { "fd40::2" };
    SocketAddr::new(ip.parse().expect("an address"), port)
}

fn listen(real: SocketAddr) -> TcpListener {
    TcpListener::bind(real).expect("the port is free")
}

/// Waits until `to`, where nobody listens, refuses a connection. A new link cannot be used until the kernel has found the
/// neighbour's address, which takes seconds if the kernel is busy.
fn wait_reached(to: &str) {
    let deadline = Instant::now() + WAIT_MAX;
    while let Err(error) = TcpStream::connect(to) {
        if error.kind() == ErrorKind::ConnectionRefused {
            return;
        }
        assert!(Instant::now() < deadline, "{to}: {error}");
    }
    panic!("{to}: somebody listens");
}

/// Connects from the address `from`.
fn dial(from: SocketAddr, to: SocketAddr) -> TcpStream {
    use rustix::net::{AddressFamily, SocketType, bind, connect, socket};
    let family = if from.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let client = socket(family, SocketType::STREAM, None).expect("a socket");
    bind(&client, &from).expect("the port is free");
    connect(&client, &to).expect("the gateway lets it through");
    TcpStream::from(client)
}

fn addresses(device: &str, net: u8, last: u8) {
    ip(&format!("address add 10.{net}.0.{last}/24 dev {device}"));
    ip(&format!("address add fd{net}::{last}/64 dev {device} nodad"));
    ip(&format!("link set {device} up"));
}

fn ip(arguments: &str) {
    run("ip", arguments.split_whitespace(), "");
}

pub(crate) fn nft(rules: &str) {
    run("nft", ["-f", "-"].into_iter(), rules);
}

/// Runs a program. A child process is in the network namespace of the thread that starts it.
fn run<'a>(program: &str, arguments: impl Iterator<Item = &'a str>, input: &str) {
    let path = std::env::var("PATH").unwrap_or_default() + ":/usr/sbin:/sbin"; // the PATH of some users lacks these folders
    let mut command = Command::new(program);
    command.args(arguments).env("PATH", path).stdin(Stdio::piped());
    let mut child = command.spawn().unwrap_or_else(|error| panic!("{program} cannot be run: {error}"));
    child.stdin.take().expect("piped").write_all(input.as_bytes()).expect("the program reads its input");
    assert!(child.wait().expect("the program ends").success(), "{command:?}");
}
