//! One tenant that has hosts or viewers. It always has a peer, which holds the encoded facts. It has a site, with the decoded facts and
//! the rendered views, only while somebody looks.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use accounts::{Tenant, TenantLimits, Usage};
use axum::extract::Request;
use axum::response::Response;
use gossip_net::service::{Authenticated, Keypair, ServiceUrl, TokenId, TokenSecret, UplinkRole, authenticate};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use limits::{Rate, TokenBucket};
use node::tenant::{MapGuard, ProblemWatch, TenantConfig, TenantMap, TenantPeer, TenantSummary, TenantTarget};
use tokio::sync::{Mutex, watch};
use tokio_util::sync::CancellationToken;
use topology::Cluster;
use tracing::{Instrument as _, debug, error_span};
use ui::ProblemLog;
use ui::hosted::{RequestPermit, TenantSite, TenantSiteConfig};

use crate::problems::{self, PauseDetector, WatchStatus};
use crate::refusal::Refusal;

/// Time for which a site stays after its last use. So a reload of the page does not decode all facts again.
const SITE_KEPT_FOR: Duration = Duration::from_secs(30);

/// After a quiet time, a tenant may send the requests of this many seconds at once.
const BURST_SECONDS: u32 = 2;

/// New connections of hosts and operators per second. After a quiet time, all of them may connect at once.
const CONNECTIONS_PER_SECOND: u32 = 50;

/// Delay of the response if a tenant has reached a limit. Without it, a client that tries again at once would take time from all tenants.
const REFUSAL_PAUSE: Duration = Duration::from_secs(1);

/// The settings of this process that each tenant needs.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) access: ui::Access,
    pub(crate) accounts: accounts::Accounts,
    /// The address of the service, for links in notifications.
    pub(crate) url: ServiceUrl,
    pub(crate) pauses: Arc<PauseDetector>,
    pub(crate) version: &'static str,
}

/// A tenant that has hosts or viewers.
pub(crate) struct RunningTenant {
    account: watch::Sender<Arc<Tenant>>,
    settings: Settings,
    /// Each run has a new key. So a process can take over a tenant without knowing the epoch of the last owner.
    keypair: Keypair,
    peer: TenantPeer,
    site: Mutex<Option<OpenSite>>,
    problems: Arc<ProblemLog>,
    watch_status: parking_lot::Mutex<WatchStatus>,
    requests: RateLimit,
    connections: RateLimit,
    stop: CancellationToken,
}

/// A host or an operator that has asked for a WebSocket with the id of a valid token.
pub(crate) struct NewPeer {
    pub(crate) upgrade: OnUpgrade,
    /// The handshake counts as a request in progress.
    pub(crate) permit: RequestPermit,
    pub(crate) address: IpAddr,
    pub(crate) token: TokenId,
    pub(crate) secret: TokenSecret,
    /// The role that the token allows.
    pub(crate) role: UplinkRole,
}

/// The numbers of a running tenant at one moment.
pub(crate) struct TenantReading {
    pub(crate) account: Arc<Tenant>,
    pub(crate) usage: Usage,
    pub(crate) failing_targets: usize,
}

struct OpenSite {
    site: Arc<TenantSite>,
    /// The name of the tenant that the site shows.
    name: String,
    used_at: Instant,
    _decoded_facts: MapGuard,
}

