//! The settings that a command has got, and where each came from.

use std::any::TypeId;
use std::ffi::{OsStr, OsString};
use std::path::PathBuf;

use anyhow::{Context, Result};
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, CommandFactory as _};
use serde::{Deserialize, Serialize};

use super::SettingsFile;
use crate::args::{Cli, parse};
use crate::secret_file;

/// A flag that does not have its default value.
#[derive(Clone)]
pub(crate) struct Setting {
    pub(crate) variable: String,
    pub(crate) origin: Origin,
    /// Paths are absolute. A switch has no value.
    pub(crate) values: Vec<String>,
    flag: Arg,
}

/// Where a setting comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Origin {
    CommandLine,
    Environment,
    File,
    /// See [`kept_secret`](super::kept_secret).
    EarlierStart,
}

/// A setting for people, with `***` in place of a secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ShownSetting {
    pub(crate) variable: String,
    pub(crate) value: String,
    pub(crate) origin: Origin,
}

/// The settings in a command line of this program and in the environment. The other peers come last.
///
/// # Errors
/// If the command line is invalid, or if a value is not UTF-8.
pub(crate) fn given(
    command_line: impl IntoIterator<Item = impl Into<OsString>>,
    file: &SettingsFile,
) -> Result<Vec<Setting>> {
    let command = Cli::command();
    let matches = parse::matches(command_line)?;
    let (name, matches) = matches.subcommand().context("a subcommand is missing")?;
    let flags = command.find_subcommand(name).expect("clap has found this subcommand").get_arguments();
    let mut settings =
        flags.filter_map(|flag| Setting::of(flag, matches, file).transpose()).collect::<Result<Vec<_>>>()?;
    settings.sort_by_key(|setting| setting.flag.is_positional());
    Ok(settings)
}

/// The arguments that give these settings to another run of this program. Secrets are left out.
pub(crate) fn arguments<'a>(settings: impl IntoIterator<Item = &'a Setting>) -> Vec<String> {
    let words = |setting: &Setting| match setting.flag.get_long() {
        None => setting.values.clone(),
        Some(name) if setting.values.is_empty() => vec![format!("--{name}")],
        Some(name) => setting.values.iter().map(|value| format!("--{name}={value}")).collect(),
    };
    settings.into_iter().filter(|setting| !setting.is_secret()).flat_map(words).collect()
}

/// Whether the value of this variable of `scope launch` is a path.
pub(crate) fn names_path(variable: &str) -> bool {
    let command = Cli::command();
    let mut flags = command.find_subcommand("launch").expect("a command of scope").get_arguments();
    flags.any(|flag| flag.get_env().is_some_and(|own| own == variable) && takes_path(flag))
}

fn takes_path(flag: &Arg) -> bool {
    flag.get_value_parser().type_id() == TypeId::of::<PathBuf>()
}

impl Setting {
    fn of(flag: &Arg, matches: &ArgMatches, file: &SettingsFile) -> Result<Option<Self>> {
        let id = flag.get_id().as_str();
        let Some(variable) = flag.get_env().and_then(OsStr::to_str) else { return Ok(None) };
        let origin = match matches.value_source(id) {
            Some(ValueSource::CommandLine) => Origin::CommandLine,
            Some(ValueSource::EnvVariable) if std::env::var(variable).ok().as_deref() == file.get(variable) => {
                Origin::File
            }
            Some(ValueSource::EnvVariable) => Origin::Environment,
            _ => return Ok(None),
        };
        let mut setting = Self { variable: variable.to_owned(), origin, values: Vec::new(), flag: flag.clone() };
        if !flag.get_action().takes_values() {
            // A switch can be off although its variable is set, for example to `0`.
            return Ok(matches.get_flag(id).then_some(setting));
        }
        for value in matches.get_raw(id).into_iter().flatten() {
            let value = if setting.is_path() { std::path::absolute(value)?.into_os_string() } else { value.to_owned() };
            setting.values.push(value.into_string().ok().with_context(|| format!("{variable} is not UTF-8"))?);
        }
        Ok(Some(setting))
    }

    pub(crate) fn is_path(&self) -> bool {
        takes_path(&self.flag)
    }

    pub(crate) fn is_secret(&self) -> bool {
        self.flag.is_hide_env_values_set()
    }

    /// The value of its variable.
    pub(crate) fn value(&self) -> String {
        let separator = self.flag.get_value_delimiter().unwrap_or(' ');
        if self.values.is_empty() { "1".to_owned() } else { self.values.join(&separator.to_string()) }
    }

    pub(crate) fn shown(&self) -> ShownSetting {
        let value = match self.value() {
            secret if self.is_secret() && !secret.is_empty() => "***".to_owned(),
            path if self.is_path() => secret_file::shown(path.as_ref()),
            value => value,
        };
        ShownSetting { variable: self.variable.clone(), value, origin: self.origin }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arguments_of(flags: &[&str]) -> Vec<String> {
        arguments(&given([&["scope", "launch"], flags].concat(), &SettingsFile::default()).expect("valid flags"))
    }

    #[test]
    fn another_run_accepts_the_arguments_and_gets_no_secret() {
        let want = ["--allow-host=a", "--allow-host=b", "--no-dns", "db1", "10.0.0.7:4031"];
        assert_eq!(
            arguments_of(&["db1", "--container", "--no-dns", "--secret=x", "--allow-host", "a,b", "10.0.0.7:4031"]),
            want
        );
        assert_eq!(arguments_of(&want), want);
    }

    #[test]
    fn paths_are_absolute_because_the_other_run_has_another_working_directory() {
        let secret = std::env::current_dir().expect("tests have a working directory").join("join.secret");
        assert_eq!(arguments_of(&["--secret-file", "join.secret"]), [format!("--secret-file={}", secret.display())]);
    }
}
