//! Builds a server from its features, and runs it.

pub(crate) mod config;
pub(crate) mod features;
#[cfg(test)]
mod openapi;
pub(crate) mod privileged_server;
pub(crate) mod router;
pub(crate) mod serve;
