//! The flags of `scope map`.

use std::path::PathBuf;

use anyhow::{Result, ensure};
use clap::Args;
use clap::builder::PossibleValuesParser;
use topology::ViewKind;

use super::running_peer::RunningPeerArgs;
use super::time::{PastTime, past_time};

/// Flags of `scope map`.
#[derive(Debug, Args)]
pub(crate) struct MapArgs {
    /// Draw only the nodes that this search finds, such as `project:shop`. `'project:"shop"'` needs the exact name
    #[arg(value_name = "WORDS")]
    pub(crate) words: Vec<String>,

    /// The kind of nodes to draw
    #[arg(long, default_value = "containers", value_parser = PossibleValuesParser::new(ViewKind::ALL.map(ViewKind::id)))]
    pub(crate) topology: String,

    /// Draw a box around each Compose project, Swarm stack and Kubernetes namespace, or around each host
    #[arg(long, default_value = "project", value_parser = ["project", "host", "none"])]
    pub(crate) group: String,

    /// Also draw stopped containers, system containers, and the processes outside of containers
    #[arg(short, long)]
    pub(crate) all: bool,

    /// Draw a past moment: a duration before now such as `2h`, or a time such as `2026-11-22T09:30:00Z`
    #[arg(long, value_name = "TIME", value_parser = past_time)]
    pub(crate) at: Option<PastTime>,

    /// Write the diagram to this file, instead of printing it
    #[arg(short, long, value_name = "FILE")]
    pub(crate) output: Option<PathBuf>,

    /// Compare the diagram with this file, and print the lines that differ. If there are any, the exit code is 4
    #[arg(long, value_name = "FILE", conflicts_with = "output")]
    pub(crate) check: Option<PathBuf>,

    #[command(flatten)]
    pub(crate) running: RunningPeerArgs,
}

/// Endings of files in which people expect something else than Mermaid.
const OTHER_ENDINGS: [&str; 8] = ["svg", "d2", "png", "jpg", "jpeg", "pdf", "dot", "json"];

impl MapArgs {
    /// # Errors
    /// If the name of the file asks for another format than Mermaid.
    pub(crate) fn check_format(&self) -> Result<()> {
        let file = self.output.as_ref().or(self.check.as_ref());
        let ending = file.and_then(|file| file.extension()?.to_str()).unwrap_or_default().to_ascii_lowercase();
        ensure!(
            !OTHER_ENDINGS.contains(&ending.as_str()),
            "cannot write the format {ending}: use .mmd for Mermaid, or the menu Share of the page"
        );
        Ok(())
    }
}
