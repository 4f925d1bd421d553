//! The flags that the operator gave to `scope launch`, as arguments for another run of this program.

use std::any::TypeId;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use clap::parser::ValueSource;
use clap::{ArgMatches, Command, CommandFactory as _};

use crate::args::{Cli, parse};

/// The flags and other arguments that were set on the command line or by environment variables.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct GivenFlags {
    /// The flags, and then the other peers. Paths are absolute.
    pub(crate) arguments: Vec<String>,
    /// All paths in `arguments`.
    pub(crate) paths: Vec<PathBuf>,
}

impl GivenFlags {
    /// Reads a command line of this program and the environment. `omitted` lists the fields of
    /// [`LaunchArgs`](crate::args::LaunchArgs) to leave out.
    ///
    /// # Errors
    /// If the command line is invalid, or if a value is not UTF-8.
    pub(crate) fn read(command_line: impl IntoIterator<Item = OsString>, omitted: &[&str]) -> Result<Self> {
        let command = Cli::command();
        let matches = parse::matches(command_line)?;
        let (subcommand, matches) = matches.subcommand().context("a subcommand is missing")?;
        let subcommand = command.find_subcommand(subcommand).expect("clap knows the subcommand that it has found");
        Self::of(subcommand, matches, omitted)
    }

    fn of(command: &Command, matches: &ArgMatches, omitted: &[&str]) -> Result<Self> {
        let mut given = Self::default();
        let is_given = |id| matches.value_source(id).is_some_and(|source| source != ValueSource::DefaultValue);
        // clap lists the addresses of other peers before the flags, because they are declared first. Here, the flags
        // come first.
        let (flags, others): (Vec<_>, Vec<_>) = command
            .get_arguments()
            .map(|argument| (argument, argument.get_id().as_str()))
            .filter(|(_, id)| !omitted.contains(id) && is_given(id))
            .partition(|(argument, _)| argument.get_long().is_some());
        for (argument, id) in flags.into_iter().chain(others) {
            let flag = argument.get_long().map(|name| format!("--{name}"));
            if !argument.get_action().takes_values() {
                // A switch can be off although its environment variable is set, for example to `0`.
                given.arguments.extend(flag.filter(|_| matches.get_flag(id)));
                continue;
            }
            let is_path = argument.get_value_parser().type_id() == TypeId::of::<PathBuf>();
            for value in matches.get_raw(id).into_iter().flatten() {
                let absolute;
                let value = if is_path {
                    absolute = std::path::absolute(Path::new(value)).context("this directory does not exist")?;
                    given.paths.push(absolute.clone());
                    absolute.as_os_str()
                } else {
                    value
                };
                let value = value.to_str().with_context(|| format!("{} is not UTF-8", value.display()))?;
                given.arguments.push(flag.as_ref().map_or_else(|| value.to_owned(), |flag| format!("{flag}={value}")));
            }
        }
        Ok(given)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn given(arguments: &[&str]) -> GivenFlags {
        let command_line = [&["scope", "launch"], arguments].concat();
        GivenFlags::read(command_line.into_iter().map(OsString::from), &["container", "secret"]).expect("valid flags")
    }

    #[test]
    fn the_flags_are_the_given_ones_in_a_form_that_another_run_accepts() {
        assert_eq!(given(&["--container"]), GivenFlags::default());
        let flags = given(&["db1", "--container", "--no-dns", "--secret=x", "--allow-host", "a,b", "10.0.0.7:4031"]);
        assert_eq!(flags.arguments, ["--allow-host=a", "--allow-host=b", "--no-dns", "db1", "10.0.0.7:4031"]);
        assert_eq!(given(&flags.arguments.iter().map(String::as_str).collect::<Vec<_>>()), flags);
    }

    #[test]
    fn paths_are_absolute_because_the_other_run_has_another_working_directory() {
        let directory = std::env::current_dir().expect("tests have a working directory");
        let secret = directory.join("join.secret");
        let services = PathBuf::from("/etc/services.toml");
        let flags = given(&["--services", "/etc/services.toml", "--secret-file", "join.secret"]);
        let arguments = [format!("--secret-file={}", secret.display()), "--services=/etc/services.toml".to_owned()];
        assert_eq!((flags.arguments, flags.paths), (arguments.into(), vec![secret, services]));
    }
}
