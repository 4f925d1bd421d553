//! Crashes, failing commits, damaged files and a wrong clock.

use std::fs;

use history::relations::ROWS_MAX;
use topology::{FactKey, Timestamp};

use super::peer::{DAY, HOUR, MINUTE, Peer, Program, SECOND, START};

/// A peer with a client and a database, between which it has seen one connection.
fn peer_with_relation() -> (Peer, Program, Program) {
    let mut peer = Peer::started();
    let [web, db] = ["web", "db"].map(|name| peer.run(name, "app:1"));
    peer.listen(&db, "0.0.0.0:5432");
    peer.connect(&web, &db, 5432);
    peer.pass(SECOND);
    (peer, web, db)
}

fn execute(peer: &Peer, sql: &str) {
    rusqlite::Connection::open(peer.path()).unwrap().execute_batch(sql).unwrap();
}

#[test]
fn a_crash_loses_only_what_came_after_the_last_commit() {
    let (mut peer, web, db) = peer_with_relation();
    // The longer pauses cause a fold of the journal.
    for (count, pause) in (2..).zip([SECOND, SECOND, 11 * MINUTE, SECOND, HOUR, SECOND]) {
        peer.pass(pause);
        peer.connect(&web, &db, 5432);
        peer.pass(0);
        let used_at = peer.now;
        peer.connect(&web, &db, 5432);
        peer.observe();
        peer.restart(SECOND);
        peer.observe();
        assert_eq!(peer.relations(), [format!("web -> db:5432 {count}")]);
        let rows = peer.table.relations(START, peer.now, 1).unwrap().rows;
        assert_eq!(rows[0].last_seen, used_at);
    }
}

#[test]
fn a_commit_writes_a_few_pages_for_many_relations_and_none_without_news() {
    let (mut peer, web, db) = peer_with_relation();
    let log_pages = |peer: &Peer| fs::metadata(peer.path().with_extension("db-wal")).unwrap().len() / 4120;
    let mut pages_of_commit = |ports: std::ops::Range<u16>| {
        let before = log_pages(&peer);
        ports.for_each(|port| drop(peer.flow(&web, topology::model::fact::Direction::Outgoing, db.address(), port)));
        peer.pass(20 * SECOND);
        log_pages(&peer) - before
    };
    assert!(pages_of_commit(1..500) > 20, "new rows");
    assert!((1..=5).contains(&pages_of_commit(1..500)));
    assert_eq!(pages_of_commit(0..0), 0);
}

#[test]
fn a_failed_commit_is_reported_and_the_next_one_counts_nothing_twice() {
    let (mut peer, mut web, db) = peer_with_relation();
    peer.restart(MINUTE);
    execute(&peer, "CREATE TRIGGER fail BEFORE INSERT ON journal BEGIN SELECT raise(ABORT, 'broken disk'); END");
    let since = peer.now;
    peer.start(&mut web);
    // The client of a flow that is older than the container would be unknown.
    let old_flows: Vec<_> = peer.facts.keys().filter(|key| matches!(key, FactKey::Flow(_))).cloned().collect();
    old_flows.iter().for_each(|key| peer.remove(key));
    for _ in 0..3 {
        peer.connect(&web, &db, 5432);
        peer.observe();
        assert!(peer.table.commit(peer.now).is_err());
    }
    assert_eq!(peer.relations(), ["web -> db:5432 4"]);
    let response = peer.table.changes(since, peer.now, ROWS_MAX).unwrap();
    assert_eq!(response.rows.len(), 1);
    assert!(response.problem.unwrap().ends_with("broken disk"));

    // A failure closes the file.
    assert!(peer.table.commit(peer.now).is_err());
    execute(&peer, "DROP TRIGGER fail");
    peer.pass(SECOND);
    assert_eq!(peer.table.status().problem, None);
    peer.restart(SECOND);
    peer.observe();
    assert_eq!(peer.relations(), ["web -> db:5432 4"]);
    assert_eq!(peer.changes_since(since), ["ContainerRestarted web"]);
}

#[test]
fn what_is_seen_before_the_file_can_be_opened_is_stored_later() {
    let (mut peer, web, db) = peer_with_relation();
    peer.restart(MINUTE);
    let directory = peer.directory.path().to_owned();
    let away = peer.directory.path().with_extension("away");
    fs::rename(&directory, &away).unwrap();
    peer.connect(&web, &db, 5432);
    peer.observe();
    let commit = peer.table.commit(peer.now);
    let status = peer.table.status();
    fs::rename(&away, &directory).unwrap();
    assert_eq!(Some(commit.unwrap_err().to_string()), status.problem);
    peer.pass(SECOND);
    assert_eq!(peer.relations(), ["web -> db:5432 2"]);
}

#[test]
fn a_file_with_invalid_values_is_replaced_without_false_changes() {
    for damage in
        ["UPDATE maps SET value = x'ff'", "UPDATE journal SET counters = x'ff'", "UPDATE changes SET change = x'ff'"]
    {
        let (mut peer, web, db) = peer_with_relation();
        peer.restart(MINUTE);
        execute(&peer, damage);
        peer.observe();
        let _ = peer.table.changes(START, peer.now, ROWS_MAX);
        peer.connect(&web, &db, 5432);
        let since = peer.now;
        peer.pass(2 * MINUTE);
        peer.restart(MINUTE);
        peer.pass(2 * MINUTE);
        assert_eq!(peer.changes_since(START), [""; 0], "{damage}");
        assert_eq!(peer.relations().len(), 1, "{damage}");
        assert_eq!(peer.table.status().known_since, Some(since), "{damage}");
    }
}

#[test]
fn a_clock_that_is_wrong_by_years_for_a_while_wipes_nothing_and_reports_nothing() {
    for wrong in [Timestamp(0), Timestamp(START.0 + 3650 * DAY), Timestamp(u64::MAX - DAY)] {
        let (mut peer, web, db) = peer_with_relation();
        peer.pass_hours(3, |peer, _| peer.connect(&web, &db, 5432));
        let right = std::mem::replace(&mut peer.now, wrong);
        peer.pass(MINUTE);
        peer.connect(&web, &db, 5432);
        peer.pass(20 * MINUTE);
        assert_eq!(peer.changes_since(wrong.min(right)), [""; 0]);

        peer.now = right;
        peer.connect(&web, &db, 5432);
        peer.pass(MINUTE);
        let response = peer.table.relations(START, peer.now, ROWS_MAX).unwrap();
        let relation = &response.rows[0];
        assert_eq!((relation.connections, relation.hours_seen, relation.last_seen), (39, 4, right));
        assert_eq!((response.known_since, peer.changes_since(right).len()), (START, 0));
    }
}
