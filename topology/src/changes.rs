//! Detects changes of containers, for both the history and the diagnosis. The history lists all of them, and the diagnosis uses those that
//! somebody has caused.

mod detector;
mod differences;
mod end;
mod event;
mod known_container;
mod row;

pub use detector::{ChangeDetector, Comparison, START_DURATION};
pub use end::{End, EndKind};
pub use event::{ChangeId, ChangeKind, Event, EventLog};
pub use known_container::{KnownContainer, is_described};
pub use row::{Change, NewConnection};
