//! The graph that the rules walk: the findings and changes of each subject, and the dependencies from before the outage.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::net::SocketAddr;

use topology::cluster::HostEntry;
use topology::model::fact::{
    Change, ChangeAction, Dependency, LogNote, MessageKind, Shift, ShiftKind, SymptomEndpoint, Traffic, Visibility,
};
use topology::model::image_name::image_name;
use topology::model::kind::{Kind, Tag, Weight};
use topology::{HostId, Timestamp};

use super::facts::{Facts, reports};
use super::finding::{Detail, Finding};
use super::services;
use super::subject::Subject;
use crate::closeness::{BEFORE_CHANGE_MS, EFFECT_LATER_MS, TOGETHER_MS, is_within};

/// Maximum number of findings of one node. The best ones are kept.
const FINDINGS_MAX: usize = 256;

/// A search visits at most this many nodes.
const SEARCHED_MAX: usize = 256;

/// All that is known about a subject. Its times are by the clock of this peer.
#[derive(Debug, Default)]
pub(super) struct Node {
    /// The best explanation is first.
    pub(super) findings: Vec<Finding>,
    /// The oldest is first.
    pub(super) changes: Vec<Change>,
    pub(super) shifts: Vec<Shift>,
    pub(super) logs: Vec<KnownLog>,
    /// The hosts of its replicas.
    pub(super) hosts: BTreeSet<Subject>,
    /// For a host: its workloads that have started or use more of a resource, each with the time.
    pub(super) shifted_guests: Vec<(Subject, Timestamp)>,
    /// One of its replicas. `None` if it is known only as the client in a symptom.
    pub(super) endpoint: Option<SymptomEndpoint>,
    pub(super) servers: BTreeMap<Subject, Edge>,
    pub(super) clients: BTreeSet<Subject>,
    /// The ports on which it serves clients outside the cluster well.
    pub(super) ports_serving_outside: BTreeSet<u16>,
}

/// An unusual message in the log of a workload.
#[derive(Debug)]
pub(super) struct KnownLog {
    pub(super) host: HostId,
    pub(super) note: LogNote,
}

/// The use of one node by another one, on all hosts.
#[derive(Debug, Default)]
pub(super) struct Edge {
    /// Whether a finding about the server names this client.
    pub(super) is_affected: bool,
    /// Whether scope cannot see the errors on some port, and whether not even the time of the responses.
    pub(super) is_opaque: bool,
    pub(super) hides_latency: bool,
    /// Whether the server is the host of the client, or a path that its packets take.
    pub(super) is_placement: bool,
    /// When steady traffic has last ended.
    pub(super) ended_at: Option<Timestamp>,
    /// The ports of the server.
    pub(super) ports: BTreeSet<u16>,
    /// The dependencies whose traffic is steady now.
    pub(super) steady: Vec<Dependency>,
}

impl Edge {
    /// Whether it can carry an impact that began at a time. What scope cannot see is unknown, not healthy.
    pub(super) fn may_carry(&self, impact: Timestamp) -> bool {
        self.is_affected || self.is_placement || self.is_opaque || self.has_just_ended(impact)
    }

    /// Whether its steady traffic has ended at about the time at which some impact began. A request that hangs counts only when it ends.
    pub(super) fn has_just_ended(&self, impact: Timestamp) -> bool {
        self.ended_at.is_some_and(|at| is_within(at, impact, [2 * TOGETHER_MS; 2]))
    }
}

/// A node that a search has found.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reached<'g> {
    pub(super) name: &'g Subject,
    pub(super) node: &'g Node,
    /// The name of the node from which the search has come, and the edge between both.
    pub(super) from: &'g Subject,
    pub(super) edge: &'g Edge,
}

pub(super) struct Graph<'a> {
    pub(super) facts: &'a Facts<'a>,
    nodes: HashMap<Subject, Node>,
    empty: Node,
    /// The findings about container runtimes that are down.
    pub(super) runtimes: Vec<Finding>,
    /// The names of the paths that lose packets, by the hosts at their ends.
    lossy_paths: HashMap<[Option<HostId>; 2], Subject>,
    /// The number of workloads that have each edit of a file, by its time and its text.
    edits: HashMap<(Timestamp, String), usize>,
}

