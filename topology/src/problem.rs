//! A problem: one cause, with its evidence and its effects. These types are part of the API, and of the file of ended problems.

mod difference;
mod quote;
mod silence;

use std::cmp::Ordering;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::model::fact::{Failure, SymptomEndpoint};
use crate::model::kind::{Kind, KindClass};
use crate::model::rfc3339;
use crate::model::text::stable_hash;
use crate::{HostId, Timestamp};
pub use difference::{Difference, DifferenceKind, QuotedLog};
pub use quote::QuotedMessage;
pub use silence::{Cause, Silence, SilenceKind};

/// One cause, with its evidence and the workloads that it affects.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Problem {
    /// Depends only on the subject. So it is equal on all peers, and stays the same if the diagnosis becomes more precise.
    pub id: String,
    /// Names this outage in `/api/problems?reference=` of any peer, also after it has got another subject or has ended.
    #[serde(default)]
    pub reference: String,
    /// How bad it is.
    pub severity: Severity,
    /// The kind of cause, such as `out-of-memory`, `stopped`, `refused` or `host-lost`. Later versions add kinds.
    #[schema(value_type = String)]
    pub kind: Kind,
    /// The state of the subject, such as `ended`. It follows from the kind.
    #[serde(default)]
    pub class: KindClass,
    /// Why scope blames the subject, and so how sure it is.
    #[serde(default)]
    pub basis: Basis,
    /// Where a person should look: a name such as `shop/db`, a host, or a server outside the cluster.
    pub subject: String,
    /// One sentence without a final dot: `shop/db was killed: out of memory (limit 48 MB)`. It names the cause if that is confirmed, and
    /// otherwise what fails.
    pub summary: String,
    /// The effect in one sentence, without a final dot: `shop/api and shop/worker cannot reach it`. Empty if none is known.
    pub impact: String,
    /// The five most telling differences between the time before and since its beginning. The best one is first.
    #[serde(default)]
    pub differences: Vec<Difference>,
    /// Up to three names that can be the cause, beginning with the subject. Empty if scope is sure.
    #[serde(default)]
    pub suspects: Vec<String>,
    /// The names from the subject to the outermost affected client. Each one depends on the one before it.
    #[serde(default)]
    pub path: Vec<String>,
    /// The path, with the impact of each name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<PathStep>,
    /// When its first notification was sent. Only the peers that have a target for notifications know this.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "rfc3339::option")]
    pub notified: Option<Timestamp>,
    /// The URLs of the sites that are down because of it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sites: Vec<String>,
    /// The names of the clients of the subject.
    pub affected: Vec<String>,
    /// The other names whose symptoms belong to this problem, and its earlier subjects.
    #[serde(default)]
    pub explains: Vec<String>,
    /// When its first symptom began.
    #[serde(with = "rfc3339")]
    pub since: Timestamp,
    /// When it ended. `null` while it lasts.
    #[serde(with = "rfc3339::option")]
    pub until: Option<Timestamp>,
    /// Why it has ended although scope has seen no recovery, such as `anna has dismissed it`. Absent otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end_note: Option<String>,
    /// When it last affected a client, if that is some minutes ago. Too few clients have tried since to show a recovery.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "rfc3339::option")]
    pub quiet_since: Option<Timestamp>,
    /// The containers or hosts of the subject that have the problem.
    pub parties: Vec<SymptomEndpoint>,
    /// The edges that fail because of it.
    pub edges: Vec<ProblemEdge>,
    /// The silence that covers it. Absent if it has none, or has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub silence: Option<Silence>,
}

/// One name on the path of a problem.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PathStep {
    /// The name, with one of its replicas.
    pub endpoint: SymptomEndpoint,
    /// The symptom of this workload, such as `fails 100 % of requests`. Empty if it has none.
    pub impact: String,
}

impl Problem {
    /// An open problem with empty texts and lists.
    #[must_use]
    pub fn new(subject: &str, kind: Kind, severity: Severity, since: Timestamp) -> Self {
        let id = id_of(subject);
        let reference = reference(&id, since);
        Self { id, reference, severity, kind, class: kind.class(), subject: subject.into(), since, ..Self::default() }
    }

    /// Whether its cause is that hosts do not respond.
    #[must_use]
    pub fn is_of_lost_hosts(&self) -> bool {
        self.kind == Kind::HostLost
    }

    /// What a silence or a dismissal must know about it.
    #[must_use]
    pub fn cause(&self) -> Cause {
        Cause { kind: self.kind, severity: self.severity }
    }

