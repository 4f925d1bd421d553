//! Registers this peer in the weaveDNS of its host, with weaveDNS's HTTP API: `PUT /name/{id}/{ip}` and `DELETE`.
//!
//! Most hosts have no weaveDNS, so it is normal that nothing responds. Peers do not remove the entries of dead peers,
//! because weaveDNS deletes an entry only on the host where it was added. If Weave no longer runs on a host, weaveDNS
//! itself drops all entries of that host.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::pin::pin;
use std::time::Duration;

use http_body_util::Full;
use hyper::body::Bytes;
use hyper::header::{CONNECTION, CONTENT_TYPE, HOST};
use hyper::{Method, Request, StatusCode};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use super::dns::{Config, WeaveConfig};
use super::status::{DiscoveryStatus, RegistrationStatus, WeaveError};
use super::{MeshAddresses, WITHDRAW_WITHIN, dns_records};

/// Interval at which the registration is repeated. weaveDNS may have been started later, or may have lost its entries.
const PUT_EVERY: Duration = Duration::from_secs(60);

/// Timeout for one request. It is short, because weaveDNS runs on this host.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum number of registered addresses.
const ADDRESSES_MAX: usize = 64;

/// Keeps this peer registered in weaveDNS until `stop`, then removes the registration within [`WITHDRAW_WITHIN`].
pub(super) async fn run(
    config: &WeaveConfig,
    dns: &Config,
    mut view: watch::Receiver<MeshAddresses>,
    status: &watch::Sender<DiscoveryStatus>,
    stop: &CancellationToken,
) {
    let mut registrar = Registrar { config, dns, status, published: BTreeSet::new() };
    registrar.set_status(RegistrationStatus::Pending);
    let _ = stop.run_until_cancelled(registrar.keep(&mut view)).await;
    let published = std::mem::take(&mut registrar.published);
    if !published.is_empty() && timeout(WITHDRAW_WITHIN, registrar.delete_all(&published)).await == Ok(Ok(())) {
        registrar.set_status(RegistrationStatus::Withdrawn);
    }
}

struct Registrar<'a> {
    config: &'a WeaveConfig,
    dns: &'a Config,
    status: &'a watch::Sender<DiscoveryStatus>,
    /// Own addresses that may be registered in weaveDNS.
    published: BTreeSet<Ipv4Addr>,
}

