//! The merged state of all hosts. One [`ClusterWriter`] applies changes of origins. Readers get an immutable
//! [`Cluster`]. All copies of a cluster share the facts, so a copy is cheap. A change of one host rebuilds the entry of
//! that host, and the edges of other hosts that depend on the changed part.

pub mod aggregates;
pub(crate) mod claims;
mod host_resolution;
pub mod objects;
pub mod resolve;
pub(crate) mod threads;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use foldhash::HashMap;
use rpds::RedBlackTreeMapSync;

use crate::cluster::aggregates::InternetAddresses;
use crate::cluster::claims::{AddressClaims, ClaimDifferences};
use crate::cluster::resolve::{
    AddressIndex, DependentHosts, Edge, EdgeList, HostEdges, OutdatedEdges, Relation, Resolution,
    ResolutionDependencies, ResolvedFacts,
};
use crate::cluster::threads::Threads;
use crate::model::clock_offset::ClockOffset;
use crate::model::fact::Fact;
use crate::model::graph::{FactChange, HostGraph};
use crate::model::id::{HostId, Timestamp};
use crate::model::key::FactKey;
use crate::model::liveness::HostLiveness;
use crate::model::metrics::{HostMetrics, MetricBlock, MetricHistory, MetricSummary};
use crate::model::services::{self, RejectedHostRules, RejectedRule, RuleCheckResults, ServiceCatalog, ServiceRule};
use host_resolution::HostResolution;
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
    pub edges: Arc<EdgeList>,
    /// Whether the host still reports.
    pub life: HostLiveness,
    /// Offset of its clock from the clock of this peer.
    pub clock: ClockOffset,
    /// Grows with each change of facts, edges, liveness or clock that can change a view. Metrics and the probe's
    /// status cannot change a view.
    pub version: u64,
    pub(crate) claims: Arc<AddressClaims>,
    /// See [`Resolution::confirming_edges`].
    pub(crate) confirming_edges: Arc<Vec<Edge>>,
}

