//! Decides whether a problem that is no longer diagnosed has recovered. It has only if a host that could see the problem still reports.

use topology::cluster::HostEntry;
use topology::model::fact::{NotChecked, Site, SiteSource, SiteState, SourceStatus, SymptomEndpoint};
use topology::model::kind::{Kind, KindClass};
use topology::{Cluster, HostId, HostLiveness};

use crate::problem::{Problem, Severity};
use crate::wording::rule_in;

/// The meaning of a missing problem.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Absence {
    /// Its witnesses report, and see no fault.
    Recovered,
    /// One of its hosts has left the mesh, or was removed.
    Removed,
    /// Only checks have shown it, and somebody has removed them or turned them off.
    Unchecked,
    /// It is an alert, and somebody has removed its rule.
    RuleRemoved,
    /// Nobody could report it, for this reason.
    Unseen(String),
}

impl Absence {
    /// A live witness beats a silent one: a site that is up for one host is up, whatever a lost host has last said.
    pub(super) fn of(cluster: &Cluster, problem: &Problem) -> Self {
        let servers = hosts_of(cluster, problem.parties.iter());
        let clients = hosts_of(cluster, problem.edges.iter().map(|edge| &edge.client));
        let has_lost_host = servers.iter().chain(&clients).any(Option::is_none);
        let over = if has_lost_host { Self::Removed } else { Self::Recovered };
        if problem.severity != Severity::Critical {
            return over;
        }
        if problem.is_of_lost_hosts() {
            // This peer can have restarted, and still wait for a host. One that is gone has a problem in the diagnosis.
            let is_awaited = |host: &&HostEntry| matches!(host.life, HostLiveness::Suspect { .. });
            return servers.into_iter().flatten().find(is_awaited).map_or(over, Self::without);
        }
        let mut sites = cluster.sites();
        // A host that was lost before the outage is no witness of it. Others have taken its shared checks, or these were removed.
        sites.retain(|_, checks| {
            checks.retain(|(host, site)| site.source != SiteSource::Shared || host.life.is_live() || site.is_failing());
            !checks.is_empty()
        });
        let checks = Vec::from_iter(problem.sites.iter().filter_map(|url| sites.get(url.as_str())));
        if !checks.is_empty() && checks.iter().all(|checks| checks.iter().any(|check| says(check, SiteState::Up))) {
            return Self::Recovered;
        }
        let is_off = |(_, site): &(&HostEntry, &Site)| site.not_checked == Some(NotChecked::TurnedOff);
        let is_unchecked = problem.kind == Kind::SiteDown && checks.iter().copied().flatten().all(is_off);
        let is_removed = |rule| !servers.iter().flatten().any(|host| host.graph.monitoring.has_alert(rule));
        let over = match over {
            Self::Recovered if is_unchecked => Self::Unchecked,
            Self::Recovered if problem.kind == Kind::Alert && rule_in(&problem.subject).is_some_and(is_removed) => {
                Self::RuleRemoved
            }
            over => over,
        };
        let mut checked = checks.into_iter().filter(|checks| !checks.iter().all(is_off));
        checked
            .find_map(|checks| Self::of_site(checks))
            .or_else(|| Self::of_hosts(&servers, problem))
            .or_else(|| Self::of_hosts(&clients, problem))
            .unwrap_or(over)
    }

    /// See [`Problem::end_note`].
    pub(super) fn end_note(self) -> Option<String> {
        let removed = match self {
            Self::Removed => "Its host has left or was removed",
            Self::Unchecked => "Its check was removed",
            Self::RuleRemoved => "Its alert was removed",
            Self::Recovered | Self::Unseen(_) => return None,
        };
        Some(format!("{removed}, and scope has seen no recovery"))
    }

    /// `None` if a host has a verdict about the site. If that is "down", the diagnosis has a problem for it.
    fn of_site(checks: &[(&HostEntry, &Site)]) -> Option<Self> {
        let verdicts = [SiteState::Up, SiteState::Down, SiteState::Paused];
        if checks.iter().any(|check| verdicts.iter().any(|state| says(check, *state))) {
            return None;
        }
        let (host, site) = checks.iter().max_by_key(|(host, _)| host.life.is_live())?;
        Some(match site.not_checked {
            _ if !host.life.is_live() => Self::without(host),
            Some(_) => Self::Unseen(format!("{} is not checked any more", site.url)),
            None => Self::Unseen(format!("{} has not passed a check yet", site.url)),
        })
    }

    /// `None` if one of the hosts reports completely, or if none is on the map.
    fn of_hosts(hosts: &[Option<&HostEntry>], problem: &Problem) -> Option<Self> {
        let excuse = |host: &HostEntry| {
            if !host.has_complete_facts() {
                return Some(Self::without(host));
            }
            let source = host.graph.status.stopped.iter().find(|source| can_show(source, problem))?;
            Some(Self::Unseen(format!("the source {source} of {} has stopped working", host.graph.name())))
        };
        hosts.iter().copied().flatten().map(excuse).reduce(|first, next| next.and(first)).flatten()
    }

    fn without(host: &HostEntry) -> Self {
        let name = host.graph.name();
        Self::Unseen(match host.life.is_live() {
            true => format!("the peer on {name} is still starting"),
            false => format!("{name} does not respond"),
        })
    }
}

/// Whether the source with this name can have shown a problem.
fn can_show(source: &str, problem: &Problem) -> bool {
    let is_in_container = problem.parties.iter().any(|party| party.container.is_some());
    match source {
        "requests" => problem.kind.class() == KindClass::Degraded,
        "checks" | "certificates" => !problem.sites.is_empty(),
        "systemd" => !is_in_container,
        "names" | "settings" => false,
        _ => is_in_container || !SourceStatus::is_runtime(source),
    }
}

/// Whether all hosts of a problem have just started. Their facts are incomplete, so the problem is no verdict.
pub(super) fn are_all_starting(cluster: &Cluster, problem: &Problem) -> bool {
    let is_starting =
        |peer: &HostId| cluster.host(peer).is_some_and(|it| it.life.is_live() && !it.has_complete_facts());
    problem.hosts().next().is_some() && problem.hosts().all(is_starting)
}

/// The hosts of some endpoints. `None` stands for a host that is not on the map.
fn hosts_of<'c, 'p>(
    cluster: &'c Cluster,
    endpoints: impl Iterator<Item = &'p SymptomEndpoint>,
) -> Vec<Option<&'c HostEntry>> {
    endpoints.filter_map(|endpoint| endpoint.host.as_ref()).map(|peer| cluster.host(peer)).collect()
}

fn says((host, site): &(&HostEntry, &Site), state: SiteState) -> bool {
    host.has_complete_facts() && site.state == state
}
