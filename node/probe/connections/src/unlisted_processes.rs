//! Finds out whether the process of an ended connection is too new for the process table, or has ended too. Only the first
//! case needs a scan of the processes. The second case is the usual one for short commands.

use std::collections::BTreeSet;
use std::path::Path;

use flows::{ProcessTable, Task};
use probe_base::kernel_file;
use probe_base::process::ProcessStat;
use topology::ProcessId;

/// Maximum number of processes that are checked in one round, a few microseconds each. Further processes are assumed to run.
const CHECKS_MAX: usize = 4096;

/// Returns the processes of `tasks` and their ancestors that run, but are not in `table`.
pub(super) fn find<'a>(
    proc_root: &Path,
    table: &ProcessTable,
    tasks: impl Iterator<Item = &'a Task>,
) -> BTreeSet<ProcessId> {
    let missing: BTreeSet<ProcessId> = tasks.flat_map(|task| task.missing_in(table)).collect();
    let running = missing.into_iter().enumerate().filter(|(at, id)| *at >= CHECKS_MAX || is_running(proc_root, *id));
    running.map(|(_, id)| id).collect()
}

pub(super) fn is_running(proc_root: &Path, id: ProcessId) -> bool {
    match kernel_file::read(&proc_root.join(format!("{}/stat", id.pid))) {
        Ok(line) => ProcessStat::parse(line.as_bytes()).is_some_and(|stat| stat.start == id.start && !stat.has_ended()),
        // The name of a process can contain any bytes.
        Err(error) => error.kind() == std::io::ErrorKind::InvalidData,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::netns::tests::process;

    #[test]
    fn only_running_processes_are_found() {
        let us = process(std::process::id());
        let ended = ProcessId { pid: u32::MAX, ..us };
        let earlier = ProcessId { start: us.start + 1, ..us };
        let task = Task { id: ended, ancestors: vec![earlier, us], name: String::new() };
        assert_eq!(find(Path::new("/proc"), &ProcessTable::default(), [&task].into_iter()), [us].into());
    }
}
