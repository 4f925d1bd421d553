//! Converts responses of the daemon to facts, without IO. Any field of a response may be missing, invalid or too long.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::Arc;

use bollard::models::{
    ContainerInspectResponse, ContainerState as InspectedState, ContainerSummary, EndpointSettings, HostConfig,
    ImageInspect, MountPoint,
};
use probe_base::truncate::{first, shortened};
use secrets::{MASK, masked, masked_value};
use topology::describe::proxy_urls::PROXY_VARIABLES;
use topology::model::fact::{
    Container, ContainerExit, ContainerHealth, ContainerState, ExitCause, Image, Mount, ResourceLimits, SettingHashes,
};
use topology::{ImageId, Timestamp};

use super::event::id_of;
use super::ports;
use crate::container_settings::{ReportedLimits, hash, hashes};
use crate::container_texts::{NAME_BYTES_MAX, ShownVariables, cut, short};

/// Longest command line, in bytes.
const COMMAND_BYTES_MAX: usize = 4096;
/// Maximum number of labels, variables or tags of one container or image.
const ROWS_MAX: usize = 256;
/// Maximum number of networks of one container.
const NETWORKS_MAX: usize = 64;
/// Maximum number of mounts of one container.
pub(crate) const MOUNTS_MAX: usize = 64;
/// Longest path of a mount, in bytes.
pub(crate) const PATH_BYTES_MAX: usize = 256;
/// Longest name or value of a label or variable, in bytes.
const TEXT_BYTES_MAX: usize = 1024;
/// Maximum size of all labels, or of all variables, of one container or image. A fact with two such tables stays well below
/// [`topology::model::codec::VALUE_BYTES_MAX`].
const TABLE_BYTES_MAX: usize = 64 * 1024;

/// Labels with these prefixes are kept first, because they decide how the map groups and names containers.
const ORCHESTRATOR_LABELS: [&str; 5] =
    ["com.docker.", "io.kubernetes.", "io.podman.", "works.weave.", "com.amazonaws.ecs."];

/// The fact of an inspected container; `None` if the response has no usable id.
pub(super) fn container(
    response: &ContainerInspectResponse,
    runtime: &str,
    variables: ShownVariables,
) -> Option<Container> {
    let mut container = Container::new(id_of(response.id.as_deref()?)?);
    container.name = name(response.name.as_deref());
    container.image_id = image_id(response.image.as_deref());
    container.command = command(response.path.as_deref(), response.args.as_deref().unwrap_or_default());
    container.created_at = response.created.as_deref().and_then(time).unwrap_or_default();
    container.restart_count = response.restart_count.and_then(|count| u64::try_from(count).ok()).unwrap_or_default();
    container.runtime = runtime.to_owned();
    let mode = response.host_config.as_ref().and_then(|config| config.network_mode.as_deref());
    container.network_mode = network_mode(mode);
    container.limits = response.host_config.as_ref().map(limits);
    if let Some(state) = &response.state {
        container.state = state_of(state);
        container.health = state.health.as_ref().and_then(|health| health_of(health.status?.as_ref()));
        container.check_failed_at =
            first_failed_check(state).filter(|_| container.health == Some(ContainerHealth::Unhealthy));
        container.oom_killed = state.oom_killed.unwrap_or_default();
        container.last_exit = exit(state).filter(|_| !container.state.has_processes());
        container.started_at = state.started_at.as_deref().and_then(time);
        container.init_pid = state.pid.and_then(|pid| u32::try_from(pid).ok()).filter(|pid| *pid > 0);
    }
    if let Some(config) = &response.config {
        container.image = cut(config.image.as_deref().unwrap_or_default(), NAME_BYTES_MAX).to_owned();
        container.hostname = hostname(config.hostname.as_deref(), config.domainname.as_deref());
        (container.labels, container.omitted.labels) = labels(config.labels.as_ref());
        (container.env, container.omitted.env) = env(config.env.as_deref().unwrap_or_default(), variables);
    }
    let settings = response.network_settings.as_ref();
    (container.networks, container.omitted.networks) =
        networks(settings.and_then(|settings| settings.networks.as_ref()));
    let exposed = response.config.as_ref().and_then(|config| config.exposed_ports.as_deref()).unwrap_or_default();
    (container.ports, container.omitted.ports) =
        ports::of_inspected(settings.and_then(|settings| settings.ports.as_ref()), exposed);
    (container.mounts, container.omitted.mounts) = mounts(response.mounts.as_deref().unwrap_or_default());
    container.setting_hashes = response.config.as_ref().map(|config| {
        let command = (&response.path, &response.args);
        let env = config.env.as_deref().unwrap_or_default();
        let check =
            config.healthcheck.as_ref().map(|it| (&it.test, it.interval, it.timeout, it.retries, it.start_period));
        Arc::new(SettingHashes { health_check: hash(check), ..hashes(&container, command, env, variables) })
    });
    Some(container)
}

