//! Roles on the command line.

use access::Role;
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};

/// Parses a role. The help lists all roles with their meaning.
pub(super) fn role() -> impl TypedValueParser<Value = Role> {
    let value = |role: Role| PossibleValue::new(role.name()).help(meaning(role));
    PossibleValuesParser::new(Role::ALL.map(value)).try_map(|name| name.parse::<Role>())
}

fn meaning(role: Role) -> &'static str {
    match role {
        Role::View => "See the map",
        Role::Logs => "Also read the logs of containers",
        Role::Lifecycle => "Also start, stop, restart, pause, kill and remove containers",
        Role::Exec => "Also run commands in containers",
        Role::Host => "Also open a shell on the host, and send signals to its processes",
    }
}
