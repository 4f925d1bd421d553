mod compose;

use std::net::IpAddr;

use topology::cluster::ClusterWriter;
use topology::model::fact::{
    Container, ContainerState, Fact, Host, InterfaceAddress, Listener, ListenerKey, Namespace, NetworkSettings, Port,
    ProbeStatus, Process, Protocol, SourceState, SourceStatus,
};
use topology::model::graph::FactChange;
use topology::{Cluster, ContainerId, HostId, Netns, ProcessId, Timestamp};

use super::*;
use crate::relations::{End, EndKind, RelationKey};

const SINCE: Timestamp = Timestamp(1_795_339_800_000);

/// A container of Compose with the address 172.18.0.`number`.
fn service(project: &str, name: &str, number: u8) -> Container {
    let labels = [("project", project), ("service", name)];
    Container {
        name: format!("{project}-{name}-1"),
        labels: labels.map(|(label, value)| (format!("com.docker.compose.{label}"), value.to_owned())).into(),
        networks: [("default".to_owned(), vec![IpAddr::from([172, 18, 0, number])])].into(),
        network_settings: Some(NetworkSettings::default()),
        started_at: Some(SINCE),
        ..Container::new(ContainerId::new(&format!("{number:064x}")).unwrap())
    }
}

fn published(mut container: Container, at: &str, container_port: u16) -> Container {
    container.ports.push(Port { container_port, protocol: Protocol::Tcp, published: at.parse().ok() });
    container
}

fn end(kind: EndKind, host: &str, name: &str) -> End {
    let (project, name) = name.split_once('/').unwrap_or(("", name));
    End { kind, name: name.into(), project: project.into(), host: host.into() }
}

fn here(name: &str) -> End {
    end(EndKind::Service, "alpha", name)
}

fn seen(client: End, server: End, port: u16, addresses: &[&str]) -> SeenRelation {
    SeenRelation {
        key: RelationKey { client, server, protocol: Protocol::Tcp, port },
        programs: Vec::new(),
        addresses: addresses.iter().map(|address| address.parse().unwrap()).collect(),
        published_port: None,
        first_seen: Timestamp(1_793_606_400_250),
        last_seen: Timestamp(0),
        connections: 12,
        bytes_sent: 0,
        bytes_received: 0,
        hours_seen: 1,
        is_from_server: false,
    }
}

fn cluster(containers: Vec<Container>) -> Cluster {
    cluster_of(containers.into_iter().map(Fact::Container))
}

/// The host has the bridges 172.18.0.0/16 and 172.19.0.0/16, and eBPF.
fn cluster_of(facts: impl Iterator<Item = Fact>) -> Cluster {
    let networks = [18, 19].map(|net| InterfaceAddress::new(format!("br-{net}"), [172, net, 0, 1].into(), 16)).into();
    let host = Fact::Host(Host { name: "alpha".into(), netns: Some(Netns(1)), networks, ..Host::default() });
    let ebpf = SourceStatus { state: SourceState::Ok, mode: String::new(), reason: String::new() };
    let status = Fact::Status(ProbeStatus { sources: [(ProbeStatus::EBPF.to_owned(), ebpf)].into() });
    let mut writer = ClusterWriter::default();
    writer.apply(&HostId::new("peer-a").unwrap(), [host, status].into_iter().chain(facts).map(FactChange::put));
    writer.cluster()
}

/// The policies for Compose and for nftables.
fn policies(cluster: &Cluster, relations: Vec<SeenRelation>, warnings: &[&str]) -> [String; 2] {
    let warnings = warnings.iter().map(|&warning| warning.to_owned()).collect();
    let evidence = Evidence { since: SINCE, until: Timestamp(SINCE.0 + 86_400_000), warnings };
    let hosts = [HostRelations { graph: &cluster.hosts().next().unwrap().1.graph, relations }];
    [super::compose(&evidence, &hosts, None), nftables(&evidence, &hosts[0], cluster.internet(), Verdict::Log)]
}

fn shop() -> (Cluster, Vec<SeenRelation>) {
    let api = service("shop", "api", 3);
    let mut db = service("shop", "db", 4);
    db.networks.insert("six".into(), vec!["fd00::4".parse().unwrap()]);
    let in_mode = |container, network_mode: String| Container { network_mode, networks: [].into(), ..container };
    let containers = vec![
        published(service("shop", "web", 2), "0.0.0.0:8080", 80),
        in_mode(service("shop", "sidecar", 8), format!("container:{}", api.id)),
        api,
        db,
        service("shop", "cache", 5),
        service("shop", "idle", 6),
        Container { state: ContainerState::Exited(0), ..service("shop", "backup", 7) },
        in_mode(service("watch", "agent", 9), "host".into()),
        service("watch", "scraper", 10),
    ];
    let outside = |name| end(EndKind::Outside, "", name);
    let queue = seen(here("shop/api"), end(EndKind::Container, "beta", "queue"), 5672, &["10.0.0.3"]);
    let relations = vec![
        seen(outside("203.0.113.9"), here("shop/web"), 80, &["203.0.113.9"]),
        seen(outside("10.0.0.77"), here("shop/web"), 80, &["10.0.0.77"]),
        seen(here("shop/web"), here("shop/api"), 9000, &[]),
        seen(here("shop/idle"), here("shop/idle"), 8000, &["127.0.0.1"]),
        seen(here("shop/web"), End::other_addresses(), 443, &[]),
        seen(here("shop/web"), End::other_addresses(), 0, &[]),
        seen(here("shop/api"), here("shop/db"), 5432, &[]),
        seen(here("shop/sidecar"), here("shop/cache"), 6379, &[]),
        seen(here("shop/cache"), here("shop/db"), 5432, &[]),
        seen(here("shop/backup"), here("shop/db"), 5432, &[]),
        seen(here("shop/migrate"), here("shop/db"), 5432, &[]),
        seen(here("shop/api"), outside("pay.example.com"), 443, &["198.51.100.7", "2001:db8::7"]),
        SeenRelation { published_port: Some(15672), ..queue },
        seen(here("watch/scraper"), here("shop/db"), 9187, &[]),
        seen(here("watch/scraper"), here("watch/agent"), 9100, &[]),
        seen(end(EndKind::Program, "alpha", "apt"), outside("deb.example.org"), 80, &["198.51.100.8"]),
    ];
    (cluster(containers), relations)
}

