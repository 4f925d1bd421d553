//! All sites of one host, and the limits on their checks. No IO.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use api::sites::{CheckResults, CheckedPeriod};
use diagnosis::Moment;
use flows::CheckConnections;
use serde::{Deserialize, Serialize};
use shared_settings::Watched;
use topology::cluster::HostEntry;
use topology::model::fact::{Direction, SharedChecks, Site, SiteSource, SiteState, SymptomEndpoint, SymptomKind};
use topology::model::graph::HostGraph;
use topology::{Cluster, HostId, Timestamp, Timing};

use crate::CheckConfig;
use crate::assignment::{FirstFailures, share_of};
use crate::call::{Call, LookUp, Outcome};
use crate::discovery::{Absence, Discovery, HttpPorts, Route, Target};
use crate::listeners::ReachableListener;
use crate::monitor::{LookUpStage, Monitor, RARE_INTERVALS, is_rejection};

/// Maximum number of checks in progress, and of those that begin in one round.
const CALLS_MAX: usize = 64;
const CALLS_PER_ROUND_MAX: usize = 8;

/// Maximum number of rejected checks of all found sites in ten minutes. By default, fail2ban bans a client after five, and its estimate
/// can add up two such periods.
const REJECTIONS_MAX: usize = 2;

/// A paused site keeps its history for this time.
const PAUSED_KEPT: Duration = Duration::from_hours(7 * 24);

/// The part of a [`Checker`] that outlasts a restart.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SavedChecks {
    /// By the URL, which has its scheme only if it is given.
    monitors: BTreeMap<String, Monitor>,
    pub(crate) ports: HttpPorts,
    /// The times of the recent rejections.
    rejections: Vec<Timestamp>,
}

impl SavedChecks {
    /// The workload of a found site, if this site is checked.
    pub(crate) fn checked_workload(&self, place: &str) -> Option<&SymptomEndpoint> {
        self.monitors.get(place).filter(|monitor| monitor.is_allowed)?.site.workload.as_ref()
    }
}

/// Decides which sites a host calls, and when.
#[derive(Debug)]
pub struct Checker {
    own: HostId,
    timing: Timing,
    finds_sites: bool,
    saved: SavedChecks,
    /// The keys of the checks in progress, each with whether it may be rejected.
    calls: BTreeMap<String, bool>,
    /// The names of the workloads whose traffic looked bad in the last facts.
    suspects: BTreeSet<String>,
    is_full: bool,
    lacks_room_for_shared: bool,
}

impl Checker {
    /// Time between two calls of [`Self::due`].
    pub const INTERVAL: Duration = Duration::from_secs(1);

    /// A checker of the host `own` that continues from an earlier result of [`Self::saved`].
    #[must_use]
    pub fn new(own: HostId, config: &CheckConfig, mut saved: SavedChecks, timing: Timing, now: Timestamp) -> Self {
        for given in &config.given {
            let new = || Monitor::new(Site::new(given.shown_url(), SiteSource::Given, now));
            let monitor = saved.monitors.entry(given.shown_url()).or_insert_with(new);
            monitor.site.source = SiteSource::Given;
            monitor.give(given, FirstFailures::Count);
        }
        for monitor in saved.monitors.values_mut().filter(|it| it.site.is_given() && it.given.is_none()) {
            // A check that moves from a flag to the shared settings keeps its uptime. `follow` drops any other one.
            monitor.site.source = SiteSource::Shared;
        }
        saved.monitors.retain(|_, monitor| monitor.site.is_given() || config.finds_sites);
        for monitor in saved.monitors.values_mut() {
            monitor.restart(now);
        }
        Self {
            own,
            timing,
            finds_sites: config.finds_sites,
            saved,
            calls: BTreeMap::new(),
            suspects: BTreeSet::new(),
            is_full: false,
            lacks_room_for_shared: false,
        }
    }

    /// Begins the look-ups of new given sites, so that even their first check makes no edge. Pass each result to [`Self::set_address`].
    pub fn due_look_ups(&mut self) -> Vec<LookUp> {
        let begin = |(key, monitor): (&String, &mut Monitor)| {
            let attempt = monitor.given_attempt().filter(|_| monitor.look_up == LookUpStage::Due)?;
            monitor.look_up = LookUpStage::Running;
            Some(LookUp { key: key.clone(), attempt, address: None })
        };
        self.saved.monitors.iter_mut().filter_map(begin).collect()
    }

