//! Finds the silences that last, and the problems that they cover.

use serde::{Deserialize, Serialize};
use topology::cluster::HostEntry;
use topology::model::fact::Silence;
use topology::model::rfc3339;
use topology::{Cluster, HostId, Timestamp};
use utoipa::ToSchema;

use crate::problem::Problem;
use crate::wording::{cut, without_rule};

/// A silence that lasts. The problems that it covers begin no notification.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ActiveSilence {
    /// The subject of problems. The name of a host also stands for everything on it.
    pub subject: String,
    /// The peer ID of the only host that it covers. `null` if it covers all hosts.
    pub host: Option<HostId>,
    /// The name of this host, or empty.
    pub host_name: String,
    /// Its beginning.
    #[serde(with = "rfc3339")]
    pub from: Timestamp,
    /// Its end. `null` if it comes from a label of a container.
    #[serde(with = "rfc3339::option")]
    pub until: Option<Timestamp>,
    /// Who has asked for it. Empty if this is unknown.
    pub person: String,
}

/// The silences that last at one moment. Those for all hosts are first.
#[derive(Debug)]
pub struct Silences(pub Vec<ActiveSilence>);

impl Silences {
    /// `verified` has the silences for all hosts. Those in the facts do not count, because this crate cannot verify them.
    #[must_use]
    pub fn of(cluster: &Cluster, verified: &[Silence], now: Timestamp) -> Self {
        let active = |silence: &Silence, host: Option<&HostEntry>| ActiveSilence {
            subject: cut(silence.subject.clone()),
            host: host.map(|host| host.graph.peer.clone()),
            host_name: host.map(|host| host.graph.name().to_owned()).unwrap_or_default(),
            from: silence.from,
            until: silence.until,
            person: cut(silence.person.clone()),
        };
        let mut all: Vec<_> =
            verified.iter().filter(|silence| silence.lasts_at(now)).map(|silence| active(silence, None)).collect();
        for (_, host) in cluster.hosts() {
            let own =
                host.graph.silences.values().take(Silence::PER_HOST_MAX).filter(|silence| silence.proof.is_none());
            all.extend(own.filter(|silence| silence.lasts_at(now)).map(|silence| active(silence, Some(host))));
        }
        Self(all)
    }

    /// Sets [`Problem::silence`] of each problem that is silenced on all its hosts.
    pub fn mark(&self, cluster: &Cluster, problems: &mut [Problem]) {
        for problem in problems {
            // The subject of several lost hosts is the first one. A silence from before their loss means only this host.
            let names_it = |silence: &ActiveSilence| {
                [&problem.subject, without_rule(&problem.subject)].iter().any(|it| means(&silence.subject, it))
                    && (!problem.is_of_lost_hosts() || silence.from >= problem.since)
            };
            let for_all = self.0.iter().find(|silence| silence.host.is_none() && names_it(silence));
            let on = |host: &HostId| {
                let departed =
                    || problem.parties.iter().find(|party| party.host.as_ref() == Some(host)).map(|party| &*party.name);
                let name = cluster.host(host).map(|entry| entry.graph.name()).or_else(departed)?;
                let applies = |silence: &&ActiveSilence| silence.host.as_ref().is_none_or(|own| own == host);
                self.0.iter().filter(applies).find(|silence| names_it(silence) || silence.subject == name)
            };
            let on_each = || problem.hosts().map(on).reduce(Option::and).flatten();
            problem.silence = for_all.or_else(on_each).cloned();
        }
    }
}

/// Whether a name means a subject. `shop/web` also means `shop@1a2b3c4d/web`, which is its subject while the mesh has a second cluster.
fn means(name: &str, subject: &str) -> bool {
    let unqualified =
        || subject.split_once('@').and_then(|(namespace, rest)| Some((namespace, rest.split_once('/')?.1)));
    name == subject || name.split_once('/').is_some_and(|parts| Some(parts) == unqualified())
}
