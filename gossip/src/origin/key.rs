//! The key of an entry.

use std::borrow::Borrow;
use std::fmt;

use bytes::Bytes;

/// Maximum length of a key. The longest keys in practice, those of flows with an IPv6 address, have less than 100 bytes.
pub const KEY_BYTES_MAX: usize = 256;

/// A short byte string, cheap to clone. At most [`KEY_BYTES_MAX`] bytes long.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EntryKey(Bytes);

/// A key longer than [`KEY_BYTES_MAX`].
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("key of {bytes} bytes, at most {KEY_BYTES_MAX} are allowed")]
pub struct KeyTooLong {
    /// Length of the refused key.
    pub bytes: usize,
}

impl EntryKey {
    /// Creates a key by copying `bytes`.
    ///
    /// # Errors
    /// [`KeyTooLong`] if `bytes` is longer than [`KEY_BYTES_MAX`].
    pub fn new(bytes: &[u8]) -> Result<EntryKey, KeyTooLong> {
        Bytes::copy_from_slice(bytes).try_into()
    }

    /// The bytes of the key.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

/// Creates a key without copying.
impl TryFrom<Bytes> for EntryKey {
    type Error = KeyTooLong;

    fn try_from(bytes: Bytes) -> Result<EntryKey, KeyTooLong> {
        match bytes.len() {
            len if len > KEY_BYTES_MAX => Err(KeyTooLong { bytes: len }),
            _ => Ok(EntryKey(bytes)),
        }
    }
}

impl TryFrom<&[u8]> for EntryKey {
    type Error = KeyTooLong;

    fn try_from(bytes: &[u8]) -> Result<EntryKey, KeyTooLong> {
        EntryKey::new(bytes)
    }
}

impl TryFrom<&str> for EntryKey {
    type Error = KeyTooLong;

    fn try_from(text: &str) -> Result<EntryKey, KeyTooLong> {
        EntryKey::new(text.as_bytes())
    }
}

/// Allows look-ups by plain bytes in a map of keys. This is correct because `Bytes` has the same order and hash as
/// `[u8]`.
impl Borrow<[u8]> for EntryKey {
    fn borrow(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for EntryKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\"", self.0.escape_ascii())
    }
}

impl fmt::Display for EntryKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.escape_ascii().fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_length_of_a_key_is_limited() {
        let cases =
            [(0, Ok(())), (KEY_BYTES_MAX, Ok(())), (KEY_BYTES_MAX + 1, Err(KeyTooLong { bytes: KEY_BYTES_MAX + 1 }))];
        for (len, want) in cases {
            assert_eq!(EntryKey::new(&vec![b'k'; len]).map(|_| ()), want, "{len} bytes");
        }
    }

    #[test]
    fn a_key_prints_without_control_characters() {
        let key = EntryKey::new(b"pid 7\n\xff").unwrap();
        assert_eq!(key.to_string(), r"pid 7\n\xff");
    }
}