    /// Takes the result of a look-up. The next [`Self::follow`] begins the checks of its site.
    pub fn set_address(&mut self, look_up: &LookUp) {
        if let Some(monitor) = self.saved.monitors.get_mut(&look_up.key) {
            monitor.address = look_up.address;
            monitor.look_up = LookUpStage::Done;
        }
    }

    /// The hosts that know the uptime of a shared check from before this host has taken it. Pass their results to [`Self::inherit`].
    #[must_use]
    pub fn hosts_with_history(&self, cluster: &Cluster) -> BTreeSet<HostId> {
        let keys = Vec::from_iter(self.saved.monitors.values().filter(|it| it.lacks_history).map(|it| it.site.key()));
        let has_one =
            |host: &HostEntry| keys.iter().any(|key| host.graph.sites.get(key).is_some_and(|it| it.has_worked));
        let others = cluster.hosts().filter(|(peer, host)| **peer != self.own && host.life.is_live());
        others.filter(|(_, host)| has_one(host)).map(|(peer, _)| peer.clone()).collect()
    }

    /// Continues the uptimes of another host.
    pub fn inherit(&mut self, from: &HostEntry, results: &CheckResults, now: Timestamp) {
        let with_own_clock = |period: &CheckedPeriod| CheckedPeriod {
            from: from.clock.ours(period.from),
            until: from.clock.ours(period.until),
            ..*period
        };
        for monitor in self.saved.monitors.values_mut().filter(|monitor| monitor.lacks_history) {
            if let Some(history) = results.get(&monitor.site.key()).filter(|history| !history.periods.is_empty()) {
                monitor.inherit(&Vec::from_iter(history.periods.iter().map(with_own_clock)), now);
            }
        }
    }

    /// Updates the sites from the facts and the shared settings. Returns the connections that checks make to the listeners of this host.
    pub fn follow(&mut self, cluster: &Cluster, watched: &Watched, now: Moment) -> CheckConnections {
        let Some(host) = cluster.host(&self.own) else { return CheckConnections::default() };
        // Until then, this host can lack the facts of the others that run its checks.
        if host.has_complete_facts() {
            self.take_shared_checks(host, cluster, watched, now.at);
        }
        let listeners = ReachableListener::all(&host.graph);
        for monitor in self.saved.monitors.values_mut().filter(|monitor| monitor.look_up == LookUpStage::Done) {
            locate(monitor, cluster, &host.graph, &listeners);
            monitor.resume(now, &self.timing);
            // An older success of this host would put the blame on the network of the other one.
            if monitor.site.is_given() && is_pending_on_any_host(&monitor.site, cluster) {
                monitor.recheck(now.uptime, &self.timing);
            }
        }
        if self.finds_sites {
            self.saved.ports.follow(host, now.at);
            let mut choices = watched.sites_on(&self.own);
            choices.retain(|_, _| host.graph.monitoring.shared_checks != SharedChecks::Refused);
            let discovery = Discovery::of(cluster, &host.graph, &listeners, &choices, &self.saved, now.at, self.timing);
            self.add_sites(&discovery, now.at);
            let backends = discovery.backends(host);
            for monitor in self.saved.monitors.values_mut() {
                let server = monitor.site.workload.as_ref().and_then(|workload| workload.container.as_ref());
                monitor.add_backends(server.and_then(|server| backends.get(server)).into_iter().flatten(), now.at);
            }
            self.saved
                .monitors
                .retain(|place, it| it.site.is_given() || update(it, place, &discovery, now, &self.timing));
        }
        if !self.saved.monitors.is_empty() {
            let old = std::mem::replace(&mut self.suspects, suspect_workloads(host));
            (&self.suspects - &old).iter().for_each(|name| self.recheck(name, now.uptime));
        }
        self.connections(cluster, &host.graph, &listeners)
    }

