//! The text form of secrets and keys: base32 in lower case.

use data_encoding::BASE32_NOPAD;

/// Why a text cannot be decoded. The text may be a real secret with a typing error, and error messages often end up in
/// logs. So a message contains at most one character of the text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TextFormError {
    /// The text has too few or too many characters, for example because it was copied incompletely.
    #[error("it has {count} characters after its prefix instead of {expected}: was it copied completely?")]
    Length {
        /// Number of characters after the prefix.
        count: usize,
        /// The right number.
        expected: usize,
    },
    /// The text contains a character that is not base32.
    #[error("it has {character:?} as character {at} after its prefix: only a-z and 2-7 are allowed")]
    Character {
        /// The wrong character.
        character: char,
        /// Its position, from 1.
        at: usize,
    },
    /// The last character is impossible. Each character encodes five bits, so the last one contains bits that are not
    /// used. They must be 0.
    #[error("its last character is wrong: was it mistyped?")]
    Ending,
}

/// The text of `bytes`.
#[must_use]
pub fn encode(bytes: &[u8]) -> String {
    BASE32_NOPAD.encode(bytes).to_ascii_lowercase()
}

/// Reverses [`encode`]. Accepts upper case too, because a person may type a printed secret in upper case.
pub(super) fn decode<const BYTES: usize>(text: &str) -> Result<[u8; BYTES], TextFormError> {
    decode_exactly(text, BYTES)?.try_into().map_err(|_| TextFormError::Ending)
}

/// Like [`decode`], for a text of this many bytes.
pub(super) fn decode_exactly(text: &str, bytes: usize) -> Result<Vec<u8>, TextFormError> {
    check_characters(text)?;
    let expected = encoded_length(bytes);
    if text.len() != expected {
        return Err(TextFormError::Length { count: text.len(), expected });
    }
    decode_any_length(text)
}

/// The number of characters for this many bytes.
pub(super) fn encoded_length(bytes: usize) -> usize {
    BASE32_NOPAD.encode_len(bytes)
}

/// Reverses [`encode`], for a text whose length is not known in advance.
///
/// # Errors
/// [`TextFormError::Character`], or [`TextFormError::Ending`] if no bytes have this text.
pub fn decode_any_length(text: &str) -> Result<Vec<u8>, TextFormError> {
    check_characters(text)?;
    BASE32_NOPAD.decode(text.to_ascii_uppercase().as_bytes()).map_err(|_| TextFormError::Ending)
}

fn check_characters(text: &str) -> Result<(), TextFormError> {
    let is_base32 = |character: char| matches!(character, 'a'..='z' | 'A'..='Z' | '2'..='7');
    if let Some((at, character)) = text.chars().enumerate().find(|(_, character)| !is_base32(*character)) {
        return Err(TextFormError::Character { character, at: at + 1 });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_decoded_or_refused_with_the_reason() {
        let text = encode(&[0xff; 32]);
        let with = |end: &str| format!("{}{end}", &text[..text.len() - 1]);
        let cases = [
            (text.clone(), Ok([0xff; 32])),
            (text.to_ascii_uppercase(), Ok([0xff; 32])),
            (String::new(), Err(TextFormError::Length { count: 0, expected: 52 })),
            (with(""), Err(TextFormError::Length { count: 51, expected: 52 })),
            (format!("{text}a"), Err(TextFormError::Length { count: 53, expected: 52 })),
            (with("8"), Err(TextFormError::Character { character: '8', at: 52 })),
            (with("é"), Err(TextFormError::Character { character: 'é', at: 52 })),
            // 52 characters have 260 bits. The last four are not used, so the last character is `a` (00000) or `q`
            // (10000).
            (with("7"), Err(TextFormError::Ending)),
        ];
        for (text, want) in cases {
            assert_eq!(decode::<32>(&text), want, "{text:?}");
        }
    }
}
