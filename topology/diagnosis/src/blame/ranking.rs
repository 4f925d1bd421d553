//! Ranks the candidates for the cause of each case. Clues give points, which add up for each candidate. The sum then grows with the share
//! of the impact that the candidate explains.

use std::collections::{BTreeMap, BTreeSet};

use topology::Timestamp;
use topology::model::fact::{Change, ChangeAction, Dependency, Failure, SymptomEndpoint, Visibility};
use topology::model::kind::{Kind, KindClass, Tag, Weight};

use super::case::{Candidate, Case, Reason};
use super::finding::{Detail, Finding};
use super::graph::{Node, Reached};
use super::subject::Subject;
use super::{rules, services};
use crate::closeness::{BEFORE_CHANGE_MS, EFFECT_LATER_MS, TOGETHER_MS, is_just_before, is_within};
use crate::problem::PROBLEMS_MAX;

/// The points for a fault or an impact of a server, within a minute and within five.
const IMPACT: f64 = 60.0;
const EARLIER_IMPACT: f64 = 9.0;

/// For a change of the subject. Those of others count less by the factor [`ONE_STEP`].
const CHANGE: f64 = 18.0;

/// For the only client that fails.
const COMPARISON: f64 = 6.0;

/// For a fault, an error code or a new error in a log.
const OWN_EVIDENCE: f64 = 3.0;

/// For the subject without any clue. All other points are multiples of this.
const PRIOR: f64 = 1.0;

/// A candidate that is one step away from the impact wins if it explains two cases. A host, which all workloads share, needs three.
const ONE_STEP: f64 = 0.75;
const HOST: f64 = 0.6;

const RULES: [for<'g> fn(&Case<'g>) -> Vec<Candidate<'g>>; 9] = [
    affected_servers,
    later_impact,
    changes,
    only_failing_client,
    opaque_servers,
    new_errors_in_logs,
    shared_parts,
    pod_network,
    new_client,
];

/// The candidates of each case, the best first.
pub(super) fn rank<'g>(cases: &[Case<'g>]) -> Vec<Vec<Candidate<'g>>> {
    let mut rankings =
        Vec::from_iter(cases.iter().map(|case| rules::decide(case).map_or_else(|| candidates(case), |it| vec![it])));
    let loses_packets = |case: &Case<'_>| case.best.statement.kind.is(Tag::LostPackets);
    // A fault of a host affects its workloads alike: either they respond with errors, or their clients wait.
    let claim = |case: &Case<'_>, candidate: &Candidate<'_>| {
        let responds_with_errors = case.best.requests().is_some() && !case.best.makes_wait();
        let is_host = candidate.reason == Reason::Shared && matches!(candidate.subject, Subject::Endpoint(_));
        (candidate.subject.clone(), is_host && responds_with_errors)
    };
    let mut explained = BTreeMap::<_, Vec<Timestamp>>::new();
    for (case, ranking) in cases.iter().zip(&rankings) {
        // The impact of a client only repeats that of its server, and warnings are too common to have one cause. Lost packets are neither.
        let is_unexplained = ranking[0].reason != Reason::Impact && case.node.findings.iter().any(Finding::is_critical);
        let all = Vec::from_iter(
            ranking.iter().filter(|it| it.reason != Reason::Impact && (is_unexplained || loses_packets(case))),
        );
        for candidate in all.iter().filter(|it| it.points >= all[0].points / 2.0) {
            explained.entry(claim(case, candidate)).or_default().push(case.since);
        }
    }
    for (case, ranking) in cases.iter().zip(&mut rankings) {
        // TCP needs minutes to give up.
        let window = [if loses_packets(case) { EFFECT_LATER_MS } else { TOGETHER_MS }; 2];
        for candidate in &mut *ranking {
            let all = explained.get(&claim(case, candidate)).into_iter().flatten().take(PROBLEMS_MAX);
            candidate.points *=
                (all.filter(|since| is_within(**since, case.since, window)).count().max(1) as f64).sqrt();
        }
        sort(ranking);
    }
    rankings
}

fn candidates<'g>(case: &Case<'g>) -> Vec<Candidate<'g>> {
    let mut clues = Vec::from_iter(RULES.iter().flat_map(|rule| rule(case)));
    clues.push(itself(case));
    sort(&mut clues);
    let mut all: Vec<Candidate<'g>> = Vec::new();
    for clue in clues {
        match all.iter_mut().find(|known| known.subject == clue.subject) {
            Some(known) => known.points += clue.points,
            None => all.push(clue),
        }
    }
    sort(&mut all);
    all
}

