//! The flags for the hosted service, and for the connection to it.

pub(super) mod database;
pub(super) mod serve;
pub(crate) mod service;
pub(super) mod tenant;
