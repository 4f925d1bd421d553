//! Starts a server with a small cluster, and sends requests to it.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::body::{Body, Bytes, to_bytes};
use axum::http::{HeaderMap, Request, StatusCode};
use futures_util::StreamExt;
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::{Error, Message};
use tokio_tungstenite::{MaybeTlsStream, WebSocketStream, connect_async};
use tokio_util::sync::CancellationToken;
use topology::cluster::ClusterWriter;
use topology::model::fact::{
    Container, ContainerState, Direction, Fact, Flow, FlowKey, FlowOwner, Host, Listener, ListenerKey, ProbeStatus,
    Process, Protocol, SourceState, SourceStatus,
};
use topology::model::graph::FactChange;
use topology::model::metrics::{HostMetrics, MetricBlock};
use topology::{Cluster, ContainerId, HostId, Netns, ProcessId, Timestamp};
use ui::{Access, App, Controls, History, Listeners, MeshReport, PeerAbout, Registry, serve};

/// Size of a response that the kernel cannot buffer completely. The kernel buffers up to 4 MiB at the sender (`tcp_wmem`). It
/// buffers less at the receiver, because that buffer grows only while the client reads.
pub(crate) const LARGE_BYTES: usize = 16 << 20;

/// A running server, and its cluster, which a test can change.
pub(crate) struct Served {
    pub(crate) address: SocketAddr,
    pub(crate) stop: CancellationToken,
    pub(crate) task: JoinHandle<std::io::Result<()>>,
    writer: ClusterWriter,
    cluster: watch::Sender<Cluster>,
    peers: watch::Sender<Arc<MeshReport>>,
}

/// A complete response.
#[derive(Debug)]
pub(crate) struct Response {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

impl Response {
    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|error| panic!("{error} in {:?}", self.body))
    }

    pub(crate) fn header(&self, name: &str) -> &str {
        self.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
    }
}

impl Drop for Served {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

impl Served {
    /// Starts a server whose cluster has one host, `a`.
    pub(crate) async fn start() -> Self {
        Self::start_with(peer().as_str(), None, History::default(), Listeners::from).await
    }

    /// Starts a server for the peer `id`, with controls, history and listeners.
    pub(crate) async fn start_with(
        id: &str,
        controls: Option<Controls>,
        history: History,
        listeners: impl FnOnce(TcpListener) -> Listeners,
    ) -> Self {
        Self::start_with_access(id, controls, history, listeners, Access::default()).await
    }

    /// Like [`Self::start_with`]. The name of the host replaces the names in `access`.
    pub(crate) async fn start_with_access(
        id: &str,
        controls: Option<Controls>,
        history: History,
        listeners: impl FnOnce(TcpListener) -> Listeners,
        access: Access,
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("bound");
        let mut writer = ClusterWriter::default();
        writer.apply(&peer(), facts().into_iter().map(put));
        writer.add_metrics(&peer(), [metrics()]);
        let (cluster, reader) = watch::channel(writer.cluster());
        let hostname = id.trim_start_matches("peer-").to_owned();
        let about = PeerAbout { id: id.to_owned(), hostname: hostname.clone(), version: "0.1.0" };
        let stop = CancellationToken::new();
        let (peers, of_mesh) = watch::channel(Arc::default());
        let access = Access { host_names: vec![hostname], ..access };
        let app = App::new(about, reader, of_mesh, Registry::default(), access).with_history(history);
        let app = match controls {
            Some(controls) => app.with_controls(controls),
            None => app,
        };
        let task = tokio::spawn(serve(listeners(listener), app, stop.clone()));
        Self { address, stop, task, writer, cluster, peers }
    }

    /// Replaces the state of the mesh.
    pub(crate) fn mesh(&self, peers: MeshReport) {
        self.peers.send_replace(Arc::new(peers));
    }

    /// Changes the cluster.
    pub(crate) fn write(&mut self, change: impl FnOnce(&mut ClusterWriter)) {
        change(&mut self.writer);
        self.cluster.send_replace(self.writer.cluster());
    }

