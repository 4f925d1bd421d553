//! The program under test, and its clients.

pub mod api;
pub mod browser;
pub mod closed_mesh;
pub mod mesh;
pub mod peer;
pub mod service;
pub mod service_machines;
pub mod topology_websocket;
