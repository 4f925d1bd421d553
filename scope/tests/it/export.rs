//! Tests `scope export --redact`.

use std::sync::Arc;

use history::recording::{Recording, Replay};
use testkit::wait::{ensure, poll};

use crate::command::{run, said, scope};

#[test]
fn only_a_redacted_export_has_no_variables() {
    let state_dir = tempfile::tempdir().expect("a directory");
    let state_dir = state_dir.path();
    run(scope("launch", state_dir).args(["--detach", "--demo", "5", "--http-addr", "127.0.0.1:0"]));
    let exports = [("plain", None), ("redacted", Some("--redact"))].map(|(name, flag)| {
        let file = state_dir.join(name);
        // The export fails until the peer has recorded its first map.
        poll(|| {
            let output = run(scope("export", state_dir).args(flag).arg(&file));
            ensure(output.status.success(), || said(&output)).map(|()| file.clone())
        })
    });
    run(&mut scope("stop", state_dir));

    let have_variables = exports.map(|file| {
        let recording = Arc::new(Recording::open_export(&file.expect("a file")).expect("an export"));
        let end = recording.status().to.expect("a period");
        let cluster = Replay::new(recording).go_to(end).expect("a moment").cluster;
        cluster
            .hosts()
            .flat_map(|(_, host)| host.graph.containers.values())
            .map(|container| !container.env.is_empty())
            .max()
    });
    assert_eq!(have_variables, [Some(true), Some(false)]);
}
