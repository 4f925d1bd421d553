//! Decides whom to blame for the failing checks of a site: its workload, its proxy, or the network of the host that checks it.
//!
//! A site that is down is only a sign, so any fault behind it takes the blame.

use std::collections::{BTreeMap, BTreeSet};

use topology::cluster::HostEntry;
use topology::model::fact::{CheckFailure, Site, SiteSource, SiteState, SymptomEndpoint};
use topology::model::kind::Kind;

use super::facts::Facts;
use super::finding::{Detail, Finding};
use super::subject::Subject;
use crate::statement::Statement;
use crate::wording::listed;

/// After the repair of a site, all hosts notice it within this many seconds.
const RECOVERY_SECONDS: u64 = 45;

/// A site, as one host sees it.
#[derive(Clone, Copy)]
struct Checked<'a> {
    host: &'a HostEntry,
    site: &'a Site,
}

/// The findings of all sites whose checks fail.
pub(super) fn findings(facts: &Facts<'_>) -> Vec<Finding> {
    if !facts.has_site_down && facts.symptoms.is_empty() {
        return Vec::new();
    }
    let mut findings = Vec::new();
    for all in facts.cluster.sites().into_values() {
        let all = Vec::from_iter(all.into_iter().map(|(host, site)| Checked { host, site }));
        let up = Vec::from_iter(all.iter().copied().filter(|it| it.site.is_given() && it.is(SiteState::Up)));
        let found = all.iter().copied().filter(|it| !it.site.is_given()).min_by_key(|it| !it.site.is_failing());
        // A host can begin its checks during an outage.
        let has_passed = all.iter().any(|it| it.site.is_given() && it.site.has_worked);
        for &down in all.iter().filter(|it| it.is(SiteState::Down)) {
            findings.extend(match down.site.is_given() {
                true => of_path(down, &up).or_else(|| of_given(facts, down, found, has_passed)),
                false => of_server(facts, down, down.site),
            });
        }
        // A fault is often certain before the checks are. Its first notification should name the sites too.
        let unconfirmed = all.iter().filter(|it| !it.site.is_given() && it.is(SiteState::Pending));
        let pending = unconfirmed.filter_map(|it| of_server(facts, *it, it.site));
        findings.extend(pending.map(|finding| Finding { severity: None, ..finding }));
    }
    findings.extend(facts.live_hosts().flat_map(|host| of_proxies(facts, host)));
    findings
}

/// The site works for the hosts in `up`.
fn of_path(down: Checked<'_>, up: &[Checked<'_>]) -> Option<Finding> {
    let Checked { host, site } = down;
    // The time of its summary shows for how long the host has gone on failing.
    let reported_at = host.clock.ours(host.summary.map_or(site.since, |summary| summary.at));
    let is_witness = |other: &&Checked<'_>| {
        let since = other.host.clock.ours(other.site.since);
        since <= host.clock.ours(site.since) || since.seconds_until(reported_at) >= RECOVERY_SECONDS
    };
    up.iter().find(is_witness)?;
    let others = listed(BTreeSet::from_iter(up.iter().map(|other| other.host.graph.name())));
    let predicate = format!("does not reach {}, which works for {others}: {}", site.url, site.failure?);
    let subject = Subject::Route { from: host.graph.name().to_owned(), to: None };
    let endpoint = SymptomEndpoint { name: subject.to_string(), ..SymptomEndpoint::of_host(&host.graph) };
    let finding = Finding::of_replica(
        endpoint,
        None,
        Statement::new(Kind::NetworkFailed, predicate),
        host.clock.ours(site.since),
    );
    Some(Finding { subject, ..finding.critical_if(true) })
}

/// `found` is the same URL on the host that serves it. If it works there, the fault is on the way to this host. `has_passed` says
/// whether the check has ever passed on any host.
fn of_given(facts: &Facts<'_>, down: Checked<'_>, found: Option<Checked<'_>>, has_passed: bool) -> Option<Finding> {
    if !has_passed {
        // The check itself can be wrong. As a problem of the workload, it would swallow the notification of a later outage.
        let workload = Some(SymptomEndpoint::outside(down.site.url.clone()));
        return of_server(facts, down, &Site { workload, ..down.site.clone() });
    }
    if matches!(down.site.failure?, CheckFailure::Dns | CheckFailure::Loopback | CheckFailure::Metadata) {
        // The same holds if the name leads nowhere. No request has reached the workload.
        return of_server(facts, down, &Site { workload: None, proxy: None, ..down.site.clone() });
    }
    let known = match found {
        Some(found) if found.is(SiteState::Pending) => return None,
        Some(found) if !found.is(SiteState::Up) && !found.is(SiteState::Unknown) => found.site,
        _ => down.site,
    };
    of_server(facts, down, known)
}

