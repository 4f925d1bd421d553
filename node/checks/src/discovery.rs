//! Finds the sites in the facts of this host: in labels, Ingresses, certificates, and the ports that serve HTTP.

mod candidates;
mod ingresses;
mod labels;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use api::sites::CheckHistory;
use serde::{Deserialize, Serialize};
use topology::cluster::HostEntry;
use topology::describe::proxy_urls::{self, ProxyUrl};
use topology::model::fact::{
    Container, ContainerExit, ContainerHealth, ContainerState, Direction, ExitCause, NotChecked, Site, SiteSource,
    SiteState, SymptomEndpoint, SymptomKind,
};
use topology::model::graph::HostGraph;
use topology::model::image_name::image_name;
use topology::model::metrics::RequestProtocol;
use topology::model::workload::programs::program_name;
use topology::model::workload::{is_job, is_monitor, is_one_off, pod_uid};
use topology::{Cluster, ContainerId, Timestamp, Timing};

use crate::SavedChecks;
use crate::listeners::ReachableListener;
use crate::monitor::Monitor;
use candidates::{Candidate, Choices, Preference, route_of};
use ingresses::Ingresses;
use labels::Labels;

/// A port is a site once it has served HTTP for this many intervals, which is an hour. A container without a name needs the same age.
const LASTING_INTERVALS: u32 = 60;

/// Programs whose TLS listeners speak HTTP on any port.
const WEB_SERVERS: [&str; 7] = ["angie", "apache2", "caddy", "httpd", "nginx", "openresty", "traefik"];

/// Programs that stop idle containers. A check would wake these, or keep them awake. They have such a word in their labels.
const SLEEP_MANAGERS: [&str; 3] = ["sablier", "lazytainer", "zeropod"];

/// A site whose workload runs.
#[derive(Debug)]
pub(crate) struct Target {
    /// Its URL, until a check has found the right scheme.
    pub(crate) url: String,
    /// See [`Site::route`].
    pub(crate) route: String,
    pub(crate) source: SiteSource,
    pub(crate) workload: SymptomEndpoint,
    /// The ways that may lead to it, because labels name neither the proxy nor its port. There is at least one.
    pub(crate) routes: Result<Vec<Route>, NotChecked>,
}

/// One way to call a site.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Route {
    pub(crate) is_https: bool,
    pub(crate) address: SocketAddr,
    /// The workload that listens there.
    pub(crate) server: SymptomEndpoint,
}

/// Why a known site is no target any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Absence {
    /// Its workload has crashed or does not listen, so the checks go on.
    Broken,
    /// The health check of its workload has no result yet.
    Starting,
    /// Somebody has stopped or removed it.
    Stopped,
    /// Its workload runs, but with other labels.
    Retired,
}

/// When each port has first and last served HTTP to another machine, by `WORKLOAD:PORT`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct HttpPorts(BTreeMap<String, (Timestamp, Timestamp)>);

/// One look at the facts.
pub(crate) struct Discovery<'a> {
    graph: &'a HostGraph,
    listeners: &'a [ReachableListener<'a>],
    choices: &'a Choices,
    now: Timestamp,
    timing: Timing,
    /// By the name of their workload.
    containers: BTreeMap<String, Vec<&'a Container>>,
    ingresses: Ingresses,
    labels: Labels<'a>,
    /// By the URL without its scheme.
    pub(crate) targets: BTreeMap<String, Target>,
}

