//! The commands that query, export and show the history.

pub(crate) mod changes;
pub(crate) mod events;
pub(crate) mod export;
pub(crate) mod policy;
pub(crate) mod ports;
pub(crate) mod show;
pub(crate) mod unused;