impl<'a> Graph<'a> {
    /// Large clusters always have some harmless findings. These need no workloads in the graph.
    pub(super) fn of(facts: &'a Facts<'a>, findings: Vec<Finding>) -> Self {
        let has_impact =
            findings.iter().any(|finding| finding.severity.is_some() && finding.statement.weight < Weight::Harmless);
        Self::new(facts, findings, has_impact)
    }

    pub(super) fn new(facts: &'a Facts<'a>, findings: Vec<Finding>, has_workloads: bool) -> Self {
        let mut graph = Self {
            facts,
            nodes: HashMap::new(),
            empty: Node::default(),
            runtimes: findings.iter().filter(|it| it.statement.kind == Kind::RuntimeDown).cloned().collect(),
            lossy_paths: HashMap::new(),
            edits: HashMap::new(),
        };
        let paths = findings.iter().filter_map(|finding| {
            let Detail::Path(ends) = &finding.detail else { return None };
            Some((ends.each_ref().map(|end| end.host.clone()), finding.subject.clone()))
        });
        graph.lossy_paths = paths.collect();
        findings.into_iter().for_each(|finding| graph.add_finding(finding));
        if has_workloads {
            facts.cluster.hosts().for_each(|(_, host)| graph.add_workloads_of(host));
            graph.add_absent_servers();
            graph.add_placements();
        }
        graph.nodes.values_mut().for_each(Node::sort);
        graph.count_edits();
        graph
    }

    /// An empty one for a subject that only the ranking knows.
    pub(super) fn node(&self, name: &Subject) -> &Node {
        self.nodes.get(name).unwrap_or(&self.empty)
    }

    /// The number of workloads that have a change. Several have the edit of a file that they all mount, and any of them can read it.
    pub(super) fn sharers_of(&self, change: &Change) -> usize {
        let edits = self.edits.get(&(change.at, change.parts())).filter(|_| change.action == ChangeAction::Edited);
        edits.copied().unwrap_or(1)
    }

    /// All subjects, in their order.
    pub(super) fn subjects(&self) -> BTreeSet<&Subject> {
        self.nodes.keys().collect()
    }

    /// The subjects with findings.
    pub(super) fn troubled(&self) -> BTreeSet<&Subject> {
        self.nodes.iter().filter(|(_, node)| !node.findings.is_empty()).map(|(subject, _)| subject).collect()
    }

    /// Whether two workloads run the same program, as the members of a cluster do. One image often has several programs, such as a server
    /// and its workers. If the main process is unknown, the image decides.
    pub(super) fn run_same_program(&self, one: &Subject, other: &Subject) -> bool {
        let replicas = [one, other].map(|subject| self.facts.replicas(subject.name()));
        let [image, other_image] = replicas.map(|all| all.first().map_or("", |it| image_name(&it.container.image)));
        let [program, other_program] =
            replicas.map(|all| all.iter().find_map(|it| it.host.graph.process(it.container.init_pid?)));
        !image.is_empty()
            && image == other_image
            && program.zip(other_program).is_none_or(|(one, other)| one.name == other.name)
    }

    /// The nodes that `start` depends on, over the edges that `follows` accepts. The nearest are first.
    pub(super) fn servers_of<'g>(&'g self, start: &'g Subject, follows: impl Fn(&Edge) -> bool) -> Vec<Reached<'g>> {
        self.search(start, follows, |_, node| node.servers.iter().collect())
    }

    /// The nodes that depend on `start`, over the edges that `follows` accepts. The nearest are first.
    pub(super) fn clients_of<'g>(&'g self, start: &'g Subject, follows: impl Fn(&Edge) -> bool) -> Vec<Reached<'g>> {
        self.search(start, follows, |name, node| {
            node.clients.iter().map(|client| (client, &self.node(client).servers[name])).collect()
        })
    }

