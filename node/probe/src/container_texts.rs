//! Limits and masks the texts that container runtimes report.

use probe_base::truncate::shortened;
use secrets::masked;

/// Longest name of a container, image, host or network, in bytes.
pub(crate) const NAME_BYTES_MAX: usize = 256;

/// The part of the environment variables of containers that the map shows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ShownVariables {
    /// Nothing.
    None,
    /// Their names.
    Names,
    /// Their names. The controls return the values, without secrets.
    #[default]
    OnRequest,
    /// Their names and values, without secrets.
    Masked,
}

/// The longest prefix of `text` with at most `bytes_max` bytes that ends at a character boundary.
pub(crate) fn cut(text: &str, bytes_max: usize) -> &str {
    &text[..text.floor_char_boundary(bytes_max)]
}

/// A text without secrets, of limited length. The text is cut before secrets are masked, because masking a long text is
/// slow. It is cut again afterwards, because a mask can be longer than the secret.
pub(crate) fn short(text: &str, bytes_max: usize) -> String {
    shortened(&masked(cut(text, bytes_max)), text.len() > bytes_max, bytes_max).into_owned()
}
