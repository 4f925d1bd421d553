//! The status of discovery as plain data, for logs, the API and `scope status`.

use std::fmt;
use std::net::SocketAddr;
use std::time::Instant;

use outbound::dns::{LookupError, NameServer};

use super::dns_update::DnsUpdateError;

/// Status of all lookups and registrations.
#[derive(Clone, Debug, Default)]
pub struct DiscoveryStatus {
    /// The names that are looked up: the peers of the command line in their order, then the mesh's name.
    pub names: Vec<LookupStatus>,
    /// Registration of this peer in DNS (RFC 2136).
    pub dns: RegistrationStatus<DnsUpdateError>,
    /// Registration of this peer in weaveDNS.
    pub weave: RegistrationStatus<WeaveError>,
}

/// Status of one name.
#[derive(Clone, Debug)]
pub struct LookupStatus {
    /// The name as it was given, with its port. The mesh's name has no port.
    pub name: String,
    /// Whether this is the name that all peers share. Most DNS servers do not know it, which is normal.
    pub is_mesh: bool,
    /// Result of the last lookup.
    pub outcome: LookupOutcome,
    /// When the next lookup is due. `None` for a name until its first lookup has ended, and always `None` for an address.
    pub next_lookup: Option<Instant>,
}

/// Result of a lookup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LookupOutcome {
    /// The first lookup has not ended yet.
    Pending,
    /// The name is an address and needs no lookup.
    Literal,
    /// The name has these addresses.
    Found {
        /// With ports, sorted, without duplicates.
        addresses: Vec<SocketAddr>,
        /// The server that answered.
        server: NameServer,
    },
    /// The lookup failed.
    Failed {
        /// The error.
        error: LookupError,
        /// Number of failures since the last success.
        failures: u32,
    },
}

/// Status of a registration. `E` is the type of its errors.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum RegistrationStatus<E> {
    /// Not configured.
    #[default]
    Off,
    /// Not registered yet, or this peer has no address that other hosts can reach.
    Pending,
    /// The server has these addresses of this peer.
    Done {
        /// The server's address.
        server: SocketAddr,
        /// Sorted.
        addresses: Vec<SocketAddr>,
    },
    /// The registration failed and will be retried.
    Failed(E),
    /// The registration was removed at exit.
    Withdrawn,
}

/// Why this peer is not registered in weaveDNS.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WeaveError {
    /// No weaveDNS answers, as on most hosts.
    #[error("no weaveDNS answers at {server}")]
    Absent {
        /// The address at which weaveDNS was expected.
        server: SocketAddr,
    },
    /// weaveDNS, or another program at this address, refused the registration.
    #[error("weaveDNS at {server} answered with status {status}")]
    Refused {
        /// The address of the program that refused.
        server: SocketAddr,
        /// HTTP status code.
        status: u16,
    },
}

impl fmt::Display for LookupOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LookupOutcome::Pending => f.write_str("being looked up"),
            LookupOutcome::Literal => f.write_str("an address"),
            LookupOutcome::Found { addresses, server } => {
                write_addresses(f, addresses)?;
                write!(f, " from {server}")
            }
            LookupOutcome::Failed { error, .. } => error.fmt(f),
        }
    }
}

impl<E: fmt::Display> fmt::Display for RegistrationStatus<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RegistrationStatus::Off => f.write_str("off"),
            RegistrationStatus::Pending => f.write_str("not registered yet"),
            RegistrationStatus::Done { server, addresses } => {
                write_addresses(f, addresses)?;
                write!(f, " at {server}")
            }
            RegistrationStatus::Failed(error) => error.fmt(f),
            RegistrationStatus::Withdrawn => f.write_str("withdrawn"),
        }
    }
}

/// Writes the first few addresses, and the number of addresses that are left out.
fn write_addresses(f: &mut fmt::Formatter<'_>, addresses: &[SocketAddr]) -> fmt::Result {
    const SHOWN: usize = 4;
    for (index, address) in addresses.iter().take(SHOWN).enumerate() {
        let separator = if index > 0 { ", " } else { "" };
        write!(f, "{separator}{address}")?;
    }
    match addresses.len().checked_sub(SHOWN) {
        Some(more) if more > 0 => write!(f, " and {more} more"),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_status_has_a_readable_text() {
        let at = |last: u8| SocketAddr::from(([10, 0, 0, last], 4030));
        let server = at(1);
        let found = |count: u8| LookupOutcome::Found {
            addresses: (2..2 + count).map(at).collect(),
            server: NameServer::System,
        };
        let error = LookupError::UnknownName { server: NameServer::At(server) };
        let cases = [
            (LookupOutcome::Pending.to_string(), "being looked up"),
            (found(1).to_string(), "10.0.0.2:4030 from the system's resolver"),
            (
                found(4).to_string(),
                "10.0.0.2:4030, 10.0.0.3:4030, 10.0.0.4:4030, 10.0.0.5:4030 from the system's resolver",
            ),
            (
                found(6).to_string(),
                "10.0.0.2:4030, 10.0.0.3:4030, 10.0.0.4:4030, 10.0.0.5:4030 and 2 more from the system's resolver",
            ),
            (
                LookupOutcome::Failed { error, failures: 3 }.to_string(),
                "the DNS server 10.0.0.1:4030 does not know this name",
            ),
            (
                RegistrationStatus::<WeaveError>::Done { server, addresses: vec![at(2)] }.to_string(),
                "10.0.0.2:4030 at 10.0.0.1:4030",
            ),
            (
                RegistrationStatus::Failed(WeaveError::Absent { server }).to_string(),
                "no weaveDNS answers at 10.0.0.1:4030",
            ),
        ];
        for (got, want) in cases {
            assert_eq!(got, want);
        }
    }
}
