//! Aggregates of flows with Internet addresses.
//!
//! A public server has thousands of clients, but the map shows one node for all of them. So a host publishes only a few
//! of these flows with their addresses. For the others it publishes one **aggregate** for each owner, direction, protocol and
//! port. An aggregate is an ordinary [`Flow`](crate::model::fact::Flow) with a reserved remote address, and its edge always leads to the
//! Internet. The single addresses stay on their host. Details fetch them as [`AggregatedAddresses`].
//!
//! [`InternetAddresses`] tells a host which addresses it may put into an aggregate.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::cluster::claims::AddressClaims;
use crate::cluster::resolve::NetworkCounts;
use crate::model::address::{self, IpNetwork};
use crate::model::fact::FlowKey;
use crate::model::id::{HostId, Timestamp};
use crate::model::metrics::Counters;
use crate::model::services::{Service, ServiceCatalog, ServiceRule};

/// Maximum number of addresses that a host lists for one aggregate.
pub const LISTED_PER_AGGREGATE_MAX: usize = 100;

/// Maximum number of aggregates that a host lists, and maximum number of addresses in all of them.
pub const LISTED_MAX: usize = 1000;

/// The text that people see instead of the address of an aggregate.
pub const OTHER_ADDRESSES: &str = "other addresses";

/// The remote addresses of aggregates. No machine has them, because routers discard `100::/64` (RFC 6666).
const AGGREGATE_NETWORK: Ipv6Addr = Ipv6Addr::new(0x100, 0, 0, 0, 0, 0, 0, 0);

/// The remote address of an aggregate. `published_port` is the port that the clients connected to, if address translation
/// replaced it. It is part of the address, so that two published ports of one server have an aggregate each.
#[must_use]
pub fn aggregate_address(published_port: Option<u16>) -> IpAddr {
    Ipv6Addr::from_bits(AGGREGATE_NETWORK.to_bits() | u128::from(published_port.unwrap_or(0))).into()
}

/// Whether a flow with this remote address is an aggregate.
#[must_use]
pub fn is_aggregate(remote: IpAddr) -> bool {
    matches!(remote, IpAddr::V6(v6) if v6.to_bits() >> u16::BITS == AGGREGATE_NETWORK.to_bits() >> u16::BITS)
}

/// Decides which addresses belong to the node of the Internet, by the facts of all hosts.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(from = "InternetRules", into = "InternetRules")]
pub struct InternetAddresses {
    /// Public addresses and networks of the cluster.
    cluster: NetworkCounts,
    pub(crate) services: Arc<ServiceCatalog>,
    /// The source of `services`.
    pub(crate) rules: Arc<[ServiceRule]>,
}

/// The serialized form of [`InternetAddresses`].
#[derive(Serialize, Deserialize)]
struct InternetRules {
    networks: BTreeSet<IpNetwork>,
    rules: Arc<[ServiceRule]>,
}

impl From<InternetAddresses> for InternetRules {
    fn from(addresses: InternetAddresses) -> Self {
        Self { networks: addresses.cluster.networks(), rules: addresses.rules }
    }
}

impl From<InternetRules> for InternetAddresses {
    fn from(InternetRules { mut networks, rules }: InternetRules) -> Self {
        networks.retain(|(address, prefix)| *prefix <= if address.is_ipv4() { 32 } else { 128 });
        let mut cluster = NetworkCounts::default();
        cluster.update(&BTreeSet::new(), &networks);
        Self { cluster, services: Arc::new(ServiceCatalog::with(&*rules).0), rules }
    }
}

impl InternetAddresses {
    /// Whether an address with these DNS names is public, and belongs neither to the cluster nor to a known service.
    #[must_use]
    pub fn contains(&self, address: IpAddr, names: &[&str]) -> bool {
        let address = address.to_canonical();
        let is_public = !(address.is_loopback() || address::is_link_scoped(address) || address::is_private(address));
        is_public && !self.cluster.have(address) && self.services.find(address, names).is_none()
    }

    /// The known service at an address with these DNS names.
    #[must_use]
    pub fn service(&self, address: IpAddr, names: &[&str]) -> Option<Arc<Service>> {
        self.services.find(address, names)
    }

    /// Replaces the claims of a host. `this` stays the same pointer unless the host's public addresses changed.
    pub(crate) fn replace_claims(this: &mut Arc<Self>, old: &AddressClaims, new: &AddressClaims) {
        let old = public_networks(old);
        let new = public_networks(new);
        if old != new {
            Arc::make_mut(this).cluster.update(&old, &new);
        }
    }
}

/// The public networks of a host. A single address is a network with the longest prefix.
fn public_networks(claims: &AddressClaims) -> BTreeSet<IpNetwork> {
    let addresses = claims.indexed_addresses().map(|address| address::network(address, u8::MAX));
    let is_public = |(first, prefix): &IpNetwork| address::private_block(*first).is_none_or(|block| block.1 > *prefix);
    addresses.chain(claims.local.iter().copied()).filter(is_public).collect()
}

/// The addresses in the aggregates of one host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AggregatedAddresses {
    /// At most [`LISTED_MAX`] aggregates.
    pub aggregates: Vec<AggregateContent>,
}

/// The addresses that were fetched from other hosts, and from this one.
pub type FetchedAddresses = BTreeMap<HostId, Arc<AggregatedAddresses>>;

/// The content of one aggregate. `addresses` and `rest` together are the whole aggregate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AggregateContent {
    /// The key of the aggregate's flow.
    pub flow: FlowKey,
    /// The most important addresses, the most important one first.
    pub addresses: Vec<(IpAddr, AggregatedTraffic)>,
    /// Number of further addresses that the host knows.
    pub more: u32,
    /// The traffic of all other addresses, including those that the host has forgotten.
    pub rest: AggregatedTraffic,
}

/// The traffic of a part of an aggregate, from the side of the aggregate's owner.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct AggregatedTraffic {
    /// Number of open connections.
    pub open: u32,
    /// Number of connections that ended in the last 15 seconds.
    pub ended: u32,
    /// Number of all connections, including open ones.
    pub opened: u32,
    /// Bytes per second that the owner sent.
    pub sent: u64,
    /// Bytes per second that the owner received.
    pub received: u64,
    /// Smoothed round trip time in microseconds; 0 if unknown.
    pub rtt_micros: u32,
    /// The totals of the owner.
    #[serde(flatten)]
    pub counters: Counters<u32>,
    /// Whether the last connection ended more than a few seconds ago.
    pub fading: bool,
    /// When the first connection was seen, by the clock of its host.
    pub first_seen: Timestamp,
    /// When a connection was last seen, by the clock of its host.
    pub last_seen: Timestamp,
}

impl AggregatedAddresses {
    /// Applies our limits to the response of another host. Drops each aggregate that exceeds a limit, because a part of its
    /// addresses would not add up to the aggregate.
    #[must_use]
    pub fn bounded(mut self) -> Self {
        let mut room = LISTED_MAX;
        self.aggregates.truncate(LISTED_MAX);
        self.aggregates.retain(|aggregate| {
            let fits = aggregate.addresses.len() <= room.min(LISTED_PER_AGGREGATE_MAX);
            room -= if fits { aggregate.addresses.len() } else { 0 };
            fits
        });
        self.aggregates.shrink_to_fit();
        self
    }
}
