//! `scope restart`: restarts the peer on this host in the way in which it was started. It reads its settings file again.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::{detach, peer_container, stop, systemd};
use crate::args::RunningPeerArgs;
use crate::client::local_peer::block_on;
use crate::output::stdout::print_line;
use crate::settings::{SettingsFile, check, other_variables};

/// This command checks the flags and the settings of a peer, and changes nothing.
const CHECK: [&str; 3] = ["install", "--print", "--detach"];

/// Returns when the peer works again.
pub(crate) fn restart(running: &RunningPeerArgs, file: &SettingsFile) -> Result<()> {
    check::errors(file).context("nothing was restarted")?;
    let run = running.find();
    let has_service = file.is_of_system() && systemd::is_booted();
    if has_service && (systemd::is_active() || run.is_err() && systemd::is_enabled()) {
        check_settings(check_of_file(running)?)?;
        systemd::restart()?;
        return print_line("Restarted the service. `journalctl -u scope` prints its log.");
    }
    let run = run?;
    let check = || check_settings(check_of_file(running)?);
    if let Some(name) = block_on(peer_container::restart(&run, &running.state_dir()?, file, check))? {
        return print_line(format_args!("Restarted the container {name}."));
    }
    let process = PathBuf::from(format!("/proc/{}", run.pid));
    ensure!(
        detach::is_detached(&process, &running.state_dir()?),
        "process {} runs in a terminal or under another supervisor: restart it there",
        run.pid
    );
    let like_peer = |words: &[&str]| {
        command_like(&process, words).with_context(|| format!("cannot read how process {} was started", run.pid))
    };
    check_settings(like_peer(&CHECK)?)?;

    let mut launch = like_peer(&["launch", "--detach"])?;
    stop::stop(running)?;
    ensure!(
        launch.status().context("cannot start the peer")?.success(),
        "the peer has stopped, and did not start again. It ran with: {}",
        run.settings.arguments.join(" ")
    );
    Ok(())
}

/// Runs [`CHECK`] before the peer is stopped.
fn check_settings(mut command: Command) -> Result<()> {
    let check = command.output().context("cannot check the settings")?;
    ensure!(check.status.success(), "nothing was restarted:\n{}", String::from_utf8_lossy(&check.stderr).trim());
    Ok(())
}

/// [`CHECK`] for a peer that has only its settings file.
fn check_of_file(running: &RunningPeerArgs) -> Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(CHECK).arg("--state-dir").arg(running.state_dir()?);
    Ok(command)
}

/// This program with `first_words`, and with the flags, the environment and the directory of a peer. `process` is its directory in
/// `/proc`. The run file has the flags too, but without secrets.
fn command_like(process: &Path, first_words: &[&str]) -> Result<Command> {
    let (command_line, environment) = (fs::read(process.join("cmdline"))?, fs::read(process.join("environ"))?);
    let mut command = Command::new(std::env::current_exe()?);
    command.args(first_words).args(words(&command_line).skip(2).map(OsStr::from_bytes));
    command.env_clear();
    for variable in words(&environment) {
        let mut parts = variable.splitn(2, |byte| *byte == b'=').map(OsStr::from_bytes);
        command.envs(parts.next().zip(parts.next()));
    }
    other_variables::remove_from(&mut command);
    let directory = fs::read_link(process.join("cwd"))?;
    if directory.is_dir() {
        command.current_dir(directory);
    }
    Ok(command)
}

/// Splits a list in which a zero byte ends each word.
fn words(list: &[u8]) -> impl Iterator<Item = &[u8]> {
    list.strip_suffix(&[0]).unwrap_or(list).split(|byte| *byte == 0)
}
