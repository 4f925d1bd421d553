//! A containerd with its CRI plugin on a test host, and pods as Kubernetes creates them. Its data is in the host's `/run`, its socket
//! at the usual path.

use std::fs;
use std::path::Path;

use node::probe::cri::messages::ListImagesRequest;
use node::probe::cri::{RuntimeClient, RuntimeError, RuntimeRequest};
use prost::Message;
use serde_json::json;

use super::image::{self, IMAGE};
use crate::hosts::host::{Host, Namespaces};
use crate::logs::Log;
use crate::process::Process;
use crate::wait::{WAIT_MAX, ensure, wait_for};

const SOCKET: &str = "/run/containerd/containerd.sock";

const SETTINGS_FILE: &str = "/run/containerd.toml";

/// Settings of containerd. The sandboxes of pods run the image of the tests, because there is no registry.
const SETTINGS: &str = r#"
version = 2
root = "/run/containerd-data"
state = "/run/containerd"
[plugins."io.containerd.internal.v1.opt"]
  path = "/run/containerd-opt"
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "docker.io/demo/busybox:1"
  disable_apparmor = true
  restrict_oom_score_adj = true
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "/usr/lib/cni"
    conf_dir = "/run/cni"
"#;

/// Directory of the logs of all pods.
const LOGS: &str = "/run/pods";

/// The containerd of one host. Its containers keep running while it is stopped. They are killed when the host ends.
pub struct Containerd {
    namespaces: Namespaces,
    /// `None` while it is stopped.
    process: Option<Process>,
    log: Log,
}

impl Containerd {
    /// Starts containerd, waits until it responds and imports [`IMAGE`].
    #[track_caller]
    pub fn start(host: &Host) -> Self {
        Self::with_subnet(host, "10.88.0.0/16")
    }

    /// Like [`Self::start`], with other addresses for the pods.
    #[track_caller]
    pub fn with_subnet(host: &Host, subnet: &str) -> Self {
        assert!(Path::new("/usr/lib/cni/bridge").exists(), "missing: containernetworking-plugins: run `make setup`");
        let namespaces = host.namespaces().clone();
        let log = Log::create(&format!("containerd-{}", namespaces.name()));
        fs::write(namespaces.path(SETTINGS_FILE), SETTINGS).expect("a host's own /run is writable");
        let bridge = json!({
            "type": "bridge", "bridge": "cni0", "isDefaultGateway": true, "hairpinMode": true,
            "ipam": { "type": "host-local", "subnet": subnet, "dataDir": "/run/cni/data" },
        });
        let ports = json!({ "type": "portmap", "capabilities": { "portMappings": true } });
        let network = json!({ "cniVersion": "0.4.0", "name": "pods", "plugins": [bridge, ports] });
        fs::create_dir_all(namespaces.path("/run/cni")).expect("a host's own /run is writable");
        fs::write(namespaces.path("/run/cni/pods.conflist"), network.to_string()).expect("the directory exists");
        // containerd stores the network of each pod in `/var/lib/cni`. No setting changes this path.
        host.run("mkdir", &["-p", "/var/lib/cni"]);
        host.run("mount", &["-t", "tmpfs", "tmpfs", "/var/lib/cni"]);
        let mut daemon = Self { namespaces, process: None, log };
        daemon.serve();
        daemon.import(IMAGE, &["sleep", "100000"], image::fill);
        daemon
    }

    /// Creates an image. `add_files` gets its root.
    #[track_caller]
    pub fn import(&self, name: &str, entrypoint: &[&str], add_files: impl FnOnce(&Path)) {
        image::archive(&self.namespaces.path("/run/image.tar"), name, entrypoint, add_files);
        self.namespaces.run("sh", &["-c", "ctr --namespace k8s.io images import /run/image.tar && rm /run/image.tar"]);
        // The CRI plugin learns of the new image by an event, which can arrive a moment later.
        wait_for("the image", || {
            let images = self.call(&ListImagesRequest {}).map_err(|error| error.to_string())?.images;
            ensure(images.iter().any(|image| image.repo_tags.iter().any(|tag| tag.ends_with(name))), || {
                format!("{images:?}")
            })
        });
    }

