//! A Docker daemon for tests of `scope launch --container`. It has no containers and no images at first, and accepts everything.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use http_body_util::{BodyExt as _, Full};
use hyper::body::{Bytes, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, UnixListener};
use tokio::runtime::Runtime;

/// A running daemon.
pub(crate) struct FakeDocker {
    _runtime: Runtime,
    directory: TempDir,
    state: Arc<DaemonState>,
}

/// A request that the daemon has received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DockerRequest {
    /// Method and path with its query, for example `GET /info`.
    pub(crate) target: String,
    pub(crate) body: Bytes,
}

struct DaemonState {
    /// The daemon's description of itself.
    info: Value,
    /// As soon as a container was started, this daemon responds at this address like a peer.
    peer: SocketAddr,
    requests: Mutex<Vec<DockerRequest>>,
}

impl FakeDocker {
    /// Starts a daemon. Its container serves the map at `peer`. If this address is in use, the container cannot start.
    pub(crate) fn start(peer: SocketAddr, info: Value) -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.expect("the kernel can create threads");
        let directory = tempfile::tempdir().expect("a directory");
        let state = Arc::new(DaemonState { info, peer, requests: Mutex::default() });
        let path = directory.path().join("docker.sock");
        let daemon = state.clone();
        let listener = runtime.block_on(async { UnixListener::bind(path) }).expect("a new socket");
        runtime.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, daemon.clone()));
            }
        });
        Self { _runtime: runtime, directory, state }
    }

    pub(crate) fn socket(&self) -> PathBuf {
        self.directory.path().join("docker.sock")
    }

    /// The requests so far.
    pub(crate) fn requests(&self) -> Vec<DockerRequest> {
        self.state.requests.lock().clone()
    }
}

impl DaemonState {
    async fn respond(self: Arc<Self>, request: Request<Incoming>) -> Response<Full<Bytes>> {
        let target = format!("{} {}", request.method(), request.uri());
        let body = request.into_body().collect().await.expect("a complete request").to_bytes();
        let container = {
            let mut requests = self.requests.lock();
            requests.push(DockerRequest { target: target.clone(), body });
            requests.iter().find(|request| request.target.starts_with("POST /containers/create")).cloned()
        };
        let config = container.map(|created| serde_json::from_slice::<Value>(&created.body).expect("JSON"));
        let path = target.split_once('?').map_or(&*target, |(path, _)| path);
        let (status, body) = match path {
            "GET /info" => (StatusCode::OK, self.info.clone()),
            "GET /containers/weavescope/json" if config.is_some() => (
                StatusCode::OK,
                json!({ "Id": "a", "Name": "/weavescope", "Config": config, "State": { "Running": true } }),
            ),
            "POST /images/create" => (StatusCode::OK, json!({ "status": "sha256:0" })),
            "POST /containers/create" => (StatusCode::CREATED, json!({ "Id": "a", "Warnings": [] })),
            "POST /containers/weavescope/start" => match TcpListener::bind(self.peer).await {
                Ok(peer) => {
                    tokio::spawn(async move {
                        while let Ok((stream, _)) = peer.accept().await {
                            tokio::spawn(serve(stream, self.clone()));
                        }
                    });
                    (StatusCode::NO_CONTENT, Value::Null)
                }
                Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, json!({ "message": error.to_string() })),
            },
            "POST /containers/a/stop" | "DELETE /containers/a" => (StatusCode::NO_CONTENT, Value::Null),
            "GET /healthz" => (StatusCode::OK, Value::Null),
            _ => (StatusCode::NOT_FOUND, json!({ "message": "no such object" })),
        };
        let body = if status == StatusCode::NO_CONTENT { Bytes::new() } else { Bytes::from(body.to_string()) };
        let mut response = Response::new(Full::new(body));
        *response.status_mut() = status;
        response
    }
}

/// The future is boxed, because a response can start a server that calls this function again.
fn serve(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    state: Arc<DaemonState>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let service = service_fn(move |request| {
            let state = state.clone();
            async move { Ok::<_, Infallible>(state.respond(request).await) }
        });
        // The client may end at any time, so errors are normal.
        let _ = http1::Builder::new().serve_connection(TokioIo::new(stream), service).await;
    })
}
