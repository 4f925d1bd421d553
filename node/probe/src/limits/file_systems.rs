//! Space and inodes of file systems.

use std::time::Duration;

use rustix::fs::{Mode, OFlags, StatVfs, fstat, fstatvfs, major, minor, open};
use topology::model::fact::Limit;
use topology::model::metrics::LimitUsage;

use super::Round;
use super::mounts::{Device, FileSystem, Mount};
use crate::blocking_calls::BlockingCalls;

/// The status names a file system that has been blocked for this time. A busy host can also miss the timeout.
const REPORTED_AFTER: Duration = Duration::from_secs(15);

pub(super) struct FileSystems {
    /// Tests replace this call by one that blocks.
    pub(super) stat: fn(&Mount) -> Option<StatVfs>,
    calls: BlockingCalls<Device, Mount>,
}

impl Default for FileSystems {
    fn default() -> Self {
        Self { stat, calls: BlockingCalls::default() }
    }
}

impl FileSystems {
    /// Returns the CPU time of the other thread.
    pub(super) fn measure(&mut self, mut due: Vec<FileSystem>, round: &mut Round<'_>) -> Duration {
        due.retain(|file_system| !(self.calls.is_full() && file_system.mount.is_remote()));
        let calls = Vec::from_iter(due.iter().map(|FileSystem { mount, .. }| (mount.device, mount.clone())));
        let outputs = self.calls.run(&calls, self.stat);
        for (file_system, stat) in due.iter().zip(outputs.all) {
            if let Some(stat) = stat.flatten() {
                add(file_system, &stat, round);
            }
        }
        outputs.cpu_time
    }

    /// A text for the status, if a file system does not respond.
    pub(super) fn problem(&self) -> Option<String> {
        let mount = self.calls.blocked_for(REPORTED_AFTER).next()?;
        Some(format!("the file system at {} does not respond: its usage is unknown", mount.point))
    }
}

/// `None` if the path leads to another file system now.
pub(super) fn stat(mount: &Mount) -> Option<StatVfs> {
    let file = open(&mount.path, OFlags::PATH | OFlags::CLOEXEC, Mode::empty()).ok()?;
    let device = fstat(&file).ok()?.st_dev;
    // Each subvolume of btrfs has another device number than the mount table shows.
    let is_same = (major(device), minor(device)) == mount.device || mount.fs_type == "btrfs";
    fstatvfs(&file).ok().filter(|_| is_same)
}

fn add(file_system: &FileSystem, stat: &StatVfs, round: &mut Round<'_>) {
    // As in `df`, the blocks that are reserved for root do not count.
    let used = stat.f_blocks.saturating_sub(stat.f_bfree).saturating_mul(stat.f_frsize);
    let space = (Limit::Space, used, used.saturating_add(stat.f_bavail.saturating_mul(stat.f_frsize)));
    let inodes = (Limit::Inodes, stat.f_files.saturating_sub(stat.f_ffree), stat.f_files);
    for (limit, used, max) in [space, inodes].into_iter().filter(|(_, _, max)| *max > 0) {
        for (holder, name) in &file_system.holders {
            round.add(holder.clone(), limit, name, used, max);
        }
        if file_system.is_lent && limit == Limit::Space {
            round.lent.push(LimitUsage { container: None, limit, object: file_system.mount.point.clone(), used, max });
        }
    }
}
