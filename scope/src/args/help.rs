//! Keeps the help short: the commands are in groups, and `launch -h` has only the common flags.

use std::fmt::Write as _;

use clap::{Arg, Command};

/// All commands that people see, the daily ones first. clap itself has only one list of commands.
const GROUPS: [(&str, &[&str]); 8] = [
    ("Look and act", &["problems", "ps", "top", "edges", "logs", "exec", "container"]),
    ("Checks and alerts", &["check", "alert", "silence", "dismiss", "notify"]),
    ("Run scope", &["launch", "status", "doctor", "restart", "stop", "install", "uninstall"]),
    ("Several hosts and logins", &["init", "join", "host", "login", "open", "secret"]),
    ("The past", &["changes"]),
    ("Kubernetes", &["scale", "pod"]),
    ("Hosted service", &["serve", "tenant"]),
    ("Other", &["completions", "version"]),
];

const COMMON_FLAGS: [&str; 10] =
    ["peers", "http_addr", "local", "controls", "secret_file", "notify", "hostname", "demo", "detach", "container"];

/// Replaces the list of commands in the help of the program by [`GROUPS`].
pub(super) fn with_groups(program: Command) -> Command {
    let [header, literal] = [program.get_styles().get_header(), program.get_styles().get_literal()];
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (title, names) in GROUPS {
        let _ = writeln!(template, "\n{header}{title}:{header:#}");
        for command in names.iter().filter_map(|name| program.find_subcommand(name)) {
            let about = command.get_about().map_or_default(ToString::to_string);
            let _ = writeln!(template, "  {literal}{:<11}{literal:#}  {about}", command.get_name());
        }
    }
    let template = template.trim_end().to_owned() + "{after-help}";
    program.help_template(template)
}

/// Hides a flag of `scope launch` from `-h`, unless it is a common one. `--help` shows all.
pub(super) fn only_common(flag: Arg) -> Arg {
    let is_common = COMMON_FLAGS.contains(&flag.get_id().as_str());
    flag.hide_short_help(!is_common)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::args::Cli;

    #[test]
    fn each_command_is_in_one_group_and_fits_into_one_line() {
        let program = Cli::command();
        let mut shown = Vec::from_iter(program.get_subcommands().filter(|command| !command.is_hide_set()));
        shown.sort_by_key(|command| command.get_name());
        let mut grouped = GROUPS.map(|(_, names)| names).concat();
        grouped.sort_unstable();
        assert_eq!(grouped, Vec::from_iter(shown.iter().map(|command| command.get_name())));
        let is_long = |command: &&Command| command.get_about().is_some_and(|about| about.to_string().len() > 65);
        assert_eq!(Vec::from_iter(shown.into_iter().filter(is_long).map(Command::get_name)), [""; 0]);
    }

    #[test]
    fn the_short_help_of_launch_fits_on_two_screens_of_80_columns() {
        let help = Cli::command().term_width(80).try_get_matches_from(["scope", "launch", "-h"]).expect_err("help");
        let help = help.to_string();
        assert!(help.lines().count() <= 2 * 24 && help.contains("--detach"), "{help}");
    }
}
