//! Understands the text of logs. It does no IO and reads no clock. All its input is hostile: anybody who can send a request to an
//! application can write into its log.
//!
//! ```text
//!                                    ┌─▶ Filter ───▶ the lines of a search
//! bytes ─▶ LineSplitter ─▶ Outliner ─┤
//!                                    └─▶ explain ──▶ the messages that explain a problem
//! ```
//!
//! - A *line* has the time at which the container runtime has received it.
//! - A *message* is a line with those that continue it, such as a stack trace. It has a [`Level`] and a headline.
//! - A *template* is a message without its variable values. [`explain`] uses templates to find the messages that are new.
//!   [`NewErrors`] follows such messages over several readings, and [`Routine`] notices when one takes the place of the usual ones.
#![forbid(unsafe_code)]

mod class;
mod explanation;
mod filter;
mod level;
mod line;
mod message;
mod outline;
mod record;
mod repetition;
mod rhythm;
mod routine;
mod search_pattern;
mod template;

pub use explanation::{Excerpt, QuotedMessage, explain, quote_of_health_check, quote_of_last_message};
pub use filter::Filter;
pub use level::{Level, UnknownLevel};
pub use line::{Line, LineSplitter, cleaned, without_escapes};
pub use outline::{Outline, Outliner, Part};
pub use repetition::{ErrorBaseline, NewErrors};
pub use routine::{LoggedFailure, Routine};
pub use search_pattern::BadPattern;

/// Compiles one of our own patterns. They need only ASCII, which is much faster at word boundaries.
fn pattern(source: &str) -> regex::bytes::Regex {
    regex::bytes::RegexBuilder::new(source).unicode(false).build().expect("tests use each pattern")
}
