//! The changes of real hosts. `scripts/mesh-cost.sh record` writes the files in `recordings/`.
//!
//! Each line of a file is one change: milliseconds since the start, number of the key, priority, and the compressed size in bytes. The
//! size of a removal is 0. The first line is a comment, and the second has the length of the recording in milliseconds.

use std::time::Duration;

use gossip::Priority;

/// The load of a host while its changes were recorded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RecordedLoad {
    /// Nothing.
    Rest,
    /// Five short processes a second connect to another host.
    ShortProcesses,
    /// 65 containers hold 2,000 connections.
    Containers,
    /// 20 containers start, and are removed again.
    Deployment,
    /// A container fails again and again.
    Restarts,
    /// A server has 300 new clients a second.
    Clients,
}

/// The parsed changes of a [`RecordedLoad`].
#[derive(Debug)]
pub(crate) struct Recording {
    pub(crate) length: Duration,
    /// In the order of time. There is at least one.
    pub(crate) changes: Vec<RecordedChange>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct RecordedChange {
    pub(crate) at: Duration,
    pub(crate) key: u32,
    pub(crate) priority: Priority,
    /// `None` for a removal.
    pub(crate) bytes: Option<usize>,
}

impl RecordedLoad {
    pub(crate) const ALL: [RecordedLoad; 6] =
        [Self::Rest, Self::ShortProcesses, Self::Containers, Self::Deployment, Self::Restarts, Self::Clients];

    pub(crate) fn recording(self) -> Recording {
        let text = match self {
            Self::Rest => include_str!("../recordings/rest.txt"),
            Self::ShortProcesses => include_str!("../recordings/short-processes.txt"),
            Self::Containers => include_str!("../recordings/containers.txt"),
            Self::Deployment => include_str!("../recordings/deployment.txt"),
            Self::Restarts => include_str!("../recordings/restarts.txt"),
            Self::Clients => include_str!("../recordings/clients.txt"),
        };
        parse(text).expect("a script has written the recording")
    }
}

fn parse(text: &str) -> Option<Recording> {
    let mut lines = text.lines().skip(1);
    let length = Duration::from_millis(lines.next()?.parse().ok()?);
    let changes: Vec<RecordedChange> = lines.map(parse_change).collect::<Option<_>>()?;
    (!changes.is_empty()).then_some(Recording { length, changes })
}

fn parse_change(line: &str) -> Option<RecordedChange> {
    let mut fields = line.split(' ');
    let at = Duration::from_millis(fields.next()?.parse().ok()?);
    let key = fields.next()?.parse().ok()?;
    let priority = match fields.next()? {
        "Periodic" => Priority::Periodic,
        "Correction" => Priority::Correction,
        "Lazy" => Priority::Lazy,
        urgent => Priority::Urgent(urgent.strip_prefix("Urgent(")?.strip_suffix(')')?.parse().ok()?),
    };
    let bytes = Some(fields.next()?.parse().ok()?).filter(|bytes| *bytes > 0);
    Some(RecordedChange { at, key, priority, bytes })
}
