//! Percent-encoding for paths and queries (RFC 3986, section 2).

/// Encodes a text as one segment of a path, or as one value of a query.
pub(crate) fn encoded(text: &str) -> String {
    let byte = |byte: u8| match byte {
        b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    text.bytes().map(byte).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn characters_with_a_meaning_in_urls_are_encoded() {
        assert_eq!(encoded("4f5e;<container>"), "4f5e%3B%3Ccontainer%3E");
        assert_eq!(encoded("a b&c=d+é/..%"), "a%20b%26c%3Dd%2B%C3%A9%2F..%25");
        assert_eq!(encoded("web-1.example_~"), "web-1.example_~");
    }
}
