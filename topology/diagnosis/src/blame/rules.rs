//! Finds the cause of the findings about one subject. The first rule that applies decides.

use std::collections::BTreeSet;

use topology::Timestamp;
use topology::model::fact::{Dependency, Failure, SymptomEndpoint, Visibility};
use topology::model::image_name::image_name;
use topology::model::metrics::ErrorClass;

use super::connections::network_between;
use super::finding::{Detail, Finding};
use super::graph::{Edge, Graph, KnownChange, Node, Reached};
use super::{is_just_before, is_within};
use crate::statement::{Kind, KindClass, Weight};

/// Two things begin at about the same time if they are at most this many milliseconds apart. Hosts sample at intervals, and clients wait.
pub(crate) const TOGETHER_MS: u64 = 60_000;

/// An effect begins at most this many milliseconds after its cause. Later harm is a problem of its own.
pub(super) const EFFECT_LATER_MS: u64 = 300_000;

const RULES: [for<'g> fn(&Case<'g>) -> Option<Verdict<'g>>; 14] = [
    is_harmless_or_over,
    has_ended_with_its_runtime,
    uses_full_file_system_of_its_host,
    has_fault_of_its_own,
    depends_on_harm_of_the_same_time,
    has_just_changed,
    is_near_a_change,
    depends_on_earlier_harm,
    fails_only_for_some_clients,
    names_the_cause_of_its_errors,
    one_suspect_logs_new_errors,
    mirrors_an_opaque_server,
    has_only_an_opaque_server,
    waits_for_its_last_opaque_server,
];

/// Where the cause of the findings about a subject is.
#[derive(Clone, Debug)]
pub(super) enum Verdict<'g> {
    /// It is the cause of the findings about this other subject.
    EffectOf(&'g str),
    Cause(Cause<'g>),
}

/// A subject that is blamed, and why.
#[derive(Clone, Debug)]
pub(super) struct Cause<'g> {
    pub(super) subject: String,
    pub(super) reason: Reason<'g>,
    /// The name of the subject whose findings have led to it. This can be the same one.
    pub(super) seen_at: &'g str,
}

/// See [`Basis`](crate::Basis).
#[derive(Clone, Debug)]
pub(super) enum Reason<'g> {
    Fault,
    Change(&'g KnownChange),
    /// With the names of the clients that succeed.
    Comparison(Vec<&'g str>),
    OpaqueEdge,
    /// Of the suspects at opaque edges, its log has new errors.
    Log,
    DeepestHarm,
}

/// A subject with findings.
struct Case<'g> {
    graph: &'g Graph<'g>,
    name: &'g str,
    node: &'g Node,
    best: &'g Finding,
    since: Timestamp,
    /// Everything whose harm can reach the subject. The nearest is first.
    servers: Vec<Reached<'g>>,
}

/// The verdict about a subject. `None` if it has no findings.
pub(super) fn verdict<'g>(graph: &'g Graph<'g>, name: &'g str) -> Option<Verdict<'g>> {
    let node = graph.node(name);
    let since = node.since()?;
    let case = Case {
        graph,
        name,
        node,
        best: node.best()?,
        since,
        servers: graph.servers_of(name, |edge| edge.may_carry(since)),
    };
    Some(RULES.iter().find_map(|rule| rule(&case)).unwrap_or_else(|| Verdict::Cause(itself(graph, name))))
}

/// A subject as its own cause, because nothing else explains it.
pub(super) fn itself<'g>(graph: &Graph<'_>, name: &'g str) -> Cause<'g> {
    let has_fault = graph.node(name).best().is_some_and(Finding::is_fault);
    Cause {
        subject: name.to_owned(),
        reason: if has_fault { Reason::Fault } else { Reason::DeepestHarm },
        seen_at: name,
    }
}

/// A finding that may always have been there is nobody's effect. Neither is a server that was down, and has just started again.
fn is_harmless_or_over<'g>(case: &Case<'g>) -> Option<Verdict<'g>> {
    let statement = &case.best.statement;
    (statement.weight == Weight::Harmless || statement.kind == Kind::Starting)
        .then(|| case.blame(case.name, Reason::DeepestHarm))
}

