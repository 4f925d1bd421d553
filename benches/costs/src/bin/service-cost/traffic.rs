//! Measures the traffic of one host in a small and in a large tenant, without viewers.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use accounts::TenantLimits;
use gossip_net::service::{Keypair, UplinkRole};
use testkit::synthetic::host::TestHost;
use testkit::synthetic::process::Service;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::sleep;
use topology::demo::synthetic::SyntheticHost;

use crate::load::ConnectedTenant;
use crate::table::row;
use crate::{PERIOD, setting, start_service};

/// The payload of TCP that one host has sent and received during [`PERIOD`].
pub(crate) struct HostTraffic {
    hosts: usize,
    bytes: [usize; 2],
}

pub(crate) async fn measure() -> [HostTraffic; 2] {
    let service = start_service().await;
    tokio::join!(
        measure_tenant(&service, "small", 3),
        measure_tenant(&service, "large", setting("LARGE", 300) as usize)
    )
    .into()
}

async fn measure_tenant(service: &Service, name: &str, hosts: usize) -> HostTraffic {
    let others = ConnectedTenant::start(service.add_tenant(name, TenantLimits::default()).await, hosts - 1).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let mut uplink = others.tenant.uplink(Keypair::generate_ed25519(), UplinkRole::Publisher);
    uplink.token.url = service.url_at(listener.local_addr().expect("a bound socket"));
    let counters = Arc::<[AtomicUsize; 2]>::default();
    let mut relay = JoinSet::new();
    relay.spawn(relay_one_connection(listener, service.address, counters.clone()));
    let host = TestHost::start(uplink, SyntheticHost::new(0, 1).into());
    host.connected().await;

    // The first facts do not count.
    sleep(Duration::from_secs(5)).await;
    counters.iter().for_each(|counter| counter.store(0, Ordering::Relaxed));
    sleep(PERIOD).await;
    assert!(relay.try_join_next().is_none(), "the host has lost its connection");
    HostTraffic { hosts, bytes: counters.each_ref().map(|counter| counter.load(Ordering::Relaxed)) }
}

async fn relay_one_connection(listener: TcpListener, service: SocketAddr, counters: Arc<[AtomicUsize; 2]>) {
    let (mut host, _) = listener.accept().await.expect("the host connects");
    let mut service = TcpStream::connect(service).await.expect("the service listens");
    let (from_host, to_host) = host.split();
    let (from_service, to_service) = service.split();
    tokio::select! {
        () = copy(from_host, to_service, &counters[0]) => {}
        () = copy(from_service, to_host, &counters[1]) => {}
    }
}

async fn copy(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, counter: &AtomicUsize) {
    let mut buffer = vec![0; 16 * 1024];
    while let Ok(length @ 1..) = from.read(&mut buffer).await
        && to.write_all(&buffer[..length]).await.is_ok()
    {
        counter.fetch_add(length, Ordering::Relaxed);
    }
}

impl HostTraffic {
    pub(crate) fn print(&self) {
        let [sent, received] = self.bytes.map(|bytes| bytes as f64 / PERIOD.as_secs_f64());
        let measured = format!("sends {sent:.0} B/s, receives {received:.0} B/s");
        row(&format!("payload of one host of {}", self.hosts), &measured, "the same at all sizes");
    }
}