    /// Begins the checks that are due. Pass the outcome of each one to [`Self::finish`].
    pub fn due(&mut self, now: Moment) -> Vec<Call> {
        let SavedChecks { monitors, rejections, .. } = &mut self.saved;
        let window = RARE_INTERVALS * self.timing.check_interval;
        rejections.retain(|at| u128::from(at.0.abs_diff(now.at.0)) <= window.as_millis());
        let is_due =
            |key, it: &Monitor| it.due_at().is_some_and(|at| at <= now.uptime) && !self.calls.contains_key(key);
        let mut due = Vec::from_iter(monitors.iter_mut().filter(|(key, monitor)| is_due(*key, monitor)));
        due.sort_by_key(|(_, monitor)| (monitor.site.has_worked, monitor.due_at()));
        let mut calls = Vec::new();
        for (key, monitor) in due {
            let is_risky = monitor.may_be_rejected();
            let risks = rejections.len() + self.calls.values().filter(|is_risky| **is_risky).count();
            let has_room = self.calls.len() < CALLS_MAX && calls.len() < CALLS_PER_ROUND_MAX;
            if has_room && (!is_risky || risks < REJECTIONS_MAX) {
                self.calls.insert(key.clone(), is_risky);
                calls.push(Call { key: key.clone(), attempts: monitor.begin(key, now) });
            }
        }
        calls
    }

    /// Takes the outcome of a check.
    pub fn finish(&mut self, outcome: Outcome, now: Moment) {
        self.calls.remove(&outcome.key);
        let Some(monitor) = self.saved.monitors.get_mut(&outcome.key) else { return };
        if !monitor.site.is_given() && outcome.status.is_some_and(is_rejection) {
            self.saved.rejections.push(now.at);
        }
        let was_up = monitor.site.state == SiteState::Up;
        monitor.finish(outcome, &self.timing);
        // The other sites of a proxy show whether the proxy is the cause.
        if was_up && monitor.site.is_failing() {
            let front = monitor.site.front();
            self.recheck(&front.name, now.uptime);
        }
    }

    /// The facts to publish.
    pub fn sites(&self) -> impl Iterator<Item = &Site> {
        self.saved.monitors.values().map(|monitor| &monitor.site)
    }

    /// The metrics that stay on this host.
    #[must_use]
    pub fn results(&self) -> CheckResults {
        self.saved.monitors.values().map(|monitor| (monitor.site.key(), monitor.history.clone())).collect()
    }

    /// The state for [`Self::new`].
    #[must_use]
    pub fn saved(&self) -> &SavedChecks {
        &self.saved
    }

    /// Whether a limit leaves out some sites.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.is_full || self.lacks_room_for_shared || self.saved.ports.is_full()
    }

    /// Adds the shared checks that this host runs, and drops the others.
    fn take_shared_checks(&mut self, own: &HostEntry, cluster: &Cluster, watched: &Watched, now: Timestamp) {
        let mut shares = BTreeMap::new();
        for check in watched.checks.iter().filter(|check| check.is_for(&own.graph)) {
            let share = || share_of(own, check, cluster).map(|share| (&check.value.check, share));
            shares.entry(check.value.check.shown_url()).or_insert_with(share);
        }
        let shares = BTreeMap::from_iter(shares.into_iter().filter_map(|(url, share)| Some((url, share?))));
        let monitors = &mut self.saved.monitors;
        monitors.retain(|url, monitor| monitor.site.source != SiteSource::Shared || shares.contains_key(url));
        self.lacks_room_for_shared = false;
        for (url, (given, first_failures)) in shares {
            if !monitors.contains_key(&url) && !make_room(monitors) {
                self.lacks_room_for_shared = true;
                continue;
            }
            let monitor =
                monitors.entry(url.clone()).or_insert_with(|| Monitor::new(Site::new(url, SiteSource::Shared, now)));
            if monitor.site.source == SiteSource::Shared {
                monitor.lacks_history |= monitor.given.is_none();
                monitor.give(given, first_failures);
            }
        }
    }

    fn add_sites(&mut self, discovery: &Discovery<'_>, now: Timestamp) {
        let monitors = &mut self.saved.monitors;
        if std::mem::take(&mut self.is_full) {
            monitors.retain(|_, monitor| monitor.site.state != SiteState::Paused);
        }
        for (place, target) in &discovery.targets {
            if monitors.contains_key(place) || !discovery.is_worth_adding(place, target) {
                continue;
            }
            if monitors.len() >= Site::PER_HOST_MAX {
                self.is_full = true;
                if target.routes.is_err() || !make_room(monitors) {
                    continue;
                }
            }
            monitors.insert(place.clone(), Monitor::new(Site::new(target.url.clone(), target.source, now)));
        }
    }

    /// Checks the found sites of a workload or a proxy at once.
    fn recheck(&mut self, name: &str, now: Duration) {
        for monitor in self.saved.monitors.values_mut().filter(|monitor| !monitor.site.is_given()) {
            if monitor.site.workload.iter().chain(&monitor.site.proxy).any(|server| server.name == name) {
                monitor.recheck(now, &self.timing);
            }
        }
    }

    /// A server sees only the address of a check. If a real client has the same one, its connections must stay visible.
    fn connections(&self, cluster: &Cluster, own: &HostGraph, listeners: &[ReachableListener<'_>]) -> CheckConnections {
        let routes = self.saved.monitors.values().flat_map(|monitor| &monitor.routes);
        let mut connections = CheckConnections::default();
        if let Some(netns) = own.host.netns {
            let given = self.saved.monitors.values().filter_map(|monitor| monitor.address);
            for address in given.chain(routes.clone().map(|route| route.address)) {
                connections.add_destination(netns, address);
            }
        }
        for (peer, HostEntry { graph, .. }) in cluster.hosts() {
            let is_own = *peer == self.own;
            let given =
                graph.checked_sites().filter_map(|site| site.address).filter(|it| is_own || !it.ip().is_loopback());
            let found = is_own.then(|| routes.clone().map(|route| route.address)).into_iter().flatten();
            for address in BTreeSet::from_iter(given.chain(found)) {
                if let Some(reachable) = listeners.iter().find(|reachable| reachable.is_at(own, address))
                    && !has_client_of(graph, address, is_own)
                {
                    sources(graph, address.ip())
                        .into_iter()
                        .for_each(|source| connections.add(reachable.listener, source));
                }
            }
        }
        connections
    }
}

