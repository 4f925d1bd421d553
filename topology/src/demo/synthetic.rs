//! Synthetic clusters for benchmarks and property tests. Each host has as many facts as a busy Docker host. It has
//! connections to its own containers, to other hosts and to the Internet. Equal arguments give equal clusters.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use crate::model::fact::{
    Container, Direction, Fact, Flow, FlowKey, FlowOwner, Host, Image, InterfaceAddress, Listener, ListenerKey, Port,
    Process, Protocol,
};
use crate::model::graph::FactChange;
use crate::model::id::{ContainerId, HostId, ImageId, Netns, ProcessId, Timestamp};
use crate::model::metrics::{ContainerMetrics, FlowMetrics, HostMetrics, MetricBlock, ProcessMetrics, Quantized};

/// Number of facts of one host, without metrics and status.
pub const FACTS_PER_HOST: usize = 511;

const PROCESSES: u32 = 110;
const IMAGES: u32 = 10;
const ROOT_NETNS: Netns = Netns(4_026_531_840);

/// A synthetic host in a synthetic cluster.
#[derive(Clone, Copy, Debug)]
pub struct SyntheticHost {
    number: u32,
    hosts: u32,
    /// See [`SyntheticHost::large`].
    scale: u32,
}

fn ip(a: u8, b: u8, c: u8, d: u32) -> IpAddr {
    let d = u8::try_from(d % 251).expect("less than 251");
    IpAddr::V4(Ipv4Addr::new(a, b, c, d))
}

fn byte(number: u32) -> u8 {
    u8::try_from(number % 256).expect("less than 256")
}

impl SyntheticHost {
    /// Host `number` of a cluster with `hosts` hosts. If `hosts` is 0, it counts as 1.
    #[must_use]
    pub fn new(number: u32, hosts: u32) -> Self {
        Self { number, hosts: hosts.max(1), scale: 1 }
    }

    /// The same host with ten times as many facts. It has more processes, listeners and flows, and the same changes.
    #[must_use]
    pub fn large(self) -> Self {
        Self { scale: 10, ..self }
    }

    fn processes(self) -> u32 {
        PROCESSES * self.scale
    }

    /// The peer on this host.
    ///
    /// # Panics
    /// Never: the id is well-formed.
    #[must_use]
    pub fn peer(self) -> HostId {
        HostId::new(&format!("12D3KooW{:044}", self.number)).expect("digits make an id")
    }

    fn containers(self) -> u32 {
        4 + self.number * 7 % 27
    }

    fn address(number: u32) -> IpAddr {
        IpAddr::V4(Ipv4Addr::new(10, 0, byte(number / 250), byte(number % 250 + 1)))
    }

    fn container_id(self, number: u32) -> ContainerId {
        ContainerId::new(&format!("{:08x}{number:08x}{:048x}", self.number, 7)).expect("hexadecimal digits make an id")
    }

    fn container_address(number: u32) -> IpAddr {
        ip(172, 17, 0, number + 2)
    }

    fn process_id(number: u32) -> ProcessId {
        ProcessId { pid: 100 + number, start: 5000 + u64::from(number) }
    }

    /// The container of a process. Each container has two processes. The other processes run in no container.
    fn container_of(self, process: u32) -> Option<u32> {
        (process < 2 * self.containers()).then_some(process / 2)
    }

    fn netns(self, process: u32) -> Netns {
        self.container_of(process).map_or(ROOT_NETNS, |container| Netns(4_026_532_000 + u64::from(container)))
    }

    /// All facts of the host. Their number is [`FACTS_PER_HOST`], unless the host is [large](Self::large).
    #[must_use]
    pub fn facts(self) -> Vec<Fact> {
        let mut facts = vec![Fact::Host(self.host())];
        facts.extend((0..IMAGES).map(|number| Fact::Image(self.image(number))));
        facts.extend((0..self.containers()).map(|number| Fact::Container(self.container(number))));
        facts.extend((0..self.processes()).map(|number| Fact::Process(self.process(number))));
        facts.extend((0..self.processes() / 2).map(|number| Fact::Listener(self.listener(number * 2))));
        let flows = FACTS_PER_HOST * self.scale as usize - facts.len();
        facts.extend((0..u32::try_from(flows).expect("a few thousand")).map(|serial| Fact::Flow(self.flow(serial))));
        facts
    }

