//! The second process of a peer. Only its core starts it, so it is no command of the help, and reads no settings.

use std::ffi::OsString;

use anyhow::{Context as _, Result};

use super::launch::block_on_peer;
use crate::process::log::LogStyle;
use crate::process::memory;

const COMMAND: &str = "front";

/// The arguments of a front that logs like its core.
pub(crate) fn arguments(log: LogStyle) -> Vec<String> {
    [COMMAND.to_owned()].into_iter().chain(log.words()).collect()
}

/// Runs the front, if the command line has its [`arguments`].
pub(crate) fn run_if_asked(command_line: &[OsString]) -> Option<Result<()>> {
    let [_, command, format, level] = command_line else { return None };
    LogStyle::from_words([format.to_str()?, level.to_str()?]).filter(|_| command == COMMAND).map(run)
}

fn run(log: LogStyle) -> Result<()> {
    let front = node::Front::enter().context("cannot set up the front process")?;
    log.start();
    block_on_peer(async {
        tokio::spawn(memory::return_freed());
        Ok(front.run().await?)
    })
}