/// A container has ended, and so has the container runtime of its host.
fn has_ended_with_its_runtime<'g>(case: &Case<'g>) -> Option<Verdict<'g>> {
    let container = case.graph.facts.container_of(&case.best.subject);
    let is_its_runtime = |runtime: &&Finding| {
        runtime.subject.host == case.best.subject.host
            && container.is_none_or(|replica| runtime.subject.name.contains(&replica.container.runtime))
            && is_within(case.since, runtime.since, [TOGETHER_MS, EFFECT_LATER_MS])
    };
    let runtime = case.graph.runtimes.iter().find(is_its_runtime)?;
    (case.best.statement.kind.class() == KindClass::Ended).then_some(Verdict::EffectOf(&runtime.subject.name))
}

/// A volume is full because it is on a full file system of the host.
fn uses_full_file_system_of_its_host<'g>(case: &Case<'g>) -> Option<Verdict<'g>> {
    let Detail::FileSystem(size) = case.best.detail else { return None };
    let is_same = |finding: &Finding| matches!(finding.detail, Detail::FileSystem(other) if other == size);
    let mut hosts = case.servers.iter().filter(|server| server.from == case.name && server.edge.is_placement);
    hosts.find(|host| host.node.findings.iter().any(is_same)).map(|host| Verdict::EffectOf(host.name))
}

/// The subject has a fault that no dependency can cause.
fn has_fault_of_its_own<'g>(case: &Case<'g>) -> Option<Verdict<'g>> {
    (case.best.statement.weight <= Weight::Cause).then(|| case.blame(case.name, Reason::Fault))
}

/// Something that the subject depends on has had a fault or harm since about the same time.
fn depends_on_harm_of_the_same_time<'g>(case: &Case<'g>) -> Option<Verdict<'g>> {
    case.harmed_server(TOGETHER_MS)
}

/// The subject has changed just before its harm began.
fn has_just_changed<'g>(case: &Case<'g>) -> Option<Verdict<'g>> {
    Some(case.blame(case.name, Reason::Change(own_change(case.node, case.since)?)))
}

/// A server behind opaque edges has changed just before the harm began, or a client whose calls are harmed.
fn is_near_a_change<'g>(case: &Case<'g>) -> Option<Verdict<'g>> {
    // A client cannot close the port of a server, or crash it by any likely change.
    let may_be_caused_by_client =
        !case.best.is_fault() && case.best.edge().is_none_or(|edge| edge.failure != Failure::Refused);
    let clients =
        case.graph.clients_of(case.name, |edge| (edge.is_harmed || edge.is_host_harmed) && may_be_caused_by_client);
    let with_change = |other: &Reached<'g>| {
        let own = other.node.since().filter(|since| is_within(*since, case.since, [TOGETHER_MS; 2]));
        let is_its_first_call = |finding: &Finding| {
            finding.is_from_start() && finding.is_from_client() && finding.client.as_deref() == Some(other.name)
        };
        let change = change_before(other.node, case.since, case.node.findings.iter().any(is_its_first_call))
            .or_else(|| own_change(other.node, own?))?;
        Some(case.blame(other.name, Reason::Change(change)))
    };
    case.servers.iter().chain(&clients).find_map(with_change)
}

/// Something that the subject depends on has had a fault or harm for some minutes. Buffers and caches delay effects.
fn depends_on_earlier_harm<'g>(case: &Case<'g>) -> Option<Verdict<'g>> {
    case.harmed_server(EFFECT_LATER_MS)
}

/// Other clients succeed at the same server. So the cause is the only client that fails, or the network from the only host that does.
fn fails_only_for_some_clients<'g>(case: &Case<'g>) -> Option<Verdict<'g>> {
    let findings = || case.node.findings.iter().filter(|finding| finding.statement.weight < Weight::Harmless);
    let edge_of = |client: &str| &case.graph.node(client).servers[case.name];
    let harmed: BTreeSet<&str> =
        findings().filter_map(|finding| finding.client.as_deref()).filter(|client| *client != case.name).collect();
    let harms_outside = findings().any(|finding| finding.requests().is_some_and(|requests| requests.client.is_empty()));
    // A finding without a client is about the server as a whole. So are errors such as "out of memory".
    let is_general = |finding: &Finding| {
        let is_of_server = finding.is_fault() || finding.error_class() == Some(ErrorClass::TooManyConnections);
        finding.edge().is_none() && (finding.requests().is_none() || is_of_server)
    };
    if harms_outside
        || findings().any(is_general)
        || case.best.requests().is_some_and(|requests| requests.has_good_replica)
    {
        return None;
    }
    let ports: BTreeSet<u16> = harmed.iter().flat_map(|client| &edge_of(client).ports).copied().collect();
    let is_same_port = |port: &u16| ports.is_empty() || ports.contains(port);
    let has_errors = case.best.requests().is_some() && !case.best.makes_wait();
    let is_proof = |steady: &Dependency| {
        let would_show_harm =
            steady.visibility == Visibility::Errors || (steady.visibility == Visibility::Responses && !has_errors);
        would_show_harm && is_same_port(&steady.port) && steady.server.host == case.best.subject.host
    };
    // The members of a cluster only exchange their state.
    let succeeds = |client: &&str| {
        let edge = edge_of(client);
        !edge.is_harmed && edge.steady.iter().any(is_proof) && !run_same_program(case.graph, client, case.name)
    };
    let witnesses: Vec<&str> = case.node.clients.iter().map(String::as_str).filter(succeeds).collect();
    if witnesses.is_empty() && !case.node.ports_serving_outside.iter().any(is_same_port) {
        return None;
    }
    let subject = match Vec::from_iter(harmed)[..] {
        [only] => only.to_owned(),
        ref several => case.network_from(several, &witnesses)?.name,
    };
    Some(Verdict::Cause(Cause { subject, reason: Reason::Comparison(witnesses), seen_at: case.name }))
}

