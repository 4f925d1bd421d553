//! Crashes, failing commits, damaged files and a wrong clock.

use std::fs;

use history::changes::{ChangeFilter, ROWS_MAX};
use topology::Timestamp;

use super::peer::{DAY, HOUR, MINUTE, Peer, Program, SECOND, START};

/// A peer with a client and a database, between which it has seen one connection.
fn peer_with_connection() -> (Peer, Program, Program) {
    let mut peer = Peer::started();
    let [web, db] = ["web", "db"].map(|name| peer.run(name, "app:1"));
    peer.listen(&db, "0.0.0.0:5432");
    peer.connect(&web, &db, 5432);
    peer.pass(MINUTE);
    peer.disconnect();
    (peer, web, db)
}

fn execute(peer: &Peer, sql: &str) {
    rusqlite::Connection::open(peer.path()).unwrap().execute_batch(sql).unwrap();
}

#[test]
fn known_connections_cause_no_writes() {
    let (mut peer, web, db) = peer_with_connection();
    let log_bytes = |peer: &Peer| fs::metadata(peer.path().with_extension("db-wal")).unwrap().len();
    let before = log_bytes(&peer);
    peer.pass(MINUTE);
    peer.connect(&web, &db, 5432);
    peer.pass(HOUR);
    assert_eq!(log_bytes(&peer), before);
}

#[test]
fn a_failed_commit_is_reported_and_the_next_one_stores_nothing_twice() {
    let (mut peer, mut web, _) = peer_with_connection();
    peer.restart(MINUTE);
    execute(&peer, "CREATE TRIGGER fail BEFORE INSERT ON changes BEGIN SELECT raise(ABORT, 'broken disk'); END");
    let since = peer.now;
    peer.start(&mut web);
    peer.observe();
    assert!(peer.table.commit().is_err());
    let response = peer.response(since);
    assert_eq!(response.rows.len(), 1);
    assert!(response.problem.unwrap().ends_with("broken disk"));

    // A failure closes the file.
    assert!(peer.table.commit().is_err());
    execute(&peer, "DROP TRIGGER fail");
    peer.pass(SECOND);
    assert_eq!(peer.table.status().problem, None);
    peer.restart(SECOND);
    peer.observe();
    assert_eq!(peer.changes_since(since), ["ContainerRestarted web"]);
}

#[test]
fn what_changes_before_the_file_can_be_opened_is_stored_later() {
    let (mut peer, web, db) = peer_with_connection();
    peer.restart(MINUTE);
    let since = peer.now;
    let directory = peer.directory.path().to_owned();
    let away = peer.directory.path().with_extension("away");
    fs::rename(&directory, &away).unwrap();
    peer.connect(&web, &db, 5433);
    peer.observe();
    let commit = peer.table.commit();
    let status = peer.table.status();
    fs::rename(&away, &directory).unwrap();
    assert_eq!(Some(commit.unwrap_err().to_string()), status.problem);
    peer.pass(SECOND);
    peer.pass(MINUTE);
    assert_eq!(peer.changes_since(since), ["ConnectionNew web -> db:5433"]);
}

#[test]
fn a_file_with_invalid_values_is_replaced_without_false_changes() {
    for damage in ["UPDATE maps SET value = x'ff'", "UPDATE changes SET change = x'ff'"] {
        let (mut peer, web, db) = peer_with_connection();
        peer.restart(MINUTE);
        execute(&peer, damage);
        peer.observe();
        let _ = peer.table.changes(START, peer.now, ChangeFilter::All, ROWS_MAX);
        peer.connect(&web, &db, 5432);
        let since = peer.now;
        peer.pass(2 * MINUTE);
        peer.restart(MINUTE);
        peer.pass(2 * MINUTE);
        assert_eq!(peer.changes_since(START), [""; 0], "{damage}");
        assert_eq!(peer.table.status().known_since, Some(since), "{damage}");
    }
}

#[test]
fn a_clock_that_is_wrong_by_years_for_a_while_wipes_nothing_and_reports_nothing() {
    for wrong in [Timestamp(0), Timestamp(START.0 + 3650 * DAY), Timestamp(u64::MAX - DAY)] {
        let (mut peer, web, db) = peer_with_connection();
        let before = peer.changes_since(START);
        let right = std::mem::replace(&mut peer.now, wrong);
        peer.pass(MINUTE);
        peer.connect(&web, &db, 5432);
        peer.pass(20 * MINUTE);
        assert_eq!(peer.changes_since(wrong), [""; 0]);

        peer.now = right;
        peer.pass(MINUTE);
        assert_eq!((peer.response(START).known_since, peer.changes_since(START)), (START, before));
    }
}
