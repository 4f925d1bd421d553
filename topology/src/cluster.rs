//! The merged state of all hosts. One [`ClusterWriter`] applies changes of origins. Readers get an immutable
//! [`Cluster`]. All copies of a cluster share the facts, so a copy is cheap. A change resolves only the flows that
//! depend on the changed facts, on their host and on others.

pub mod aggregates;
pub(crate) mod claims;
mod flow_index;
mod host_change;
pub mod objects;
pub mod resolve;
pub(crate) mod threads;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use foldhash::HashMap;

use crate::cluster::aggregates::InternetAddresses;
use crate::cluster::claims::{AddressClaims, HostIndex};
use crate::cluster::resolve::{AddressIndex, EdgeMap, HostEdges, HostResolution, NetworkCounts, Relation};
use crate::cluster::threads::Threads;
use crate::model::address::IpNetwork;
use crate::model::clock_offset::ClockOffset;
use crate::model::fact::{Fact, FlowKey, FlowOwner, Site};
use crate::model::graph::{FactChange, HostGraph};
use crate::model::id::{HostId, Timestamp};
use crate::model::key::FactKey;
use crate::model::liveness::HostLiveness;
use crate::model::metrics::{HostMetrics, MetricBlock, MetricHistory, MetricSummary};
use crate::model::services::{self, RejectedHostRules, RejectedRule, RuleCheckResults, ServiceCatalog, ServiceRule};
use crate::model::shared_map::SharedMap;
use flow_index::FlowIndex;
use host_change::HostChange;
use objects::ObjectSets;

/// Maximum number of hosts whose new edges are in memory before they replace the old ones.
const RESOLVED_AT_ONCE: usize = 32;

/// The facts of one host, and the claims and edges derived from them.
#[derive(Clone, Debug)]
pub struct HostEntry {
    /// Its facts.
    pub graph: Arc<HostGraph>,
    /// Its newest metric values. Those of another host are present only while somebody looks at them.
    pub metrics: Arc<MetricHistory>,
    /// Its main metric values, which are up to half a minute old.
    pub summary: Option<MetricSummary>,
    /// Edges that follow from the host's flows.
    pub edges: EdgeMap,
    /// Whether the host still reports.
    pub life: HostLiveness,
    /// Offset of its clock from the clock of this peer.
    pub clock: ClockOffset,
    /// Grows with each change of facts, edges, liveness or clock that can change a view. Metrics and the probe's
    /// status cannot change a view.
    pub version: u64,
    pub(crate) claims: Arc<AddressClaims>,
    pub(crate) index: HostIndex,
    /// Edges of flows that may be older than their remote endpoint. They are not drawn. Those of incoming flows can confirm a
    /// client's report.
    pub(crate) confirming_edges: EdgeMap,
}

impl HostEntry {
    /// An entry without facts.
    fn new(peer: &HostId, life: HostLiveness) -> Self {
        Self {
            graph: Arc::new(HostGraph::new(peer.clone())),
            metrics: Arc::default(),
            summary: None,
            edges: EdgeMap::default(),
            life,
            clock: ClockOffset::default(),
            version: 0,
            claims: Arc::default(),
            index: HostIndex::default(),
            confirming_edges: EdgeMap::default(),
        }
    }

    /// Whether this peer has the metrics of the host, and not only their summary or its top entries.
    #[must_use]
    pub fn has_metrics(&self) -> bool {
        self.metrics.host().next().is_some()
    }

    /// CPU, memory and load of the host, oldest first. Without metrics, the summary is the only sample.
    pub fn host_samples(&self) -> impl DoubleEndedIterator<Item = MetricSummary> {
        self.metrics.host().map(HostMetrics::summary).chain(self.shown_summary())
    }

    /// Age of the summary in seconds, if it is shown instead of metrics.
    #[must_use]
    pub fn summary_age(&self, now: Timestamp) -> Option<u64> {
        self.shown_summary().map(|summary| self.clock.ours(summary.at).seconds_until(now))
    }

    /// The summary, if it is shown instead of metrics.
    fn shown_summary(&self) -> Option<MetricSummary> {
        self.summary.filter(|_| !self.has_metrics())
    }

    /// Whether the host reports, and has read all its sources. Only then does a missing fact mean something.
    #[must_use]
    pub fn has_complete_facts(&self) -> bool {
        self.life.is_live() && !self.graph.status.is_starting
    }