    pub(crate) fn cluster(&self) -> Cluster {
        self.cluster.borrow().clone()
    }

    pub(crate) fn put(&mut self, fact: Fact) {
        self.write(|writer| writer.apply(&peer(), [put(fact)]));
    }

    pub(crate) fn measure(&mut self, block: MetricBlock) {
        self.write(|writer| writer.add_metrics(&peer(), [block]));
    }

    pub(crate) async fn get(&self, path: &str) -> Response {
        self.ask("GET", path, &[]).await
    }

    /// Sends one request on a new connection.
    pub(crate) async fn ask(&self, method: &str, path: &str, headers: &[(&str, &str)]) -> Response {
        self.send(method, path, headers, "").await
    }

    /// Sends one request with a body on a new connection.
    pub(crate) async fn send(&self, method: &str, path: &str, headers: &[(&str, &str)], body: &str) -> Response {
        let stream = TcpStream::connect(self.address).await.expect("the server listens");
        let own = self.address.to_string();
        let host = [("host", own.as_str())];
        let has_host = headers.iter().any(|(name, _)| *name == "host");
        let headers: Vec<_> = if has_host { headers.to_vec() } else { host.iter().chain(headers).copied().collect() };
        ask_on(stream, method, path, &headers, body).await
    }

    /// Sends one request. Returns when the response begins.
    pub(crate) async fn begin(&self, path: &str, headers: &[(&str, &str)]) -> hyper::Response<Incoming> {
        let stream = TcpStream::connect(self.address).await.expect("the server listens");
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.expect("HTTP/1.1");
        // The task ends when the response is dropped.
        tokio::spawn(connection);
        let mut request = Request::builder().uri(path);
        if headers.iter().all(|(name, _)| *name != "host") {
            request = request.header("host", self.address.to_string());
        }
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        sender.send_request(request.body(Body::empty()).expect("a well-formed request")).await.expect("a response")
    }

    /// Requests a response that is larger than the kernel's buffers, and reads only its first bytes.
    pub(crate) async fn ask_without_reading(&mut self) -> TcpStream {
        self.put(extra(&"x".repeat(LARGE_BYTES)));
        let mut stream = TcpStream::connect(self.address).await.expect("the server listens");
        stream.write_all(b"GET /api/topology/containers HTTP/1.1\r\nhost: a\r\n\r\n").await.expect("sent");
        let mut first = [0; 12];
        stream.read_exact(&mut first).await.expect("a response");
        assert_eq!(&first, b"HTTP/1.1 200");
        stream
    }

    /// Number of open connections, including the one of this request.
    pub(crate) async fn connections(&self) -> u64 {
        let metrics = self.get("/metrics").await;
        let text = std::str::from_utf8(&metrics.body).expect("text");
        let value = text.lines().find_map(|line| line.strip_prefix("scope_http_connections "));
        value.expect("a gauge").parse().expect("a number")
    }