impl HostEntry {
    /// An entry without facts.
    fn new(peer: &HostId, life: HostLiveness) -> Self {
        Self {
            graph: Arc::new(HostGraph::new(peer.clone())),
            metrics: Arc::default(),
            summary: None,
            edges: Arc::default(),
            life,
            clock: ClockOffset::default(),
            version: 0,
            claims: Arc::default(),
            confirming_edges: Arc::default(),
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
    /// A persistent map: a change copies only the path to its host.
    hosts: RedBlackTreeMapSync<HostId, Arc<HostEntry>>,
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

    /// One host's entry.
    #[must_use]
    pub fn host(&self, peer: &HostId) -> Option<&HostEntry> {
        self.hosts.get(peer).map(|entry| &**entry)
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

/// The input and the lookups of the last resolution of a host's flows.
#[derive(Debug, Default)]
struct LastResolution {
    /// `None` if the next resolution must not reuse any edge.
    facts: Option<ResolvedFacts>,
    /// The lookups of all edges. They include those of removed flows, until all flows are resolved again.
    dependencies: ResolutionDependencies,
    /// The number of flows when all were resolved, plus the lookups that were added since then. If this is more than twice the
    /// current number of flows, all are resolved again. So the lookups of removed flows take limited memory.
    lookups: usize,
}

/// Applies changes and publishes clusters. A writer has a single owner, and readers never wait for the writer.
///
/// Facts are stored immediately. Claims and edges are updated only when [`Self::cluster`] is called. So the flows of a
/// host are resolved only once, even after a thousand changes.
#[derive(Debug, Default)]
pub struct ClusterWriter {
    cluster: Cluster,
    index: AddressIndex,
    resolutions: HashMap<HostId, LastResolution>,
    dependent_hosts: DependentHosts,
    /// Service rules by host. `rules_in_use` is a selection from these rules. The cluster has the compiled selection.
    rules: BTreeMap<HostId, Arc<Vec<ServiceRule>>>,
    rules_in_use: Vec<ServiceRule>,
    /// Errors in `rules_in_use`. Their numbers are positions in that list, from 1.
    problems: Vec<RejectedRule>,
    /// Whether `rules` changed.
    are_rules_outdated: bool,
    /// Hosts whose claims must be rebuilt.
    outdated_claims: BTreeSet<HostId>,
    /// Hosts with flows that must be resolved again.
    outdated_edges: BTreeMap<HostId, OutdatedEdges>,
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
        self.rebuild_claims();
        if std::mem::take(&mut self.are_rules_outdated) {
            self.rebuild_services();
        }
        while !self.outdated_edges.is_empty() {
            self.resolve_some();
        }
        self.choose_objects();
        self.cluster.clone()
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

    /// Applies changes of one origin. The first change of a map after [`Self::cluster`] copies this map, because the published
    /// cluster shares it. Each call that changes flows copies the host's list of flows, so pass many changes at once.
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
            self.cluster.hosts.insert_mut(peer.clone(), entry);
            self.changed(peer, differs);
        }
    }

    /// Takes the entry of a host out of the cluster, so that another thread can change it without a copy. An unknown host gets a
    /// new entry.
    fn remove_entry(&mut self, peer: &HostId) -> Arc<HostEntry> {
        self.apply(peer, []);
        let entry = self.cluster.hosts[peer].clone();
        self.cluster.hosts.remove_mut(peer);
        entry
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
        self.changed(peer, false);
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
            let contested = self.index.contested(&entry.claims);
            let others = self.resolutions.iter().filter(|(_, last)| last.dependencies.has_any(&contested));
            outdate_all(&mut self.outdated_edges, others.map(|(other, _)| other));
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
        let Some(entry) = self.cluster.hosts.get(peer).cloned() else { return };
        self.cluster.hosts.remove_mut(peer);
        self.cluster.version += 1;
        self.cluster.relations = Arc::default();
        self.outdated_claims.remove(peer);
        self.watchers.remove(peer);
        self.outdated_edges.remove(peer);
        let mut last = self.resolutions.remove(peer).unwrap_or_default();
        self.dependent_hosts.replace(peer, &mut last.dependencies, ResolutionDependencies::default());
        let (old, new) = (&entry.claims, &AddressClaims::default());
        self.replace_claims(peer, &ClaimDifferences::between(old, new), old, new);
        self.take_rules(peer);
    }

    /// Updates versions after a change of a host's entry. `differs` is false if no change can affect claims, edges or
    /// views, for example if only metrics changed.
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
        self.outdated_claims.insert(peer.clone());
    }

    /// The entry of a host, for changes. Copies the entry if a published cluster shares it.
    fn entry(&mut self, peer: &HostId) -> &mut HostEntry {
        if !self.cluster.hosts.contains_key(peer) {
            let life = self.lives.get(peer).copied().unwrap_or_default();
            self.cluster.hosts.insert_mut(peer.clone(), Arc::new(HostEntry::new(peer, life)));
        }
        Arc::make_mut(self.cluster.hosts.get_mut(peer).expect("the host has an entry"))
    }

    /// Derives the claims of the changed hosts from their facts.
    fn rebuild_claims(&mut self) {
        let outdated = std::mem::take(&mut self.outdated_claims);
        let entries = outdated.iter().filter_map(|peer| self.cluster.hosts.get(peer));
        let tasks = entries.map(|entry| (entry.graph.clone(), entry.claims.clone())).collect();
        let rebuilt = self.cluster.threads.map(tasks, |(graph, old)| {
            let new = Arc::new(AddressClaims::of(&graph));
            (graph.peer.clone(), ClaimDifferences::between(&old, &new), old, new)
        });
        for (peer, differences, old, new) in rebuilt {
            self.replace_claims(&peer, &differences, &old, &new);
            self.entry(&peer).claims = new;
            self.take_rules(&peer);
            self.outdated_edges.entry(peer).or_default().own = differences;
        }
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

    /// Compiles the service rules of all hosts. New rules can change any edge, so all flows are resolved again.
    fn rebuild_services(&mut self) {
        let hosts: Vec<&[ServiceRule]> = self.rules.values().map(|rules| rules.as_slice()).collect();
        let rules = services::select_rules(&hosts);
        // Usually the selection stays the same, because most new hosts have the same rules as the known hosts.
        if !rules.iter().copied().eq(&self.rules_in_use) {
            let (services, problems) = ServiceCatalog::with(rules.iter().copied());
            Arc::make_mut(&mut self.cluster.internet).services = Arc::new(services);
            self.problems = problems;
            self.rules_in_use = rules.iter().map(|rule| (*rule).clone()).collect();
            outdate_all(&mut self.outdated_edges, self.cluster.hosts.keys());
        }
        let verdicts = RuleCheckResults::new(&rules, &self.problems);
        let refused = self.rules.iter().filter_map(|(peer, own)| Some((peer.clone(), verdicts.refused(own)?)));
        self.cluster.refused = Arc::new(refused.collect());
    }

    /// Replaces the claims of a host in the indexes, and marks the edges of other hosts that can change.
    fn replace_claims(
        &mut self,
        peer: &HostId,
        differences: &ClaimDifferences,
        old: &AddressClaims,
        new: &AddressClaims,
    ) {
        if differences.layout {
            InternetAddresses::replace_claims(&mut self.cluster.internet, old, new);
        }
        if differences.layout && self.index.update(peer, old, new) {
            // The networks of all hosts decide which addresses belong to the Internet. These networks have changed, so
            // the edges of every host can change.
            outdate_all(&mut self.outdated_edges, self.cluster.hosts.keys());
        } else if !differences.is_empty() {
            for (address, asker) in self.dependent_hosts.of(differences, new).filter(|(_, asker)| *asker != peer) {
                let last = self.resolutions.get(asker);
                if let Some(outdated) =
                    last.and_then(|last| last.dependencies.outdated_at(address, differences, [old, new]))
                {
                    self.outdated_edges.entry(asker.clone()).or_default().add(outdated);
                }
            }
        }
    }

    /// Resolves the outdated flows of up to [`RESOLVED_AT_ONCE`] hosts.
    fn resolve_some(&mut self) {
        let with_old_facts = |(peer, outdated): (HostId, OutdatedEdges)| {
            let entry = &**self.cluster.hosts.get(&peer)?;
            Some((entry, self.resolutions.get_mut(&peer).and_then(|last| last.facts.take()), outdated))
        };
        let outdated = std::iter::from_fn(|| self.outdated_edges.pop_first()).take(RESOLVED_AT_ONCE);
        let tasks = outdated.filter_map(with_old_facts).collect();
        let (cluster, index) = (&self.cluster, &self.index);
        let resolve = |(entry, old_facts, outdated): (_, Option<ResolvedFacts>, _)| {
            HostResolution::of(entry, old_facts.as_ref(), &outdated, cluster, index)
        };
        for resolution in cluster.threads.map(tasks, resolve).collect::<Vec<_>>() {
            self.store_resolution(resolution);
        }
    }

    /// Stores the edges and lookups of a host. The version of the host's entry grows if its edges changed.
    fn store_resolution(&mut self, resolved: HostResolution) {
        let HostResolution { graph, resolution, is_complete, differs } = resolved;
        let Resolution { edges, confirming_edges, dependencies, has_edge } = resolution;
        let (peer, flows) = (graph.peer.clone(), graph.flows.values().len());
        let last = self.resolutions.entry(peer.clone()).or_default();
        if is_complete {
            self.dependent_hosts.replace(&peer, &mut last.dependencies, dependencies);
            last.lookups = flows;
        } else {
            last.lookups += self.dependent_hosts.add(&peer, &mut last.dependencies, dependencies);
        }
        last.facts = has_edge.filter(|_| last.lookups <= 2 * flows).map(|has_edge| ResolvedFacts { graph, has_edge });

        let Some(entry) = self.cluster.hosts.get_mut(&peer).filter(|_| differs).map(Arc::make_mut) else { return };
        self.last_version += 1;
        entry.version = self.last_version;
        entry.edges = Arc::new(edges);
        entry.confirming_edges = Arc::new(confirming_edges);
        self.cluster.relations = Arc::default();
    }
}

/// Marks all edges of some hosts as outdated.
fn outdate_all<'a>(outdated: &mut BTreeMap<HostId, OutdatedEdges>, hosts: impl Iterator<Item = &'a HostId>) {
    hosts.for_each(|peer| outdated.entry(peer.clone()).or_default().all = true);
}
