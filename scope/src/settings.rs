//! The settings of a peer. A flag overrides a variable of the environment, and both override the settings file.
//!
//! [`read`] checks each variable with the parser of its flag, and then gives clap all settings as one command line. A setting that
//! cannot be understood stops the start, because its default may allow more than was meant.
//!
//! | peer | settings file |
//! | --- | --- |
//! | the peer of the host, which root starts | `/etc/default/scope` |
//! | a further peer with its own `--state-dir`, or that of another user | `settings` in its state directory |

pub(crate) mod check;
mod file;
pub(crate) mod kept_secret;
pub(crate) mod other_variables;
mod setting;

use std::env;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use clap::{Arg, ArgMatches, Command};
use rustix::process::geteuid;

pub(crate) use file::SettingsFile;
pub(crate) use setting::{Origin, Setting, ShownSetting, arguments, names_path};

use crate::args::hosted::service;
use crate::args::parse::{self, is_typed};
use crate::args::{CliCommand, SYSTEM_STATE_DIR, default_state_dir};
use crate::peer::systemd;
use crate::run_file::RunFile;
use setting::variable_of;

/// The settings of the peer of the host. They can contain secrets.
pub(crate) const SYSTEM_FILE: &str = "/etc/default/scope";

/// The beginning of the variable of each flag.
const PREFIX: &str = "SCOPE_";

pub(crate) const STATE_DIR: &str = "SCOPE_STATE_DIR";
pub(crate) const SECRET: &str = "SCOPE_SECRET";
pub(crate) const SECRET_FILE: &str = "SCOPE_SECRET_FILE";
pub(crate) const NO_SECRET: &str = "SCOPE_NO_SECRET";
const SERVICE_TOKEN: &str = "SCOPE_SERVICE_TOKEN";
const SERVICE_TOKEN_FILE: &str = "SCOPE_SERVICE_TOKEN_FILE";

/// The settings that say where a peer belongs. Each of them replaces the others.
pub(crate) const MEMBERSHIP: [&str; 5] = [SECRET, SECRET_FILE, NO_SECRET, SERVICE_TOKEN, SERVICE_TOKEN_FILE];

/// The commands that write the file, and then start the peer.
const INSTALLING: [&str; 3] = ["install", "init", "join"];

/// The commands that take the settings of a peer or a hosted service. The others only need to find a running one.
const CONFIGURABLE: [&str; 7] = ["launch", "install", "init", "join", "doctor", "open", "serve"];

/// The settings of a command, and where they came from.
#[derive(Default)]
pub(crate) struct Settings {
    pub(crate) file: SettingsFile,
    /// Whether the command uses all of the file. Otherwise it takes only the state directory from it.
    pub(crate) uses_file: bool,
    /// The settings that do not have their default value. The other peers come last.
    pub(crate) given: Vec<Setting>,
    /// The variables of the file that the environment turns off. A switch has no flag for this.
    pub(crate) turned_off: Vec<String>,
}

/// Parses a command line that begins with the name of the program, together with the environment and the settings file.
///
/// # Errors
/// A [`clap::Error`] if the command line is invalid or asks for the help. Another error if a variable or the file is invalid.
pub(crate) fn read(command_line: &[OsString]) -> Result<(CliCommand, Settings)> {
    let program = parse::program();
    // This pass only finds the flags that were typed. One of them may require a setting of the file, so errors wait for the second pass.
    let matches = program.clone().ignore_errors(true).try_get_matches_from(command_line)?;
    let Some((name, typed)) = matches.subcommand() else {
        return Ok((parse::command(program, command_line, |_| None)?, Settings::default()));
    };
    if !CONFIGURABLE.contains(&name) {
        // A mistake in the file must not keep anybody from looking at a peer, or from stopping it.
        let file = find_file(name, typed).unwrap_or_default();
        let program = match file.get(STATE_DIR) {
            Some(state_dir) => with_default_state_dir(program, state_dir.to_owned().leak()),
            None => program,
        };
        return Ok((parse::command(program, command_line, |_| None)?, Settings { file, ..Settings::default() }));
    }

    let settings = Settings::merge(program.find_subcommand(name).expect("clap has found this subcommand"), typed)?;
    let variables = || settings.given.iter().filter(|setting| setting.origin != Origin::CommandLine);
    let mut complete = command_line.to_vec();
    complete.splice(2..2, variables().flat_map(Setting::arguments).map(OsString::from));
    let place_of = |flag: &Arg| variables().find(|setting| setting.is_of(flag)).map(|setting| settings.place(setting));
    let command = parse::command(parse::without_variables(program), &complete, place_of);
    if variables().any(|setting| setting.origin == Origin::File) {
        let hint = format!("The settings in {} apply too.", settings.file.path.display());
        return Ok((command.context(hint)?, settings));
    }
    Ok((command?, settings))
}

