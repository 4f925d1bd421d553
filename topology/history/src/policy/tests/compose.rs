//! The service `web` is in the networks `front`, which has its default route, and `back`. `proxy` is in `front`, and `db` in `back`.

use super::*;

struct Stack {
    web: Container,
    proxy: Container,
    db: Container,
    /// The interfaces of `web`.
    interfaces: [InterfaceAddress; 2],
    facts: Vec<Fact>,
    relations: Vec<SeenRelation>,
}

const WEB: ProcessId = ProcessId { pid: 2, start: 0 };

impl Stack {
    fn new() -> Self {
        let member = |name, number, nets: &[u8]| Container {
            networks: nets
                .iter()
                .map(|&net| {
                    (if net == 18 { "shop_front" } else { "shop_back" }.into(), vec![[172, net, 0, number].into()])
                })
                .collect(),
            init_pid: Some(number.into()),
            ..service("shop", name, number)
        };
        let [front, back] = [18, 19].map(|net| InterfaceAddress::new("eth", [172, net, 0, 2].into(), 16));
        Self {
            web: member("web", 2, &[18, 19]),
            proxy: member("proxy", 3, &[18]),
            db: member("db", 4, &[19]),
            interfaces: [InterfaceAddress { has_default_route: true, ..front }, back],
            facts: Vec::new(),
            relations: Vec::new(),
        }
    }

    fn connect(&mut self, client: End, server: End) -> &mut SeenRelation {
        self.relations.push_mut(seen(client, server, 80, &[]))
    }

    fn label(&mut self, name: &str, value: &str) {
        self.web.labels.insert(name.into(), value.into());
    }

    fn settings(&mut self) -> &mut NetworkSettings {
        self.web.network_settings.as_mut().unwrap()
    }

    fn publish(&mut self, container_port: u16, protocol: Protocol) {
        self.web.ports.push(Port { container_port, protocol, published: "127.0.0.1:1".parse().ok() });
    }

    fn policy(self) -> String {
        let netns = Netns(2);
        let process = Process { netns: Some(netns), container: Some(self.web.id.clone()), ..Process::new(WEB) };
        let facts = [Fact::Process(process), Fact::Namespace(Namespace { netns, networks: self.interfaces.into() })];
        let facts = [self.web, self.proxy, self.db].map(Fact::Container).into_iter().chain(facts).chain(self.facts);
        let [policy, _] = policies(&cluster_of(facts), self.relations, &[]);
        policy
    }
}

type Change = fn(&mut Stack);

fn outside() -> End {
    End::outside("203.0.113.9")
}

fn program() -> End {
    End::of_program("alpha", "curl")
}

#[test]
fn a_service_leaves_only_networks_that_no_relation_needs() {
    let cases: [(&str, Change, &[&str]); 10] = [
        ("no traffic: the last network stays", |_| {}, &["back"]),
        ("a client in front", |it| _ = it.connect(here("shop/proxy"), here("shop/web")), &["back"]),
        ("a server in back", |it| _ = it.connect(here("shop/web"), here("shop/db")), &["front"]),
        ("its one-off container", |it| _ = it.connect(here("shop/web:run"), here("shop/db")), &["front"]),
        (
            "by name and by published port",
            |it| it.connect(here("shop/web"), here("shop/db")).published_port = Some(81),
            &[],
        ),
        ("a Unix socket", |it| it.connect(here("shop/web"), here("shop/db")).key.protocol = Protocol::Unix, &["back"]),
        ("its replicas", |it| _ = it.connect(here("shop/web"), here("shop/web")), &[]),
        (
            "a server in back, and the Internet",
            |it| {
                it.connect(here("shop/web"), here("shop/db"));
                it.connect(here("shop/web"), outside());
            },
            &[],
        ),
        (
            "a server in back, and a published port",
            |it| {
                it.connect(here("shop/web"), here("shop/db"));
                it.web = published(it.web.clone(), "127.0.0.1:81", 80);
            },
            &[],
        ),
        (
            "a container in its namespace",
            |it| {
                let guest = Container { networks: [].into(), ..service("shop", "guest", 5) };
                it.facts.push(Fact::Container(Container { network_mode: "container:shop-web-1".into(), ..guest }));
                it.connect(here("shop/guest"), here("shop/db"));
            },
            &["front"],
        ),
    ];
    for (what, change, want) in cases {
        let mut stack = Stack::new();
        change(&mut stack);
        let policy = stack.policy();
        let left: Vec<&str> = policy.lines().filter_map(|line| line.trim().strip_suffix(": !reset null")).collect();
        assert_eq!(left, want, "{what}\n{policy}");
    }
}