/// Of equal candidates, the nearest one stays first.
fn sort(candidates: &mut [Candidate<'_>]) {
    candidates.sort_by(|one, other| other.points.total_cmp(&one.points));
}

fn itself<'g>(case: &Case<'g>) -> Candidate<'g> {
    match case.best.is_fault() || case.best.error_class().is_some() {
        true => Reason::Fault.blames(case.subject, PRIOR + OWN_EVIDENCE),
        false => Reason::DeepestImpact.blames(case.subject, PRIOR),
    }
}

/// Something that the subject depends on has a fault or an impact. It can be some minutes older, because buffers and caches delay effects.
fn affected_servers<'g>(case: &Case<'g>) -> Vec<Candidate<'g>> {
    let subject_waits = case.node.findings.iter().any(|finding| finding.makes_wait() || finding.is_fault());
    // A broken proxy fails the checks of its workloads, and ends their traffic.
    let is_suspected_proxy = case.node.findings.iter().any(|finding| matches!(finding.detail, Detail::Proxy(_)));
    let explains = |finding: &&Finding| {
        is_within(finding.since, case.since, [EFFECT_LATER_MS, TOGETHER_MS])
            && finding.statement.weight < Weight::Harmless
            && !finding.is_left_over_at(case.since)
            && (subject_waits || !finding.may_be_idle())
            && !(is_suspected_proxy && matches!(finding.statement.kind, Kind::SiteDown | Kind::TrafficAnomaly))
    };
    // A server that is halted or down has no healthy edges, even if nobody has called it for a while.
    let is_down = |it: &Finding| {
        it.statement.kind.class() == KindClass::Ended
            || it.statement.kind == Kind::ProbeKill
            || (it.statement.kind == Kind::CrashLoop && it.is_critical())
    };
    let is_halted = |node: &Node| node.is_halted() || node.best().is_some_and(is_down);
    let halted = case.node.servers.keys().filter(|server| is_halted(case.graph.node(server)));
    let servers = case.servers.iter().map(|server| server.name).chain(halted);
    let findings = servers.flat_map(|server| &case.graph.node(server).findings).filter(explains);
    let is_earlier = |finding: &Finding| !is_within(finding.since, case.since, [TOGETHER_MS; 2]);
    let best = findings.min_by_key(|finding| (is_earlier(finding), finding.statement.weight, !finding.is_critical()));
    Vec::from_iter(
        best.map(|it| Reason::Impact.blames(&it.subject, if is_earlier(it) { EARLIER_IMPACT } else { IMPACT })),
    )
}

/// One outage can follow another before the requests of the subject have recovered. Only a change of its own beats a server that fails it now.
fn later_impact<'g>(case: &Case<'g>) -> Vec<Candidate<'g>> {
    let mut findings = case
        .node
        .servers
        .keys()
        .flat_map(|server| &case.graph.node(server).findings)
        .filter(|_| case.best.requests().is_some());
    let later = findings.find(|it| {
        it.is_critical()
            && it.client.as_ref() == Some(case.subject)
            && it.since.0 > case.since.0.saturating_add(TOGETHER_MS)
    });
    Vec::from_iter(later.map(|finding| Reason::Impact.blames(&finding.subject, CHANGE)))
}