    /// Applies changes. Returns whether they can change claims, edges or views.
    fn take(&mut self, changes: impl IntoIterator<Item = FactChange>) -> bool {
        let mut of_graph = changes.into_iter().filter(|change| !take_summary(&mut self.summary, change)).peekable();
        of_graph.peek().is_some() && Arc::make_mut(&mut self.graph).apply(of_graph)
    }
}

/// Applies a change if it is about the summary, and returns whether it is.
fn take_summary(summary: &mut Option<MetricSummary>, change: &FactChange) -> bool {
    *summary = match change {
        FactChange::Put(fact) if let Fact::Summary(new) = **fact => Some(new),
        FactChange::Remove(FactKey::Summary) => None,
        _ => return false,
    };
    true
}

/// The merged state at one moment. A clone takes constant time.
#[derive(Clone, Debug, Default)]
pub struct Cluster {
    hosts: SharedMap<(HostId, Arc<HostEntry>)>,
    version: u64,
    /// Service rules that are not used, by host. Most hosts have none.
    refused: Arc<BTreeMap<HostId, RejectedHostRules>>,
    internet: Arc<InternetAddresses>,
    objects: ObjectSets,
    /// The relations, computed on first use. All versions of the cluster with the same hosts, facts and edges share
    /// them.
    relations: Arc<OnceLock<Arc<Vec<Relation>>>>,
    threads: Threads,
}

impl Cluster {
    /// All hosts with their entries.
    pub fn hosts(&self) -> impl ExactSizeIterator<Item = (&HostId, &HostEntry)> {
        self.hosts.iter().map(|(peer, entry)| (peer, &**entry))
    }

    /// The sites of all hosts by their URL, each with the host that checks it.
    #[must_use]
    pub fn sites(&self) -> BTreeMap<&str, Vec<(&HostEntry, &Site)>> {
        let mut by_url = BTreeMap::<&str, Vec<_>>::new();
        for (_, host) in self.hosts() {
            host.graph.checked_sites().for_each(|site| by_url.entry(&site.url).or_default().push((host, site)));
        }
        by_url
    }

    /// One host's entry.
    #[must_use]
    pub fn host(&self, peer: &HostId) -> Option<&HostEntry> {
        self.hosts.get(peer).map(|entry| &**entry)
    }

    /// A cluster with one host. Its edges can still lead to the others.
    #[must_use]
    pub fn only(&self, peer: &HostId) -> Self {
        let mut hosts = SharedMap::default();
        self.hosts.get(peer).into_iter().for_each(|entry| hosts.insert((peer.clone(), entry.clone())));
        Self { hosts, relations: Arc::default(), ..self.clone() }
    }

    /// Relations of all hosts, with the reports of both ends joined. Relations that clients report come first, in the
    /// order of hosts and flows. Then come relations that only servers report. The first call after a change of facts,
    /// edges or hosts reads the flows of all hosts. Later calls return the stored result.
    #[must_use]
    pub fn relations(&self) -> Arc<Vec<Relation>> {
        // This must not use the threads. One of them can wait for the result while the other one computes it.
        let make = || {
            resolve::relations(self.hosts.values().map(|entry| {
                let HostEntry { graph, claims, edges, confirming_edges, .. } = &**entry;
                HostEdges { graph, claims, edges, confirming_edges }
            }))
        };
        self.relations.get_or_init(|| Arc::new(make())).clone()
    }

    /// Service rules of a host that are not used. `None` if all are used.
    #[must_use]
    pub fn rejected_service_rules(&self, peer: &HostId) -> Option<&RejectedHostRules> {
        self.refused.get(peer)
    }

    /// The addresses that belong to the Internet. The pointer changes only if the public addresses of a host or the
    /// service rules change.
    #[must_use]
    pub fn internet(&self) -> &Arc<InternetAddresses> {
        &self.internet
    }

    /// The objects of the Kubernetes clusters and Swarms.
    #[must_use]
    pub fn objects(&self) -> &ObjectSets {
        &self.objects
    }

    /// Grows with every change, metrics included.
    #[must_use]
    pub fn version(&self) -> u64 {
        self.version
    }

    /// The threads that may work on this cluster, see [`ClusterWriter::with_threads`].
    #[must_use]
    pub fn threads(&self) -> &Threads {
        &self.threads
    }
}