/// `known` has the workload and the proxy of the site.
fn of_server(facts: &Facts<'_>, Checked { host, site }: Checked<'_>, known: &Site) -> Option<Finding> {
    let failure = site.failure?;
    let since = host.clock.ours(site.since);
    let workload = known.workload.clone().filter(|_| failure.is_of_request());
    let server = located(facts, host, &workload.unwrap_or_else(|| known.front()));
    // A check that has never passed is probably wrong, and a response from outside shows that the host reaches the server.
    let is_outside = known.workload.is_none() && known.proxy.is_none() && site.address.is_none();
    let has_responded = matches!(failure, CheckFailure::Status(_) | CheckFailure::MissingText);
    let is_host_a_witness = server.name == site.url || (is_outside && has_responded);
    let mut finding = match facts.lost_with(&server) {
        Some(lost) => Finding::new(lost.subject(), lost.statement(), since),
        None if facts.is_down(&server) => Finding::of_absence(facts, &server, since),
        None if server.name == site.url => {
            Finding::new(server, sign(format!("has never passed its check: {failure}")), since)
        }
        None => Finding::new(server, sign(format!("fails the check of {} ({failure})", site.url)), since),
    };
    finding.evidence.push(format!("the checks of {} from {} fail: {failure}", site.url, host.graph.name()));
    // Nobody has promised that a listener has a page at its root.
    let is_critical = site.has_worked || site.source != SiteSource::Listener;
    Some(Finding { detail: Detail::Site(site.url.clone()), is_host_a_witness, ..finding.critical_if(is_critical) })
}

/// A proxy is a suspect if most of its workloads fail their checks, or if only it has just changed. This opens no problem.
fn of_proxies(facts: &Facts<'_>, host: &HostEntry) -> Vec<Finding> {
    let mut by_proxy = BTreeMap::<&str, Vec<&Site>>::new();
    for site in host.graph.checked_sites().filter(|site| site.has_worked) {
        site.proxy.iter().for_each(|proxy| by_proxy.entry(&proxy.name).or_default().push(site));
    }
    let of_proxy = |sites: Vec<&Site>| {
        let workloads = |is_wanted: fn(&Site) -> bool| {
            let wanted = sites.iter().filter(|site| is_wanted(site)).filter_map(|site| site.workload.as_ref());
            BTreeSet::from_iter(wanted.map(|workload| Subject::of(&located(facts, host, workload))))
        };
        let last = sites.iter().filter(|site| site.is_failing()).max_by_key(|site| site.since)?;
        let since = host.clock.ours(last.since);
        let proxy = located(facts, host, &last.front());
        let failing = workloads(Site::is_failing);
        let are_most_failing = failing.len() > workloads(|site| site.state == SiteState::Up).len().max(1);
        let has_changed = |end| facts.has_just_changed(&located(facts, host, end), since);
        if !are_most_failing && (!facts.has_just_changed(&proxy, since) || last.workload.iter().any(has_changed)) {
            return None;
        }
        let count = sites.iter().filter(|site| site.is_failing()).count();
        let statement = sign(format!("fails the checks of {count} of its {} sites ({})", sites.len(), last.failure?));
        Some(Finding { severity: None, detail: Detail::Proxy(failing), ..Finding::new(proxy, statement, since) })
    };
    by_proxy.into_values().filter_map(of_proxy).collect()
}

/// Adds a replica to a workload of Kubernetes. A server outside the cluster gets the host that checks it, which can then silence it.
fn located(facts: &Facts<'_>, host: &HostEntry, server: &SymptomEndpoint) -> SymptomEndpoint {
    if server.host.is_some() {
        return facts.server(host, server, None);
    }
    match facts.replicas(&server.name).iter().max_by_key(|replica| replica.runs()) {
        Some(replica) => facts.endpoint_of(*replica),
        None => SymptomEndpoint { host: Some(host.graph.peer.clone()), ..server.clone() },
    }
}

fn sign(predicate: String) -> Statement {
    Statement::new(Kind::SiteDown, predicate)
}

impl Checked<'_> {
    /// The last verdict of a lost host does not count.
    fn is(self, state: SiteState) -> bool {
        self.site.state == state && self.host.life.is_live()
    }
}