impl<'a> Discovery<'a> {
    pub(crate) fn of(
        cluster: &Cluster,
        graph: &'a HostGraph,
        listeners: &'a [ReachableListener<'a>],
        choices: &'a Choices,
        saved: &SavedChecks,
        now: Timestamp,
        timing: Timing,
    ) -> Self {
        let mut containers = BTreeMap::<_, Vec<&Container>>::new();
        for container in graph.containers.values().filter(|it| !it.is_system_unit() && !is_one_off(it)) {
            containers.entry(SymptomEndpoint::of_container(graph, container).name).or_default().push(container);
        }
        let (ingresses, candidates) = Ingresses::of(cluster, graph, choices, saved);
        let labels = Labels::of(graph, listeners, choices, containers.values().flatten().copied());
        let of_labels = labels.targets();
        let targets = candidates::targets(&candidates);
        let mut discovery = Self { graph, listeners, choices, now, timing, containers, ingresses, labels, targets };
        discovery.add(of_labels);
        discovery.add_listeners(|reachable| certified_urls(graph, reachable));
        discovery.add_listeners(|reachable| saved.ports.url_of(reachable, timing).into_iter().collect());
        discovery.add_labels_without_url();
        discovery
    }

    /// When the last container of a workload has started.
    pub(crate) fn started_at(&self, workload: &SymptomEndpoint) -> Option<Timestamp> {
        self.replicas(workload).iter().filter_map(|container| container.started_at).max()
    }

    /// Whether a target that is no site yet should become one.
    pub(crate) fn is_worth_adding(&self, place: &str, target: &Target) -> bool {
        let is_left_over = target.source == SiteSource::Listener && self.labels.has_ended(&target.workload, place);
        !is_left_over && !self.is_short_lived(&target.workload)
    }

    fn is_short_lived(&self, workload: &SymptomEndpoint) -> bool {
        let is_young = |container: &&Container| {
            let intervals = if is_job(container) { LASTING_INTERVALS } else { 1 };
            container.created_at.seconds_until(self.now) < (intervals * self.timing.check_interval).as_secs()
        };
        workload.container.is_some() && self.replicas(workload).iter().all(is_young)
    }

    /// Whether another workload now listens at the address of a route. A container loses its name while its runtime is down.
    pub(crate) fn is_taken_over(&self, route: &Route) -> bool {
        let mut there = self.listeners.iter().filter(|reachable| reachable.is_at(self.graph, route.address));
        there.any(|it| it.server.name != route.server.name && it.server.container != route.server.container)
    }

    /// Whether a route may still be called while nothing listens there. Runtimes reuse the addresses of containers.
    pub(crate) fn is_lasting(&self, source: SiteSource, route: &Route) -> bool {
        if source == SiteSource::Ingress {
            return self.ingresses.is_lasting(route);
        }
        self.graph.has_address(route.address.ip())
            || self.listeners.iter().any(|reachable| reachable.address == route.address)
    }

    /// Whether a site that was checked can have lost its routes because its proxy has failed. Then its checks must go on.
    pub(crate) fn may_be_outage(&self, place: &str, monitor: &Monitor, reason: NotChecked) -> bool {
        match reason {
            NotChecked::UnknownProxy | NotChecked::NoIngressAddress => true,
            // Another address means that the Ingress has moved to another controller.
            NotChecked::UnknownController => self.ingress_address(place) == monitor.ingress_address.as_ref(),
            _ => false,
        }
    }

    /// The address in the status of the Ingress of a site.
    pub(crate) fn ingress_address(&self, place: &str) -> Option<&String> {
        self.ingresses.address(place)
    }

    /// Whether a site is from labels, and all containers with these labels have ended: one by a crash, or all during an outage.
    pub(crate) fn has_crashed(&self, monitor: &Monitor) -> bool {
        let site = &monitor.site;
        let replicas = site.workload.as_ref().map_or(&[][..], |workload| self.replicas(workload));
        site.source == SiteSource::Label
            && replicas.iter().all(|container| container.state != ContainerState::Running)
            && (monitor.is_down() || replicas.iter().any(|container| has_crashed(container)))
    }

    /// Whether the proxy would now pass the check of a site from labels to another container.
    pub(crate) fn reaches_another(&self, place: &str, monitor: &Monitor) -> bool {
        let reaches_another = |workload| self.labels.reaches_another(place, workload, &monitor.routes);
        monitor.site.source == SiteSource::Label && monitor.site.workload.as_ref().is_some_and(reaches_another)
    }

    pub(crate) fn absence(&self, place: &str, monitor: &Monitor) -> Absence {
        let site = &monitor.site;
        let Some(workload) = &site.workload else { return Absence::Retired };
        let has_new_path = |target: &Target| target.route == site.route() && target.workload.name == workload.name;
        if self.targets.iter().any(|(other, target)| other != place && has_new_path(target)) {
            return Absence::Retired;
        }
        if site.source == SiteSource::Ingress {
            return self.ingresses.absence(place, &workload.name);
        }
        let replicas = self.replicas(workload);

        match replicas.iter().find(|container| container.state == ContainerState::Running) {
            Some(running) if Preference::of_container(running) == Preference::Off => Absence::Retired,
            Some(running) if running.health == Some(ContainerHealth::Starting) => {
                let follows_crash = running.last_exit.is_some_and(ContainerExit::is_failure);
                if follows_crash { Absence::Broken } else { Absence::Starting }
            }
            Some(_) if site.source == SiteSource::Label => Absence::Retired,
            Some(_) if self.has_closed(workload, site) => Absence::Broken,
            None if site.state != SiteState::Paused && replicas.iter().any(|it| has_crashed(it)) => Absence::Broken,
            // People stop what is broken. That repairs nothing.
            None if monitor.is_down() && !replicas.is_empty() => Absence::Broken,
            None if replicas.is_empty() && self.is_runtime_down() => Absence::Broken,
            _ => Absence::Stopped,
        }
    }

    /// The running workloads of this host that the server of a site without labels calls.
    pub(crate) fn backends(&self, host: &HostEntry) -> BTreeMap<&ContainerId, BTreeSet<String>> {
        let unlabelled = self.targets.values().filter(|target| target.source == SiteSource::Listener);
        let servers = unlabelled.filter_map(|target| target.workload.container.as_ref());
        let mut backends = BTreeMap::from_iter(servers.map(|server| (server, BTreeSet::new())));
        for edge in host.edges.values() {
            if let Some(names) = edge.client.container_or_unit().and_then(|client| backends.get_mut(client.id()))
                && let Some(backend) = host.container_of(&edge.server)
                && backend.state == ContainerState::Running
                && !backend.is_system_unit()
            {
                names.insert(SymptomEndpoint::of_container(self.graph, backend).name);
            }
        }
        backends
    }

    /// Whether somebody has stopped or removed one of these workloads, and none of them has crashed.
    pub(crate) fn is_maintenance<'n>(&self, workloads: impl Iterator<Item = &'n String>) -> bool {
        let all = workloads.map(|name| self.containers.get(name).map_or(&[][..], Vec::as_slice));
        let down = Vec::from_iter(all.filter(|replicas| replicas.iter().all(|it| it.state != ContainerState::Running)));
        !down.is_empty() && !down.concat().into_iter().any(has_crashed) && !self.is_runtime_down()
    }

    fn is_runtime_down(&self) -> bool {
        self.graph.symptoms.values().any(|symptom| symptom.kind == SymptomKind::RuntimeDown)
    }

    /// Whether the listener of a site is missing. Plain HTTP often moves to another port on purpose.
    fn has_closed(&self, workload: &SymptomEndpoint, site: &Site) -> bool {
        let mut own = self.listeners.iter().filter(|reachable| reachable.server.name == workload.name);
        !own.any(|reachable| {
            site.certificate.as_ref().is_none_or(|certificate| reachable.has_port(&[certificate.port]))
        })
    }

    fn replicas(&self, workload: &SymptomEndpoint) -> &[&'a Container] {
        self.containers.get(&workload.name).map_or(&[], Vec::as_slice)
    }

    /// A site that can be checked replaces one at the same place that cannot.
    fn add(&mut self, targets: BTreeMap<String, Target>) {
        for (place, target) in targets {
            if self.targets.get(&place).is_none_or(|known| known.routes.is_err() && target.routes.is_ok()) {
                self.targets.insert(place, target);
            }
        }
    }

    /// Adds the sites of the listeners whose workloads have none so far.
    fn add_listeners(&mut self, urls_of: impl Fn(&ReachableListener<'_>) -> Vec<ProxyUrl>) {
        let taken = &self.workloads_with_sites() | &self.labels.proxies;
        let mut candidates = Vec::new();
        for reachable in self.listeners.iter().filter(|it| it.on_host.is_some() && !taken.contains(&it.server.name)) {
            let urls = urls_of(reachable);
            let Some(container) = reachable.container.filter(|_| !urls.is_empty()) else { continue };
            if !speaks_for_itself(container) || is_exporter(container, reachable) {
                continue;
            }
            let preference = Preference::of_container(container).unless_asleep(self.may_wake(reachable));
            candidates.extend(urls.into_iter().map(|url| Candidate {
                // A request to loopback needs the role `host`, and a path does not.
                routes: match self.choices.get(&route_of(&url)) {
                    Some(_) if !reachable.is_public() => Err(NotChecked::PrivatePort),
                    _ => Ok(vec![Route::to(reachable, url.is_https)]),
                },
                preference: preference.or_chosen(&url, self.choices),
                url,
                is_ready: has_started(container),
                source: SiteSource::Listener,
                workload: reachable.server.clone(),
            }));
        }
        self.add(candidates::targets(&candidates));
    }

    /// Lists a workload whose label asks for a check, although it has no site. Otherwise the label would have no effect, without a word.
    fn add_labels_without_url(&mut self) {
        let taken = self.workloads_with_sites();
        let asks_for_check = |container: &&Container| {
            container.labels.contains_key(Site::LABEL)
                && Preference::of_container(container) != Preference::Off
                && speaks_for_itself(container)
                && has_started(container)
                && proxy_urls::with_proxies(container).is_empty()
        };
        for container in self.containers.values().flatten().copied().filter(asks_for_check) {
            let workload = SymptomEndpoint::of_container(self.graph, container);
            if !taken.contains(&workload.name) {
                let url = workload.name.clone();
                let target = Target {
                    route: url.clone(),
                    url,
                    source: SiteSource::Label,
                    workload,
                    routes: Err(NotChecked::NoUrl),
                };
                // No place of a URL has a space.
                self.targets.insert(format!("label of {}", target.url), target);
            }
        }
    }

    /// The names of the workloads that serve a target.
    fn workloads_with_sites(&self) -> BTreeSet<String> {
        self.targets.values().map(|target| target.workload.name.clone()).collect()
    }

    /// Whether systemd starts the server for its first client, or it can be the proxy of a sleeping container. The labels of that
    /// container do not count while it is stopped, but the program that would wake it runs.
    fn may_wake(&self, reachable: &ReachableListener<'_>) -> bool {
        let mut owners = reachable.listener.owners.iter().filter_map(|id| self.graph.processes.get(id));
        let has_sleep_manager = || {
            let mut running = self.graph.containers.values().filter(|it| it.state == ContainerState::Running);
            running.any(|container| may_sleep(container))
                || self.graph.processes.values().any(|process| names_sleep_manager(&process.name))
        };
        owners.any(|owner| owner.id.pid == 1 || owner.name.starts_with("systemd"))
            || (is_web_server(reachable) && has_sleep_manager())
    }
}