/// Applies changes and publishes clusters. A writer has a single owner, and readers never wait for the writer.
///
/// Facts are stored immediately. Claims and edges are updated only when [`Self::cluster`] is called. So the flows of a
/// host are resolved only once, even after a thousand changes.
#[derive(Debug, Default)]
pub struct ClusterWriter {
    cluster: Cluster,
    index: AddressIndex,
    /// The facts of each host at the last call of [`Self::cluster`].
    resolved: HashMap<HostId, Arc<HostGraph>>,
    flows: FlowIndex,
    /// The flows that must be resolved again. They can have been removed.
    outdated: BTreeMap<HostId, Vec<FlowKey>>,
    /// See [`HostResolution::dependent_flows`].
    dependent_flows: HashMap<HostId, Vec<FlowKey>>,
    /// Service rules by host. `rules_in_use` is a selection from these rules. The cluster has the compiled selection.
    rules: BTreeMap<HostId, Arc<Vec<ServiceRule>>>,
    /// Errors in `rules_in_use`. Their numbers are positions in that list, from 1.
    problems: Vec<RejectedRule>,
    /// Whether `rules` changed.
    are_rules_outdated: bool,
    /// The networks that have come or gone. They decide what an address without a host is.
    changed_networks: BTreeSet<IpNetwork>,
    /// Hosts whose facts differ from those in `resolved`.
    changed_hosts: BTreeSet<HostId>,
    /// Liveness of all silent hosts, including hosts without facts.
    lives: BTreeMap<HostId, HostLiveness>,
    /// Hosts with a complete set of objects.
    watchers: BTreeSet<HostId>,
    /// See [`Self::set_time`].
    now: Option<Timestamp>,
    last_version: u64,
}

impl ClusterWriter {
    /// A writer that shares the work for several hosts among threads. The views of its clusters do so too. The results are the same
    /// as with one thread, which is the default.
    #[must_use]
    pub fn with_threads(threads: Threads) -> Self {
        Self { cluster: Cluster { threads, ..Cluster::default() }, ..Self::default() }
    }

    /// The current cluster. First resolves the flows of all hosts that changed, and of the hosts that depend on these
    /// changes.
    #[must_use]
    pub fn cluster(&mut self) -> Cluster {
        self.outdate_flows();
        while self.resolve_some() {}
        self.choose_objects();
        self.cluster.clone()
    }

    /// The facts and the liveness of a host. Its edges can be outdated.
    #[must_use]
    pub fn host(&self, peer: &HostId) -> Option<&HostEntry> {
        self.cluster.host(peer)
    }

    /// Finds the flows that the changes since the last call can affect.
    fn outdate_flows(&mut self) {
        let own_flows = self.take_changes();
        if std::mem::take(&mut self.are_rules_outdated) {
            self.rebuild_services();
        }
        if !self.changed_networks.is_empty() {
            let mut changed = NetworkCounts::default();
            changed.update(&BTreeSet::new(), &std::mem::take(&mut self.changed_networks));
            self.outdate_addresses(Vec::from_iter(self.flows.addresses().filter(|address| changed.have(*address))));
        }
        // These enter the index last. Otherwise the steps above would find each flow of a joining host again.
        for (peer, flows) in own_flows {
            self.flows.update(&peer, self.cluster.host(&peer), flows.iter());
            self.outdated.entry(peer).or_default().extend(flows);
        }
    }

    /// Outdates the flows that look up one of these addresses.
    fn outdate_addresses(&mut self, addresses: impl IntoIterator<Item = IpAddr>) {
        self.outdate(addresses.into_iter().flat_map(|address| self.flows.at(address)).cloned().collect());
    }

    /// Outdates flows from the index. The clients of a forwarded flow depend on its server too, so they are outdated with it.
    fn outdate(&mut self, mut flows: Vec<(HostId, FlowKey)>) {
        let forwarded = flows.iter().filter(|(_, key)| matches!(key.owner, FlowOwner::Forwarded(_)));
        let dialled = forwarded.filter_map(|(host, key)| self.resolved.get(host)?.flows.get(key)?.via);
        let dialled = BTreeSet::from_iter(dialled.map(|via| (via.ip().to_canonical(), via.port())));
        for address in BTreeSet::from_iter(dialled.iter().map(|(address, _)| *address)) {
            flows.extend(self.flows.at(address).filter(|(_, key)| dialled.contains(&(address, key.port))).cloned());
        }
        for (host, key) in flows {
            self.outdated.entry(host).or_default().push(key);
        }
    }

