//! Space and inodes of file systems. A file system whose server or disk does not respond blocks each caller, possibly for ever. So
//! another thread makes the calls. If it blocks, the probe leaves it behind, and skips that file system until the thread has ended.

use std::collections::BTreeMap;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use rustix::fs::{Mode, OFlags, StatVfs, fstat, fstatvfs, major, minor, open};
use topology::model::fact::Limit;
use topology::model::metrics::LimitUsage;

use super::Round;
use super::mounts::{Device, FileSystem, Mount};
use crate::schedule::thread_cpu_time;

/// Time for all file systems of a round.
const TIMEOUT: Duration = Duration::from_secs(1);

/// With this number of blocked threads, no remote file system is measured. Each file system blocks at most one thread.
const BLOCKED_MAX: usize = 16;

/// The status names a file system that has been blocked for this time. A busy host can also miss the timeout.
const REPORTED_AFTER: Duration = Duration::from_secs(15);

pub(super) struct FileSystems {
    /// Tests replace this call by one that blocks.
    pub(super) stat: fn(&Mount) -> Option<StatVfs>,
    blocked: BTreeMap<Device, Blocked>,
}

struct Blocked {
    point: String,
    since: Instant,
    thread: JoinHandle<()>,
}

impl Default for FileSystems {
    fn default() -> Self {
        Self { stat, blocked: BTreeMap::new() }
    }
}

impl FileSystems {
    /// Returns the CPU time of the other thread.
    pub(super) fn measure(&mut self, mut due: Vec<FileSystem>, round: &mut Round<'_>) -> Duration {
        self.blocked.retain(|_, blocked| !blocked.thread.is_finished());
        let is_full = self.blocked.len() >= BLOCKED_MAX;
        due.retain(|file_system| {
            !(self.blocked.contains_key(&file_system.mount.device) || is_full && file_system.mount.is_remote())
        });
        let mounts: Vec<Mount> = due.iter().map(|file_system| file_system.mount.clone()).collect();
        let stat = self.stat;
        let (results, received) = mpsc::channel();
        let (end, ended) = mpsc::channel();
        let work = move || {
            if mounts.iter().all(|mount| results.send(stat(mount)).is_ok()) {
                let _ = end.send(thread_cpu_time());
            }
        };
        let Ok(thread) = thread::Builder::new().name("statfs".to_owned()).spawn(work) else { return Duration::ZERO };
        // To wait for each result would cost two context switches.
        let cpu_time = ended.recv_timeout(TIMEOUT);
        let mut due = due.into_iter();
        for (stat, file_system) in received.try_iter().zip(&mut due) {
            if let Some(stat) = stat {
                add(&file_system, &stat, round);
            }
        }
        if let (Err(RecvTimeoutError::Timeout), Some(FileSystem { mount, .. })) = (cpu_time, due.next()) {
            self.blocked.insert(mount.device, Blocked { point: mount.point, since: Instant::now(), thread });
        }
        cpu_time.unwrap_or_default()
    }

    /// A text for the status, if a file system does not respond.
    pub(super) fn problem(&self) -> Option<String> {
        let blocked = self.blocked.values().find(|blocked| blocked.since.elapsed() >= REPORTED_AFTER)?;
        Some(format!("the file system at {} does not respond: its usage is unknown", blocked.point))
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
