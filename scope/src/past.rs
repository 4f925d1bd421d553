//! The commands that query the history.

pub(crate) mod changes;
pub(crate) mod events;
