//! Runs the scripts in `ui/web/e2e`, which use the page in Chromium.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::command::output_within;
use crate::hosts::host::Namespaces;
use crate::logs;

pub const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../ui/web/e2e");

/// Timeout of a whole script. A script has up to a hundred steps, and names the step that fails. So this ends only a script that hangs.
const SCRIPT_BOUND: Duration = Duration::from_secs(600);

/// The command that runs the script with this name in the lab's network.
pub fn script(name: &str) -> Command {
    with_script(Command::new("node"), name)
}

/// Like [`script`], but the browser runs on a test host.
pub fn script_on(machine: &Namespaces, name: &str) -> Command {
    with_script(machine.command("node"), name)
}

fn with_script(mut node: Command, name: &str) -> Command {
    node.arg(Path::new(SCRIPTS).join(name));
    node
}

/// Runs a script to its end. The error has its output.
#[track_caller]
pub fn try_run(script: &mut Command) -> Result<(), String> {
    let output = output_within(script, SCRIPT_BOUND);
    let said = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    if output.status.success() { Ok(()) } else { Err(said.into_owned()) }
}

/// Like [`try_run`], but panics if the script fails.
#[track_caller]
pub fn run(script: &mut Command) {
    if let Err(said) = try_run(script) {
        panic!("the page: {said}");
    }
}

/// Path for a screenshot. Removes the screenshot of an earlier run.
pub fn picture(name: &str) -> PathBuf {
    let path = logs::directory().join(name);
    // Fails at the first run, when there is no screenshot yet.
    let _ = fs::remove_file(&path);
    path
}
