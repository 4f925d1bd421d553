//! Converts responses of a runtime to facts, without IO. Any field of a response may be missing, invalid or too long.

use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use probe_base::SourceId;
use probe_base::truncate::first;
use topology::model::fact::{
    self, ContainerExit, ContainerState, ExitCause, OmittedEntries, Port, Protocol, ResourceLimits,
};
use topology::model::workload::labels::{POD_CONTAINER, POD_NAME, POD_NAMESPACE, POD_SANDBOX, POD_UID};
use topology::{ContainerId, Timestamp};

use super::Config;
use super::messages::{
    self, Container, ContainerStatusResponse, Image, Mount, NamespaceMode, PodSandboxMetadata, PodSandboxStatusResponse,
};
use super::runtime_info::{PodPort, PodPortProtocol, RuntimeInfo};
use crate::container_settings::{ReportedLimits, hashes};
use crate::container_texts::{NAME_BYTES_MAX, cut, short};
use crate::docker::convert::{MOUNTS_MAX, PATH_BYTES_MAX, command, env, image_id, labels};
use crate::docker::event::id_of;
use crate::docker::ports::bounded;

/// Annotation of Kubernetes with the ports of a container, as JSON.
const CONTAINER_PORTS: &str = "io.kubernetes.container.ports";

/// Annotation of CRI-O with the ports of a pod, as JSON.
const CRI_O_PORTS: &str = "io.kubernetes.cri-o.PortMappings";

/// Name of the network of a pod. A pod is in a single network.
const POD_NETWORK: &str = "pod";

/// Maximum number of names of an image.
const TAGS_MAX: usize = 256;

/// A pod. Its containers share the network namespace of its sandbox.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Pod {
    names: PodSandboxMetadata,
    hostname: String,
    /// Network mode of the pod's containers.
    network_mode: String,
    /// The container that keeps the namespaces of the pod. `None` if it has not run for a while. CRI-O starts a sandbox only for some pods.
    pub(super) sandbox: Option<fact::Container>,
}

impl Pod {
    /// `None` if the response has no usable ID.
    pub(super) fn of(response: &PodSandboxStatusResponse, runtime: SourceId) -> Option<Self> {
        let status = response.status.as_ref()?;
        let id = id_of(&status.id)?;
        let info = RuntimeInfo::of(&response.info);
        let names = status.metadata.clone().unwrap_or_default();
        let spec = info.spec.unwrap_or_default();
        let hostname = cut(&spec.hostname, NAME_BYTES_MAX).to_owned();
        let (ports, omitted_ports) = match info.config {
            Some(config) => ports(&config.port_mappings),
            None => ports_in(spec.annotations.get(CRI_O_PORTS)),
        };
        let options = status.linux.as_ref().and_then(|linux| linux.namespaces.as_ref()?.options.as_ref());
        let is_in_host_network = options.is_some_and(|options| options.network() == NamespaceMode::Node);
        let network_mode = if is_in_host_network { "host".to_owned() } else { format!("container:{id}") };
        let network = status.network.iter();
        let addresses = network
            .flat_map(|network| std::iter::once(&network.ip).chain(network.additional_ips.iter().map(|ip| &ip.ip)));
        let addresses: Vec<IpAddr> = addresses.filter_map(|address| address.parse().ok()).collect();
        let (labels, omitted_labels) = with_names(&status.labels, &names, POD_SANDBOX);
        let sandbox = (info.pid > 0).then(|| fact::Container {
            name: cut(&names.name, NAME_BYTES_MAX).to_owned(),
            image: cut(&info.image, NAME_BYTES_MAX).to_owned(),
            created_at: time(status.created_at).unwrap_or_default(),
            started_at: time(status.created_at),
            hostname: hostname.clone(),
            network_mode: if is_in_host_network { "host" } else { POD_NETWORK }.to_owned(),
            networks: if addresses.is_empty() { BTreeMap::new() } else { [(POD_NETWORK.to_owned(), addresses)].into() },
            ports,
            labels,
            omitted: OmittedEntries { ports: omitted_ports, labels: omitted_labels, ..OmittedEntries::default() },
            runtime: runtime.to_string(),
            init_pid: Some(info.pid),
            ..fact::Container::new(id)
        });
        Some(Self { names, hostname, network_mode, sandbox })
    }

