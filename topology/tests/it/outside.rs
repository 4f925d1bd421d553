//! Known services and unknown addresses outside the cluster.

use std::collections::BTreeSet;
use std::net::IpAddr;

use insta::assert_snapshot;
use topology::cluster::ClusterWriter;
use topology::describe::detail::Detail;
use topology::model::fact::{Fact, REMOTE_NAMES_MAX, RemoteName};
use topology::model::graph::FactChange;
use topology::model::services::{RulePattern, ServiceRule};
use topology::{Netns, NodeId, View, ViewKind, ViewOptions};

use crate::edges::{SHOP, connections, know_bucket, with_metrics};
use crate::fixture::{NOW, container_id, draw, peer};

#[test]
fn a_known_service_is_a_node_of_every_view() {
    let mut writer = with_metrics(SHOP, "a 3 open=1 opened=9");
    know_bucket(&mut writer);
    let cluster = writer.cluster();
    assert_snapshot!(draw(&cluster, ViewKind::Hosts, ""), @r#"
    Buckets (Example Cloud) cloud
    The Internet (Outbound connections) cloud
    a circle -> a, The Internet (Outbound connections), Buckets (Example Cloud)
    "#);
    assert_snapshot!(draw(&cluster, ViewKind::ContainersByImage, "pseudo=show"), @r#"
    Buckets (Example Cloud) cloud
    The Internet (Outbound connections) cloud
    Uncontained (a) squares -> The Internet (Outbound connections), Buckets (Example Cloud)
    busybox (1 container) hexagons -> nginx (1 container)
    nginx (1 container) hexagons
    "#);
    let id = NodeId::Service("Buckets".into());
    for kind in ViewKind::ALL {
        let detail = Detail::of(&cluster, kind, &id, NOW).expect("a node of every view");
        let summary = &detail.summary;
        assert_eq!((summary.icon.as_deref(), summary.shape, summary.pseudo), (Some("storage"), "cloud", true));
        assert_eq!((summary.rank.as_str(), detail.children.len()), ("service-Buckets", 0), "{kind:?}");
        assert_eq!(NodeId::parse(kind, &id.to_string()).as_ref(), Some(&id), "{kind:?}");
    }
    assert_snapshot!(connections(&cluster, ViewKind::Hosts, &id), @r#"
    Inbound: port count open opened remote name confirmed first_seen last_seen
      a: 443 1 1 9 203.0.113.5 backup.bucket.example one end 2027-01-15T08:00:00Z 2027-01-15T08:00:00Z
    "#);
}

#[test]
fn names_of_one_address_lead_to_a_service_only_if_they_agree() {
    let named = |pattern, name: &str| ServiceRule { pattern, name: Some(name.into()), icon: None, group: None };
    let suffix = |name: &str| named(RulePattern::Suffix(format!("{name}.example")), name);
    let office = named(RulePattern::Net { address: [198, 51, 100, 0].into(), prefix: 24 }, "office");
    let cases = [
        // address, names that the namespace received, target of the edge
        ("203.0.113.5", "a.shop.example b.shop.example", "shop"),
        ("203.0.113.5", "a.shop.example a.mail.example", "The Internet"),
        ("203.0.113.5", "a.shop.example unknown.example", "The Internet"),
        ("203.0.113.5", "unknown.example a.shop.example", "The Internet"),
        ("203.0.113.5", "bucket.s3.amazonaws.com api.github.com", "The Internet"),
        ("198.51.100.5", "a.shop.example a.mail.example", "office"),
    ];
    for (address, names, want) in cases {
        let mut writer = with_metrics(&format!("host a 10.0.0.1/24\nprocess 1 wget\nflow 1 -> {address}:443"), "");
        let received = RemoteName {
            address: address.parse().expect("an address"),
            names: names.split(' ').map(str::to_owned).collect(),
            receivers: Vec::new(),
            reverse: None,
        };
        let rules = vec![suffix("shop"), suffix("mail"), office.clone()];
        writer.apply(&peer("a"), [Fact::RemoteName(received), Fact::Services(rules)].map(FactChange::put));
        let drawn = draw(&writer.cluster(), ViewKind::Hosts, "");
        assert!(drawn.contains(&format!("a circle -> {want}")), "{names}: {drawn}");
    }
}

#[test]
fn unknown_addresses_of_a_network_are_a_node_of_every_view() {
    let text = "host a 10.0.0.1/24\nprocess 1 wget\nflow 1 -> 10.0.0.9:443\nflow 1 -> 10.0.0.8:443";
    let cluster = with_metrics(text, "a 1 open=1 opened=9\na 2 open=1 opened=2").cluster();
    let id = NodeId::Unknown([10, 0, 0, 0].into(), 24);
    for kind in ViewKind::ALL {
        let summary = Detail::of(&cluster, kind, &id, NOW).expect("a node of every view").summary;
        assert_eq!((&*summary.label, &*summary.label_minor), ("Unknown hosts", "10.0.0.0/24"), "{kind:?}");
        assert_eq!((summary.shape, summary.pseudo), ("cloud", true), "{kind:?}");
    }
    assert_snapshot!(connections(&cluster, ViewKind::Hosts, &id), @r#"
    Inbound: port count open opened remote confirmed first_seen last_seen
      a: 443 1 1 2 10.0.0.8 one end 2027-01-15T08:00:00Z 2027-01-15T08:00:00Z
      a: 443 1 1 9 10.0.0.9 one end 2027-01-15T08:00:00Z 2027-01-15T08:00:00Z
    "#);
}

#[test]
fn only_a_few_valid_dns_names_are_kept_for_an_address() {
    let address = IpAddr::from([203, 0, 113, 5]);
    let long = "a".repeat(254);
    let longest = "b".repeat(253);
    let many: Vec<String> = (0..REMOTE_NAMES_MAX + 2).map(|number| number.to_string()).collect();
    let many: Vec<&str> = many.iter().map(String::as_str).collect();
    let cases = [
        // names, number of receivers, name from a reverse lookup, kept names, kept name from a reverse lookup
        (vec!["one", "two"], 0, Some("three"), vec!["one", "two"], Some("three")),
        (many.clone(), 0, None, many[..REMOTE_NAMES_MAX].to_vec(), None),
        (many.clone(), many.len(), None, many[..REMOTE_NAMES_MAX].to_vec(), None),
        (vec![&long, &longest, "x"], 0, Some(long.as_str()), vec![&longest, "x"], None),
        (vec![&long, &longest, "x"], 3, None, vec![&longest, "x"], None),
        (vec!["one", "two"], 1, None, vec!["one"], None),
    ];
    let owned = |names: Vec<&str>| names.into_iter().map(str::to_owned).collect::<Vec<_>>();
    for (names, received, reverse, want, want_reverse) in cases {
        let receivers: Vec<BTreeSet<Netns>> = (0..received).map(|netns| [Netns(netns as u64)].into()).collect();
        let fact = RemoteName { address, names: owned(names), receivers, reverse: reverse.map(str::to_owned) };
        let mut writer = ClusterWriter::default();
        writer.apply(&peer("a"), [FactChange::put(Fact::RemoteName(fact))]);
        let cluster = writer.cluster();
        let kept = cluster.host(&peer("a")).and_then(|entry| entry.graph.names.get(&address)).expect("added above");
        assert_eq!((&kept.names, kept.reverse.as_deref()), (&owned(want), want_reverse));
    }
}

#[test]
fn a_host_with_many_rules_does_not_displace_the_rules_of_others() {
    let named = |pattern, name: &str| ServiceRule { pattern, name: Some(name.into()), icon: None, group: None };
    for bad in ["(", "x"] {
        let mut writer = with_metrics("host b 10.0.0.2/24\nprocess 1 wget\nflow 1 -> 203.0.113.5:443", "");
        let net = RulePattern::Net { address: [203, 0, 113, 0].into(), prefix: 24 };
        writer.apply(&peer("b"), [FactChange::put(Fact::Services(vec![named(net, "Office")]))]);
        let regexes = (0..5000).map(|number| named(RulePattern::Regex(format!("{bad}{number}")), "x"));
        let suffixes = (0..5000).map(|number| named(RulePattern::Suffix(format!("x{number}")), "x"));
        writer.apply(&peer("a"), [FactChange::put(Fact::Services(regexes.chain(suffixes).collect()))]);
        let drawn = draw(&writer.cluster(), ViewKind::Hosts, "");
        assert!(drawn.contains("b circle -> Office"), "{drawn}");
    }
}

#[test]
fn unused_rules_are_reported_for_the_host_they_came_from() {
    let named = |pattern| ServiceRule { pattern, name: Some("x".into()), icon: None, group: None };
    let suffix = |name: &str| named(RulePattern::Suffix(name.into()));
    let regexes =
        |of: &str, count| (0..count).map(|n| named(RulePattern::Regex(format!("{of}{n}")))).collect::<Vec<_>>();
    let suffixes = |of: &str, count| (0..count).map(|n| suffix(&format!("{of}{n}"))).collect::<Vec<_>>();
    let of = "this host's rule";
    let together = "because the limit is for all hosts together";
    let cases = [
        // rules of host a, rules of host b, expected messages for a and b
        (vec![suffix("a")], vec![suffix("a"), suffix("b")], [None, None]),
        (
            vec![suffix("a"), suffix("..")],
            vec![suffix("b")],
            [Some("one of this host's rules is not used: rule 2: \"..\" is not a suffix".to_owned()), None],
        ),
        (
            regexes("a", 150),
            regexes("b", 20),
            [
                Some(format!(
                    "70 of {of}s are not used, {together}; the first: rule 81: more than 100 regular expressions"
                )),
                None,
            ],
        ),
        (
            suffixes("a", 600),
            suffixes("b", 501),
            [
                Some(format!("100 of {of}s are not used, {together}; the first: rule 501: more than 1000 rules")),
                Some(format!("one of {of}s is not used, {together}: rule 501: more than 1000 rules")),
            ],
        ),
    ];
    for (of_a, of_b, want) in cases {
        let mut writer = ClusterWriter::default();
        for (host, rules) in [("a", &of_a), ("b", &of_b)] {
            writer.apply(&peer(host), [FactChange::put(Fact::Services(rules.clone()))]);
        }
        let cluster = writer.cluster();
        let got = ["a", "b"].map(|host| cluster.rejected_service_rules(&peer(host)).map(ToString::to_string));
        for (got, want) in got.into_iter().zip(want) {
            let is_so = match (&got, &want) {
                (Some(got), Some(want)) => got.starts_with(want),
                (got, want) => got == want,
            };
            assert!(is_so, "{got:?} is not {want:?}");
        }
        writer.forget(&peer("a"));
        assert_eq!(writer.cluster().rejected_service_rules(&peer("b")), None, "b alone is within the limits");
    }
}

#[test]
fn ids_are_unique_within_a_view_for_any_names() {
    let names = [
        "nginx",
        "db;<host>",
        "db%3B<host>",
        "100%",
        "100%25",
        "service-",
        "service-db",
        "service-service-db",
        "name:service-db",
        "name:nginx",
        "name:",
        "in-theinternet",
        "out-theinternet",
        "pseudo:uncontained:peer-a",
        "pseudo:unknown:10.0.0.0/24",
        "peer-a;7",
        "nginx;<container_image>",
    ];
    for kind in ViewKind::ALL {
        let own: &[fn(&str) -> NodeId] = match kind {
            ViewKind::ProcessesByName => &[|name| NodeId::ProcessName(name.into())],
            ViewKind::ContainersByHostname => &[|name| NodeId::Hostname(name.into())],
            ViewKind::ContainersByImage => &[|name| NodeId::ImageName(name.into())],
            ViewKind::Processes => &[|_| NodeId::Process(peer("a"), 7)],
            ViewKind::Containers => {
                &[|_| NodeId::Container(container_id("a", "web")), |_| NodeId::Uncontained(peer("a"))]
            }
            ViewKind::Hosts => &[|_| NodeId::Host(peer("a"))],
            ViewKind::Workloads => &[|name| NodeId::Workload(name.into())],
            ViewKind::Pods => &[|name| NodeId::Pod(name.into())],
            ViewKind::Services => {
                &[|name| NodeId::KubernetesService(name.into()), |name| NodeId::Workload(name.into())]
            }
        };
        let of_name =
            |name: &str| own.iter().map(|id| id(name)).chain([NodeId::Service(name.into())]).collect::<Vec<_>>();
        let ids = names.iter().flat_map(|name| of_name(name)).chain([NodeId::InternetIn, NodeId::InternetOut]);
        let ids = ids.chain([NodeId::Unknown([10, 0, 0, 0].into(), 24)]);
        let ids: BTreeSet<NodeId> = ids.collect();
        let texts: BTreeSet<String> = ids.iter().map(ToString::to_string).collect();
        assert_eq!(texts.len(), ids.len(), "{kind:?}");
        for id in ids {
            assert_eq!(NodeId::parse(kind, &id.to_string()).as_ref(), Some(&id), "{kind:?}");
        }
    }
    for text in ["pseudo:unknown:10.0.0.1/24", "pseudo:unknown:10.0.0.0/024", "pseudo:unknown:x", "pseudo:unknown:"] {
        assert_eq!(NodeId::parse(ViewKind::ProcessesByName, text), None, "{text:?}: not a network");
    }
    for text in ["service-", "service-100%", "service-%3b", "name:nginx", "name:", "service-a;b"] {
        assert_eq!(NodeId::parse(ViewKind::ProcessesByName, text), None, "{text:?}: not written by any node");
    }
}

#[test]
fn a_process_with_the_name_of_a_service_is_a_separate_node() {
    let mut writer = with_metrics(&format!("{SHOP}\nprocess 7 service-Buckets"), "");
    know_bucket(&mut writer);
    let view = View::of(&writer.cluster(), ViewKind::ProcessesByName, ViewOptions::default());
    let service = NodeId::Service("Buckets".into());
    let process = NodeId::ProcessName("service-Buckets".into());
    for (text, id) in [("service-Buckets", service), ("name:service-Buckets", process)] {
        assert!(view.node(&id).is_some(), "{text}");
        assert_eq!(view.find(text), Some(id), "{text}");
    }
}

#[test]
fn a_dns_server_is_named_if_it_is_private_or_the_host_uses_it() {
    let mut writer = with_metrics(
        "host a 10.0.0.1/24
         process 1 app
         flow 1 -> 10.0.0.254:53/udp
         flow 1 -> 10.0.0.254:80
         flow 1 -> 203.0.113.1:53/udp
         flow 1 -> 203.0.113.2:53/udp",
        "",
    );
    let mut host = (*writer.cluster().host(&peer("a")).expect("a host").graph.host).clone();
    host.resolvers = [[203, 0, 113, 1].into()].into();
    writer.apply(&peer("a"), [FactChange::put(Fact::Host(host))]);
    assert_snapshot!(draw(&writer.cluster(), ViewKind::Hosts, "").split(" circle").next().unwrap_or_default(), @r#"
    DNS resolver (10.0.0.254) cloud
    DNS resolver (203.0.113.1) cloud
    The Internet (Outbound connections) cloud
    Unknown hosts (10.0.0.0/24) cloud
    a
    "#);
}
