//! The metrics of a demo: values that rise and fall around a typical one.

use super::container::DemoContainer;
use super::story::{ERROR_PERCENT, PATH, SLOWDOWN, Scene};
use super::{DemoHost, HOST_PROGRAMS, STEP, Setup, scramble};
use crate::model::fact::{Direction, Flow};
use crate::model::id::Timestamp;
use crate::model::metrics::{
    ContainerMetrics, ContainerSample, DiskMetrics, FlowMetrics, Histogram, HostMetrics, IoRates, MetricBlock,
    ProcessMetrics, Quantized, RequestCounts, RequestProtocol, RequestRates, RequestSample,
};

/// Number of steps in which a value rises or falls.
const WAVE: u64 = 16;

/// Memory that each host uses outside of containers.
const HOST_MEMORY_KIB: u64 = 1 << 20;

/// A service with at least this much memory keeps data, and so it uses its disk much more than the others.
const STORE_MEMORY_MIB: u32 = 1024;

/// The resources that one container uses.
struct Load<'a> {
    container: &'a DemoContainer,
    /// In hundredths of a percent of the host.
    cpu: u32,
    memory_kib: u64,
    network: IoRates,
    disk: IoRates,
    step: u64,
}

/// A value between a half and one and a half of `typical`. The same `subject` has the same values again.
fn vary(typical: u64, subject: u64, step: u64) -> u64 {
    let height = |wave| scramble(&[subject, 0, wave]) % 80;
    let wave = step / WAVE;
    let part = step % WAVE;
    let slow = (height(wave) * (WAVE - part) + height(wave + 1) * part) / WAVE;
    let quick = scramble(&[subject, 1, step]) % 21;
    typical * (50 + slow + quick) / 100
}

/// Keeps two significant digits, as real hosts do with traffic.
fn rounded(value: u64) -> u64 {
    let unit = 10_u64.pow(value.checked_ilog10().unwrap_or_default().saturating_sub(1));
    value / unit * unit
}

impl<'a> Load<'a> {
    fn new(setup: Setup, step: u64, container: &'a DemoContainer) -> Self {
        let subject = scramble(&[setup.seed, container.number.into()]);
        let memory_kib = u64::from(container.service.memory_mib) * 1024;
        // The memory of an idle container does not change.
        let buffers_kib = if container.service.cpu == 0 { 0 } else { memory_kib / 20 };
        let cpu = vary(container.service.cpu.into(), subject, step);
        // Traffic and disk IO follow the CPU usage.
        let rate = |bytes: u64, part| Quantized::new(vary(cpu * bytes, scramble(&[subject, part]), step));
        let (read, written) = if container.service.memory_mib >= STORE_MEMORY_MIB { (1500, 4000) } else { (0, 20) };
        Self {
            container,
            step,
            network: IoRates { input: rate(400, 0), output: rate(600, 1) },
            disk: IoRates { input: rate(read, 2), output: rate(written, 3) },
            cpu: u32::try_from(cpu).expect("a share of the host"),
            memory_kib: memory_kib + vary(buffers_kib, subject, step),
        }
    }
}

impl Load<'_> {
    /// The requests of a flow of this container. The port decides their protocol and their typical latency.
    fn requests(&self, flow: &Flow) -> RequestSample {
        let (protocol, micros) = match flow.key.port {
            443 => (RequestProtocol::Tls, 20_000),
            3306 => (RequestProtocol::Mysql, 2000),
            5432 => (RequestProtocol::Postgres, 2000),
            6379 => (RequestProtocol::Redis, 200),
            80 | 3000 | 8000..9000 => (RequestProtocol::Http, 12_000),
            _ => (RequestProtocol::Other, 4000),
        };
        let subject = scramble(&[flow.serial.into()]);
        let responses = self.cpu + 15;
        let is_on_path = || PATH.iter().any(|(_, server)| self.container.server_of(flow) == Some(server));
        let (slowdown, error_percent) = match self.container.scene {
            Scene::SlowApi if is_on_path() => (SLOWDOWN, 0),
            Scene::DeadSearch if is_on_path() => (1, u32::from(ERROR_PERCENT)),
            _ => (1, 0),
        };
        let micros = vary(micros * slowdown, subject, self.step);
        let latency = Histogram::of([(micros, responses - responses / 10), (3 * micros, responses / 10)]);
        let checked = if protocol.has_status() { responses } else { 0 };
        let recent = RequestCounts {
            responses,
            checked,
            server_errors: checked * error_percent / 100,
            latency,
            ..RequestCounts::default()
        };
        RequestSample { protocol, recent, rate: u64::from(responses) * 100 / 15, ..RequestSample::default() }
    }

    fn served(&self) -> RequestRates {
        let incoming = self.container.flows().into_iter().filter(|flow| flow.key.direction == Direction::Incoming);
        let sum = incoming.map(|flow| self.requests(&flow)).reduce(|mut sum, more| {
            sum.add(&more);
            sum
        });
        sum.map_or_default(|sum| sum.rates())
    }
}

