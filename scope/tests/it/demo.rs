//! Tests `scope launch --demo`.

use serde_json::{Value, json};

use crate::command::{run, said, scope};

#[test]
fn a_demo_shows_its_containers_and_opens_no_port_for_other_peers() {
    let state_dir = tempfile::tempdir().expect("a directory");
    let state_dir = state_dir.path();
    let launch = run(scope("launch", state_dir).args(["--detach", "--demo", "50", "--http-addr", "127.0.0.1:0"]));
    let status = run(scope("status", state_dir).arg("--json")).stdout;
    let containers = run(scope("ps", state_dir).args(["--all", "--json"])).stdout;
    let stop = run(&mut scope("stop", state_dir));

    assert_eq!(launch.status.code(), Some(0), "{}", said(&launch));
    let status: Value = serde_json::from_slice(&status).expect("JSON");
    assert_eq!((&status["peers"]["mesh"]["listen"], &status["about"]["openMesh"]), (&json!([]), &json!(false)));
    let containers: Vec<Value> = serde_json::from_slice(&containers).expect("JSON");
    assert_eq!(containers.len(), 50);
    assert_eq!(stop.status.code(), Some(0), "{}", said(&stop));
}

#[test]
fn a_demo_has_no_real_hosts_and_a_maximum_size() {
    let state_dir = tempfile::tempdir().expect("a directory");
    for (arguments, reason) in
        [(["--demo", "50", "db1"], "cannot be used with"), (["--demo", "0", "--no-dns"], "1..=10000")]
    {
        let refused = run(scope("launch", state_dir.path()).args(arguments));
        assert!(said(&refused).contains(reason), "{}", said(&refused));
    }
}