/// The fact of a listed container, without environment variables, host name, number of restarts, start time and first
/// process. This fact is shown until the container is inspected, or permanently if the daemon cannot inspect it.
pub(super) fn listed_container(summary: &ContainerSummary, runtime: &str) -> Option<Container> {
    let mut container = Container::new(id_of(summary.id.as_deref()?)?);
    // A legacy link adds names like `/client/alias`. The container's own name has one slash.
    let names = summary.names.as_deref().unwrap_or_default();
    container.name = name(names.iter().find(|name| name.matches('/').count() <= 1).map(String::as_str));
    container.image = cut(summary.image.as_deref().unwrap_or_default(), NAME_BYTES_MAX).to_owned();
    container.image_id = image_id(summary.image_id.as_deref());
    container.command = short(summary.command.as_deref().unwrap_or_default(), COMMAND_BYTES_MAX);
    let seconds = summary.created.and_then(|seconds| u64::try_from(seconds).ok()).unwrap_or_default();
    container.created_at = Timestamp(seconds.saturating_mul(1000));
    let status = summary.status.as_deref().unwrap_or_default();
    let state = summary.state.and_then(|state| state_named(state.as_ref(), exit_code(status)));
    container.state = state.unwrap_or_else(|| listed_state(status));
    container.health = listed_health(status);
    (container.labels, container.omitted.labels) = labels(summary.labels.as_ref());
    container.runtime = runtime.to_owned();
    container.network_mode =
        network_mode(summary.host_config.as_ref().and_then(|config| config.network_mode.as_deref()));
    (container.networks, container.omitted.networks) =
        networks(summary.network_settings.as_ref().and_then(|settings| settings.networks.as_ref()));
    (container.ports, container.omitted.ports) = ports::of_listed(summary.ports.as_deref().unwrap_or_default());
    (container.mounts, container.omitted.mounts) = mounts(summary.mounts.as_deref().unwrap_or_default());
    Some(container)
}

/// The fact of an image; `None` if the response has no usable id.
pub(super) fn image(response: &ImageInspect) -> Option<Image> {
    let tags = response.repo_tags.iter().flatten().filter(|tag| !tag.starts_with("<none>"));
    let mut tags: Vec<String> = tags.map(|tag| cut(tag, NAME_BYTES_MAX).to_owned()).collect();
    tags.sort_unstable();
    tags.dedup();
    let mut image = Image::new(image_id(response.id.as_deref())?);
    image.size_bytes = response.size.and_then(|size| u64::try_from(size).ok()).unwrap_or_default();
    (image.tags, image.omitted.tags) = first(tags, ROWS_MAX);
    (image.labels, image.omitted.labels) = labels(response.config.as_ref().and_then(|config| config.labels.as_ref()));
    Some(image)
}

/// An image's id without the prefix `sha256:`; `None` if it is not safe in a request's path.
pub(crate) fn image_id(text: Option<&str>) -> Option<ImageId> {
    let id = id_of(text?.trim_start_matches("sha256:"))?;
    ImageId::new(id.as_str()).ok()
}

fn name(text: Option<&str>) -> String {
    shortened(text.unwrap_or_default().trim_start_matches('/'), false, NAME_BYTES_MAX).into_owned()
}

/// Parses a time. `None` for the year 1 or 1970, which the daemon writes for "never".
fn time(text: &str) -> Option<Timestamp> {
    text.parse().ok().filter(|time| *time != Timestamp(0))
}

pub(crate) fn command(path: Option<&str>, args: &[String]) -> String {
    let mut line = cut(path.unwrap_or_default(), COMMAND_BYTES_MAX).to_owned();
    let whole_bytes = path.map_or(0, str::len) + args.iter().map(|arg| 1 + arg.len()).sum::<usize>();
    for arg in args {
        if line.len() >= COMMAND_BYTES_MAX {
            break;
        }
        line.push('\0'); // The end of an argument, as `masked` expects it.
        line.push_str(cut(arg, COMMAND_BYTES_MAX - line.len()));
    }
    shortened(&masked(&line), whole_bytes > line.len(), COMMAND_BYTES_MAX).replace('\0', " ")
}

