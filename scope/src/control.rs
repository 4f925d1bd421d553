//! The commands that act on the containers and hosts of the mesh.

pub(crate) mod container;
pub(crate) mod exec;
pub(crate) mod logs;
pub(crate) mod objects;
pub(crate) mod raw_terminal;
