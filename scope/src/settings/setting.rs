//! One setting: the values of a flag, and where they came from.

use std::any::TypeId;
use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::{Context, Result, anyhow, ensure};
use clap::error::{ContextKind, ContextValue};
use clap::{Arg, Command, CommandFactory as _};
use serde::{Deserialize, Serialize};

use super::SettingsFile;
use crate::args::Cli;
use crate::secret_file;

/// The values of a switch, in any case of letters. An empty variable is like one that is not set.
const YES: [&str; 6] = ["1", "yes", "y", "true", "t", "on"];
const NO: [&str; 7] = ["0", "no", "n", "false", "f", "off", ""];

/// A flag that has a variable, with its values.
#[derive(Clone)]
pub(crate) struct Setting {
    pub(crate) variable: String,
    pub(crate) origin: Origin,
    /// Paths are absolute.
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

/// The arguments that give these settings to another run of this program. Secrets are left out.
pub(crate) fn arguments<'a>(settings: impl IntoIterator<Item = &'a Setting>) -> Vec<String> {
    settings.into_iter().filter(|setting| !setting.is_secret()).flat_map(Setting::arguments).collect()
}

/// Whether the value of this variable of `scope launch` is a path.
pub(crate) fn names_path(variable: &str) -> bool {
    let command = Cli::command();
    let mut flags = command.find_subcommand("launch").expect("a command of scope").get_arguments();
    flags.any(|flag| variable_of(flag) == Some(variable) && takes_path(flag))
}

/// The flags of all commands that have a variable.
pub(super) fn flags_by_variable() -> BTreeMap<String, Arg> {
    let program = Cli::command();
    let flags = program.get_subcommands().flat_map(Command::get_arguments);
    flags.filter_map(|flag| Some((variable_of(flag)?.to_owned(), flag.clone()))).collect()
}

pub(super) fn variable_of(flag: &Arg) -> Option<&str> {
    flag.get_env()?.to_str()
}

fn takes_path(flag: &Arg) -> bool {
    flag.get_value_parser().type_id() == TypeId::of::<PathBuf>()
}

impl Setting {
    pub(super) fn new(flag: &Arg, origin: Origin, mut values: Vec<String>) -> Self {
        if takes_path(flag) {
            // An empty path stays as it is, and the parser of the flag refuses it.
            let absolute = |path: &str| std::path::absolute(path).ok()?.into_os_string().into_string().ok();
            values = values.into_iter().map(|path| absolute(&path).unwrap_or(path)).collect();
        }
        let variable = variable_of(flag).expect("only flags with a variable are settings").to_owned();
        Self { variable, origin, values, flag: flag.clone() }
    }

    /// The setting whose variable has this text, which can be a list.
    pub(super) fn of_variable(flag: &Arg, origin: Origin, text: &str) -> Self {
        let values = text.split(|letter| Some(letter) == flag.get_value_delimiter());
        Self::new(flag, origin, values.map(str::to_owned).collect())
    }

    /// Parses the values as the flag does. The error names the variable, and its line if it is from `file`.
    pub(super) fn check(&self, file: &SettingsFile) -> Result<()> {
        match self.origin {
            Origin::File => self.check_values().with_context(|| file.place_of(&self.variable)),
            _ => self.check_values(),
        }
    }

    pub(super) fn check_values(&self) -> Result<()> {
        if self.is_switch() {
            ensure!(
                self.is_one_of(&YES) || self.is_one_of(&NO),
                "invalid value '{}' for '{}': write 1 for yes, or 0 for no",
                self.values.concat(),
                self.variable
            );
            return Ok(());
        }
        let looks_like_flag = self.is_positional() && self.values.iter().any(|value| value.starts_with('-'));
        ensure!(!looks_like_flag, "{} takes no flags: each flag has its own variable", self.variable);
        // The flag itself can require other flags, so a copy has only its parser.
        let alone = Arg::new("value").num_args(1..).value_parser(self.flag.get_value_parser().clone());
        let words = ["scope", "--"].into_iter().chain(self.values.iter().map(String::as_str));
        Command::new("scope").disable_help_flag(true).arg(alone).try_get_matches_from(words).map(drop).map_err(
            |mut error| {
                error.insert(ContextKind::InvalidArg, ContextValue::String(self.variable.clone()));
                let lines = error.to_string();
                anyhow!(Vec::from_iter(lines.trim_start_matches("error: ").split_whitespace()).join(" "))
            },
        )
    }

    /// The words that give this setting on a command line, with its secret.
    pub(super) fn arguments(&self) -> Vec<String> {
        match self.flag.get_long() {
            None => self.values.clone(),
            Some(name) if self.is_switch() => vec![format!("--{name}")],
            Some(name) => self.values.iter().map(|value| format!("--{name}={value}")).collect(),
        }
    }

    pub(super) fn is_of(&self, flag: &Arg) -> bool {
        self.flag.get_id() == flag.get_id()
    }

    pub(super) fn heading(&self) -> Option<&str> {
        self.flag.get_help_heading()
    }

    pub(super) fn is_positional(&self) -> bool {
        self.flag.is_positional()
    }

    pub(super) fn is_switch(&self) -> bool {
        !self.flag.get_action().takes_values()
    }

    /// Whether it is empty, or a switch with a clear no.
    pub(super) fn is_off(&self) -> bool {
        self.is_one_of(if self.is_switch() { &NO } else { &[""] })
    }

    fn is_one_of(&self, words: &[&str]) -> bool {
        matches!(&self.values[..], [value] if words.contains(&value.to_lowercase().as_str()))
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
        if self.is_switch() && !self.is_off() { "1".to_owned() } else { self.values.join(&separator.to_string()) }
    }

    pub(crate) fn shown(&self) -> ShownSetting {
        let value = match self.value() {
            secret if self.is_secret() && !secret.is_empty() => "***".to_owned(),
            path if self.is_path() => secret_file::shown(path.as_ref()),
            value => secrets::masked(&value).into_owned(),
        };
        ShownSetting { variable: self.variable.clone(), value, origin: self.origin }
    }
}
