//! Tests `scope launch --demo`, the commands that list its containers, and `scope restart`.

use std::fs;
use std::path::Path;
use std::process::Stdio;

use serde_json::{Value, json};

use crate::command::{launch, run, said, scope};
use crate::exec::Terminal;

/// A peer in the background. Dropping it stops the peer.
struct DetachedPeer(tempfile::TempDir);

impl DetachedPeer {
    fn demo() -> Self {
        let demo = Self(tempfile::tempdir().expect("a directory"));
        demo.launch(&["--demo", "50"]);
        demo
    }

    fn launch(&self, flags: &[&str]) {
        let mut launch = scope("launch", self.state_dir());
        let launch =
            run(launch.args(["--detach", "--http-addr", "127.0.0.1:0"]).args(flags).env("SCOPE_NO_LIMITS", "1"));
        assert!(launch.status.success(), "{}", said(&launch));
    }

    fn state_dir(&self) -> &Path {
        self.0.path()
    }

    fn json(&self, words: &[&str]) -> Value {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_scope"));
        let output = run(command.args(words).args(["--json", "--state-dir"]).arg(self.state_dir()));
        let printed = String::from_utf8_lossy(&output.stdout);
        assert_eq!(printed.lines().count(), 1, "{words:?}: {printed}{}", said(&output));
        serde_json::from_str(&printed).expect("JSON")
    }
}

impl Drop for DetachedPeer {
    fn drop(&mut self) {
        run(&mut scope("stop", self.state_dir()));
    }
}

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
    let containers: Value = serde_json::from_slice(&containers).expect("JSON");
    assert_eq!(containers["nodes"].as_array().map(Vec::len), Some(50));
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

#[test]
fn each_list_is_a_field_of_one_json_object() {
    let demo = DetachedPeer::demo();
    run(scope("tenant", demo.state_dir()).args(["add", "acme"]));
    let cases: [(&[&str], &str); 12] = [
        (&["ps"], "nodes"),
        (&["top"], "nodes"),
        (&["edges"], "edges"),
        (&["problems"], "problems"),
        (&["silence"], "silences"),
        (&["changes"], "changes"),
        (&["doctor", "--no-dns"], "checks"),
        (&["login", "list"], "hosts"),
        (&["tenant", "list"], "tenants"),
        (&["tenant", "show", "acme"], "tokens"),
        (&["tenant", "member", "list", "acme"], "members"),
        (&["tenant", "notify", "list", "acme"], "targets"),
    ];
    for (words, field) in cases {
        let document = demo.json(words);
        assert!(document[field].is_array(), "{words:?}: {document}");
    }
}

#[test]
fn ps_and_top_begin_with_the_largest_value() {
    let demo = DetachedPeer::demo();
    for (words, id) in [(&["ps", "--sort", "memory"][..], "docker_memory_usage"), (&["top"], "docker_cpu_total_usage")]
    {
        let value =
            |node: &Value| node["metrics"].as_array()?.iter().find(|metric| metric["id"] == id)?["value"].as_f64();
        let values = Vec::from_iter(demo.json(words)["nodes"].as_array().expect("a list").iter().filter_map(value));
        assert!(values.len() > 10 && values.is_sorted_by(|a, b| a >= b), "{words:?}: {values:?}");
    }

    let empty = said(&run(scope("top", demo.state_dir()).arg("no-such-name")));
    assert!(empty.contains("`scope top processes`"), "{empty}");

    let mut terminal = Terminal::new();
    let mut top = terminal.spawn(scope("top", demo.state_dir()));
    // A screen ends by clearing the rest of the terminal.
    let screens = [(); 2].map(|()| terminal.wait_for("\x1b[J"));
    top.kill().and_then(|()| top.wait()).expect("a child of this test");
    assert!(
        screens.iter().all(|screen| screen.contains("MEMORY") && screen.matches('\n').count() == 29),
        "{screens:?}"
    );
}

#[test]
fn a_restart_keeps_flags_and_variables_and_reads_the_settings_again() {
    let peer = DetachedPeer(tempfile::tempdir().expect("a directory"));
    let write_settings = |text: &str| fs::write(peer.state_dir().join("settings"), text).expect("a new file");
    write_settings("SCOPE_HOSTNAME=first\nSCOPE_NO_NAMES=1\nSCOPE_LOG=off\n");
    peer.launch(&["--no-probe", "--local"]);
    let restart = || run(&mut scope("restart", peer.state_dir()));

    for mistake in ["SCOPE_CONTROLS=typo\n", "SCOPE_VIEW_WITHOUT_LOGIN=0  # note\n", "SCOPE_NOTIFY_FILE=/missing\n"] {
        write_settings(mistake);
        let refusal = said(&restart());
        assert!(refusal.contains("nothing was restarted"), "{mistake}: {refusal}");
    }
    write_settings("SCOPE_HOSTNAME=second\n");
    let restarted = restart();
    assert!(restarted.status.success(), "{}", said(&restarted));
    let settings = peer.json(&["status"])["settings"].to_string();
    let has = ["SCOPE_LOCAL", "SCOPE_NO_LIMITS", "second", "SCOPE_NO_NAMES"].map(|part| settings.contains(part));
    assert_eq!(has, [true, true, true, false], "{settings}");
    let log = fs::read_to_string(peer.state_dir().join("scope.log")).expect("the log of a detached peer");
    assert_eq!(log.matches("INFO serving").count(), 1, "only the second start has a log: {log}");
}

#[test]
fn an_invalid_value_is_reported_with_the_flag_or_variable_that_has_set_it() {
    let state_dir = tempfile::tempdir().expect("a directory");
    let cases: [(_, &[&str], _); 3] = [
        ("SCOPE_CONTROLS", &[], "'typo' for 'SCOPE_CONTROLS'"),
        ("SCOPE_HTTP_ADDR", &[], "'typo' for 'SCOPE_HTTP_ADDR'"),
        ("SCOPE_CONTROLS", &["--controls", "other"], "'other' for '--controls"),
    ];
    for (variable, flags, want) in cases {
        let refusal = said(&run(scope("launch", state_dir.path()).env(variable, "typo").args(flags)));
        assert!(refusal.contains(want), "{refusal}");
    }
}

#[test]
fn a_peer_in_the_foreground_is_not_restarted() {
    let state_dir = tempfile::tempdir().expect("a directory");
    let _peer = launch(state_dir.path(), Stdio::null());
    let refusal = run(&mut scope("restart", state_dir.path()));
    assert!(!refusal.status.success() && said(&refusal).contains("restart it there"), "{}", said(&refusal));
    assert!(run(&mut scope("status", state_dir.path())).status.success());
}

#[test]
fn bash_completes_a_command() {
    let script = r#"source <("$0" completions bash); COMP_WORDS=(scope prob) COMP_CWORD=1; _scope scope prob scope; echo $COMPREPLY"#;
    let output = run(std::process::Command::new("bash").args(["-c", script, env!("CARGO_BIN_EXE_scope")]));
    assert_eq!(String::from_utf8_lossy(&output.stdout), "problems\n", "{}", said(&output));
}