#[test]
fn the_rules_of_a_shop_allow_what_was_seen() {
    let (cluster, relations) = shop();
    let [_, nftables] = policies(&cluster, relations, &["beta did not respond"]);
    insta::assert_snapshot!("nftables", nftables);
}

#[test]
fn the_order_of_the_relations_does_not_change_a_policy() {
    let (cluster, relations) = shop();
    let reversed = relations.iter().rev().cloned().collect();
    assert_eq!(policies(&cluster, relations, &[]), policies(&cluster, reversed, &[]));
}

#[test]
fn a_name_cannot_add_lines_to_a_policy() {
    let evil = "x\nflush ruleset\r\u{85}\u{2028}\u{1b}\"}: [";
    let cluster = cluster(vec![service(evil, evil, 2), published(service(evil, "true", 3), "0.0.0.0:81", 81)]);
    let [client, server] = [evil, "true"].map(|name| End { project: evil.into(), ..here(name) });
    let policies = policies(&cluster, vec![seen(client, server, 80, &[])], &[evil]);
    for line in policies.iter().flat_map(|policy| policy.split('\n')) {
        assert!(line.chars().all(|character| matches!(character, '\t' | ' '..='~')), "{line:?}");
        assert!(line.trim_start().starts_with('#') || !line.contains("flush ruleset"), "{line:?}");
    }
    assert!(policies[0].contains("\n  \"true\":\n"), "{}", policies[0]);
    assert!(policies[1].contains("tcp dport 80 accept"), "{}", policies[1]);
}

#[test]
fn a_policy_warns_if_it_has_no_project_or_its_host_has_no_ebpf() {
    let [empty, _] = policies(&cluster(Vec::new()), Vec::new(), &[]);
    assert!(empty.contains("# WARNING: no running Compose project was found"), "{empty}");
    let facts = [Fact::Container(service("shop", "db", 2)), Fact::Status(ProbeStatus::default())];
    for policy in policies(&cluster_of(facts.into_iter()), Vec::new(), &[]) {
        assert!(policy.contains("# WARNING: eBPF does not work fully on alpha"), "{policy}");
    }
}

#[test]
fn a_policy_warns_if_compose_would_apply_a_suggestion_to_another_project() {
    for (name, warns) in [("web", true), ("db", false)] {
        let containers = vec![published(service("shop", "web", 2), "0.0.0.0:80", 80), service("blog", name, 3)];
        let [policy, _] = policies(&cluster(containers), Vec::new(), &[]);
        assert_eq!(policy.contains(WARNING), warns, "{policy}");
    }
}

#[test]
fn a_policy_warns_that_it_does_not_replace_an_earlier_one() {
    for (files, warns) in [("/srv/policy/compose.yaml", false), ("/srv/compose.yaml,/srv/policy-1.yaml", true)] {
        let mut web = service("shop", "web", 2);
        web.labels.insert("com.docker.compose.project.config_files".into(), files.into());
        let [policy, _] = policies(&cluster(vec![web]), Vec::new(), &[]);
        assert_eq!(policy.contains(WARNING), warns, "{policy}");
    }
}

#[test]
fn only_a_port_with_many_clients_in_the_internet_is_opened_to_all() {
    let cluster = cluster(vec![service("shop", "web", 2)]);
    let visits = |port, clients: u8| {
        let addresses = (1..=clients).map(|last| format!("203.0.113.{last}"));
        addresses.map(move |address| seen(End::outside(&address), here("shop/web"), port, &[&address]))
    };
    let [_, rules] = policies(&cluster, visits(22, 32).chain(visits(80, 33)).collect(), &[]);
    let is_open = |port| rules.contains(&format!("saddr != @containers_v4 ip daddr @c_shop_web_v4 tcp dport {port} "));
    assert!(!is_open(22) && is_open(80) && rules.contains("because 33 in the Internet"), "{rules}");
}

#[test]
fn the_rules_warn_only_if_they_forbid_something_that_was_seen() {
    let agent = Container { network_mode: "host".into(), ..service("shop", "agent", 3) };
    let cluster = cluster(vec![service("shop", "db", 2), agent]);
    for (client, warns) in [("shop/agent", false), ("shop/removed", true), ("other/removed", true)] {
        let [_, rules] = policies(&cluster, vec![seen(here(client), here("shop/db"), 5432, &[])], &[]);
        assert_eq!(rules.contains(WARNING), warns, "{rules}");
    }
}

#[test]
fn the_rules_warn_if_a_destination_has_more_addresses_than_the_table_keeps() {
    let cluster = cluster(vec![service("shop", "web", 2)]);
    let addresses = ["203.0.113.1", "203.0.113.2", "203.0.113.3", "203.0.113.4"];
    for (count, warns) in [(3, false), (SeenRelation::ADDRESSES_MAX, true)] {
        let relation = seen(here("shop/web"), End::outside("cdn.example"), 443, &addresses[..count]);
        let [_, rules] = policies(&cluster, vec![relation], &[]);
        assert_eq!(rules.contains(WARNING), warns, "{rules}");
    }
}