impl Settings {
    /// Takes each setting of `command` from the first source that has it.
    fn merge(command: &Command, typed: &ArgMatches) -> Result<Self> {
        let mut settings = Self::with_file(command.get_name(), typed)?;
        for flag in command.get_arguments() {
            settings.given.extend(settings.own_setting(flag, typed)?);
        }
        settings.remove_replaced_membership();
        for flag in command.get_arguments() {
            settings.add_from_file(flag);
        }
        settings.remove_unused();
        for setting in settings.given.iter().filter(|setting| setting.origin != Origin::CommandLine) {
            setting.check(&settings.file)?;
        }
        settings.given.sort_by_key(Setting::is_positional);
        Ok(settings)
    }

    /// Reads the file, and checks it if the command uses it.
    fn with_file(command: &str, typed: &ArgMatches) -> Result<Self> {
        let starts_peer = command == "launch" || INSTALLING.contains(&command);
        let file = match find_file(command, typed) {
            Err(error) if starts_peer => return Err(error),
            found => found.unwrap_or_default(),
        };
        // The doctor takes the settings of a running peer from that peer.
        let has_peer = || {
            let state_dir = state_dir(typed).or_else(|| file.get(STATE_DIR).map(PathBuf::from));
            state_dir.or_else(default_state_dir).is_some_and(|dir| matches!(RunFile::find(&dir), Ok(Some(_))))
        };
        let uses_file = (starts_peer && !is_typed(typed, "demo")) || (command == "doctor" && !has_peer());
        if uses_file {
            check::errors(&file)?;
        }
        Ok(Self { file, uses_file, ..Self::default() })
    }

    /// The setting from the command line, or else from the environment.
    fn own_setting(&self, flag: &Arg, typed: &ArgMatches) -> Result<Option<Setting>> {
        let Some(variable) = variable_of(flag) else { return Ok(None) };
        let text =
            |value: &OsStr| value.to_str().map(str::to_owned).with_context(|| format!("{variable} is not UTF-8"));
        let id = flag.get_id().as_str();
        if is_typed(typed, id) {
            let values = typed.get_raw(id).into_iter().flatten().map(text).collect::<Result<_>>()?;
            return Ok(Some(Setting::new(flag, Origin::CommandLine, values)));
        }
        let Some(value) = env::var_os(variable).as_deref().map(text).transpose()? else { return Ok(None) };
        // systemd copies the file into the environment of the service.
        let origin = if self.file.get(variable) == Some(&value) { Origin::File } else { Origin::Environment };
        Ok(Some(Setting::of_variable(flag, origin, &value)))
    }

    /// If a flag or the environment says where the peer belongs, the file no longer does.
    fn remove_replaced_membership(&mut self) {
        let given = &self.given;
        if !given.iter().any(|setting| MEMBERSHIP.contains(&setting.variable.as_str()) && !setting.is_off()) {
            return;
        }
        // A host of a service has no peers, but `scope join` has stored some.
        let leaves_mesh = self.has_token();
        let is_replaced = |name: &str| MEMBERSHIP.contains(&name) || (leaves_mesh && name == "SCOPE_PEERS");
        let is_in_use = |name: &str| given.iter().any(|own| own.variable == name && own.origin == Origin::File);
        self.file.retain(|name| !is_replaced(name) || is_in_use(name));
    }

