//! Tests the page with 40 real containers in several Compose projects.

use std::collections::BTreeMap;
use std::fs;

use serde_json::{Value, json};
use testkit::lab;
use testkit::peers::api::label;
use testkit::peers::browser::{self, picture};
use testkit::peers::peer::Peer;
use testkit::runtimes::dockerd::Dockerd;
use testkit::runtimes::image::IMAGE;
use testkit::wait::{ensure, wait_for};

const WEB: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../ui/web");

/// Project, service, number of containers, port, and the services that it uses. Servers come before their clients.
const SERVICES: [(&str, &str, usize, u16, &[&str]); 26] = [
    ("shop", "postgres", 1, 5432, &[]),
    ("shop", "redis", 1, 6379, &[]),
    ("shop", "queue", 1, 5672, &[]),
    ("shop", "search", 1, 9200, &[]),
    ("shop", "payment", 2, 8443, &["postgres"]),
    ("shop", "api", 3, 8080, &["postgres", "redis", "queue", "search", "payment"]),
    ("shop", "web", 3, 3000, &["api", "redis"]),
    ("shop", "worker", 6, 9000, &["postgres", "queue"]),
    ("shop", "mailer", 1, 9000, &["queue"]),
    ("shop", "backup", 1, 9000, &["postgres"]),
    ("shop", "admin", 1, 8080, &[]),
    ("blog", "mariadb", 1, 3306, &[]),
    ("blog", "cache", 1, 11211, &[]),
    ("blog", "site", 2, 80, &["mariadb", "cache"]),
    ("monitoring", "exporter", 3, 9100, &[]),
    ("monitoring", "alerts", 1, 9093, &[]),
    ("monitoring", "logs", 1, 3100, &[]),
    ("monitoring", "metrics", 1, 9090, &["exporter", "alerts", "queue"]),
    ("monitoring", "charts", 1, 3000, &["metrics", "logs"]),
    ("tools", "git", 1, 3000, &[]),
    ("tools", "runner", 2, 9000, &["git"]),
    ("tools", "vault", 1, 8200, &[]),
    ("tools", "docs", 1, 80, &[]),
    ("tools", "vpn", 1, 1194, &[]),
    ("edge", "login", 1, 8080, &[]),
    ("edge", "proxy", 1, 443, &["web", "site", "charts", "git", "login"]),
];

/// A health check that holds a connection for some seconds, and then fails.
const FAILING_CHECK: [&str; 3] =
    ["--health-cmd=sleep 3 | nc -w 3 127.0.0.1 9000; exit 1", "--health-interval=1s", "--health-retries=1"];

/// A database that uses too much memory as soon as the file `/fill` exists.
const DATABASE: &str = "traffic answer 5432 & until busybox rm /fill; do sleep 1; done 2>/dev/null; \
    busybox tail /dev/zero; sleep 1; exit 137";

#[test]
fn the_map_of_a_shop_is_readable_and_responds_to_queries() {
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    let edges = start(&docker);
    let peer = Peer::launch(&host, &[]);
    let api = peer.api();
    api.wait_view("containers?pseudo=hide", |view| {
        let shown = view.edges().iter().filter(|(from, to)| from != to).count();
        ensure(shown == edges, || format!("{shown} of {edges} edges"))
    });
    if std::env::var_os("SCOPE_ACCEPT").is_some() {
        record(&api.json("/api/topology/containers?pseudo=hide").expect("the peer responds"));
    }

    let names =
        SERVICES.map(|(_, name, count, ..)| if count == 1 { name.to_owned() } else { format!("{name} ×{count}") });
    browser::run(browser::script("live-shop.mjs").arg(api.url()).arg(picture("shop.png")).args(names));

    let database = docker.address("shop-postgres-1", "bridge", "IPAddress");
    docker.docker(&["exec", "shop-postgres-1", "sh", "-c", "echo >/fill"]);
    for client in ["shop-api-1", "shop-payment-1", "shop-worker-1"] {
        let retry = format!("while sleep 1; do nc -w 1 {database} 5432 -e true; done");
        docker.docker(&["exec", "--detach", client, "sh", "-c", &retry]);
    }
    wait_for("the clients of the dead database", || {
        let problems = api.json("/api/problems")?;
        let problem = &problems["problems"][0];
        let has_all_edges = problem["edges"].as_array().is_some_and(|all| all.len() == 3);
        ensure(has_all_edges && problem["severity"] == "critical", || problems.to_string())
    });
    browser::run(browser::script("live-outage.mjs").arg(api.url()).arg(picture("outage.png")));
}

/// Starts all containers, and returns the number of edges between them.
fn start(docker: &Dockerd) -> usize {
    let mut addresses: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    let mut edges = 0;
    for (project, service, count, port, uses) in SERVICES {
        let servers: Vec<String> = uses.iter().flat_map(|server| addresses[server].clone()).collect();
        let client = if servers.is_empty() { String::new() } else { format!("traffic hold 1 {} &", servers.join(" ")) };
        let script =
            if service == "postgres" { DATABASE.into() } else { format!("{client} exec traffic answer {port}") };
        let labels = [("project", project), ("service", service)]
            .map(|(name, value)| format!("--label=com.docker.compose.{name}={value}"));
        let options: &[&str] = match service {
            "mailer" => &FAILING_CHECK,
            "postgres" => &["--memory=48m"],
            _ => &[],
        };
        docker.docker(&["tag", IMAGE, service]);
        for number in 1..=count {
            let name = format!("{project}-{service}-{number}");
            docker.docker(
                &[
                    &["run", "--detach", "--name", &name, &labels[0], &labels[1]],
                    options,
                    &[service, "sh", "-c", &script],
                ]
                .concat(),
            );
            addresses
                .entry(service)
                .or_default()
                .push(format!("{}:{port}", docker.address(&name, "bridge", "IPAddress")));
        }
        edges += count * servers.len();
    }
    edges
}

/// Stores the parts of a view that the layout depends on. The tests of the page measure the quality of this map.
fn record(view: &Value) {
    let nodes = view["nodes"].as_object().expect("a view has nodes");
    let line = |node: &Value| {
        let list = |field: &str| node[field].as_array().into_iter().flatten();
        let servers: Vec<&str> = list("adjacency").filter_map(Value::as_str).map(|id| label(&nodes[id])).collect();
        let compose: Vec<&Value> =
            list("metadata").filter(|row| row["id"] == "compose_project" || row["id"] == "compose_service").collect();
        let image = &node["parents"][0];
        json!({ "id": label(node), "rank": node["rank"], "adjacency": servers, "metadata": compose, "parents": [image] }).to_string()
    };
    let lines: Vec<String> = nodes.values().map(line).collect();
    fs::write(format!("{WEB}/tests/maps/shop.json"), format!("[\n{}\n]\n", lines.join(",\n")))
        .expect("the source is writable");
}
