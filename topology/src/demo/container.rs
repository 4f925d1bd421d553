//! The containers of a demo, and what their hosts report about them.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use super::services::{CONTAINERS, OUTSIDE, SERVICES, Service};
use super::story::{SEARCH_LIMITS, SLOW_IMAGE, Scene, memory_limit};
use super::{DAY_MS, Setup, digest, image_id, listener, scramble};
use crate::model::fact::{
    Container, ContainerExit, ContainerHealth, ContainerState, Direction, ExitCause, Fact, Flow, FlowKey, FlowOwner,
    Mount, Port, Process, Protocol,
};
use crate::model::id::{ContainerId, Netns, ProcessId, Timestamp};
use crate::model::image_name::image_name;

/// Number of containers after which the services repeat.
const COPY: u32 = CONTAINERS.len() as u32;

/// Number of the containers of the shop. They are the first ones. A demo that lacks some of them has no story.
const SHOP: u32 = 20;

/// Time for which a job runs, in milliseconds.
const JOB_MS: u64 = 600_000;

/// Maximum number of flows of one container.
const FLOWS_MAX: u32 = 64;

/// Number of pids between two starts of a container.
const PIDS_PER_START: u64 = 11_000;

/// A container of a demo. Its number identifies its place in the cluster, which a replacement takes over.
#[derive(Clone, Copy, Debug)]
pub(super) struct DemoContainer {
    setup: Setup,
    pub(super) number: u32,
    pub(super) service: &'static Service,
    /// Number of earlier containers in this place.
    predecessors: u64,
    created: Timestamp,
    started: Timestamp,
    restarts: u64,
    /// It stays healthy unless it is [in the story](Self::is_in_story).
    pub(super) scene: Scene,
    pub(super) scene_since: Timestamp,
}

impl DemoContainer {
    /// Container `number` of a demo, which has run for days.
    pub(super) fn new(setup: Setup, number: u32, service: &str) -> Self {
        let service =
            SERVICES.iter().find(|known| known.name == service).expect("`SERVICES` has all names in `CONTAINERS`");
        let age_ms = scramble(&[setup.seed, number.into()]) % (40 * DAY_MS);
        let created = Timestamp(setup.booted.0 + 2 * DAY_MS + age_ms);
        Self {
            setup,
            number,
            service,
            predecessors: 0,
            created,
            started: created,
            restarts: 0,
            scene: Scene::Healthy,
            scene_since: created,
        }
    }

    pub(super) fn is_in_story(&self) -> bool {
        self.number < SHOP && self.setup.containers >= SHOP
    }

    /// Its state at a later time, or the container that has replaced it. `None` if nothing has happened.
    pub(super) fn changed_at(&self, now: Timestamp) -> Option<Self> {
        if self.service.is_job {
            return (now.0 >= self.created.0 + JOB_MS).then(|| self.replaced(now));
        }
        let (scene, scene_since) = self.setup.scene_at(now);
        let next = (self.is_in_story() && scene != self.scene).then_some(Self { scene, scene_since, ..*self })?;
        Some(if next.image() != self.image() {
            next.replaced(scene_since)
        } else if self.exit().is_some() {
            Self { started: scene_since, restarts: self.restarts + 1, ..next }
        } else {
            next
        })
    }

    /// A new container of the same service.
    fn replaced(&self, now: Timestamp) -> Self {
        Self { predecessors: self.predecessors + 1, created: now, started: now, restarts: 0, ..*self }
    }

