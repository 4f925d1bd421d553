//! What a host remembers about one of its workloads, for the diagnosis.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::{Certificate, Change, LogNote, Shift, Symptom, SymptomEndpoint};
use crate::model::id::Timestamp;
use crate::model::text::{self, stable_hash};

/// More than the number of the kinds of differences that one change can have.
const DIFFERENCES_MAX: usize = 16;

/// The dependencies and the last changes of a workload on one host. Edges vanish during an outage, but this fact stays, so a peer that has
/// just joined comes to the same diagnosis as the others. It does not change while the application works as usual.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkloadReport {
    /// The workload, a program outside of containers, or the host itself.
    pub subject: SymptomEndpoint,
    /// The servers that it uses regularly, or did so within the last hour.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub servers: Vec<Dependency>,
    /// The ports on which clients outside the cluster get a steady stream of successful responses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ports_serving_outside: Vec<u16>,
    /// The oldest is first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<Change>,
    /// Failing connections and requests that have not lasted long enough for a symptom. They can explain a problem, but open none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pending: Vec<Symptom>,
    /// Those of its TLS listeners, the first to end first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub certificates: Vec<Certificate>,
    /// Its starts and ends, new servers and statuses, and changes of usage within the last day. The oldest is first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shifts: Vec<Shift>,
    /// The unusual messages in the logs of its containers. The most telling one is first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub logs: Vec<LogNote>,
    /// Whether the runtime fails to deliver the log of one of its containers, so that new errors would be missed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_unreadable_log: bool,
}

/// One port of a server that a workload uses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dependency {
    /// The server.
    pub server: SymptomEndpoint,
    /// The port on which it listens. For a published port, this is the one in the container.
    pub port: u16,
    /// Its address, if it is outside the cluster. A host of a hosted service takes the servers of other hosts for such servers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<IpAddr>,
    /// What scope can see of the responses.
    pub visibility: Visibility,
    /// Whether it is in use now.
    pub traffic: Traffic,
}

/// What scope can see of the responses of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Visibility {
    /// Their status.
    Errors,
    /// That they arrive, as with TLS or an unknown protocol.
    Responses,
    /// Nothing but the connection, as with HTTP/2 in TLS or a Unix socket.
    #[serde(other)]
    Connections,
}

/// The recent use of a [`Dependency`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Traffic {
    /// It has no pause of more than a few seconds.
    Steady,
    /// It was steady until this time. It can have had irregular requests since.
    Ended(Timestamp),
    /// It has pauses, so silence means nothing.
    #[serde(other)]
    Irregular,
}

impl WorkloadReport {
    /// Maximum number of reports of a host. Readers ignore further ones.
    pub const PER_HOST_MAX: usize = 512;

    /// Maximum length of [`Self::servers`] and [`Self::ports_serving_outside`].
    pub const SERVERS_MAX: usize = 32;

    /// Maximum length of [`Self::changes`].
    pub const CHANGES_MAX: usize = 4;

    /// Maximum length of [`Self::pending`].
    pub const PENDING_MAX: usize = 4;

    /// A report with empty lists.
    #[must_use]
    pub fn new(subject: SymptomEndpoint) -> Self {
        Self {
            subject,
            servers: Vec::new(),
            ports_serving_outside: Vec::new(),
            changes: Vec::new(),
            pending: Vec::new(),
            certificates: Vec::new(),
            shifts: Vec::new(),
            logs: Vec::new(),
            has_unreadable_log: false,
        }
    }

    /// Identifies it on its host.
    #[must_use]
    pub fn key(&self) -> u64 {
        let name = &self.subject.name;
        stable_hash(&name[..name.floor_char_boundary(text::TEXT_BYTES_MAX)])
    }

    /// Limits the lists and the names of a report from another host. The limit of each fact bounds its other texts.
    pub(crate) fn bounded(mut self) -> Self {
        self.servers.truncate(Self::SERVERS_MAX);
        self.ports_serving_outside.truncate(Self::SERVERS_MAX);
        self.changes.truncate(Self::CHANGES_MAX);
        self.changes.iter_mut().for_each(|change| change.differences.truncate(DIFFERENCES_MAX));
        self.changes.iter_mut().filter_map(|change| change.detail.as_mut()).for_each(super::ChangeDetail::limit);
        self.pending = self.pending.into_iter().take(Self::PENDING_MAX).map(Symptom::bounded).collect();
        self.certificates.truncate(Certificate::PER_WORKLOAD_MAX);
        self.certificates.iter_mut().for_each(|certificate| text::limit(&mut certificate.name));
        self.shifts.truncate(Shift::PER_WORKLOAD_MAX);
        self.shifts.iter_mut().for_each(Shift::limit);
        self.logs.truncate(LogNote::PER_WORKLOAD_MAX);
        text::limit(&mut self.subject.name);
        self.servers.iter_mut().for_each(|dependency| text::limit(&mut dependency.server.name));
        self
    }
}
