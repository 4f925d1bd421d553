//! Decides which problems a silence covers, and which ones a person has dismissed.

use std::ops::Range;

use topology::cluster::HostEntry;
use topology::model::fact::{LabelSilence, Site};
use topology::model::kind::{Kind, Tag};
pub use topology::problem::{Cause, Silence, SilenceKind};
use topology::{Cluster, HostId, Timestamp};

use crate::endpoint::qualified;
use crate::problem::Problem;
use crate::wording::{cut, without_rule};

/// All known silences, also planned and past ones. Those for all hosts are first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Silences(Vec<Silence>);

impl Silences {
    /// Joins the silences that people have written with those from the labels in a cluster.
    #[must_use]
    pub fn new(cluster: &Cluster, mut written: Vec<Silence>) -> Self {
        written.sort_by_key(|silence| silence.host.is_some());
        for (peer, host) in cluster.hosts() {
            written.extend(host.graph.silences.values().take(LabelSilence::PER_HOST_MAX).map(|label| Silence {
                kind: SilenceKind::Label,
                subject: cut(label.subject.clone()),
                host: Some(peer.clone()),
                from: label.from,
                ..Silence::default()
            }));
        }
        for silence in &mut written {
            if let Some(host) = silence.host.as_ref().and_then(|peer| cluster.host(peer)) {
                host.graph.name().clone_into(&mut silence.host_name);
            }
        }
        Self(written)
    }

    /// The silence that covers a problem on all its hosts.
    #[must_use]
    pub fn covering(&self, cluster: &Cluster, problem: &Problem, now: Timestamp) -> Option<&Silence> {
        self.find(cluster, problem, |silence| silence.kind != SilenceKind::Dismissal && lasts_at(silence, now))
    }

    /// The dismissal that ends a problem on all its hosts.
    #[must_use]
    pub fn dismissal(&self, cluster: &Cluster, problem: &Problem) -> Option<&Silence> {
        self.find(cluster, problem, |silence| silence.kind == SilenceKind::Dismissal)
    }

    /// The silences that last or are planned. That of a problem lasts only while it covers one of `problems`.
    #[must_use]
    pub fn listed(&self, cluster: &Cluster, problems: &[Problem], now: Timestamp) -> Vec<Silence> {
        let is_listed = |silence: &&Silence| match silence.kind {
            _ if silence.until.is_some_and(|until| until <= now.max(silence.from)) => false,
            SilenceKind::Maintenance | SilenceKind::Label => true,
            SilenceKind::Problem => problems.iter().any(|problem| {
                is_about(silence, cluster, problem)
                    || problem.hosts().any(|it| has_loss_of(silence, it, cluster, problem))
            }),
            SilenceKind::Dismissal => false,
        };
        self.0.iter().filter(is_listed).cloned().collect()
    }

    /// The periods of maintenance of a site, of its workload or proxy, or of their hosts. `checker` is the host that checks it.
    #[must_use]
    pub fn maintenance_of(&self, cluster: &Cluster, checker: &HostEntry, site: &Site) -> Vec<Range<Timestamp>> {
        let servers = Vec::from_iter(site.workload.iter().chain(&site.proxy).map(|it| qualified(cluster, it.clone())));
        let is_on = |silence: &Silence, host: Option<&HostId>| silence.host.is_none() || silence.host.as_ref() == host;
        let covers = |silence: &&Silence| {
            let names_site = silence.subject == site.url && is_on(silence, Some(&checker.graph.peer));
            names_site
                || servers.iter().filter(|server| is_on(silence, server.host.as_ref())).any(|server| {
                    let host = server.host.as_ref().and_then(|peer| cluster.host(peer));
                    includes(&silence.subject, &server.name)
                        || host.is_some_and(|it| it.graph.name() == silence.subject)
                })
        };
        let maintenance = self.0.iter().filter(|silence| silence.kind == SilenceKind::Maintenance);
        maintenance.filter(covers).filter_map(|silence| Some(silence.from..silence.until?)).collect()
    }