    /// Sets the present time. Only a writer that knows it keeps the objects that their watcher has withdrawn, see [`objects`]. Returns
    /// whether the cluster has changed.
    pub fn set_time(&mut self, now: Timestamp) -> bool {
        self.now = Some(now);
        self.choose_objects()
    }

    /// Returns whether a set of objects has changed.
    fn choose_objects(&mut self) -> bool {
        let watchers = self.watchers.iter().filter_map(|peer| self.cluster.hosts.get(peer)).map(AsRef::as_ref);
        let has_changed = self.cluster.objects.update(watchers, self.now, self.last_version + 1);
        self.last_version += u64::from(has_changed);
        self.cluster.version += u64::from(has_changed);
        has_changed
    }

    /// Applies changes of one origin.
    pub fn apply(&mut self, peer: &HostId, changes: impl IntoIterator<Item = FactChange>) {
        let is_new = !self.cluster.hosts.contains_key(peer);
        let differs = self.entry(peer).take(changes);
        self.changed(peer, is_new || differs);
    }

    /// Like [`Self::apply`] for several hosts. `changes_of` gets the source of one host, and runs on the thread that changes this host.
    pub fn apply_all<S: Send, C: IntoIterator<Item = FactChange>>(
        &mut self,
        sources: BTreeMap<&HostId, S>,
        changes_of: impl Fn(S) -> C + Sync,
    ) {
        let tasks = sources.into_iter().map(|(peer, source)| (peer, self.remove_entry(peer), source)).collect();
        let results = self.cluster.threads.map(tasks, |(peer, mut entry, source)| {
            let differs = Arc::make_mut(&mut entry).take(changes_of(source));
            (peer, entry, differs)
        });
        for (peer, entry, differs) in results.collect::<Vec<_>>() {
            self.cluster.hosts.insert((peer.clone(), entry));
            self.changed(peer, differs);
        }
    }

    /// Takes the entry of a host out of the cluster, so that another thread can change it without a copy. An unknown host gets a
    /// new entry.
    fn remove_entry(&mut self, peer: &HostId) -> Arc<HostEntry> {
        self.apply(peer, []);
        self.cluster.hosts.remove(peer).expect("the host has an entry").1
    }

    /// Adds blocks to the metrics of a host.
    pub fn add_metrics(&mut self, peer: &HostId, blocks: impl IntoIterator<Item = MetricBlock>) {
        let is_new = !self.cluster.hosts.contains_key(peer);
        let history = Arc::make_mut(&mut self.entry(peer).metrics);
        blocks.into_iter().for_each(|block| history.push(block));
        self.changed(peer, is_new);
    }

    /// Replaces the metrics of a host. Does nothing if the host is unknown, so that late metrics do not bring back a host that
    /// was forgotten.
    pub fn set_metrics(&mut self, peer: &HostId, metrics: Arc<MetricHistory>) {
        let Some(entry) = self.cluster.hosts.get_mut(peer) else { return };
        Arc::make_mut(entry).metrics = metrics;
        // Metrics affect no claims, edges or views, so the host keeps its version.
        self.cluster.version += 1;
    }

    /// Sets whether a host still reports. The facts of a silent host stay, and views mark its nodes as stale. If several
    /// hosts have the same address, their liveness decides which host the address leads to. So the flows of all hosts that
    /// use such an address are resolved again.
    ///
    /// The liveness can be set before the first facts of the host arrive. The liveness is stored until the host is live
    /// again or forgotten. The caller must limit the number of hosts without facts.
    pub fn set_life(&mut self, peer: &HostId, life: HostLiveness) {
        if life.is_live() {
            self.lives.remove(peer);
        } else {
            self.lives.insert(peer.clone(), life);
        }
        let is_news = self.index.set_silent(peer, !life.is_live());
        let Some(entry) = self.cluster.hosts.get(peer).filter(|entry| entry.life != life) else { return };
        if is_news {
            self.outdate_addresses(self.index.contested(&entry.claims));
        }
        let Some(entry) = self.cluster.hosts.get_mut(peer).map(Arc::make_mut) else { return };
        entry.life = life;
        self.cluster.version += 1;
        self.last_version += 1;
        entry.version = self.last_version;
    }

    /// Sets the offset of a host's clock. Without this call, the clocks are assumed to agree. A change of less than half a
    /// second is ignored, because ages are shown in seconds, and all nodes of the host would be sent again.
    pub fn set_clock(&mut self, peer: &HostId, clock: ClockOffset) {
        let differs = |entry: &&mut Arc<HostEntry>| entry.clock.ahead_ms.abs_diff(clock.ahead_ms) >= 500;
        let Some(entry) = self.cluster.hosts.get_mut(peer).filter(differs).map(Arc::make_mut) else { return };
        entry.clock = clock;
        self.cluster.version += 1;
        self.last_version += 1;
        entry.version = self.last_version;
    }

