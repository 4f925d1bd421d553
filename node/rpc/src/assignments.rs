//! The request with which a hosted service tells one of its hosts to start or stop watching a Kubernetes cluster or a Swarm.

use api::client::encoded;
use axum::body::Body;
use axum::extract::Request;
use axum::http::header::HOST;
use tokio_util::sync::CancellationToken;
use topology::ClusterId;

use crate::streams::ByteStream;

/// Sends an order over a new stream to the host. `None` if it gets no response.
pub async fn send(stream: impl ByteStream + 'static, cluster: &ClusterId, must_watch: bool) -> Option<()> {
    let stop = CancellationToken::new();
    let _ends_connection = stop.clone().drop_guard();
    let path = format!("/api/assignment?cluster={}&watch={}", encoded(cluster.as_str()), u8::from(must_watch));
    let request = Request::post(path).header(HOST, "localhost").body(Body::empty()).ok()?;
    http1::connect(stream, stop).await.ok()?.send_request(request).await.ok().map(drop)
}
