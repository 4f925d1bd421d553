//! Tests `scope map` with the peer of a demo.

use std::fs;

use crate::command::{run, said, scope};

#[test]
fn a_written_diagram_passes_the_check_until_it_differs_from_the_map() {
    let directory = tempfile::tempdir().expect("a directory");
    let state_dir = directory.path().join("state");
    let file = directory.path().join("map.mmd");
    let launch = run(scope("launch", &state_dir).args(["--detach", "--demo", "5", "--http-addr", "127.0.0.1:0"]));
    let map = |arguments: &[&str]| run(scope("map", &state_dir).current_dir(&directory).args(arguments));
    let searched = map(&["--group", "none", "service:web", "or", "service:redis"]);
    let hosts = map(&["--topology", "hosts"]);
    let written = map(&["--output", "map.mmd"]);
    let empty = map(&["--output", "map.mmd", "no-such-container"]);
    let unknown_format = map(&["--output", "map.png"]);
    let equal = map(&["--check", "map.mmd"]);
    let edited = fs::read_to_string(&file).and_then(|text| fs::write(&file, text.replace("5432", "5433")));
    let different = map(&["--check", "map.mmd"]);
    let missing = map(&["--check", "other.mmd"]);
    run(&mut scope("stop", &state_dir));

    for output in [&launch, &searched, &hosts, &written, &equal] {
        assert_eq!(output.status.code(), Some(0), "{}", said(output));
    }
    edited.expect("the command has written the file");
    let want = r#"flowchart LR
  accTitle: Map of containers
  n_redis_shop["redis<br>shop"]
  n_web_shop["web<br>shop"]
  n_web_shop -->|"6379"| n_redis_shop
"#;
    assert_eq!(String::from_utf8_lossy(&searched.stdout), want);
    assert!(String::from_utf8_lossy(&hosts.stdout).contains(r#"["vm-1.example.org"]"#));
    let edge = |port: u16| format!("  n_shop_api -->|\"{port}\"| n_shop_postgres");
    assert_eq!(String::from_utf8_lossy(&different.stdout), format!("-{}\n+{}\n", edge(5433), edge(5432)));
    assert_eq!(different.status.code(), Some(4));
    for (output, cause) in [(&missing, "cannot read"), (&empty, "no nodes"), (&unknown_format, "format png")] {
        assert!(output.status.code() == Some(1) && said(output).contains(cause), "{}", said(output));
    }
}