fn hostname(host: Option<&str>, domain: Option<&str>) -> String {
    let host = cut(host.unwrap_or_default(), NAME_BYTES_MAX);
    match cut(domain.unwrap_or_default(), NAME_BYTES_MAX) {
        "" => host.to_owned(),
        domain => format!("{host}.{domain}"),
    }
}

/// The network mode. Older daemons write `default` for `bridge`.
fn network_mode(text: Option<&str>) -> String {
    match text {
        Some("default") => "bridge".to_owned(),
        other => cut(other.unwrap_or_default(), NAME_BYTES_MAX).to_owned(),
    }
}

/// The state of an inspected container. If bollard does not know the name of the state, such as podman's `stopped`, the other fields
/// show the state.
fn state_of(state: &InspectedState) -> ContainerState {
    let named = state.status.and_then(|name| state_named(name.as_ref(), state.exit_code));
    let has_started = state.started_at.as_deref().and_then(time).is_some();
    named.unwrap_or(match state.running {
        Some(true) => ContainerState::Running,
        Some(false) if has_started => ContainerState::Exited(state.exit_code.unwrap_or_default()),
        _ => ContainerState::Unknown,
    })
}

/// The exit of a container that does not run. Its cause is left to [`Exits`](super::exits::Exits).
fn exit(state: &InspectedState) -> Option<ContainerExit> {
    Some(ContainerExit { at: time(state.finished_at.as_deref()?)?, code: state.exit_code?, cause: ExitCause::Unknown })
}

fn limits(config: &HostConfig) -> ResourceLimits {
    let nano_cpus = config.nano_cpus.filter(|cpus| *cpus > 0);
    let is_open_files = |name: &str| ["nofile", "RLIMIT_NOFILE"].contains(&name);
    let open_files = config.ulimits.iter().flatten().find(|limit| limit.name.as_deref().is_some_and(is_open_files));
    ResourceLimits::from(ReportedLimits {
        memory: config.memory,
        memory_and_swap: config.memory_swap,
        cpu_quota: nano_cpus.or(config.cpu_quota),
        cpu_period: nano_cpus.map(|_| 1_000_000_000).or(config.cpu_period),
        cpuset: config.cpuset_cpus.as_deref(),
        pids: config.pids_limit,
        open_files: open_files.and_then(|limit| limit.soft),
    })
}

/// The state with this name; `None` if the name is unknown.
fn state_named(name: &str, exit_code: Option<i64>) -> Option<ContainerState> {
    Some(match name {
        "created" => ContainerState::Created,
        // The processes of a stopping container still run, at most until its stop timeout has passed.
        "running" | "stopping" => ContainerState::Running,
        "paused" => ContainerState::Paused,
        "restarting" => ContainerState::Restarting,
        "removing" => ContainerState::Removing,
        "exited" => ContainerState::Exited(exit_code.unwrap_or_default()),
        "dead" => ContainerState::Dead,
        _ => return None,
    })
}

/// The state in `Up 2 hours` or `Exited (137) 2 hours ago`.
fn listed_state(status: &str) -> ContainerState {
    match exit_code(status) {
        Some(code) => ContainerState::Exited(code),
        None if status.starts_with("Up ") => ContainerState::Running,
        None => ContainerState::Unknown,
    }
}

/// When the failed checks at the end of the log of the health check began.
fn first_failed_check(state: &InspectedState) -> Option<Timestamp> {
    let checks = state.health.as_ref()?.log.as_ref()?;
    let first = checks.iter().rev().take_while(|check| check.exit_code != Some(0)).last()?;
    time(first.start.as_deref()?)
}

fn health_of(status: &str) -> Option<ContainerHealth> {
    match status {
        "starting" => Some(ContainerHealth::Starting),
        "healthy" => Some(ContainerHealth::Healthy),
        "unhealthy" => Some(ContainerHealth::Unhealthy),
        _ => None,
    }
}

/// The health in `Up 2 hours (healthy)`.
fn listed_health(status: &str) -> Option<ContainerHealth> {
    match status.rsplit_once('(')?.1 {
        "healthy)" => Some(ContainerHealth::Healthy),
        "unhealthy)" => Some(ContainerHealth::Unhealthy),
        "health: starting)" | "starting)" => Some(ContainerHealth::Starting),
        _ => None,
    }
}

