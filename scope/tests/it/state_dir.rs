//! Tests commands with a state directory that another user may control, and with files of earlier runs.

use std::fs::{self, Permissions};
use std::net::TcpListener;
use std::os::unix::fs::{PermissionsExt, symlink};

use crate::command::{run, said, scope};

#[test]
fn no_command_uses_a_state_directory_that_others_can_write_to() {
    let parent = tempfile::tempdir().expect("a directory");
    let state_dir = parent.path().join("state");
    let target = parent.path().join("target");
    fs::write(&target, "precious").expect("a new file");
    fs::create_dir(&state_dir).expect("a new directory");
    fs::set_permissions(&state_dir, Permissions::from_mode(0o777)).expect("the owner may change the mode");
    for name in ["lock", "epoch", "identity.key", "scope.log", "run.json"] {
        symlink(&target, state_dir.join(name)).expect("a new link");
    }
    let port = ["--no-probe", "--http-addr", "127.0.0.1:0", "--mesh-addr", "127.0.0.1:0"];
    let commands: [(&str, &[&str]); 4] =
        [("launch", &port), ("launch", &["--detach", "--no-probe"]), ("status", &[]), ("stop", &[])];
    for (subcommand, arguments) in commands {
        let output = run(scope(subcommand, &state_dir).args(arguments));
        let error = said(&output);
        assert_eq!(output.status.code(), Some(1), "{subcommand}: {error}");
        let solution = format!("run `chmod go-w {}`", state_dir.display());
        assert!(error.contains("other users can write to") && error.contains(&solution), "{subcommand}: {error}");
    }
    assert_eq!(fs::read_to_string(&target).expect("the target still exists"), "precious");
}

#[test]
fn a_failed_start_in_the_background_prints_only_its_own_log_lines() {
    let state_dir = tempfile::tempdir().expect("a directory");
    fs::write(state_dir.path().join("scope.log"), "an earlier run\n").expect("a new file");
    let used = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = used.local_addr().expect("a bound socket").to_string();
    let launch = run(scope("launch", state_dir.path()).args(["--detach", "--no-probe", "--http-addr", &address]));
    let error = said(&launch);
    assert_eq!(launch.status.code(), Some(1), "{error}");
    assert!(error.contains("is in use") && !error.contains("an earlier run"), "{error}");
    let log = fs::read_to_string(state_dir.path().join("scope.log")).expect("the log");
    assert!(log.starts_with("an earlier run\n") && log.contains("is in use"), "{log}");
}
