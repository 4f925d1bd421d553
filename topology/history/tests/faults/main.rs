//! Runs both stores on a disk that fails, once for each operation of SQLite and each kind of fault. Each run ends with a loss of
//! power. After it, the store must start, and must have everything up to the last commit that succeeded.
//!
//! This is its own program, because it replaces the VFS of the whole process.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod disk;
mod stores;
mod vfs;

use std::path::Path;
use std::sync::Arc;

use history::changes::ChangeStore;
use history::recording::Recording;

use disk::{Fault, Survivors};
use stores::{Host, Store};

/// Number of commits in a run. The log is copied into the file more than once in this time.
const COMMITS: u32 = 5;

/// A full disk has room again before this commit.
const REPAIRED_BEFORE: u32 = COMMITS - 1;

#[test]
fn errors_lose_nothing() {
    at_each_operation(Fault::Error, &[Survivors::None]);
}

#[test]
fn short_writes_lose_nothing() {
    at_each_operation(Fault::ShortWrite, &[Survivors::Some]);
}

#[test]
fn a_full_disk_loses_nothing_if_it_gets_room_again() {
    at_each_operation(Fault::Full, &[Survivors::None]);
}

#[test]
fn a_loss_of_power_loses_only_the_changes_after_the_last_commit() {
    at_each_operation(Fault::PowerLoss, &[Survivors::None, Survivors::Some, Survivors::Later]);
}

#[test]
fn a_file_with_any_content_does_not_prevent_a_start() {
    replaces_a_damaged_file::<Arc<Recording>>();
    replaces_a_damaged_file::<ChangeStore>();
}

fn at_each_operation(fault: Fault, survivors: &[Survivors]) {
    of_store::<Arc<Recording>>(fault, survivors);
    of_store::<ChangeStore>(fault, survivors);
}

fn of_store<S: Store>(fault: Fault, survivors: &[Survivors]) {
    let operations = run::<S>(None, Survivors::None).operations;
    let plans = (0..operations).flat_map(|first| survivors.iter().map(move |survivors| (first, *survivors)));
    let failed = plans.filter(|(first, survivors)| run::<S>(Some((*first, fault)), *survivors).failures > 0).count();
    assert!(failed as u64 > operations / 4, "only {failed} faults in {operations} operations have reached the store");
}

struct Run {
    /// Number of operations before the loss of power.
    operations: u64,
    /// Number of commits that have failed.
    failures: u32,
}

fn run<S: Store>(plan: Option<(u64, Fault)>, survivors: Survivors) -> Run {
    let case = format!("{}, {plan:?}, {survivors:?}", std::any::type_name::<S>());
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("file");
    vfs::install();
    disk::reset(plan);
    let store = S::open(&path);
    let mut host = Host::default();
    let mut committed = 0;
    let mut failures = 0;
    let mut has_room_again = false;
    for step in 1..=COMMITS {
        if step == REPAIRED_BEFORE {
            has_room_again = disk::repair();
        }
        if host.step(&store).is_ok() {
            committed = step;
            continue;
        }
        failures += 1;
        match plan {
            Some((_, Fault::Full | Fault::PowerLoss)) => assert!(store.has_problem(), "{case}: no report"),
            _ => assert_eq!(failures, 1, "{case}: the store works again after one error"),
        }
    }
    if has_room_again {
        assert_eq!(committed, COMMITS, "{case}: the store works again");
    }
    let operations = disk::operations();
    disk::cut_power(store, survivors);

    let store = S::open(&path);
    store.check(committed, COMMITS).unwrap_or_else(|why| panic!("{case}: after {committed} commits: {why}"));
    host.step(&store).unwrap_or_else(|error| panic!("{case}: {error}"));
    assert!(!is_set_aside(&path), "{case}: the file is damaged");
    Run { operations, failures }
}

fn replaces_a_damaged_file<S: Store>() {
    vfs::install();
    disk::reset(None);
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("file");
    Host::default().step(&S::open(&path)).unwrap();
    let valid = std::fs::read(&path).unwrap();
    let negative_version = [&valid[..60], &[0xff; 4], &valid[64..]].concat();
    let damaged_tables = [&valid[..4096], &vec![0xff; valid.len() - 4096]].concat();
    for content in [&b"not a database, but long enough"[..], &valid[..5000], &negative_version, &damaged_tables] {
        std::fs::write(&path, content).unwrap();
        let store = S::open(&path);
        let mut host = Host::default();
        // The first commit may be the one that finds the damage.
        host.step(&store).or_else(|_| host.step(&store)).unwrap();
        assert!(is_set_aside(&path) && !store.has_problem());
        std::fs::remove_file(path.with_extension("damaged")).unwrap();
    }
}

fn is_set_aside(path: &Path) -> bool {
    path.with_extension("damaged").exists()
}
