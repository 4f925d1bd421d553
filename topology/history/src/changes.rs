//! The list of the changes of this host: containers, images, ports, connections, and the loss of other hosts.
//!
//! ```text
//! Cluster ─▶ inventory ─▶ change log ─┬─▶ streams
//!                                     └─▶ SQLite ─▶ queries
//! ```
//!
//! The inventory stores what the host is known to have, under names that outlive containers and processes. Each difference between
//! it and the current facts is a change.

mod change_log;
mod clock;
mod inventory;
mod merge;
mod node_finder;
mod open_ports;
mod responses;
mod schema;
mod stored_map;
mod table;

pub use change_log::{ChangeFilter, RecentChanges};
pub use merge::merge_changes;
pub use node_finder::{NodeFinder, Role};
pub use responses::HostResponse;
pub use table::{ChangeStore, ChangeStoreStatus, ROWS_MAX};
pub use topology::changes::{Change, ChangeKind, End, EndKind, NewConnection};
