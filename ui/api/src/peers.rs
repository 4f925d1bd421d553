//! The state of the mesh as plain data for people. `/api/peers` returns it as JSON, and `scope status` reads that response.
//! The task that owns the mesh sends the state through a watch channel, and receives nothing from the HTTP server.

use std::cmp::Reverse;
use std::net::SocketAddr;
use std::time::Duration;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use topology::model::rfc3339;
use topology::{HostId, Timestamp};
use utoipa::ToSchema;

/// The state of the mesh at one moment. Send a new report when something changes, but at most once a second, because byte
/// counts and ages change all the time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MeshReport {
    /// Time of this report by the local clock. All ages refer to it.
    #[serde(rename = "time", with = "rfc3339")]
    pub at: Timestamp,
    /// The local peer.
    pub mesh: LocalPeerReport,
    /// Names and addresses used to find peers, with their results.
    pub discovery: Vec<DiscoveryNameReport>,
    /// All known peers in any order, including the local one. A service does not list its own peer.
    pub peers: Vec<PeerReport>,
}

/// The local peer's part of the mesh. The default describes a peer without a mesh.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct LocalPeerReport {
    /// `true` if the mesh has no secret, so that anyone with a private or allowed address can join.
    pub open: bool,
    /// Addresses on which the peer listens.
    #[schema(value_type = Vec<String>)]
    pub listen: Vec<SocketAddr>,
    /// Number of the current run of the peer.
    pub epoch: u64,
    /// Number of versions that this run has published.
    pub version: u64,
    /// Number of changes of this host that wait, because it has used up its share of the mesh.
    #[serde(default)]
    pub waiting_changes: usize,
    /// Time for which the oldest of these changes has waited.
    #[serde(default, rename = "waitingMs", serialize_with = "write_whole_ms", deserialize_with = "read_whole_ms")]
    #[schema(value_type = u64)]
    pub waiting: Duration,
    /// Problems that a person must solve, one sentence each. Examples: another machine uses this peer's key, the DNS name
    /// cannot be registered, or a peer with another secret tried to connect.
    pub problems: Vec<String>,
    /// The service that this peer uses. `None` if it connects directly to other peers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<ServiceReport>,
}

/// The connection to a service. The cause of a failure is in [`LocalPeerReport::problems`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ServiceReport {
    /// Address of the service.
    pub url: String,
    /// Whether the connection is open.
    pub connected: bool,
}

/// A name or address that is used to find peers, and the result of its last lookup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct DiscoveryNameReport {
    /// The name as it was configured.
    pub name: String,
    /// Result of the last lookup, as text.
    pub state: String,
    /// Addresses that the name resolves to.
    #[schema(value_type = Vec<String>)]
    pub addresses: Vec<SocketAddr>,
}

/// A peer of the mesh.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PeerReport {
    /// The peer ID, which also identifies its host.
    pub id: HostId,
    /// Name of the host. Empty while unknown.
    pub host: String,
    /// Addresses at which the peer says it can be reached.
    #[schema(value_type = Vec<String>)]
    pub addresses: Vec<SocketAddr>,
    /// Program and version, such as `scope/0.1.0`. Empty while unknown.
    pub agent: String,
    /// Whether the peer seems to be alive.
    pub life: ReportedLiveness,
    /// Time since the last sign of life, direct or through other peers. Zero for the local peer.
    #[serde(rename = "lastHeardMs", serialize_with = "write_whole_ms", deserialize_with = "read_whole_ms")]
    #[schema(value_type = u64)]
    pub silence: Duration,
    /// Number of versions of the peer's facts that exist but have not arrived here.
    pub lag: u64,
    /// Milliseconds by which the clock of the peer is ahead of the local clock. `None` if it was not measured, because the
    /// two clocks seem to agree.
    pub clock_ahead_ms: Option<i64>,
    /// The direct connection to this peer, if there is one. In a large mesh, most peers are connected only through other
    /// peers.
    pub link: Option<PeerLinkReport>,
    /// Number of the peer's current run.
    pub epoch: u64,
    /// Newest version of the peer's facts that has arrived here.
    pub version: u64,
    /// Whether this is the local peer.
    pub is_self: bool,
}

/// Whether a peer seems to be alive; see [`topology::HostLiveness`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum ReportedLiveness {
    /// Its liveness messages arrive.
    #[default]
    Live,
    /// Some liveness messages are missing.
    Suspect,
    /// It has been silent for a long time.
    Gone,
}

/// A direct connection to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PeerLinkReport {
    /// Remote address.
    #[schema(value_type = String)]
    pub address: SocketAddr,
    /// Which side opened the connection.
    pub direction: LinkDirection,
    /// Round-trip time. `None` until it has been measured.
    #[serde(rename = "rttMs", serialize_with = "write_ms", deserialize_with = "read_ms")]
    #[schema(value_type = Option<f64>)]
    pub rtt: Option<Duration>,
    /// Bytes received.
    pub bytes_in: u64,
    /// Bytes sent.
    pub bytes_out: u64,
}

/// Which side opened a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum LinkDirection {
    /// The remote peer opened it.
    Incoming,
    /// The local peer opened it.
    Outgoing,
}

/// Number of peers in each state, including the local peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LivenessCounts {
    /// Peers that are [`ReportedLiveness::Live`].
    pub live: usize,
    /// Peers that are [`ReportedLiveness::Suspect`].
    pub suspect: usize,
    /// Peers that are [`ReportedLiveness::Gone`].
    pub gone: usize,
}

impl MeshReport {
    /// Counts the peers by state.
    #[must_use]
    pub fn lives(&self) -> LivenessCounts {
        let mut lives = LivenessCounts::default();
        for peer in &self.peers {
            match peer.life {
                ReportedLiveness::Live => lives.live += 1,
                ReportedLiveness::Suspect => lives.suspect += 1,
                ReportedLiveness::Gone => lives.gone += 1,
            }
        }
        lives
    }

    /// Time of the last sign of life of a peer, by the local clock. `None` if the mesh does not know the peer.
    #[must_use]
    pub fn last_seen(&self, id: &HostId) -> Option<Timestamp> {
        let peer = self.peers.iter().find(|peer| peer.id == *id)?;
        Some(Timestamp(self.at.0.saturating_sub(to_ms(peer.silence))))
    }

    /// The response of `/api/peers`. The local peer is first. The other peers are sorted by liveness, then by host name.
    #[must_use]
    pub fn sorted(&self) -> Self {
        let mut sorted = self.clone();
        sorted.peers.sort_by(|a, b| {
            let order = |peer: &PeerReport| (Reverse(peer.is_self), peer.life);
            order(a).cmp(&order(b)).then_with(|| (&a.host, &a.id).cmp(&(&b.host, &b.id)))
        });
        sorted
    }
}

fn to_ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

fn write_whole_ms<S: Serializer>(time: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_u64(to_ms(*time))
}

fn read_whole_ms<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    u64::deserialize(deserializer).map(Duration::from_millis)
}

/// Milliseconds with three decimals, because a round trip within a rack takes less than one millisecond.
fn write_ms<S: Serializer>(time: &Option<Duration>, serializer: S) -> Result<S::Ok, S::Error> {
    let rounded = |time: Duration| (time.as_secs_f64() * 1e6).round() / 1e3;
    time.map(rounded).serialize(serializer)
}

fn read_ms<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
    let ms = Option::<f64>::deserialize(deserializer)?;
    ms.map(|ms| Duration::try_from_secs_f64(ms / 1e3)).transpose().map_err(D::Error::custom)
}
