//! Templates, which group messages that differ only in values such as IDs and names.
//!
//! This follows Drain (He et al., ICWS 2017): two messages have the same template if they have as many words, and most of these are
//! equal. Drain's tree only saves time, which does not matter for a few thousand lines.

use serde::{Deserialize, Serialize};
use topology::model::text::stable_hash;

/// Only this many words of a message count.
const WORDS_MAX: usize = 48;

/// The part of the words that are equal in similar messages, in percent.
const SIMILARITY_MIN: usize = 70;

/// The hashes of the words of a message, without those that contain digits: times, IDs, addresses and sizes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Template(Vec<u16>);

impl Template {
    pub(crate) fn of(headline: &str) -> Self {
        let words = headline.split_whitespace().filter(|word| !word.bytes().any(|byte| byte.is_ascii_digit()));
        Self(words.take(WORDS_MAX).map(|word| stable_hash(word) as u16).collect())
    }

    pub(crate) fn is_similar(&self, other: &Self) -> bool {
        let equal = || self.0.iter().zip(&other.0).filter(|(one, other)| one == other).count();
        self.0.len() == other.0.len() && 100 * equal() >= SIMILARITY_MIN * self.0.len()
    }
}
