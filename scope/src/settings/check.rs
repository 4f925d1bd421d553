//! Finds the mistakes in the settings file, and the variables of the environment that were probably meant as settings.
//!
//! An unknown name is an error only in the file. Other programs write to the environment too: Kubernetes sets `SCOPE_PORT`, for example.

use std::collections::{BTreeMap, BTreeSet};
use std::env;

use anyhow::{Context as _, Result, bail};
use clap::Arg;
use strsim::damerau_levenshtein;

use super::setting::flags_by_variable;
use super::{Origin, PREFIX, Setting, SettingsFile};

/// Variables that scope reads, and that look like settings although they have no flag.
const WITHOUT_FLAG: [&str; 3] = ["SCOPE_LOG", "SCOPE_TEST_SPEED", "DOCKER_HOST"];

/// A name with at most this number of wrong, missing or swapped letters is a typo.
const MISTAKES_MAX: usize = 2;

/// A setting that no longer exists.
struct Removed {
    variable: &'static str,
    /// Whether it kept somebody out. It then stops the start, and otherwise causes only a warning.
    protected: bool,
    replacement: &'static str,
}

const REMOVED: [Removed; 3] = [
    Removed { variable: "SCOPE_PROXY_USER_HEADER", protected: true, replacement: "single sign-on (--oidc-issuer)" },
    Removed { variable: "SCOPE_PROXY_SECRET_FILE", protected: true, replacement: "single sign-on (--oidc-issuer)" },
    Removed { variable: "SCOPE_PROXY_LEVEL", protected: false, replacement: "--oidc-role" },
];

impl Removed {
    /// `None` if neither the file nor the environment gives it a value.
    fn message(&self, file: &SettingsFile) -> Option<String> {
        let message = format!("{} was removed: delete it, and use {}", self.variable, self.replacement);
        if file.get(self.variable).is_some_and(|value| !value.is_empty()) {
            return Some(format!("{}: {message}", file.place_of(self.variable)));
        }
        env::var_os(self.variable).is_some_and(|value| !value.is_empty()).then_some(message)
    }
}

/// Fails with all mistakes that stop the start of a peer, each with its line. A line counts even if a flag or a later line overrides it.
pub(crate) fn errors(file: &SettingsFile) -> Result<()> {
    let flags = flags_by_variable();
    let lines = file.assignments().map(|(place, assignment)| {
        assignment.and_then(|(name, value)| check_assignment(name, value, &flags)).context(place)
    });
    let mut errors = Vec::from_iter(lines.filter_map(Result::err).map(|error| format!("{error:#}")));
    errors.extend(REMOVED.iter().filter(|removed| removed.protected).filter_map(|removed| removed.message(file)));
    if errors.is_empty() { Ok(()) } else { bail!(errors.join("\n")) }
}

fn check_assignment(name: &str, value: &str, flags: &BTreeMap<String, Arg>) -> Result<()> {
    if let Some(flag) = flags.get(name) {
        // Whether a variable may be empty depends on the other settings.
        return if value.is_empty() { Ok(()) } else { Setting::of_variable(flag, Origin::File, value).check_values() };
    }
    if is_known_without_flag(name) {
        return Ok(());
    }
    let known = BTreeSet::from_iter(flags.keys().cloned());
    let capitals = name.to_ascii_uppercase();
    match known.get(&format!("{PREFIX}{capitals}")).or_else(|| nearest(name, &known)) {
        Some(meant) => bail!("{name} is not a setting: did you mean {meant}?"),
        None if capitals.starts_with(PREFIX) => bail!("{name} is not a setting: `scope launch --help` lists them all"),
        None => Ok(()),
    }
}

/// The warnings about the environment of this process, and about the file. They contain no values.
pub(crate) fn warnings(file: &SettingsFile) -> Vec<String> {
    let flags = flags_by_variable();
    let known = BTreeSet::from_iter(flags.keys().cloned());
    let names = env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    let unknown = names.filter(|name| !known.contains(name) && !is_known_without_flag(name));
    let mut warnings = Vec::from_iter(unknown.filter_map(|name| {
        Some(format!("{name} is not a setting, and is ignored: did you mean {}?", nearest(&name, &known)?))
    }));
    warnings.extend(REMOVED.iter().filter(|removed| !removed.protected).filter_map(|removed| removed.message(file)));
    for (place, assignment) in file.assignments() {
        if let Ok((name, value)) = assignment
            && flags.contains_key(name)
            && file.get(name) != Some(value)
        {
            warnings.push(format!("{place}: {name} has no effect, because a later line sets it again"));
        }
    }

    let is_secret = |name: &str| flags.get(name).is_some_and(Arg::is_hide_env_values_set);
    let secret = file.variables().into_iter().find(|(name, value)| is_secret(name) && !value.is_empty());
    if let Some((name, _)) = secret.filter(|_| file.is_readable_by_others()) {
        warnings.push(format!("other users can read {name}: run `chmod 600 {}`", file.path.display()));
    }
    warnings
}

fn is_known_without_flag(name: &str) -> bool {
    WITHOUT_FLAG.contains(&name) || REMOVED.iter().any(|removed| removed.variable == name)
}

fn nearest<'a>(name: &str, known: &'a BTreeSet<String>) -> Option<&'a String> {
    let name = name.to_ascii_uppercase();
    let mistakes = |other: &&String| damerau_levenshtein(&name, other);
    // An environment can have hundreds of variables, so the cheap comparison comes first.
    let beginning = String::from_iter(name.chars().take(PREFIX.len()));
    if damerau_levenshtein(&beginning, PREFIX) > MISTAKES_MAX {
        return None;
    }
    let is_near = |other: &&String| mistakes(other) <= MISTAKES_MAX || name.starts_with(other.as_str());
    known.iter().filter(is_near).min_by_key(mistakes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_typo_leads_to_its_setting() {
        let known = flags_by_variable().into_keys().collect();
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
