//! Recordings whose rows are damaged.

use std::fs;
use std::time::Duration;

use history::recording::{Direction, Measured};
use rusqlite::Connection;
use topology::ViewKind;
use topology::demo::synthetic::SyntheticHost;

use super::*;

fn minute(number: u64) -> Timestamp {
    Timestamp(START.0 + number * MINUTE)
}

/// The file of a peer on which a container replaces the previous one in each minute. The peer is down from minute 20 to 25.
fn recorded_file() -> Vec<u8> {
    let mut peer = Peer::with_hosts(&["a", "b"], 64 * MIB);
    peer.put("b", [large_container("db", 2000, 0)]);
    for number in (1..=20).chain(25..=28) {
        if number == 25 {
            peer.restart_after(5 * MINUTE);
            ["a", "b"].into_iter().for_each(|host| peer.add_host(host));
        }
        peer.now = minute(number);
        peer.writer.add_metrics(&id("a"), SyntheticHost::new(0, 1).metrics(peer.now));
        peer.remove("a", container_key(&format!("c{}", number - 1)));
        peer.put("a", [container(&format!("c{number}"))]);
        peer.commit();
    }
    let path = peer.path;
    drop(peer.recording);
    fs::read(path).unwrap()
}

/// Damages a copy of the file, and runs every query. Errors are fine. Returns the map of minute 18.
fn query_all(file: &[u8], damage: impl FnOnce(&Connection) -> rusqlite::Result<usize>) -> String {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("damaged");
    fs::write(&path, file).unwrap();
    damage(&Connection::open(&path).unwrap()).unwrap();

    let recording = Arc::new(Recording::new(path, 64 * MIB, id("a")));
    let all = (Timestamp(0), Timestamp(u64::MAX));
    let _ = (recording.status(), recording.activity(all.0, all.1, Duration::ZERO));
    let _ = ["a", "b"].map(|host| recording.metrics(&id(host), &Measured::Host, all.0, all.1));
    let _ = [Direction::Earlier, Direction::Later]
        .map(|direction| recording.nearest_change(minute(18), direction, ViewKind::Containers));
    let mut replay = Replay::new(recording);
    let _ = [all.0, all.1, minute(26)].map(|at| replay.go_to(at));
    replay.go_to(minute(18)).map_or_else(|error| error.to_string(), |moment| describe(&moment))
}

#[test]
fn absurd_numbers_in_a_file_cause_no_panic() {
    let file = recorded_file();
    let tables = [
        ("runs", "start started_at first last"),
        ("sessions", "id since until"),
        ("snapshots", "position session base"),
        ("log", "position first"),
        ("samples", "position base"),
        ("minutes", "position changes levels"),
    ];
    for (table, columns) in tables {
        for column in columns.split(' ') {
            for value in [i64::MIN, i64::MAX] {
                query_all(&file, |file| file.execute(&format!("UPDATE OR IGNORE {table} SET {column} = ?"), [value]));
            }
        }
    }
}

#[test]
fn hosts_with_malformed_or_huge_rows_are_unknown() {
    let file = recorded_file();
    let pack = |plain: &[u8]| zstd::bulk::compress(plain, 1).unwrap();
    let unknown = "host-a unknown() host-b unknown()";
    let cases = [
        // column, its new value, map
        ("snapshots SET entries", b"junk".to_vec(), unknown),
        ("snapshots SET entries", pack(&vec![0; 17 << 20]), unknown),
        ("snapshots SET entries", pack(b"\x04host\x02\xff\xff\xff\xff"), "a(c18) b()"),
        ("log SET records", b"junk".to_vec(), unknown),
        ("samples SET metrics", pack(&[0xff; 100]), "host-a(c18) host-b(db)"),
        ("minutes SET moments", vec![0xff; 100], "host-a(c18) host-b(db)"),
    ];
    for (column, value, want) in cases {
        assert_eq!(query_all(&file, |file| file.execute(&format!("UPDATE {column} = ?"), [value])), want, "{column}");
    }
}