    fn search<'g>(
        &'g self,
        start: &'g Subject,
        follows: impl Fn(&Edge) -> bool,
        neighbours: impl Fn(&'g Subject, &'g Node) -> Vec<(&'g Subject, &'g Edge)>,
    ) -> Vec<Reached<'g>> {
        let mut reached = Vec::new();
        let mut seen = BTreeSet::from([start]);
        let mut queue = VecDeque::from([start]);
        while let Some(from) = queue.pop_front() {
            for (name, edge) in neighbours(from, self.node(from)) {
                if reached.len() < SEARCHED_MAX && follows(edge) && seen.insert(name) {
                    reached.push(Reached { name, node: self.node(name), from, edge });
                    queue.push_back(name);
                }
            }
        }
        reached
    }

    /// A restart repeats the last edit of its workload. That of a shared file need not concern this workload.
    fn count_edits(&mut self) {
        let is_edit = |change: &&Change| change.action == ChangeAction::Edited;
        for edit in self.nodes.values().flat_map(|node| &node.changes).filter(is_edit) {
            *self.edits.entry((edit.at, edit.parts())).or_default() += 1;
        }
        for node in self.nodes.values_mut() {
            let shared = node.changes.iter().filter(is_edit).filter(|edit| self.edits[&(edit.at, edit.parts())] > 1);
            let shared = Vec::from_iter(shared.map(|edit| edit.detail.clone()));
            for restart in node.changes.iter_mut().filter(|change| change.action == ChangeAction::Restarted) {
                restart.detail = restart.detail.take().filter(|detail| !shared.contains(&Some(detail.clone())));
            }
        }
    }

    fn add_node(&mut self, endpoint: &SymptomEndpoint) -> &mut Node {
        self.add_replica(Subject::of(endpoint), endpoint)
    }

    fn add_replica(&mut self, subject: Subject, endpoint: &SymptomEndpoint) -> &mut Node {
        let node = self.nodes.entry(subject).or_default();
        if node.endpoint.as_ref().is_none_or(|known| known.container.is_none() && endpoint.container.is_some()) {
            node.endpoint = Some(endpoint.clone());
        }
        node
    }

    fn add_edge(&mut self, client: &Subject, server: &Subject) -> &mut Edge {
        self.nodes.entry(server.to_owned()).or_default().clients.insert(client.to_owned());
        self.nodes.entry(client.to_owned()).or_default().servers.entry(server.to_owned()).or_default()
    }

    fn add_finding(&mut self, finding: Finding) {
        if let Some(client) = finding.client.as_ref().filter(|client| **client != finding.subject) {
            self.add_edge(client, &finding.subject).is_affected = true;
        }
        if let Detail::Proxy(workloads) = &finding.detail {
            workloads.iter().for_each(|workload| self.add_edge(workload, &finding.subject).is_placement = true);
        }
        let host = self.facts.host_of(&finding.endpoint).map(|host| Subject::Endpoint(host.graph.name().to_owned()));
        let node = self.add_replica(finding.subject.clone(), &finding.endpoint);
        node.hosts.extend(host);
        node.findings.push(finding);
    }

    fn add_workloads_of(&mut self, host: &HostEntry) {
        let host_name = Subject::Endpoint(host.graph.name().to_owned());
        let mut shifted_guests = Vec::new();
        for report in reports(host) {
            let subject = self.facts.own(host, &report.subject);
            let node = self.add_node(&subject);
            node.hosts.insert(host_name.clone());
            node.ports_serving_outside.extend(&report.ports_serving_outside);
            node.logs.extend(report.logs.iter().map(|note| KnownLog {
                host: host.graph.peer.clone(),
                note: LogNote {
                    since: host.clock.ours(note.since),
                    goes_on: note.goes_on && host.life.is_live(),
                    ..note.clone()
                },
            }));
            for shift in &report.shifts {
                let at = host.clock.ours(shift.at);
                node.shifts.push(Shift { at, ..shift.clone() });
                if matches!(shift.kind, ShiftKind::Started(_) | ShiftKind::Usage { .. }) {
                    shifted_guests.push((Subject::of(&subject), at));
                }
            }
            node.changes.extend(
                report.changes.iter().map(|change| Change { at: host.clock.ours(change.at), ..change.clone() }),
            );
            report.servers.iter().for_each(|dependency| self.add_dependency(host, &subject, dependency));
        }
        self.nodes.entry(host_name).or_default().shifted_guests.extend(shifted_guests);
    }

    fn add_dependency(&mut self, host: &HostEntry, client: &SymptomEndpoint, dependency: &Dependency) {
        let address = dependency.address.map(|address| SocketAddr::new(address, dependency.port));
        let server = self.facts.server(host, &dependency.server, address);
        if server.name == client.name {
            return;
        }
        self.add_node(client);
        self.add_node(&server);
        // Lost packets slow down the client, and make the server look slow.
        let ends = [client.host.clone(), server.host.clone()];
        let reversed = [server.host.clone(), client.host.clone()];
        if let Some(path) = self.lossy_paths.get(&ends).or_else(|| self.lossy_paths.get(&reversed)).cloned() {
            [client, &server].into_iter().for_each(|end| self.add_edge(&Subject::of(end), &path).is_placement = true);
        }
        let edge = self.add_edge(&Subject::of(client), &Subject::of(&server));
        edge.is_opaque |= dependency.visibility != Visibility::Errors;
        edge.hides_latency |= dependency.visibility == Visibility::Connections;
        edge.ports.insert(dependency.port);
        match dependency.traffic {
            Traffic::Ended(at) => edge.ended_at = edge.ended_at.max(Some(host.clock.ours(at))),
            Traffic::Steady if host.life.is_live() => edge.steady.push(Dependency { server, ..dependency.clone() }),
            Traffic::Steady | Traffic::Irregular => {}
        }
    }

    /// A server that does not run has no symptom until its clients try again, which a long backoff delays.
    fn add_absent_servers(&mut self) {
        let facts = self.facts;
        let mut findings = Vec::new();
        for (name, node) in self
            .nodes
            .iter()
            .filter(|(_, node)| !node.clients.is_empty() && !node.findings.iter().any(Finding::is_fault))
        {
            let Some(server) = node.endpoint.as_ref().filter(|server| facts.is_down(server)) else { continue };
            let replicas = facts.replicas(name.name());
            let traffic_ended_at =
                || node.clients.iter().filter_map(|client| self.node(client).servers[name].ended_at).max();
            let ended_at = replicas.iter().filter_map(|replica| replica.ended_at()).max().or_else(traffic_ended_at);
            // A stop in the middle of an outage is an attempt to repair it.
            let is_cause = |ended_at: &Timestamp| {
                node.since().is_none_or(|impact| ended_at.0 <= impact.0.saturating_add(BEFORE_CHANGE_MS))
            };
            if let Some(since) = ended_at.filter(is_cause).filter(|_| !replicas.iter().any(|replica| replica.runs())) {
                findings.push(Finding { severity: None, ..Finding::of_absence(facts, server, since) });
            }
        }
        findings.into_iter().for_each(|finding| self.add_finding(finding));
    }

    /// Each workload depends on its hosts. Only the hosts with a fault get these edges. A ready pod that is not reached also
    /// depends on the network of its cluster.
    fn add_placements(&mut self) {
        let facts = self.facts;
        let faulty_host = |endpoint: &SymptomEndpoint| {
            let name = facts
                .lost_with(endpoint)
                .map_or(facts.host_of(endpoint)?.graph.name(), |lost| lost.hosts[0].graph.name());
            Some(Subject::Endpoint(name.to_owned()))
                .filter(|host| self.node(host).findings.iter().any(Finding::is_fault))
        };
        let mut placements = Vec::new();
        for (name, node) in self.nodes.iter().filter(|(_, node)| !node.best().is_some_and(|it| it.is_host_a_witness)) {
            let replicas = node.findings.iter().map(|finding| &finding.endpoint).chain(&node.endpoint);
            placements
                .extend(replicas.filter_map(faulty_host).filter(|host| host != name).map(|host| (name.clone(), host)));
        }
        for (name, node) in &self.nodes {
            let cut_off = node.findings.iter().find(|finding| services::cut_off_node(facts, finding).is_some());
            let parts = cut_off.and_then(Finding::edge).map(|edge| services::network_parts(facts, &edge.client));
            placements.extend(parts.into_iter().flatten().filter(|part| part != name).map(|part| (name.clone(), part)));
        }
        placements.into_iter().for_each(|(workload, host)| self.add_edge(&workload, &host).is_placement = true);
    }
}

