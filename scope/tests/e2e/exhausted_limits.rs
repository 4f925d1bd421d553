//! Tests that exhausted limits of real containers become problems, and that the details show their usage.

use serde_json::Value;
use testkit::lab;
use testkit::peers::api::encoded;
use testkit::peers::peer::{self, Peer};
use testkit::runtimes::dockerd::Dockerd;
use testkit::wait::{ensure, wait_for};

#[test]
fn exhausted_limits_and_a_frozen_server_are_problems() {
    peer::at_double_speed();
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    let peer = Peer::launch(&host, &[]);
    let run = |name, options: &[&str], script| docker.run(name, options, &["sh", "-c", script]);
    docker.docker(&["volume", "create", "-o", "type=tmpfs", "-o", "device=tmpfs", "-o", "o=size=1m", "receipts"]);
    run("busy", &["--cpus", "0.02"], "while true; do true; done");
    run("writer", &["--volume", "receipts:/data"], "cat /dev/zero >/data/file; exec sleep 100000");
    run("toucher", &["--tmpfs", "/data:nr_inodes=3"], "true >/data/a; true >/data/b; exec sleep 100000");
    run("leaker", &[], "exec 3<&0 4<&0 5<&0 6<&0 7<&0 8<&0; ulimit -n 10; exec sleep 100000");
    run("forker", &[], "sleep 100000 & exec sleep 100000");
    docker.docker(&["update", "--pids-limit", "2", "forker"]);
    run("healthy", &["--memory", "64m", "--cpus", "0.5", "--pids-limit", "64"], "exec sleep 100000");
    docker.run_server("server", &[], 80);
    let pid = docker.engine().inspect("server")["State"]["Pid"].to_string();
    host.run("sh", &["-c", &format!("kill -STOP {pid}")]);

    let wanted = [
        "alpha/busy throttled",
        "alpha/forker pids-full",
        "alpha/leaker files-full",
        "alpha/server frozen",
        "alpha/toucher inodes-full",
        "alpha/writer disk-full",
    ];
    wait_for("the problems", || {
        let output = peer::run(&host, "problems", &["--json"]);
        let response: Value = serde_json::from_slice(&output.stdout).map_err(|_| format!("{output:?}"))?;
        let problems = response["problems"].as_array().into_iter().flatten();
        let text =
            |problem: &Value| ["subject", "kind"].map(|field| problem[field].as_str().unwrap_or_default()).join(" ");
        // A disk of the machine that runs the test can be full too.
        let mut found: Vec<String> = problems.map(text).filter(|text| text.starts_with("alpha/")).collect();
        found.sort();
        ensure(found == wanted, || response.to_string())
    });
    for (name, usage) in
        [("leaker", "9 of 10"), ("healthy", "1 of 64"), ("healthy", " of 64 MB"), ("writer", "Space in receipts")]
    {
        wait_for(usage, || {
            let view = peer.api().view("containers")?;
            let id = encoded(view.find(name)?["id"].as_str().unwrap_or_default());
            let tables = peer.api().json(&format!("/api/topology/containers/{id}"))?["node"]["tables"].to_string();
            ensure(tables.contains(usage), || tables.clone())
        });
    }
}
