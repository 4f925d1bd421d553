//! The table of relations: who has talked to whom on this host, under names that outlive containers and processes.

mod answers;
mod end;
mod node_finder;
#[allow(dead_code, reason = "the table follows")]
mod observer;

pub use answers::{
    Change, ChangeKind, HostAnswer, MissingRelation, OpenPort, PortUser, Reachable, RelationKey, SeenRelation,
    UnusedContainer,
};
pub use end::{End, EndKind};
pub use node_finder::{NodeFinder, Role};