impl Route {
    pub(crate) fn to(reachable: &ReachableListener<'_>, is_https: bool) -> Self {
        Self { is_https, address: reachable.address, server: reachable.server.clone() }
    }

    pub(crate) fn url(&self, place: &str) -> String {
        format!("{}://{place}", if self.is_https { "https" } else { "http" })
    }

    /// Whether both lead to the same port of the same workload. Its container can have been replaced.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        (&self.server.name, self.address.port(), self.is_https)
            == (&other.server.name, other.address.port(), other.is_https)
    }
}

impl HttpPorts {
    /// Notes the requests of the last seconds. Those of monitors do not count.
    pub(crate) fn follow(&mut self, host: &HostEntry, now: Timestamp) {
        let kept = Duration::from_hours(24 * CheckHistory::DAYS);
        self.0.retain(|_, (_, last)| last.seconds_until(now) < kept.as_secs());
        for edge in host.edges.values().filter(|edge| edge.flow.direction == Direction::Incoming) {
            if let Some(requests) = host.metrics.requests(edge.serial, 0)
                && requests.protocol == RequestProtocol::Http
                && requests.recent.responses > 0
                && edge.client.peer() != Some(&host.graph.peer)
                && diagnosis::is_use(edge)
                && let Some(container) =
                    host.container_of(&edge.server).filter(|container| pod_uid(container).is_none())
            {
                let key = format!("{}:{}", SymptomEndpoint::of_container(&host.graph, container).name, edge.flow.port);
                if !self.is_full() || self.0.contains_key(&key) {
                    self.0.entry(key).or_insert((now, now)).1 = now;
                }
            }
        }
    }

