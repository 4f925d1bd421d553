//! The thread that follows conntrack.

use std::path::{Path, PathBuf};
use std::time::Duration;

use connections::conntrack::{ConntrackFollower, ConntrackHealth, spawn};
use probe_base::schedule::EarlyRoundTrigger;
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketType, bind, connect, socket};
use rustix::thread::{CapabilitySet, CapabilitySets, set_capabilities};
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use topology::model::fact::SourceState;

use super::world::{TestNetns, TestNetwork, addr};
use super::{expected, flush, lines, traffic};

/// Time limit of a wait. It is shorter than the interval of repairs, which would hide a missed event. Without events, the follower reads
/// the table every 10 s.
const PATIENCE: Duration = Duration::from_secs(30);

/// A running follower, and the token that stops it.
struct Following {
    follower: ConntrackFollower,
    stop: CancellationToken,
}

impl Following {
    /// Starts a follower in the namespace of `place`.
    fn start(place: &TestNetns, proc_root: PathBuf) -> Self {
        let stop = CancellationToken::new();
        let runtime = tokio::runtime::Handle::current();
        let its_stop = stop.clone();
        let follower = place.run(move || {
            let _entered = runtime.enter();
            spawn(&proc_root, EarlyRoundTrigger::default(), &its_stop).expect("threads and descriptors are left")
        });
        Self { follower, stop }
    }

    /// Waits until the health is as wanted, and returns it.
    async fn until(&self, is_wanted: impl Fn(&ConntrackHealth) -> bool) -> ConntrackHealth {
        let mut health = self.follower.health();
        let reached = timeout(PATIENCE, health.wait_for(|health| is_wanted(health))).await;
        reached.expect("in time").expect("the thread runs").clone()
    }

    async fn stop(self) {
        self.stop.cancel();
        has_ended(self.follower.health()).await;
    }
}

/// Waits until the thread has ended.
async fn has_ended(mut health: watch::Receiver<ConntrackHealth>) {
    let closed = async { while health.changed().await.is_ok() {} };
    timeout(PATIENCE, closed).await.expect("the thread ends");
}

