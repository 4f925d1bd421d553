//! The queries about relations.

use history::relations::{ROWS_MAX, SeenRelation, merge_relations};
use topology::Timestamp;
use topology::model::fact::Direction;
use topology::model::metrics::{ContainerMetrics, MetricBlock};

use super::peer::{DAY, HOUR, MINUTE, Peer, START, change_text, own, relation_text};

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

fn missing(peer: &mut Peer) -> Vec<String> {
    let rows = peer.table.missing(peer.now, &peer.writer.cluster(), ROWS_MAX).unwrap().rows;
    let mut rows: Vec<_> = rows.iter().map(|row| relation_text(&row.relation)).collect();
    rows.sort();
    rows
}

#[test]
fn a_usual_relation_is_missing_if_it_is_silent_for_longer_than_usual_while_both_ends_run() {
    let mut peer = Peer::started();
    let [web, hourly, daytime, mut stopped, db] =
        ["web", "hourly", "daytime", "stopped", "db"].map(|name| peer.run(name, "app:1"));
    peer.listen(&db, "0.0.0.0:5432");
    peer.pass(3 * MINUTE);
    let traffic = |peer: &mut Peer, minute| {
        let is_daytime = peer.now.0 / HOUR % 24 >= 4;
        let clients = [(&web, true), (&stopped, true), (&hourly, minute == 0), (&daytime, is_daytime)];
        clients.iter().filter(|(_, is_due)| *is_due).for_each(|(client, _)| peer.connect(client, &db, 5432));
    };
    peer.pass_hours(24, traffic);
    peer.pass(HOUR);
    assert_eq!(missing(&mut peer), [""; 0], "one day does not show what is usual");
    peer.pass_hours(72, traffic);
    peer.stop(&mut stopped);
    peer.pass(4 * MINUTE);
    assert_eq!(missing(&mut peer), [""; 0], "after 9 minutes");
    peer.pass(2 * MINUTE);
    assert_eq!(missing(&mut peer), ["web -> db:5432"], "after 11 minutes");
    let row = peer.table.missing(peer.now, &peer.writer.cluster(), 1).unwrap().rows.remove(0);
    assert_eq!((row.relation.hours_seen, row.hours), (97, 97));
    peer.pass(HOUR);
    assert_eq!(missing(&mut peer), ["web -> db:5432"], "the hourly job is a few minutes late");
    peer.pass(30 * MINUTE);
    assert_eq!(missing(&mut peer), ["hourly -> db:5432", "web -> db:5432"]);

    peer.table.note_loss();
    peer.pass(2 * HOUR);
    let problem = peer.table.missing(peer.now, &peer.writer.cluster(), 1).unwrap().problem;
    assert!(problem.unwrap().contains("too many connections"));

    peer.restart(DAY);
    peer.pass(9 * MINUTE);
    assert_eq!(missing(&mut peer), [""; 0], "downtime is no silence");
    peer.pass(2 * MINUTE);
    assert_eq!(missing(&mut peer), ["web -> db:5432"], "the hours of the downtime do not count");
    peer.connect(&web, &db, 5432);
    peer.observe();
    assert_eq!(missing(&mut peer), [""; 0]);
}

pub(super) fn unused(peer: &mut Peer, period_ms: u64) -> Vec<String> {
    let response = peer.table.unused(Timestamp(peer.now.0 - period_ms), &peer.writer.cluster(), ROWS_MAX).unwrap();
    response.rows.into_iter().map(|row| row.name).chain(response.problem).collect()
}

#[test]
fn a_container_is_unused_if_its_name_has_run_for_the_whole_period_without_a_client() {
    let mut peer = Peer::started();
    let [worker, db, idle, mut paused] = ["worker", "db", "idle", "paused"].map(|name| peer.run(name, "app:1"));
    peer.listen(&db, "0.0.0.0:5432");
    peer.listen(&idle, "0.0.0.0:80");
    peer.connect(&worker, &idle, 80);
    let last_used = peer.now;
    peer.pass(HOUR);
    assert_eq!(unused(&mut peer, DAY), [""; 0], "the table is younger than the period");
    peer.stop(&mut paused);
    peer.pass_hours(25, |peer, _| {
        peer.connect(&worker, &db, 5432);
        peer.flow(&idle, Direction::Outgoing, [127, 0, 0, 1].into(), 80);
    });
    peer.start(&mut paused);
    peer.run("young", "app:1");
    peer.delete(&idle);
    let idle = peer.run("idle", "app:2");
    peer.listen(&idle, "0.0.0.0:80");
    let containers = vec![idle.container.unwrap().id.prefix()];
    let metrics = ContainerMetrics { at: peer.now, containers, memory_kib: vec![2048], ..ContainerMetrics::default() };
    peer.writer.add_metrics(&own(), [MetricBlock::Containers(metrics)]);
    peer.pass(MINUTE);

    let rows = peer.table.unused(Timestamp(peer.now.0 - DAY), &peer.writer.cluster(), ROWS_MAX).unwrap().rows;
    let rows: Vec<_> = rows
        .iter()
        .map(|row| (&*row.name, row.last_used, row.listens, row.last_outgoing.is_some(), row.memory_bytes))
        .collect();
    assert_eq!(rows, [("idle", Some(last_used), true, false, Some(2 << 20)), ("worker", None, false, true, None)]);

    peer.restart(MINUTE);
    peer.pass(MINUTE);
    assert_eq!(unused(&mut peer, DAY), ["idle", "worker"], "after a restart");
    peer.restart(18 * HOUR);
    peer.pass(MINUTE);
    assert_eq!(unused(&mut peer, DAY), ["scope has watched only 24 % of this period; choose a shorter one"]);
}