    pub(crate) fn is_full(&self) -> bool {
        self.0.len() >= Site::PER_HOST_MAX
    }

    fn url_of(&self, reachable: &ReachableListener<'_>, timing: Timing) -> Option<ProxyUrl> {
        let (first, last) = self.0.get(&format!("{}:{}", reachable.server.name, reachable.listener.key.port))?;
        let has_lasted = first.seconds_until(*last) >= (LASTING_INTERVALS * timing.check_interval).as_secs();
        ProxyUrl::new(false, &reachable.address.to_string(), "").filter(|_| has_lasted)
    }
}

/// A URL for each name in the certificates of a web server, except for wildcards and placeholders.
fn certified_urls(graph: &HostGraph, reachable: &ReachableListener<'_>) -> Vec<ProxyUrl> {
    let Some(on_host) = reachable.on_host.filter(|_| is_web_server(reachable)) else { return Vec::new() };
    let reports = graph.workloads.values().filter(|report| report.subject.name == reachable.server.name);
    let own = reports.flat_map(|report| &report.certificates).filter(|it| it.port == reachable.listener.key.port);
    let names = own.flat_map(|certificate| certificate.other_names.iter().chain([&certificate.name]));
    let real = names.filter(|name| name.contains('.') && !name.ends_with(".traefik.default"));
    real.filter_map(|name| ProxyUrl::new(true, &format!("{name}:{}", on_host.port()), "")).collect()
}