/// The code of the errors says what is wrong, so the servers behind the subject are no suspects.
fn names_the_cause_of_its_errors<'g>(case: &Case<'g>) -> Option<Verdict<'g>> {
    case.best.error_class().map(|_| case.blame(case.name, Reason::Fault))
}

/// Of the suspects at opaque edges, the deepest one with new errors in its log is the cause. Its clients log errors as an effect, so the
/// subject itself counts only if they are about its own code or files.
fn one_suspect_logs_new_errors<'g>(case: &Case<'g>) -> Option<Verdict<'g>> {
    case.best.requests()?;
    let hidden_behind = |name| case.graph.servers_of(name, |edge| hides(edge, case.best));
    let logs_errors = |server: &Reached<'_>| server.node.log(case.since).is_some();
    let hidden = hidden_behind(case.name);
    let subject = if hidden.iter().any(logs_errors) {
        let is_deepest = |server: &&Reached<'g>| !hidden_behind(server.name).iter().any(logs_errors);
        only(hidden.iter().filter(|server| logs_errors(server)).filter(is_deepest))?.name
    } else {
        case.node
            .log(case.since)
            .filter(|log| log.note.class.is_own_fault() && !hidden.is_empty())
            .map(|_| case.name)?
    };
    Some(case.blame(subject, Reason::Log))
}

/// The subject fails one request for each request that it sends to a server whose errors scope cannot see.
fn mirrors_an_opaque_server<'g>(case: &Case<'g>) -> Option<Verdict<'g>> {
    case.best.requests()?;
    let server = case.node.findings.iter().find_map(|finding| finding.requests()?.mirrors.as_ref())?;
    Some(case.blame(&server.name, Reason::OpaqueEdge))
}

/// The subject has a single dependency, as a proxy does. scope cannot see its errors, or it has fallen silent while the subject waits.
fn has_only_an_opaque_server<'g>(case: &Case<'g>) -> Option<Verdict<'g>> {
    case.best.requests()?;
    let (server, edge) = only(case.node.servers.iter().filter(|(_, edge)| !edge.is_placement))?;
    let is_inside = case.graph.node(server).endpoint.as_ref().is_some_and(|endpoint| endpoint.host.is_some());
    let is_suspect = if edge.has_just_ended(case.since) { case.best.makes_wait() } else { hides(edge, case.best) };
    (is_inside && is_suspect).then(|| case.blame(server, Reason::OpaqueEdge))
}

/// The requests to the subject hang. scope sees that its servers respond, except for one, to which it is still connected. A request inside
/// TLS can look answered, because the server sends session tickets first.
fn waits_for_its_last_opaque_server<'g>(case: &Case<'g>) -> Option<Verdict<'g>> {
    let hangs = |finding: &Finding| finding.makes_wait() && (finding.has_failures() || finding.may_be_idle());
    if !hangs(case.best) {
        return None;
    }
    let (server, edge) = only(
        case.node.servers.iter().filter(|(server, edge)| edge.is_opaque && case.graph.is_connected(case.name, server)),
    )?;
    (case.best.is_critical() || edge.has_just_ended(case.since)).then(|| case.blame(server, Reason::OpaqueEdge))
}

