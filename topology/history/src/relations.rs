//! The table of relations: who has talked to whom on this host, under names that outlive containers and processes.
//!
//! ```text
//! Cluster ─┬─ inventory ─▶ change log ──────────────────┬─▶ streams
//!          │                   ▲ new relations          │
//! usage ───┴─ observer ──▶ cache ─▶ journal ─▶ rows ────┴─▶ queries
//! ```
//!
//! The *inventory* has the known containers and ports, and finds their changes. The *observer* names the two ends of each used flow.
//! The *cache* adds up the use of each relation, and writes it with few pages per commit. The *watch* numbers the hours in which the peer ran.
//! Usage whose ends are not certain yet is stored as *pending*, and counts only if the peer ends before they are.
//!
//! Each row has a class. If the file is full, the rows of a flood are deleted first, and those of regular relations last.

mod cache;
mod change_log;
mod inventory;
mod merge;
mod node_finder;
mod observer;
mod open_ports;
mod pending;
mod queries;
mod responses;
mod row;
mod schema;
mod state;
mod stored_map;
mod table;
mod usage;
mod watch;

pub use change_log::RecentChanges;
pub use merge::{merge_changes, merge_relations};
pub use node_finder::{NodeFinder, Role};
pub use responses::{Change, HostResponse, RelationKey, SeenRelation};
pub use table::{ROWS_MAX, Relations, RelationsStatus};
pub use topology::changes::{ChangeKind, End, EndKind};
