//! Builds a server from its features, and runs it.

pub(crate) mod config;
pub(crate) mod core_server;
pub(crate) mod features;
#[cfg(test)]
mod openapi;
pub(crate) mod router;
pub(crate) mod serve;
