//! Ranks the candidates for the cause of each case. Clues give points, which add up for each candidate. The sum then grows with the share
//! of the impact that the candidate explains.

use std::collections::{BTreeMap, BTreeSet};

use topology::Timestamp;
use topology::model::fact::{Change, ChangeAction, Dependency, Failure, MessageKind, SymptomEndpoint, Visibility};
use topology::model::kind::{Kind, KindClass, Tag, Weight};

use super::case::{Candidate, Case, Reason};
use super::finding::{Detail, Finding};
use super::graph::{Node, Reached};
use super::subject::Subject;
use super::{rules, services};
use crate::closeness::{AFTER_CHANGE_MS, BEFORE_CHANGE_MS, EFFECT_LATER_MS, TOGETHER_MS, is_just_before, is_within};
use crate::problem::PROBLEMS_MAX;

/// The points for a fault or an impact of a server, within a minute and within five.
const IMPACT: f64 = 60.0;
const EARLIER_IMPACT: f64 = 9.0;

/// For a confirmed change of the subject. That of another workload counts less by the factor [`ONE_STEP`].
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
    confirmed_change,
    only_failing_client,
    server_that_logs_errors,
    shared_servers,
    shared_parts,
    firewall_change,
    pod_network,
];

/// The candidates of each case, the best first.
pub(super) fn rank<'g>(cases: &[Case<'g>]) -> Vec<Vec<Candidate<'g>>> {
    let mut rankings =
        Vec::from_iter(cases.iter().map(|case| rules::decide(case).map_or_else(|| candidates(case), |it| vec![it])));
    let loses_packets = |case: &Case<'_>| case.best.statement.kind.is(Tag::LostPackets);
    // A fault of a host affects its workloads alike: either they respond with errors, or their clients wait.
    let claim = |case: &Case<'_>, candidate: &Candidate<'_>| {
        let responds_with_errors = case.best.requests().is_some() && !case.best.makes_wait();
        let is_host = candidate.reason == Reason::Shared && case.graph.facts.is_name_of_host(candidate.subject.name());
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

/// A workload that fails itself has changed just before. That is the subject, unless a server behind it logs errors or only one of its
/// clients fails. All other changes are left to the comparison.
fn confirmed_change<'g>(case: &Case<'g>) -> Vec<Candidate<'g>> {
    let (servers, clients) = (server_that_logs_errors(case), only_failing_client(case));
    // A server can log some errors while it starts.
    let keeps_logging = |server: &&Candidate<'_>| {
        let error = case.graph.node(&server.subject).logged_error(case.since);
        error.is_some_and(|error| error.goes_on || error.kind != MessageKind::Error)
    };
    let others = servers.iter().filter(keeps_logging).chain(&clients);
    let mut failing = Vec::from_iter(others.map(|other| (other.subject.clone(), ONE_STEP * CHANGE)));
    if servers.is_empty() && clients.is_empty() {
        failing.push((case.subject.clone(), CHANGE));
    }
    let with_change = |(subject, points)| Some(Reason::Change(fresh_change(case, &subject)?).blames(&subject, points));
    failing.into_iter().filter_map(with_change).collect()
}

