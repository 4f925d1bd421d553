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

/// The names of days and months in the times of logs.
const CALENDAR: [&str; 19] = [
    "Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun", "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep",
    "Oct", "Nov", "Dec",
];

/// The hashes of the words of a message, without dates and without words that contain digits: times, IDs, addresses and sizes.
/// Of `key=value`, only the key counts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Template(Vec<u16>);

impl Template {
    pub(crate) fn of(headline: &str) -> Self {
        let is_value = |word: &str| {
            word.bytes().any(|byte| byte.is_ascii_digit()) || CALENDAR.contains(&word.trim_matches(['[', ',']))
        };
        let keys = headline.split_whitespace().map(|word| word.split_once('=').map_or(word, |(key, _)| key));
        let words = keys.filter(|word| !is_value(word));
        Self(words.take(WORDS_MAX).map(|word| stable_hash(word) as u16).collect())
    }

    pub(crate) fn is_similar(&self, other: &Self) -> bool {
        let equal = || self.0.iter().zip(&other.0).filter(|(one, other)| one == other).count();
        self.0.len() == other.0.len() && 100 * equal() >= SIMILARITY_MIN * self.0.len()
    }
}
