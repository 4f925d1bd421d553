//! Tests of two servers that are connected in memory. Their time is virtual.

mod many_hosts;

use std::time::Duration;

use parking_lot::Mutex;
use rpc::metrics::{
    FetchedMetrics, HOSTS_MAX, LINGER, MetricEncoder, fetch_for_live_view, fetch_for_response, follow_demand,
};
use rpc::streams::{ByteStream, PeerStreamFuture, PeerStreams, PeerUnreachable};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use topology::cluster::ClusterWriter;
use topology::model::metrics::{HostMetrics, MetricBlock, MetricHistory};
use topology::{Cluster, ViewKind, ViewOptions};

use super::*;
use crate::app::features::Features;
use crate::app::router;
use crate::http::client::Client;
use crate::http::fair_limit::FairLimit;
use crate::http::source::Source;
use crate::server::connection::Connections;
use crate::views::live::{LiveFormat, LiveViewKey};
use crate::{Access, App, Controls, PeerAbout, Registry};

/// Longest wait for a change, in virtual time.
const PATIENCE: Duration = Duration::from_secs(120);

fn host(name: &str) -> HostId {
    HostId::new(name).expect("an id")
}

fn block(cpu: u32) -> MetricBlock {
    MetricBlock::Host(HostMetrics { cpu, ..HostMetrics::default() })
}

/// A server, and the part of the hub that writes its cluster.
#[derive(Clone)]
struct Peer {
    features: Features,
    viewed_at: watch::Receiver<Option<std::time::Instant>>,
    writer: Arc<Mutex<(ClusterWriter, watch::Sender<Cluster>)>>,
}

impl Peer {
    fn start(id: &str, network: impl PeerStreams) -> Self {
        let about = PeerAbout { id: id.to_owned(), hostname: id.to_owned(), version: "1" };
        let controls = Controls { peers: Arc::new(network), ..Controls::none(&about) };
        let (cluster, reader) = watch::channel(Cluster::default());
        let (metrics, mut fetched) = mpsc::channel(1);
        let app = App::new(about, reader, watch::channel(Arc::default()).1, Registry::default(), Access::default());
        let (viewers, viewed_at) = watch::channel(None);
        let app = app.with_controls(controls).fetching_metrics(metrics).reporting_viewers(viewers);
        let mut features = Features::new(app, None, CancellationToken::new());
        // One server responds for all other hosts.
        Arc::get_mut(&mut features.peer_api).expect("no router yet").metric_readers = FairLimit::new(2 * HOSTS_MAX);
        let metrics = features.map.metrics.clone();
        let peer = Self { features, viewed_at, writer: Arc::new(Mutex::new((ClusterWriter::default(), cluster))) };
        let hub = peer.clone();
        tokio::spawn(async move { follow_demand(&metrics).await });
        tokio::spawn(async move {
            while let Some(FetchedMetrics { host, history }) = fetched.recv().await {
                hub.write(|writer| writer.set_metrics(&host, history));
            }
        });
        peer
    }

    /// A peer that knows the host `b`.
    fn viewer(network: Network) -> Self {
        let viewer = Self::start("a", network);
        viewer.write(|writer| writer.apply(&host("b"), []));
        viewer
    }

    fn write(&self, change: impl FnOnce(&mut ClusterWriter)) {
        let (writer, cluster) = &mut *self.writer.lock();
        change(writer);
        cluster.send_replace(writer.cluster());
    }

    fn metrics_of_b(&self) -> Arc<MetricHistory> {
        self.features.server.cluster.borrow().host(&host("b")).expect("a known host").metrics.clone()
    }

    fn cpu_of_b(&self) -> Vec<u32> {
        self.metrics_of_b().host().map(|block| block.cpu).collect()
    }

    /// A network in which this peer responds for all hosts.
    fn network(&self) -> Network {
        Network::Server(Connections::new(self.features.server.clone(), router::router(&self.features)))
    }

    async fn wait(&self, is_reached: impl Fn() -> bool) {
        let reached = async {
            while !is_reached() {
                sleep(Duration::from_millis(100)).await;
            }
        };
        timeout(PATIENCE, reached).await.unwrap_or_else(|_| panic!("{:?}", self.metrics_of_b()));
    }
}

/// The response of all other hosts.
enum Network {
    Server(Connections),
    /// A host that responds with these bytes, and then stays silent.
    Response(Vec<u8>),
    Refusing,
    Dropping,
}

