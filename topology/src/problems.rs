//! Turns the symptoms of all hosts into problems: one for each cause. This is a function of the cluster alone, so all peers and all
//! past moments agree.
//!
//! ```text
//! symptoms ── blame ──▶ findings by subject ── follow the dependencies ──▶ one case for each cause ── describe ──▶ problems
//! ```
//!
//! 1. A symptom of a workload is a finding about this workload. A failing edge is a finding about its server, if the destination has
//!    worked before or the server is down. Otherwise it is a finding about its client. If the look-ups of several servers get errors
//!    or no responses, they are findings about DNS.
//!    What Kubernetes or Swarm reports about a replica is a finding about its workload.
//! 2. A lost host takes all findings about its workloads.
//! 3. Some findings can be the effect of a failing dependency, for example a full accept queue. If a workload has only such findings,
//!    and depends on a workload with a critical problem that began shortly before, it is affected by that problem.
//!
//! `rules` has the words and the weight of each finding.

mod cases;
mod lost_hosts;
mod routes;
mod rules;
mod silences;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub use silences::{ActiveSilence, Silences};

use crate::cluster::Cluster;
use crate::model::fact::{Failure, SymptomEndpoint};
use crate::model::id::{HostId, Timestamp};
use crate::model::rfc3339;

/// Maximum number of problems. The worst ones are kept.
pub const PROBLEMS_MAX: usize = 200;

/// Maximum length of a text, in bytes. Texts contain names from other hosts.
pub const TEXT_BYTES_MAX: usize = 400;

/// An effect begins at most this many milliseconds after its cause. A later finding is a problem of its own.
const EFFECT_LATER_MS: u64 = 300_000;

/// The kind of the problem of a lost host.
const HOST_LOST: &str = "host-lost";

/// One cause, with its evidence and the workloads that it affects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Problem {
    /// Depends only on the subject. So it is equal on all peers, and stays the same if the diagnosis becomes more precise.
    pub id: String,
    /// How bad it is.
    pub severity: Severity,
    /// The kind of cause, such as `out-of-memory`, `stopped`, `refused` or `host-lost`. Later versions add kinds.
    pub kind: String,
    /// Where a person should look: a name such as `shop/db`, a host, or a server outside the cluster.
    pub subject: String,
    /// The cause in one sentence, without a final dot: `shop/db was killed: out of memory (limit 48 MB)`.
    pub summary: String,
    /// The effect in one sentence, without a final dot: `shop/api and shop/worker cannot reach it`. Empty if none is known.
    pub impact: String,
    /// The observations of the hosts, one sentence each. An inference contains the word "probably".
    pub evidence: Vec<String>,
    /// The names of the clients of the subject.
    pub affected: Vec<String>,
    /// When its first symptom began.
    #[serde(with = "rfc3339")]
    pub since: Timestamp,
    /// When it ended. `null` while it lasts.
    #[serde(with = "rfc3339::option")]
    pub until: Option<Timestamp>,
    /// The containers or hosts of the subject that have the problem.
    pub parties: Vec<SymptomEndpoint>,
    /// The edges that fail because of it.
    pub edges: Vec<ProblemEdge>,
    /// The silence that covers it. Absent if it has none, or has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub silence: Option<ActiveSilence>,
}

impl Problem {
    /// Whether its cause is that hosts do not respond.
    #[must_use]
    pub fn is_of_lost_hosts(&self) -> bool {
        self.kind == HOST_LOST
    }

    /// Whether a later description of its subject is still the same trouble. A warning with another cause is not.
    #[must_use]
    pub fn goes_on_as(&self, later: &Self) -> bool {
        self.id == later.id && (later.severity <= self.severity || later.kind == self.kind)
    }

    /// Whether it says more than a later description of the same trouble. The cause disappears first when a problem fades, and a repair
    /// can change the limit that it names.
    #[must_use]
    pub fn says_more_than(&self, later: &Self) -> bool {
        (later.severity, self.evidence.len(), self.kind == later.kind) > (self.severity, later.evidence.len(), false)
    }

    /// Whether it can have taken over another problem as its effect.
    #[must_use]
    pub fn may_explain(&self, other: &Self) -> bool {
        self.affected.contains(&other.subject) && other.since.0 <= self.since.0.saturating_add(EFFECT_LATER_MS)
    }

    /// The hosts of its subject. For a subject outside the cluster, the hosts of its clients. A host can occur several times.
    pub fn hosts(&self) -> impl Iterator<Item = &HostId> {
        let own = || self.parties.iter().filter_map(|party| party.host.as_ref());
        let is_outside = own().next().is_none();
        own().chain(self.edges.iter().filter(move |_| is_outside).filter_map(|edge| edge.client.host.as_ref()))
    }
}

/// How bad a problem is. The worst is first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// It harms clients, and has lasted for more than half a minute.
    Critical,
    /// Anything else.
    Warning,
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

/// The problems of a cluster. The worst and then the oldest one is first. Costs nearly nothing while no host is lost or has a symptom.
#[must_use]
pub fn of(cluster: &Cluster) -> Vec<Problem> {
    let mut problems = cases::Cases::of(cluster).into_problems();
    problems.sort_by(|a, b| (a.severity, a.since, &a.subject).cmp(&(b.severity, b.since, &b.subject)));
    problems.truncate(PROBLEMS_MAX);
    problems
}

/// FNV-1a, because all versions and platforms must get the same result.
pub(crate) fn stable_hash(text: &str) -> u64 {
    text.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3))
}

fn cut(mut text: String) -> String {
    text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
    text
}

/// `a`, `a and b`, `a, b and c`, or `a, b, c and 2 more`.
fn listed(names: &[impl AsRef<str>]) -> String {
    const NAMED_MAX: usize = 3;
    let mut parts: Vec<String> = names.iter().take(NAMED_MAX).map(|name| name.as_ref().to_owned()).collect();
    parts.extend((names.len() > NAMED_MAX).then(|| format!("{} more", names.len() - NAMED_MAX)));
    match parts.split_last() {
        Some((last, others)) if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => parts.concat(),
    }
}
