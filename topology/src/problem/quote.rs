//! A message of a log that explains a problem. The crate `logs` finds it.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::model::kind::Kind;

/// A message that probably explains a problem. Its texts can contain anything that a client of the application has sent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct QuotedMessage {
    /// The time of the line with the headline.
    pub time: Timestamp,
    /// The main line, with at most 600 bytes. For a stack trace, this is the exception with the cause.
    pub headline: String,
    /// The headline without the time and the level, with at most 240 bytes. It is short enough for a list.
    #[serde(default)]
    pub gist: String,
    /// Its first 20 lines, each of at most 240 bytes. Empty if the headline is its only line.
    pub lines: Vec<String>,
    /// The kind of error.
    pub class: Kind,
}
