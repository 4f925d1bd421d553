//! The ends of sightings lead back to the nodes of the map.

use topology::model::fact::{Container, ContainerState};
use topology::{NodeId, View, ViewKind, ViewOptions};

use super::*;
use crate::relations::{NodeFinder, Role};

#[test]
fn the_nodes_of_a_relation_have_an_edge_in_each_view() {
    let mut world = World::new();
    let web = world.container("a", Container { image: "web:1".into(), ..service("web", 10, "172.17.1.2") });
    world.host("b", 2);
    let db = world.program("b", 20, "postgres");
    world.listen(db, 5432);
    world.look_up(web, "203.0.113.1", &["api.github.com"]);
    let servers = ["10.0.0.2:5432", "10.0.0.9:53", "203.0.113.1:443", "203.0.113.2:443"];
    let mut usage = Vec::from(servers.map(|server| world.connect(web, server)));
    usage.push(world.accept(web, 80, "203.0.113.1"));
    world.observe(Vec::new());
    world.after(FACTS_WAIT);
    let sightings = world.sightings(usage);
    let cluster = world.writer.cluster();
    assert_eq!(sightings.len(), 5);

    for kind in [ViewKind::Processes, ViewKind::Containers, ViewKind::ContainersByImage, ViewKind::Hosts] {
        let options = ViewOptions::from_query(kind, &[("pseudo".to_owned(), "show".to_owned())].into());
        let finder = NodeFinder::new(&cluster, kind);
        let view = View::of(&cluster, kind, options);
        for Sighting { key, address, .. } in &sightings {
            let clients = finder.nodes(&key.client, Role::Client, &[*address]);
            let servers = finder.nodes(&key.server, Role::Server, &[*address]);
            let ([client], [server]) = (&clients[..], &servers[..]) else { panic!("{key:?}: {clients:?} {servers:?}") };
            let has_edge = view.nodes().any(|node| node.id == *client && node.adjacency.contains(server));
            assert!(has_edge, "{kind:?} has no edge from {client} to {server}");
        }
    }
}

#[test]
fn the_running_containers_of_an_end_come_first() {
    let mut world = World::new();
    let stopped = Container { state: ContainerState::Exited(0), ..service("web", 10, "") };
    let end = End::of_container("a", &stopped);
    let running = service("web", 20, "");
    let want = [&running, &stopped].map(|container| NodeId::Container(container.id.clone()));
    world.put("a", Fact::Container(stopped));
    world.container("a", running);
    let cluster = world.writer.cluster();
    assert_eq!(NodeFinder::new(&cluster, ViewKind::Containers).nodes(&end, Role::Server, &[]), want);
}