/// Returns whether there is room for a further site. Sites that are only listed must not take the room of one that can be checked.
fn make_room(monitors: &mut BTreeMap<String, Monitor>) -> bool {
    monitors.len() < Site::PER_HOST_MAX
        || monitors.extract_if(.., |_, monitor| monitor.is_only_listed()).next().is_some()
}

/// Applies a discovery to a found site. Returns whether the site stays.
fn update(monitor: &mut Monitor, place: &str, discovery: &Discovery<'_>, now: Moment, timing: &Timing) -> bool {
    let target = discovery.targets.get(place).filter(|target| !is_left_over(&monitor.site, target));
    let target = match target {
        Some(_) if discovery.is_maintenance(monitor.suspected_backends()) => Err(Absence::Stopped),
        Some(target) => Ok(target),
        None => Err(discovery.absence(place, monitor)),
    };
    if let Ok(target) = target {
        monitor.site.source = target.source;
        monitor.site.found_at = Some(target.route.clone()).filter(|route| route != place && place.starts_with(route));
        monitor.site.workload = Some(target.workload.clone());
    }
    let routes = match target.map(|target| &target.routes) {
        Ok(Ok(routes)) => Some(routes),
        Ok(Err(reason)) if monitor.is_allowed && discovery.may_be_outage(place, monitor, *reason) => None,
        Ok(Err(reason)) => {
            monitor.forbid(*reason, now.at);
            return true;
        }
        Err(Absence::Broken) if monitor.is_allowed => None,
        Err(Absence::Starting) if monitor.is_allowed && monitor.site.is_failing() => None,
        Err(Absence::Retired) => return false,
        Err(Absence::Stopped) if monitor.is_only_listed() => return false,
        Err(absence) => {
            monitor.suspend(if absence == Absence::Stopped { SiteState::Paused } else { SiteState::Unknown }, now.at);
            return monitor.site.since.seconds_until(now.at) < PAUSED_KEPT.as_secs();
        }
    };
    if let Some(routes) = routes {
        monitor.allow(routes);
        monitor.ingress_address = discovery.ingress_address(place).cloned();
    } else if monitor.old_routes().iter().any(|route| discovery.is_taken_over(route)) {
        monitor.suspend(SiteState::Unknown, now.at);
        return true;
    } else {
        let lasting = monitor.old_routes().iter().filter(|route| discovery.is_lasting(monitor.site.source, route));
        monitor.routes = lasting.cloned().collect();
    }
    monitor.has_crashed = discovery.has_crashed(monitor);
    monitor.has_lost_route = routes.is_none() && discovery.reaches_another(place, monitor);
    let servers = monitor.site.workload.iter().chain(monitor.routes.iter().map(|route| &route.server));
    monitor.started_at = servers.filter_map(|server| discovery.started_at(server)).max();
    monitor.resume(now, timing);
    true
}

