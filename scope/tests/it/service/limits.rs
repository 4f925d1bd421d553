//! A tenant at one of its limits gets an error that names the limit. Other tenants are still served.

use accounts::TenantLimits;
use serde_json::Value;
use testkit::synthetic::client::{get, websocket};
use testkit::synthetic::host::{HostContent, TestHost};
use testkit::synthetic::process::{Service, TestTenant};
use testkit::synthetic::{random, wait_for};
use topology::ProcessId;
use topology::demo::synthetic::SyntheticHost;
use topology::model::fact::{Fact, Process};

/// Two tenants with the same limits. The test takes the first one to its limit.
async fn start(limits: TenantLimits) -> (Service, TestTenant, TestTenant) {
    let service = Service::start().await;
    let full = service.add_tenant("full", limits).await;
    let other = service.add_tenant("other", limits).await;
    (service, full, other)
}

/// A host whose only facts are its name and one container.
fn small_host(number: u32) -> HostContent {
    let mut content = HostContent::from(SyntheticHost::new(number, 1));
    content.facts.retain(|fact| matches!(fact, Fact::Host(_) | Fact::Container(_)));
    content.facts.truncate(2);
    content
}

/// Checks that a new host of the tenant appears on its map, and that the tenant has no problem.
async fn assert_is_served(service: &Service, tenant: &TestTenant) -> TestHost {
    let host = tenant.start_host(small_host(0));
    tenant.watch_containers(1).await;
    assert_eq!(problems(service, tenant).await, Ok("[]".to_owned()));
    host
}

/// The problems that the page shows.
async fn problems(service: &Service, tenant: &TestTenant) -> Result<String, String> {
    Ok(service.client().send(tenant.get("/api/peers")).await.json()?["mesh"]["problems"].to_string())
}

async fn wait_for_problem(service: &Service, tenant: &TestTenant, text: &str) {
    let is_shown = async || {
        let problems = problems(service, tenant).await?;
        if problems.contains(text) { Ok(()) } else { Err(problems) }
    };
    wait_for(&format!("the page shows {text:?}"), is_shown).await;
}

async fn hosts_on_map(service: &Service, tenant: &TestTenant) -> Result<usize, String> {
    let probes = service.client().send(tenant.get("/api/probes")).await.json()?;
    Ok(probes.as_array().map_or(0, Vec::len))
}

#[tokio::test]
async fn a_host_above_the_limit_is_refused_until_the_limit_is_raised() {
    let (service, full, other) = start(TenantLimits { hosts: 2, ..TenantLimits::default() }).await;
    let _hosts = [0, 1].map(|number| full.start_host(small_host(number)));
    full.watch_containers(2).await;

    let third = full.start_host(small_host(2));
    third.failed_with("the tenant is full (limit of hosts: 2)").await;
    wait_for_problem(&service, &full, "limit of hosts: 2").await;
    assert_eq!(hosts_on_map(&service, &full).await, Ok(2));
    assert_is_served(&service, &other).await;

    service.tenant_command(&["limit", "full", "--max-hosts", "3"]).await;
    third.connected().await;
    full.watch_containers(3).await;
}

#[tokio::test]
async fn a_tenant_can_have_more_hosts_than_a_peer_has_links() {
    const HOSTS: u32 = 80;
    let (service, large, _) = start(TenantLimits::default()).await;
    // On the runtime of this test, the hosts could delay a request beyond the service's deadline for its headers.
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a thread");
    let entered = runtime.enter();
    let _hosts: Vec<_> = (0..HOSTS).map(|number| large.start_host(small_host(number))).collect();
    drop(entered);
    large.watch_containers(HOSTS as usize).await;
    let are_all_linked = async || {
        let mesh = service.client().send(large.get("/api/peers")).await.json()?;
        let peers = mesh["peers"].as_array().into_iter().flatten();
        let links = peers.filter(|peer| peer["link"] != Value::Null).count();
        if links == HOSTS as usize { Ok(()) } else { Err(format!("{links} links")) }
    };
    wait_for("all hosts are connected at the same time", are_all_linked).await;
    runtime.shutdown_background();
}

#[tokio::test]
async fn facts_above_the_limit_of_bytes_are_refused() {
    const BYTES: usize = 1 << 20;
    let (service, full, other) = start(TenantLimits { bytes: BYTES, ..TenantLimits::default() }).await;
    let _small = assert_is_served(&service, &full).await;

    let mut content = small_host(1);
    content.facts.extend((1..=2 * BYTES / 1024).map(|pid| {
        let command_line = random::<512>().map(|byte| format!("{byte:02x}")).concat();
        Fact::Process(Process { command_line, ..Process::new(ProcessId { pid: pid as u32, start: 1 }) })
    }));
    let _large = full.start_host(content);

    wait_for_problem(&service, &full, "the tenant is full (limit of bytes: 1048576)").await;
    assert_eq!(hosts_on_map(&service, &full).await, Ok(1));
    assert_is_served(&service, &other).await;
}

#[tokio::test]
async fn a_browser_above_the_limit_is_refused_until_another_one_leaves() {
    let (service, full, other) = start(TenantLimits { browsers: 2, ..TenantLimits::default() }).await;
    let first = full.open_live("containers").await.expect("a stream");
    let _second = full.open_live("hosts").await.expect("a stream");

    let refusal = full.open_live("containers").await.err().expect("a refusal");
    assert!(refusal.starts_with("503") && refusal.contains("which is the limit"), "{refusal}");
    let events = service.client().send(full.get("/api/live")).await;
    assert_eq!(events.status, 503, "server-sent events count too");
    assert_is_served(&service, &other).await;

    drop(first);
    wait_for("the free place", async || full.open_live("containers").await).await;
}

#[tokio::test]
async fn requests_above_the_limit_are_refused() {
    let (service, full, other) = start(TenantLimits { requests_per_second: 1, ..TenantLimits::default() }).await;
    let mut client = service.client();
    let is_refused = async || {
        let response = client.send(full.get("/api")).await;
        if response.status == 429 { Ok(response.body) } else { Err(response.status.to_string()) }
    };
    let refusal = wait_for("a refusal", is_refused).await;
    assert!(refusal.contains("requests a second, which is its limit"), "{refusal}");

    // Strangers cannot use up the requests of a tenant.
    for _ in 0..5 {
        let stranger = get("/t/other/api", &full.login);
        assert_eq!(client.send(stranger).await.status, 401);
    }
    assert_eq!(client.send(other.get("/api")).await.status, 200);
    wait_for("the tenant is served again", async || client.send(full.get("/api")).await.json()).await;
}

/// Proxies log the address of the WebSocket, so strangers may know it.
#[tokio::test]
async fn a_stranger_who_knows_the_address_of_the_websocket_keeps_out_neither_hosts_nor_browsers() {
    let (service, attacked, other) = start(TenantLimits { hosts: 1, browsers: 1, ..TenantLimits::default() }).await;
    let path = format!("/mesh/{}/{}", attacked.token.tenant, attacked.token.id);
    let mut silent = Vec::new();
    let refusal = loop {
        let response = service.client().send(websocket(get(&path, "")).header("x-forwarded-for", "192.0.2.6")).await;
        if response.status != 101 {
            break response;
        }
        silent.push(response);
        assert!(silent.len() < 600, "one address has no limit");
    };
    assert!(refusal.status == 503 && refusal.body.contains("from your address"), "{}", refusal.body);
    assert_is_served(&service, &attacked).await;
    assert_is_served(&service, &other).await;
}
