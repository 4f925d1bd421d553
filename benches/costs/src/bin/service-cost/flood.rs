//! Measures how much a tenant that exceeds its limits slows down another tenant.

use std::sync::Arc;
use std::time::{Duration, Instant};

use accounts::TenantLimits;
use testkit::synthetic::process::Service;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::load::ConnectedTenant;
use crate::table::{quantiles, row};

/// Number of requests of the quiet tenant in each measurement, and the pause after each. The tenant stays below its limit.
const SAMPLES: usize = 200;
const PAUSE: Duration = Duration::from_millis(20);

/// Number of connections on which the other tenant sends requests without a pause.
const CONNECTIONS: usize = 16;

/// Interval at which each host of the other tenant changes 5 % of its facts.
const CHANGE_INTERVAL: Duration = Duration::from_millis(5);

pub(crate) async fn measure(service: &Service, quiet: &ConnectedTenant) {
    let mut loud = ConnectedTenant::start(service.add_tenant("loud", TenantLimits::default()).await, 3).await;
    row("request of a quiet tenant", &latency(service, quiet).await, "");

    loud.keep_changing(CHANGE_INTERVAL);
    let loud = Arc::new(loud);
    let mut requests = JoinSet::new();
    for _ in 0..CONNECTIONS {
        let mut client = service.client();
        let loud = loud.clone();
        requests.spawn(async move {
            loop {
                client.send(loud.tenant.get("/api/topology/processes")).await;
            }
        });
    }
    let during_flood = latency(service, quiet).await;
    requests.shutdown().await;
    row("the same, while another tenant floods with requests and facts", &during_flood, "");
}

async fn latency(service: &Service, quiet: &ConnectedTenant) -> String {
    let mut client = service.client();
    let mut times = Vec::new();
    for _ in 0..=SAMPLES {
        let started = Instant::now();
        let response = client.send(quiet.tenant.get("/api/topology/containers")).await;
        times.push(started.elapsed());
        assert_eq!(response.status, 200, "{}", response.body);
        sleep(PAUSE).await;
    }
    // The first request opens the connection and the map.
    quantiles(&times.split_off(1))
}