/// The exit code in `Exited (137) 2 hours ago`.
fn exit_code(status: &str) -> Option<i64> {
    status.split_once('(')?.1.split_once(')')?.0.parse().ok()
}

/// The networks, and the number of those that did not fit.
fn networks(networks: Option<&HashMap<String, EndpointSettings>>) -> (BTreeMap<String, Vec<IpAddr>>, usize) {
    let mut rows: Vec<_> = networks.into_iter().flatten().collect();
    rows.sort_unstable_by_key(|(name, _)| *name);
    let (rows, omitted) = first(rows, NETWORKS_MAX);
    (
        rows.into_iter().map(|(name, endpoint)| (cut(name, NAME_BYTES_MAX).to_owned(), addresses(endpoint))).collect(),
        omitted,
    )
}

/// The addresses of an endpoint, IPv4 first. An endpoint that is not up has no addresses.
fn addresses(endpoint: &EndpointSettings) -> Vec<IpAddr> {
    let texts = [&endpoint.ip_address, &endpoint.global_ipv6_address];
    texts.into_iter().flatten().filter_map(|text| text.parse().ok()).collect()
}

/// The mounts, ordered by their path in the container, because the daemon sends them in any order. Also returns the number of
/// mounts that did not fit.
fn mounts(mounts: &[MountPoint]) -> (Vec<Mount>, usize) {
    let text = |text: Option<&String>| short(text.map_or("", String::as_str), PATH_BYTES_MAX);
    let mount = |mount: &MountPoint| Mount {
        target: text(mount.destination.as_ref()),
        kind: text(mount.typ.as_ref()),
        // For a volume, the name says more than the source, which is a directory of the daemon.
        source: text(mount.name.as_ref().filter(|name| !name.is_empty()).or(mount.source.as_ref())),
        read_only: mount.rw == Some(false),
    };
    let mut mounts: Vec<Mount> = mounts.iter().map(mount).collect();
    mounts.sort_unstable_by(|a, b| a.target.cmp(&b.target));
    first(mounts, MOUNTS_MAX)
}

/// The labels, and the number of those that did not fit.
pub(crate) fn labels(labels: Option<&HashMap<String, String>>) -> (BTreeMap<String, String>, usize) {
    let mut rows: Vec<_> = labels.into_iter().flatten().collect();
    rows.sort_by_cached_key(|(name, _)| (!ORCHESTRATOR_LABELS.iter().any(|prefix| name.starts_with(prefix)), *name));
    let rows = rows.into_iter().map(|(name, value)| (short(name, TEXT_BYTES_MAX), short_value(name, value)));
    within_budget(rows, |(name, value)| name.len() + value.len())
}

/// Environment variables by name. If a name is set twice, the last value counts. The value is `None` if the whole value is
/// secret or the map shows no values. Also returns the number of variables that did not fit.
pub(crate) fn env(variables: &[String], shown: ShownVariables) -> (BTreeMap<String, Option<String>>, usize) {
    if shown == ShownVariables::None {
        return (BTreeMap::new(), 0);
    }
    let rows = variables.iter().map(|variable| {
        let (name, value) = variable.split_once('=').unwrap_or((variable, ""));
        let is_route = shown == ShownVariables::OnRequest && PROXY_VARIABLES.contains(&name);
        let value = (shown == ShownVariables::Masked || is_route).then(|| short_value(name, value));
        (short(name, TEXT_BYTES_MAX), value.filter(|value| value != MASK))
    });
    within_budget(rows, |(name, value)| name.len() + value.as_ref().map_or(0, String::len))
}

/// The value of a variable or label without secrets, of limited length.
fn short_value(name: &str, value: &str) -> String {
    let shown = masked_value(name, cut(value, TEXT_BYTES_MAX));
    shortened(&shown, value.len() > TEXT_BYTES_MAX && shown != MASK, TEXT_BYTES_MAX).into_owned()
}

/// The first rows that fit in [`ROWS_MAX`] and [`TABLE_BYTES_MAX`], and the number of the others.
fn within_budget<V>(
    rows: impl ExactSizeIterator<Item = (String, V)>,
    bytes: impl Fn(&(String, V)) -> usize,
) -> (BTreeMap<String, V>, usize) {
    let mut left = TABLE_BYTES_MAX;
    let mut omitted = rows.len();
    let fitting = rows.take(ROWS_MAX).map_while(|row| {
        left = left.checked_sub(bytes(&row))?;
        omitted -= 1;
        Some(row)
    });
    (fitting.collect(), omitted)
}

