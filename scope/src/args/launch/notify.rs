//! The flags of `scope launch` for notifications, and the arguments of `scope notify`.

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand};
use node::NotifyTarget;
use outbound::Webhook;

use crate::args::RunningPeerArgs;
use crate::secret_file::{self, shown};

/// Maximum number of targets of a peer.
const TARGETS_MAX: usize = 16;

/// Flags that say who learns of problems.
#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Notifications")]
pub(crate) struct NotifyArgs {
    /// Send a message to this URL when a critical problem begins or ends; can be given several times
    ///
    /// The URL can begin with its format: `ntfy+`, `slack+`, `discord+`, `telegram+`, `alertmanager+` or `webhook+`. For e-mail, write
    /// `smtp://USER:PASSWORD@HOST?from=ADDRESS&to=ADDRESS`. Give several hosts the same URL: one of
    /// them sends, and another takes over if it fails. Other users of this machine can read a command line, so --notify-file is safer.
    #[arg(long, value_name = "URL", env = "SCOPE_NOTIFY", hide_env_values = true)]
    pub(crate) notify: Vec<String>,

    /// File with URLs for --notify, one in each line
    #[arg(long, value_name = "FILE", env = "SCOPE_NOTIFY_FILE")]
    pub(crate) notify_file: Option<PathBuf>,

    /// Also send messages about warnings
    #[arg(long, env = "SCOPE_NOTIFY_WARNINGS")]
    pub(crate) notify_warnings: bool,

    /// Call this URL every 50 seconds, so that a monitor such as Healthchecks or Uptime Kuma notices if this host dies
    #[arg(long, value_name = "URL", env = "SCOPE_HEARTBEAT", hide_env_values = true)]
    pub(crate) heartbeat: Option<String>,
}

impl NotifyArgs {
    /// The monitor of `--heartbeat`. An error does not contain its URL.
    pub(crate) fn monitor(&self) -> Result<Option<Webhook>> {
        let url = self.heartbeat.as_deref().filter(|url| !url.is_empty());
        url.map(str::parse).transpose().context("--heartbeat or $SCOPE_HEARTBEAT")
    }

    /// Whether a target is given, valid or not.
    pub(crate) fn has_targets(&self) -> bool {
        self.notify_file.is_some() || self.notify.iter().any(|url| !url.is_empty())
    }

    /// The targets of both flags.
    pub(crate) fn targets(&self) -> Result<Vec<NotifyTarget>> {
        let mut targets = Vec::new();
        add_targets(&mut targets, &self.notify.join("\n")).context("--notify or $SCOPE_NOTIFY")?;
        if let Some(path) = &self.notify_file {
            let added = secret_file::shared_secret::<String>(path).and_then(|text| add_targets(&mut targets, &text));
            added.with_context(|| format!("--notify-file {}", shown(path)))?;
        }
        Ok(targets)
    }
}

/// Adds the URLs of a text, except in lines that begin with `#`. An error does not contain the URL.
fn add_targets(targets: &mut Vec<NotifyTarget>, text: &str) -> Result<()> {
    let urls = text.lines().filter(|line| !line.trim_start().starts_with('#')).flat_map(str::split_whitespace);
    for (number, url) in (1..).zip(urls) {
        // Otherwise the first server would get the second URL.
        ensure!(
            !url.split_once(',').is_some_and(|(_, rest)| rest.contains("://")),
            "separate URLs with spaces, not with commas"
        );
        let target = url.parse().with_context(|| format!("URL number {number}"))?;
        if !targets.contains(&target) {
            targets.push(target);
        }
    }
    ensure!(targets.len() <= TARGETS_MAX, "a peer can have at most {TARGETS_MAX} URLs");
    Ok(())
}

#[derive(Debug, Subcommand)]
pub(crate) enum NotifyCommand {
    /// Let the running peer send a sample message to each of its URLs
    ///
    /// The exit code is 1 if a message was not accepted.
    Test(NotifyTestArgs),
}

/// Arguments of `scope notify test`.
#[derive(Debug, Args)]
pub(crate) struct NotifyTestArgs {
    /// Use this URL instead. This needs no running peer
    #[arg(long, value_name = "URL")]
    notify: Vec<String>,

    /// Use the URLs in this file instead
    #[arg(long, value_name = "FILE")]
    notify_file: Option<PathBuf>,

    #[command(flatten)]
    pub(crate) running: RunningPeerArgs,
}

impl NotifyTestArgs {
    pub(crate) fn targets(&self) -> Result<Vec<NotifyTarget>> {
        NotifyArgs { notify: self.notify.clone(), notify_file: self.notify_file.clone(), ..NotifyArgs::default() }
            .targets()
    }
}