impl PeerStreams for Network {
    fn open(&self, _: &HostId) -> PeerStreamFuture<'_> {
        Box::pin(async move {
            let (ours, mut theirs) = duplex(1 << 16);
            match self {
                Self::Server(connections) => {
                    let address = [192, 0, 2, 1].into();
                    let permit = connections.permit(Client::at(address)).expect("a free permit");
                    connections.serve(Box::new(theirs), Source::Peer { id: host("a"), address }, permit);
                }
                Self::Response(body) => {
                    let response = [b"HTTP/1.1 200 OK\r\n\r\n", &body[..]].concat();
                    tokio::spawn(async move {
                        theirs.read_u8().await?;
                        theirs.write_all(&response).await?;
                        theirs.read_to_end(&mut Vec::new()).await
                    });
                }
                Self::Refusing => return Err(PeerUnreachable("cannot reach b".to_owned())),
                Self::Dropping => std::future::pending().await,
            }
            Ok(Box::new(ours) as Box<dyn ByteStream>)
        })
    }
}

/// A viewer, and the host `b` with two blocks.
fn two_peers() -> (Peer, Peer) {
    let b = Peer::start("b", Network::Refusing);
    b.write(|writer| writer.add_metrics(&host("b"), [block(1), block(2)]));
    (Peer::viewer(b.network()), b)
}

#[tokio::test(start_paused = true)]
async fn metrics_travel_from_the_first_request_until_some_time_after_the_last() {
    let (a, b) = two_peers();
    for history in [&[1, 2][..], &[1, 2, 3]] {
        sleep(LINGER).await;
        assert_eq!((b.features.peer_api.metric_readers.taken(), a.cpu_of_b()), (0, vec![]));
        fetch_for_response(&a.features.map.metrics, &[]).await;
        let requested = Instant::now();
        assert_eq!(a.cpu_of_b(), history, "the first response has the whole history");
        b.write(|writer| writer.add_metrics(&host("b"), [block(3)]));
        a.wait(|| a.cpu_of_b() == [history, &[3]].concat()).await;
        a.wait(|| a.cpu_of_b().is_empty()).await;
        assert!(requested.elapsed() >= LINGER, "a stream without new blocks stays open");
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_counts_as_a_viewer_on_both_hosts() {
    let (a, b) = two_peers();
    let are_viewed = || [&a, &b].map(|peer| peer.viewed_at.borrow().is_some());
    sleep(LINGER).await;
    assert_eq!(are_viewed(), [false, false]);
    fetch_for_response(&a.features.map.metrics, &[]).await;
    assert_eq!(are_viewed(), [true, true]);
}

#[tokio::test(start_paused = true)]
async fn a_live_view_gets_the_first_metrics_at_once_and_keeps_the_streams_open() {
    let (a, b) = two_peers();
    let key = LiveViewKey {
        kind: ViewKind::Hosts,
        options: ViewOptions::default(),
        format: LiveFormat::WeaveScope,
        metrics_interval: Duration::from_secs(60),
    };
    let subscription = a.features.map.live.follow(key, Client::LOCAL_SOCKET, None).expect("a free permit");
    let mut subscription = subscription.await.expect("a subscription");
    fetch_for_live_view(&a.features.map.metrics);
    let first_metrics = timeout(key.metrics_interval / 2, subscription.diffs.recv()).await;
    assert!(matches!(first_metrics, Ok(Ok(_))), "the first metrics do not wait for the interval");
    sleep(LINGER * 3).await;
    assert_eq!(a.cpu_of_b(), [1, 2]);
    drop(subscription);
    a.wait(|| b.features.peer_api.metric_readers.taken() == 0).await;
}

#[tokio::test(start_paused = true)]
async fn the_reason_replaces_the_metrics_of_a_host_that_fails() {
    let batch = |blocks: usize| {
        let mut encoder = MetricEncoder::default();
        let blocks: Vec<u8> = (0..blocks).flat_map(|_| encoder.add(&block(1))).collect();
        Network::Response([blocks, encoder.end_batch().to_vec()].concat())
    };
    let cases = [
        (Network::Refusing, "cannot reach b"),
        (Network::Dropping, "b cannot be reached within 10 s"),
        (batch(1), "the host sent no metrics for 10 s"),
        (batch(1000), "the host sent malformed metrics"),
    ];
    for (network, want) in cases {
        let a = Peer::viewer(network);
        fetch_for_response(&a.features.map.metrics, &[]).await;
        let second_request = Instant::now();
        fetch_for_response(&a.features.map.metrics, &[]).await;
        assert_eq!(Instant::now(), second_request, "only the first request waits: {want}");
        a.wait(|| a.metrics_of_b().problem() == Some(want)).await;
        assert!(a.cpu_of_b().is_empty());
    }
}