/// An id for tests.
#[cfg(test)]
pub(super) fn id(text: &str) -> topology::ContainerId {
    id_of(text).expect("a test's id")
}

#[cfg(test)]
mod tests {
    use bollard::models::ContainerConfig;
    use topology::model::codec;
    use topology::model::fact::{Fact, OmittedEntries, Port, Protocol};

    use super::*;

    macro_rules! fixture {
        ($name:literal) => {
            serde_json::from_str(include_str!(concat!("../../tests/fixtures/docker/", $name)))
                .expect("a recorded response")
        };
    }

    fn inspected(response: &ContainerInspectResponse) -> Container {
        container(response, "docker", ShownVariables::Masked).expect("has an id")
    }

    #[test]
    fn a_recorded_container_is_converted_completely() {
        let got = inspected(&fixture!("inspect-web.json"));
        let address = |text: &str| text.parse().expect("an address");
        let port = |container_port, protocol, published: &str| Port {
            container_port,
            protocol,
            published: Some(published.parse().expect("a socket address")),
        };
        let text = |text: &str| Some(text.to_owned());
        let want = Container {
            id: id("e249f782255181680d8c6bb5c6ffa736ced46866bbb46b4c18b8e86e636511e4"),
            owner: None,
            is_application: false,
            name: "web".to_owned(),
            image: "example/toolbox:1.0".to_owned(),
            image_id: ImageId::new("2dcbbfe24415a15dd09bc64a7cb9fca789c33536e86f243b12fc3eebef75ee86").ok(),
            command: "httpd -f -p 80".to_owned(),
            created_at: got.created_at,
            started_at: "2026-11-22T09:35:16.350510373Z".parse().ok(),
            state: ContainerState::Running,
            health: None,
            check_failed_at: None,
            oom_killed: false,
            oom_kill_at: None,
            last_exit: None,
            limits: Some(ResourceLimits::default()),
            setting_hashes: got.setting_hashes.clone(),
            restart_count: 0,
            hostname: "web.shop.example".to_owned(),
            network_mode: "shop".to_owned(),
            networks: [("shop".to_owned(), vec![address("172.30.0.2"), address("fd00:30::2")])].into(),
            mounts: Vec::new(),
            ports: vec![
                port(53, Protocol::Udp, "0.0.0.0:5353"),
                port(53, Protocol::Udp, "[::]:5353"),
                port(80, Protocol::Tcp, "0.0.0.0:8080"),
                port(80, Protocol::Tcp, "[::]:8080"),
                port(443, Protocol::Tcp, "127.0.0.1:8443"),
            ],
            labels: [
                ("com.docker.compose.project", "shop"),
                ("com.docker.compose.service", "web"),
                ("maintainer", "a b"),
                ("org.opencontainers.image.title", "toolbox"),
            ]
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into(),
            env: [
                ("API_TOKEN", None),
                ("DATABASE_URL", text("postgres://u:***@db/shop")),
                ("DB_PASSWORD", None),
                ("MODE", text("production")),
                ("PATH", text("/bin")),
            ]
            .map(|(name, value)| (name.to_owned(), value))
            .into(),
            runtime: "docker".to_owned(),
            user: None,
            init_pid: Some(225),
            omitted: OmittedEntries::default(),
        };
        assert_eq!(got, want);
        assert_eq!(got.created_at.to_string()[..19], *"2026-11-22T09:35:15");
    }

    #[test]
    fn recorded_states_networks_and_start_times_are_recognized() {
        let none: Option<u32> = None;
        let cases: [(ContainerInspectResponse, _, _, _, _, _); 6] = [
            (fixture!("inspect-never.json"), ContainerState::Created, false, none, "bridge", "bridge"),
            (fixture!("inspect-failed.json"), ContainerState::Exited(3), true, none, "bridge", "bridge"),
            (fixture!("inspect-frozen.json"), ContainerState::Paused, true, Some(494), "none", "none"),
            (fixture!("inspect-crashing.json"), ContainerState::Restarting, true, none, "bridge", "bridge"),
            (fixture!("inspect-onhost.json"), ContainerState::Running, true, Some(320), "host", "host"),
            (
                fixture!("inspect-sidecar.json"),
                ContainerState::Running,
                true,
                Some(359),
                "container:e249f782255181680d8c6bb5c6ffa736ced46866bbb46b4c18b8e86e636511e4",
                "",
            ),
        ];
        for (response, state, started, pid, mode, network) in cases {
            let got = inspected(&response);
            assert_eq!((got.state, got.started_at.is_some(), got.init_pid), (state, started, pid), "{}", got.name);
            assert_eq!((got.network_mode.as_str(), got.is_in_host_network()), (mode, mode == "host"), "{}", got.name);
            let names: Vec<&str> = got.networks.keys().map(String::as_str).collect();
            assert_eq!(names, Vec::from_iter((!network.is_empty()).then_some(network)), "{}", got.name);
        }
    }

