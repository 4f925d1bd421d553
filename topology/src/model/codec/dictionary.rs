//! Short codes for the words that most facts contain, such as the names of fields. With them, facts have half their size.
//! Zstandard would save almost as much on the network. But a peer also decompresses, hashes, compares and stores each byte.
//!
//! A code is a *simple value* of CBOR (RFC 8949, section 3.3) in place of a text. The first words take one byte, the others two.

use std::sync::LazyLock;

use foldhash::HashMap;

/// Never change this list, because peers of other versions have the same one. A word that is not listed is sent as text.
#[rustfmt::skip]
const WORDS: [&str; 76] = [
    // Flows.
    "flow", "key", "owner", "process", "pid", "start", "direction", "outgoing", "protocol", "tcp", "remote", "V4", "port",
    "serial", "netns", "first_seen", "open", "via", "masquerade", "evidence", "incoming", "udp", "V6", "remote_has_left",
    // Processes and listeners.
    "id", "name", "command_line", "parent", "container", "user", "root", "threads", "open_files_max", "listener", "address",
    "v6_only", "owners",
    // Containers and images.
    "image", "image_id", "command", "created_at", "started_at", "state", "running", "exited", "health", "healthy", "oom_killed",
    "restart_count", "hostname", "network_mode", "bridge", "networks", "ports", "container_port", "published", "mounts", "target",
    "kind", "source", "read_only", "labels", "env", "runtime", "docker", "init_pid", "tags", "size_bytes",
    // Namespaces, DNS names and the summary.
    "namespace", "interface", "prefix", "remote_name", "names", "receivers", "reverse", "summary",
];

/// The initial byte of the simple value 0.
const SHORT_CODE: u8 = 0xe0;

/// Number of words with a code of one byte. The next simple values are `false` and `true`.
const SHORT_WORDS: u8 = 20;

/// The initial byte of a simple value of two bytes.
const LONG_CODE: u8 = 0xf8;

/// The second byte of the first such value. Smaller ones are not valid CBOR.
const LONG_CODE_MIN: u8 = 32;

/// If `bytes` begin with a code: its word, and the bytes after it.
#[inline]
pub(super) fn split_word(bytes: &[u8]) -> Option<(&'static str, &[u8])> {
    let (number, rest) = match bytes {
        [LONG_CODE, code, rest @ ..] => (code.checked_sub(LONG_CODE_MIN)? + SHORT_WORDS, rest),
        [code, rest @ ..] => (code.checked_sub(SHORT_CODE).filter(|number| *number < SHORT_WORDS)?, rest),
        [] => return None,
    };
    Some((WORDS.get(usize::from(number))?, rest))
}

/// Replaces each text that is a word of the dictionary by its code. `cbor` must be the output of our encoder.
pub(super) fn shorten(mut cbor: &[u8]) -> Vec<u8> {
    static NUMBERS: LazyLock<HashMap<&[u8], u8>> =
        LazyLock::new(|| WORDS.map(str::as_bytes).into_iter().zip(0..).collect());
    let mut short = Vec::with_capacity(cbor.len());
    while !cbor.is_empty() {
        let (item, text) = super::decoder::split_item(&mut cbor).expect("the encoder writes valid CBOR");
        match text.and_then(|text| NUMBERS.get(text)) {
            Some(&number) if number < SHORT_WORDS => short.push(SHORT_CODE + number),
            Some(&number) => short.extend([LONG_CODE, number - SHORT_WORDS + LONG_CODE_MIN]),
            None => short.extend_from_slice(item),
        }
    }
    short.shrink_to_fit();
    short
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::codec::{decoder, to_cbor};

    #[test]
    fn each_word_has_its_own_code_and_is_read_again() {
        let mut codes = std::collections::BTreeSet::new();
        for word in WORDS {
            let code = shorten(&to_cbor(&word));
            assert_eq!(split_word(&code), Some((word, &[][..])));
            assert_eq!(decoder::from_slice::<String>(&code).ok().as_deref(), Some(word));
            assert!(codes.insert(code), "{word} is listed twice");
        }
    }

    /// Peers of different releases must agree on the codes.
    #[test]
    fn the_codes_do_not_change() {
        let words = ["flow", "evidence", "incoming", "image", "summary"];
        assert_eq!(shorten(&to_cbor(&words)), [0x85, 0xe0, 0xf3, 0xf8, 32, 0xf8, 49, 0xf8, 87]);
    }

    #[test]
    fn other_values_stay_as_they_are() {
        // The bytes and the number contain the encoding of the word "id".
        let values =
            (true, None::<u8>, "flows", "", ciborium::Value::Bytes(b"\x62id".to_vec()), 0x0062_6964_u32, -7, 0.5);
        assert_eq!(shorten(&to_cbor(&values)), to_cbor(&values));
        for bytes in [&[0xf4][..], &[0xf8], &[0xf8, 31], &[0xf8, 88], &[0xf8, 255], &[0x17], &[]] {
            assert_eq!(split_word(bytes), None, "{bytes:02x?}");
        }
    }
}
