//! Finds variables that were probably meant as settings.

use std::collections::BTreeSet;

use clap::{Command, CommandFactory as _};
use strsim::damerau_levenshtein;

use super::SettingsFile;
use crate::args::Cli;

const PREFIX: &str = "SCOPE_";

/// A name with at most this number of wrong, missing or swapped letters is a typo.
const MISTAKES_MAX: usize = 2;

/// The warnings about the environment of this process, and about the file. They contain no values.
pub(crate) fn warnings(file: &SettingsFile) -> Vec<String> {
    let known = known_variables(&Cli::command());
    let path = file.path.display();
    let mut warnings = Vec::new();
    for name in std::env::vars_os().filter_map(|(name, _)| name.into_string().ok()).filter(|name| !known.contains(name))
    {
        let is_in_file = file.get(&name).is_some();
        let place = if is_in_file { format!(" in {path}") } else { String::new() };
        let with_prefix = known.get(&format!("{PREFIX}{name}")).filter(|_| is_in_file);
        match with_prefix.or_else(|| nearest(&name, &known)) {
            Some(meant) => warnings.push(format!("{name}{place} is no setting, and is ignored: did you mean {meant}?")),
            None if is_in_file && name.starts_with(PREFIX) => {
                warnings.push(format!("{name}{place} is no setting, and is ignored"));
            }
            None => {}
        }
    }
    if file.invalid_lines() > 0 {
        warnings.push(format!("lines of {path} that are not NAME=VALUE are ignored: {}", file.invalid_lines()));
    }
    warnings
}

fn known_variables(command: &Command) -> BTreeSet<String> {
    let own = command.get_arguments().filter_map(|flag| flag.get_env()?.to_str());
    own.chain(["SCOPE_LOG"]).map(str::to_owned).chain(command.get_subcommands().flat_map(known_variables)).collect()
}

fn nearest<'a>(name: &str, known: &'a BTreeSet<String>) -> Option<&'a String> {
    let name = name.to_ascii_uppercase();
    let mistakes = |other: &&String| damerau_levenshtein(&name, other);
    let is_near = |other: &&String| mistakes(other) <= MISTAKES_MAX || name.starts_with(other.as_str());
    known.iter().filter(is_near).min_by_key(mistakes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_typo_leads_to_its_setting() {
        let known = known_variables(&Cli::command());
        let cases = [
            ("SCOPE_SECRETFILE", Some("SCOPE_SECRET_FILE")),
            ("SCPOE_SECRET", Some("SCOPE_SECRET")),
            ("scope_peer", Some("SCOPE_PEERS")),
            ("SCOPE_NOTIFY_URL", Some("SCOPE_NOTIFY")),
            // Kubernetes sets this for a Service with the name `scope`.
            ("SCOPE_SERVICE_HOST", None),
            ("HOSTNAME", None),
        ];
        for (name, want) in cases {
            assert_eq!(nearest(name, &known).map(String::as_str), want, "{name}");
        }
    }
}
