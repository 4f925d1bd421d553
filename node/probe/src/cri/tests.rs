//! Tests with a fake runtime. It fails and hangs in ways in which the real containerd of the end-to-end tests does not.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use bytes::{BufMut as _, Bytes, BytesMut};
use h2::RecvStream;
use h2::server::SendResponse;
use http::{HeaderMap, Request, Response};
use parking_lot::Mutex;
use prost::Message;
use tempfile::TempDir;
use tokio::net::UnixListener;
use topology::Timestamp;
use topology::model::fact::{Container as ContainerFact, Fact, Port, Protocol};

use super::messages::{
    Container, ContainerMetadata, ContainerState, ContainerStatus, ContainerStatusRequest, ContainerStatusResponse,
    Image, ImageSpec, LinuxPodSandboxStatus, ListContainersResponse, ListImagesResponse, ListPodSandboxResponse, Mount,
    Namespace, NamespaceMode, NamespaceOption, PodSandbox, PodSandboxMetadata, PodSandboxNetworkStatus,
    PodSandboxStatus, PodSandboxStatusResponse,
};
use super::*;

const IMAGE: &str = "sha256:2dcbbfe24415a15dd09bc64a7cb9fca789c33536e86f243b12fc3eebef75ee86";

/// Ports of a container, as Kubernetes describes them.
const PORTS: &str = r#"[{"name":"http","hostPort":8080,"containerPort":80,"protocol":"TCP"}]"#;

/// A refusal of the runtime: code and message.
type Refusal = (u32, &'static str);

/// Responds to a request with this method and message.
type Responses = dyn Fn(&str, &Bytes) -> Result<Vec<u8>, Refusal> + Send + Sync;

/// An imitation of a runtime. It ends with the test's Tokio runtime.
struct FakeRuntime {
    socket: PathBuf,
    /// The methods that were called.
    calls: Arc<Mutex<Vec<String>>>,
    _directory: TempDir,
}

impl FakeRuntime {
    fn start(responses: impl Fn(&str, &Bytes) -> Result<Vec<u8>, Refusal> + Send + Sync + 'static) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let socket = directory.path().join("runtime.sock");
        let listener = UnixListener::bind(&socket).unwrap();
        let calls = Arc::new(Mutex::new(Vec::new()));
        let noted = calls.clone();
        let responses: Arc<Responses> = Arc::new(move |method: &str, message: &Bytes| {
            noted.lock().push(method.rsplit('/').next().unwrap().to_owned());
            responses(method, message)
        });
        tokio::spawn(async move {
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                let responses = responses.clone();
                tokio::spawn(async move {
                    let mut connection = h2::server::handshake(stream).await.unwrap();
                    while let Some(Ok((request, response))) = connection.accept().await {
                        tokio::spawn(respond(request, response, responses.clone()));
                    }
                });
            }
        });
        Self { socket, calls, _directory: directory }
    }

    fn reader(&self) -> CriRuntime {
        let runtime = SourceId::CriO;
        let variables = ShownVariables::Masked;
        CriRuntime::new(Config { runtime, sockets: vec![self.socket.clone()], variables })
    }

    /// The methods that were called since the last time, sorted.
    fn take_calls(&self) -> Vec<String> {
        let mut calls = std::mem::take(&mut *self.calls.lock());
        calls.sort_unstable();
        calls
    }
}

async fn respond(request: Request<RecvStream>, mut response: SendResponse<Bytes>, responses: Arc<Responses>) {
    let (head, mut body) = request.into_parts();
    let mut message = BytesMut::new();
    while let Some(bytes) = body.data().await {
        message.extend_from_slice(&bytes.unwrap());
    }
    let mut stream = response.send_response(Response::new(()), false).unwrap();
    let mut status = HeaderMap::new();
    match responses(head.uri.path(), &message.split_off(5).freeze()) {
        Ok(reply) => {
            let mut frame = BytesMut::new();
            frame.put_u8(0);
            frame.put_u32(reply.len().try_into().unwrap());
            frame.extend_from_slice(&reply);
            stream.send_data(frame.freeze(), false).unwrap();
            status.insert("grpc-status", "0".parse().unwrap());
        }
        Err((code, message)) => {
            status.insert("grpc-status", code.to_string().parse().unwrap());
            status.insert("grpc-message", message.parse().unwrap());
        }
    }
    stream.send_trailers(status).unwrap();
}

