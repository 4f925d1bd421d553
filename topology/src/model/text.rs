//! Limits and hashes of the texts in symptoms, silences and problems.

/// Maximum length of a text, in bytes. Texts contain names from other hosts.
pub const TEXT_BYTES_MAX: usize = 400;

/// Cuts a text to [`TEXT_BYTES_MAX`].
pub fn limit(text: &mut String) {
    text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
}

/// FNV-1a, because all versions and platforms must get the same result.
#[must_use]
pub fn stable_hash(text: &str) -> u64 {
    text.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3))
}