    #[test]
    fn a_listed_container_agrees_with_the_inspected_one() {
        let list: Vec<ContainerSummary> = fixture!("list.json");
        let listed: Vec<Container> = list.iter().filter_map(|row| listed_container(row, "docker")).collect();
        assert_eq!(listed.len(), list.len());
        let responses: [ContainerInspectResponse; 5] = [
            fixture!("inspect-onhost.json"),
            fixture!("inspect-sidecar.json"),
            fixture!("inspect-never.json"),
            fixture!("inspect-failed.json"),
            fixture!("inspect-frozen.json"),
        ];
        for response in responses {
            let want = inspected(&response);
            let got = listed.iter().find(|row| row.id == want.id).expect("listed");
            assert_eq!((&got.name, &got.image, &got.image_id), (&want.name, &want.image, &want.image_id));
            assert_eq!((got.state, &got.networks, &got.labels), (want.state, &want.networks, &want.labels));
            assert_eq!((&got.network_mode, &got.runtime), (&want.network_mode, &want.runtime));
            assert_eq!(got.created_at.0 / 1000, want.created_at.0 / 1000, "{}", got.name);
        }
    }

    #[test]
    fn a_recorded_image_is_converted_completely() {
        let got = image(&fixture!("image.json")).expect("has an id");
        assert_eq!(got.id.as_str(), "2dcbbfe24415a15dd09bc64a7cb9fca789c33536e86f243b12fc3eebef75ee86");
        assert_eq!(got.tags, ["example/toolbox:1.0", "toolbox:latest"]);
        assert!(got.size_bytes > 1_000_000 && got.labels["maintainer"] == "a b", "{got:?}");
    }

    #[test]
    fn a_health_check_fails_since_its_last_success() {
        let check =
            |(code, second)| serde_json::json!({"ExitCode": code, "Start": format!("1970-01-01T00:00:0{second}Z")});
        let log = [(1, 1), (0, 2), (-1, 3), (1, 4)].map(check);
        let state = serde_json::from_value(serde_json::json!({"Health": {"Log": log}})).expect("a state");
        assert_eq!(first_failed_check(&state), Some(Timestamp(3000)));
    }

    #[test]
    fn health_lack_of_memory_and_mounts_are_recognized() {
        let mut response: ContainerInspectResponse = fixture!("inspect-web.json");
        let healths = [
            ("none", None),
            ("starting", Some(ContainerHealth::Starting)),
            ("healthy", Some(ContainerHealth::Healthy)),
            ("unhealthy", Some(ContainerHealth::Unhealthy)),
        ];
        for (status, want) in healths {
            let state = format!(r#"{{"Status":"running","OOMKilled":true,"Health":{{"Status":"{status}"}}}}"#);
            response.state = Some(serde_json::from_str(&state).expect("a state"));
            let got = inspected(&response);
            assert_eq!((got.health, got.oom_killed), (want, true), "{status}");
        }
        let mounts = r#"[
            {"Type":"volume","Name":"data","Source":"/var/lib/docker/volumes/data/_data","Destination":"/var/data","RW":true},
            {"Type":"bind","Source":"/etc/web","Destination":"/etc/web","RW":false},
            {"Type":"tmpfs","Source":"","Destination":"/tmp","RW":true}
        ]"#;
        response.mounts = Some(serde_json::from_str(mounts).expect("mounts"));
        let mount = |target: &str, kind: &str, source: &str, read_only| Mount {
            target: target.to_owned(),
            kind: kind.to_owned(),
            source: source.to_owned(),
            read_only,
        };
        let want = [
            mount("/etc/web", "bind", "/etc/web", true),
            mount("/tmp", "tmpfs", "", false),
            mount("/var/data", "volume", "data", false),
        ];
        assert_eq!(inspected(&response).mounts, want);
    }