/// The subject has changed just before its impact began, or a server behind opaque edges, or a client whose calls are affected.
fn changes<'g>(case: &Case<'g>) -> Vec<Candidate<'g>> {
    // A client cannot close the port of a server, or crash it by any likely change.
    let may_be_client = !case.best.is_fault() && case.best.edge().is_none_or(|edge| edge.failure != Failure::Refused);
    let clients =
        case.graph.clients_of(case.subject, |edge| (edge.is_affected || edge.is_host_affected) && may_be_client);
    let mut seen = BTreeSet::new();
    let others =
        case.servers.iter().chain(&clients).filter(|other| seen.insert(other.name)).map(|other| (other.name, ONE_STEP));
    // New pods that are ready lose no packets, unless a policy selects their new labels.
    let is_cut_off =
        case.best.statement.kind.is(Tag::LostPackets) && services::cut_off_node(case.graph.facts, case.best).is_some();
    let with_change = |(subject, factor): (&Subject, f64)| {
        let node = case.graph.node(subject);
        let impact = node.since().filter(|since| is_within(*since, case.since, [TOGETHER_MS; 2]));
        let is_its_own = |it: &Finding| {
            if it.is_from_client() { it.client.as_ref() == Some(subject) } else { it.subject == *subject }
        };
        let findings = case.node.findings.iter().chain(node.findings.iter().filter(|_| impact.is_some()));
        let has_never_worked = findings.filter(|it| it.is_from_start()).any(is_its_own);
        let starts = || case.graph.facts.replicas(subject.name()).iter().filter_map(|replica| replica.started_at());
        let is_newest_rollout =
            |change| node.changes.iter().rfind(|it| it.begins_rollout() && it.at <= case.since) == Some(change);
        let points = |change: &'g Change| match change.action {
            ChangeAction::Load | ChangeAction::Booted | ChangeAction::Firewall => None,
            ChangeAction::Edited if case.graph.is_shared_edit(subject, change) => {
                is_just_before(change.at, case.since).then_some(OWN_EVIDENCE)
            }
            ChangeAction::Replaced
                if is_cut_off
                    && subject == case.subject
                    && !change.object.as_ref().is_some_and(|it| it.has_field("labels")) =>
            {
                None
            }
            _ if impact.iter().chain([&case.since]).any(|impact| is_just_before(change.at, *impact)) => Some(CHANGE),
            _ if !is_within(change.at, case.since, [EFFECT_LATER_MS, 0]) => None,
            // A slow start, a time without visitors, or a later reload can lie between the change and the impact.
            _ if has_never_worked => Some(CHANGE),
            _ if is_newest_rollout(change) && starts().any(|at| is_just_before(at, case.since)) => Some(CHANGE),
            action => (action == ChangeAction::Edited).then_some(2.0 * OWN_EVIDENCE),
        };
        // The later steps of a rollout do not say what is new.
        let scored = node.changes.iter().filter_map(|change| Some((change, points(change)?)));
        let (change, points) = scored.max_by_key(|(change, points)| {
            (
                *points as u32,
                change.is_specific(),
                matches!(change.action, ChangeAction::Replaced | ChangeAction::Updated),
            )
        })?;
        Some(Reason::Change(change).blames(subject, factor * points))
    };
    [(case.subject, 1.0)].into_iter().chain(others).filter_map(with_change).collect()
}

/// Other clients succeed at the same server. So the cause is the only client that fails, or the network from the only host that does.
fn only_failing_client<'g>(case: &Case<'g>) -> Vec<Candidate<'g>> {
    let findings = || case.node.findings.iter().filter(|finding| finding.statement.weight < Weight::Harmless);
    let edge_of = |client| &case.graph.node(client).servers[case.subject];
    let affected = BTreeSet::from_iter(findings().flat_map(|it| &it.client).filter(|client| *client != case.subject));
    // A finding without a client is about the server as a whole. So are errors such as "out of memory".
    let is_general = |finding: &Finding| {
        let is_of_server = finding.is_fault() || finding.error_class() == Some(Kind::TooManyConnections);
        finding.edge().is_none()
            && finding.requests().is_none_or(|it| is_of_server || it.client.is_empty() || it.has_good_replica)
    };
    let ports: BTreeSet<u16> = affected.iter().flat_map(|client| &edge_of(client).ports).copied().collect();
    let is_same_port = |port: &u16| ports.is_empty() || ports.contains(port);
    let has_errors = case.best.requests().is_some() && !case.best.makes_wait();
    let is_proof = |steady: &Dependency| {
        let would_show_impact =
            steady.visibility == Visibility::Errors || (steady.visibility == Visibility::Responses && !has_errors);
        would_show_impact && is_same_port(&steady.port) && steady.server.host == case.best.endpoint.host
    };
    // The members of a cluster only exchange their state.
    let succeeds = |client: &&'g Subject| {
        let edge = edge_of(client);
        !edge.is_affected && edge.steady.iter().any(is_proof) && !case.graph.run_same_program(client, case.subject)
    };
    let witnesses = Vec::from_iter(case.node.clients.iter().filter(succeeds));
    if findings().any(is_general) || (witnesses.is_empty() && !case.node.ports_serving_outside.iter().any(is_same_port))
    {
        return Vec::new();
    }
    let route_of = |client: &&Subject| route(case, case.graph.node(client).endpoint.as_ref()?);
    let common_route = only(BTreeSet::from_iter(affected.iter().map(route_of))).flatten();
    let bad_route = common_route.filter(|route| !witnesses.iter().filter_map(route_of).any(|good| good == *route));
    let subject = only(affected).cloned().or(bad_route);
    Vec::from_iter(subject.map(|subject| Reason::Comparison(witnesses).blames(&subject, COMPARISON)))
}

