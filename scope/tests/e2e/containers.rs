//! Tests that changes of a container reach the browser through its WebSocket.

use serde_json::Value;
use testkit::lab;
use testkit::peers::api::{encoded, parent};
use testkit::peers::peer::Peer;
use testkit::peers::topology_websocket::{NodeChange, TopologyWebSocket};
use testkit::runtimes::dockerd::Dockerd;
use testkit::wait::{ensure, wait_for};

#[test]
fn each_state_of_a_container_arrives_as_a_diff_in_the_views_that_show_it() {
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    let peer = Peer::launch(&host, &[]);
    peer.api().wait_source("docker", &["ok"]);
    let open = |stopped: &str| TopologyWebSocket::open(&peer.api(), "containers", &format!("t=1s&stopped={stopped}"));
    // Each step contains a Docker command, and the state that each of these three views must show for the container
    // afterwards. `None` means that the view does not show the container.
    let mut watches = [("running", open("running")), ("stopped", open("stopped")), ("both", open("both"))];
    let steps: [(&[&str], [Option<&str>; 3]); 6] = [
        (&["start", "job"], [Some("running"), None, Some("running")]),
        (&["pause", "job"], [Some("paused"), None, Some("paused")]),
        (&["unpause", "job"], [Some("running"), None, Some("running")]),
        (&["stop", "--time", "0", "job"], [None, Some("exited"), Some("exited")]),
        (&["start", "job"], [Some("running"), None, Some("running")]),
        (&["rm", "--force", "job"], [None, None, None]),
    ];
    docker.docker(&["create", "--name", "job", testkit::runtimes::image::IMAGE, "sleep", "100000"]);
    for (command, wanted) in steps {
        docker.docker(command);
        for ((stopped, watch), wanted) in watches.iter_mut().zip(wanted) {
            let what = format!("{stopped}: {wanted:?} after docker {}", command.join(" "));
            watch.wait_until(&what, |view| {
                let state = view.find("job").ok().map(state);
                ensure(matches(state.as_deref(), wanted), || format!("{state:?}"))
            });
        }
        // Some views show the container neither before nor after the command. For them, the wait above ends at once,
        // perhaps before the peer has processed the command. Another view has changed since then, so the peer has
        // processed the command now. So all views are checked again.
        for ((stopped, _), wanted) in watches.iter().zip(wanted) {
            let view = peer.api().view(&format!("containers?stopped={stopped}")).expect("the view");
            let state = view.find("job").ok().map(state);
            assert!(matches(state.as_deref(), wanted), "{stopped}: {state:?} after docker {}", command.join(" "));
        }
    }
}

#[test]
fn renaming_a_container_updates_its_node() {
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    docker.run("before", &[], &["sleep", "100000"]);
    let peer = Peer::launch(&host, &[]);
    let mut watch = TopologyWebSocket::open(&peer.api(), "containers", "t=1s");
    watch.wait_until("the container", |view| view.has(&["before"]));
    watch.take_changes();

    docker.docker(&["rename", "before", "after"]);
    watch.wait_until("the new name", |view| view.has(&["after"]));
    let changes = watch.take_changes();
    assert!(changes.contains(&NodeChange::Update("after".to_owned())), "{changes:?}");
    let is_update = |change: &NodeChange| matches!(change, NodeChange::Update(_));
    assert!(changes.iter().all(is_update), "the node is only updated: {changes:?}");
}

#[test]
fn a_container_that_ends_at_once_is_shown_as_stopped() {
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    let peer = Peer::launch(&host, &[]);
    peer.api().wait_source("docker", &["ok"]);
    docker.run("short", &[], &["true"]);
    // This view also shows containers that have not been started yet. So the test waits for the state `exited`.
    peer.api().wait_view("containers?stopped=stopped", |view| {
        let shown = state(view.find("short")?);
        if shown.contains("exited") { Ok(()) } else { Err(format!("short is {shown}")) }
    });
    let running = peer.api().view("containers?stopped=running").expect("the view");
    assert!(running.find("short").is_err(), "the container does not run: {:?}", running.labels());
}

#[test]
fn problems_of_a_container_and_a_shared_network_are_in_its_details() {
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    let peer = Peer::launch(&host, &[]);
    let check = ["--health-cmd=cat /well", "--health-interval=300ms", "--health-retries=1"];
    docker.run("web", &check, &["sh", "-c", "echo >/well; sleep 100000"]);
    docker.run("sidecar", &["--network=container:web"], &["sleep", "100000"]);
    docker.run("crashing", &["--restart=on-failure:2"], &["sh", "-c", "exit 3"]);
    let wait_detail = |name: &str, label: &str, value: &str| {
        wait_for(&format!("{label} of {name}: {value}"), || {
            let view = peer.api().view("containers?stopped=both")?;
            let id = view.find(name)?["id"].as_str().ok_or("no id")?;
            let details = peer.api().json(&format!("/api/topology/containers/{}", encoded(id)))?;
            let rows = details["node"]["metadata"].as_array().ok_or("no details")?;
            ensure(rows.iter().any(|row| row["label"] == label && row["value"] == value), || format!("{rows:?}"))
        });
    };
    wait_detail("web", "Health", "healthy");
    docker.docker(&["exec", "web", "busybox", "rm", "/well"]);
    wait_detail("web", "Health", "unhealthy");
    wait_detail("sidecar", "Network of", "web");
    wait_detail("crashing", "Restart #", "2");
}

#[test]
fn containers_are_grouped_by_the_name_that_their_image_has_now() {
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    let peer = Peer::launch(&host, &[]);
    let run = |name: &str, image: &str| docker.docker(&["run", "--detach", "--name", name, image, "sleep", "100000"]);
    let build = |message: &str| docker.docker(&["commit", "--message", message, "base", "app"]).trim().to_owned();
    let wait_images = |wanted: &[(&str, &str)]| {
        peer.api().wait_view("containers", |view| {
            wanted.iter().try_for_each(|(name, image)| {
                let shown = parent(view.find(name)?, "containers-by-image");
                ensure(shown == Some(image), || format!("{name} has the image {shown:?}"))
            })
        });
    };
    docker.docker(&["create", "--name", "base", testkit::runtimes::image::IMAGE, "true"]);
    let old = build("first");
    run("old", "app");
    wait_images(&[("old", "app")]);
    let new = build("second");
    let digits = "sha256:".len().."sha256:".len() + 12;
    run("by-id", &new);
    run("by-short-id", &new[digits.clone()]);
    wait_images(&[("old", &old[digits]), ("by-id", "app"), ("by-short-id", "app")]);
}

/// The state in a container's summary, in lower case.
fn state(node: &Value) -> String {
    let rows = node["metadata"].as_array().into_iter().flatten();
    let value = rows.filter(|row| row["label"] == "State").find_map(|row| row["value"].as_str());
    value.unwrap_or_default().to_lowercase()
}

/// Whether the shown state is the wanted one. The shown state may have the form of Docker's API (`paused`) or of Weave Scope
/// (`Up 5 minutes (Paused)`).
fn matches(shown: Option<&str>, wanted: Option<&str>) -> bool {
    match (shown, wanted) {
        (None, None) => true,
        (Some(shown), Some("running")) => {
            (shown.contains("running") || shown.starts_with("up")) && !shown.contains("paused")
        }
        (Some(shown), Some(wanted)) => shown.contains(wanted),
        _ => false,
    }
}
