//! The flag `--json` of the commands that list something.

use anyhow::Result;
use clap::Args;
use serde::Serialize;
use serde_json::json;

use super::stdout::print_line;

/// The flag `--json`.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct JsonFlag {
    /// Print one JSON object on one line, in which a field has the list. Notes still go to standard error
    #[arg(long = "json", id = "json")]
    pub(crate) is_set: bool,
}

/// Prints `{"NAME": ROWS}`. An object can get further fields later, which an array cannot.
pub(crate) fn print_list(name: &str, rows: impl Serialize) -> Result<()> {
    print_line(json!({ name: rows }))
}
