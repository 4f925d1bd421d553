//! The commands that query the history.

pub(crate) mod changes;
mod follow;
mod wording;
