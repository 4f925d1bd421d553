//! The commands for the operator of the hosted service.

pub(crate) mod serve;
pub(crate) mod tenant;
