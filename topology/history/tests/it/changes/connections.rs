//! New connections.

use history::changes::{ChangeFilter, ROWS_MAX};
use topology::FactKey;
use topology::model::fact::{Direction, Fact, Flow, FlowKey, FlowOwner, Protocol, UnixListener};

use super::peer::{HOUR, MINUTE, Peer, SECOND, START, change_text};

const NONE: [&str; 0] = [];
const SERVER: [u8; 4] = [93, 184, 0, 1];

#[test]
fn a_connection_is_new_once_even_if_its_containers_are_replaced() {
    let mut peer = Peer::started();
    let deploy = |peer: &mut Peer| {
        let web = peer.run("shop-web-1", "nginx:1");
        let db = peer.run("shop-db-1", "postgres:1");
        peer.listen(&db, "0.0.0.0:5432");
        peer.pass(5 * MINUTE);
        (web, db)
    };
    let (web, db) = deploy(&mut peer);
    let position = peer.table.changes_after(None).position;
    let changes = peer.changes_of(|peer| peer.connect(&web, &db, 5432));
    assert_eq!(changes, ["ConnectionNew shop/web -> shop/db:5432"]);
    assert_eq!(peer.streamed(position), changes);
    let connection = peer.response(START).rows.remove(0).connection.unwrap();
    assert_eq!((connection.program.as_str(), connection.address), ("nginx", Some(db.address())));

    peer.disconnect();
    peer.delete(&web);
    peer.delete(&db);
    peer.restart(HOUR);
    let (web, db) = deploy(&mut peer);
    assert_eq!(peer.changes_of(|peer| peer.connect(&web, &db, 5432)), NONE);
}

#[test]
fn only_destinations_after_the_first_start_are_new() {
    let mut peer = Peer::new();
    let web = peer.run("web", "curl:1");
    peer.flow(&web, Direction::Outgoing, [93, 184, 0, 9].into(), 443);
    peer.fetch(&web, "old.example.com", SERVER);
    peer.pass(MINUTE);
    peer.fetch(&web, "old.example.com", [93, 184, 0, 2]);
    peer.fetch(&web, "new.example.com", [93, 184, 0, 3]);
    let db = peer.run("db", "postgres:1");
    peer.connect(&web, &db, 5432);
    peer.pass(MINUTE);

    let response = peer.table.changes(START, peer.now, ChangeFilter::NewDestinations, ROWS_MAX).unwrap();
    assert_eq!(Vec::from_iter(response.rows.iter().map(change_text)), ["ConnectionNew web -> new.example.com:443"]);
    assert_eq!((response.known_since, response.omitted, response.problem), (START, 0, None));
}

#[test]
fn a_server_has_the_name_that_arrives_after_its_flow() {
    let mut peer = Peer::started();
    let web = peer.run("web", "curl:1");
    let changes = peer.changes_of(|peer| {
        peer.flow(&web, Direction::Outgoing, SERVER.into(), 443);
        peer.pass(3 * SECOND);
        peer.fetch(&web, "api.example.com", SERVER);
    });
    assert_eq!(changes, ["ConnectionNew web -> api.example.com:443"]);
}

#[test]
fn a_server_is_not_new_if_it_loses_or_gets_its_name() {
    for has_name_first in [true, false] {
        let mut peer = Peer::started();
        let web = peer.run("web", "curl:1");
        let connect = |peer: &mut Peer, has_name| {
            if has_name {
                peer.fetch(&web, "api.example.com", SERVER);
            } else {
                peer.remove(&FactKey::RemoteName(SERVER.into()));
                peer.flow(&web, Direction::Outgoing, SERVER.into(), 443);
            }
        };
        assert_eq!(peer.changes_of(|peer| connect(peer, has_name_first)).len(), 1);
        let changes = peer.changes_of(|peer| {
            peer.restart(MINUTE);
            connect(peer, !has_name_first);
        });
        assert_eq!(changes, NONE, "{has_name_first}");
    }
}

#[test]
fn a_new_name_at_a_shared_address_is_new() {
    let mut peer = Peer::started();
    let web = peer.run("web", "curl:1");
    peer.fetch(&web, "api.example.com", SERVER);
    peer.pass(MINUTE);
    peer.disconnect();
    let changes = peer.changes_of(|peer| peer.fetch(&web, "other.example.com", SERVER));
    assert_eq!(changes, ["ConnectionNew web -> other.example.com:443"]);
}

#[test]
fn a_connection_keeps_its_ends_if_its_client_is_removed_at_once() {
    let mut peer = Peer::started();
    let job = peer.run("job", "curl:1");
    let changes = peer.changes_of(|peer| {
        peer.fetch(&job, "api.example.com", SERVER);
        peer.pass(2 * SECOND);
        peer.disconnect();
        peer.delete(&job);
    });
    assert!(changes.contains(&"ConnectionNew job -> api.example.com:443".to_owned()), "{changes:?}");
}

#[test]
fn a_health_check_within_a_container_is_no_change() {
    let mut peer = Peer::started();
    let web = peer.run("web", "nginx:1");
    peer.listen(&web, "0.0.0.0:80");
    assert_eq!(peer.changes_of(|peer| drop(peer.flow(&web, Direction::Outgoing, [127, 0, 0, 1].into(), 80))), NONE);
}

#[test]
fn each_new_client_in_a_private_network_is_a_change() {
    let mut peer = Peer::started();
    let db = peer.spawn("postgres");
    peer.listen(&db, "0.0.0.0:5432");
    let changes = peer.changes_of(|peer| {
        for client in [7, 8] {
            peer.flow(&db, Direction::Incoming, [10, 0, 0, client].into(), 5432);
            peer.pass(MINUTE);
        }
    });
    assert_eq!(changes, ["ConnectionNew 10.0.0.7 -> postgres:5432", "ConnectionNew 10.0.0.8 -> postgres:5432"]);
}

#[test]
fn a_connection_over_a_unix_socket_has_no_address() {
    let mut peer = Peer::started();
    let owner = peer.run("db", "app:1").process.id;
    let remote = UnixListener::address_of(1);
    peer.put(Fact::UnixListener(UnixListener { address: remote, path: "/run/db/socket".into(), owner }));
    let client = peer.spawn("backup").process;
    let owner = FlowOwner::Process(client.id);
    let key = FlowKey { owner, direction: Direction::Outgoing, protocol: Protocol::Unix, remote, port: 0 };
    let changes = peer.changes_of(|peer| peer.put(Fact::Flow(Flow::new(key, 1, client.netns.unwrap(), peer.now))));
    assert_eq!(changes, ["ConnectionNew backup -> db:0"]);
    assert_eq!(peer.response(START).rows.remove(0).connection.unwrap().address, None);
}

#[test]
fn a_connection_within_the_host_is_new_also_if_its_server_sees_it_first() {
    let mut peer = Peer::started();
    let web = peer.run("shop-web-1", "nginx:1");
    let db = peer.run("shop-db-1", "postgres:1");
    peer.listen(&db, "0.0.0.0:5432");
    peer.pass(5 * MINUTE);
    let changes = peer.changes_of(|peer| {
        peer.flow(&db, Direction::Incoming, web.address(), 5432);
        peer.pass(MINUTE / 30);
        peer.flow(&web, Direction::Outgoing, db.address(), 5432);
    });
    assert_eq!(changes, ["ConnectionNew shop/web -> shop/db:5432"]);
}