    /// Whether its subject has a fault of its own. A crash is one also if a change has caused it.
    pub fn is_fault(&self) -> bool {
        self.basis == Basis::Fault
            || self.kind == Kind::Initializing
            || matches!(self.kind.class(), KindClass::Ended | KindClass::Restarting)
    }

    /// Whether a later description is still the same trouble. A warning with another cause is not. Hosts that were lost together stay one
    /// trouble if their first one returns.
    #[must_use]
    pub fn goes_on_as(&self, later: &Self) -> bool {
        let is_rest_of_loss = self.is_of_lost_hosts()
            && later.is_of_lost_hosts()
            && later.parties.iter().any(|host| self.parties.contains(host))
            && !later.explains.contains(&self.subject);
        (self.id == later.id || is_rest_of_loss) && (later.severity <= self.severity || later.kind == self.kind)
    }

    /// Whether it has taken over another problem as its effect.
    #[must_use]
    pub fn explains(&self, other: &Self) -> bool {
        self.severity <= other.severity && self.explains.contains(&other.subject)
    }

    /// Whether a text has the form of an [ID](Self::id) or a [reference](Self::reference).
    #[must_use]
    pub fn is_reference(text: &str) -> bool {
        let id = text.split('-').next().unwrap_or_default();
        id.len() == 16 && id.bytes().all(|byte| byte.is_ascii_hexdigit())
    }

    /// Whether a workload is its subject, a suspect, an effect, or affected.
    #[must_use]
    pub fn involves(&self, name: &str) -> bool {
        self.subject == name
            || [&self.suspects, &self.path, &self.explains, &self.affected]
                .into_iter()
                .flatten()
                .any(|other| other == name)
    }

    /// Puts the worst and then the oldest problem first. Alerts come after other critical problems, because they can last for days while
    /// everything works.
    pub fn compare_urgency(&self, other: &Self) -> Ordering {
        let rank = |problem: &Self| (problem.severity, problem.kind == Kind::Alert, problem.since);
        rank(self).cmp(&rank(other)).then_with(|| self.subject.cmp(&other.subject))
    }

    /// Puts the first problem of each host before the second of any, so that a host with many problems cannot hide those of others.
    /// Critical problems come before all warnings.
    pub fn sort_fairly<T>(items: &mut [T], problem_of: impl Fn(&T) -> &Self) {
        let mut counts = BTreeMap::new();
        items.sort_by_cached_key(|item| {
            let problem = problem_of(item);
            let count = counts.entry((problem.severity, problem.hosts().next().cloned())).or_insert(0_usize);
            *count += 1;
            (problem.severity, *count)
        });
    }

    /// The hosts of its subject. For a subject outside the cluster, the hosts of its clients. A host can occur several times.
    pub fn hosts(&self) -> impl Iterator<Item = &HostId> {
        let own = || self.parties.iter().filter_map(|party| party.host.as_ref());
        let is_outside = own().next().is_none();
        own().chain(self.edges.iter().filter(move |_| is_outside).filter_map(|edge| edge.client.host.as_ref()))
    }
}

/// The ID of the problems of a subject: 16 hexadecimal digits.
pub fn id_of(subject: &str) -> String {
    format!("{:016x}", stable_hash(subject))
}

/// An ID and a time in seconds since 1970. Peers notice an outage at slightly different times, so it is not compared as a text.
pub fn reference(id: &str, since: Timestamp) -> String {
    format!("{id}-{}", since.0 / 1000)
}

/// How bad a problem is. The worst is first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// It affects clients for longer than chance or a restart explains, or a service says that it is broken.
    Critical,
    /// Anything else.
    #[default]
    Warning,
}

/// Why scope blames the subject of a problem. The strongest reason is first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Basis {
    /// It has a fault of its own, such as a full disk.
    Fault,
    /// It fails itself, and has changed just before.
    Change,
    /// Only its own calls fail, while other clients of the same server succeed. Or several affected workloads have it in common.
    Comparison,
    /// scope cannot read its responses, but it logs a new error while its client fails.
    Log,
    /// It is the deepest workload in which scope sees impact. Also stands for the reasons of other versions.
    #[default]
    #[serde(other)]
    DeepestImpact,
}

/// The failing connections or look-ups of one client. They never count as use of the server.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct ProblemEdge {
    /// The client.
    pub client: SymptomEndpoint,
    /// The last known owner of the destination.
    pub server: SymptomEndpoint,
    /// The address with its port, or the name.
    pub destination: String,
    /// How they fail.
    pub failure: Failure,
}