impl RunningTenant {
    pub(crate) fn start(account: Arc<Tenant>, settings: Settings, stop: &CancellationToken) -> Arc<Self> {
        debug!(tenant = %account.id, name = account.name, "tenant starts");
        let keypair = Keypair::generate_ed25519();
        let now = Instant::now();
        let TenantLimits { hosts, bytes, browsers, requests_per_second } = account.limits;
        let peer = TenantPeer::start(TenantConfig {
            id: account.id,
            keypair: keypair.clone(),
            hosts_max: hosts,
            viewers_max: browsers,
            fact_bytes_max: bytes,
            version: settings.version,
        });
        let peers = u32::try_from(hosts.saturating_add(browsers)).unwrap_or(u32::MAX);
        let span = error_span!("tenant", id = %account.id);
        let tenant = Arc::new(Self {
            problems: Arc::default(),
            watch_status: parking_lot::Mutex::default(),
            account: watch::Sender::new(account),
            settings,
            keypair,
            peer,
            site: Mutex::new(None),
            requests: RateLimit::new(now, requests_per_second, requests_per_second.saturating_mul(BURST_SECONDS)),
            connections: RateLimit::new(now, CONNECTIONS_PER_SECOND, peers.saturating_add(CONNECTIONS_PER_SECOND)),
            stop: stop.child_token(),
        });
        let problems = problems::follow(Arc::downgrade(&tenant), tenant.settings.clone());
        tokio::spawn(tenant.stop.clone().run_until_cancelled_owned(problems).instrument(span));
        tenant
    }

    /// Serves a host or an operator until its connection ends, or until its token is no longer valid.
    pub(crate) async fn serve_peer(self: Arc<Self>, peer: NewPeer) {
        let token = peer.token;
        let address = SocketAddr::new(peer.address, 0);
        let served = async {
            // The box frees the memory of the handshake. This task lives as long as the connection.
            if let Some(connection) = Box::pin(self.handshake(peer)).await {
                self.peer.acceptor().serve(connection, address).await;
            }
        };
        tokio::select! {
            () = served => {}
            () = self.until_invalid(token) => {}
            () = self.stop.cancelled() => {}
        }
    }

    /// Only peers that know the secret count for the limit of the tenant, because proxies log the address of the WebSocket.
    async fn handshake(
        &self,
        NewPeer { upgrade, permit, address, secret, role, .. }: NewPeer,
    ) -> Option<Authenticated> {
        let steps = async {
            let socket = TokioIo::new(upgrade.await.ok()?);
            let connection = authenticate(socket, &self.keypair, &secret).await;
            let tenant = self.account.borrow().id;
            let connection =
                connection.inspect_err(|error| debug!(%tenant, %address, %error, "handshake failed")).ok()?;
            let refusal = match (role, connection.role()) {
                (UplinkRole::Publisher, UplinkRole::Viewer) => {
                    "this token is for hosts; `scope open` needs one from `scope tenant token NAME --viewer`"
                }
                (UplinkRole::Viewer, UplinkRole::Publisher) => {
                    "this token is for `scope open`; a host needs one from `scope tenant token NAME`"
                }
                _ => return self.connections.allows().await.then_some(connection),
            };
            connection.refuse(refusal).await;
            None
        };
        permit.hold(steps).await?
    }

    /// Waits until a token is revoked, or is gone because a backup was restored.
    async fn until_invalid(&self, token: TokenId) {
        let find = |account: &Arc<Tenant>| {
            account.tokens.iter().find(|record| record.id == token).map(|record| record.secret.is_some())
        };
        let mut account = self.account.subscribe();
        // The token can be newer than the last update of this tenant.
        _ = account.wait_for(|account| find(account).is_some()).await;
        _ = account.wait_for(|account| find(account) != Some(true)).await;
    }

    /// Responds to a request that has a valid invitation.
    pub(crate) async fn respond(&self, request: Request) -> Result<Response, Refusal> {
        if !self.requests.allows().await {
            return Err(Refusal::TooManyRequests(self.limits().requests_per_second));
        }
        let response = self.stop.run_until_cancelled(async { Some(self.site().await?.respond(request).await) });
        response.await.flatten().ok_or(Refusal::Moving)
    }

