//! The lines of `scope status` about the two files of the history.

use serde_json::Value;

use super::text;
use crate::output::size::size;

/// Each file with its name, and the field with its oldest time. `history` is the answer of `/api/history`.
fn files(history: &Value) -> [(&'static str, &Value, &'static str); 2] {
    [("map", history, "from"), ("relations", &history["relations"], "knownSince")]
}

pub(super) fn lines(history: &Value) -> Vec<String> {
    files(history).map(|(name, file, since)| format!("past   {name:<11} {}", state(file, since))).into()
}

/// The problems of both files.
pub(crate) fn problems(history: &Value) -> impl Iterator<Item = String> {
    files(history).into_iter().map(|(_, file, _)| text(file, "problem")).filter(|problem| !problem.is_empty())
}

/// `since` is the field with the oldest time.
fn state(file: &Value, since: &str) -> String {
    let bytes = |field: &str| file[field].as_f64().unwrap_or(0.0);
    if bytes("bytesMax") == 0.0 {
        return "off".to_owned();
    }
    let since = text(file, since).parse::<jiff::Timestamp>();
    let problem = text(file, "problem");
    let nothing = if problem.is_empty() { "nothing yet" } else { "unavailable" };
    let reach = since.map_or_else(|_| nothing.to_owned(), |time| format!("since {time:.0}"));
    let state = format!("{reach}, {} of {}", size(bytes("bytes")), size(bytes("bytesMax")));
    if problem.is_empty() { state } else { format!("{state}; {problem}") }
}
