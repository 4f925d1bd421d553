//! The commands that show the current map.

pub(crate) mod alert;
pub(crate) mod check;
pub(crate) mod edges;
pub(crate) mod host;
pub(crate) mod open;
pub(crate) mod problems;
pub(crate) mod ps;
pub(crate) mod silence;
mod subjects;
pub(crate) mod top;