    /// Removes a host and everything known about it.
    pub fn forget(&mut self, peer: &HostId) {
        self.lives.remove(peer);
        self.index.set_silent(peer, false);
        let Some((_, entry)) = self.cluster.hosts.remove(peer) else { return };
        self.cluster.version += 1;
        self.cluster.relations = Arc::default();
        self.changed_hosts.remove(peer);
        self.watchers.remove(peer);
        self.replace_claims(peer, &entry.claims, &AddressClaims::default());
        if let Some(resolved) = self.resolved.remove(peer) {
            self.flows.update(peer, None, resolved.flows.keys());
        }
        self.dependent_flows.remove(peer);
        self.outdate_addresses(entry.claims.indexed_addresses());
        self.take_rules(peer);
    }

    /// Updates versions after a change of a host's entry. `differs` is false if no change can affect claims, edges or
    /// views.
    fn changed(&mut self, peer: &HostId, differs: bool) {
        self.cluster.version += 1;
        let Some(entry) = self.cluster.hosts.get_mut(peer).filter(|_| differs) else { return };
        self.last_version += 1;
        Arc::make_mut(entry).version = self.last_version;
        if entry.graph.complete_sets.is_empty() {
            self.watchers.remove(peer);
        } else {
            self.watchers.insert(peer.clone());
        }
        self.cluster.relations = Arc::default();
        self.changed_hosts.insert(peer.clone());
    }

    /// The entry of a host, for changes. Copies the entry if a published cluster shares it.
    fn entry(&mut self, peer: &HostId) -> &mut HostEntry {
        if !self.cluster.hosts.contains_key(peer) {
            let life = self.lives.get(peer).copied().unwrap_or_default();
            self.cluster.hosts.insert((peer.clone(), Arc::new(HostEntry::new(peer, life))));
        }
        Arc::make_mut(self.cluster.hosts.get_mut(peer).expect("the host has an entry"))
    }

    /// Updates the claims of the changed hosts, and outdates the flows of other hosts that depend on the changes. Returns the outdated
    /// flows of the changed hosts themselves.
    fn take_changes(&mut self) -> Vec<(HostId, Vec<FlowKey>)> {
        let mut own_flows = Vec::new();
        let changed = std::mem::take(&mut self.changed_hosts);
        let with_old_facts = |peer: &HostId| {
            let entry = self.cluster.hosts.get(peer)?;
            let old = self.resolved.insert(peer.clone(), entry.graph.clone());
            Some((old.unwrap_or_else(|| Arc::new(HostGraph::new(peer.clone()))), entry.clone()))
        };
        let tasks = changed.iter().filter_map(with_old_facts).collect();
        for (peer, change) in
            self.cluster.threads.map(tasks, |(old, entry)| (old.peer.clone(), HostChange::of(&old, &entry)))
        {
            self.outdate(change.remote_flows(&self.flows, &self.cluster));
            let HostChange { claims, index, flows, .. } = change;
            let entry = self.entry(&peer);
            entry.index = index;
            let old = std::mem::replace(&mut entry.claims, claims.clone());
            if !Arc::ptr_eq(&old, &claims) {
                self.replace_claims(&peer, &old, &claims);
            }
            self.take_rules(&peer);
            if !flows.is_empty() {
                own_flows.push((peer, flows));
            }
        }
        own_flows
    }

    /// Copies the service rules of a host to `rules`.
    fn take_rules(&mut self, peer: &HostId) {
        let new = self.cluster.hosts.get(peer).map(|entry| &entry.graph.services).filter(|rules| !rules.is_empty());
        if self.rules.get(peer) == new {
            return;
        }
        self.are_rules_outdated = true;
        match new.cloned() {
            Some(rules) => self.rules.insert(peer.clone(), rules),
            None => self.rules.remove(peer),
        };
    }

