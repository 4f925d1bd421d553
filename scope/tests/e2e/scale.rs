//! Tests a host with 200 containers.

use std::thread;

use testkit::lab;
use testkit::peers::peer::Peer;
use testkit::peers::topology_websocket::TopologyWebSocket;
use testkit::runtimes::dockerd::Dockerd;
use testkit::runtimes::engine::Engine;
use testkit::runtimes::image::IMAGE;
use testkit::wait::ensure;

const CONTAINERS: usize = 200;

/// Number of parallel requests to Docker. More requests would only wait in Docker's queue.
const WORKERS: usize = 4;

#[test]
fn two_hundred_containers_appear_and_disappear_on_the_map() {
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    let peer = Peer::launch(&host, &[]);
    peer.api().wait_source("docker", &["ok"]);
    let mut watch = TopologyWebSocket::open(&peer.api(), "containers", "t=1s");

    let numbers: Vec<_> = (0..CONTAINERS).collect();
    let start = |engine: &Engine, number: &usize| {
        let id = engine.create(&format!("c{number}"), IMAGE, &["sleep", "100000"], "none");
        engine.start(&id);
        id
    };
    let ids = watch.read_during(|| in_parallel(docker.engine(), &numbers, start));
    watch.wait_until("all containers on the map", |view| {
        let on_map = ids.iter().filter(|id| view.nodes.contains_key(&node_id(id))).count();
        ensure(on_map == CONTAINERS, || format!("{on_map} containers"))
    });
    let view = peer.api().view("containers").expect("the view");
    assert_eq!(view.labels().len(), CONTAINERS, "the API shows the same containers");

    // Removes one container after another, because Docker 20.10 once stopped responding to requests about four containers that
    // were killed at the same time.
    watch.read_during(|| ids.iter().for_each(|id| docker.engine().remove(id)));
    watch.wait_until("an empty map", |view| {
        ensure(view.labels().is_empty(), || format!("{} containers left", view.labels().len()))
    });
    peer.api().wait_view("containers?stopped=both", |all| {
        ensure(all.labels().is_empty(), || "stopped containers remain".to_owned())
    });
}

/// Runs `work` on every item, on [`WORKERS`] threads. Returns the results in the order of the items.
fn in_parallel<I: Sync, O: Send>(engine: &Engine, items: &[I], work: impl Fn(&Engine, &I) -> O + Sync) -> Vec<O> {
    let chunk = items.len().div_ceil(WORKERS);
    thread::scope(|scope| {
        let work = &work;
        let workers: Vec<_> = items
            .chunks(chunk)
            .map(|items| scope.spawn(move || items.iter().map(|item| work(engine, item)).collect::<Vec<_>>()))
            .collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("no request to Docker fails")).collect()
    })
}

fn node_id(container: &str) -> String {
    format!("{container};<container>")
}
