//! Tests of the controls of hosts that use a service. The peers are complete, but have no probes.

use access::{AccessTokenId, Issuer, Role, TokenClaims, TokenKey};
use gossip::identity::secret::OperatorKey;
use http_body_util::{BodyExt as _, Full};
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use rpc::streams::ByteStream;
use serde_json::{Value, json};
use state_dir::StateDir;
use tempfile::TempDir;
use tokio::net::UnixStream;
use tokio_util::sync::{CancellationToken, DropGuard};
use topology::HostId;

use super::*;
use crate::sandboxed::tests::{config, in_sandboxed};
use crate::{CONTROL_SOCKET, SandboxedProcess};

/// The response of a host without probes to an action that it allows.
const ALLOWED: &str = "this peer does not observe its host";

struct RunningPeer {
    id: HostId,
    state_dir: StateDir,
    _stop: DropGuard,
    _directory: TempDir,
}

impl RunningPeer {
    /// Returns when the peer is connected to the service.
    async fn start(mesh: Membership, operator: Option<OperatorKey>) -> Self {
        in_sandboxed(async || SandboxedProcess::enter().unwrap().run().await.unwrap());
        let directory = TempDir::new().unwrap();
        let stop = CancellationToken::new();
        let mut config = config(&directory.path().join("state"), mesh);
        config.control.operator = operator;
        let state_dir = config.state_dir.clone();
        let (ready, id) = oneshot::channel();
        tokio::spawn(crate::run(config, None, stop.clone(), |id: &HostId, _| ready.send(id.clone()).unwrap()));
        let peer = Self { id: id.await.unwrap(), state_dir, _stop: stop.drop_guard(), _directory: directory };
        let has_link = async || {
            let (_, report) = peer.ask("GET /api/peers", None, Value::Null).await;
            (report["mesh"]["service"]["connected"] == true).then_some(())
        };
        eventually("the peer connects", has_link).await;
        peer
    }

    /// Sends a request as root, over the local socket.
    async fn ask(&self, request: &str, token: Option<&str>, body: Value) -> (StatusCode, Value) {
        let socket = UnixStream::connect(self.state_dir.path_of(CONTROL_SOCKET)).await.unwrap();
        ask(Box::new(socket), request, token, body).await
    }

    fn stop_request(&self) -> String {
        format!("POST /api/hosts/{}/containers/{}/stop", self.id, "a".repeat(64))
    }
}

/// `request` is the method and the path.
async fn ask(stream: Box<dyn ByteStream>, request: &str, token: Option<&str>, body: Value) -> (StatusCode, Value) {
    let (method, path) = request.split_once(' ').unwrap();
    let mut request = Request::builder().method(method).uri(path).header("host", "localhost");
    if let Some(token) = token {
        request = request.header("authorization", format!("Bearer {token}"));
    }
    let request = request.header("content-type", "application/json").body(Full::<bytes::Bytes>::from(body.to_string()));
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.unwrap();
    let _connection = AbortOnDropHandle::new(tokio::spawn(connection));
    let (head, body) = sender.send_request(request.unwrap()).await.unwrap().into_parts();
    (head.status, serde_json::from_slice(&body.collect().await.unwrap().to_bytes()).unwrap_or_default())
}

fn token_key(key: &OperatorKey) -> TokenKey {
    TokenKey::new(key.seed(), Issuer::Operator { mesh: TENANT.operator_label() })
}

fn lasting_token(key: &OperatorKey) -> String {
    let login = TokenClaims::new(AccessTokenId(1), Role::Host, jiff::Timestamp::MAX);
    token_key(key).sign(&login)
}

#[tokio::test]
async fn an_operator_controls_only_the_hosts_with_the_same_key_and_learns_why_others_refuse() {
    let service = Service::start(3).await;
    let [key, other_key] = [(); 2].map(|()| OperatorKey::generate().unwrap());
    let viewer = RunningPeer::start(service.membership(UplinkRole::Viewer, None), Some(key.clone())).await;
    // Columns: the key of the host; the reason why it refuses.
    let cases = [
        (Some(&key), None),
        (None, Some("started without --operator")),
        (Some(&other_key), Some("has another operator key")),
    ];
    for (key, refusal) in cases {
        let public = key.map(|key| token_key(key).public());
        let host = RunningPeer::start(service.membership(UplinkRole::Publisher, public), None).await;
        let (status, response) = viewer.ask(&host.stop_request(), None, Value::Null).await;
        assert!(response.to_string().contains(refusal.unwrap_or(ALLOWED)), "{response}");
        assert_eq!(status == StatusCode::FORBIDDEN, refusal.is_some(), "{status}");
        let (_, buttons) = viewer.ask(&format!("GET /api/hosts/{}/actions", host.id), None, Value::Null).await;
        assert_eq!(buttons[0]["isAllowed"], refusal.is_none(), "{buttons}");
        assert!(buttons[0]["reason"].as_str().unwrap().contains(refusal.unwrap_or_default()), "{buttons}");
    }
}

#[tokio::test]
async fn the_service_cannot_control_a_host_even_with_stolen_tokens() {
    let service = Service::start(3).await;
    let key = OperatorKey::generate().unwrap();
    let public = Some(token_key(&key).public());
    let host = RunningPeer::start(service.membership(UplinkRole::Publisher, public), None).await;
    let map = service.peer.open_map("service".to_owned(), ui::Access::default()).await.unwrap();
    let ask_host = async |request: &str, token: Option<&str>, body| {
        ask(map.streams.open(&host.id).await.unwrap(), request, token, body).await
    };
    assert_eq!(ask_host("GET /api/clock", None, Value::Null).await.0, StatusCode::OK);
    let (_, link) = host.ask("POST /api/logins", None, json!({ "role": "host" })).await;
    let (_, own_login) = ask_host("POST /api/login", None, json!({ "code": link["code"] })).await;
    let logs = format!("GET /api/hosts/{}/containers/{}/logs", host.id, "a".repeat(64));
    for token in [None, Some(own_login["token"].as_str().unwrap()), Some(&lasting_token(&key))] {
        for request in [&host.stop_request(), &logs] {
            let (status, response) = ask_host(request, token, Value::Null).await;
            assert_eq!(status, StatusCode::FORBIDDEN, "{request}: {response}");
            assert!(response.to_string().contains("scope open"), "{response}");
        }
    }
    let (_, by_root) = host.ask(&host.stop_request(), None, Value::Null).await;
    assert!(by_root.to_string().contains(ALLOWED), "{by_root}");
}

#[tokio::test]
async fn a_viewer_passes_no_lasting_token_on_to_a_host() {
    let service = Service::start(3).await;
    let key = OperatorKey::generate().unwrap();
    let viewer = RunningPeer::start(service.membership(UplinkRole::Viewer, None), Some(key.clone())).await;
    let public = Some(token_key(&key).public());
    let host = RunningPeer::start(service.membership(UplinkRole::Publisher, public), None).await;
    // The host would respond with the status 403.
    let (status, response) = viewer.ask(&host.stop_request(), Some(&lasting_token(&key)), Value::Null).await;
    assert_eq!(status, StatusCode::UNAUTHORIZED, "{response}");
}
