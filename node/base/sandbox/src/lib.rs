//! Confines a process to the network and one directory.
//!
//! | step | takes away |
//! | --- | --- |
//! | [`drop_privileges`] | the user root, its groups and its capabilities |
//! | [`restrict_files`] | all writes outside the directory, and most reads (landlock(7)) |
//! | [`restrict_system_calls`] | programs, other processes, Unix sockets, and most of the kernel (seccomp(2)) |
//!
//! Call them in this order, before other threads are started, because the kernel changes only the calling thread.

pub mod descriptors;
mod files;
mod system_calls;
mod user;

pub use files::{has_landlock, restrict_files};
pub use system_calls::restrict_system_calls;
pub use user::{CAPABILITIES, can_switch_to, drop_privileges};
