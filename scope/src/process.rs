//! The set-up of this process: its log, its allocator and its name service.

pub(crate) mod log;
pub(crate) mod memory;
pub(crate) mod name_service;