    /// The site. Opens it if necessary. `None` if the peer has ended.
    async fn site(&self) -> Option<Arc<TenantSite>> {
        let mut open = self.site.lock().await;
        if open.is_none() {
            let account = self.account.borrow().clone();
            let TenantMap { app, streams, guard } =
                self.peer.open_map(account.name.clone(), self.settings.access.clone()).await?;
            let config = TenantSiteConfig {
                key: account.token_key(),
                hosts: streams,
                browsers_max: account.limits.browsers,
                problems: self.problems.clone(),
                settings: self.peer.settings(),
            };
            let site = Arc::new(TenantSite::start(app, config, &self.stop));
            *open = Some(OpenSite { site, name: account.name.clone(), used_at: Instant::now(), _decoded_facts: guard });
        }
        let open = open.as_mut()?;
        open.used_at = Instant::now();
        Some(open.site.clone())
    }

    /// The cluster of the site. Without a site, the facts are decoded only for this call.
    pub(crate) async fn cluster(&self) -> Option<Cluster> {
        // The lock stays, because the peer has only one map at a time.
        match &*self.site.lock().await {
            Some(open) => Some(open.site.cluster()),
            None => self.peer.cluster().await,
        }
    }

    pub(crate) fn summary(&self) -> TenantSummary {
        self.peer.summary()
    }

    pub(crate) fn account(&self) -> Arc<Tenant> {
        self.account.borrow().clone()
    }

    /// See [`ProblemWatch::resume`].
    pub(crate) fn resume_watch(&self, saved: Option<&str>, targets: Vec<TenantTarget>) -> ProblemWatch {
        ProblemWatch::resume(saved, targets, &self.peer, self.problems.clone())
    }

    pub(crate) fn set_watch_status(&self, status: WatchStatus) {
        *self.watch_status.lock() = status;
    }

    pub(crate) fn reading(&self) -> TenantReading {
        let summary = self.summary();
        let WatchStatus { open_problems, failing_targets, .. } = *self.watch_status.lock();
        let browsers = self.site.try_lock().map_or(0, |open| open.as_ref().map_or(0, |open| open.site.viewers()));
        let usage = Usage { hosts: summary.live_hosts(), bytes: summary.fact_bytes, browsers, problems: open_problems };
        TenantReading { account: self.account(), usage, failing_targets }
    }

    pub(crate) fn limits(&self) -> TenantLimits {
        self.account.borrow().limits
    }

    /// Applies the current account, and closes the site if the tenant was renamed, or if nobody has used it for some time.
    pub(crate) fn update(&self, account: Arc<Tenant>) {
        // If the site is being opened, the next update reaches it.
        if let Ok(mut open) = self.site.try_lock()
            && let Some(OpenSite { site, name, used_at, .. }) = &mut *open
        {
            site.revoke(&account.revoked_tokens);
            if site.viewers() > 0 || Arc::strong_count(site) > 1 {
                *used_at = Instant::now();
            }
            if *name != account.name || used_at.elapsed() > SITE_KEPT_FOR {
                *open = None;
            }
        }
        let is_new = !Arc::ptr_eq(&self.account.borrow(), &account);
        if is_new {
            self.account.send_replace(account);
        }
    }

    /// Whether the tenant has neither hosts, nor a site, nor work for its problems.
    pub(crate) fn is_unused(&self) -> bool {
        self.watch_status.lock().is_done
            && self.peer.is_empty()
            && self.site.try_lock().is_ok_and(|open| open.is_none())
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.peer.has_failed()
    }

    /// Closes all connections of hosts and browsers.
    pub(crate) fn stop(&self) {
        self.stop.cancel();
    }
}

/// Limits the requests or the connections of one tenant.
struct RateLimit {
    rate: Rate,
    started: Instant,
    bucket: parking_lot::Mutex<TokenBucket>,
}

impl RateLimit {
    fn new(started: Instant, per_second: u32, burst: u32) -> Self {
        Self { rate: Rate::per_second(per_second.into(), burst.max(1).into()), started, bucket: Default::default() }
    }

    /// Takes a token. If there is none, returns `false` after a delay.
    async fn allows(&self) -> bool {
        let has_token = self.bucket.lock().try_take(self.started.elapsed(), 1, self.rate);
        if !has_token {
            tokio::time::sleep(REFUSAL_PAUSE).await;
        }
        has_token
    }
}
