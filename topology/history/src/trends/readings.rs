//! Which metrics have trends. `ui/web/src/features/chart-page/layout.ts` arranges them in charts.

use std::collections::BTreeMap;
use std::path::Path;

use topology::cluster::HostEntry;
use topology::model::fact::{Container, Limit, Site, SiteState};
use topology::model::metrics::{HostMetrics, LimitUsage};
use topology::model::text::stable_hash;
use topology::model::workload::{Workload, is_sandbox};
use topology::replica_metrics::RESTARTS;
use topology::{ContainerId, MetricValue};

use super::bucket::Bucket;

/// A host also has these metrics of each of its workloads.
const STACKED: [&str; 2] = ["docker_cpu_total_usage", "docker_memory_usage"];

/// The file systems of a host at and below these places are no disks.
const IN_MEMORY: [&str; 3] = ["/run", "/dev", "/sys"];

/// The host, one of its workloads, or one of its sites. Files and other peers know it by this number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TrendSubject(pub u64);

impl TrendSubject {
    /// The host itself.
    pub const HOST: Self = Self(0);

    /// The workload with this [key](Workload::key).
    #[must_use]
    pub fn workload(key: u32) -> Self {
        Self(key.into())
    }

    /// The site with this URL.
    #[must_use]
    pub fn site(url: &str) -> Self {
        Self(stable_hash(url) | 1 << 63)
    }
}

/// The newest values of a host. `None` until it has measured its CPU, which needs two blocks.
pub(super) fn of(host: &HostEntry, response_micros: impl Fn(&Site) -> Option<u64>) -> Option<Bucket> {
    let block = host.metrics.host().skip(1).last()?;
    let mut reading = Bucket::reading();
    add_host(&mut reading, host, block);
    let mut workloads = BTreeMap::<u32, Vec<&Container>>::new();
    for container in host.graph.containers.values().filter(|container| container.state.is_running()) {
        if !container.name.is_empty() && !container.is_system_unit() && !is_sandbox(container) {
            workloads.entry(Workload::of(container).key()).or_default().push(container);
        }
    }
    workloads.values().for_each(|replicas| add_workload(&mut reading, host, replicas));
    for site in host.graph.checked_sites() {
        add_site(&mut reading, site, response_micros(site));
    }
    Some(reading)
}

fn add_host(reading: &mut Bucket, host: &HostEntry, block: &HostMetrics) {
    let mut set = |metric, object: &str, value| reading.set(TrendSubject::HOST, metric, object, value);
    for value in [MetricValue::of_host(block.summary()), MetricValue::of_disks(&host.metrics)].concat() {
        set(value.id, "", value.value);
    }
    set("memory_limit_bytes", "", host.graph.host.memory_bytes as f64);
    for (metric, kib) in ["host_swap_bytes", "swap_limit_bytes"].into_iter().zip(block.swap_kib.into_iter().flatten()) {
        set(metric, "", kib as f64 * 1024.0);
    }
    for (metric, rate) in ["host_network_received", "host_network_sent"].into_iter().zip(block.network) {
        if let Some(rate) = rate.value() {
            set(metric, "", rate as f64);
        }
    }
    for (chip, degrees) in &block.temperatures {
        set("host_temperature_celsius", chip, f64::from(*degrees));
    }
    for disk in disks(host, None).filter(|disk| !IN_MEMORY.iter().any(|it| Path::new(&disk.object).starts_with(it))) {
        set("disk_space_percent", &disk.object, percent(disk));
    }
}

fn add_workload(reading: &mut Bucket, host: &HostEntry, replicas: &[&Container]) {
    let workload = Workload::of(replicas[0]);
    let subject = TrendSubject::workload(workload.key());
    let name = format!("{}/{}", workload.project, workload.name);
    let name = name.trim_start_matches('/');
    let prefixes = Vec::from_iter(replicas.iter().map(|replica| replica.id.prefix()));
    for MetricValue { id, value, .. } in MetricValue::of_containers(&prefixes, &host.metrics) {
        reading.set(subject, id, "", value);
        if STACKED.contains(&id) {
            reading.set(TrendSubject::HOST, id, name, value);
        }
    }
    reading.set(subject, RESTARTS, "", replicas.iter().map(|replica| replica.restart_count as f64).sum());
    // A container without a limit reports the memory of its host.
    let memory_limit = |replica: &&Container| {
        let (_, kib) = host.metrics.container(&replica.id, |block| &block.memory_max_kib).next_back()?;
        (kib < host.graph.host.memory_bytes / 1024).then_some(kib as f64 * 1024.0)
    };
    if let Some(limit) = replicas.iter().map(memory_limit).sum() {
        reading.set(subject, "memory_limit_bytes", "", limit);
    }
    for disk in replicas.iter().flat_map(|replica| disks(host, Some(&replica.id))) {
        reading.set(subject, "disk_space_percent", &disk.object, percent(disk));
        // The host has no name for a volume with its own file system.
        if !disks(host, None).any(|own| (own.used, own.max) == (disk.used, disk.max)) {
            reading.set(TrendSubject::HOST, "disk_space_percent", &format!("{} of {name}", disk.object), percent(disk));
        }
    }
}

fn disks<'a>(host: &'a HostEntry, container: Option<&ContainerId>) -> impl Iterator<Item = &'a LimitUsage> {
    host.metrics.limits(container).filter(|row| row.limit == Limit::Space)
}

fn percent(row: &LimitUsage) -> f64 {
    100.0 * row.used as f64 / row.max.max(1) as f64
}

fn add_site(reading: &mut Bucket, site: &Site, response_micros: Option<u64>) {
    let subject = TrendSubject::site(&site.url);
    let percent = match site.state {
        SiteState::Up => 100.0,
        SiteState::Down => 0.0,
        SiteState::Pending | SiteState::Paused | SiteState::Unknown => return,
    };
    reading.set(subject, "site_up_percent", "", percent);
    if let Some(micros) = response_micros {
        reading.set(subject, "site_response_seconds", "", micros as f64 / 1e6);
    }
}
