//! Measures how fast a peer responds to the page's requests for past maps: from the request until the last byte, over loopback.
//!
//! Usage: `bench-past [CONTAINERS]`. The cluster is that of `scope launch --demo`. The default of 1,200 containers gives 50 hosts.

use std::error::Error;
use std::io::Read as _;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::{Body, to_bytes};
use axum::http::Request;
use flate2::read::GzDecoder;
use history::recording::Recording;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use topology::demo::{Demo, STEP};
use topology::{Cluster, HostId, Timestamp};
use ui::{Access, App, History, Listeners, PeerAbout, Registry};

type Result<T = ()> = std::result::Result<T, Box<dyn Error>>;

const START: Timestamp = Timestamp(1_750_000_200_000);
const RECORDED_SECONDS: u64 = 12 * 60;

/// Number of requests for a first map. They are spread over five minutes, which is the time between two snapshots.
const FIRST_MAPS: u64 = 20;

/// Number of steps in each direction. The demo changes about four times a minute.
const STEPS: usize = 25;

#[tokio::main]
async fn main() -> Result {
    let containers = std::env::args().nth(1).map_or(Ok(1200), |text| text.parse())?;
    let directory = tempfile::tempdir()?;
    let recording = Arc::new(Recording::new(directory.path().join("history.sqlite"), 256 << 20, HostId::new("bench")?));
    let cluster = record(&recording, containers)?;
    println!("a demo of {containers} containers on {} hosts, over HTTP", cluster.hosts().len());

    let mut times = Vec::new();
    for number in 0..FIRST_MAPS {
        // A new server has no replay.
        let mut page = Page::open(&recording, &cluster).await?;
        times.push(page.ask(&format!("timestamp={}", at(360 + number * 300 / FIRST_MAPS))).await?.1);
        page.close().await?;
    }
    print("first past map", times);

    let mut page = Page::open(&recording, &cluster).await?;
    let (mut last, _) = page.ask(&format!("timestamp={}", at(30))).await?;
    for (name, direction, steps) in [("next change", "later", STEPS + 1), ("previous change", "earlier", STEPS)] {
        let mut times = Vec::new();
        for _ in 0..steps {
            let Response { timestamp, position, .. } = last;
            let time;
            (last, time) =
                page.ask(&format!("timestamp={timestamp}&since={position}&move={direction}&only=structure")).await?;
            if last.at_end {
                return Err("the recording has too few changes".into());
            }
            times.push(time);
        }
        print(name, times);
    }
    Ok(())
}

fn at(second: u64) -> Timestamp {
    Timestamp(START.0 + second * 1000)
}

/// Records a demo in virtual time. Returns its last state.
fn record(recording: &Recording, containers: u32) -> Result<Cluster> {
    let mut demo = Demo::new(containers, 1, START);
    for step in 0..RECORDED_SECONDS / STEP.as_secs() {
        let now = at(step * STEP.as_secs());
        demo.advance(now);
        recording.observe(now, &demo.cluster());
        if step % 2 == 1 {
            recording.commit(now)?;
        }
    }
    Ok(demo.cluster())
}

fn print(name: &str, mut times: Vec<Duration>) {
    times.sort();
    let median = times[times.len() / 2];
    let maximum = times[times.len() - 1];
    println!("  {name}: median {median:.1?}, maximum {maximum:.1?}");
}

/// The part of a response that the next request needs.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Response {
    timestamp: String,
    position: String,
    #[serde(default)]
    at_end: bool,
}

/// A connection to a server of its own.
struct Page {
    address: SocketAddr,
    connection: SendRequest<Body>,
    stop: CancellationToken,
    server: JoinHandle<()>,
}

impl Page {
    async fn open(recording: &Arc<Recording>, cluster: &Cluster) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        let stop = CancellationToken::new();
        let about = PeerAbout { id: "bench".into(), hostname: "bench".into(), version: "0" };
        let access = Access::default();
        let cluster = watch::channel(cluster.clone());
        let peers = watch::channel(Arc::default());
        let history = History { recording: Some(recording.clone()), ..History::default() };
        let app = App::new(about, cluster.1, peers.1, Registry::default(), access).with_history(history);
        let server = ui::serve(Listeners::from(listener), app, stop.clone());
        let server = tokio::spawn(async move { drop((server.await, cluster.0, peers.0)) });

        let (connection, driver) = http1::handshake(TokioIo::new(TcpStream::connect(address).await?)).await?;
        tokio::spawn(driver);
        Ok(Self { address, connection, stop, server })
    }

    /// Waits until the server has ended, so that it does not free its replay during the next measurement.
    async fn close(self) -> Result {
        drop(self.connection);
        self.stop.cancel();
        Ok(self.server.await?)
    }

    /// Asks for a map of containers. The time does not include the work of a client, which decompresses and parses the response.
    async fn ask(&mut self, query: &str) -> Result<(Response, Duration)> {
        let request = Request::get(format!("/api/history/map?topology=containers&{query}"))
            .header("host", self.address.to_string())
            .header("accept-encoding", "gzip");
        self.connection.ready().await?;
        let start = Instant::now();
        let response = self.connection.send_request(request.body(Body::empty())?).await?;
        let body = to_bytes(Body::new(response.into_body()), usize::MAX).await?;
        let time = start.elapsed();
        let mut text = String::new();
        GzDecoder::new(&*body).read_to_string(&mut text)?;
        Ok((serde_json::from_str(&text).map_err(|_| text)?, time))
    }
}
