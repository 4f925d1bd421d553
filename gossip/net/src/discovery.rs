//! Discovery: finds the addresses of other peers, and registers the addresses of this peer.
//!
//! ```text
//!   PEERS of the command line ─┐
//!                              ├─ repeated lookups ──▶ addresses ──▶ the mesh dials them
//!   scope.weave.local ─────────┘
//!        ▲
//!        ├─ RFC 2136 updates, signed with TSIG: add the records of this peer, remove those of dead peers
//!        └─ weaveDNS's HTTP API: adds the addresses of this peer
//! ```
//!
//! A peer needs discovery only to join the mesh. Inside the mesh, peers exchange their addresses. Errors here are not
//! fatal: a name that does not resolve today may resolve tomorrow, and most hosts have neither a DNS zone for the mesh
//! nor weaveDNS (the DNS server of Weave Net). So everything is retried for ever, and [`DiscoveryStatus`] contains the
//! errors.
//!
//! DNS records do not expire. A peer that exits removes its own records. If a peer crashes, the surviving peers remove
//! its records. Each survivor first waits for a random time, so usually only one of them has to remove the records.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use limits::UntrustedAddresses;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

// Names, addresses and keys that the user configures.
pub mod dns;
mod key_file;
mod peer_address;

// Lookup of names.
mod interface;
mod lookup;
mod lookup_schedule;

// Registration of this peer's addresses.
mod dns_records;
mod dns_registration;
mod dns_update;
mod weave_dns;

mod status;

pub use dns_update::DnsUpdateError;
pub use key_file::{InvalidTsigKey, KeyFileError, TsigKey};
pub use outbound::dns::{LookupError, NameServer};
pub use peer_address::{InvalidPeerAddress, MESH_PORT, PeerAddress, PeerHost};
pub use status::{DiscoveryStatus, LookupOutcome, LookupStatus, RegistrationStatus, WeaveError};

/// Timeout for removing this peer's registrations at exit.
const WITHDRAW_WITHIN: Duration = Duration::from_secs(1);

/// Names to look up and to register.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Config {
    /// Peers from the command line.
    pub peers: Vec<PeerAddress>,
    /// The name that all peers share. `None`: this peer looks up and registers no shared name.
    pub dns: Option<dns::Config>,
}

/// The addresses that the mesh knows. Discovery registers the addresses of this peer, and removes the DNS records of dead
/// peers. Addresses that other hosts cannot reach, such as loopback addresses, are not registered.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MeshAddresses {
    /// Addresses of this peer, as it reports them to other peers. At most 128 are registered by RFC 2136 updates, and at
    /// most 64 in weaveDNS.
    pub local: BTreeSet<SocketAddr>,
    /// Addresses of other live peers. Their records are kept.
    pub live: BTreeSet<SocketAddr>,
    /// Addresses of dead peers, which have been silent for too long. Their records are removed. Peers
    /// with the same IP address and different ports share records. These stay while a peer in `local` or `live` needs them.
    /// While an address stays in this set, its records are removed only once.
    pub gone: BTreeSet<SocketAddr>,
}

/// Looks up each name once, in the same way as [`run`]. Returns the peers of the command line in their order, then the mesh's name.
pub async fn look_up_once(config: &Config) -> Vec<LookupStatus> {
    lookup::once(&lookup::targets(config)).await
}

/// Looks up and registers names until `stop` is cancelled. Then removes this peer's registrations, within a second.
///
/// Each successful lookup sends all its addresses to `found`, even if they are the same as before. The receiver knows
/// which of the addresses are already dialled. A slow lookup also sends its first addresses before it ends.
/// If the receiver is slow, the lookups wait for it. If the receiver is
/// dropped, the lookups of a name end when they next find addresses.
///
/// The addresses of [`Config::peers`] become exceptions of `untrusted` before they are sent.
///
/// `status` lists all names as soon as this function returns, so no reader takes this peer for one that seeks no others.
pub fn run(
    config: Config,
    untrusted: UntrustedAddresses,
    found: mpsc::Sender<Vec<SocketAddr>>,
    view: watch::Receiver<MeshAddresses>,
    status: watch::Sender<DiscoveryStatus>,
    stop: CancellationToken,
) -> impl Future<Output = ()> {
    let targets = lookup::targets(&config);
    status.send_replace(DiscoveryStatus { names: lookup::pending(&targets), ..DiscoveryStatus::default() });
    async move {
        let look_up = stop.run_until_cancelled(lookup::follow_all(&targets, &untrusted, &found, &status, &view));
        let register = async {
            if let Some(dns) = &config.dns
                && let Some(key) = &dns.update_key
            {
                dns_registration::run(dns, key, view.clone(), &status, &stop).await;
            }
        };
        let register_in_weave = async {
            if let Some(dns) = &config.dns
                && let Some(weave) = &dns.weave
            {
                weave_dns::run(weave, dns, view.clone(), &status, &stop).await;
            }
        };
        tokio::join!(look_up, register, register_in_weave);
    }
}
