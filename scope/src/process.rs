//! The set-up of this process: its capabilities, its log, its allocator, its name service and its signals.

pub(crate) mod capabilities;
pub(crate) mod log;
pub(crate) mod memory;
pub(crate) mod name_service;
pub(crate) mod signals;
pub(crate) mod timing;
