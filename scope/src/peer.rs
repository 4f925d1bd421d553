//! The commands that start, install, check and stop the peer on this host.

pub(crate) mod announcement;
pub(crate) mod detach;
pub(crate) mod doctor;
pub(crate) mod host_names;
pub(crate) mod launch;
pub(crate) mod notify;
pub(crate) mod peer_container;
pub(crate) mod status;
pub(crate) mod stop;
pub(crate) mod systemd;