    fn add_from_file(&mut self, flag: &Arg) {
        let variable = variable_of(flag).filter(|variable| self.uses_file || *variable == STATE_DIR);
        let Some(value) = variable.and_then(|variable| self.file.get(variable)) else { return };
        let stored = Setting::of_variable(flag, Origin::File, value);
        match self.given.iter().find(|own| own.is_of(flag)) {
            None => self.given.push(stored),
            Some(own) if own.origin == Origin::Environment && own.is_off() && !stored.is_off() => {
                self.turned_off.push(stored.variable);
            }
            Some(_) => {}
        }
    }

    /// Removes the switches that are off, and the empty variables that count as unset.
    ///
    /// One file often serves all kinds of hosts, and leaves the unused variables empty. So with a token, all empty variables count as
    /// unset. Without one, an empty token or secret stays and causes an error, or the host would show its map to everybody by mistake.
    fn remove_unused(&mut self) {
        let has_token = self.has_token();
        let needs_token = |setting: &Setting| setting.heading() == Some(service::HEADING) && !is_token(setting);
        self.given.retain(|setting| {
            let may_be_off = setting.is_switch() || has_token || needs_token(setting);
            setting.origin == Origin::CommandLine || !(may_be_off && setting.is_off())
        });
    }

    fn has_token(&self) -> bool {
        self.given.iter().any(|setting| is_token(setting) && !setting.is_off())
    }

    /// Names the variable of a setting for an error message, with its line if it is in the file.
    fn place(&self, Setting { variable, origin, .. }: &Setting) -> String {
        match origin {
            Origin::File => format!("{}: {variable}", self.file.place_of(variable)),
            _ => format!("${variable}"),
        }
    }
}

fn is_token(setting: &Setting) -> bool {
    [SERVICE_TOKEN, SERVICE_TOKEN_FILE].contains(&setting.variable.as_str())
}

/// The state directory from the command line, or else from the environment.
fn state_dir(typed: &ArgMatches) -> Option<PathBuf> {
    let flag = typed.try_get_one::<PathBuf>("state_dir").ok().flatten();
    flag.cloned().or_else(|| env::var_os(STATE_DIR).map(PathBuf::from))
}

fn with_default_state_dir(command: Command, state_dir: &'static str) -> Command {
    command
        .mut_args(|flag| if variable_of(&flag) == Some(STATE_DIR) { flag.default_value(state_dir) } else { flag })
        .mut_subcommands(|subcommand| with_default_state_dir(subcommand, state_dir))
}

fn find_file(command: &str, typed: &ArgMatches) -> Result<SettingsFile> {
    let state_dir = state_dir(typed);
    let in_container = CONFIGURABLE.contains(&command) && is_typed(typed, "container");
    if geteuid().is_root() || in_container {
        let system = SettingsFile::read(SYSTEM_FILE.into());
        let own_dir = system.as_ref().ok().and_then(|file| file.get(STATE_DIR)).unwrap_or(SYSTEM_STATE_DIR);
        let creates_unit =
            INSTALLING.contains(&command) && systemd::is_booted() && !is_typed(typed, "detach") && !in_container;
        if creates_unit || state_dir.as_deref().is_none_or(|state_dir| state_dir == Path::new(own_dir)) {
            return system;
        }
    }
    state_dir
        .or_else(default_state_dir)
        .map_or_else(|| Ok(SettingsFile::default()), |dir| SettingsFile::in_state_dir(&dir))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arguments_of(flags: &[&str]) -> Vec<String> {
        let command_line = [&["scope", "launch", "--state-dir=/nonexistent"], flags].concat();
        let (_, settings) = read(&Vec::from_iter(command_line.into_iter().map(OsString::from))).expect("valid flags");
        arguments(settings.given.iter().filter(|setting| setting.variable != STATE_DIR))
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
        let secret = env::current_dir().expect("tests have a working directory").join("join.secret");
        assert_eq!(arguments_of(&["--secret-file", "join.secret"]), [format!("--secret-file={}", secret.display())]);
    }
}
