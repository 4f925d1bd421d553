//! The queries about relations.

use history::relations::{ROWS_MAX, SeenRelation, merge_relations};
use topology::model::fact::{Direction, Fact, Flow, FlowKey, FlowOwner, Protocol, UnixListener};
use topology::model::usage::FlowUsage;

use super::peer::{HOUR, MINUTE, Peer, START, change_text};

#[test]
fn a_new_relation_is_one_change_with_its_current_counters() {
    let mut peer = Peer::started();
    let web = peer.run("shop-web-1", "nginx:1");
    let db = peer.run("shop-db-1", "postgres:1");
    peer.listen(&db, "0.0.0.0:5432");
    peer.pass(MINUTE);
    peer.now.0 += 1;
    let since = peer.now;
    let position = peer.table.changes_after(None).position;
    peer.pass_hours(2, |peer, _| peer.connect(&web, &db, 5432));
    peer.connect(&web, &db, 5432);
    peer.observe();

    assert_eq!(peer.changes_since(since), ["RelationNew shop/web -> shop/db:5432"]);
    assert_eq!(peer.streamed(position), peer.changes_since(since));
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
    peer.flow(&web, Direction::Outgoing, [93, 184, 0, 9].into(), 443);
    peer.fetch(&web, "old.example.com", [93, 184, 0, 1]);
    peer.pass(MINUTE);
    peer.fetch(&web, "old.example.com", [93, 184, 0, 2]);
    peer.fetch(&web, "new.example.com", [93, 184, 0, 3]);
    peer.pass(MINUTE);

    let response = peer.table.new_outside(START, peer.now, ROWS_MAX).unwrap();
    assert_eq!(response.rows.iter().map(change_text).collect::<Vec<_>>(), ["RelationNew web -> new.example.com:443"]);
    assert_eq!(response.rows[0].relation.as_ref().unwrap().programs, ["curl"]);
    assert_eq!((response.known_since, response.omitted, response.problem), (START, 0, None));
    assert_eq!(
        peer.relations(),
        ["web -> 93.184.0.9:443 1", "web -> new.example.com:443 1", "web -> old.example.com:443 2"]
    );
}

#[test]
fn a_connection_that_outlives_a_restart_keeps_its_name() {
    let mut peer = Peer::started();
    let web = peer.run("web", "curl:1");
    peer.fetch(&web, "api.example.com", [93, 184, 0, 1]);
    let changes = peer.changes_of(|peer| {
        peer.restart(MINUTE);
        peer.remove(&topology::FactKey::RemoteName([93, 184, 0, 1].into()));
        peer.flow(&web, Direction::Outgoing, [93, 184, 0, 1].into(), 443);
    });
    assert_eq!(changes, [""; 0]);
    assert_eq!(peer.relations(), ["web -> api.example.com:443 2"]);
}

#[test]
fn a_relation_over_a_unix_socket_is_stored_without_an_address() {
    let mut peer = Peer::started();
    let owner = peer.run("db", "app:1").process.id;
    let remote = UnixListener::address_of(1);
    peer.put(Fact::UnixListener(UnixListener { address: remote, path: "/run/db/socket".into(), owner }));
    let client = peer.spawn("backup").process;
    peer.pass(MINUTE);
    let owner = FlowOwner::Process(client.id);
    let netns = client.netns.unwrap();
    let key = FlowKey { owner, direction: Direction::Outgoing, protocol: Protocol::Unix, remote, port: 0 };
    peer.put(Fact::Flow(Flow::new(key, 1, netns, peer.now)));
    peer.usage.push(FlowUsage::new(key, netns));
    peer.pass(MINUTE);

    peer.restart(0);
    peer.pass(MINUTE);
    let seen = peer.table.relations(START, peer.now, 1).unwrap().rows.remove(0);
    assert_eq!((&*seen.key.server.name, seen.key.protocol, seen.addresses.len()), ("db", Protocol::Unix, 0));
}

#[test]
fn responses_report_lost_usage_for_an_hour() {
    let mut peer = Peer::started();
    let has_problem = |peer: &Peer| peer.table.changes(START, peer.now, 1).unwrap().problem.is_some();
    peer.table.note_loss();
    assert!(has_problem(&peer));
    peer.pass(HOUR + MINUTE);
    assert!(!has_problem(&peer));
}

#[test]
fn the_report_of_the_client_has_priority_in_a_merge() {
    let mut peer = Peer::started();
    let web = peer.run("web", "curl:1");
    peer.fetch(&web, "example.com", [93, 184, 0, 1]);
    peer.pass(MINUTE);
    let client = peer.table.relations(START, peer.now, 1).unwrap().rows.remove(0);
    let programs = vec!["nginx".to_owned()];
    let server = SeenRelation { is_from_server: true, programs, published_port: Some(8443), ..client.clone() };
    let mut other = server.clone();
    other.key.port = 80;

    let want = [SeenRelation { published_port: Some(8443), ..client.clone() }, other.clone()];
    assert_eq!(merge_relations(vec![server.clone(), other.clone(), client.clone()]), want);
    assert_eq!(merge_relations(vec![client, server, other]), want);
}

#[test]
fn each_new_client_in_a_private_network_is_a_change() {
    let mut peer = Peer::started();
    let db = peer.run("db", "app:1");
    peer.listen(&db, "0.0.0.0:5432");
    let changes = peer.changes_of(|peer| {
        for last in [1, 2] {
            peer.flow(&db, Direction::Incoming, [192, 168, 0, last].into(), 5432);
            peer.pass(MINUTE);
        }
    });
    assert_eq!(changes, ["RelationNew 192.168.0.1 -> db:5432", "RelationNew 192.168.0.2 -> db:5432"]);
}

#[test]
fn clients_that_share_an_address_have_no_common_relation() {
    let mut peer = Peer::started();
    let [backup, web, db] = ["backup", "web", "db"].map(|name| peer.spawn(name));
    peer.listen(&db, "0.0.0.0:5432");
    let changes = peer.changes_of(|peer| {
        for (program, direction) in
            [(&backup, Direction::Outgoing), (&web, Direction::Outgoing), (&db, Direction::Incoming)]
        {
            peer.flow(program, direction, [127, 0, 0, 1].into(), 5432);
        }
    });
    assert_eq!((changes.len(), changes.iter().all(|change| change.ends_with("-> db:5432"))), (2, true), "{changes:?}");
    assert_eq!(peer.relations(), ["backup -> db:5432 1", "web -> db:5432 1"]);
}
