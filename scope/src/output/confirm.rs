//! Asks the user before a change that is hard to undo.

use std::io::{self, BufRead, IsTerminal};

use anyhow::{Context, Result, ensure};

use crate::output::stdout::print_line;

/// Asks a question in the terminal. Everything except `y` and `yes` means no.
pub(crate) fn agrees(question: &str) -> Result<bool> {
    ensure!(io::stdin().is_terminal(), "nobody can answer, because standard input is no terminal: use --yes");
    print_line(format_args!("{question} [y/N]"))?;
    let mut answer = String::new();
    io::stdin().lock().read_line(&mut answer).context("cannot read the answer")?;
    Ok(["y", "yes"].contains(&answer.trim().to_lowercase().as_str()))
}