impl Node {
    /// The finding that explains the most.
    pub(super) fn best(&self) -> Option<&Finding> {
        self.findings.first()
    }

    /// When its impact began. An old warning does not make an outage older.
    pub(super) fn since(&self) -> Option<Timestamp> {
        let critical = self.findings.iter().filter(|finding| finding.is_critical());
        critical.min_by_key(|finding| finding.since).or(self.best()).map(|first| first.since)
    }

    /// The repeated or final error that says the most about an impact that began at a time.
    pub(super) fn logged_error(&self, impact: Timestamp) -> Option<&LogNote> {
        let errors = self.logs.iter().map(|log| &log.note).filter(|note| match note.kind {
            MessageKind::LastWords | MessageKind::HealthCheck => note.since.0.saturating_add(TOGETHER_MS) >= impact.0,
            kind => kind == MessageKind::Error && note.count > 1 && is_within(note.since, impact, [TOGETHER_MS; 2]),
        });
        errors.min_by_key(|note| note.kind)
    }

    pub(super) fn is_halted(&self) -> bool {
        self.findings.iter().any(|finding| finding.statement.kind.is(Tag::Halted))
    }

    fn sort(&mut self) {
        self.changes.sort_by_key(|change| change.at);
        // A rollout is one change, unless a node knows more about it.
        let rollouts =
            Vec::from_iter(self.changes.iter().filter(|change| change.begins_rollout()).map(|change| change.at));
        let is_step =
            |change: &Change| rollouts.iter().any(|at| is_within(change.at, *at, [BEFORE_CHANGE_MS, EFFECT_LATER_MS]));
        self.changes.retain(|change| change.object.is_some() || change.is_specific() || !is_step(change));
        let present = self.findings.iter().filter(|finding| finding.is_critical() && finding.quiet_since.is_none());
        if let Some(began) = present.map(|finding| finding.since).min() {
            self.findings.retain(|finding| !finding.is_left_over_at(began));
        }
        let impact = self.findings.iter().filter(|finding| finding.is_critical()).map(|finding| finding.since).min();
        self.findings.sort_by_cached_key(|finding| {
            let statement = &finding.statement;
            // A warning from long before the impact does not explain it, unless the subject is halted. A file system can be nearly full for months.
            let is_old = impact.is_some_and(|impact| finding.since.0.saturating_add(EFFECT_LATER_MS) < impact.0);
            let is_old_warning = is_old && !finding.is_critical() && !statement.kind.is(Tag::Halted);
            let is_lasting = statement.kind.is(Tag::Storage);
            // A crash loop says more than its newest crash, and a server knows more than its clients.
            let explanation = (is_old_warning, statement.weight, is_lasting, !statement.kind.is(Tag::Harmful));
            // But a server on another host often cannot name the client whose login it refuses.
            let source = (finding.error_class().is_some() && finding.client.is_none(), finding.is_from_client());
            // A failed check or anomalous traffic is all that is left to say if nothing has an error code.
            (
                explanation,
                (statement.kind == Kind::TrafficAnomaly, statement.kind == Kind::SiteDown),
                !finding.is_critical(),
                source,
                finding.since,
                statement.predicate.clone(),
            )
        });
        self.findings.truncate(FINDINGS_MAX);
    }
}