/// The servers that could affect the requests to the subject without a trace.
fn hidden_behind<'g>(case: &Case<'g>, client: &'g Subject) -> Vec<Reached<'g>> {
    let is_latency = case.best.statement.kind == Kind::Slow && !case.best.has_failures();
    case.graph.servers_of(client, |edge| {
        case.best.requests().is_some() && if is_latency { edge.hides_latency } else { edge.is_opaque }
    })
}

/// Each server behind an opaque edge is a suspect. It leads if the traffic points to it.
fn opaque_servers<'g>(case: &Case<'g>) -> Vec<Candidate<'g>> {
    let hidden = hidden_behind(case, case.subject);
    let mut clues = Vec::from_iter(hidden.iter().map(|server| {
        let is_silent = server.node.servers.values().chain([server.edge]).any(|edge| edge.has_just_ended(case.since));
        let steps = if server.from == case.subject { 1.0 } else { 2.0 } - if is_silent { 0.5 } else { 0.0 };
        Reason::OpaqueEdge("is a server of several harmed workloads").blames(server.name, PRIOR * ONE_STEP.powf(steps))
    }));
    if let Some(server) = case.node.findings.iter().find_map(|finding| finding.requests()?.mirrors.as_ref()) {
        clues.push(
            Reason::OpaqueEdge("gets as many requests as its client fails").blames(&Subject::of(server), 2.0 * PRIOR),
        );
    }
    let servers = || case.node.servers.iter().filter(|(_, edge)| !edge.is_placement);
    if let Some((server, edge)) = only(servers())
        && case.graph.node(server).endpoint.as_ref().is_some_and(|endpoint| endpoint.host.is_some())
        && if edge.has_just_ended(case.since) { case.best.makes_wait() } else { !hidden.is_empty() }
    {
        clues.push(Reason::OpaqueEdge("is the only server of its client").blames(server, PRIOR / ONE_STEP));
    }
    // A request inside TLS can look answered, because the server sends session tickets first.
    if case.best.makes_wait()
        && (case.best.has_failures() || case.best.may_be_idle())
        && let Some((server, edge)) =
            only(servers().filter(|(server, edge)| edge.is_opaque && case.graph.is_connected(case.subject, server)))
        && (case.best.is_critical() || edge.has_just_ended(case.since))
    {
        clues.push(
            Reason::OpaqueEdge("is the only server that its client can be waiting for")
                .blames(server, PRIOR / ONE_STEP),
        );
    }
    clues
}

/// Of the servers behind opaque edges, only the deepest one logs new errors. Its clients log errors as an effect, so those of the subject
/// count only if they are about its own code, files or memory.
fn new_errors_in_logs<'g>(case: &Case<'g>) -> Vec<Candidate<'g>> {
    let logs_errors = |server: &Reached<'_>| server.node.log(case.since).is_some();
    let hidden = hidden_behind(case, case.subject);
    let deepest = hidden.iter().filter(|it| logs_errors(it) && !hidden_behind(case, it.name).iter().any(logs_errors));
    let logged =
        case.node.log(case.since).map(|log| log.note.class).filter(|_| !hidden.is_empty() || case.best.makes_wait());
    let is_own = logged.is_some_and(|kind| kind.is(Tag::OwnCode) || kind == Kind::OutOfMemory);
    let subject = only(deepest).map(|server| server.name).or(is_own.then_some(case.subject));
    Vec::from_iter(subject.map(|subject| Reason::OpaqueEdge("logs a new error").blames(subject, OWN_EVIDENCE)))
}