    /// Compiles the service rules of all hosts. New rules can change the edge of each flow that leaves its host.
    fn rebuild_services(&mut self) {
        let hosts: Vec<&[ServiceRule]> = self.rules.values().map(|rules| rules.as_slice()).collect();
        let rules = services::select_rules(&hosts);
        // Usually the selection stays the same, because most new hosts have the same rules as the known hosts.
        let is_new = !rules.iter().copied().eq(&*self.cluster.internet.rules);
        if is_new {
            let (services, problems) = ServiceCatalog::with(rules.iter().copied());
            let internet = Arc::make_mut(&mut self.cluster.internet);
            internet.services = Arc::new(services);
            self.problems = problems;
            internet.rules = rules.iter().map(|rule| (*rule).clone()).collect();
        }
        let verdicts = RuleCheckResults::new(&rules, &self.problems);
        let refused = self.rules.iter().filter_map(|(peer, own)| Some((peer.clone(), verdicts.refused(own)?)));
        self.cluster.refused = Arc::new(refused.collect());
        if is_new {
            self.outdate_addresses(Vec::from_iter(self.flows.addresses()));
        }
    }

    /// Replaces the claims of a host in the indexes.
    fn replace_claims(&mut self, peer: &HostId, old: &AddressClaims, new: &AddressClaims) {
        InternetAddresses::replace_claims(&mut self.cluster.internet, old, new);
        self.changed_networks.extend(self.index.update(peer, old, new));
    }

    /// Resolves the outdated flows of up to [`RESOLVED_AT_ONCE`] hosts. Returns whether there were any.
    fn resolve_some(&mut self) -> bool {
        let mut outdated = Vec::from_iter(std::iter::from_fn(|| self.outdated.pop_first()).take(RESOLVED_AT_ONCE));
        for (peer, flows) in &mut outdated {
            flows.extend(self.dependent_flows.remove(peer).unwrap_or_default());
        }
        let cluster = &self.cluster;
        let index = &self.index;
        let has_work = !outdated.is_empty();
        let resolve = |(peer, flows): (HostId, Vec<_>)| {
            Some((HostResolution::of(cluster.host(&peer)?, flows, cluster, index), peer))
        };
        for (resolution, peer) in cluster.threads.map(outdated, resolve).flatten().collect::<Vec<_>>() {
            self.store_resolution(&peer, resolution);
        }
        has_work
    }

    /// Stores the edges of a host. The version of the host's entry grows if its edges changed.
    fn store_resolution(&mut self, peer: &HostId, resolution: HostResolution) {
        let HostResolution { edges, confirming_edges, dependent_flows } = resolution;
        self.dependent_flows.insert(peer.clone(), dependent_flows);
        let is_same = |old: &HostEntry| {
            old.edges.is_shared_with(&edges) && old.confirming_edges.is_shared_with(&confirming_edges)
        };
        if self.cluster.host(peer).is_none_or(is_same) {
            return;
        }
        self.last_version += 1;
        let version = self.last_version;
        let entry = self.entry(peer);
        (entry.version, entry.edges, entry.confirming_edges) = (version, edges, confirming_edges);
        self.cluster.relations = Arc::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::fact::{Container, Direction, Fact, Flow, FlowKey, FlowOwner, Host, InterfaceAddress, Protocol};
    use crate::model::id::{ContainerId, Netns};

    #[test]
    fn the_start_of_a_container_outdates_only_the_flows_to_its_address() {
        let host = HostId::new("web").expect("an id");
        let networks = vec![InterfaceAddress::new("docker0", [172, 17, 0, 1].into(), 16)];
        let container = |number: u8| {
            let networks = [("bridge".into(), vec![[172, 17, 0, number].into()])].into();
            Fact::Container(Container {
                networks,
                ..Container::new(ContainerId::new(&format!("c{number}")).expect("an id"))
            })
        };
        let flow_to = |number: u8| FlowKey {
            owner: FlowOwner::Netns(Netns(1)),
            direction: Direction::Outgoing,
            protocol: Protocol::Tcp,
            remote: [172, 17, 0, number].into(),
            port: 80,
        };
        let mut facts = vec![Fact::Host(Host { netns: Some(Netns(1)), networks, ..Host::default() })];
        facts.extend((3..50).map(container));
        facts.extend((2..50).map(|to| Fact::Flow(Flow::new(flow_to(to), to.into(), Netns(1), Timestamp(1)))));
        let mut writer = ClusterWriter::default();
        writer.apply(&host, facts.into_iter().map(FactChange::put));
        let _ = writer.cluster();

        writer.apply(&host, [FactChange::put(container(2))]);
        writer.outdate_flows();
        assert_eq!(BTreeSet::from_iter(&writer.outdated[&host]), [&flow_to(2)].into());
    }
}
