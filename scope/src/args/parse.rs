//! Parses the command line and the environment. This adds two rules that clap cannot express.
//!
//! - One file of settings often serves all kinds of hosts, and leaves the unused variables empty. So with a token, all empty variables
//!   count as unset. Without one, an empty `$SCOPE_SERVICE_TOKEN` or `$SCOPE_SECRET` is an error. Otherwise the host would show its map
//!   to everybody by mistake.
//! - A token excludes the flags of the page and of the mesh, and `--local` those of the mesh. clap would also refuse a switch that is
//!   off, and would not name the variable that has set a flag.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, Error, ErrorKind};
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command, CommandFactory as _, FromArgMatches as _};

use super::Cli;
use super::hosted::service;
use crate::settings::RawCommand;

/// The arguments for connections to other peers.
const OF_MESH: &[&str] =
    &["peers", "hosts", "mesh_addr", "advertise_addr", "allow_from", "dns_name", "dns_server", "dns_update_key_file"];

/// Arguments that a token excludes, each list with the reason.
const EXCLUDED_BY_TOKEN: [(&[&str], &str); 4] = [
    (&["local", "secret", "secret_file"], "the peer connects only to the service"),
    (OF_MESH, "the peer connects only to the service"),
    (
        &[
            "http_addr",
            "allow_host",
            "allow_embed",
            "trusted_proxy",
            "view_without_login",
            "tls_cert",
            "tls_key",
            "oidc_issuer",
            "oidc_client_id",
            "oidc_client_secret_file",
            "oidc_groups_claim",
            "oidc_scopes",
            "oidc_role",
            "oidc_page",
        ],
        "this host has no web page, because the service shows the map",
    ),
    (&["demo", "no_probe"], "a host of a service only reports what it observes; `scope open` shows the map"),
];

/// The message for `scope command`. clap does not know this command, because completions would offer even a hidden one.
const COMMAND_REMOVED: &str = "`scope command` was removed: start the container with `scope launch --container`, or adapt deploy/compose.yaml if you need other options";

/// The flags and variables of the login through a proxy header. A peer that ignored them would lock its users out without a hint.
const PROXY_LOGIN_FLAGS: [&str; 4] = ["--proxy-user-header", "--proxy-secret-file", "--proxy-level", "--proxy-role"];
const PROXY_LOGIN_VARIABLES: [&str; 3] = ["SCOPE_PROXY_USER_HEADER", "SCOPE_PROXY_SECRET_FILE", "SCOPE_PROXY_LEVEL"];

impl Cli {
    /// Parses a command line that begins with the name of the program.
    ///
    /// # Errors
    /// If the command line is invalid, or asks for the help.
    pub(crate) fn read(command_line: impl IntoIterator<Item = impl Into<OsString>>) -> Result<Self, Error> {
        Self::from_arg_matches(&matches(command_line)?)
    }
}

/// Like [`Cli::read`], but returns the values with their sources.
pub(crate) fn matches(command_line: impl IntoIterator<Item = impl Into<OsString>>) -> Result<ArgMatches, Error> {
    let command_line: Vec<OsString> = command_line.into_iter().map(Into::into).collect();
    let mut command = ignoring_empty_variables(|_| true);
    if command_line.get(1).is_some_and(|name| name == "command") {
        return Err(command.error(ErrorKind::InvalidSubcommand, COMMAND_REMOVED));
    }
    if let [_, restart, name] = &command_line[..]
        && restart == "restart"
        && !name.as_encoded_bytes().starts_with(b"-")
    {
        let message = format!("this restarts scope itself; did you mean `scope container restart {}`?", name.display());
        return Err(command.error(ErrorKind::UnknownArgument, message));
    }
    if let Some(setting) = proxy_login_setting(RawCommand(&command_line)) {
        let message = format!(
            "the login through a proxy header was removed, so remove {setting}. People can use single sign-on (--oidc-issuer), or a \
             link from `scope login`. --trusted-proxy still works"
        );
        return Err(command.error(ErrorKind::UnknownArgument, message));
    }
    if let Ok(matches) = command.try_get_matches_from_mut(&command_line)
        && let Some((name, given)) = matches.subcommand()
        && given.ids().any(|id| id == service::TOKEN)
    {
        refuse_excluded(&mut command, name, given, "a service token", &EXCLUDED_BY_TOKEN)?;
        return Ok(matches);
    }
    let needs_token = |flag: &Arg| {
        flag.get_help_heading() == Some(service::HEADING) && !flag.get_id().as_str().starts_with("service_token")
    };
    let matches = ignoring_empty_variables(needs_token).try_get_matches_from(&command_line).map_err(|mut error| {
        if let Some(variable) = invalid_variable(&error, &command_line) {
            error.insert(ContextKind::InvalidArg, ContextValue::String(variable));
        }
        error
    })?;
    if let Some((name, given)) = matches.subcommand()
        && matches!(given.try_get_one("local"), Ok(Some(&true)))
    {
        refuse_excluded(&mut command, name, given, "--local", &[(OF_MESH, "the peer connects to no other peer")])?;
    }
    Ok(matches)
}

