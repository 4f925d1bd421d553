//! The entry point of the sandboxed process. Only the privileged process starts it, so it is not listed in the help and reads no settings.

use std::ffi::OsString;

use anyhow::{Context as _, Result};

use super::launch::block_on_peer;
use crate::process::log::LogStyle;
use crate::process::memory;

const COMMAND: &str = "front";

/// The arguments of a sandboxed process that logs like its privileged process.
pub(crate) fn arguments(log: LogStyle) -> Vec<String> {
    [COMMAND.to_owned()].into_iter().chain(log.words()).collect()
}

/// Runs the sandboxed process, if the command line has its [`arguments`].
pub(crate) fn run_if_asked(command_line: &[OsString]) -> Option<Result<()>> {
    let [_, command, format, level] = command_line else { return None };
    LogStyle::from_words([format.to_str()?, level.to_str()?]).filter(|_| command == COMMAND).map(run)
}

fn run(log: LogStyle) -> Result<()> {
    let sandboxed = node::SandboxedProcess::enter().context("cannot set up the sandboxed process")?;
    log.start();
    block_on_peer(async {
        tokio::spawn(memory::return_freed());
        Ok(sandboxed.run().await?)
    })
}
