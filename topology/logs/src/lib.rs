//! Understands the text of logs. It does no IO and reads no clock. All its input is hostile: anybody who can send a request to an
//! application can write into its log.
//!
//! ```text
//!                                    ┌─▶ Filter ─────▶ the lines of a search
//! bytes ─▶ LineSplitter ─▶ Outliner ─┼─▶ LogMemory ──▶ the messages that are new
//!                                    └─▶ explain ────▶ the messages that explain a problem
//! ```
//!
//! - A *line* has the time at which the container runtime has received it.
//! - A *message* is a line with those that continue it, such as a stack trace. It has a [`Level`] and a headline.
//! - A *template* is a message without its variable values. A [`LogMemory`] knows how frequent each template usually is. It alone decides
//!   what is new, also for [`explain`].
#![forbid(unsafe_code)]

mod class;
mod entry;
mod explanation;
mod filter;
mod level;
mod line;
mod memory;
mod message;
mod outline;
mod record;
mod rhythm;
mod search_pattern;
mod series;
mod template;

pub use explanation::{Excerpt, Explanation, explain, have_same_words};
pub use filter::Filter;
pub use level::{Level, UnknownLevel};
pub use line::{Line, LineSplitter, cleaned, without_escapes};
pub use memory::{LogMemory, NewMessage};
pub use outline::{Outline, Outliner, Part};
pub use search_pattern::BadPattern;
pub use topology::problem::QuotedMessage;

/// Compiles one of our own patterns. They need only ASCII, which is much faster at word boundaries.
fn pattern(source: &str) -> regex::bytes::Regex {
    regex::bytes::RegexBuilder::new(source).unicode(false).build().expect("tests use each pattern")
}