/// The newest change of a workload, unless others share it, or the workload has worked for a while after it.
fn fresh_change<'g>(case: &Case<'g>, subject: &Subject) -> Option<&'g Change> {
    let node = case.graph.node(subject);
    let is_earlier = |change: &&Change| {
        !matches!(change.action, ChangeAction::Load | ChangeAction::Booted | ChangeAction::Firewall)
            && change.at.0 <= case.since.0.saturating_add(BEFORE_CHANGE_MS)
    };
    let is_own = |change: &&Change| case.graph.sharers_of(change) == 1;
    let newest = node.changes.iter().rfind(is_earlier).filter(is_own)?;
    // New pods that are ready do not fail themselves if packets to them are lost, unless a policy selects their new labels.
    let is_cut_off =
        case.best.statement.kind.is(Tag::LostPackets) && services::cut_off_node(case.graph.facts, case.best).is_some();
    let is_new_pod = matches!(newest.action, ChangeAction::Replaced | ChangeAction::Restarted);
    let has_new_labels = newest.object.as_ref().is_some_and(|object| object.has_field("labels"));
    if is_cut_off && subject == case.subject && is_new_pod && !has_new_labels {
        return None;
    }
    // A slow start or a time without visitors can lie between the change and the impact.
    let is_its_own =
        |it: &&Finding| if it.is_from_client() { it.client.as_ref() == Some(subject) } else { it.subject == *subject };
    let has_never_worked = case.node.findings.iter().filter(is_its_own).any(Finding::is_from_start);
    let mut starts = case.graph.facts.replicas(subject.name()).iter().filter_map(|replica| replica.started_at());
    let is_rolled_out = newest.begins_rollout() && starts.any(|at| is_just_before(at, case.since));
    let is_fresh = is_just_before(newest.at, case.since)
        || ((has_never_worked || is_rolled_out) && is_within(newest.at, case.since, [EFFECT_LATER_MS, 0]));
    // A deployment has several steps, and the later ones do not say what is new.
    let steps = node
        .changes
        .iter()
        .filter(is_earlier)
        .filter(is_own)
        .filter(|step| is_within(step.at, newest.at, [AFTER_CHANGE_MS, 0]));
    steps.max_by_key(|step| (step.is_specific(), step.detail.is_none())).filter(|_| is_fresh)
}

/// Other clients succeed at the same server. So the cause is the network from the only host that fails, or the only client that does.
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
    // A network cannot make a server respond with errors to one client.
    let may_be_network = case.best.edge().is_some() || case.best.makes_wait();
    let client = only(affected).cloned();
    let subject = if may_be_network { bad_route.or(client) } else { client.or(bad_route) };
    Vec::from_iter(subject.map(|subject| Reason::Comparison(witnesses).blames(&subject, COMPARISON)))
}

/// The servers that could affect the requests to the subject without a trace.
fn hidden_behind<'g>(case: &Case<'g>, client: &'g Subject) -> Vec<Reached<'g>> {
    let is_latency = case.best.statement.kind == Kind::Slow && !case.best.has_failures();
    case.graph.servers_of(client, |edge| {
        case.best.requests().is_some() && if is_latency { edge.hides_latency } else { edge.is_opaque }
    })
}

/// Of the servers behind opaque edges, only the deepest one logs new errors. Its clients log errors as an effect.
fn server_that_logs_errors<'g>(case: &Case<'g>) -> Vec<Candidate<'g>> {
    let logs_errors = |server: &Reached<'_>| server.node.logged_error(case.since).is_some();
    let hidden = hidden_behind(case, case.subject);
    let deepest = hidden.iter().filter(|it| logs_errors(it) && !hidden_behind(case, it.name).iter().any(logs_errors));
    Vec::from_iter(only(deepest).map(|server| Reason::Log.blames(server.name, OWN_EVIDENCE)))
}

/// A server is not suspect just because scope cannot see its errors. So it wins only if several of its clients fail at once.
fn shared_servers<'g>(case: &Case<'g>) -> Vec<Candidate<'g>> {
    let direct = hidden_behind(case, case.subject).into_iter().filter(|server| server.from == case.subject);
    direct.map(|server| Reason::Shared.blames(server.name, ONE_STEP * PRIOR)).collect()
}

