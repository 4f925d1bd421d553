//! Tests commands whose output pipe is closed early, as in `scope … | head -1`.

use std::io;
use std::process::{Child, Command};

use testkit::wait::{ensure, wait_for};

use crate::command::{run, said, scope};

/// A running peer. Dropping this value kills the peer.
struct Peer(Child);

impl Drop for Peer {
    fn drop(&mut self) {
        // An error means that the peer has already ended.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn a_peer_and_its_commands_work_with_closed_output_pipes() {
    let state_dir = tempfile::tempdir().expect("a directory");
    let state_dir = state_dir.path();
    let mut launch = scope("launch", state_dir);
    launch
        .args(["--no-probe", "--http-addr", "127.0.0.1:0", "--mesh-addr", "127.0.0.1:0"])
        .stdout(closed())
        .stderr(closed());
    let mut peer = Peer(launch.spawn().expect("cargo has built scope"));

    let status = wait_for("a peer that responds", || {
        assert!(peer.0.try_wait().expect("a child of this test").is_none(), "the peer ended");
        let status = run(scope("status", state_dir).stdout(closed()));
        ensure(status.status.success(), || said(&status)).map(|()| status)
    });
    assert_eq!(said(&status), "");

    let stop = run(scope("stop", state_dir).stdout(closed()));
    assert_eq!((stop.status.code(), said(&stop).as_str()), (Some(0), ""));
    assert_eq!(peer.0.wait().expect("a child of this test").code(), Some(0), "a clean exit");

    let nobody = run(scope("stop", state_dir).stderr(closed()));
    assert_eq!(nobody.status.code(), Some(1), "the failure is in the exit code");
}

#[test]
fn scope_version_succeeds_with_a_closed_output_pipe() {
    let version = run(Command::new(env!("CARGO_BIN_EXE_scope")).arg("version").stdout(closed()));
    assert_eq!((version.status.code(), said(&version).as_str()), (Some(0), ""));
}

/// The write end of a pipe whose read end is closed.
fn closed() -> io::PipeWriter {
    let (_, writer) = io::pipe().expect("a pipe");
    writer
}
