//! Keeps results short, because each byte costs room in the context of an agent.

use api::printable::fitted;
use serde_json::Value;

/// Maximum number of items in a list.
pub(super) const ITEMS_MAX: usize = 100;

/// Maximum length of a text.
const TEXT_COLUMNS_MAX: usize = 500;

/// Cuts long lists and texts, and says so. Escapes invisible characters, which could hide instructions from the people who check an
/// agent. Fields without a value are left out. An empty list stays at the top level, where it is the result.
pub(super) fn shortened(document: Value) -> Value {
    match document {
        Value::String(text) => fitted(&text, TEXT_COLUMNS_MAX).into(),
        Value::Array(mut items) => {
            let more = items.len().saturating_sub(ITEMS_MAX);
            items.truncate(ITEMS_MAX);
            let note = (more > 0).then(|| format!("{more} more are left out").into());
            items.into_iter().map(without_empty_lists).map(shortened).chain(note).collect()
        }
        Value::Object(fields) => {
            let fields = fields.into_iter().filter(|(_, value)| !value.is_null() && value != "");
            fields.map(|(name, value)| (fitted(&name, TEXT_COLUMNS_MAX), shortened(value))).collect()
        }
        other => other,
    }
}

fn without_empty_lists(mut item: Value) -> Value {
    if let Value::Object(fields) = &mut item {
        fields.retain(|_, value| value.as_array().is_none_or(|items| !items.is_empty()));
    }
    item
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_result_says_what_is_left_out_and_has_no_invisible_text() {
        let row = json!({ "name": "a\u{e0041}", "until": null, "path": [], "log": "x".repeat(9000) });
        let result = shortened(json!({ "rows": vec![row; ITEMS_MAX + 7], "silentHosts": [] }));
        assert_eq!((&result["rows"][ITEMS_MAX], &result["silentHosts"]), (&json!("7 more are left out"), &json!([])));
        let row = result["rows"][0].as_object().expect("a row");
        assert_eq!(Vec::from_iter(row.keys()), ["log", "name"]);
        assert!(row["name"].to_string().is_ascii() && row["log"].to_string().contains('…'), "{row:?}");
    }
}