    /// The same pod after its end. The runtime reports neither its sandbox nor its addresses any more.
    pub(super) fn ended(mut self) -> Self {
        self.sandbox =
            self.sandbox.map(|sandbox| fact::Container { state: ContainerState::Exited(0), init_pid: None, ..sandbox });
        self
    }
}

/// The fact of a container. If the runtime has refused the `details`, the fact has no command, environment variables, start time
/// or process.
pub(super) fn container(
    id: ContainerId,
    listed: &Container,
    details: &ContainerStatusResponse,
    pod: Option<&Pod>,
    images: &[Image],
    config: &Config,
) -> fact::Container {
    let status = details.status.as_ref();
    let info = RuntimeInfo::of(&details.info);
    let limits = info.spec.as_ref().map(|spec| limits(&spec.linux["resources"]));
    let process = info.spec.unwrap_or_default().process;
    let metadata = listed.metadata.clone().unwrap_or_default();
    let names = pod.map_or_default(|pod| pod.names.clone());
    let image = image_of(listed, images);
    let (program, arguments) = process.args.split_first().unzip();
    let mut container = fact::Container {
        name: cut(&metadata.name, NAME_BYTES_MAX).to_owned(),
        image: cut(image_name(listed, image), NAME_BYTES_MAX).to_owned(),
        image_id: image.and_then(|image| image_id(Some(&image.id))),
        command: command(program.map(String::as_str), arguments.unwrap_or_default()),
        created_at: time(listed.created_at).unwrap_or_default(),
        started_at: status.and_then(|status| time(status.started_at)),
        state: match listed.state() {
            messages::ContainerState::Created => ContainerState::Created,
            messages::ContainerState::Running => ContainerState::Running,
            messages::ContainerState::Exited => {
                ContainerState::Exited(status.map_or(0, |status| status.exit_code.into()))
            }
            messages::ContainerState::Unknown => ContainerState::Unknown,
        },
        oom_killed: status.is_some_and(|status| status.reason == "OOMKilled"),
        limits,
        restart_count: metadata.attempt.into(),
        hostname: pod.map_or_default(|pod| pod.hostname.clone()),
        network_mode: pod.map_or_default(|pod| pod.network_mode.clone()),
        runtime: config.runtime.to_string(),
        init_pid: Some(info.pid).filter(|pid| *pid > 0),
        ..fact::Container::new(id)
    };
    let omitted = &mut container.omitted;
    (container.ports, omitted.ports) = ports_in(status.and_then(|status| status.annotations.get(CONTAINER_PORTS)));
    (container.mounts, omitted.mounts) = mounts(status.map_or_default(|status| status.mounts.as_slice()));
    (container.labels, omitted.labels) = with_names(&listed.labels, &names, (POD_CONTAINER, &metadata.name));
    (container.env, omitted.env) = env(&process.env, config.variables);
    container.setting_hashes =
        program.map(|_| hashes(&container, &process.args, &process.env, config.variables).into());
    if let (ContainerState::Exited(code), Some(status)) = (container.state, status) {
        let cause = if container.oom_killed { ExitCause::OutOfMemory } else { ExitCause::Unknown };
        container.last_exit = time(status.finished_at).map(|at| ContainerExit { at, code, cause });
    }
    container
}

/// Reads `linux.resources` of the OCI runtime specification. Kubernetes sets no other limits for a single container.
fn limits(resources: &serde_json::Value) -> ResourceLimits {
    let memory = &resources["memory"];
    let cpu = &resources["cpu"];
    ResourceLimits::from(ReportedLimits {
        memory: memory["limit"].as_i64(),
        memory_and_swap: memory["swap"].as_i64(),
        cpu_quota: cpu["quota"].as_i64(),
        cpu_period: cpu["period"].as_i64(),
        cpuset: None,
        pids: None,
        open_files: None,
    })
}

/// The fact of an image. `None` if its ID is not usable.
pub(super) fn image(image: &Image) -> Option<fact::Image> {
    let mut tags: Vec<String> = image.repo_tags.iter().map(|tag| cut(tag, NAME_BYTES_MAX).to_owned()).collect();
    tags.sort_unstable();
    let mut converted = fact::Image { size_bytes: image.size, ..fact::Image::new(image_id(Some(&image.id))?) };
    (converted.tags, converted.omitted.tags) = first(tags, TAGS_MAX);
    Some(converted)
}