    /// The changes that add all facts of the host.
    #[must_use]
    pub fn changes(self) -> Vec<FactChange> {
        self.facts().into_iter().map(FactChange::put).collect()
    }

    /// The changes of a busy host in one step. These changes affect about 5 % of the facts: processes start and end,
    /// one container changes, flows open and close.
    #[must_use]
    pub fn churn(self, step: u32) -> Vec<FactChange> {
        let mut changes = Vec::new();
        let mut container = self.container(step % self.containers());
        container.restart_count = u64::from(step);
        changes.push(FactChange::put(Fact::Container(container)));
        for number in 0..6 {
            let id = |step: u32| ProcessId { pid: 40_000 + (step * 6 + number) % 20_000, start: u64::from(step) };
            let mut process = Process::new(id(step));
            process.name = format!("job-{number}");
            process.netns = Some(ROOT_NETNS);
            changes.push(FactChange::put(Fact::Process(process)));
            changes.extend(step.checked_sub(1).map(|step| FactChange::Remove(crate::FactKey::Process(id(step)))));
        }
        for serial in 0..13 {
            let mut flow = self.flow(serial * 11);
            flow.open = step.is_multiple_of(2);
            changes.push(FactChange::put(Fact::Flow(flow)));
        }
        changes
    }

    /// Current metric values of the host, its containers, processes and flows.
    #[must_use]
    pub fn metrics(self, at: Timestamp) -> Vec<MetricBlock> {
        let seconds = u32::try_from(at.0 / 1000 % 100).expect("less than 100");
        let processes = 0..self.processes();
        let containers = 0..self.containers();
        // One container in `among` transfers something.
        let rates = |among: u32, bytes: u32| {
            let rate = |number: u32| if number.is_multiple_of(among) { bytes * (number + seconds) } else { 0 };
            containers.clone().map(|number| Quantized::new(rate(number).into())).collect()
        };
        vec![
            MetricBlock::Host(HostMetrics {
                at,
                cpu: 100 * seconds,
                memory_kib: 4 << 20,
                load1: 150,
                ..HostMetrics::default()
            }),
            MetricBlock::Containers(ContainerMetrics {
                at,
                containers: containers.clone().map(|number| self.container_id(number).prefix()).collect(),
                cpu: containers.clone().map(|number| number * seconds).collect(),
                memory_kib: containers.clone().map(|number| 1024 * u64::from(number + seconds)).collect(),
                memory_max_kib: containers.clone().map(|_| 16 << 20).collect(),
                network_received: rates(1, 700),
                network_sent: rates(1, 1900),
                disk_read: rates(8, 4096),
                disk_written: rates(4, 4096),
                ..ContainerMetrics::default()
            }),
            MetricBlock::Processes(ProcessMetrics {
                at,
                pids: processes.clone().map(|number| Self::process_id(number).pid).collect(),
                cpu: processes.clone().map(|number| number * seconds).collect(),
                memory_kib: processes.clone().map(|number| 512 * u64::from(number + seconds)).collect(),
                open_files: processes.collect(),
            }),
            MetricBlock::Flows(FlowMetrics {
                at,
                serials: (0..300).collect(),
                open: (0..300).collect(),
                ..FlowMetrics::default()
            }),
        ]
    }

    fn host(self) -> Host {
        Host {
            name: format!("host-{}.example.org", self.number),
            os: "Debian GNU/Linux 12 (bookworm)".into(),
            kernel: "6.1.0-28-amd64 #1 SMP Debian 6.1.119-1".into(),
            scope_version: "0.1.0".into(),
            booted_at: Timestamp(1_790_000_000_000),
            boot_id: String::new(),
            cpus: 8,
            memory_bytes: 32 << 30,
            netns: Some(ROOT_NETNS),
            networks: vec![
                InterfaceAddress::new("eth0", Self::address(self.number), 16),
                InterfaceAddress::new("docker0", ip(172, 17, 0, 1), 16),
            ],
            omitted_networks: 0,
            resolvers: Box::default(),
        }
    }