/// Whether the labels of a container count. The Ingresses speak for pods.
fn speaks_for_itself(container: &Container) -> bool {
    container.state == ContainerState::Running && pod_uid(container).is_none()
}

fn has_started(container: &Container) -> bool {
    container.health != Some(ContainerHealth::Starting)
}

fn may_sleep(container: &Container) -> bool {
    let mut texts = container.labels.iter().flat_map(|(name, value)| [name, value]).chain([&container.image]);
    texts.any(|text| names_sleep_manager(text))
}

fn names_sleep_manager(text: &str) -> bool {
    SLEEP_MANAGERS.iter().any(|manager| text.contains(manager))
}

fn is_web_server(reachable: &ReachableListener<'_>) -> bool {
    reachable.has_port(&[443]) || WEB_SERVERS.contains(&program_name(reachable.process))
}

fn is_exporter(container: &Container, reachable: &ReachableListener<'_>) -> bool {
    let names = [image_name(&container.image), program_name(reachable.process)];
    names.iter().any(|name| name.contains("exporter") || name.ends_with("cadvisor") || is_monitor(name))
}

/// `docker kill` counts as a crash, because nobody shuts a site down that way.
fn has_crashed(container: &Container) -> bool {
    match container.state {
        ContainerState::Restarting | ContainerState::Dead => true,
        ContainerState::Exited(_) => {
            container.last_exit.is_some_and(|it| it.is_failure() || it.cause == ExitCause::Killed)
        }
        _ => false,
    }
}
