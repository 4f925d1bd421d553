//! Masks the secrets in a container runtime's description of a container.

use std::iter::zip;
use std::mem::take;

use host_controls::{ControlError, Environment};
use probe::docker::ShownVariables;
use secrets::{MASK, masked, masked_value};
use serde_json::Value;

/// Pairs of fields that form one command line. Which argument is a password depends on the program, so the program and
/// its arguments are checked together.
const COMMAND_LINES: [[&str; 2]; 2] = [["Path", "Args"], ["Entrypoint", "Cmd"]];

/// The field with the environment variables. Other runtimes than Docker write it with a small letter.
const VARIABLES: &str = "Env";

/// Masks the response to an inspection of a container. `variables` says how much of the environment variables the operator
/// allows people to see.
pub(super) fn masked_inspection(mut response: Value, variables: ShownVariables) -> Value {
    mask("", &mut response, variables);
    response
}

/// The masked variables in a list of `NAME=value`. If a name is set twice, the last value counts.
///
/// # Errors
/// [`ControlError::NotPossible`] if the operator hides the values.
pub(super) fn masked_environment(rows: &Value, variables: ShownVariables) -> Result<Environment, ControlError> {
    if !shows_values(variables) {
        let reason =
            "this host hides the values of variables; to see them, start its peer with `--show-env on-request`";
        return Err(ControlError::NotPossible(reason.to_owned()));
    }
    let rows = rows.as_array().into_iter().flatten().filter_map(Value::as_str).map(|row| {
        let (name, value) = row.split_once('=').unwrap_or((row, ""));
        (masked(name).into_owned(), masked_value(name, value).into_owned())
    });
    Ok(Environment { variables: rows.collect() })
}

fn shows_values(variables: ShownVariables) -> bool {
    matches!(variables, ShownVariables::OnRequest | ShownVariables::Masked)
}

/// Masks the value of the field `name`. Numbers are not masked. They come from the runtime, and secrets that people have
/// set are texts.
fn mask(name: &str, value: &mut Value, variables: ShownVariables) {
    match value {
        Value::String(text) => *text = masked_value(name, text).into_owned(),
        Value::Array(rows) if name.eq_ignore_ascii_case(VARIABLES) => mask_variables(rows, variables),
        Value::Array(items) => {
            mask_arguments(items.iter_mut().flat_map(texts).collect());
            items.iter_mut().for_each(|item| mask(name, item, variables));
        }
        Value::Object(fields) => {
            for names in COMMAND_LINES {
                let mut values = names.map(|name| fields.get_mut(name).map_or_default(take));
                mask_arguments(values.iter_mut().flat_map(texts).collect());
                for (name, value) in zip(names, values) {
                    if let Some(field) = fields.get_mut(name) {
                        *field = value;
                    }
                }
            }
            let masked_fields = take(fields).into_iter().map(|(name, mut value)| {
                mask(&name, &mut value, variables);
                (masked(&name).into_owned(), value)
            });
            *fields = masked_fields.collect();
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Masks rows of the form `NAME=value`.
fn mask_variables(rows: &mut Vec<Value>, variables: ShownVariables) {
    if variables == ShownVariables::None {
        rows.clear();
    }
    for row in rows.iter_mut().flat_map(texts) {
        let (name, value) = row.split_once('=').unwrap_or((row, ""));
        let value = if shows_values(variables) { masked_value(name, value) } else { MASK.into() };
        *row = format!("{}={value}", masked(name));
    }
}

/// Masks the arguments of one command line.
fn mask_arguments(arguments: Vec<&mut String>) {
    const SEPARATOR: &str = "\0";
    let line = arguments.iter().map(|argument| argument.as_str()).collect::<Vec<_>>().join(SEPARATOR);
    let line = masked(&line);
    let masked_arguments: Vec<&str> = line.split(SEPARATOR).collect();
    // If an argument contains the separator, it is unknown where the next one begins.
    let is_clear = masked_arguments.len() == arguments.len();
    for (index, argument) in arguments.into_iter().enumerate() {
        let masked = if is_clear { masked_arguments[index] } else { MASK };
        masked.clone_into(argument);
    }
}

/// The value itself if it is a text, or all texts in it if it is a list.
fn texts(value: &mut Value) -> Vec<&mut String> {
    match value {
        Value::String(text) => vec![text],
        Value::Array(items) => items.iter_mut().flat_map(texts).collect(),
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn masked_with_variables(response: Value) -> Value {
        masked_inspection(response, ShownVariables::Masked)
    }

    #[test]
    fn only_the_secrets_of_a_recorded_container_are_masked() {
        let recorded = include_str!("../../probe/tests/fixtures/docker/inspect-web.json");
        let recorded: Value = serde_json::from_str(recorded).unwrap();
        let mut want = recorded.clone();
        want["Config"]["Env"] = json!([
            "DB_PASSWORD=***",
            "API_TOKEN=***",
            "MODE=production",
            "DATABASE_URL=postgres://u:***@db/shop",
            "PATH=/bin"
        ]);
        assert_eq!(masked_with_variables(recorded), want);
    }

    #[test]
    fn secrets_in_command_lines_labels_and_options_are_masked() {
        let response = json!({
            "Path": "mysql", "Args": ["-px7y", "shop"],
            "Config": {
                "Entrypoint": ["redis-cli"], "Cmd": ["-a", "x7y", "--port", "1"],
                "Labels": { "db.password": "x7y", "url": "amqp://u:x7y@queue", "team": "shop" },
                "Healthcheck": { "Test": ["CMD", "curl", "--password", "x7y", "localhost"] },
            },
            "HostConfig": { "LogConfig": { "Config": { "splunk-token": "x7y" } }, "Binds": null },
        });
        let text = masked_with_variables(response).to_string();
        assert!(!text.contains("x7y"), "{text}");
        for harmless in ["mysql", "shop", "redis-cli", "--port", "amqp://u:***@queue", "team", "localhost"] {
            assert!(text.contains(harmless), "{harmless} in {text}");
        }
    }

    #[test]
    fn arguments_that_cannot_be_distinguished_are_masked() {
        let response = masked_with_variables(json!({ "Cmd": ["echo", "a\0b", "x7y"] }));
        assert_eq!(response, json!({ "Cmd": [MASK, MASK, MASK] }));
    }

    #[test]
    fn the_operator_chooses_what_is_shown_of_variables() {
        let response = json!({ "Config": { "Env": ["MODE=production", "TOKEN=x7y"] } });
        let cases = [
            (ShownVariables::None, json!([])),
            (ShownVariables::Names, json!(["MODE=***", "TOKEN=***"])),
            (ShownVariables::OnRequest, json!(["MODE=production", "TOKEN=***"])),
            (ShownVariables::Masked, json!(["MODE=production", "TOKEN=***"])),
        ];
        for (variables, want) in cases {
            assert_eq!(masked_inspection(response.clone(), variables)["Config"]["Env"], want, "{variables:?}");
            let values =
                masked_environment(&response["Config"]["Env"], variables).ok().map(|masked| json!(masked.variables));
            let want = (want[0] == "MODE=production").then(|| json!({ "MODE": "production", "TOKEN": MASK }));
            assert_eq!(values, want, "{variables:?}");
        }
    }
}