/// The image of a container. Runtimes identify it by its ID, or by one of its names.
fn image_of<'a>(listed: &Container, images: &'a [Image]) -> Option<&'a Image> {
    let spec = listed.image.as_ref().map_or("", |spec| spec.image.as_str());
    let mut known = [listed.image_id.as_str(), &listed.image_ref, spec].into_iter().filter(|name| !name.is_empty());
    let has_name = |image: &Image, name: &str| {
        image.id == name || image.repo_tags.iter().chain(&image.repo_digests).any(|known| known == name)
    };
    known.find_map(|name| images.iter().find(|image| has_name(image, name)))
}

/// The readable name of a container's image. Skips names that are only an ID, because Kubernetes often gives the runtime the ID
/// instead of the name.
fn image_name<'a>(listed: &'a Container, image: Option<&'a Image>) -> &'a str {
    let is_id = |name: &str| {
        let digits = name.trim_start_matches("sha256:");
        digits.len() == 64 && digits.bytes().all(|byte| byte.is_ascii_hexdigit())
    };
    let spec = listed.image.as_ref();
    let named = spec.into_iter().flat_map(|spec| [&spec.user_specified_image, &spec.image]);
    let known = image.into_iter().flat_map(|image| image.repo_tags.iter().chain(&image.repo_digests));
    let mut names = named.chain(known).filter(|name| !name.is_empty() && !is_id(name));
    names.next().map_or(listed.image_ref.as_str(), String::as_str)
}

/// Parses ports from JSON.
fn ports_in(text: Option<&String>) -> (Vec<Port>, usize) {
    let all: Option<Vec<PodPort>> = text.and_then(|text| serde_json::from_str(text).ok());
    all.map_or_default(|all| ports(&all))
}

/// Converts ports, and sorts them. A port is published if it has a port on the host. Also returns the number of ports that
/// did not fit.
fn ports(ports: &[PodPort]) -> (Vec<Port>, usize) {
    const PROTOCOLS: [Protocol; 3] = [Protocol::Tcp, Protocol::Udp, Protocol::Sctp];
    let convert = |port: &PodPort| {
        let protocol = match &port.protocol {
            PodPortProtocol::Number(number) => PROTOCOLS.get(*number).copied(),
            PodPortProtocol::Name(name) => {
                PROTOCOLS.into_iter().find(|known| known.as_str().eq_ignore_ascii_case(name))
            }
        };
        let address = port.host_ip.parse().unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED));
        let host_port = u16::try_from(port.host_port).ok().filter(|port| *port > 0);
        Some(Port {
            container_port: port.container_port.try_into().ok()?,
            protocol: protocol?,
            published: host_port.map(|port| SocketAddr::new(address, port)),
        })
    };
    bounded(ports.iter().filter_map(convert).collect())
}

/// The mounts, ordered by their path in the container, and the number of those that did not fit.
fn mounts(mounts: &[Mount]) -> (Vec<fact::Mount>, usize) {
    let mount = |mount: &Mount| fact::Mount {
        target: short(&mount.container_path, PATH_BYTES_MAX),
        kind: "bind".to_owned(),
        source: short(&mount.host_path, PATH_BYTES_MAX),
        read_only: mount.readonly,
    };
    let mut mounts: Vec<fact::Mount> = mounts.iter().map(mount).collect();
    mounts.sort_unstable_by(|a, b| a.target.cmp(&b.target));
    first(mounts, MOUNTS_MAX)
}

/// Labels of a container, with the names of its pod and one more label. Kubernetes sets these labels, but other programs that create pods
/// do not. Also returns the number of labels that did not fit.
fn with_names(
    of_runtime: &HashMap<String, String>,
    pod: &PodSandboxMetadata,
    more: (&str, &str),
) -> (BTreeMap<String, String>, usize) {
    let (mut labels, omitted) = labels(Some(of_runtime));
    let PodSandboxMetadata { name, uid, namespace } = pod;
    let names: [(&str, &str); 4] = [(POD_NAME, name), (POD_NAMESPACE, namespace), (POD_UID, uid), more];
    for (name, value) in names.into_iter().filter(|(_, value)| !value.is_empty()) {
        labels.entry(name.to_owned()).or_insert_with(|| cut(value, NAME_BYTES_MAX).to_owned());
    }
    (labels, omitted)
}

/// Converts nanoseconds since 1970. `None` for 0, which means that the event has not happened.
fn time(nanoseconds: i64) -> Option<Timestamp> {
    u64::try_from(nanoseconds / 1_000_000).ok().filter(|milliseconds| *milliseconds > 0).map(Timestamp)
}
