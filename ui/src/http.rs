//! Building blocks for handlers. They know neither the features nor the state of the server.

pub(crate) mod certificate;
pub(crate) mod client;
pub(crate) mod encoding;
pub(crate) mod error;
pub(crate) mod fair_limit;
pub(crate) mod fair_queue;
pub(crate) mod other_process;
pub(crate) mod params;
pub(crate) mod shared_params;
pub(crate) mod source;
pub(crate) mod time_parameter;
pub(crate) mod websocket;
pub(crate) mod write_deadline;

/// Media type of plain text.
pub(crate) const PLAIN_TEXT: &str = "text/plain; charset=utf-8";
