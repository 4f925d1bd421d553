//! The lines of `scope status` about the two files of the history.

use serde_json::Value;

use super::text;
use crate::size::size;

/// `history` is the answer of `/api/history`.
pub(super) fn lines(history: &Value) -> Vec<String> {
    let files = [("map", history, "from"), ("relations", &history["relations"], "knownSince")];
    files.into_iter().map(|(name, file, since)| format!("past   {name:<11} {}", state(file, since))).collect()
}

/// `since` is the field with the oldest time.
fn state(file: &Value, since: &str) -> String {
    let bytes = |field: &str| file[field].as_f64().unwrap_or(0.0);
    if bytes("bytesMax") == 0.0 {
        return "off".to_owned();
    }
    let since = text(file, since).parse::<jiff::Timestamp>();
    let reach = since.map_or_else(|_| "nothing yet".to_owned(), |time| format!("since {time:.0}"));
    let state = format!("{reach}, {} of {}", size(bytes("bytes")), size(bytes("bytesMax")));
    match text(file, "problem") {
        problem if problem.is_empty() => state,
        problem => format!("{state}; {problem}"),
    }
}