/// The things that the subject shares with others: its host, a disk, its clients and the networks from them, and DNS.
fn shared_parts<'g>(case: &Case<'g>) -> Vec<Candidate<'g>> {
    let kind = case.best.statement.kind;
    let own_host = own_host(case);
    let logged = case.node.logged_error(case.since).map(|note| note.class);
    let mut parts = BTreeSet::new();
    if case.best.edge().is_some_and(|edge| matches!(edge.failure, Failure::LookupError | Failure::LookupTimedOut)) {
        parts.insert(Subject::Dns);
    }
    // A database that says "read-only" to its clients is usually a replica.
    if case.best.error_class().map_or(logged.is_some_and(|it| it.is(Tag::Storage)), |it| it == Kind::DiskFull) {
        parts.extend(own_host.clone().map(|host| Subject::Disk { host }));
    }
    for client in
        affected_clients(case).filter(|_| kind.is(Tag::LostPackets)).filter(|client| client.container.is_some())
    {
        parts.insert(Subject::of(client));
        parts.extend(route(case, client).or_else(|| common_network(case, client)));
    }
    let own = itself(case).points;
    let mut clues = Vec::from_iter(parts.iter().map(|part| Reason::Shared.blames(part, ONE_STEP * own)));
    let of_host = if kind.is(Tag::LostPackets) { ONE_STEP * own } else { HOST * PRIOR };
    clues.extend(own_host.map(|host| Reason::Shared.blames(&Subject::Endpoint(host), of_host)));
    clues
}

/// The firewall has changed on the host of the subject or of a client. It goes on dropping packets, so the first visitor can come later.
fn firewall_change<'g>(case: &Case<'g>) -> Vec<Candidate<'g>> {
    let logged = case.node.logged_error(case.since).map(|note| note.class);
    let mut kinds = [case.best.statement.kind].into_iter().chain(logged);
    // A server that has crashed is unreachable with any firewall.
    let is_unreachable = case.node.findings.iter().any(|it| it.edge().is_some() || it.makes_wait());
    let may_be_cut_off = (is_unreachable && !case.best.is_fault())
        || kinds.any(|kind| kind.is(Tag::LostPackets) || kind == Kind::SiteDown);
    let cuts_off = |it: &&Change| {
        it.action == ChangeAction::Firewall && is_within(it.at, case.since, [EFFECT_LATER_MS, BEFORE_CHANGE_MS])
    };
    let hosts = affected_clients(case).filter_map(|client| host_of(case, client)).chain(own_host(case));
    let hosts = BTreeSet::from_iter(hosts.filter(|_| may_be_cut_off).map(Subject::Endpoint));
    let with_change = |host: &Subject| {
        Some(Reason::Change(case.graph.node(host).changes.iter().rfind(cuts_off)?).blames(host, ONE_STEP * CHANGE))
    };
    hosts.iter().filter_map(with_change).collect()
}

/// A pod that passes its probes can refuse a connection, but it seldom ignores one, and it cannot be unreachable.
fn pod_network<'g>(case: &Case<'g>) -> Vec<Candidate<'g>> {
    let points = if case.best.statement.kind.is(Tag::LostPackets) { 2.0 } else { ONE_STEP } * PRIOR;
    let network =
        services::cut_off_node(case.graph.facts, case.best).map(|host| Subject::PodNetwork { host: host.to_owned() });
    Vec::from_iter(network.map(|network| Reason::Comparison(Vec::new()).blames(&network, points)))
}

fn affected_clients<'g>(case: &Case<'g>) -> impl Iterator<Item = &'g SymptomEndpoint> {
    let clients = case.node.findings.iter().flat_map(|finding| &finding.client);
    clients.filter_map(|client| case.graph.node(client).endpoint.as_ref())
}

fn host_of(case: &Case<'_>, endpoint: &SymptomEndpoint) -> Option<String> {
    Some(case.graph.facts.host_of(endpoint)?.graph.name().to_owned())
}

fn own_host(case: &Case<'_>) -> Option<String> {
    host_of(case, &case.best.endpoint).filter(|_| !case.best.is_host_a_witness)
}

/// The way from the host of a client to the subject, unless both are on one host.
fn route(case: &Case<'_>, client: &SymptomEndpoint) -> Option<Subject> {
    let [from, to] = [client, &case.best.endpoint].map(|end| host_of(case, end));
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