fn now() -> ClockReading {
    ClockReading { clock: Instant::now(), at: Timestamp(1_796_126_400_000) }
}

async fn read(runtime: &mut CriRuntime) {
    runtime.read(now(), &EarlyRoundTrigger::default()).await;
}

fn containers(runtime: &CriRuntime) -> HashMap<String, ContainerFact> {
    let container = |fact: Fact| match fact {
        Fact::Container(container) => Some((container.name.clone(), container)),
        _ => None,
    };
    runtime.facts().into_values().filter_map(container).collect()
}

fn info(json: &str) -> HashMap<String, String> {
    [("info".to_owned(), json.to_owned())].into()
}

/// A pod with a container for each state. The runtime has no details of the container `refused`.
fn pod(method: &str, message: &Bytes, states: &[(&str, ContainerState)]) -> Result<Vec<u8>, Refusal> {
    let metadata = |name: &str| Some(ContainerMetadata { name: name.to_owned(), attempt: 2 });
    Ok(match method {
        "/runtime.v1.RuntimeService/ListPodSandbox" => {
            ListPodSandboxResponse { items: vec![PodSandbox { id: "p".to_owned(), state: 0 }] }.encode_to_vec()
        }
        "/runtime.v1.RuntimeService/PodSandboxStatus" => {
            let options = Some(NamespaceOption { network: NamespaceMode::Pod.into() });
            let names = ["shop-7d4b9", "51f3", "shop"].map(str::to_owned);
            let [name, uid, namespace] = names;
            let status = PodSandboxStatus {
                id: "p".to_owned(),
                metadata: Some(PodSandboxMetadata { name, uid, namespace }),
                created_at: 1_796_126_400_000_000_000,
                network: Some(PodSandboxNetworkStatus { ip: "10.88.0.2".to_owned(), additional_ips: Vec::new() }),
                linux: Some(LinuxPodSandboxStatus { namespaces: Some(Namespace { options }) }),
                labels: HashMap::new(),
            };
            let info = info(
                r#"{"pid":41,"image":"pause:3.9","runtimeSpec":{"hostname":"shop-host"},"config":{"port_mappings":
                [{"container_port":80,"host_port":8080},{"protocol":1,"container_port":53,"host_ip":"10.0.0.1"}]}}"#,
            );
            PodSandboxStatusResponse { status: Some(status), info }.encode_to_vec()
        }
        "/runtime.v1.RuntimeService/ListContainers" => {
            let container = |(name, state): &(&str, ContainerState)| Container {
                id: format!("id-{name}"),
                pod_sandbox_id: "p".to_owned(),
                metadata: metadata(name),
                image: Some(ImageSpec { image: IMAGE.to_owned(), user_specified_image: String::new() }),
                image_ref: IMAGE.to_owned(),
                state: (*state).into(),
                ..Container::default()
            };
            ListContainersResponse { containers: states.iter().map(container).collect() }.encode_to_vec()
        }
        "/runtime.v1.RuntimeService/ContainerStatus" => {
            if ContainerStatusRequest::decode(message.clone()).unwrap().container_id == "id-refused" {
                return Err((2, "no details"));
            }
            let mount = |path: &str| Mount { container_path: path.to_owned(), ..Mount::default() };
            let status = ContainerStatus {
                started_at: 1_796_126_401_000_000_000,
                finished_at: 1_796_126_402_000_000_000,
                exit_code: 3,
                reason: "OOMKilled".to_owned(),
                mounts: vec![mount("/srv"), mount("/etc/hosts")],
                annotations: [("io.kubernetes.container.ports".to_owned(), PORTS.to_owned())].into(),
                ..ContainerStatus::default()
            };
            let info = info(
                r#"{"pid":42,"runtimeSpec":{"linux":{"resources":{"memory":{"limit":4096},"cpu":{"quota":50000}}},"process":{"args":["nginx","-g","daemon off;"],
                "env":["MODE=test","DB_PASSWORD=x7y"]}}}"#,
            );
            ContainerStatusResponse { status: Some(status), info }.encode_to_vec()
        }
        "/runtime.v1.ImageService/ListImages" => {
            let id = IMAGE.to_owned();
            let repo_tags = vec!["docker.io/library/nginx:1".to_owned()];
            ListImagesResponse { images: vec![Image { id, repo_tags, size: 7, ..Image::default() }] }.encode_to_vec()
        }
        _ => return Err((12, "unknown method")),
    })
}

