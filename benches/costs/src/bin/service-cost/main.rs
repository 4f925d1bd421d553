//! Measures what tenants cost `scope serve`. `scripts/service-cost.sh` runs this program and explains its settings.
//!
//! The hosts and the browsers run in this process, on the same machine as the service. So the measured times include their work. Missed
//! targets are only printed.

mod flood;
mod load;
mod table;
mod traffic;

use std::time::{Duration, Instant};

use accounts::TenantLimits;
use costs::usage::Usage;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use testkit::synthetic::process::{Service, Setup, TestTenant};
use tokio::task::JoinSet;
use tokio::time::sleep;

use costs::setting;
use load::ConnectedTenant;
use table::{kilobytes, megabytes, quantiles, row};

/// The service returns freed memory to the kernel every 20 seconds.
const MEMORY_SETTLES: Duration = Duration::from_secs(22);

/// Time for which CPU time and traffic are measured. Each host sends one summary in this time.
const PERIOD: Duration = Duration::from_secs(30);

#[tokio::main]
async fn main() {
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).expect("a process may raise its soft limit");
    table::head();
    let service = start_service().await;
    let tenants = add_tenants(&service).await;
    let tenants = connect_hosts(&service, tenants).await;
    let (viewed, others) = tenants.split_at((setting("VIEWERS", 100) as usize).min(tenants.len()));
    watch_maps(&service, viewed).await;
    traffic::measure().await.iter().for_each(traffic::HostTraffic::print);
    flood::measure(&service, others.first().unwrap_or(&viewed[0])).await;
}

async fn start_service() -> Service {
    let program = testkit::peers::peer::program();
    Service::start_with(Setup { program, ..Setup::default() }).await
}

async fn add_tenants(service: &Service) -> Vec<TestTenant> {
    let empty = data_bytes(service);
    row("memory of the empty service", &megabytes(Usage::of(service.pid()).resident_bytes as f64), "");
    let mut tenants = Vec::new();
    for number in 0..setting("TENANTS", 1000) as usize {
        tenants.push(service.add_tenant(&format!("tenant-{number}"), TenantLimits::default()).await);
    }
    // The service reads changes of the accounts twice a second.
    sleep(Duration::from_secs(2)).await;
    row("memory per tenant without hosts", &kilobytes((data_bytes(service) - empty) / tenants.len() as f64), "");
    tenants
}

async fn connect_hosts(service: &Service, tenants: Vec<TestTenant>) -> Vec<ConnectedTenant> {
    let without_hosts = data_bytes(service);
    let hosts = setting("HOSTS", 3) as usize;
    let mut connected = Vec::new();
    for tenant in tenants {
        connected.push(ConnectedTenant::start(tenant, hosts).await);
    }

    sleep(Duration::from_secs(2)).await;
    let before = Usage::of(service.pid());
    sleep(PERIOD).await;
    let after = Usage::of(service.pid());
    let per_tenant = (data_bytes(service) - without_hosts) / connected.len() as f64;
    row("memory per connected tenant without viewers", &kilobytes(per_tenant), "300 KB");
    let cpu = (after.cpu - before.cpu).as_secs_f64() / PERIOD.as_secs_f64() * 100.0;
    row("CPU without viewers", &format!("{cpu:.1} % of a core"), "");
    connected
}

/// Opens one live stream for each tenant, as the page does. Closes all of them in the end.
async fn watch_maps(service: &Service, tenants: &[ConnectedTenant]) {
    let without_viewers = data_bytes(service);
    let mut times = Vec::new();
    let mut viewers = JoinSet::new();
    for tenant in tenants {
        let started = Instant::now();
        let mut stream = tenant.tenant.watch_containers(tenant.containers).await;
        times.push(started.elapsed());
        viewers.spawn(async move { while stream.next().await.is_some() {} });
    }
    row("time until the first viewer has all containers", &quantiles(&times), "300 ms");
    let before = Usage::of(service.pid());
    sleep(MEMORY_SETTLES).await;
    let after = Usage::of(service.pid());
    assert!(viewers.try_join_next().is_none(), "the service has closed a live stream");
    let added = (data_bytes(service) - without_viewers) / tenants.len() as f64;
    row("further memory per tenant with one viewer", &kilobytes(added), "");
    let cpu = (after.cpu - before.cpu).as_secs_f64() / MEMORY_SETTLES.as_secs_f64() * 100.0;
    row(&format!("CPU with {} viewers", tenants.len()), &format!("{cpu:.1} % of a core"), "");
}

/// The resident memory without the pages of files. The code of the program is loaded when it first runs, and all tenants share it.
fn data_bytes(service: &Service) -> f64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", service.pid())).expect("the service runs");
    costs::usage::bytes(&status, "RssAnon:") as f64
}
