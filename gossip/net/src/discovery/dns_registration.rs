//! Registers this peer in DNS by RFC 2136: adds its records, keeps them up to date, and removes them at exit. Also
//! removes the records of dead peers.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use hickory_client::proto::rr::{Name, Record};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use super::dns::Config;
use super::dns_update::{DnsConnection, DnsUpdateError};
use super::key_file::TsigKey;
use super::status::{DiscoveryStatus, RegistrationStatus};
use super::{MeshAddresses, WITHDRAW_WITHIN, dns_records, lookup_schedule};

/// Interval at which our records are written again. Peers that could not reach us, for example in a partition, may have
/// removed them.
const REFRESH_EVERY: Duration = Duration::from_secs(5 * 60);

/// Maximum delay before the records of a dead peer are removed. Each surviving peer waits for a random time, so that
/// the first one removes the records and the others find nothing to do.
const PRUNE_WITHIN: Duration = Duration::from_secs(3);

/// If a dead peer returns, it was perhaps only separated by a partition. Peers on the other side of the partition may
/// have removed our records. So we write our records again, after a random time between these two limits. The lower
/// limit is longer than [`PRUNE_WITHIN`], so removals that are still pending happen first.
const REPUBLISH_AFTER: Duration = Duration::from_secs(4);
const REPUBLISH_WITHIN: Duration = Duration::from_secs(8);

/// Maximum number of addresses in one update: the own addresses to register, or the addresses of dead peers to remove.
/// Each address has 3 records of about 100 bytes, so 128 addresses take about 38 KB. A DNS message can have 64 KiB.
const ADDRESSES_AT_ONCE: usize = 128;

/// Keeps this peer's records in DNS until `stop`, then removes them within [`WITHDRAW_WITHIN`].
pub(super) async fn run(
    config: &Config,
    key: &TsigKey,
    mut view: watch::Receiver<MeshAddresses>,
    status: &watch::Sender<DiscoveryStatus>,
    stop: &CancellationToken,
) {
    let mut registrar = Registrar::new(config, key, status);
    registrar.set_status(RegistrationStatus::Pending);
    registrar.plan(&view.borrow_and_update());
    // If `stop` cancels an update, it is unknown whether the server applied it. So `publish` adds the addresses to
    // `published` before it sends the update, and `withdraw` removes the records of all addresses in `published`.
    let _ = stop.run_until_cancelled(registrar.keep(&mut view)).await;
    let kept = view.borrow().live.clone();
    registrar.withdraw(&kept).await;
}

struct Registrar<'a> {
    config: &'a Config,
    key: &'a TsigKey,
    status: &'a watch::Sender<DiscoveryStatus>,
    /// Server and zone of the last update. The server is the configured DNS server. If none is configured, it is the
    /// primary server in the zone's SOA record. `None` before the first update and after a failure.
    home: Option<(SocketAddr, Name)>,
    /// Own addresses that may be in DNS.
    published: BTreeSet<SocketAddr>,
    /// Own addresses in the last [`MeshAddresses`].
    planned: BTreeSet<SocketAddr>,
    /// Addresses of dead peers whose records are known to be removed.
    pruned: BTreeSet<SocketAddr>,
    /// Addresses of dead peers in the last [`MeshAddresses`].
    gone_addresses: BTreeSet<SocketAddr>,
    /// Failures since the last success.
    failures: u32,
    publish_at: Instant,
    prune_at: Option<Instant>,
}

