//! The commands that query, export and show the history.

pub(crate) mod changes;
pub(crate) mod events;
pub(crate) mod export;
pub(crate) mod show;
