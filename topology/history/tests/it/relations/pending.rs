//! Connections that the tracker still holds, or that wait for their ends, when the peer crashes.

use history::relations::ROWS_MAX;
use topology::model::fact::Direction::Outgoing;

use super::peer::{MINUTE, Peer, Program, SECOND, START, change_text};

const ALL: [&str; 3] = ["web -> 10.0.9.9:80 1", "web -> 93.184.216.34:443 1", "web -> db:5432 1"];

/// A peer with unobserved connections to an unknown private address, a server in the Internet, and a container.
fn peer_with_connections() -> (Peer, Program) {
    let mut peer = Peer::started();
    let [web, db] = ["web", "db"].map(|name| peer.run(name, "app:1"));
    peer.listen(&db, "0.0.0.0:5432");
    peer.pass(MINUTE);
    peer.flow(&web, Outgoing, [10, 0, 9, 9].into(), 80);
    peer.flow(&web, Outgoing, [93, 184, 216, 34].into(), 443);
    peer.connect(&web, &db, 5432);
    (peer, web)
}

/// Commits while the tracker holds all usage.
fn commit_held(peer: &mut Peer) {
    peer.table.observe_with_held(peer.now, &peer.writer.cluster(), Vec::new(), peer.usage.clone().into());
    peer.table.commit(peer.now).unwrap();
}

fn crash(peer: &mut Peer) {
    peer.usage.clear();
    peer.restart(SECOND);
    peer.observe();
}

#[test]
fn held_and_waiting_connections_count_once_after_any_number_of_crashes() {
    for is_held in [true, false] {
        let (mut peer, _) = peer_with_connections();
        let at = peer.now;
        if is_held {
            commit_held(&mut peer);
        } else {
            peer.pass(0);
        }
        // The first run after the crash ends before it writes.
        crash(&mut peer);
        for _ in 0..2 {
            crash(&mut peer);
            peer.pass(MINUTE);
            assert_eq!(peer.relations(), ALL, "held: {is_held}");
        }
        let rows = peer.table.relations(START, peer.now, ROWS_MAX).unwrap().rows;
        assert!(
            rows.iter().all(|row| (row.bytes_sent, row.bytes_received, row.last_seen) == (10, 100, at)),
            "{rows:?}"
        );
        let outside = peer.table.new_outside(START, peer.now, ROWS_MAX).unwrap().rows;
        assert!(outside.iter().map(change_text).any(|text| text.contains("93.184.216.34")), "{outside:?}");
    }
}

#[test]
fn without_a_crash_a_connection_counts_only_under_its_final_name() {
    let (mut peer, web) = peer_with_connections();
    commit_held(&mut peer);
    assert_eq!(peer.relations(), [""; 0]);
    peer.pass(SECOND);
    peer.fetch(&web, "example.org", [93, 184, 216, 34]);
    peer.pass(MINUTE);
    crash(&mut peer);
    assert_eq!(peer.relations(), [ALL[0], ALL[2], "web -> example.org:443 2"]);
}

#[test]
fn a_query_between_two_commits_does_not_make_a_connection_count_twice() {
    let (mut peer, _) = peer_with_connections();
    commit_held(&mut peer);
    peer.observe();
    assert_eq!(peer.relations(), [ALL[2]]);
    crash(&mut peer);
    assert_eq!(peer.relations(), ALL);
}

#[test]
fn a_flood_of_pending_connections_leaves_room_for_other_containers_and_is_reported() {
    let (mut peer, _) = peer_with_connections();
    let scanner = peer.run("scanner", "app:1");
    (1..1000).for_each(|port| drop(peer.flow(&scanner, Outgoing, [10, 0, 9, 9].into(), port)));
    let log_pages = |peer: &Peer| std::fs::metadata(peer.path().with_extension("db-wal")).unwrap().len() / 4120;
    let before = log_pages(&peer);
    commit_held(&mut peer);
    assert!(log_pages(&peer) - before <= 10);
    crash(&mut peer);
    assert!(peer.relations().ends_with(&ALL.map(str::to_owned)));
    assert!(peer.table.status().problem.is_some());
}