#[test]
fn a_server_with_a_shared_unix_socket_is_never_plainly_unused() {
    use topology::model::fact::{Fact, Flow, FlowKey, FlowOwner, Mount, Protocol, UnixListener};

    let mut peer = Peer::started();
    let mut serve = |name, inode, path: &str| {
        let volume = Mount { target: "/var/run/db".into(), source: "sockets".into(), ..Mount::default() };
        let owner = peer.run_with(name, "app:1", |container| container.mounts.push(volume)).process.id;
        let address = UnixListener::address_of(inode);
        peer.put(Fact::UnixListener(UnixListener { address, path: path.into(), owner }));
        address
    };
    serve("private", 1, "/run/db.sock");
    serve("quiet", 2, "/run/db/quiet");
    let remote = serve("used", 3, "/run/db/used");
    let client = peer.spawn("backup").process;
    peer.pass(2 * HOUR);
    let owner = FlowOwner::Process(client.id);
    let netns = client.netns.unwrap();
    let key = FlowKey { owner, direction: Direction::Outgoing, protocol: Protocol::Unix, remote, port: 0 };
    peer.put(Fact::Flow(Flow::new(key, 1, netns, peer.now)));
    peer.usage.push(topology::model::usage::FlowUsage::new(key, netns));
    peer.pass(MINUTE);
    let listed = unused(&mut peer, HOUR);
    assert!(
        listed.len() == 2 && listed[0] == "private" && listed[1].ends_with("uses quiet (/run/db/quiet)"),
        "{listed:?}"
    );

    peer.restart(0);
    peer.pass(MINUTE);
    let seen = peer.table.relations(START, peer.now, 1).unwrap().rows.remove(0);
    assert_eq!((&*seen.key.server.name, seen.key.protocol, seen.addresses.len()), ("used", Protocol::Unix, 0));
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
fn an_unused_container_is_uncertain_if_usage_was_lost_in_the_period() {
    let mut peer = Peer::started();
    peer.run("idle", "app:1");
    peer.pass(HOUR);
    peer.table.note_loss();
    peer.pass(2 * HOUR);
    peer.restart(0);
    peer.pass(MINUTE);
    assert_eq!(unused(&mut peer, HOUR), ["idle"]);
    assert!(unused(&mut peer, 3 * HOUR)[1].contains("too many connections"));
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

#[test]
fn a_container_whose_network_namespace_others_use_is_not_unused() {
    let mut peer = Peer::started();
    let vpn = peer.run("vpn", "vpn:1");
    let mut app = peer.run_with("app", "app:1", |container| container.network_mode = "container:vpn".into());
    app.process.netns = vpn.process.netns;
    peer.put(topology::model::fact::Fact::Process(app.process.clone()));
    peer.pass(2 * HOUR);
    assert_eq!(unused(&mut peer, HOUR), ["app"]);
    peer.stop(&mut app);
    assert_eq!(unused(&mut peer, HOUR), ["vpn"]);
}

#[test]
fn a_server_that_others_can_reach_with_udp_is_never_plainly_unused() {
    let mut peer = Peer::started();
    for (name, at) in [("blocker", "0.0.0.0:53/udp"), ("private", "127.0.0.1:53/udp")] {
        let server = peer.run(name, "dns:1");
        peer.listen(&server, at);
    }
    peer.pass(2 * HOUR);
    let listed = unused(&mut peer, HOUR);
    assert!(listed.len() == 2 && listed[0] == "private" && listed[1].ends_with("uses blocker (53/udp)"), "{listed:?}");
}
