//! Connects the features of a server.

use std::sync::Arc;
use std::time::Duration;

use axum::http::HeaderValue;
use openidconnect::IssuerUrl;
use rpc::Rpc;
use rpc::clocks::{self, ClockRequests};
use rpc::documents::HostDocuments;
use rpc::metrics::{self, MetricExchange};
use tokio::time::interval;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::App;
use crate::app::config::Controls;
use crate::auth::Auth;
use crate::auth::audit::AuditLog;
use crate::host_api::HostApi;
use crate::http::client::TrustedProxies;
use crate::http::fair_limit::FairLimit;
use crate::http::other_process::OtherProcess;
use crate::map::MapApi;
use crate::page::embedding;
use crate::past::PastApi;
use crate::peer_api::{METRIC_READERS_MAX, PeerApi};
use crate::queries::QueryApi;
use crate::server::clock::{ViewClock, now};
use crate::server::host_check::HostNames;
use crate::server::metrics::HttpMetrics;
use crate::server::render_limiter::RenderLimiter;
use crate::server::{Https, MapHosts, RESPONSES_MAX, Server, within_file_limit};
use crate::status::StatusApi;
use crate::status::store_metrics::StoreMetrics;
use crate::views::cache::{VIEWS_MAX, ViewCache};
use crate::views::live::LiveViews;

/// Interval at which unused views are removed from the cache.
const SWEEP: Duration = Duration::from_secs(10);

/// The state of each feature. A feature gets only the parts that it uses.
#[derive(Clone)]
pub(crate) struct Features {
    pub(crate) server: Arc<Server>,
    pub(crate) auth: Arc<Auth>,
    pub(crate) rpc: Arc<Rpc>,
    pub(crate) map: Arc<MapApi>,
    pub(crate) queries: Arc<QueryApi>,
    pub(crate) host_api: Arc<HostApi>,
    pub(crate) peer_api: Arc<PeerApi>,
    pub(crate) status: Arc<StatusApi>,
    sign_in_issuer: Option<IssuerUrl>,
}

impl Features {
    /// The content security policy of the page.
    pub(crate) fn page_policy(&self) -> HeaderValue {
        let sign_on = self.auth.single_sign_on.as_ref().filter(|sign_on| sign_on.redirect.is_some());
        let issuer = sign_on.map(|sign_on| &sign_on.provider.verifier().settings().issuer);
        embedding::page_policy(&self.status.embed_origins, issuer.or(self.sign_in_issuer.as_ref()))
    }

    pub(crate) fn new(app: App, https: Option<Https>, stop: CancellationToken) -> Self {
        let App { about, cluster, mut registry, access, controls, history, limits, .. } = app;
        let store_metrics = StoreMetrics::new(&mut registry);
        let metrics = Arc::new(HttpMetrics::new(registry, &about));
        let tasks = TaskTracker::new();
        let views = ViewCache::new(cluster.clone(), metrics.clone(), VIEWS_MAX);
        let live = Arc::new(LiveViews::new(
            cluster.clone(),
            ViewClock::Wall,
            tasks.clone(),
            metrics.clone(),
            limits.live_renders,
        ));
        let rpc = Arc::new(Rpc {
            own: about.id.clone(),
            cluster: cluster.clone(),
            streams: controls.peers.clone(),
            tasks: tasks.clone(),
            stop: stop.clone(),
        });
        let server = Arc::new(Server {
            about,
            cluster,
            hosts: app.map_hosts,
            demo_hosts: app.demo_past.hosts,
            peers: app.peers,
            started: now(),
            metrics,
            renders: RenderLimiter::new(limits.renders),
            sockets: FairLimit::new(limits.sockets),
            connections: FairLimit::new(within_file_limit(limits.connections)),
            headers_deadline: limits.headers_deadline,
            responses: FairLimit::new(RESPONSES_MAX),
            https,
            proxies: TrustedProxies(access.trusted_proxies),
            untrusted: access.untrusted,
            host_names: HostNames::new(&access.host_names),
            tasks,
            stop,
        });
        let host = controls.host.clone();
        let auth = Arc::new(auth(server.clone(), controls, app.privileged));
        let exchange = Arc::new(MetricExchange::new(rpc.clone(), live.clone(), app.fetched_metrics, app.viewed_at));
        let aggregated_addresses = Arc::new(HostDocuments::new(rpc.clone(), app.aggregated_addresses));
        let check_results = Arc::new(HostDocuments::new(rpc.clone(), app.check_results));
        let problems = app.problems;
        if server.hosts == MapHosts::Demo {
            problems.restore(app.demo_past.problems);
        }
        let past = Arc::new(PastApi::new(&auth.server, &rpc, history.clone(), problems.clone()));
        let embed_origins = access.embed_origins.into();
        Self {
            sign_in_issuer: app.sign_in_issuer,
            queries: Arc::new(QueryApi::new(&auth, &rpc, history.changes.clone())),
            host_api: Arc::new(HostApi::new(&auth, &rpc, host)),
            peer_api: Arc::new(PeerApi {
                server: server.clone(),
                metrics: exchange.clone(),
                metric_readers: FairLimit::new(METRIC_READERS_MAX),
                aggregated_addresses: aggregated_addresses.clone(),
                check_results: check_results.clone(),
                assignments: app.assignments,
            }),
            status: Arc::new(StatusApi {
                server: server.clone(),
                auth: auth.clone(),
                notifications: app.notifications,
                leave_asked_at: app.leave_asked_at,
                problems: problems.clone(),
                live: live.clone(),
                has_remote_past: auth.operator.is_some() && history.recording.is_none(),
                history,
                store_metrics,
                check_results: check_results.clone(),
                embed_origins,
            }),
            map: Arc::new(MapApi {
                server: server.clone(),
                auth: auth.clone(),
                views,
                live,
                past,
                metrics: exchange,
                aggregated_addresses,
                check_results,
                problems,
                is_tenant: app.is_tenant,
                demo_checks: app.demo_past.checks,
            }),
            server,
            auth,
            rpc,
        }
    }

    /// Does the work that no request starts: empties caches, fetches metrics, measures clocks and follows the
    /// problems. Runs until it is dropped.
    pub(crate) async fn maintain(&self, clock_requests: Option<ClockRequests>) {
        tokio::select! {
            () = self.sweep() => {}
            () = metrics::follow_demand(&self.map.metrics) => {}
            () = self.map.follow_problems() => {}
            () = clocks::measure_requested(&self.rpc, clock_requests) => {}
        }
    }

    pub(super) async fn sweep(&self) {
        let mut beat = interval(SWEEP);
        loop {
            beat.tick().await;
            self.map.views.sweep();
            self.map.aggregated_addresses.sweep();
            self.map.check_results.sweep();
            self.map.past.sweep();
            self.queries.sweep();
            self.auth.settings.expire();
            self.auth.audit.iter().for_each(AuditLog::sweep);
            self.auth.submit_audit_lines().await;
        }
    }
}

fn auth(server: Arc<Server>, controls: Controls, privileged: Option<OtherProcess>) -> Auth {
    let Controls { verifier, key, limit, view_without_login, operator, revoked, known, audit, .. } = controls;
    Auth {
        server,
        verifier,
        key,
        limit,
        view_without_login,
        single_sign_on: controls.single_sign_on,
        revoked,
        known,
        settings: controls.settings,
        renewals: Default::default(),
        codes: Default::default(),
        nonces: Default::default(),
        failed: Default::default(),
        operator,
        audit: if privileged.is_some() { Some(AuditLog::of_sandboxed()) } else { audit },
        privileged,
    }
}
