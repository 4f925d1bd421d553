//! What one host reports about itself, and how it is encoded. Nothing here knows the other hosts.

pub(crate) mod address;
pub mod clock_offset;
pub mod codec;
pub mod fact;
pub mod gauges;
pub mod graph;
pub(crate) mod id;
pub mod image_name;
pub(crate) mod key;
pub(crate) mod liveness;
pub mod services;
pub mod usage;
pub mod workload;
