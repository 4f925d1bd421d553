//! The contract of the HTTP API of a peer. The server, the commands and the requests between peers use these types.
//!
//! ```text
//! types + routes of `ui` ── make api ──▶ openapi.json ──▶ types of the page, checks of its mock, schemathesis
//! ```
//!
//! [`topology`] defines the nodes, edges and rows in the responses. A field may be added, but
//! not renamed or removed. A new field needs `#[serde(default)]`, because clients also read the responses of the previous release.
#![forbid(unsafe_code)]

pub mod alerts;
pub mod auth;
pub mod client;
pub mod control;
mod error;
pub mod map;
pub mod past;
pub mod peers;
pub mod printable;
pub mod queries;
pub mod sites;
pub mod status;
pub mod terminal;

pub use error::{Error, ErrorCode};

/// The OpenAPI document of all routes.
pub const OPENAPI: &str = include_str!("../openapi.json");
