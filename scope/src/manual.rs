//! `scope manual`: writes the manual pages and the shell completions. `scripts/dist.sh` puts them into the Debian package.

use std::path::Path;

use anyhow::{Context, Result};
use clap::CommandFactory as _;
use clap_complete::Shell;

use crate::args::Cli;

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
    use std::fmt::Write as _;

    use clap::{Arg, Command};

    use super::*;

    fn describe(command: &Command, page: &mut String) {
        let about = command.get_long_about().or(command.get_about()).map(ToString::to_string).unwrap_or_default();
        let _ = write!(page, "\n## {}\n\n{about}\n", command.get_bin_name().unwrap_or("scope"));
        let arguments = command
            .get_arguments()
            .filter(|argument| !argument.is_hide_set() && !["help", "version"].contains(&argument.get_id().as_str()));
        let rows: String = arguments.map(row).collect();
        if !rows.is_empty() {
            let _ = write!(page, "\n| argument | meaning | default | variable |\n| --- | --- | --- | --- |\n{rows}");
        }
        command
            .get_subcommands()
            .filter(|subcommand| !subcommand.is_hide_set() && subcommand.get_name() != "help")
            .for_each(|subcommand| describe(subcommand, page));
    }

    fn row(argument: &Arg) -> String {
        let code = |text: &std::ffi::OsStr| format!("`{}`", text.display());
        let help = argument.get_long_help().or(argument.get_help()).map(ToString::to_string).unwrap_or_default();
        let has_value = argument.get_action().takes_values();
        let values = argument.get_possible_values();
        let values = values.iter().filter(|_| has_value).map(|value| match value.get_help() {
            Some(help) => format!("<br>`{}`: {help}", value.get_name()),
            None => format!("<br>`{}`", value.get_name()),
        });
        let help = (help.replace("\n\n", "<br>").replace('\n', " ") + &values.collect::<String>()).replace('|', r"\|");
        let defaults: Vec<_> =
            argument.get_default_values().iter().filter(|_| has_value).map(|value| code(value)).collect();
        let variable = argument.get_env().map(code).unwrap_or_default();
        format!("| `{argument}` | {help} | {} | {variable} |\n", defaults.join(", "))
    }

    #[test]
    fn generated_reference_of_commands_is_current() {
        let mut command = Cli::command().bin_name("scope");
        command.build();
        let mut page =
            "# Commands and flags\n\n<!-- Generated from scope/src/args: run `make generate`. -->\n".to_owned();
        describe(&command, &mut page);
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