/// Whether an edge would not show the kind of harm that a finding is about.
pub(super) fn hides(edge: &Edge, finding: &Finding) -> bool {
    if finding.statement.kind == Kind::Slow && !finding.has_failures() { edge.hides_latency } else { edge.is_opaque }
}

fn only<T>(mut all: impl Iterator<Item = T>) -> Option<T> {
    all.next().filter(|_| all.next().is_none())
}

impl<'g> Case<'g> {
    fn blame(&self, subject: &str, reason: Reason<'g>) -> Verdict<'g> {
        Verdict::Cause(Cause { subject: subject.to_owned(), reason, seen_at: self.name })
    }

    /// The server with the best explanation that began at most `earlier_ms` before the harm of the subject.
    fn harmed_server(&self, earlier_ms: u64) -> Option<Verdict<'g>> {
        let subject_waits = self.node.findings.iter().any(|finding| finding.makes_wait() || finding.is_fault());
        // A broken proxy fails the checks of its workloads, and ends their traffic.
        let is_suspected_proxy = self.node.findings.iter().any(|finding| matches!(finding.detail, Detail::Proxy(_)));
        let explains = |finding: &&Finding| {
            is_within(finding.since, self.since, [earlier_ms, TOGETHER_MS])
                && finding.statement.weight < Weight::Harmless
                && (subject_waits || !finding.may_be_idle())
                && !(is_suspected_proxy && matches!(finding.statement.kind, Kind::SiteDown | Kind::Shifted))
        };
        // A server that is halted has no healthy edges, even if nobody has called it for a while.
        let is_halted = |node: &Node| {
            node.has(Kind::Frozen)
                || node.has(Kind::Paused)
                || node.best().is_some_and(|best| best.statement.kind.class() == KindClass::Ended)
        };
        let direct = self
            .node
            .servers
            .keys()
            .map(|name| (name.as_str(), self.graph.node(name)))
            .filter(|(_, node)| is_halted(node));
        let servers = self.servers.iter().map(|server| (server.name, server.node)).chain(direct);
        let explanations = servers.filter_map(|(name, node)| Some((name, node.findings.iter().find(explains)?)));
        let (server, _) = explanations.min_by_key(|(_, finding)| (finding.statement.weight, !finding.is_critical()))?;
        Some(Verdict::EffectOf(server))
    }

    /// The network to the subject, if all `harmed` clients are on one other host, and no witness is.
    fn network_from(&self, harmed: &[&str], witnesses: &[&str]) -> Option<SymptomEndpoint> {
        let endpoint_of = |name: &str| self.graph.node(name).endpoint.as_ref();
        let first = endpoint_of(harmed.first()?).filter(|client| client.host != self.best.subject.host)?;
        let is_there = |name: &&str| endpoint_of(name).is_some_and(|endpoint| endpoint.host == first.host);
        let applies = harmed.iter().all(is_there) && !witnesses.iter().any(is_there);
        network_between(self.graph.facts, first, &self.best.subject).filter(|_| applies)
    }
}

/// The last change of a node that is just before some harm. If its very first requests were bad, a slow start or a time without visitors
/// may lie between both.
fn change_before(node: &Node, harm: Timestamp, has_never_worked: bool) -> Option<&KnownChange> {
    let is_before = |at| is_just_before(at, harm) || (has_never_worked && is_within(at, harm, [EFFECT_LATER_MS, 0]));
    node.changes.iter().rfind(|change| is_before(change.at))
}

/// The change that explains the harm of a node.
fn own_change(node: &Node, harm: Timestamp) -> Option<&KnownChange> {
    change_before(node, harm, node.findings.iter().any(|finding| finding.is_from_start() && !finding.is_from_client()))
}

/// One image often has several programs, such as a server and its workers. If the main process is unknown, the image decides.
fn run_same_program(graph: &Graph<'_>, one: &str, other: &str) -> bool {
    let program_of = |name: &str| {
        graph.facts.replicas(name).iter().find_map(|replica| replica.host.graph.process(replica.container.init_pid?))
    };
    have_same_image(graph, one, other)
        && program_of(one).zip(program_of(other)).is_none_or(|(one, other)| one.name == other.name)
}

/// Whether two workloads have the same image, as the members of a cluster do.
pub(super) fn have_same_image(graph: &Graph<'_>, one: &str, other: &str) -> bool {
    let image_of = |name: &str| graph.facts.replicas(name).first().map(|replica| image_name(&replica.container.image));
    image_of(one).is_some_and(|image| !image.is_empty() && Some(image) == image_of(other))
}