    /// Starts containerd and waits until it responds. Tests call this after [`Containerd::kill`].
    #[track_caller]
    pub fn serve(&mut self) {
        assert!(self.process.is_none(), "a host has one containerd");
        let mut command = self.namespaces.command("containerd");
        command.args(["--config", SETTINGS_FILE]).stdout(self.log.writer()).stderr(self.log.writer());
        let mut process = Process::spawn(command);
        wait_for("a containerd that serves", || {
            if let Some(status) = process.status() {
                panic!("containerd ended: {status}");
            }
            self.call(&ListImagesRequest {}).map_err(|error| error.to_string())
        });
        self.process = Some(process);
    }

    /// Kills containerd with SIGKILL. Its containers keep running.
    pub fn kill(&mut self) {
        drop(self.process.take().expect("containerd runs"));
    }

    /// Runs a pod in the namespace `shop`. Each container has a name and a command.
    #[track_caller]
    pub fn run_pod(&self, name: &str, containers: &[(&str, &[&str])]) -> Pod {
        self.run_published_pod(name, &[], containers)
    }

    /// Like [`Self::run_pod`], with published ports. Each entry of `ports` is a port of the host and the port of the
    /// pod to which it leads.
    #[track_caller]
    pub fn run_published_pod(&self, name: &str, ports: &[(i32, i32)], containers: &[(&str, &[&str])]) -> Pod {
        let linux = LinuxPodSandboxConfig { cgroup_parent: format!("/{}/pods", self.namespaces.cgroup()) };
        let [name, uid, namespace] = [name, name, "shop"].map(str::to_owned);
        let config = PodSandboxConfig {
            hostname: name.clone(),
            log_directory: format!("{LOGS}/{name}"),
            metadata: Some(PodSandboxMetadata { name, uid, namespace }),
            port_mappings: ports
                .iter()
                .map(|(host_port, port)| PortMapping { port: *port, host_port: *host_port })
                .collect(),
            linux: Some(linux),
        };
        let pod_sandbox_id = self.expect(&RunPodSandboxRequest { config: Some(config.clone()) }).pod_sandbox_id;
        let run = |(name, command): &(&str, &[&str])| {
            let security_context = Some(SecurityContext { readonly_paths: vec!["/proc/sys".to_owned()] });
            let container = ContainerConfig {
                linux: Some(LinuxContainerConfig { security_context }),
                metadata: Some(ContainerMetadata { name: (*name).to_owned() }),
                image: Some(ImageSpec { image: IMAGE.to_owned() }),
                command: command.iter().map(|word| (*word).to_owned()).collect(),
                log_path: format!("{name}.log"),
            };
            let request = CreateContainerRequest {
                pod_sandbox_id: pod_sandbox_id.clone(),
                config: Some(container),
                sandbox_config: Some(config.clone()),
            };
            let container_id = self.expect(&request).container_id;
            self.expect(&StartContainerRequest { container_id });
        };
        containers.iter().for_each(run);
        Pod { sandbox: pod_sandbox_id }
    }

    /// Kills and removes a pod with its containers.
    #[track_caller]
    pub fn remove_pod(&self, pod: &Pod) {
        let pod_sandbox_id = pod.sandbox.clone();
        self.expect(&StopPodSandboxRequest { pod_sandbox_id: pod_sandbox_id.clone() });
        self.expect(&RemovePodSandboxRequest { pod_sandbox_id });
    }

    #[track_caller]
    fn expect<R: RuntimeRequest>(&self, request: &R) -> R::Response {
        self.call(request).unwrap_or_else(|error| panic!("containerd: {}: {error}", R::METHOD))
    }

    fn call<R: RuntimeRequest>(&self, request: &R) -> Result<R::Response, RuntimeError> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.expect("the kernel can create an epoll instance").block_on(async {
            RuntimeClient::connect(&self.namespaces.path(SOCKET), WAIT_MAX).await?.call(request).await
        })
    }
}

/// A running pod.
#[derive(Debug)]
pub struct Pod {
    /// ID of the container that keeps the pod's network.
    sandbox: String,
}

