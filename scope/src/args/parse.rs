//! Parses a command line, and refuses flags that exclude each other: a token excludes the flags of the page and of the mesh, and
//! `--local` those of the mesh. clap's own message would name neither the reason nor the variable that has set a flag.

use std::ffi::OsString;

use clap::error::{Error, ErrorKind};
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command, CommandFactory as _, FromArgMatches as _};

use super::hosted::service;
use super::{Cli, CliCommand};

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

/// All commands and their flags.
pub(crate) fn program() -> Command {
    super::help::with_groups(Cli::command())
}

/// The program for a command line that already contains all settings.
pub(crate) fn without_variables(program: Command) -> Command {
    program.mut_subcommands(|subcommand| subcommand.mut_args(|flag| flag.env(None)))
}

/// Parses a command line that begins with the name of the program. `place_of` names the variable behind a flag that nobody has typed.
///
/// # Errors
/// If the command line is invalid, or asks for the help.
pub(crate) fn command(
    mut program: Command,
    command_line: &[OsString],
    place_of: impl Fn(&Arg) -> Option<String>,
) -> Result<CliCommand, Error> {
    if let Some(message) = removed_query(command_line) {
        return Err(program.error(ErrorKind::UnknownArgument, message));
    }
    if let [_, restart, name] = command_line
        && restart == "restart"
        && !name.as_encoded_bytes().starts_with(b"-")
    {
        let message = format!("this restarts scope itself; did you mean `scope container restart {}`?", name.display());
        return Err(program.error(ErrorKind::UnknownArgument, message));
    }
    let matches = program.try_get_matches_from_mut(command_line)?;
    let (name, given) = matches.subcommand().expect("clap requires a subcommand");
    let command = program.find_subcommand_mut(name).expect("clap has found this subcommand");
    let conflict = command.get_arguments().find_map(|flag| {
        let reason = exclusion(flag.get_id().as_str(), given)?;
        let place = place_of(flag).or_else(|| typed_name(flag))?;
        Some(format!("{place} cannot be used with {reason}"))
    });
    match conflict {
        Some(message) => Err(command.error(ErrorKind::ArgumentConflict, message)),
        None => Ok(Cli::from_arg_matches(&matches)?.command),
    }
}

/// If the argument with this ID is given although another one excludes it, names that one and the reason.
fn exclusion(id: &str, given: &ArgMatches) -> Option<String> {
    if !is_typed(given, id) {
        return None;
    }
    if is_typed(given, service::TOKEN) {
        let (_, reason) = EXCLUDED_BY_TOKEN.iter().find(|(ids, _)| ids.contains(&id))?;
        return Some(format!("a service token: {reason}"));
    }
    (is_typed(given, "local") && OF_MESH.contains(&id))
        .then(|| "--local: the peer connects to no other peer".to_owned())
}

/// Whether the command has the argument with this ID, and the command line contains it.
pub(crate) fn is_typed(given: &ArgMatches, id: &str) -> bool {
    given.ids().any(|own| own == id) && given.value_source(id) == Some(ValueSource::CommandLine)
}

fn typed_name(argument: &Arg) -> Option<String> {
    match argument.get_long() {
        Some(long) => Some(format!("--{long}")),
        None => Some(argument.get_value_names()?.first()?.to_string()),
    }
}

/// The message for a removed query of the history. clap does not know these, because completions would offer even hidden ones.
fn removed_query(command_line: &[OsString]) -> Option<&'static str> {
    match command_line.get(1)?.to_str()? {
        "policy" => Some("`scope policy` was removed: `scope edges` lists the current connections"),
        "ports" => Some("`scope ports` was removed: the page shows the open ports in the details of a node"),
        "unused" => Some("`scope unused` was removed: `scope edges` shows which containers have clients now"),
        "changes" if command_line.iter().any(|word| word == "--missing") => {
            Some("--missing was removed: `scope problems` lists the connections that fail")
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read<'a>(words: impl IntoIterator<Item = &'a str>) -> Result<CliCommand, Error> {
        command(program(), &Vec::from_iter(words.into_iter().map(OsString::from)), |_| None)
    }

    #[test]
    fn local_excludes_other_peers() {
        for command in ["launch", "install"] {
            for other in ["db1", "--allow-from=192.0.2.1", "--service-token-file=token"] {
                let error = read(["scope", command, "--local", other]).expect_err("a conflict");
                assert_eq!(error.kind(), ErrorKind::ArgumentConflict, "{error}");
            }
        }
    }

    #[test]
    fn a_removed_query_names_its_replacement() {
        let cases = [
            ("scope policy --enforce", "scope edges"),
            ("scope ports", "the details of a node"),
            ("scope unused", "scope edges"),
            ("scope changes --json --missing", "scope problems"),
        ];
        for (line, replacement) in cases {
            let error = read(line.split(' ')).expect_err("a removed query");
            assert!(error.to_string().contains(replacement), "{error}");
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
