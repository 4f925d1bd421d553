//! The table of relations: who has talked to whom on this host, under names that outlive containers and processes.

mod answers;
mod end;

pub use answers::{
    Change, ChangeKind, HostAnswer, MissingRelation, OpenPort, PortUser, Reachable, RelationKey, SeenRelation,
    UnusedContainer,
};
pub use end::{End, EndKind};
