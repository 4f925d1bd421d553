//! `/metrics` and `/readyz` of a process. They name all tenants, so they have their own port.

use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use axum::routing::get;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::registry::Registry;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::routes::Routes;
use crate::running_tenant::TenantReading;

/// The name, the description and the value of a metric that each running tenant has.
type TenantMetric = (&'static str, &'static str, fn(&TenantReading) -> usize);

const OF_TENANTS: [TenantMetric; 7] = [
    ("hosts", "Hosts that report", |reading| reading.usage.hosts),
    ("hosts_limit", "Maximum number of hosts", |reading| reading.account.limits.hosts),
    ("fact_bytes", "Size of the facts of all hosts", |reading| reading.usage.bytes),
    ("fact_bytes_limit", "Maximum size of the facts", |reading| reading.account.limits.bytes),
    ("browsers", "Browsers that watch the map", |reading| reading.usage.browsers),
    ("problems", "Open problems", |reading| reading.usage.problems),
    ("failing_targets", "Notification targets whose last message has failed", |reading| reading.failing_targets),
];

/// The state of the routes.
pub(crate) struct Monitored {
    /// Set when the process serves.
    pub(crate) routes: OnceLock<Arc<Routes>>,
    pub(crate) stop: CancellationToken,
}

/// Runs until it is dropped.
pub(crate) async fn serve(listener: TcpListener, monitored: Arc<Monitored>) {
    let router = Router::new().route("/readyz", get(readiness)).route("/metrics", get(metrics));
    // axum repeats a failed `accept`, so this never returns.
    _ = axum::serve(listener, router.with_state(monitored)).await;
}

/// A process without its database stays ready, because its maps still work.
async fn readiness(State(monitored): State<Arc<Monitored>>) -> (StatusCode, &'static str) {
    match monitored.routes.get() {
        _ if monitored.stop.is_cancelled() => (StatusCode::SERVICE_UNAVAILABLE, "stopping\n"),
        None => (StatusCode::SERVICE_UNAVAILABLE, "starting\n"),
        Some(_) => (StatusCode::OK, "ready\n"),
    }
}

async fn metrics(State(monitored): State<Arc<Monitored>>) -> Result<impl IntoResponse, StatusCode> {
    let Routes { directory, processes, tenants, .. } =
        &**monitored.routes.get().ok_or(StatusCode::SERVICE_UNAVAILABLE)?;
    let mut registry = Registry::with_prefix("scope_service");
    let readings = tenants.readings();
    let number = |value: usize| i64::try_from(value).unwrap_or(i64::MAX);
    for (name, help, value) in [
        (
            "database_up",
            "Whether the last poll of the database has succeeded",
            usize::from(directory.problem().is_none()),
        ),
        ("processes", "Processes that respond, including this one", processes.reachable()),
        ("tenants", "Tenants in the database", directory.count()),
        ("running_tenants", "Tenants that run in this process", readings.len()),
    ] {
        registry.register(name, help, ConstGauge::new(number(value)));
    }
    for (name, help, value) in OF_TENANTS {
        let family = Family::<[(&str, String); 1], Gauge>::default();
        readings.iter().for_each(|reading| {
            family.get_or_create(&[("tenant", reading.account.name.clone())]).set(number(value(reading)));
        });
        registry.register(format!("tenant_{name}"), help, family);
    }
    Ok(([(CONTENT_TYPE, ui::METRICS_MEDIA_TYPE)], ui::encoded_metrics(&registry)))
}
