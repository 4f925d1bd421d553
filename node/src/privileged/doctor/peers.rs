//! Checks that the names of other peers resolve, and that connections to each of them work in both directions.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use gossip::identity::secret::ClusterSecret;
use gossip_net::discovery::{self, LookupOutcome, LookupStatus, dns::MeshName};
use gossip_net::swarm::{DialError, PeerCheck, RemoteTime, check_path};
use limits::UntrustedAddresses;
use topology::Timestamp;
use topology::model::clock_offset::ClockMeasurement;

use super::{Check, CheckStatus, OwnPort};
use crate::shared::interfaces::read_interfaces;

/// Maximum number of addresses that are dialled at the same time.
const DIALS_MAX: usize = 256;

/// Maximum number of addresses that one line lists.
const LISTED_MAX: usize = 3;

/// Number of readings of a clock. The one with the shortest round trip is the most exact.
const CLOCK_READINGS: usize = 3;

/// Looks up the PEER arguments and the mesh's name. Returns the checks, and the addresses of each name that has some.
/// Adds the same exceptions to `untrusted` as a peer does.
pub async fn check_names(
    config: &discovery::Config,
    untrusted: &UntrustedAddresses,
) -> (Vec<Check>, Vec<Vec<SocketAddr>>) {
    read_interfaces(untrusted);
    // Most networks do not have the usual name. But a person who has configured DNS expects it to work.
    let needs_name = config.dns.as_ref().is_some_and(|dns| dns.server.is_some() || dns.name != MeshName::default());
    let registers = config.dns.as_ref().is_some_and(|dns| dns.update_key.is_some());
    let mut checks = Vec::new();
    let mut found = Vec::new();
    for LookupStatus { name, is_mesh, outcome, .. } in discovery::look_up_once(config).await {
        let text = format!("{name}: {outcome}");
        match outcome {
            LookupOutcome::Literal => found.extend(name.parse().map(|address| vec![address])),
            LookupOutcome::Found { addresses, .. } => {
                checks.push(CheckStatus::Ok.of("name", text));
                found.push(addresses);
            }
            LookupOutcome::Failed { error, .. } if is_mesh && registers && error.is_unknown_name() => {
                checks.push(CheckStatus::Ok.of("name", format!("{text}: the first peer will register it")));
            }
            _ if is_of_kubernetes(&name) && std::env::var_os("KUBERNETES_SERVICE_HOST").is_none() => {
                let advice = "only pods can resolve it: run `kubectl -n scope exec daemonset/scope -- scope doctor`";
                checks.push(CheckStatus::Unused.of("name", format!("{name}: {advice}")));
            }
            _ if is_mesh && !needs_name => checks.push(CheckStatus::Unused.of("name", text)),
            _ if is_mesh => {
                let advice = "check --dns-server, and add a record for each host or give --dns-update-key-file";
                checks.push(CheckStatus::Failed.of("name", format!("{text}: {advice}")));
            }
            _ => checks.push(CheckStatus::Failed.of("name", format!("{text}: check the spelling, or give an address"))),
        }
        if !is_mesh && let Some(addresses) = found.last() {
            untrusted.set_named_peer(found.len(), addresses.iter().map(SocketAddr::ip));
        }
    }
    (checks, found)
}

/// Whether a name, which can have a port, is that of a Kubernetes Service.
fn is_of_kubernetes(name: &str) -> bool {
    name.split(['.', ':']).nth(2) == Some("svc")
}

/// Checks the peers at the addresses of one name. An address that does not respond is only a warning if another one does.
pub async fn check_addresses(
    addresses: &[SocketAddr],
    secret: Option<&ClusterSecret>,
    untrusted: &UntrustedAddresses,
    own: Option<&OwnPort>,
) -> Vec<Check> {
    let dial = |address: SocketAddr| async move {
        if untrusted.contains(address.ip()) {
            return (address, Err(DialError::Untrusted(address.ip())));
        }
        let checks = match PeerCheck::connect(address, secret).await {
            Ok(peer) => Ok((peer.is_on_this_host(), check_peer(peer, address, secret, own).await)),
            Err(error) => Err(error),
        };
        (address, checks)
    };
    let results: Vec<_> = stream::iter(addresses.iter().copied()).map(dial).buffered(DIALS_MAX).collect().await;
    let mut checks = Vec::new();
    let mut has_peer = false;
    let mut failed = BTreeMap::<DialError, Vec<SocketAddr>>::new();
    for (address, result) in results {
        match result {
            Ok((is_local, of_peer)) => {
                checks.extend(of_peer);
                has_peer |= !is_local;
            }
            Err(error) => failed.entry(error).or_default().push(address),
        }
    }
    checks.extend(failed.iter().map(|(error, addresses)| failed_dial(error, addresses, secret, has_peer)));
    checks
}

