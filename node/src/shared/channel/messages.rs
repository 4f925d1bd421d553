//! The messages between the privileged and the sandboxed process. Both run the same file, so the format has no version.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use diagnosis::{LogFindings, LogInterest, LogReading};
use flows::CheckConnections;
use probe::connections::MeshProcess;
use serde::{Deserialize, Serialize};
use serde_with::{As, Bytes};
use topology::cluster::aggregates::{AggregatedAddresses, InternetAddresses};
use topology::model::codec::{self, DecodeError};
use topology::model::fact::{Fact, SettingHashes, WatchOffer};
use topology::model::graph::FactChange;
use topology::model::metrics::MetricBlock;
use topology::model::signal::Signal;
use topology::{ClusterId, HostId};
use ui::RevokedToken;

/// A message of the sandboxed process, which may be hostile. It may change what the probes report, but must never grant a right, or make
/// the privileged process reveal more than the map shows.
#[derive(Debug, Serialize, Deserialize)]
pub enum ToPrivileged {
    /// The privileged process starts the probes after it.
    Started(Started),
    /// The last message, with the reason for people.
    Failed(String),
    /// The last message if another machine has the key of this peer.
    NeedsNewKey,
    /// The sandboxed process uses the epoch after this one, because other peers know such a run.
    Superseded(u64),
    /// All revocations that the operator key has signed. The privileged process checks them again.
    Revocations(Vec<String>),
    /// Somebody looks at the metrics of this host.
    Viewed,
    /// See [`FlowsToMark`](probe::connections::FlowsToMark).
    Marks(BTreeMap<u32, bool>),
    /// The connections that the probes must leave out.
    Checks(CheckConnections),
    /// The addresses that the probes may aggregate.
    Internet(Arc<InternetAddresses>),
    /// Sent when it changes.
    Hints(MeshHints),
    /// The response to each round of observations.
    Wanted(Wanted),
    /// Sent regularly by a sandboxed process that gets no observations.
    Alive,
    /// A file for the next sandboxed process, in case the disk fails. The privileged process never reads it.
    File {
        /// Only the sandboxed process knows its meaning.
        name: String,
        /// `None` if it is too large.
        content: Option<String>,
    },
}

/// The sandboxed process has joined the mesh.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Started {
    pub(crate) mesh: MeshProcess,
    /// The restrictions that it could not apply, for people.
    pub(crate) sandbox_gaps: Vec<String>,
}

/// What the probes need to know about the other hosts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MeshHints {
    /// See [`probe::certificates::public_names`].
    pub(crate) public_names: BTreeSet<String>,
    pub(crate) has_other_hosts: bool,
    /// For each cluster of this host, the best offer of another host to watch it.
    pub(crate) offers: BTreeMap<ClusterId, (HostId, WatchOffer)>,
    /// The clusters that a hosted service has asked this host to watch. `None` in a mesh.
    pub(crate) assigned: Option<BTreeSet<ClusterId>>,
}

/// What the detector needs for its next round.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Wanted {
    pub(crate) closed_ports: BTreeSet<u16>,
    /// The logs that matter.
    pub logs: LogInterest,
}

/// A message of the privileged process. The first one also says that the sandboxed process may serve requests.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ToSandboxed {
    /// All revoked tokens.
    Revoked(Vec<RevokedToken>),
    Changes(HostChanges),
    Addresses(Arc<AggregatedAddresses>),
    Observations(Observations),
}

/// The results of the probes since the last such message.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct HostChanges {
    pub(crate) facts: Vec<EncodedChange>,
    pub(crate) metrics: Vec<MetricBlock>,
    /// Whether all sources have finished their first attempt.
    pub(crate) is_complete: bool,
}

/// The input of one round of the detector.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Observations {
    pub(crate) signals: Vec<Signal>,
    pub(crate) has_lost_signals: bool,
    /// Why some or all clients of closed ports are unknown.
    pub(crate) refusals_problem: Option<String>,
    pub(crate) findings: LogFindings,
    /// Empty without `--record-diagnosis`.
    pub(crate) recorded_logs: Vec<LogReading>,
}

/// A change as in the mesh, with the part of a container that stays on its host. The key of these hashes stays in the privileged process.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct EncodedChange(
    String,
    #[serde(with = "As::<Option<Bytes>>")] Option<Vec<u8>>,
    Option<Arc<SettingHashes>>,
);

impl EncodedChange {
    pub(crate) fn of(change: &FactChange) -> Self {
        match change {
            FactChange::Put(fact) => {
                let hashes =
                    if let Fact::Container(container) = &**fact { container.setting_hashes.clone() } else { None };
                Self(fact.key().to_string(), Some(codec::encode(fact)), hashes)
            }
            FactChange::Remove(key) => Self(key.to_string(), None, None),
        }
    }

    pub(crate) fn decode(self) -> Result<FactChange, DecodeError> {
        let Self(key, value, hashes) = self;
        let mut change = codec::decode_change(key.as_bytes(), value.as_deref())?;
        if let FactChange::Put(fact) = &mut change
            && let Fact::Container(container) = &mut **fact
        {
            container.setting_hashes = hashes;
        }
        Ok(change)
    }
}