/// The variable from which an invalid value comes. clap names the flag instead, although nobody has typed it.
fn invalid_variable(error: &Error, command_line: &[OsString]) -> Option<String> {
    let flag = error.get(ContextKind::InvalidArg)?.to_string();
    let value = error.get(ContextKind::InvalidValue)?.to_string();
    let mut command = Cli::command();
    command.build();
    let mut arguments = command.find_subcommand(command_line.get(1)?)?.get_arguments();
    let variable = arguments.find(|argument| argument.to_string() == flag)?.get_env()?;
    std::env::var(variable).ok()?.split(',').any(|part| part == value).then(|| variable.display().to_string())
}

/// The removed flag or variable with which somebody tries to start a peer.
fn proxy_login_setting(command: RawCommand<'_>) -> Option<&'static str> {
    let flag = PROXY_LOGIN_FLAGS.into_iter().find(|flag| command.has(flag));
    flag.or_else(|| PROXY_LOGIN_VARIABLES.into_iter().find(|variable| command.sets(variable)))
        .filter(|_| command.starts_peer())
}

/// The command line, in which the `selected` flags ignore their variable if it is empty.
fn ignoring_empty_variables(selected: fn(&Arg) -> bool) -> Command {
    let is_empty = |flag: &Arg| flag.get_env().and_then(std::env::var_os).is_some_and(|value| value.is_empty());
    let adapt = |flag: Arg| if selected(&flag) && is_empty(&flag) { flag.env(None) } else { flag };
    super::help::with_groups(Cli::command()).mut_subcommands(|subcommand| subcommand.mut_args(adapt))
}

fn refuse_excluded(
    command: &mut Command,
    subcommand: &str,
    given: &ArgMatches,
    cause: &str,
    excluded: &[(&[&str], &str)],
) -> Result<(), Error> {
    let command = command.find_subcommand_mut(subcommand).expect("clap has found this subcommand");
    let conflict = command.get_arguments().find_map(|argument| {
        let (_, reason) = excluded.iter().find(|(ids, _)| ids.contains(&argument.get_id().as_str()))?;
        Some(format!("{} cannot be used with {cause}: {reason}", given_as(argument, given)?))
    });
    conflict.map_or(Ok(()), |message| Err(command.error(ErrorKind::ArgumentConflict, message)))
}

/// The flag or the variable that has set an argument. `None` if it is not set, or if it is a switch that is off.
fn given_as(argument: &Arg, given: &ArgMatches) -> Option<String> {
    let id = argument.get_id().as_str();
    if !argument.get_action().takes_values() && !given.get_flag(id) {
        return None;
    }
    match (given.value_source(id)?, argument.get_long()) {
        (ValueSource::EnvVariable, _) => Some(format!("${}", argument.get_env()?.display())),
        (ValueSource::CommandLine, Some(long)) => Some(format!("--{long}")),
        (ValueSource::CommandLine, None) => Some(argument.get_value_names()?.first()?.to_string()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flags_of_the_proxy_login_name_their_replacement() {
        for flag in ["--proxy-user-header=X-User", "--proxy-role"] {
            let error = Cli::read(["scope", "launch", "--trusted-proxy=10.0.0.1", flag]).expect_err("a removed flag");
            assert!(error.to_string().contains("single sign-on"), "{error}");
        }
    }

    #[test]
    fn local_excludes_other_peers() {
        for command in ["launch", "install"] {
            for other in ["db1", "--allow-from=192.0.2.1", "--service-token-file=token"] {
                let error = Cli::read(["scope", command, "--local", other]).expect_err("a conflict");
                assert_eq!(error.kind(), ErrorKind::ArgumentConflict, "{error}");
            }
        }
    }

    #[test]
    fn a_token_excludes_every_flag_of_the_page_and_of_the_mesh() {
        let command = Cli::command();
        let launch = command.find_subcommand("launch").expect("a subcommand");
        let headings = ["Mesh", "Access to the web page", "Controls and tokens"].map(Some);
        let flags = launch.get_arguments().filter(|flag| headings.contains(&flag.get_help_heading()));
        let is_excluded = |id: &&str| EXCLUDED_BY_TOKEN.iter().any(|(ids, _)| ids.contains(id));
        let allowed: Vec<_> = flags.map(|flag| flag.get_id().as_str()).filter(|id| !is_excluded(id)).collect();
        assert_eq!(allowed, ["controls", "control_units", "no_secret", "no_dns"]);
    }
}
