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
        ("a client in front", |stack| _ = stack.connect(here("shop/proxy"), here("shop/web")), &["back"]),
        ("a server in back", |stack| _ = stack.connect(here("shop/web"), here("shop/db")), &["front"]),
        ("its one-off container", |stack| _ = stack.connect(here("shop/web:run"), here("shop/db")), &["front"]),
        (
            "by name and by published port",
            |stack| stack.connect(here("shop/web"), here("shop/db")).published_port = Some(81),
            &[],
        ),
        (
            "a Unix socket",
            |stack| stack.connect(here("shop/web"), here("shop/db")).key.protocol = Protocol::Unix,
            &["back"],
        ),
        ("its replicas", |stack| _ = stack.connect(here("shop/web"), here("shop/web")), &[]),
        (
            "a server in back, and the Internet",
            |stack| {
                stack.connect(here("shop/web"), here("shop/db"));
                stack.connect(here("shop/web"), outside());
            },
            &[],
        ),
        (
            "a server in back, and a published port",
            |stack| {
                stack.connect(here("shop/web"), here("shop/db"));
                stack.web = published(stack.web.clone(), "127.0.0.1:81", 80);
            },
            &[],
        ),
        (
            "a container in its namespace",
            |stack| {
                let guest = Container { networks: [].into(), ..service("shop", "guest", 5) };
                stack.facts.push(Fact::Container(Container { network_mode: "container:shop-web-1".into(), ..guest }));
                stack.connect(here("shop/guest"), here("shop/db"));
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
    let udp: Change = |stack| {
        let key = ListenerKey { netns: Netns(2), protocol: Protocol::Udp, address: [0, 0, 0, 0].into(), port: 8125 };
        stack.facts.push(Fact::Listener(Listener { key, v6_only: false, owners: vec![WEB] }));
    };
    let traefik: Change = |stack| {
        stack.label("traefik.enable", "true");
        stack.db.image = "library/traefik:3".into();
    };
    let long_pause: Change = |stack| {
        stack.db.started_at = Some(Timestamp(SINCE.0 + 1000));
        stack.connect(here("shop/db"), outside());
    };
    let cases: [(Change, &str); 13] = [
        (|stack| _ = stack.settings().configured.insert("shop_back".into()), "a fixed address, an alias"),
        (|stack| stack.db.state = ContainerState::Exited(0), "shop/db does not run"),
        (long_pause, "shop/db has run only since"),
        (|stack| stack.label("traefik.docker.network", "shop_back"), "a label or the command of shop/web refers"),
        (|stack| stack.proxy.command = "x --network=shop_back".into(), "a label or the command of shop/proxy refers"),
        (
            |stack| stack.label("com.docker.compose.depends_on", "db:service_started:false"),
            "the settings of shop/web name shop/db",
        ),
        (|stack| stack.db.command = "wget http://web:80/".into(), "the settings of shop/db name shop/web"),
        (traefik, "the settings of shop/web name shop/db"),
        (|stack| stack.interfaces[1].is_subinterface = true, "it is not known to be a bridge"),
        (|stack| _ = stack.connect(End::unknown_client("alpha"), here("shop/web")), "it is unknown which network"),
        (|stack| _ = stack.connect(program(), here("shop/web")), "it is unknown which network"),
        (udp, "shop/web listens on UDP"),
        (|stack| stack.db.started_at = Some(Timestamp(SINCE.0 + 1000)), "shop/db has run only since"),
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
    let over_loopback: Change = |stack| {
        let seen = stack.connect(program(), here("shop/web"));
        (seen.published_port, seen.addresses) = (Some(8080), vec![[127, 0, 1, 1].into()]);
    };
    let cases: [(&str, Change, Option<&str>); 15] = [
        ("a range", |stack| [78, 79].into_iter().for_each(|port| stack.publish(port, Protocol::Tcp)), None),
        ("the same port for UDP", |stack| stack.publish(80, Protocol::Udp), None),
        ("a dynamic port", |stack| stack.settings().has_dynamic_port = true, None),
        ("a manual network", |stack| stack.settings().has_manual_network = true, None),
        ("an old peer", |stack| stack.web.network_settings = None, None),
        ("no client", |_| {}, Some("")),
        ("a container by name", |stack| _ = stack.connect(here("shop/proxy"), here("shop/web")), Some("")),
        ("the host over loopback", over_loopback, Some(r#""127.0.0.1:8080:80/tcp", "127.0.1.1:8080:80/tcp""#)),
        (
            "the host at its address",
            |stack| stack.connect(program(), here("shop/web")).published_port = Some(8080),
            None,
        ),
        ("a container", |stack| stack.connect(here("shop/proxy"), here("shop/web")).published_port = Some(8080), None),
        ("another machine", |stack| _ = stack.connect(outside(), here("shop/web")), None),
        ("many ports", |stack| stack.connect(End::other_addresses(), here("shop/web")).key.port = 0, None),
        ("an unknown client", |stack| _ = stack.connect(End::unknown_client("alpha"), here("shop/web")), None),
        ("UDP", |stack| stack.web.ports[0].protocol = Protocol::Udp, None),
        ("a rootless runtime", |stack| stack.web.user = Some(1000), None),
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
