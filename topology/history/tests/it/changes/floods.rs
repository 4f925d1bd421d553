//! Floods of connections and changes, and the size limit.

use std::net::Ipv4Addr;

use topology::model::fact::Direction;

use super::peer::{HOUR, MINUTE, Peer, Program, SECOND, START};

/// One connection with each of `count` addresses in the Internet.
fn flood(peer: &mut Peer, owner: &Program, direction: Direction, first: u32, count: u32) {
    let flow = |number| peer.flow(owner, direction, Ipv4Addr::from_bits(0x5d00_0001 + number).into(), 443);
    let flows: Vec<_> = (first..first + count).map(flow).collect();
    peer.pass(12 * SECOND);
    flows.iter().for_each(|key| peer.remove(key));
}

#[test]
fn clients_from_the_internet_are_only_one_change() {
    let mut peer = Peer::started();
    let web = peer.run("web", "app:1");
    peer.listen(&web, "0.0.0.0:443");
    let changes = peer.changes_of(|peer| {
        flood(peer, &web, Direction::Incoming, 0, 100);
        peer.restart(MINUTE);
        peer.pass(MINUTE);
        flood(peer, &web, Direction::Incoming, 100, 100);
    });
    assert_eq!(changes, ["ConnectionNew The Internet -> web:443"]);
}

#[test]
fn a_scan_leaves_room_for_the_new_destinations_of_others() {
    let mut peer = Peer::started();
    let [scanner, web] = ["scanner", "web"].map(|name| peer.run(name, "app:1"));
    let changes = peer.changes_of(|peer| {
        peer.fetch(&web, "example.com", [94, 0, 0, 1]);
        peer.pass(SECOND);
        flood(peer, &scanner, Direction::Outgoing, 0, 300);
    });
    assert_eq!(changes.len(), 1 + 50 + 1);
    assert!(changes[51].contains("249 more of this kind since"), "{}", changes[51]);
}

#[test]
fn a_crash_loop_takes_a_few_rows_and_its_newest_restart_is_listed() {
    let mut peer = Peer::started();
    let mut web = peer.run("web", "app:1");
    peer.pass(MINUTE);
    let since = peer.now;
    for _ in 0..200 {
        peer.now.0 += 30 * SECOND;
        peer.stop(&mut web);
        peer.observe();
        peer.now.0 += SECOND;
        peer.start(&mut web);
        peer.observe();
    }
    let changes = peer.changes_since(since);
    assert!(changes.len() <= 7, "{changes:#?}");
    assert_eq!(
        peer.changes_since(peer.now),
        ["ContainerRestarted web: after exit code 0; 194 more of this kind since 2027-01-15T08:06:06Z"]
    );
}

#[test]
fn a_flood_of_addresses_is_reported_and_displaces_no_connection_with_a_name() {
    let mut peer = Peer::with_limit(1 << 20);
    peer.pass(2 * MINUTE);
    let [scanner, backup, db] = ["scanner", "backup", "db"].map(|name| peer.run(name, "app:1"));
    peer.listen(&db, "0.0.0.0:5432");
    peer.connect(&backup, &db, 5432);
    peer.pass(MINUTE);
    peer.disconnect();
    for round in 0..10 {
        flood(&mut peer, &scanner, Direction::Outgoing, round * 1000, 1000);
    }
    let status = peer.table.status();
    assert!(status.bytes <= 1 << 20, "{status:?}");
    assert!(status.problem.is_some_and(|problem| problem.starts_with("too many different connections")));

    peer.restart(HOUR);
    assert_eq!(peer.changes_of(|peer| peer.connect(&backup, &db, 5432)), [""; 0]);
}

#[test]
fn a_file_that_deletes_changes_says_since_when_it_is_complete() {
    let mut peer = Peer::with_limit(1 << 20);
    peer.pass(2 * MINUTE);
    let name = "x".repeat(2000);
    let mut number = 0;
    peer.pass_hours(20, |peer, _| {
        number += 1;
        let job = peer.run(&format!("{name}{number}"), "app:1");
        peer.observe();
        peer.delete(&job);
    });
    let response = peer.response(START);
    assert!(response.known_since > START && response.known_since < peer.now);
    let created =
        peer.changes_since(response.known_since).iter().filter(|change| change.starts_with("ContainerCreated")).count();
    assert_eq!(created as u64, (peer.now.0 - response.known_since.0) / (5 * MINUTE));
}
