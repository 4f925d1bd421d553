//! Finds the successor of a process that has ended: its nearest ancestor that still runs in the same network namespace. For
//! example, the connections of short commands go to the shell that started these commands.
//!
//! A port forwarder has no successor, because its connections belong to other programs. Its flows keep the id of the ended
//! process until they are removed. Such a flow has no edge.

use std::collections::HashMap;

use topology::model::fact::{FlowKey, FlowOwner, Process};
use topology::{Netns, ProcessId};

use crate::ProcessTable;

/// Maximum number of ancestors that are remembered for a process.
const ANCESTORS_MAX: usize = 4;

/// Pid of the first process. Linux makes it the parent of each process whose own parent has ended. So most of its children
/// were started by another process. On the host, the first process is never a successor.
const INIT: u32 = 1;

/// Programs that run on the host and start the processes of containers. They are never successors.
const CONTAINER_STARTERS: [&str; 4] = ["containerd-shim", "conmon", "runc", "crun"];

/// The ancestors of all processes that have flows.
#[derive(Default)]
pub(super) struct Ancestry {
    /// The value is `None` for a port forwarder.
    ancestors: HashMap<ProcessId, Option<Vec<ProcessId>>>,
}

impl Ancestry {
    /// Stores the ancestors of each process that has a flow, because they cannot be found any more after the process has
    /// ended. Forgets processes without flows.
    pub(super) fn remember<'a>(&mut self, flows: impl Iterator<Item = &'a FlowKey>, processes: &ProcessTable) {
        let mut before = std::mem::take(&mut self.ancestors);
        for key in flows {
            let FlowOwner::Process(id) = key.owner else { continue };
            let of_process = || before.remove(&id).unwrap_or_else(|| ancestors(id, processes));
            self.ancestors.entry(id).or_insert_with(of_process);
        }
    }

    /// The new owner of a flow whose process has ended. A port forwarder stays the owner.
    pub(super) fn successor(
        &self,
        id: ProcessId,
        netns: Netns,
        host: Option<Netns>,
        processes: &ProcessTable,
    ) -> FlowOwner {
        let Some(ancestors) = self.ancestors.get(&id).map_or(Some(&[][..]), Option::as_deref) else {
            return FlowOwner::Process(id);
        };
        running_ancestor(ancestors, netns, host, processes).map_or(FlowOwner::Netns(netns), FlowOwner::Process)
    }
}

/// The first of `ancestors` that can be the successor of a process in `netns`.
pub(super) fn running_ancestor(
    ancestors: &[ProcessId],
    netns: Netns,
    host: Option<Netns>,
    processes: &ProcessTable,
) -> Option<ProcessId> {
    let can_succeed = |id: &&ProcessId| {
        let row = processes.rows.get(&id.pid).filter(|row| row.id == **id);
        let is_starter = |name: &str| CONTAINER_STARTERS.iter().any(|starter| name.starts_with(starter));
        row.is_some_and(|row| row.netns == Some(netns) && !is_starter(&row.name))
            && !(id.pid == INIT && host == Some(netns))
    };
    ancestors.iter().find(can_succeed).copied()
}

/// The nearest ancestors of a process, the parent first. Stops before the first ancestor that is not in the same container.
/// For a process outside containers, stops before the first ancestor in a container. `None` for a port forwarder.
fn ancestors(id: ProcessId, processes: &ProcessTable) -> Option<Vec<ProcessId>> {
    if processes.rows.get(&id.pid).is_some_and(|row| Process::is_forwarder(&row.name)) {
        return None;
    }
    let parent = |pid: &u32| processes.rows.get(pid).map(|row| row.parent);
    let container = processes.rows.get(&id.pid).and_then(|row| row.container.as_ref());
    let rows = std::iter::successors(parent(&id.pid), parent).map_while(|pid| processes.rows.get(&pid));
    let in_container = rows.take_while(|row| row.container.as_ref() == container);
    Some(in_container.map(|row| row.id).take(ANCESTORS_MAX).collect())
}