#[tokio::test]
async fn the_containers_of_a_pod_share_the_network_of_its_sandbox() {
    use ContainerState::{Exited, Running};
    let fake = FakeRuntime::start(|method, message| {
        pod(method, message, &[("web", Running), ("job", Exited), ("refused", Running)])
    });
    let mut runtime = fake.reader();
    read(&mut runtime).await;
    assert!(matches!(runtime.state, RuntimeState::Works), "{:?}", runtime.state);
    let containers = containers(&runtime);
    let web = &containers["web"];
    let job = &containers["job"];
    let refused = &containers["refused"];
    let sandbox = &containers["shop-7d4b9"];
    assert_eq!(web.command, "nginx -g daemon off;");
    assert_eq!((web.image.as_str(), web.image_id.is_some()), ("docker.io/library/nginx:1", true));
    assert_eq!((web.started_at, web.init_pid, web.restart_count), (Some(Timestamp(1_796_126_401_000)), Some(42), 2));
    assert_eq!((&web.env["MODE"], &web.env["DB_PASSWORD"]), (&Some("test".to_owned()), &None));
    assert!(web.mounts.iter().map(|mount| mount.target.as_str()).eq(["/etc/hosts", "/srv"]) && job.oom_killed);
    assert_eq!(job.state, topology::model::fact::ContainerState::Restarting, "it has failed again, and its pod runs");
    assert_eq!((job.last_exit.unwrap().to_string().as_str(), web.last_exit), ("exit code 3, out of memory", None));
    let limits = web.limits.clone().unwrap();
    assert_eq!((limits.memory_bytes, limits.cpu_millicores), (Some(4096), Some(500)));
    assert!(web.setting_hashes.is_some() && refused.setting_hashes.is_none() && refused.limits.is_none());
    assert_eq!((refused.state, refused.init_pid), (topology::model::fact::ContainerState::Running, None));
    for container in [web, job, refused, sandbox] {
        assert_eq!(container.labels["io.kubernetes.pod.name"], "shop-7d4b9", "{}", container.name);
        assert_eq!(container.labels["io.kubernetes.pod.namespace"], "shop", "{}", container.name);
        assert_eq!((container.hostname.as_str(), container.runtime.as_str()), ("shop-host", "cri-o"));
        let has_own_network = container.id == sandbox.id;
        assert_eq!(container.network_mode == "container:p", !has_own_network, "{}", container.name);
        assert_eq!(container.networks.is_empty(), !has_own_network, "{}", container.name);
    }
    let port = |text: &str, container_port, protocol| Port { container_port, protocol, published: text.parse().ok() };
    let http = port("0.0.0.0:8080", 80, Protocol::Tcp);
    assert_eq!(sandbox.ports, [port("", 53, Protocol::Udp), http.clone()]);
    assert_eq!((&web.ports, &refused.ports), (&vec![http], &Vec::new()));
    assert_eq!((sandbox.init_pid, sandbox.image.as_str()), (Some(41), "pause:3.9"));
    let inits = runtime.inits();
    let init = |container: &ContainerFact| inits[&container.id];
    assert_eq!([init(web), init(refused)], [crate::ContainerInit::Pid(42), crate::ContainerInit::Unknown]);
}