impl<'a> Registrar<'a> {
    fn new(config: &'a Config, key: &'a TsigKey, status: &'a watch::Sender<DiscoveryStatus>) -> Registrar<'a> {
        Registrar {
            config,
            key,
            status,
            home: None,
            published: BTreeSet::new(),
            planned: BTreeSet::new(),
            pruned: BTreeSet::new(),
            gone_addresses: BTreeSet::new(),
            failures: 0,
            publish_at: Instant::now(),
            prune_at: None,
        }
    }

    async fn keep(&mut self, view: &mut watch::Receiver<MeshAddresses>) {
        let mut is_view_kept_up = true;
        loop {
            tokio::select! {
                () = sleep_until(self.publish_at) => {
                    let now = view.borrow().clone();
                    self.publish(&now).await;
                }
                () = sleep_until(self.prune_at.unwrap_or(self.publish_at)), if self.prune_at.is_some() => {
                    let now = view.borrow().clone();
                    self.prune(&now).await;
                }
                changed = view.changed(), if is_view_kept_up => {
                    is_view_kept_up = changed.is_ok();
                    let now = view.borrow_and_update().clone();
                    self.plan(&now);
                }
            }
        }
    }

    /// Schedules the DNS updates that the new addresses in `view` require.
    fn plan(&mut self, view: &MeshAddresses) {
        // Compare `local` with `planned` and not with `published`, because `published` can differ from `local` after a
        // failed update. A comparison with `published` would let each change of another peer start a new attempt at once,
        // without the wait after a failure.
        let local = local(view);
        if local != self.planned {
            self.planned = local;
            self.publish_at = Instant::now();
        }
        // If a dead peer is back, a partition has perhaps ended. In that case, the peers on the other side have probably
        // removed our records.
        if !self.gone_addresses.is_disjoint(&view.live) {
            let jitter = (REPUBLISH_WITHIN - REPUBLISH_AFTER).mul_f64(rand::random());
            self.publish_at = self.publish_at.min(Instant::now() + REPUBLISH_AFTER + jitter);
        }
        self.gone_addresses.clone_from(&view.gone);
        self.pruned.retain(|address| view.gone.contains(address));
        if !self.gone(view).is_empty() && self.prune_at.is_none() {
            self.prune_at = Some(Instant::now() + PRUNE_WITHIN.mul_f64(rand::random()));
        }
    }

    /// Addresses of dead peers whose records may still exist, at most [`ADDRESSES_AT_ONCE`].
    fn gone(&self, view: &MeshAddresses) -> BTreeSet<SocketAddr> {
        view.gone.difference(&self.pruned).take(ADDRESSES_AT_ONCE).copied().collect()
    }

    async fn publish(&mut self, view: &MeshAddresses) {
        let local = local(view);
        let former: BTreeSet<SocketAddr> = self.published.difference(&local).copied().collect();
        if local.is_empty() && former.is_empty() {
            self.publish_at = Instant::now() + REFRESH_EVERY;
            self.set_status(RegistrationStatus::Pending);
            return;
        }
        self.published.extend(&local);
        let kept = local.union(&view.live).copied().collect();
        let written = self.write(&local, &former, &kept).await;
        let wait = if written.is_ok() { self.wait_after_success() } else { self.wait_after_failure() };
        self.publish_at = Instant::now() + wait;
        match written {
            Ok(server) => {
                let addresses: Vec<SocketAddr> = local.iter().copied().collect();
                self.published = local;
                self.report(&match addresses.is_empty() {
                    true => RegistrationStatus::Pending,
                    false => RegistrationStatus::Done { server, addresses },
                });
            }
            Err(error) => self.report(&RegistrationStatus::Failed(error)),
        }
    }

    async fn prune(&mut self, view: &MeshAddresses) {
        self.prune_at = None;
        let gone = self.gone(view);
        if gone.is_empty() {
            return;
        }
        let kept = local(view).union(&view.live).copied().collect();
        match self.remove_leftovers(&gone, &kept).await {
            Ok(removed) => {
                if removed > 0 {
                    info!(?gone, removed, "records of dead peers removed from DNS");
                }
                self.pruned.extend(&gone);
                self.prune_at = (!self.gone(view).is_empty()).then(Instant::now);
            }
            // This is only a debug message. A problem with the server also affects the update of our own records, and that
            // update logs a warning.
            Err(error) => {
                debug!(?gone, %error, "records of dead peers not removed from DNS");
                self.prune_at = Some(Instant::now() + self.wait_after_failure());
            }
        }
    }

    /// Removes the records that lead only to `gone`. Returns the number of removed records. It is 0 if another peer has
    /// already removed them.
    async fn remove_leftovers(
        &mut self,
        gone: &BTreeSet<SocketAddr>,
        kept: &BTreeSet<SocketAddr>,
    ) -> Result<usize, DnsUpdateError> {
        let mesh = &self.config.name;
        let (mut connection, zone) = self.connect().await?;
        let mut removed = Vec::new();
        for address in gone {
            let leftovers = dns_records::leading_only_to(*address, kept, mesh);
            if is_there(&mut connection, &leftovers).await? {
                removed.extend(leftovers);
            }
        }
        let count = removed.len();
        if count > 0 {
            connection.update(dns_records::update(&zone, Vec::new(), removed), self.key, mesh).await?;
        }
        self.home = Some((connection.server(), zone));
        Ok(count)
    }

    async fn withdraw(&mut self, kept: &BTreeSet<SocketAddr>) {
        if self.published.is_empty() {
            return;
        }
        let published = std::mem::take(&mut self.published);
        // Our own addresses are removed even if they are in `kept`.
        let kept = kept.difference(&published).copied().collect();
        match timeout(WITHDRAW_WITHIN, self.write(&BTreeSet::new(), &published, &kept)).await {
            Ok(Ok(server)) => {
                info!(%server, addresses = ?published, "own records removed from DNS");
                self.set_status(RegistrationStatus::Withdrawn);
            }
            Ok(Err(error)) => {
                debug!(%error, "own records not removed from DNS");
                self.set_status(RegistrationStatus::Failed(error));
            }
            Err(_) => debug!("own records not removed from DNS in time: other peers will remove them"),
        }
    }

    /// Adds the records of `added`, and removes the records of `removed` that no address in `kept` needs. Returns the
    /// server.
    async fn write(
        &mut self,
        added: &BTreeSet<SocketAddr>,
        removed: &BTreeSet<SocketAddr>,
        kept: &BTreeSet<SocketAddr>,
    ) -> Result<SocketAddr, DnsUpdateError> {
        let mesh = &self.config.name;
        let (mut connection, zone) = self.connect().await?;
        let added = added.iter().flat_map(|address| dns_records::leading_to(*address, mesh)).collect();
        let removed = removed.iter().flat_map(|address| dns_records::leading_only_to(*address, kept, mesh)).collect();
        connection.update(dns_records::update(&zone, added, removed), self.key, mesh).await?;
        let server = connection.server();
        self.home = Some((server, zone));
        Ok(server)
    }

    /// Connects to the server of the zone. After a failure, the server and the zone are looked up again.
    async fn connect(&mut self) -> Result<(DnsConnection, Name), DnsUpdateError> {
        if let Some((server, zone)) = self.home.take() {
            let connection = DnsConnection::open(server).await?;
            return Ok((connection, zone));
        }
        let server = match self.config.server {
            Some(server) => server,
            None => outbound::dns::primary(self.config.name.as_name())
                .await
                .map_err(|reason| DnsUpdateError::NoServer { name: self.config.name.to_string(), reason })?,
        };
        let mut connection = DnsConnection::open(server).await?;
        let zone = connection.zone_of(&self.config.name).await?;
        Ok((connection, zone))
    }

    fn wait_after_success(&mut self) -> Duration {
        self.failures = 0;
        REFRESH_EVERY
    }

    fn wait_after_failure(&mut self) -> Duration {
        self.failures = self.failures.saturating_add(1);
        lookup_schedule::after_failure(self.failures, rand::random())
    }

    /// Sets the status, and logs it if it has changed.
    fn report(&self, registration: &RegistrationStatus<DnsUpdateError>) {
        if self.set_status(registration.clone()) {
            match registration {
                RegistrationStatus::Done { server, addresses } => {
                    info!(%server, ?addresses, name = %self.config.name, "registered in DNS");
                }
                RegistrationStatus::Failed(error) => warn!(%error, "not registered in DNS, will retry"),
                RegistrationStatus::Off | RegistrationStatus::Pending | RegistrationStatus::Withdrawn => {}
            }
        }
    }

    /// Returns whether the status has changed.
    fn set_status(&self, registration: RegistrationStatus<DnsUpdateError>) -> bool {
        self.status.send_if_modified(|status| {
            let is_new = status.dns != registration;
            status.dns = registration;
            is_new
        })
    }
}

/// Own addresses that other hosts can reach.
fn local(view: &MeshAddresses) -> BTreeSet<SocketAddr> {
    view.local.iter().filter(|address| dns_records::is_registrable(address)).take(ADDRESSES_AT_ONCE).copied().collect()
}

/// Whether a dead peer's records may still exist. All records of a peer are removed together, so it is enough to query
/// the record at the peer's own name. The names that all peers share are not queried, because they may have too many
/// records for one message.
///
/// If another peer has the same IP address, `leftovers` has no record at the peer's own name. Then the records are
/// assumed to exist.
async fn is_there(connection: &mut DnsConnection, leftovers: &[Record]) -> Result<bool, DnsUpdateError> {
    let Some(own) = dns_records::at_its_own_name(leftovers) else {
        return Ok(!leftovers.is_empty());
    };
    let listed = connection.records(own.name.clone(), own.record_type()).await?;
    Ok(listed.iter().any(|record| record.data == own.data))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_relevant_changes_of_the_view_schedule_an_update() {
        let config = Config::new("id".to_owned());
        let key = "key k { algorithm hmac-sha256; secret \"c2VjcmV0\"; };".parse().unwrap();
        let status = watch::Sender::new(DiscoveryStatus::default());
        let cases: [(&str, MeshAddresses, bool, bool); 5] = [
            // columns: change, view, whether to publish now, whether to prune soon
            ("our first address", view(&["10.0.0.5:4030"], &[], &[]), true, false),
            ("another peer", view(&["10.0.0.5:4030"], &["10.0.0.6:4030"], &[]), false, false),
            ("an address that others cannot reach", view(&["10.0.0.5:4030", "127.0.0.1:4030"], &[], &[]), false, false),
            ("our second address", view(&["10.0.0.5:4030", "10.0.0.7:4030"], &[], &[]), true, false),
            ("a death", view(&["10.0.0.5:4030", "10.0.0.7:4030"], &[], &["10.0.0.6:4030"]), false, true),
        ];
        let mut registrar = Registrar::new(&config, &key, &status);
        let later = Instant::now() + REFRESH_EVERY;
        for (what, view, publishes, prunes) in cases {
            registrar.publish_at = later;
            registrar.plan(&view);
            assert_eq!(registrar.publish_at == Instant::now(), publishes, "{what}");
            assert_eq!(registrar.prune_at.is_some_and(|at| at <= Instant::now() + PRUNE_WITHIN), prunes, "{what}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_records_of_a_dead_peer_are_removed_once() {
        let config = Config::new("id".to_owned());
        let key = "key k { algorithm hmac-sha256; secret \"c2VjcmV0\"; };".parse().unwrap();
        let status = watch::Sender::new(DiscoveryStatus::default());
        let mut registrar = Registrar::new(&config, &key, &status);
        let dead = view(&[], &[], &["10.0.0.6:4030"]);
        registrar.pruned = dead.gone.clone();
        for (view, want) in [(&dead, false), (&MeshAddresses::default(), false), (&dead, true)] {
            registrar.plan(view);
            assert_eq!(registrar.prune_at.is_some(), want, "{view:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn own_records_are_written_again_when_a_dead_peer_returns() {
        let config = Config::new("id".to_owned());
        let key = "key k { algorithm hmac-sha256; secret \"c2VjcmV0\"; };".parse().unwrap();
        let status = watch::Sender::new(DiscoveryStatus::default());
        let other = &["10.0.0.6:4030"];
        let cases: [(&str, &[&str], &[&str], bool); 6] = [
            // columns: change, live peers, dead peers, whether to publish soon
            ("another peer", other, &[], false),
            ("a death", &[], other, false),
            ("nothing", &[], other, false),
            ("a dead peer forgotten", &[], &[], false),
            ("the death again", &[], other, false),
            ("a return", other, &[], true),
        ];
        let mut registrar = Registrar::new(&config, &key, &status);
        registrar.plan(&view(&["10.0.0.5:4030"], &[], &[]));
        for (what, live, gone, publishes) in cases {
            let later = Instant::now() + REFRESH_EVERY;
            registrar.publish_at = later;
            registrar.plan(&view(&["10.0.0.5:4030"], live, gone));
            let soon = Instant::now() + REPUBLISH_AFTER..Instant::now() + REPUBLISH_WITHIN;
            assert_eq!(soon.contains(&registrar.publish_at), publishes, "{what}");
            assert_eq!(registrar.publish_at == later, !publishes, "{what}");
        }
        // An earlier time is kept.
        let now = Instant::now();
        registrar.publish_at = now;
        registrar.plan(&view(&["10.0.0.5:4030"], &[], other));
        registrar.plan(&view(&["10.0.0.5:4030"], other, &[]));
        assert_eq!(registrar.publish_at, now);
    }

    fn view(local: &[&str], live: &[&str], gone: &[&str]) -> MeshAddresses {
        let set = |addresses: &[&str]| addresses.iter().map(|address| address.parse().unwrap()).collect();
        MeshAddresses { local: set(local), live: set(live), gone: set(gone) }
    }
}