#[test]
fn a_network_without_traffic_stays_if_it_can_be_needed() {
    let udp: Change = |it| {
        let key = ListenerKey { netns: Netns(2), protocol: Protocol::Udp, address: [0, 0, 0, 0].into(), port: 8125 };
        it.facts.push(Fact::Listener(Listener { key, v6_only: false, owners: vec![WEB] }));
    };
    let traefik: Change = |it| {
        it.label("traefik.enable", "true");
        it.db.image = "library/traefik:3".into();
    };
    let long_pause: Change = |it| {
        it.db.started_at = Some(Timestamp(SINCE.0 + 1000));
        it.connect(here("shop/db"), outside());
    };
    let cases: [(Change, &str); 13] = [
        (|it| _ = it.settings().configured.insert("shop_back".into()), "a fixed address, an alias"),
        (|it| it.db.state = ContainerState::Exited(0), "shop/db does not run"),
        (long_pause, "shop/db has run only since"),
        (|it| it.label("traefik.docker.network", "shop_back"), "a label or the command of shop/web refers"),
        (|it| it.proxy.command = "x --network=shop_back".into(), "a label or the command of shop/proxy refers"),
        (
            |it| it.label("com.docker.compose.depends_on", "db:service_started:false"),
            "the settings of shop/web name shop/db",
        ),
        (|it| it.db.command = "wget http://web:80/".into(), "the settings of shop/db name shop/web"),
        (traefik, "the settings of shop/web name shop/db"),
        (|it| it.interfaces[1].is_subinterface = true, "it is not known to be a bridge"),
        (|it| _ = it.connect(End::unknown_client("alpha"), here("shop/web")), "it is unknown which network"),
        (|it| _ = it.connect(program(), here("shop/web")), "it is unknown which network"),
        (udp, "shop/web listens on UDP"),
        (|it| it.db.started_at = Some(Timestamp(SINCE.0 + 1000)), "shop/db has run only since"),
    ];
    for (change, why) in cases {
        let mut stack = Stack::new();
        stack.connect(here("shop/proxy"), here("shop/web"));
        change(&mut stack);
        let policy = stack.policy();
        assert!(policy.contains(&format!("# web keeps the network shop_back: {why}")), "{why}\n{policy}");
        assert!(!policy.contains("!reset"), "{why}\n{policy}");
    }
}

#[test]
fn a_port_is_published_only_where_its_clients_need_it() {
    let over_loopback: Change = |it| {
        let seen = it.connect(program(), here("shop/web"));
        (seen.published_port, seen.addresses) = (Some(8080), vec![[127, 0, 1, 1].into()]);
    };
    let cases: [(&str, Change, Option<&str>); 15] = [
        ("a range", |it| [78, 79].into_iter().for_each(|port| it.publish(port, Protocol::Tcp)), None),
        ("the same port for UDP", |it| it.publish(80, Protocol::Udp), None),
        ("a dynamic port", |it| it.settings().has_dynamic_port = true, None),
        ("a manual network", |it| it.settings().has_manual_network = true, None),
        ("an old peer", |it| it.web.network_settings = None, None),
        ("no client", |_| {}, Some("")),
        ("a container by name", |it| _ = it.connect(here("shop/proxy"), here("shop/web")), Some("")),
        ("the host over loopback", over_loopback, Some(r#""127.0.0.1:8080:80/tcp", "127.0.1.1:8080:80/tcp""#)),
        ("the host at its address", |it| it.connect(program(), here("shop/web")).published_port = Some(8080), None),
        ("a container", |it| it.connect(here("shop/proxy"), here("shop/web")).published_port = Some(8080), None),
        ("another machine", |it| _ = it.connect(outside(), here("shop/web")), None),
        ("many ports", |it| it.connect(End::other_addresses(), here("shop/web")).key.port = 0, None),
        ("an unknown client", |it| _ = it.connect(End::unknown_client("alpha"), here("shop/web")), None),
        ("UDP", |it| it.web.ports[0].protocol = Protocol::Udp, None),
        ("a rootless runtime", |it| it.web.user = Some(1000), None),
    ];
    for (what, change, want) in cases {
        let mut stack = Stack::new();
        stack.web = published(stack.web, "0.0.0.0:8080", 80);
        change(&mut stack);
        let policy = stack.policy();
        let ports = policy.lines().find_map(|line| line.strip_prefix("    ports: !override [")?.strip_suffix(']'));
        assert_eq!(ports, want, "{what}\n{policy}");
    }
}

#[test]
fn each_suggestion_has_its_evidence_and_its_period() {
    let mut stack = Stack::new();
    for (at, port) in [("0.0.0.0:8080", 80), ("[::]:8080", 80), ("0.0.0.0:9090", 90), ("[::1]:9100", 91)] {
        stack.web = published(stack.web, at, port);
    }
    stack.connect(outside(), here("shop/web"));
    insta::assert_snapshot!(stack.policy().split_once("---\n").unwrap().1, @r#"
    # Project shop on alpha
    services:
      web:
        networks:
          # No connection in shop_back from 2026-11-22T09:30:00Z to 2026-11-23T09:30:00Z. Its other members: shop/db.
          back: !reset null
        # Nobody has used the published port 90/tcp from 2026-11-22T09:30:00Z to 2026-11-23T09:30:00Z.
        ports: !override ["8080:80/tcp", "[::1]:9100:91/tcp"]
        expose: ["90/tcp"]
    "#);
}
