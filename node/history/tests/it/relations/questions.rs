//! The questions about relations.

use history::relations::ROWS_MAX;

use super::peer::{MINUTE, Peer, START, change_text};

#[test]
fn a_new_relation_is_one_change_with_its_current_counters() {
    let mut peer = Peer::started();
    let (web, db) = (peer.run("shop-web-1", "nginx:1"), peer.run("shop-db-1", "postgres:1"));
    peer.listen(&db, "0.0.0.0:5432");
    peer.pass(MINUTE);
    peer.now.0 += 1;
    let (since, position) = (peer.now, peer.table.changes_after(None).position);
    peer.pass_hours(2, |peer, _| peer.connect(&web, &db, 5432));
    peer.connect(&web, &db, 5432);
    peer.observe();

    assert_eq!(peer.changes_since(since), ["RelationNew shop/web -> shop/db:5432"]);
    let streamed = peer.table.changes_after(Some(position)).changes;
    assert_eq!(streamed.iter().map(change_text).collect::<Vec<_>>(), peer.changes_since(since));
    let relation = peer.table.changes(since, peer.now, 10).unwrap().rows.remove(0).relation.unwrap();
    assert_eq!((relation.connections, relation.bytes_sent, relation.bytes_received), (25, 250, 2500));
    assert_eq!((relation.first_seen, relation.last_seen, relation.hours_seen), (since, peer.now, 3));
    assert_eq!((relation.programs, relation.addresses), (vec!["nginx".to_owned()], vec![db.address()]));
    assert_eq!(peer.relations(), ["shop/web -> shop/db:5432 25"]);
}

#[test]
fn only_destinations_after_the_first_start_are_new() {
    let mut peer = Peer::new();
    let web = peer.run("web", "curl:1");
    peer.flow(&web, topology::fact::Direction::Outgoing, [93, 184, 0, 9].into(), 443);
    peer.fetch(&web, "old.example.com", [93, 184, 0, 1]);
    peer.pass(MINUTE);
    peer.fetch(&web, "old.example.com", [93, 184, 0, 2]);
    peer.fetch(&web, "new.example.com", [93, 184, 0, 3]);
    peer.pass(MINUTE);

    let answer = peer.table.new_outside(START, peer.now, ROWS_MAX).unwrap();
    assert_eq!(answer.rows.iter().map(change_text).collect::<Vec<_>>(), ["RelationNew web -> new.example.com:443"]);
    assert_eq!(answer.rows[0].relation.as_ref().unwrap().programs, ["curl"]);
    assert_eq!((answer.known_since, answer.omitted, answer.problem), (START, 0, None));
    assert_eq!(
        peer.relations(),
        ["web -> 93.184.0.9:443 1", "web -> new.example.com:443 1", "web -> old.example.com:443 2"]
    );
}