fn proc() -> PathBuf {
    Path::new("/proc").to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root: run `make unit-as-root`"]
async fn the_table_follows_events() {
    let world = TestNetwork::new();
    let following = Following::start(&world.gateway, proc());
    let health = following.until(|health| health.state == SourceState::Ok).await;
    assert_eq!((health.mode.as_str(), health.reason.as_str(), health.losses, health.resyncs), ("events", "", 0, 1));
    let _kept = traffic(&world);
    // The follower publishes its health after it has applied events, so `until` can also wait for changes of the table.
    following.until(|_| following.follower.table().len() == 8).await;
    flush(&world);
    following.until(|_| following.follower.table().is_empty()).await;
    following.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root: run `make unit-as-root`"]
async fn the_thread_ends_when_the_last_handle_is_dropped() {
    let world = TestNetwork::new();
    let Following { follower, stop } = Following::start(&world.gateway, proc());
    let other = Following { follower: follower.clone(), stop: stop.clone() };
    drop(follower);
    other.until(|health| health.state == SourceState::Ok).await;
    let _kept = traffic(&world);
    other.until(|_| other.follower.table().len() == 8).await;
    let health = other.follower.health();
    drop(other);
    has_ended(health).await;
    assert!(!stop.is_cancelled(), "the token may stop other tasks too");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root: run `make unit-as-root`"]
async fn lost_events_are_counted_and_a_dump_corrects_the_table() {
    const FLOWS: u16 = 25_000; // more than the queue holds
    let world = TestNetwork::new();
    let following = Following::start(&world.gateway, proc());
    following.until(|health| health.state == SourceState::Ok).await;
    {
        let _held = following.follower.table(); // nobody reads events while the table is locked
        world.client.run(|| {
            let socket = std::net::UdpSocket::bind(("10.40.0.2", 40000)).expect("the port is free");
            for port in 1..=FLOWS {
                socket.send_to(b"?", ("10.41.0.2", port)).expect("there is a route");
            }
        });
    }
    let health = following.until(|health| health.losses > 0 && health.resyncs > 1).await;
    assert_eq!((health.state, health.mode.as_str()), (SourceState::Degraded, "events"));
    assert!(health.reason.contains("faster than"), "{}", health.reason);
    following.until(|_| following.follower.table().len() == usize::from(FLOWS)).await;
    following.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root: run `make unit-as-root`"]
async fn a_flood_of_new_flows_makes_the_follower_use_dumps() {
    let world = TestNetwork::new();
    let following = Following::start(&world.gateway, proc());
    following.until(|health| health.state == SourceState::Ok).await;
    let health = following.follower.health();
    world.client.run(move || {
        for source in (40000..40200).take_while(|_| health.borrow().mode.as_str() == "events") {
            let socket = std::net::UdpSocket::bind(("10.40.0.2", source)).expect("the port is free");
            for port in 1..=1000 {
                socket.send_to(b"?", ("10.41.0.2", port)).expect("there is a route");
            }
        }
    });
    let health = following.until(|health| health.mode.as_str() == "dumps").await;
    assert!(health.reason.starts_with("too many new connections"), "{}", health.reason);
    flush(&world);
    following.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root: run `make unit-as-root`"]
async fn untranslated_connections_count_for_the_budget_by_their_samples() {
    let world = TestNetwork::new();
    let following = Following::start(&world.gateway, proc());
    following.until(|health| health.state == SourceState::Ok).await;
    world.client.run(|| {
        // Each of these ports makes a sample, so these few connections stand for 64,000.
        for source in (1..=500).map(|number| 128 * number).flat_map(|port| [port, port + 1]) {
            let socket = socket(AddressFamily::INET, SocketType::STREAM, None).expect("a socket");
            bind(&socket, &addr(&format!("10.40.0.2:{source}"))).expect("the port is free");
            assert_eq!(connect(&socket, &addr("10.41.0.2:9")), Err(Errno::CONNREFUSED));
        }
    });
    following.until(|health| health.mode.as_str() == "dumps").await;
    following.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root: run `make unit-as-root`"]
async fn without_events_the_follower_uses_dumps_and_reports_it() {
    let world = TestNetwork::new();
    let set_events = |value: &'static str| {
        world.gateway.run(move || std::fs::write("/proc/sys/net/netfilter/nf_conntrack_events", value)).expect("root");
    };
    set_events("0");
    let _kept = traffic(&world);
    let following = Following::start(&world.gateway, proc());
    let health = following.until(|health| health.mode.as_str() == "dumps").await;
    assert_eq!(health.state, SourceState::Degraded);
    assert!(health.reason.contains("nf_conntrack_events"), "{}", health.reason);
    assert_eq!(lines(following.follower.table().entries()), expected());
    set_events("2");
    following.until(|health| health.mode.as_str() == "events" && health.state == SourceState::Ok).await;
    following.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root: run `make unit-as-root`"]
async fn a_kernel_without_conntrack_is_reported_and_checked_again() {
    let empty = tempfile::tempdir().expect("a directory");
    let world = TestNetwork::new();
    let following = Following::start(&world.gateway, empty.path().to_owned());
    let health = following.until(|health| health.reason.contains("nf_conntrack module")).await;
    assert_eq!((health.state, health.mode.as_str()), (SourceState::Off, ""));
    let settings = empty.path().join("sys/net/netfilter");
    std::fs::create_dir_all(&settings).expect("a directory of ours");
    for (name, value) in [("nf_conntrack_events", "2"), ("nf_conntrack_count", "0")] {
        std::fs::write(settings.join(name), value).expect("a directory of ours");
    }
    following.until(|health| health.state == SourceState::Ok).await;
    following.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root: run `make unit-as-root`"]
async fn without_permission_the_reason_says_what_to_do() {
    let world = TestNetwork::new();
    world.gateway.run(|| {
        let none = CapabilitySet::empty();
        set_capabilities(None, CapabilitySets { effective: none, permitted: none, inheritable: none }).expect("fewer");
    });
    let following = Following::start(&world.gateway, proc());
    let health = following.until(|health| health.reason.contains("root")).await;
    assert_eq!(health.state, SourceState::Off);
    assert!(health.reason.contains("CAP_NET_ADMIN"), "{}", health.reason);
    following.stop().await;
}
