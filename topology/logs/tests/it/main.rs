//! Tests of the crate's public functions.
#![expect(clippy::unwrap_used, reason = "helpers of tests")]

mod crashes;
mod lines;
mod memory;
mod new_errors;

use jiff::{SignedDuration, Timestamp};
use logs::{Excerpt, Explanation, Line, LogMemory, explain};

/// A time in the log of a test.
fn at(seconds: i64) -> Timestamp {
    Timestamp::UNIX_EPOCH + SignedDuration::from_secs(1_800_000_000 + seconds)
}

/// The lines of a text that a program writes at once.
fn written(seconds: i64, text: &str) -> Vec<Line> {
    let line = |(text, micros): (&str, i64)| Line {
        time: at(seconds) + SignedDuration::from_micros(micros),
        text: logs::without_escapes(text).into_owned(),
        ..Line::default()
    };
    text.lines().zip(0..).map(line).collect()
}

/// Explains a log whose memory has no other lines.
fn explained(excerpt: Excerpt<'_>, has_start: bool) -> Vec<Explanation> {
    let mut memory = LogMemory::default();
    memory.follow(excerpt.lines, has_start, excerpt.now);
    explain(excerpt, &memory)
}
