//! Tests that a mistake in the settings prevents the start, and never grants more access than intended.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;
use std::process::{Command, Stdio};

use tempfile::TempDir;

use crate::command::{launch, run, said, scope};

fn state_dir_with(settings: &str) -> TempDir {
    let state_dir = tempfile::tempdir().expect("a directory");
    fs::write(state_dir.path().join("settings"), settings).expect("a new file");
    state_dir
}

/// A command that reads the settings as a start does, but always ends.
fn check(state_dir: &Path) -> Command {
    let mut command = scope("install", state_dir);
    command.args(["--print", "--detach"]);
    command
}

#[test]
fn a_line_that_cannot_be_understood_is_refused_with_its_file_and_number() {
    let cases = [
        ("SCOPE_VIEW_WITHOUT_LOGIN=0  # note", "move the comment"),
        ("SCOPE_STATE_DIR=/srv/scope # note", "move the comment"),
        ("SCOPE_VIEW_WITHOUT_LOGIN=never", "1 for yes, or 0 for no"),
        ("SCOPE_NO_SECRET=0#note", "1 for yes, or 0 for no"),
        ("SCOPE_CONTROLS=veiw\nSCOPE_CONTROLS=exec", "'veiw' for 'SCOPE_CONTROLS'"),
        ("SCOPE_CONTROLS=", "SCOPE_CONTROLS"),
        ("SCOPE_PEERS=db1,--no-secret", "SCOPE_PEERS"),
        ("SCOPE_CONTROLS=\"view", "closing quote"),
        ("NO_PROXY=\"a\nSCOPE_CONTROLS=\"view\"", "runs into another setting"),
        ("NO_PROXY=a,\\\nSCOPE_CONTROLS=view", "runs into another setting"),
        ("SCOPE_LOG=info SCOPE_CONTROLS=view", "runs into another setting"),
        ("SCOPE_NO_DNS=1SCOPE_SECRET=hunter2", "runs into another setting"),
        ("SCOPE_SECRET: hunter2", "NAME=VALUE"),
        ("SCOPE_CONTROL=view", "did you mean SCOPE_CONTROLS?"),
        ("controls=view", "did you mean SCOPE_CONTROLS?"),
        ("SCOPE_READ_ONLY=1", "is not a setting"),
        ("SCOPE_PROXY_USER_HEADER=X-User", "was removed"),
        ("SCOPE_PEERS=db1\nSCOPE_LOCAL=1", "SCOPE_PEERS cannot be used with --local"),
    ];
    for (mistake, reason) in cases {
        let state_dir = state_dir_with(&format!("# Names\nSCOPE_ALLOW_HOST=a,\\\nb\n{mistake}\n"));
        let refusal = run(&mut check(state_dir.path()));
        let text = said(&refusal);
        let place = format!("{}/settings:4: ", state_dir.path().display());
        assert!(!refusal.status.success() && text.contains(&place) && text.contains(reason), "{mistake}: {text}");
        assert!(!text.contains("hunter2"), "{text}");
    }
}

#[test]
fn a_switch_needs_a_clear_yes_or_no() {
    let state_dir = state_dir_with("");
    let cases = [("1", Some(true)), ("Yes", Some(true)), ("OFF", Some(false)), ("", Some(false)), ("disabled", None)];
    for (value, want) in cases {
        let output = run(check(state_dir.path()).env("SCOPE_VIEW_WITHOUT_LOGIN", value));
        let is_on = String::from_utf8_lossy(&output.stdout).contains("SCOPE_VIEW_WITHOUT_LOGIN=1");
        assert_eq!(output.status.success().then_some(is_on), want, "{value}: {}", said(&output));
    }
}

#[test]
fn the_check_before_a_restart_finds_the_address_of_another_host() {
    let state_dir = state_dir_with("SCOPE_HTTP_ADDR=203.0.113.77:4040");
    assert!(said(&run(&mut check(state_dir.path()))).contains("has no address 203.0.113.77"));
}

#[test]
fn a_link_to_a_missing_file_is_not_an_empty_file() {
    let state_dir = tempfile::tempdir().expect("a directory");
    symlink("missing", state_dir.path().join("settings")).expect("a new link");
    assert!(said(&run(&mut check(state_dir.path()))).contains("cannot read the settings"));
}

#[test]
fn a_harmless_removed_setting_a_repeated_one_and_a_readable_secret_are_only_warnings() {
    let state_dir = state_dir_with(
        "SCOPE_PROXY_LEVEL=logs\nSCOPE_HEARTBEAT=http://127.0.0.1:9/\nSCOPE_LOG=warn\nSCOPE_CONTROLS=view\nSCOPE_CONTROLS=logs\n",
    );
    fs::set_permissions(state_dir.path().join("settings"), Permissions::from_mode(0o644)).expect("our own file");
    let log = tempfile::NamedTempFile::new().expect("a file");
    drop(launch(state_dir.path(), log.reopen().expect("our own file")));
    let log = fs::read_to_string(log.path()).expect("our own file");
    assert!(log.contains("settings:1: SCOPE_PROXY_LEVEL was removed") && log.contains("chmod 600"), "{log}");
    assert!(log.contains("settings:4: SCOPE_CONTROLS has no effect"), "{log}");
    assert!(!log.contains("INFO"), "a variable without a flag applies too: {log}");
}

#[test]
fn a_peer_can_be_inspected_and_stopped_in_spite_of_a_mistake() {
    let state_dir = state_dir_with("");
    let _peer = launch(state_dir.path(), Stdio::null());
    fs::write(state_dir.path().join("settings"), "SCOPE_LOCAL=perhaps").expect("our own file");
    for command in ["status", "stop"] {
        let output = run(&mut scope(command, state_dir.path()));
        assert!(output.status.success(), "{command}: {}", said(&output));
    }
}