    #[test]
    fn the_health_is_read_from_the_brackets() {
        let cases = [
            ("Up 2 hours (healthy)", Some(ContainerHealth::Healthy)),
            ("Up 3 seconds (health: starting)", Some(ContainerHealth::Starting)),
            ("Up 2 hours (unhealthy)", Some(ContainerHealth::Unhealthy)),
            ("Up 1 second (Paused)", None),
            ("Up", None),
        ];
        for (status, want) in cases {
            assert_eq!(listed_health(status), want, "{status}");
        }
    }

    #[test]
    fn the_exit_code_is_read_from_the_brackets() {
        let cases =
            [("Exited (137) 2 hours ago", Some(137)), ("Exited (-1) now", Some(-1)), ("Up", None), ("()", None)];
        for (status, want) in cases {
            assert_eq!(exit_code(status), want, "{status}");
        }
    }

    #[test]
    fn a_state_without_a_known_name_is_read_from_the_rest_of_the_response() {
        let started = r#""ExitCode":3,"StartedAt":"2026-11-22T09:35:16Z""#;
        let cases = [
            (format!(r#"{{"Running":false,{started}}}"#), ContainerState::Exited(3)),
            (format!(r#"{{"Running":true,"Status":"",{started}}}"#), ContainerState::Running),
            (r#"{"Running":false,"StartedAt":"0001-01-01T00:00:00Z"}"#.to_owned(), ContainerState::Unknown),
        ];
        for (state, want) in cases {
            assert_eq!(state_of(&serde_json::from_str(&state).expect("a state")), want, "{state}");
        }
        let cases = [
            ("Exited (3) 2 hours ago", ContainerState::Exited(3)),
            ("Up 2 hours (healthy)", ContainerState::Running),
            ("", ContainerState::Unknown),
        ];
        for (status, want) in cases {
            assert_eq!(listed_state(status), want, "{status}");
        }
    }

    #[test]
    fn secrets_are_masked_in_commands_labels_and_variables() {
        let text = |text: &str| text.replace('*', "abcdefghij234567");
        let mut response =
            ContainerInspectResponse { id: Some("ab".to_owned()), ..ContainerInspectResponse::default() };
        response.path = Some("scope".to_owned());
        response.args = Some(vec!["launch".to_owned(), text("--secret=scope1-*")]);
        response.config = Some(ContainerConfig {
            labels: Some([(text("scope1-*"), text("join scope1-*"))].into()),
            env: Some(vec![text("MESH=scope1-*"), text("scope1-*=x"), text("SCOPE_SECRET=scope1-*")]),
            ..ContainerConfig::default()
        });
        let summary = ContainerSummary {
            id: response.id.clone(),
            command: Some(text("scope launch --secret=scope1-*")),
            ..ContainerSummary::default()
        };
        let got = inspected(&response);
        let listed = listed_container(&summary, "docker").expect("has an id");
        for command in [got.command, listed.command] {
            assert_eq!(command, "scope launch --secret=***");
        }
        assert_eq!(got.labels, [("scope1-***".to_owned(), "join scope1-***".to_owned())].into());
        let hidden = || Some("scope1-***".to_owned());
        let want = [("MESH", hidden()), ("SCOPE_SECRET", None), ("scope1-***", Some("x".to_owned()))];
        assert_eq!(got.env, want.map(|(name, value)| (name.to_owned(), value)).into());
    }

    #[test]
    fn hashes_show_a_changed_secret_and_are_never_encoded() {
        let with_password = |password: &str| {
            let mut response: ContainerInspectResponse = fixture!("inspect-web.json");
            response.args = Some(vec![format!("--password={password}")]);
            response.config.as_mut().expect("recorded").env = Some(vec![format!("DB_PASSWORD={password}")]);
            inspected(&response)
        };
        let [old, same, new] = ["one", "one", "two"].map(with_password);
        assert_eq!(old, same);
        let [before, after] = [&old, &new].map(|container| container.setting_hashes.clone().expect("inspected"));
        assert!(before.command != after.command && before.variables != after.variables);
        assert_eq!(codec::encode(&Fact::Container(old)), codec::encode(&Fact::Container(new)));
    }

    #[test]
    fn the_operator_chooses_what_the_map_shows_of_variables() {
        let variables = ["MODE=production", "TOKEN=abc", "URL=redis://:abc@db"].map(str::to_owned);
        let row = |name: &str, value: Option<&str>| (name.to_owned(), value.map(str::to_owned));
        let names = [row("MODE", None), row("TOKEN", None), row("URL", None)];
        let masked = [row("MODE", Some("production")), row("TOKEN", None), row("URL", Some("redis://:***@db"))];
        let cases = [
            (ShownVariables::None, BTreeMap::new()),
            (ShownVariables::Names, names.clone().into()),
            (ShownVariables::default(), names.into()),
            (ShownVariables::Masked, masked.into()),
        ];
        for (shown, want) in cases {
            assert_eq!(env(&variables, shown).0, want, "{shown:?}");
        }
    }

    #[test]
    fn the_largest_container_stays_within_its_limits_and_the_codecs() {
        let long = "ü".repeat(10_000);
        let rows = |n: usize| (0..n).map(|row| (format!("{row}{long}"), long.clone())).collect::<HashMap<_, _>>();
        let list = |n: usize| rows(n).into_iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>();
        let mut response: ContainerInspectResponse = fixture!("inspect-web.json");
        response.name = Some(format!("/{long}"));
        response.path = Some(long.clone());
        response.args = Some(list(100));
        let config = response.config.as_mut().expect("recorded");
        config.labels = Some(rows(500));
        config.env = Some(list(500).into_iter().chain((0..500).map(|n| format!("V{n}=x"))).collect());
        config.hostname = Some(long.clone());
        config.domainname = Some(long.clone());
        let settings = response.network_settings.as_mut().expect("recorded");
        settings.ports = Some((1..=u16::MAX).map(|port| (format!("{port}/tcp"), None)).collect());
        settings.networks = Some((0..1000).map(|n| (format!("{n}{long}"), EndpointSettings::default())).collect());
        let path = Some(long.clone());
        let mount = MountPoint { destination: path.clone(), source: path.clone(), typ: path, ..MountPoint::default() };
        response.mounts = Some(vec![mount; 1000]);

        let got = inspected(&response);
        assert!(got.name.len() <= NAME_BYTES_MAX && got.command.len() <= COMMAND_BYTES_MAX);
        assert!(got.labels.len() <= ROWS_MAX && got.env.len() <= ROWS_MAX && got.networks.len() <= NETWORKS_MAX);
        assert!(got.labels.iter().all(|(name, value)| name.len().max(value.len()) <= TEXT_BYTES_MAX));
        let OmittedEntries { networks, ports, mounts, labels, env, .. } = got.omitted;
        let all = [networks + got.networks.len(), ports + got.ports.len(), mounts + got.mounts.len()];
        assert_eq!((all, labels + got.labels.len()), ([1000, 65_536, 1000], 500), "all TCP ports, and one of UDP");
        assert!(env > 0 && got.command.ends_with('…') && got.name.ends_with('…'));
        let bytes = codec::encode(&Fact::Container(got));
        assert!(bytes.len() <= codec::VALUE_BYTES_MAX, "{} bytes", bytes.len());
    }

    #[test]
    fn too_many_tags_of_an_image_are_counted() {
        let repo_tags = Some((0..300).map(|number| format!("web:{number}")).collect());
        let got = image(&ImageInspect { id: Some("sha256:2dcb".to_owned()), repo_tags, ..ImageInspect::default() });
        assert_eq!(got.map(|got| (got.tags.len(), got.omitted.tags)), Some((ROWS_MAX, 300 - ROWS_MAX)));
    }

    #[test]
    fn too_many_labels_are_counted_and_those_of_orchestrators_stay() {
        let mut all: HashMap<_, _> = (0..405).map(|number| (format!("b{number}"), "x".to_owned())).collect();
        all.insert("a".to_owned(), "long text ".repeat(300));
        all.insert("com.docker.compose.service".to_owned(), "web".to_owned());
        let (kept, omitted) = labels(Some(&all));
        assert_eq!((kept.len(), omitted), (ROWS_MAX, 407 - ROWS_MAX));
        assert_eq!(kept["com.docker.compose.service"], "web");
        assert!(kept["a"].ends_with('…') && kept["a"].len() <= TEXT_BYTES_MAX, "{}", kept["a"]);
    }

    #[test]
    fn a_response_without_id_is_no_container_and_a_minimal_one_gets_defaults() {
        assert_eq!(container(&ContainerInspectResponse::default(), "docker", ShownVariables::Masked), None);
        assert_eq!(listed_container(&ContainerSummary::default(), "docker"), None);
        assert_eq!(image(&ImageInspect::default()), None);
        let bare = ContainerInspectResponse { id: Some("ab".to_owned()), ..ContainerInspectResponse::default() };
        let want = Container { runtime: "podman".to_owned(), ..Container::new(id("ab")) };
        assert_eq!(container(&bare, "podman", ShownVariables::Masked), Some(want));
    }
}
