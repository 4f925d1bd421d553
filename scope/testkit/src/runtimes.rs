//! Container runtimes and their images.

pub mod containerd;
pub mod dockerd;
pub mod engine;
pub mod image;
pub mod kubernetes;
pub mod podman;
pub mod recorded_socket;