impl DemoHost {
    /// All metric values of the host at a time.
    pub(super) fn metrics(&self, setup: Setup, at: Timestamp) -> [MetricBlock; 4] {
        let step = setup.booted.seconds_until(at) / STEP.as_secs();
        let running = self.containers.iter().filter(|container| container.exit().is_none());
        let loads: Vec<Load<'_>> = running.map(|container| Load::new(setup, step, container)).collect();
        let cpu = loads.iter().map(|load| load.cpu).sum::<u32>().min(10_000);
        let host = HostMetrics {
            at,
            cpu,
            memory_kib: HOST_MEMORY_KIB + loads.iter().map(|load| load.memory_kib).sum::<u64>(),
            // Eight CPUs, so that a busy host has a load of 8.
            load1: cpu * 8 / 100,
            disks: DiskMetrics {
                used: Some(2500 + (self.number + 1) * 2731 % 5500),
                read: Quantized::new(u64::from(cpu) * 300),
                written: Quantized::new(u64::from(cpu) * 900),
            },
            swap_kib: Some([180_000, 4 << 20]),
            network: [700, 1900].map(|factor| Quantized::new(u64::from(cpu) * factor)),
            temperatures: vec![("coretemp".into(), 42 + (cpu / 200) as u8), ("nvme".into(), 37)],
            ..HostMetrics::default()
        };
        [
            MetricBlock::Host(host),
            MetricBlock::Containers(containers(&loads, at)),
            MetricBlock::Processes(processes(&loads, at)),
            MetricBlock::Flows(flows(&loads, step, at)),
        ]
    }
}

fn containers(loads: &[Load<'_>], at: Timestamp) -> ContainerMetrics {
    let row = |load @ &Load { container, cpu, memory_kib, network, disk, .. }: &Load<'_>| {
        let requests = load.served();
        let memory_max_kib = container.memory_limit().map_or(32 << 20, |bytes| bytes >> 10);
        (container.id().prefix(), ContainerSample { cpu, memory_kib, memory_max_kib, network, disk, requests })
    };
    ContainerMetrics::of_rows(at, loads.iter().map(row))
}

fn processes(loads: &[Load<'_>], at: Timestamp) -> ProcessMetrics {
    let programs = (1..).zip(HOST_PROGRAMS).map(|(pid, _)| (pid, 0, 40 * 1024));
    let mut rows: Vec<(u32, u32, u64)> = programs.collect();
    rows.extend(loads.iter().map(|load| (load.container.process().pid, load.cpu, load.memory_kib)));
    rows.sort_unstable();
    ProcessMetrics {
        at,
        pids: rows.iter().map(|(pid, ..)| *pid).collect(),
        cpu: rows.iter().map(|(_, cpu, _)| *cpu).collect(),
        memory_kib: rows.iter().map(|(.., memory)| *memory).collect(),
        open_files: rows.iter().map(|(pid, ..)| 20 + pid % 50).collect(),
    }
}

/// The traffic of the flows. It follows the CPU usage of their container.
fn flows(loads: &[Load<'_>], step: u64, at: Timestamp) -> FlowMetrics {
    let mut metrics = FlowMetrics { at, ..FlowMetrics::default() };
    for load in loads {
        for flow in load.container.flows() {
            let subject = scramble(&[flow.serial.into()]);
            let traffic = |part| rounded(vary(u64::from(load.cpu) * 100, scramble(&[subject, part]), step));
            let open = 1 + flow.serial % 8;
            let seconds = u32::try_from(flow.first_seen.seconds_until(at)).unwrap_or(u32::MAX);
            metrics.serials.push(flow.serial);
            metrics.open.push(open);
            metrics.opened.push(open + seconds / 10);
            metrics.sent.push(traffic(0));
            metrics.received.push(traffic(1));
            metrics.rtt.push(200 + flow.serial % 90 * 10);
            metrics.counters_mut().values().for_each(|column| column.push(0));
            metrics.idle.push(0);
            metrics.requests.push((flow.serial, load.requests(&flow)));
        }
    }
    metrics
}
