//! Reads the level and the message of one line in plain text, JSON or logfmt.

use std::borrow::Cow;

use serde_json::Value;

use crate::Level;

/// The names that loggers use for a field. The first one that a line has counts.
const LEVEL_FIELDS: [&str; 10] =
    ["level_name", "level", "severity_text", "lvl", "severity", "levelname", "log.level", "LogLevel", "@l", "s"];
const MESSAGE_FIELDS: [&str; 7] = ["msg", "message", "body", "Message", "event", "@m", "@mt"];
const ERROR_FIELDS: [&str; 11] = [
    "error",
    "err",
    "error.message",
    "err.message",
    "attr.error",
    "exception",
    "Exception",
    "exc_info",
    "stack_trace",
    "stack",
    "@x",
];

/// The level, the message and the error of one line.
#[derive(Debug)]
pub(crate) struct Record<'a> {
    pub(crate) level: Option<Level>,
    /// The whole line, if it has no field for the message.
    pub(crate) message: Cow<'a, str>,
    /// The field with an error or a stack trace.
    pub(crate) error: Option<String>,
}

impl<'a> Record<'a> {
    pub(crate) fn of(text: &'a str) -> Self {
        let structured = if text.starts_with('{') { Self::of_json(text) } else { Self::of_logfmt(text) };
        structured.unwrap_or_else(|| Self { level: Level::of_text(text), message: text.into(), error: None })
    }

    fn of_json(text: &'a str) -> Option<Self> {
        let Ok(object) = serde_json::from_str::<Value>(text) else { return Self::of_damaged_json(text) };
        let nested = |name: &str| name.split_once('.').and_then(|(outer, inner)| object.get(outer)?.get(inner));
        Some(Self::of_fields(text, |name| match object.get(name).or_else(|| nested(name))? {
            Value::String(value) => Some(value.clone()),
            Value::Number(value) => Some(value.to_string()),
            _ => None,
        }))
    }

    /// A masked secret or the limit of a line can break the syntax. The fields with a text are still readable then.
    fn of_damaged_json(text: &'a str) -> Option<Self> {
        let record = Self::of_fields(text, |name| {
            let (_, value) = text.split_once(&format!("\"{name}\":"))?;
            serde_json::Deserializer::from_str(value).into_iter::<String>().next()?.ok()
        });
        (record.message != text).then_some(record)
    }

    /// `None` unless the whole line consists of pairs such as `key=value` and `key="some value"`.
    fn of_logfmt(text: &'a str) -> Option<Self> {
        let mut pairs = Vec::new();
        let mut rest = text.trim_end();
        while !rest.is_empty() {
            let (key, after_key) = rest.split_at(rest.find(['=', ' '])?);
            let after_key = after_key.strip_prefix('=')?;
            let (value, after_value) = after_key.split_at(value_length(after_key));
            pairs.push((key, value));
            rest = after_value.trim_start();
        }
        (pairs.len() > 1).then(|| {
            Self::of_fields(text, |name| {
                let (_, value) = pairs.iter().find(|(key, _)| *key == name)?;
                // Quoted values have the escapes of JSON.
                let unquoted = value.starts_with('"').then(|| serde_json::from_str(value).ok()).flatten();
                Some(unquoted.unwrap_or_else(|| (*value).to_owned()))
            })
        })
    }

    fn of_fields(text: &'a str, field: impl Fn(&str) -> Option<String>) -> Self {
        let first = |names: &[&str]| names.iter().find_map(|name| field(name).filter(|value| !value.is_empty()));
        Self {
            level: first(&LEVEL_FIELDS).and_then(|level| Level::of_field(&level)),
            message: first(&MESSAGE_FIELDS).map_or(text.into(), Cow::Owned),
            error: first(&ERROR_FIELDS),
        }
    }
}

/// The length of the logfmt value at the start of a text, with its quotes.
fn value_length(text: &str) -> usize {
    if !text.starts_with('"') {
        return text.find(' ').unwrap_or(text.len());
    }
    let mut is_escaped = true;
    let is_end = |byte| {
        let was_escaped = is_escaped;
        is_escaped = !was_escaped && byte == b'\\';
        !was_escaped && byte == b'"'
    };
    text.bytes().position(is_end).map_or(text.len(), |end| end + 1)
}
