//! Decides which problems a silence covers, and which ones a person has dismissed.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use topology::cluster::HostEntry;
use topology::model::fact::{LabelSilence, Site};
use topology::model::kind::{Kind, Tag};
use topology::model::rfc3339;
use topology::{Cluster, HostId, Timestamp};
use utoipa::ToSchema;

use crate::endpoint::qualified;
use crate::problem::{Problem, Severity};
use crate::wording::{cut, without_rule};

/// A decision that some problems begin no notification.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Silence {
    /// What it covers, and for how long.
    #[serde(default)]
    pub kind: SilenceKind,
    /// The subject of a problem. For maintenance: a host, a project, a workload, or the URL of a site.
    pub subject: String,
    /// The peer ID of the only host that it covers. `null` if it covers all hosts.
    pub host: Option<HostId>,
    /// The name of this host, or empty.
    pub host_name: String,
    /// Its beginning. That of planned maintenance is in the future.
    #[serde(with = "rfc3339")]
    pub from: Timestamp,
    /// Its latest end. `null` if it lasts as long as its problem or its label.
    #[serde(with = "rfc3339::option")]
    pub until: Option<Timestamp>,
    /// The problem as the person has seen it. Absent for maintenance and for a label.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
    /// Who has asked for it. Empty if this is unknown.
    pub person: String,
    /// Why. Can be empty.
    #[serde(default)]
    pub reason: String,
}

/// The kinds of a [`Silence`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum SilenceKind {
    /// It covers one problem, until that recovers or gets another cause.
    Problem,
    /// It covers everything about its subject, for a period.
    #[default]
    Maintenance,
    /// It covers a workload whose containers have the label `works.weave.scope.silence`.
    Label,
    /// Like `problem`, but the problem ends.
    Dismissal,
}

/// Tells a problem from a later one with the same subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Cause {
    /// See `kind` of a problem.
    #[schema(value_type = String)]
    pub kind: Kind,
    /// A warning that becomes critical is no longer covered.
    pub severity: Severity,
}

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
        self.find(cluster, problem, |silence| silence.kind != SilenceKind::Dismissal && silence.lasts_at(now))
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
                silence.is_about(cluster, problem)
                    || problem.hosts().any(|it| silence.has_loss_of(it, cluster, problem))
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
        let for_all = candidates().find(|silence| silence.host.is_none() && silence.is_about(cluster, problem));
        let on_host = |host: &HostId| {
            let departed = || problem.parties.iter().find(|it| it.host.as_ref() == Some(host)).map(|it| &*it.name);
            let name = cluster.host(host).map(|entry| entry.graph.name()).or_else(departed)?;
            candidates().filter(|silence| silence.host.as_ref().is_none_or(|own| own == host)).find(|silence| {
                (silence.kind == SilenceKind::Maintenance && silence.subject == name)
                    || silence.is_about(cluster, problem)
                    || silence.has_loss_of(host, cluster, problem)
            })
        };
        for_all.or_else(|| problem.hosts().map(on_host).reduce(Option::and).flatten())
    }
}

impl Silence {
    /// Only maintenance is planned. The clock that gave the beginning of another silence can be ahead.
    fn lasts_at(&self, now: Timestamp) -> bool {
        let has_begun = self.kind != SilenceKind::Maintenance || self.from <= now;
        has_begun && self.until.is_none_or(|until| until > now.max(self.from))
    }

    /// Whether it names a problem, whatever the hosts and the present time are.
    fn is_about(&self, cluster: &Cluster, problem: &Problem) -> bool {
        match self.kind {
            SilenceKind::Problem | SilenceKind::Dismissal => self.has_same_cause(cluster, problem),
            // The subject of several lost hosts is only the first one, so each needs its own maintenance.
            _ if problem.is_of_lost_hosts() => false,
            SilenceKind::Label => means(&self.subject, without_rule(&problem.subject)),
            SilenceKind::Maintenance => {
                // Maintenance of one site does not excuse a fault that also harms other sites or clients.
                let is_only_harm = problem.sites == [self.subject.as_str()]
                    && (problem.kind == Kind::SiteDown || problem.affected.is_empty());
                is_only_harm
                    || self.subject == problem.subject
                    || includes(&self.subject, without_rule(&problem.subject))
            }
        }
    }

    /// Whether the person has seen the loss of this host. A peer that is left alone joins all losses into one problem.
    fn has_loss_of(&self, host: &HostId, cluster: &Cluster, problem: &Problem) -> bool {
        let last_contact = cluster.host(host).and_then(|host| host.life.stale()?.since);
        self.cause == Some(problem.cause())
            && problem.is_of_lost_hosts()
            && problem.parties.iter().any(|party| party.name == self.subject)
            && last_contact.is_some_and(|contact| contact <= self.from)
    }

    /// Whether a problem is still the one that the person has seen. A less precise diagnosis, or a stop during the repair, is no other cause.
    fn has_same_cause(&self, cluster: &Cluster, problem: &Problem) -> bool {
        let Some(cause) = self.cause.filter(|_| self.subject == problem.subject) else { return false };
        let is_other_fault = problem.kind != cause.kind && problem.is_fault() && !problem.kind.is(Tag::Requested);
        let mut last_contacts = problem.hosts().filter_map(|host| cluster.host(host)?.life.stale()?.since);
        let has_later_loss = problem.is_of_lost_hosts() && last_contacts.any(|contact| contact > self.from);
        problem.since <= self.from && problem.severity >= cause.severity && !is_other_fault && !has_later_loss
    }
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
