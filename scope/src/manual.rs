//! `scope completions`, and `scope manual`, which writes the manual pages and the completions for the Debian package.

use std::path::Path;

use anyhow::{Context, Result};
use clap::CommandFactory as _;
use clap_complete::Shell;

use crate::args::Cli;
use crate::output::stdout::print_bytes;

pub(crate) fn print_completions(shell: Shell) -> Result<()> {
    // clap would panic on a closed pipe.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "scope", &mut script);
    print_bytes(&script)
}

/// Writes a manual page for each command, and completions for three shells.
pub(crate) fn write(dir: &Path) -> Result<()> {
    let cannot_write = || format!("cannot write to {}", dir.display());
    for shell in [Shell::Bash, Shell::Fish, Shell::Zsh] {
        clap_complete::generate_to(shell, &mut Cli::command(), "scope", dir).with_context(cannot_write)?;
    }
    clap_mangen::generate_to(Cli::command(), dir).with_context(cannot_write)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fmt::Write as _;

    use clap::{Arg, Command};

    use super::*;

    /// A flag that several commands share has only one row. `printed` has the rows so far.
    fn describe(command: &Command, page: &mut String, printed: &mut BTreeSet<String>) {
        let about = command.get_long_about().or(command.get_about()).map_or_default(ToString::to_string);
        let _ = write!(page, "\n## {}\n\n{about}\n", command.get_bin_name().unwrap_or("scope"));
        let arguments = command
            .get_arguments()
            .filter(|argument| !argument.is_hide_set() && !["help", "version"].contains(&argument.get_id().as_str()));
        let (new, known): (Vec<&Arg>, Vec<&Arg>) =
            arguments.partition(|argument| argument.is_positional() || printed.insert(row(argument)));
        let rows: String = new.into_iter().map(row).collect();
        if !rows.is_empty() {
            let _ = write!(page, "\n| argument | meaning | default | variable |\n| --- | --- | --- | --- |\n{rows}");
        }
        if !known.is_empty() {
            let flags = Vec::from_iter(known.iter().map(|flag| format!("`{flag}`")));
            let _ = write!(page, "\nAs above: {}.\n", flags.join(", "));
        }
        command
            .get_subcommands()
            .filter(|subcommand| !subcommand.is_hide_set() && subcommand.get_name() != "help")
            .for_each(|subcommand| describe(subcommand, page, printed));
    }

    fn row(argument: &Arg) -> String {
        let code = |text: &std::ffi::OsStr| format!("`{}`", text.display());
        let help = argument.get_long_help().or(argument.get_help()).map_or_default(ToString::to_string);
        let has_value = argument.get_action().takes_values();
        let values = argument.get_possible_values();
        let values = values.iter().filter(|_| has_value).map(|value| match value.get_help() {
            Some(help) => format!("<br>`{}`: {help}", value.get_name()),
            None => format!("<br>`{}`", value.get_name()),
        });
        let help = (help.replace("\n\n", "<br>").replace('\n', " ") + &values.collect::<String>()).replace('|', r"\|");
        let defaults: Vec<_> =
            argument.get_default_values().iter().filter(|_| has_value).map(|value| code(value)).collect();
        let variable = argument.get_env().map_or_default(code);
        format!("| `{argument}` | {help} | {} | {variable} |\n", defaults.join(", "))
    }

    #[test]
    fn generated_reference_of_commands_is_current() {
        let mut command = Cli::command().bin_name("scope");
        command.build();
        let mut page =
            "# Commands and flags\n\n<!-- Generated from scope/src/args: run `make generate`. -->\n".to_owned();
        describe(&command, &mut page, &mut BTreeSet::new());
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/commands.md");
        if std::env::var_os("SCOPE_ACCEPT").is_some() {
            std::fs::write(file, &page).expect("the file is writable");
        }
        assert!(
            std::fs::read_to_string(file).is_ok_and(|text| text == page),
            "{file} is outdated: run `make generate`"
        );
    }
}