/// Whether a target is only the certificate that a proxy has kept for the site of a labelled container, which has ended.
fn is_left_over(site: &Site, target: &Target) -> bool {
    (site.source, target.source) == (SiteSource::Label, SiteSource::Listener)
        && site.proxy.as_ref().is_some_and(|proxy| proxy.name == target.workload.name)
}

/// Finds the workload behind the address of a given site. It stays known while it does not listen.
fn locate(monitor: &mut Monitor, cluster: &Cluster, own: &HostGraph, listeners: &[ReachableListener<'_>]) {
    let Some(address) = monitor.address else { return };
    // The same URL means another server on each host.
    if let Some(given) = monitor.given.as_ref().filter(|_| address.ip().is_loopback()) {
        monitor.site.url = format!("{}#{}", given.shown_url(), own.name());
    }
    let hosts = cluster.hosts().map(|(_, host)| &*host.graph);
    let owner = SymptomEndpoint::at_address_of_host(hosts, own, address).and_then(|it| cluster.host(&it.host?));
    let in_cluster = owner.map(|_| address);
    if std::mem::replace(&mut monitor.site.address, in_cluster) != in_cluster {
        monitor.site.workload = None;
    }
    let Some(HostEntry { graph, .. }) = owner else { return };
    let listeners = if graph.peer == own.peer { listeners } else { &ReachableListener::all(graph) };
    let reachable = listeners.iter().find(|reachable| reachable.is_at(graph, address));
    monitor.site.workload = reachable.map(|reachable| reachable.server.clone()).or(monitor.site.workload.take());
    // A published port on loopback leads through a forwarder, whose connections would be drawn.
    let is_forwarded = |it: &&ReachableListener<'_>| {
        graph.peer == own.peer && address.ip().is_loopback() && Some(it.listener.key.netns) != own.host.netns
    };
    monitor.routes = Vec::from_iter(reachable.filter(is_forwarded).map(|reachable| Route::to(reachable, false)));
}

/// Whether a host has seen the first failures of a site, and is about to confirm its outage.
fn is_pending_on_any_host(site: &Site, cluster: &Cluster) -> bool {
    let key = site.key();
    let live = cluster.hosts().filter(|(_, host)| host.life.is_live());
    live.filter_map(|(_, host)| host.graph.sites.get(&key)).any(|site| site.state == SiteState::Pending)
}

/// The workloads that have just failed a request, and those at both ends of a symptom.
fn suspect_workloads(host: &HostEntry) -> BTreeSet<String> {
    let graph = &host.graph;
    let has_failed = |serial| host.metrics.requests(serial, 0).is_some_and(|requests| requests.recent.failures() > 0);
    let failed =
        host.edges.values().filter(|edge| edge.flow.direction == Direction::Incoming && has_failed(edge.serial));
    let servers = failed.filter_map(|edge| host.container_of(&edge.server));
    let mut names = BTreeSet::from_iter(servers.map(|server| SymptomEndpoint::of_container(graph, server).name));
    let pending = graph.workloads.values().flat_map(|report| &report.pending);
    for symptom in pending.chain(graph.symptoms.values().map(AsRef::as_ref)) {
        names.insert(symptom.subject.name.clone());
        if let SymptomKind::Failing(edge) = &symptom.kind {
            names.insert(edge.server.name.clone());
        }
    }
    names
}

/// Whether a program connects to an address with an address of its host. Containers do so only on the way to other hosts.
fn has_client_of(graph: &HostGraph, address: SocketAddr, is_local: bool) -> bool {
    let outgoing = graph.flows.values().filter(|flow| flow.key.direction == Direction::Outgoing);
    let mut of_host = outgoing.filter(|flow| !is_local || Some(flow.netns) == graph.host.netns);
    of_host.any(|flow| flow.via == Some(address) || SocketAddr::new(flow.key.remote, flow.key.port) == address)
}

/// The addresses that a host can use for a connection to `destination`.
fn sources(graph: &HostGraph, destination: IpAddr) -> Vec<IpAddr> {
    let networks = graph.host.networks.iter();
    match networks.clone().find(|network| network.contains(destination)) {
        _ if graph.has_address(destination) => vec![destination],
        Some(shared) => vec![shared.address],
        None => networks.filter(|network| network.local_bridge().is_none()).map(|network| network.address).collect(),
    }
}
