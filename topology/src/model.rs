//! The facts and metrics of one host, and their encoding. The module `cluster` combines the hosts.

pub mod address;
pub mod clock_offset;
pub mod codec;
pub mod fact;
pub mod graph;
pub(crate) mod id;
pub mod image_name;
pub(crate) mod key;
pub mod kind;
pub(crate) mod liveness;
pub mod metrics;
pub mod redaction;
pub mod rfc3339;
pub mod services;
pub mod shared_map;
pub mod signal;
pub mod text;
pub mod trend;
pub mod units;
pub mod workload;
