//! State that all parts of the mesh share.

pub(super) mod context;
pub(crate) mod keep_alive;
pub(super) mod links;
pub(super) mod neighbour_link;
pub(super) mod origin_queue;
pub(super) mod peer_index;
pub(super) mod peer_table;
pub(super) mod reached_limits;
pub(super) mod sender_budget;
pub(super) mod timers;