    fn image(self, number: u32) -> Image {
        Image {
            tags: vec![format!("example.org/team/image-{number}:1.{number}")],
            size_bytes: 80 << 20,
            labels: [("maintainer".to_owned(), "team@example.org".to_owned())].into(),
            ..Image::new(ImageId::new(&format!("{number:064x}")).expect("hexadecimal digits make an id"))
        }
    }

    fn container(self, number: u32) -> Container {
        let image = self.image(number % IMAGES);
        let label = |name: &str, value: String| (format!("com.example.{name}"), value);
        Container {
            name: format!("service-{number}"),
            image: image.tags[0].clone(),
            image_id: Some(image.id),
            command: "/usr/bin/service --listen :8000 --workers 2".into(),
            created_at: Timestamp(1_790_000_100_000),
            started_at: Some(Timestamp(1_790_000_101_000)),
            hostname: format!("service-{number}"),
            network_mode: "bridge".into(),
            networks: [("bridge".to_owned(), vec![Self::container_address(number)])].into(),
            ports: vec![Port {
                container_port: 8000,
                protocol: Protocol::Tcp,
                published: Some(SocketAddr::from(([0, 0, 0, 0], Self::published(number)))),
            }],
            labels: [
                label("project", format!("project-{}", number % 3)),
                label("service", format!("service-{number}")),
                label("version", "1.0".into()),
            ]
            .into(),
            env: [("PATH".to_owned(), Some("/usr/bin:/bin".to_owned())), ("API_TOKEN".to_owned(), None)].into(),
            runtime: "docker".into(),
            init_pid: Some(Self::process_id(number * 2).pid),
            ..Container::new(self.container_id(number))
        }
    }

    fn published(container: u32) -> u16 {
        20_000 + u16::try_from(container).expect("at most 30")
    }

    fn process(self, number: u32) -> Process {
        Process {
            name: format!("worker-{}", number % 20),
            command_line: format!("/usr/bin/worker-{} --id {number} --config /etc/worker.yaml", number % 20),
            parent: 1,
            container: self.container_of(number).map(|container| self.container_id(container)),
            user: "www-data".into(),
            threads: 4,
            netns: Some(self.netns(number)),
            open_files_max: Some(1024),
            ..Process::new(Self::process_id(number))
        }
    }

    /// The port on which a process listens: 8000 in a container, and a different port for each process outside containers.
    fn port(self, process: u32) -> u16 {
        if self.container_of(process).is_some() { 8000 } else { 9000 + u16::try_from(process).expect("at most 1,100") }
    }

    fn listener(self, process: u32) -> Listener {
        Listener {
            key: ListenerKey {
                netns: self.netns(process),
                protocol: Protocol::Tcp,
                address: IpAddr::V4(Ipv4Addr::UNSPECIFIED),
                port: self.port(process),
            },
            v6_only: false,
            owners: vec![Self::process_id(process)],
        }
    }

    /// Flows alternate between four kinds: to a container of this host, to a published port of another host, from another
    /// host, and to an address outside the cluster.
    fn flow(self, serial: u32) -> Flow {
        let process = serial % self.processes();
        let server = (serial / self.processes() + process) % self.containers();
        let neighbour = (self.number + 1 + serial / 40) % self.hosts;
        let (direction, remote, port) = match serial % 4 {
            0 => (Direction::Outgoing, Self::container_address(server), 8000),
            1 => (Direction::Outgoing, Self::address(neighbour), Self::published(serial / 4 % (4 * self.scale))),
            2 => (Direction::Incoming, Self::address(neighbour), self.port(process)),
            _ => (Direction::Outgoing, ip(203, 0, 113, serial), 443),
        };
        let owner = FlowOwner::Process(Self::process_id(process));
        let key = FlowKey { owner, direction, protocol: Protocol::Tcp, remote, port };
        Flow::new(key, serial, self.netns(process), Timestamp(1_790_000_200_000))
    }
}