impl Registrar<'_> {
    async fn keep(&mut self, view: &mut watch::Receiver<MeshAddresses>) {
        let mut is_view_kept_up = true;
        loop {
            let wanted = local(&view.borrow_and_update());
            if !wanted.is_empty() || !self.published.is_empty() {
                let registration = match self.publish(&wanted).await {
                    Ok(()) => self.done(&wanted),
                    Err(error) => RegistrationStatus::Failed(error),
                };
                self.report(&registration);
            }
            let mut again = pin!(sleep(PUT_EVERY));
            loop {
                tokio::select! {
                    () = &mut again => break,
                    changed = view.changed(), if is_view_kept_up => {
                        is_view_kept_up = changed.is_ok();
                        // The view also changes when other peers come and go, which does not matter here.
                        if local(&view.borrow_and_update()) != wanted {
                            break;
                        }
                    }
                }
            }
        }
    }

    /// Adds new addresses before it deletes old ones, because other peers need the new ones to find this peer.
    async fn publish(&mut self, local: &BTreeSet<Ipv4Addr>) -> Result<(), WeaveError> {
        let former: BTreeSet<Ipv4Addr> = self.published.difference(local).copied().collect();
        for ip in local {
            self.published.insert(*ip);
            self.request(Method::PUT, *ip, format!("fqdn={}.", self.dns.name)).await?;
        }
        self.delete_all(&former).await?;
        self.published.retain(|ip| local.contains(ip));
        Ok(())
    }

    /// Deletes addresses. If weaveDNS refuses to delete an address, it does not have the address, or will never delete
    /// it. Another attempt would not help, so a refusal counts as success.
    async fn delete_all(&self, ips: &BTreeSet<Ipv4Addr>) -> Result<(), WeaveError> {
        for ip in ips {
            match self.request(Method::DELETE, *ip, String::new()).await {
                Err(error @ WeaveError::Refused { .. }) => debug!(%ip, %error, "not deleted"),
                response => response?,
            }
        }
        Ok(())
    }

    async fn request(&self, method: Method, ip: Ipv4Addr, form: String) -> Result<(), WeaveError> {
        let server = self.config.http;
        let request = Request::builder()
            .method(method)
            .uri(format!("/name/{}/{ip}", path_segment(&self.config.id)))
            .header(HOST, server.to_string())
            .header(CONNECTION, "close")
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(Full::new(Bytes::from(form)))
            .expect("the path contains only letters, digits, `-`, `_`, `.` and `/`");
        match timeout(TIMEOUT, send(server, request)).await {
            Ok(Some(status)) if status.is_success() => Ok(()),
            Ok(Some(status)) => Err(WeaveError::Refused { server, status: status.as_u16() }),
            Ok(None) | Err(_) => Err(WeaveError::Absent { server }),
        }
    }

    fn done(&self, local: &BTreeSet<Ipv4Addr>) -> RegistrationStatus<WeaveError> {
        if local.is_empty() {
            return RegistrationStatus::Pending;
        }
        // weaveDNS does not store ports. Peers that look up this name use `Config::port` for all its addresses.
        let addresses = local.iter().map(|ip| SocketAddr::from((*ip, self.dns.port))).collect();
        RegistrationStatus::Done { server: self.config.http, addresses }
    }

    /// Sets the status, and logs it if it has changed.
    fn report(&self, registration: &RegistrationStatus<WeaveError>) {
        if self.set_status(registration.clone()) {
            match registration {
                RegistrationStatus::Done { server, addresses } => {
                    info!(%server, ?addresses, name = %self.dns.name, "registered in weaveDNS");
                }
                RegistrationStatus::Failed(error @ WeaveError::Refused { .. }) => {
                    warn!(%error, "not registered in weaveDNS, will retry");
                }
                RegistrationStatus::Failed(error @ WeaveError::Absent { .. }) => debug!(%error),
                RegistrationStatus::Off | RegistrationStatus::Pending | RegistrationStatus::Withdrawn => {}
            }
        }
    }

    /// Returns whether the status has changed.
    fn set_status(&self, registration: RegistrationStatus<WeaveError>) -> bool {
        self.status.send_if_modified(|status| {
            let is_new = status.weave != registration;
            status.weave = registration;
            is_new
        })
    }
}

/// Sends one request on its own connection. `None` if no HTTP server responds.
async fn send(server: SocketAddr, request: Request<Full<Bytes>>) -> Option<StatusCode> {
    let stream = TcpStream::connect(server).await.ok()?;
    http1::send(stream, request).await.ok().map(|response| response.status())
}

/// Own addresses that weaveDNS can store. It does not support IPv6.
fn local(view: &MeshAddresses) -> BTreeSet<Ipv4Addr> {
    let registrable = view.local.iter().filter(|address| dns_records::is_registrable(address));
    let v4 = registrable.filter_map(|address| match address.ip().to_canonical() {
        IpAddr::V4(ip) => Some(ip),
        IpAddr::V6(_) => None,
    });
    v4.take(ADDRESSES_MAX).collect()
}

/// Makes an id safe for a URL path: keeps only letters, digits, `-` and `_`.
fn path_segment(id: &str) -> String {
    id.chars().filter(|c| c.is_ascii_alphanumeric() || "-_".contains(*c)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ipv4_addresses_that_other_hosts_can_reach_are_registered() {
        let view = MeshAddresses {
            local: ["10.0.0.5:4030", "10.0.0.5:4031", "[2001:db8::5]:4030", "127.0.0.1:4030", "[::ffff:10.0.0.6]:1"]
                .iter()
                .map(|address| address.parse().unwrap())
                .collect(),
            ..MeshAddresses::default()
        };
        assert_eq!(local(&view), BTreeSet::from([Ipv4Addr::new(10, 0, 0, 5), Ipv4Addr::new(10, 0, 0, 6)]));
    }

    #[test]
    fn an_id_cannot_change_the_rest_of_the_path() {
        for (id, want) in [("12D3KooW-a_b", "12D3KooW-a_b"), ("../a b?c#d%2f\n", "abcd2f"), ("", "")] {
            assert_eq!(path_segment(id), want, "{id:?}");
        }
    }
}