#[tokio::test]
async fn details_are_read_again_only_when_the_state_has_changed() {
    let states = Arc::new(Mutex::new(vec![("web", ContainerState::Running), ("db", ContainerState::Running)]));
    let current = states.clone();
    let fake = FakeRuntime::start(move |method, message| pod(method, message, &current.lock()));
    let mut runtime = fake.reader();
    let lists = ["ListContainers", "ListPodSandbox"];
    let details = ["ContainerStatus", "ContainerStatus", lists[0], "ListImages", lists[1], "PodSandboxStatus"];
    read(&mut runtime).await;
    assert_eq!(fake.take_calls(), details);
    assert!(runtime.take_changed());
    read(&mut runtime).await;
    assert_eq!(fake.take_calls(), lists);
    assert!(!runtime.take_changed());
    states.lock()[0].1 = ContainerState::Exited;
    read(&mut runtime).await;
    assert_eq!(fake.take_calls(), ["ContainerStatus", lists[0], "ListImages", lists[1]]);
    assert!(runtime.take_changed());
    states.lock().remove(0);
    read(&mut runtime).await;
    assert!(runtime.take_changed() && !containers(&runtime).contains_key("web"));
}

#[tokio::test]
async fn a_runtime_that_fails_keeps_its_containers_and_says_why() {
    let is_broken = Arc::new(Mutex::new(false));
    let breaks = is_broken.clone();
    let fake = FakeRuntime::start(move |method, message| match *breaks.lock() {
        true => Err((14, "the server is starting")),
        false => pod(method, message, &[("web", ContainerState::Running)]),
    });
    let mut runtime = fake.reader();
    read(&mut runtime).await;
    *is_broken.lock() = true;
    read(&mut runtime).await;
    let since = now();
    assert_eq!(status(&runtime, since).state, SourceState::Degraded);
    let source = status(&runtime, ClockReading { clock: since.clock + GRACE, ..since });
    assert_eq!(source.state, SourceState::Off);
    assert!(source.reason.contains("the server is starting; containers that still run"), "{}", source.reason);
    assert!(source.reason.ends_with("2026-12-01T12:00:00Z"), "{}", source.reason);
    assert_eq!(containers(&runtime).len(), 2);
    fake.take_calls();
    read(&mut runtime).await;
    assert!(fake.take_calls().is_empty(), "the next attempt follows after a pause");
}

#[tokio::test(start_paused = true)]
async fn a_runtime_that_hangs_gets_fewer_and_fewer_requests() {
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("runtime.sock");
    // The kernel accepts connections to this socket, and nobody reads them.
    let _listener = UnixListener::bind(&socket).unwrap();
    let runtime = SourceId::Containerd;
    let variables = ShownVariables::Masked;
    let mut runtime = CriRuntime::new(Config { runtime, sockets: vec![socket], variables });
    let start = now();
    let mut attempts = Vec::new();
    for second in 0..60 {
        let before = tokio::time::Instant::now();
        runtime
            .read(ClockReading { clock: start.clock + Duration::from_secs(second), ..start }, &Default::default())
            .await;
        if before.elapsed() >= RESPONSE_TIMEOUT {
            attempts.push(second);
        }
    }
    assert_eq!(attempts, [0, 5, 15, 35]);
    let source = status(&runtime, start);
    assert!(source.reason.contains("does not respond"), "{}", source.reason);
}

#[tokio::test]
async fn a_host_without_the_runtime_or_with_one_that_only_docker_uses_has_no_problem() {
    let docker_only = FakeRuntime::start(|_, _| Err((12, "unknown service runtime.v1.RuntimeService")));
    let mut runtime = docker_only.reader();
    read(&mut runtime).await;
    let source = status(&runtime, now());
    assert_eq!((source.state, source.mode.as_str()), (SourceState::Off, "absent"));
    assert!(source.reason.contains("disabled_plugins"), "{}", source.reason);

    std::fs::remove_file(&docker_only.socket).unwrap();
    let mut runtime = docker_only.reader();
    read(&mut runtime).await;
    let source = status(&runtime, now());
    assert_eq!((source.state, source.mode.as_str()), (SourceState::Off, "absent"));
    assert!(runtime.facts().is_empty());
}
