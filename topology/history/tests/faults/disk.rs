//! A disk that fails on request. The files are real, so they play the role of the page cache. The disk remembers what would be left
//! of each file after a loss of power.
//!
//! Each thread has its own disk, because SQLite calls its VFS on the thread of the test.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

/// A disk writes this many bytes completely or not at all.
const SECTOR_BYTES: usize = 512;

/// A fault that begins at one operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// This operation fails. If it is an `fsync`, its writes stay readable but never reach the disk, as on Linux.
    Error,
    /// Like `Error`, but a write stores the first half of its bytes.
    ShortWrite,
    /// No file can grow until [`repair`].
    Full,
    /// All operations fail until [`cut_power`].
    PowerLoss,
}

/// Which sectors that were written after the last `fsync` survive a loss of power.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Survivors {
    None,
    /// Two of three, so most pages are torn.
    Some,
    /// The later half, as if the disk had changed the order.
    Later,
}

/// Why an operation has failed.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Failure {
    Io,
    Full,
}

#[derive(Default)]
struct Disk {
    operations: u64,
    /// The number of the first operation that fails.
    plan: Option<(u64, Fault)>,
    files: BTreeMap<PathBuf, StoredFile>,
}

#[derive(Default)]
struct StoredFile {
    synced: Vec<u8>,
    unsynced: Vec<Write>,
}

enum Write {
    Sector { offset: usize, bytes: Vec<u8> },
    Truncate(usize),
}

thread_local! {
    static DISK: RefCell<Disk> = RefCell::default();
}

/// Starts with an empty disk. `plan` has the number of the first operation that fails.
pub(crate) fn reset(plan: Option<(u64, Fault)>) {
    DISK.set(Disk { plan, ..Disk::default() });
}

/// Number of operations since [`reset`].
pub(crate) fn operations() -> u64 {
    DISK.with_borrow(|disk| disk.operations)
}

/// Frees space on the disk. Returns whether it has been full.
pub(crate) fn repair() -> bool {
    DISK.with_borrow_mut(|disk| disk.plan.take_if(|(first, fault)| *fault == Fault::Full && *first < disk.operations))
        .is_some()
}

/// Cuts the power, ends the `program`, and switches the power on again. The disk works from then on.
pub(crate) fn cut_power(program: impl Sized, survivors: Survivors) {
    DISK.with_borrow_mut(|disk| disk.plan = Some((0, Fault::PowerLoss)));
    drop(program);
    DISK.with_borrow_mut(|disk| {
        disk.plan = None;
        for (path, file) in &mut disk.files {
            let count = file.unsynced.len();
            file.store(|index| match survivors {
                Survivors::None => false,
                Survivors::Some => index % 3 != 1,
                Survivors::Later => index >= count / 2,
            });
            fs::write(path, &file.synced).expect("the directory is writable");
        }
    });
}

/// An operation that changes nothing, such as a read.
pub(crate) fn access() -> Result<(), Failure> {
    match next_fault() {
        None | Some(Fault::Full) => Ok(()),
        Some(_) => Err(Failure::Io),
    }
}

pub(crate) fn write(path: &Path, file: &File, offset: usize, bytes: &[u8]) -> Result<(), Failure> {
    let room = || (file.metadata().expect("the file is open").len() as usize).saturating_sub(offset);
    let (length, result) = match next_fault() {
        Some(Fault::Error | Fault::PowerLoss) => (0, Err(Failure::Io)),
        Some(Fault::ShortWrite) => (bytes.len() / 2, Err(Failure::Io)),
        Some(Fault::Full) if room() < bytes.len() => (room(), Err(Failure::Full)),
        Some(Fault::Full) | None => (bytes.len(), Ok(())),
    };
    file.write_all_at(&bytes[..length], offset as u64).expect("the real disk works");
    let sectors = bytes[..length].chunks(SECTOR_BYTES).zip((offset..).step_by(SECTOR_BYTES));
    let writes = sectors.map(|(bytes, offset)| Write::Sector { offset, bytes: bytes.to_vec() });
    with_file(path, |stored| stored.unsynced.extend(writes));
    result
}

pub(crate) fn truncate(path: &Path, file: &File, length: usize) -> Result<(), Failure> {
    access()?;
    file.set_len(length as u64).expect("the real disk works");
    with_file(path, |stored| stored.unsynced.push(Write::Truncate(length)));
    Ok(())
}

pub(crate) fn sync(path: &Path) -> Result<(), Failure> {
    match next_fault() {
        Some(Fault::PowerLoss) => Err(Failure::Io),
        fault => {
            let works = matches!(fault, None | Some(Fault::Full));
            with_file(path, |stored| stored.store(|_| works));
            works.then_some(()).ok_or(Failure::Io)
        }
    }
}

pub(crate) fn delete(path: &Path) -> Result<(), Failure> {
    access()?;
    DISK.with_borrow_mut(|disk| disk.files.remove(path));
    // SQLite also deletes files that may not exist.
    let _ = fs::remove_file(path);
    Ok(())
}

/// Counts an operation, and returns its fault.
fn next_fault() -> Option<Fault> {
    DISK.with_borrow_mut(|disk| {
        let number = disk.operations;
        disk.operations += 1;
        let (first, fault) = disk.plan?;
        let lasts = matches!(fault, Fault::Full | Fault::PowerLoss);
        (number == first || (lasts && number > first)).then_some(fault)
    })
}

fn with_file(path: &Path, change: impl FnOnce(&mut StoredFile)) {
    DISK.with_borrow_mut(|disk| change(disk.files.entry(path.to_owned()).or_default()));
}

impl StoredFile {
    /// Stores the unsynced writes whose index `survives`, and forgets the others.
    fn store(&mut self, survives: impl Fn(usize) -> bool) {
        for (_, write) in self.unsynced.drain(..).enumerate().filter(|(index, _)| survives(*index)) {
            match write {
                Write::Truncate(length) => resize(&mut self.synced, length),
                Write::Sector { offset, bytes } => {
                    let end = offset + bytes.len();
                    if end > self.synced.len() {
                        resize(&mut self.synced, end);
                    }
                    self.synced[offset..end].copy_from_slice(&bytes);
                }
            }
        }
    }
}

/// Without optimisation, this is much faster than `Vec::resize`.
fn resize(bytes: &mut Vec<u8>, length: usize) {
    bytes.extend_from_slice(&vec![0; length.saturating_sub(bytes.len())]);
    bytes.truncate(length);
}