    fn find(&self, cluster: &Cluster, problem: &Problem, counts: impl Fn(&Silence) -> bool) -> Option<&Silence> {
        let candidates = || self.0.iter().filter(|silence| counts(silence));
        let for_all = candidates().find(|silence| silence.host.is_none() && is_about(silence, cluster, problem));
        let on_host = |host: &HostId| {
            let departed = || problem.parties.iter().find(|it| it.host.as_ref() == Some(host)).map(|it| &*it.name);
            let name = cluster.host(host).map(|entry| entry.graph.name()).or_else(departed)?;
            candidates().filter(|silence| silence.host.as_ref().is_none_or(|own| own == host)).find(|silence| {
                (silence.kind == SilenceKind::Maintenance && silence.subject == name)
                    || is_about(silence, cluster, problem)
                    || has_loss_of(silence, host, cluster, problem)
            })
        };
        for_all.or_else(|| problem.hosts().map(on_host).reduce(Option::and).flatten())
    }
}

/// Only maintenance is planned. The clock that gave the beginning of another silence can be ahead.
fn lasts_at(silence: &Silence, now: Timestamp) -> bool {
    let has_begun = silence.kind != SilenceKind::Maintenance || silence.from <= now;
    has_begun && silence.until.is_none_or(|until| until > now.max(silence.from))
}

/// Whether it names a problem, whatever the hosts and the present time are.
fn is_about(silence: &Silence, cluster: &Cluster, problem: &Problem) -> bool {
    match silence.kind {
        SilenceKind::Problem | SilenceKind::Dismissal => has_same_cause(silence, cluster, problem),
        // The subject of several lost hosts is only the first one, so each needs its own maintenance.
        _ if problem.is_of_lost_hosts() => false,
        SilenceKind::Label => means(&silence.subject, without_rule(&problem.subject)),
        SilenceKind::Maintenance => {
            // Maintenance of one site does not excuse a fault that also affects other sites or clients.
            let is_only_impact = problem.sites == [silence.subject.as_str()]
                && (problem.kind == Kind::SiteDown || problem.affected.is_empty());
            is_only_impact
                || silence.subject == problem.subject
                || includes(&silence.subject, without_rule(&problem.subject))
        }
    }
}

/// Whether the person has seen the loss of this host. A peer that is left alone joins all losses into one problem.
fn has_loss_of(silence: &Silence, host: &HostId, cluster: &Cluster, problem: &Problem) -> bool {
    let last_contact = cluster.host(host).and_then(|host| host.life.stale()?.since);
    silence.cause == Some(problem.cause())
        && problem.is_of_lost_hosts()
        && problem.parties.iter().any(|party| party.name == silence.subject)
        && last_contact.is_some_and(|contact| contact <= silence.from)
}

/// Whether a problem is still the one that the person has seen. A less precise diagnosis, or a stop during the repair, is no other cause.
fn has_same_cause(silence: &Silence, cluster: &Cluster, problem: &Problem) -> bool {
    let Some(cause) = silence.cause.filter(|_| silence.subject == problem.subject) else { return false };
    let is_other_fault = problem.kind != cause.kind && problem.is_fault() && !problem.kind.is(Tag::Requested);
    let mut last_contacts = problem.hosts().filter_map(|host| cluster.host(host)?.life.stale()?.since);
    let has_later_loss = problem.is_of_lost_hosts() && last_contacts.any(|contact| contact > silence.from);
    problem.since <= silence.from && problem.severity >= cause.severity && !is_other_fault && !has_later_loss
}

/// Whether a name means a subject, or the project or the host that the subject begins with.
fn includes(name: &str, subject: &str) -> bool {
    let place = subject.split_once('/').and_then(|(place, _)| place.split('@').next());
    means(name, subject) || place == Some(name)
}

/// Whether a name means a subject. `shop/web` also means `shop@1a2b3c4d/web`, which is its subject while the mesh has a second cluster.
fn means(name: &str, subject: &str) -> bool {
    let unqualified =
        || subject.split_once('@').and_then(|(namespace, rest)| Some((namespace, rest.split_once('/')?.1)));
    name == subject || name.split_once('/').is_some_and(|parts| Some(parts) == unqualified())
}