fn failed_dial(error: &DialError, addresses: &[SocketAddr], secret: Option<&ClusterSecret>, has_peer: bool) -> Check {
    let port = addresses.first().map_or(discovery::MESH_PORT, SocketAddr::port);
    let verdict = if has_peer { CheckStatus::Warning } else { CheckStatus::Failed };
    let advice = match error {
        DialError::Untrusted(host) | DialError::NotAllowed { by: host, .. } => {
            // A dual-stack host needs only its private address.
            let verdict = if has_peer && host.is_ipv6() { CheckStatus::Unused } else { verdict };
            return verdict.of("way there", error.to_string());
        }
        DialError::Secret if secret.is_none() => {
            let text =
                "has a secret, but this check has none: give the same --secret-file to all peers and to `scope doctor`";
            return CheckStatus::Failed.of("secret", format!("{} {text}", listed(addresses)));
        }
        DialError::Secret => return CheckStatus::Failed.of("secret", format!("{}: {error}", listed(addresses))),
        DialError::Refused => format!("start `scope launch` there, or let its firewall accept TCP port {port}"),
        DialError::Timeout => format!("check that the host runs, and open TCP port {port} in the firewalls on the way"),
        DialError::Unreachable => "check that the host runs, and the routes of this host".to_owned(),
        DialError::Other(_) => "check the address, and the firewall of this host".to_owned(),
        _ => {
            format!("check the port, usually {}, and run the same version of scope on both hosts", discovery::MESH_PORT)
        }
    };
    verdict.of("way there", format!("{}: {error}: {advice}", listed(addresses)))
}

fn listed(addresses: &[SocketAddr]) -> String {
    let first: Vec<String> = addresses.iter().take(LISTED_MAX).map(ToString::to_string).collect();
    match addresses.len() - first.len() {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}

/// The checks of a peer that has responded.
async fn check_peer(
    mut peer: PeerCheck,
    address: SocketAddr,
    secret: Option<&ClusterSecret>,
    own: Option<&OwnPort>,
) -> Vec<Check> {
    let has_our_key = own.is_some_and(|own| own.peer == peer.peer() || own.stored_peer == Some(peer.peer()));
    if has_our_key && peer.is_on_this_host() {
        return vec![CheckStatus::Unused.of("way there", format!("{address} is this host"))];
    }
    let mut checks = vec![CheckStatus::Ok.of("way there", format!("{address} responds"))];
    if has_our_key {
        let text = "has the key of this host. If it is another host, a state directory was copied: the peer that starts last \
                    takes a new key, so start or restart the peer on the copy";
        checks.push(CheckStatus::Warning.of("key", format!("{address} {text}")));
    }
    checks.push(match secret {
        Some(_) => CheckStatus::Ok.of("secret", format!("{address} has the same secret")),
        None => {
            CheckStatus::Unused.of("secret", format!("{address} has no secret either: `scope secret new` creates one"))
        }
    });
    checks.push(check_clock(&mut peer, address).await);
    let (way_back, packets) = tokio::join!(check_way_back(peer, address, own), check_packets(address));
    checks.extend(way_back.into_iter().chain([packets]));
    checks
}

async fn check_clock(peer: &mut PeerCheck, address: SocketAddr) -> Check {
    let timestamp = |since_1970: Duration| Timestamp(u64::try_from(since_1970.as_millis()).unwrap_or(u64::MAX));
    let mut readings = Vec::new();
    while readings.len() < CLOCK_READINGS
        && let Ok(RemoteTime { asked_at, response, round_trip }) = peer.time().await
    {
        readings.push(ClockMeasurement::of_round_trip(timestamp(asked_at), timestamp(response), round_trip));
    }
    let host = address.ip();
    match readings.into_iter().min_by_key(|reading| reading.error_ms) {
        Some(clock) if clock.is_wrong() => CheckStatus::Failed.of("clock", clock.problem(&host.to_string())),
        Some(clock) => {
            let difference_ms = clock.ahead_ms.unsigned_abs();
            CheckStatus::Ok.of("clock", format!("the clock of {host} differs by {difference_ms} ms"))
        }
        None => interrupted("clock", address),
    }
}

/// `None` if this host has no mesh port. The check of the port has then given the reason.
async fn check_way_back(peer: PeerCheck, address: SocketAddr, own: Option<&OwnPort>) -> Option<Check> {
    const SUBJECT: &str = "way back";
    let OwnPort { port, peer: us, advertised, .. } = own?;
    let host = address.ip();
    Some(match peer.dial_back(*port).await {
        // A peer dials only the address from which the query came.
        Ok((seen, _)) if !advertised.is_empty() && advertised.iter().all(|address| address.ip() != seen) => CheckStatus::Warning.of(
            SUBJECT,
            format!("{host} sees this host as {seen}, so it cannot test {}: check --advertise-addr", listed(advertised)),
        ),
        Ok((seen, reached)) if reached == Some(*us) => {
            CheckStatus::Ok.of(SUBJECT, format!("{host} reaches this host at {}", SocketAddr::new(seen, *port)))
        }
        Ok((seen, _)) => CheckStatus::Failed.of(
            SUBJECT,
            format!(
                "{host} cannot reach this host at {}: open TCP port {port} in the firewall, or forward a port in the router and \
                 name it with --advertise-addr. Until then, this host can only work with hosts that it can dial",
                SocketAddr::new(seen, *port)
            ),
        ),
        Err(_) => interrupted(SUBJECT, address),
    })
}

async fn check_packets(address: SocketAddr) -> Check {
    match check_path(address).await {
        Ok(None) => CheckStatus::Ok.of("MTU", format!("large packets pass to {} and back", address.ip())),
        Ok(Some(loss)) => CheckStatus::Failed.of("MTU", loss.to_string()),
        Err(_) => interrupted("MTU", address),
    }
}

fn interrupted(subject: &str, address: SocketAddr) -> Check {
    CheckStatus::Failed
        .of(subject, format!("{address} has stopped responding: the network may lose packets, so try again"))
}