    /// Opens a WebSocket.
    pub(crate) async fn open(&self, path: &str, headers: &[(&'static str, &str)]) -> Result<Socket, Error> {
        let mut request = format!("ws://{}{path}", self.address).into_client_request()?;
        for (name, value) in headers {
            request.headers_mut().insert(*name, value.parse().expect("a header's value"));
        }
        connect_async(request).await.map(|(socket, _)| Socket(socket))
    }
}

/// Sends one request on a connection of any kind.
pub(crate) async fn ask_on(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &str,
) -> Response {
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.expect("HTTP/1.1");
    let connection = tokio::spawn(connection);
    let mut request = Request::builder().method(method).uri(path);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let request = request.body(Body::from(body.to_owned())).expect("a well-formed request");
    let (parts, body) = sender.send_request(request).await.expect("a response").into_parts();
    let body = to_bytes(Body::new(body), usize::MAX).await.expect("a body");
    drop(sender);
    connection.await.expect("no panic").expect("the connection ends without an error");
    Response { status: parts.status, headers: parts.headers, body }
}

/// An open WebSocket.
pub(crate) struct Socket(pub(crate) WebSocketStream<MaybeTlsStream<TcpStream>>);

impl Socket {
    /// The next diff. `None` if the socket is closed.
    pub(crate) async fn next(&mut self) -> Option<Value> {
        loop {
            match self.0.next().await? {
                Ok(Message::Text(text)) => return Some(serde_json::from_str(&text).expect("a message is JSON")),
                Ok(Message::Close(_)) | Err(_) => return None,
                Ok(_) => {}
            }
        }
    }
}

fn put(fact: Fact) -> FactChange {
    FactChange::put(fact)
}

pub(crate) fn peer() -> HostId {
    HostId::new("peer-a").expect("an id")
}

pub(crate) fn id(digit: char) -> ContainerId {
    ContainerId::new(&digit.to_string().repeat(64)).expect("an id")
}

fn container(digit: char, name: &str, image: &str, last: u8) -> Container {
    let address = [10, 0, 0, last].into();
    Container {
        name: name.into(),
        image: image.into(),
        hostname: format!("{name}-host"),
        init_pid: Some(last.into()),
        networks: [("app".to_owned(), vec![address])].into(),
        ..Container::new(id(digit))
    }
}

/// The main process of a container.
fn process(digit: char, name: &str, pid: u32) -> Process {
    let id = ProcessId { pid, start: 1 };
    Process { name: name.into(), container: Some(self::id(digit)), netns: Some(Netns(pid.into())), ..Process::new(id) }
}

/// Container `client` is connected to `web`, `old` is stopped, and `sandbox` belongs to the system. The process
/// `odd/name;<x>` runs outside of containers.
fn facts() -> Vec<Fact> {
    let stopped = Container { state: ContainerState::Exited(0), init_pid: None, ..container('c', "old", "nginx:1", 9) };
    let loose = Process { name: "odd/name;<x>".into(), ..Process::new(ProcessId { pid: 30, start: 1 }) };
    let source = SourceStatus { state: SourceState::Degraded, mode: "poll".into(), reason: "no events".into() };
    let flow = FlowKey {
        owner: FlowOwner::Process(ProcessId { pid: 2, start: 1 }),
        direction: Direction::Outgoing,
        protocol: Protocol::Tcp,
        remote: [10, 0, 0, 3].into(),
        port: 80,
    };
    let listener = ListenerKey { netns: Netns(3), protocol: Protocol::Tcp, address: [0, 0, 0, 0].into(), port: 80 };
    vec![
        Fact::Host(Host { name: "a".into(), scope_version: "0.1.0".into(), cpus: 2, ..Host::default() }),
        Fact::Container(container('a', "client", "busybox", 2)),
        Fact::Container(container('b', "web", "nginx:1", 3)),
        Fact::Container(stopped),
        Fact::Container(container('d', "system", "weaveworks/weave:2", 5)),
        Fact::Process(process('a', "wget", 2)),
        Fact::Process(process('b', "nginx", 3)),
        Fact::Process(loose),
        Fact::Listener(Listener { key: listener, v6_only: false, owners: vec![ProcessId { pid: 3, start: 1 }] }),
        Fact::Flow(Flow::new(flow, 1, Netns(2), Timestamp(1))),
        Fact::Status(ProbeStatus::of([("docker".to_owned(), source)].into())),
    ]
}

fn metrics() -> MetricBlock {
    MetricBlock::Host(HostMetrics {
        at: Timestamp(1_795_339_800_000),
        cpu: 1234,
        disks: Default::default(),
        probe_cpu: vec![("docker".into(), 75)],
        probe_lost: vec![("docker".into(), 3)],
        ..HostMetrics::default()
    })
}

/// An additional container.
pub(crate) fn extra(name: &str) -> Fact {
    Fact::Container(container('e', name, "redis:7", 7))
}
