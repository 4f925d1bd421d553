//! Networks, volumes and namespaces that containers share.

use topology::Cluster;
use topology::cluster::ClusterWriter;
use topology::describe::sharing::{Group, MEMBERS_MAX, Member, Sharing};
use topology::model::fact::{Container, Fact, Mount};
use topology::model::graph::FactChange;

use crate::fixture::{cluster, container_id, peer, write};

/// The cluster of a text, after `change` has seen each container.
fn changed(text: &str, change: impl Fn(&mut Container)) -> Cluster {
    let mut writer = ClusterWriter::default();
    write(&mut writer, text);
    for (peer, entry) in writer.cluster().hosts() {
        for mut container in entry.graph.containers.values().map(|it| Container::clone(it)) {
            change(&mut container);
            writer.apply(peer, [FactChange::put(Fact::Container(container))]);
        }
    }
    writer.cluster()
}

/// Each group as `name@host: member detail, member detail`.
fn lines(groups: &[Group<'_>]) -> Vec<String> {
    let member = |it: &Member<'_>| {
        format!("{} {}{}", it.label, it.detail, if it.read_only { " ro" } else { "" }).trim_end().to_owned()
    };
    let members = |group: &Group<'_>| group.members.iter().map(member).collect::<Vec<_>>().join(", ");
    groups.iter().map(|group| format!("{}@{}: {}", group.name, group.host, members(group))).collect()
}

#[test]
fn each_host_and_runtime_has_its_own_networks_of_running_containers() {
    let cluster = cluster(
        "host a 172.17.0.1/16@docker0
         container web 172.17.0.2
         container db 172.17.0.3
         container old 172.17.0.4 state=exited
         container agent network=host
         container other 10.88.0.2 runtime=podman
         host b 172.17.0.1/16@docker0
         container cache 172.17.0.5",
    );
    let want = ["bridge@a: db 172.17.0.3, web 172.17.0.2", "bridge@a: other 10.88.0.2", "bridge@b: cache 172.17.0.5"];
    let networks = Sharing::of(&cluster).networks;
    assert_eq!(lines(&networks), want);
    assert_ne!(networks[0].id, networks[1].id);
}

#[test]
fn a_sidecar_shares_the_namespace_and_the_networks_of_its_owner() {
    let text = "host a
        container vpn 172.17.0.2 init=1
        container download network=vpn init=2
        container chained network=download
        container left-behind network=vpn init=3
        process 1 vpn in vpn
        process 2 download in download
        process 3 left-behind in left-behind at old-namespace";
    let by_id = changed(text, |it| {
        if let Some(owner) = it.network_of() {
            it.network_mode = format!("container:{}", container_id("a", owner));
        }
    });
    for cluster in [by_id, cluster(text)] {
        let sharing = Sharing::of(&cluster);
        assert_eq!(lines(&sharing.namespaces), ["vpn@a: vpn, chained, download"]);
        assert_eq!(lines(&sharing.networks), ["bridge@a: chained 172.17.0.2, download 172.17.0.2, vpn 172.17.0.2"]);
    }
}

#[test]
fn networks_span_hosts_only_with_proof() {
    let hosts = |[bridge_a, bridge_b]: [&str; 2], [client, server]: [&str; 2]| {
        format!(
            "host a 10.0.0.1/24 {bridge_a}
             container web 10.1.0.2
             process 1 web in web
             {client}
             host b 10.0.0.2/24 {bridge_b}
             container db 10.1.1.2
             process 1 db in db listen 5432
             {server}"
        )
    };
    let (overlay, bridges) = (["", ""], ["10.1.0.1/24@docker0", "10.1.1.1/24@docker0"]);
    let (idle, connected) = (["", ""], ["flow 1 -> 10.1.1.2:5432", "flow 1:5432 <- 10.1.0.2"]);
    let in_swarm = |it: &mut Container| drop(it.labels.insert("com.docker.swarm.service.id".into(), "x".into()));
    let cases = [
        ("equal names", cluster(&hosts(overlay, idle)), false),
        ("a connection", cluster(&hosts(overlay, connected)), true),
        ("only the client reports it", cluster(&hosts(overlay, [connected[0], ""])), false),
        ("routed bridges", cluster(&hosts(bridges, connected)), false),
        ("one service", changed(&hosts(overlay, idle), in_swarm), true),
        ("one service on bridges", changed(&hosts(bridges, idle), in_swarm), false),
    ];
    for (case, cluster, spans) in cases {
        let apart = ["bridge@a: web 10.1.0.2", "bridge@b: db 10.1.1.2"];
        let want = if spans { &["bridge@: web 10.1.0.2, db 10.1.1.2"][..] } else { &apart };
        assert_eq!(lines(&Sharing::of(&cluster).networks), want, "{case}");
    }
}

#[test]
fn containers_of_one_host_share_volumes_and_directories_but_not_system_files() {
    let mount = |kind: &str, source: &str, target: &str, read_only| Mount {
        kind: kind.into(),
        source: source.into(),
        target: target.into(),
        read_only,
    };
    let cluster = changed("host a\ncontainer web\ncontainer backup\nhost b\ncontainer far", |it| {
        it.mounts = vec![
            mount("volume", "photos", "/photos", true),
            mount("volume", &it.name, "/own", false),
            mount("volume", &it.name, "/own-again", false),
            mount("bind", "/devel", "/src", false),
            mount("bind", "/dev/dri", "/dev/dri", false),
            mount("bind", "/etc/localtime", "/etc/localtime", true),
            mount("bind", "/srv/***", "/masked", false),
            mount("tmpfs", "", "/tmp", false),
        ];
        it.mounts.extend((it.name == "web").then(|| mount("volume", "photos", "/upload", false)));
    });
    let want = ["/devel@a: backup /src, web /src", "photos@a: backup /photos ro, web /upload"];
    assert_eq!(lines(&Sharing::of(&cluster).volumes), want);
}

#[test]
fn a_host_with_too_many_members_leaves_room_for_the_others() {
    let mut writer = ClusterWriter::default();
    write(&mut writer, "host a\nhost b\ncontainer web 172.17.0.2\ncontainer db 172.17.0.3");
    let networks = (0..MEMBERS_MAX).map(|number| (number.to_string(), vec![[10, 0, 0, 2].into()])).collect();
    let greedy = Container { networks, ..Container::new(container_id("a", "greedy")) };
    writer.apply(&peer("a"), [FactChange::put(Fact::Container(greedy))]);
    let cluster = writer.cluster();
    let Sharing { networks, omitted, .. } = Sharing::of(&cluster);
    let members = |host| networks.iter().filter(|it| it.host == host).map(|it| it.members.len()).sum::<usize>();
    assert_eq!((members("a"), members("b"), omitted), (MEMBERS_MAX - 2, 2, 2));
}

#[test]
fn a_sidecar_gets_a_limited_number_of_networks_from_its_owner() {
    let cluster = changed("host a\ncontainer vpn 172.17.0.2\ncontainer download network=vpn", |it| {
        if it.name == "vpn" {
            it.networks = (0..100_u8).map(|number| (number.to_string(), vec![[10, 0, number, 2].into()])).collect();
        }
    });
    let networks = Sharing::of(&cluster).networks;
    let shared = networks.iter().filter(|it| it.members.len() == 2).count();
    assert_eq!((networks.len(), shared), (100, 64));
}