/// Defines a request that only the tests need: `scope` itself does not create or remove pods and containers.
macro_rules! request {
    ($request:ident, $method:literal, $response:ident) => {
        impl RuntimeRequest for $request {
            const METHOD: &'static str = concat!("/runtime.v1.RuntimeService/", $method);
            type Response = $response;
        }
    };
}

request!(RunPodSandboxRequest, "RunPodSandbox", RunPodSandboxResponse);
request!(StopPodSandboxRequest, "StopPodSandbox", Empty);
request!(RemovePodSandboxRequest, "RemovePodSandbox", Empty);
request!(CreateContainerRequest, "CreateContainer", CreateContainerResponse);
request!(StartContainerRequest, "StartContainer", Empty);

#[derive(Clone, PartialEq, Message)]
struct Empty {}

#[derive(Clone, PartialEq, Message)]
struct RunPodSandboxRequest {
    #[prost(message, optional, tag = "1")]
    config: Option<PodSandboxConfig>,
}

#[derive(Clone, PartialEq, Message)]
struct RunPodSandboxResponse {
    #[prost(string, tag = "1")]
    pod_sandbox_id: String,
}

#[derive(Clone, PartialEq, Message)]
struct StopPodSandboxRequest {
    #[prost(string, tag = "1")]
    pod_sandbox_id: String,
}

#[derive(Clone, PartialEq, Message)]
struct RemovePodSandboxRequest {
    #[prost(string, tag = "1")]
    pod_sandbox_id: String,
}

#[derive(Clone, PartialEq, Message)]
struct PodSandboxConfig {
    #[prost(message, optional, tag = "1")]
    metadata: Option<PodSandboxMetadata>,
    #[prost(string, tag = "2")]
    hostname: String,
    #[prost(string, tag = "3")]
    log_directory: String,
    #[prost(message, repeated, tag = "5")]
    port_mappings: Vec<PortMapping>,
    #[prost(message, optional, tag = "8")]
    linux: Option<LinuxPodSandboxConfig>,
}

/// A TCP port.
#[derive(Clone, PartialEq, Message)]
struct PortMapping {
    #[prost(int32, tag = "2")]
    port: i32,
    #[prost(int32, tag = "3")]
    host_port: i32,
}

#[derive(Clone, PartialEq, Message)]
struct PodSandboxMetadata {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    uid: String,
    #[prost(string, tag = "3")]
    namespace: String,
}

#[derive(Clone, PartialEq, Message)]
struct LinuxPodSandboxConfig {
    #[prost(string, tag = "1")]
    cgroup_parent: String,
}

#[derive(Clone, PartialEq, Message)]
struct CreateContainerRequest {
    #[prost(string, tag = "1")]
    pod_sandbox_id: String,
    #[prost(message, optional, tag = "2")]
    config: Option<ContainerConfig>,
    #[prost(message, optional, tag = "3")]
    sandbox_config: Option<PodSandboxConfig>,
}

#[derive(Clone, PartialEq, Message)]
struct CreateContainerResponse {
    #[prost(string, tag = "1")]
    container_id: String,
}

#[derive(Clone, PartialEq, Message)]
struct StartContainerRequest {
    #[prost(string, tag = "1")]
    container_id: String,
}

#[derive(Clone, PartialEq, Message)]
struct ContainerConfig {
    #[prost(message, optional, tag = "1")]
    metadata: Option<ContainerMetadata>,
    #[prost(message, optional, tag = "2")]
    image: Option<ImageSpec>,
    #[prost(string, repeated, tag = "3")]
    command: Vec<String>,
    #[prost(string, tag = "11")]
    log_path: String,
    #[prost(message, optional, tag = "15")]
    linux: Option<LinuxContainerConfig>,
}

#[derive(Clone, PartialEq, Message)]
struct LinuxContainerConfig {
    #[prost(message, optional, tag = "2")]
    security_context: Option<SecurityContext>,
}

#[derive(Clone, PartialEq, Message)]
struct SecurityContext {
    #[prost(string, repeated, tag = "14")]
    readonly_paths: Vec<String>,
}

#[derive(Clone, PartialEq, Message)]
struct ContainerMetadata {
    #[prost(string, tag = "1")]
    name: String,
}

#[derive(Clone, PartialEq, Message)]
struct ImageSpec {
    #[prost(string, tag = "1")]
    image: String,
}
