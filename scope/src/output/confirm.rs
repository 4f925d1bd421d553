//! Asks the user before a change that is hard to undo.

use std::io::{self, BufRead, IsTerminal};

use anyhow::{Context, Result, ensure};

use crate::output::stdout::print_line;

/// Asks a query in the terminal. Everything except `y` and `yes` means no.
pub(crate) fn agrees(query: &str) -> Result<bool> {
    ensure!(io::stdin().is_terminal(), "nobody can answer, because standard input is no terminal: use --yes");
    print_line(format_args!("{query} [y/N]"))?;
    let mut response = String::new();
    io::stdin().lock().read_line(&mut response).context("cannot read the response")?;
    Ok(["y", "yes"].contains(&response.trim().to_lowercase().as_str()))
}