/// The things that the subject shares with others: its host and its firewall, a disk, its clients and the networks from them, and DNS.
fn shared_parts<'g>(case: &Case<'g>) -> Vec<Candidate<'g>> {
    let facts = case.graph.facts;
    let kind = case.best.statement.kind;
    let clients =
        case.node.findings.iter().flat_map(|it| &it.client).filter_map(|it| case.graph.node(it).endpoint.as_ref());
    let host_of = |endpoint| facts.host_of(endpoint).map(|host| host.graph.name().to_owned());
    let own_host = host_of(&case.best.endpoint).filter(|_| !case.best.is_host_a_witness);
    let logged = case.node.log(case.since).map(|log| log.note.class);
    let mut parts = BTreeSet::new();
    if case.best.edge().is_some_and(|edge| matches!(edge.failure, Failure::LookupError | Failure::LookupTimedOut)) {
        parts.insert(Subject::Dns);
    }
    // A database that says "read-only" to its clients is usually a replica.
    if case.best.error_class().map_or(logged.is_some_and(|it| it.is(Tag::Storage)), |it| it == Kind::DiskFull) {
        parts.extend(own_host.clone().map(|host| Subject::Disk { host }));
    }
    for client in clients.clone().filter(|_| kind.is(Tag::LostPackets)).filter(|client| client.container.is_some()) {
        parts.insert(Subject::of(client));
        parts.extend(route(case, client).or_else(|| common_network(case, client)));
    }
    let own = itself(case).points;
    let mut clues = Vec::from_iter(parts.iter().map(|part| Reason::Shared.blames(part, ONE_STEP * own)));
    let of_host = if kind.is(Tag::LostPackets) { ONE_STEP * own } else { HOST * PRIOR };
    clues.extend(own_host.clone().map(|host| Reason::Shared.blames(&Subject::Endpoint(host), of_host)));

    // A firewall goes on dropping packets, so the first visitor can come minutes later.
    let may_be_cut_off = case.node.findings.iter().any(|it| it.edge().is_some() || it.makes_wait())
        || [kind].into_iter().chain(logged).any(|kind| kind.is(Tag::LostPackets) || kind == Kind::SiteDown);
    let cuts_off = |it: &&Change| {
        it.action == ChangeAction::Firewall && is_within(it.at, case.since, [EFFECT_LATER_MS, BEFORE_CHANGE_MS])
    };
    for host in BTreeSet::from_iter(clients.filter_map(host_of).chain(own_host)).into_iter().map(Subject::Endpoint) {
        let change = case.graph.node(&host).changes.iter().rfind(cuts_off).filter(|_| may_be_cut_off);
        clues.extend(change.map(|change| Reason::Change(change).blames(&host, ONE_STEP * CHANGE)));
    }
    clues
}

/// A job can hold a lock or use up a server. This is only a suspicion, because jobs start all the time.
fn new_client<'g>(case: &Case<'g>) -> Vec<Candidate<'g>> {
    let client = case.graph.new_client_of(case.subject);
    Vec::from_iter(client.map(|it| Reason::OpaqueEdge("has just started").blames(it, ONE_STEP * itself(case).points)))
}

/// A pod that passes its probes can refuse a connection, but it seldom ignores one, and it cannot be unreachable.
fn pod_network<'g>(case: &Case<'g>) -> Vec<Candidate<'g>> {
    let points = if case.best.statement.kind.is(Tag::LostPackets) { 2.0 } else { ONE_STEP } * PRIOR;
    let network =
        services::cut_off_node(case.graph.facts, case.best).map(|host| Subject::PodNetwork { host: host.to_owned() });
    Vec::from_iter(
        network.map(|it| Reason::OpaqueEdge("lies between a client and pods that are ready").blames(&it, points)),
    )
}

/// The way from the host of a client to the subject, unless both are on one host.
fn route(case: &Case<'_>, client: &SymptomEndpoint) -> Option<Subject> {
    let [from, to] =
        [client, &case.best.endpoint].map(|end| Some(case.graph.facts.host_of(end)?.graph.name().to_owned()));
    (from != to).then_some(Subject::Route { from: from?, to })
}

fn common_network(case: &Case<'_>, client: &SymptomEndpoint) -> Option<Subject> {
    let [client, server] = [case.graph.facts.replica_of(client)?, case.graph.facts.replica_of(&case.best.endpoint)?];
    let name = client.container.networks.keys().find(|name| server.container.networks.contains_key(*name))?;
    Some(Subject::Network { host: server.host.graph.name().to_owned(), name: name.clone() })
}

fn only<T>(all: impl IntoIterator<Item = T>) -> Option<T> {
    let mut all = all.into_iter();
    all.next().filter(|_| all.next().is_none())
}