    pub(super) fn image(&self) -> &'static str {
        if (self.service.name, self.scene) == ("api", Scene::SlowApi) { SLOW_IMAGE } else { self.service.image }
    }

    /// In bytes.
    pub(super) fn memory_limit(&self) -> Option<u64> {
        let [usual, low] = SEARCH_LIMITS;
        let is_lowered = matches!(self.scene, Scene::LowLimit | Scene::DeadSearch);
        (self.service.name == "search").then_some(if is_lowered { low } else { usual })
    }

    /// `None` while it runs.
    pub(super) fn exit(&self) -> Option<ContainerExit> {
        let exit = ContainerExit { at: self.scene_since, code: ContainerExit::KILLED, cause: ExitCause::OutOfMemory };
        ((self.service.name, self.scene) == ("search", Scene::DeadSearch)).then_some(exit)
    }

    /// The name of the service that accepts the connections of one of its flows. `None` outside the cluster.
    pub(super) fn server_of(&self, flow: &Flow) -> Option<&'static str> {
        if flow.key.direction == Direction::Incoming {
            return Some(self.service.name);
        }
        self.service.uses.iter().copied().find(|name| self.places_of(name).map(address).any(|at| at == flow.key.remote))
    }

    pub(super) fn id(&self) -> ContainerId {
        let digits = digest(&[self.setup.seed, self.number.into(), self.predecessors]);
        ContainerId::new(&digits).expect("hexadecimal digits make an id")
    }

    pub(super) fn process(&self) -> ProcessId {
        let starts = (self.predecessors + self.restarts) % 300;
        let pid = 1000 + u64::from(self.number) + starts * PIDS_PER_START;
        // Ticks of 10 ms since the host was started.
        ProcessId {
            pid: u32::try_from(pid).expect("below 4 million"),
            start: self.started.0.saturating_sub(self.setup.booted.0) / 10,
        }
    }

    /// The facts that the host reports. A failed container has neither processes nor flows.
    pub(super) fn facts(&self) -> Vec<Fact> {
        let mut facts = vec![Fact::Container(self.container())];
        if self.exit().is_none() {
            let netns = self.netns();
            let id = self.process();
            facts.push(Fact::Process(Process {
                name: self.program().into(),
                command_line: self.command(),
                parent: 1,
                container: Some(self.id()),
                user: "app".into(),
                threads: 8,
                netns: Some(netns),
                open_files_max: Some(1 << 20),
                ..Process::new(id)
            }));
            facts.extend(self.service.port.map(|port| listener(netns, port, id)));
            facts.extend(self.flows().into_iter().map(Fact::Flow));
        }
        facts
    }

    fn container(&self) -> Container {
        let Service { name, port, .. } = *self.service;
        let image = self.image();
        let id = self.id();
        let project = self.project();
        let number = 1 + self.places_of(name).take_while(|place| *place != self.number).count();
        let label = |name: &str, value: String| (format!("com.docker.compose.{name}"), value);
        let published = (self.service.visitors > 0).then(|| (Ipv4Addr::UNSPECIFIED, port.unwrap_or_default()));
        let last_exit = self.exit();
        let state = last_exit.map_or(ContainerState::Running, |exit| ContainerState::Exited(exit.code));
        let (network_mode, networks) = match self.namespace_owner() {
            Some(owner) => (format!("container:{}", owner.id()), BTreeMap::new()),
            None => (format!("{project}_default"), [(format!("{project}_default"), vec![address(self.number)])].into()),
        };
        Container {
            name: format!("{project}-{name}-{number}"),
            image: image.into(),
            image_id: Some(image_id(image)),
            command: self.command(),
            created_at: self.created,
            started_at: Some(self.started),
            state,
            last_exit,
            limits: self.memory_limit().map(memory_limit),
            health: port.filter(|_| last_exit.is_none()).map(|_| ContainerHealth::Healthy),
            restart_count: self.restarts,
            hostname: id.short().into(),
            network_mode,
            networks,
            ports: port.map(|port| tcp_port(port, published.map(SocketAddr::from))).into_iter().collect(),
            mounts: self.mounts(),
            labels: [
                label("project", project.clone()),
                label("service", name.into()),
                label("container-number", number.to_string()),
            ]
            .into_iter()
            .chain(self.proxy_labels())
            .collect(),
            env: [("TZ".to_owned(), Some("Europe/Berlin".to_owned())), ("API_TOKEN".to_owned(), None)].into(),
            runtime: "docker".into(),
            init_pid: last_exit.is_none().then(|| self.process().pid),
            ..Container::new(id)
        }
    }

    /// A server has a volume of its own.
    fn mounts(&self) -> Vec<Mount> {
        let volume_of = |service: &str| volume(&format!("{}_{service}", self.project()));
        let own = self.service.port.map(|_| volume_of(self.service.name));
        let read =
            self.service.reads.map(|other| Mount { target: format!("/{other}"), read_only: true, ..volume_of(other) });
        own.into_iter().chain(read).collect()
    }

    fn proxy_labels(&self) -> impl Iterator<Item = (String, String)> {
        let label =
            |option: &str, value: String| (format!("traefik.http.routers.{}.{option}", self.service.name), value);
        let labels =
            self.service.site.map(|site| [label("rule", format!("Host(`{site}`)")), label("tls", "true".into())]);
        labels.into_iter().flatten()
    }

    /// The container whose network namespace this one joined when the demo began.
    fn namespace_owner(&self) -> Option<Self> {
        let service = self.service.sidecar_of?;
        self.places_of(service).next().map(|place| Self::new(self.setup, place, service))
    }

    /// The connections of the container. Each container of a service connects to all containers of the services that it
    /// uses, in the same copy. Both ends report a connection.
    pub(super) fn flows(&self) -> Vec<Flow> {
        let outside =
            |name: &str| OUTSIDE.iter().find(|(known, _)| *known == name).map(|(_, address)| IpAddr::from(*address));
        let servers = self.service.uses.iter().flat_map(|name| {
            let port = SERVICES.iter().find(|known| known.name == *name).and_then(|known| known.port).unwrap_or(443);
            let running = self.places_of(name).filter(|_| (*name, self.scene) != ("search", Scene::DeadSearch));
            outside(name).into_iter().chain(running.map(address)).map(move |address| (address, port))
        });
        let visitors = (1..=self.service.visitors).map(|last| IpAddr::from([203, 0, 113, last]));
        let port = self.service.port.unwrap_or_default();
        let clients = SERVICES.iter().filter(|client| client.uses.contains(&self.service.name));
        let clients = clients.flat_map(|client| self.places_of(client.name)).map(address);
        let accepted = clients.chain(visitors).map(|client| (Direction::Incoming, client, port));
        let all = servers.map(|(server, port)| (Direction::Outgoing, server, port)).chain(accepted);
        let owner = FlowOwner::Process(self.process());
        let serials = self.number * FLOWS_MAX..(self.number + 1) * FLOWS_MAX;
        let flow = |(serial, (direction, remote, port))| {
            let key = FlowKey { owner, direction, protocol: Protocol::Tcp, remote, port };
            Flow::new(key, serial, self.netns(), self.started)
        };
        serials.zip(all).map(flow).collect()
    }

    /// The numbers of all containers of a service, in the copy of this container.
    fn places_of<'a>(&self, service: &'a str) -> impl Iterator<Item = u32> + use<'a> {
        let first = self.number / COPY * COPY;
        let places = (first..self.setup.containers).zip(CONTAINERS);
        places.filter(move |(_, name)| *name == service).map(|(place, _)| place)
    }

    /// The compose project: `shop`, then `shop-2` in the second copy.
    pub(super) fn project(&self) -> String {
        match self.number / COPY {
            0 => self.service.project.to_owned(),
            copy => format!("{}-{}", self.service.project, copy + 1),
        }
    }

    fn program(&self) -> &'static str {
        let name = image_name(self.service.image);
        name.rsplit_once('/').map_or(name, |(_, name)| name)
    }

    fn command(&self) -> String {
        format!("/usr/local/bin/{} --config /etc/{}.yaml", self.program(), self.service.name)
    }

    fn netns(&self) -> Netns {
        Netns(4_026_532_000 + u64::from(self.namespace_owner().map_or(self.number, |owner| owner.number)))
    }
}

/// The address of a container. It is valid on all hosts, as in an overlay network.
pub(super) fn address(container: u32) -> IpAddr {
    Ipv4Addr::from_bits(Ipv4Addr::new(10, 20, 0, 2).to_bits() + container).into()
}

fn tcp_port(container_port: u16, published: Option<SocketAddr>) -> Port {
    Port { container_port, protocol: Protocol::Tcp, published }
}

fn volume(name: &str) -> Mount {
    Mount { target: "/data".into(), kind: "volume".into(), source: name.into(), read_only: false }
}
