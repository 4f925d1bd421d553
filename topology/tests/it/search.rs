//! The search language: one table with the searches and the nodes that they find.

use std::collections::BTreeMap;

use topology::cluster::ClusterWriter;
use topology::describe::summary::Summary;
use topology::model::fact::{Container, ContainerExit, ContainerHealth, ContainerState, ExitCause, Fact, Mount};
use topology::model::graph::FactChange;
use topology::model::metrics::{ContainerMetrics, ContainerSample, IoRates, MetricBlock, Quantized};
use topology::search::{Search, SearchResult, completions};
use topology::{Cluster, HostLiveness, Timestamp, View, ViewKind, ViewOptions};

use crate::fixture::{NOW, container_id, peer, write};

/// A shop on host `alpha`, and its database on the host `beta.example.com`, which is silent.
const SHOP: &str = "
    host alpha 10.0.0.1/24
    container web 172.17.0.2 image=nginx:1.27 publish=8080:80
    container api 172.17.0.3 image=registry:5000/shop/api:2
    container cache 172.17.0.4 image=redis:7
    container old 172.17.0.20 image=nginx:1.25 state=exited
    process 20 nginx in web listen 80
    process 30 java args java,-jar,shop.jar in api listen 9000
    process 40 redis-server in cache listen 6379
    process 50 sshd listen 22
    flow 20 -> 172.17.0.3:9000
    flow 30 -> 172.17.0.4:6379
    flow 30 -> 10.0.0.2:5432
    flow 30 -> 203.0.113.5:443
    host beta.example.com 10.0.0.2/24
    container db image=postgres:17 network=host
    process 60 postgres in db listen 5432
";

const MINUTE_MS: u64 = 60_000;

fn shop() -> Cluster {
    let mut writer = ClusterWriter::default();
    write(&mut writer, SHOP);
    let alpha = peer("alpha");
    let cluster = writer.cluster();
    let graph = &cluster.host(&alpha).expect("in the text").graph;
    let container =
        |name: &str| Container::clone(graph.containers.get(&container_id("alpha", name)).expect("a container"));
    let label = |name: &str, value: &str| (name.to_owned(), value.to_owned());
    let web = Container {
        created_at: Timestamp(NOW.0 - 5 * MINUTE_MS),
        health: Some(ContainerHealth::Healthy),
        oom_killed: true,
        labels: [label("com.docker.compose.project", "shop"), label("team", "Frontend"), label("env", "prod")].into(),
        ..container("web")
    };
    let api = Container {
        created_at: Timestamp(NOW.0 - 90 * MINUTE_MS),
        health: Some(ContainerHealth::Unhealthy),
        labels: [label("com.docker.compose.project", "shop-dev")].into(),
        env: [("TOKEN".to_owned(), None), ("MODE".to_owned(), Some("fast".to_owned()))].into(),
        ..container("api")
    };
    let cache = Container {
        state: ContainerState::Restarting,
        restart_count: 7,
        last_exit: Some(ContainerExit { at: NOW, code: 137, cause: ExitCause::OutOfMemory }),
        mounts: vec![Mount { target: "/data".into(), source: "cache-data".into(), ..Mount::default() }],
        ..container("cache")
    };
    let rates = |input, output| IoRates { input: Quantized::new(input), output: Quantized::new(output) };
    let of_web = ContainerSample {
        cpu: 7_500,
        memory_kib: 2_097_152,
        memory_max_kib: 8_388_608,
        network: rates(2_100_000, 500),
        ..ContainerSample::default()
    };
    let of_api = ContainerSample {
        cpu: 1_250,
        memory_kib: 524_288,
        memory_max_kib: 600_000,
        disk: rates(0, 30_000),
        ..ContainerSample::default()
    };
    let metrics = ContainerMetrics::of_rows(NOW, [(web.id.prefix(), of_web), (api.id.prefix(), of_api)]);
    writer.apply(&alpha, [web, api, cache].map(Fact::Container).map(FactChange::put));
    writer.add_metrics(&alpha, [MetricBlock::Containers(metrics)]);
    writer.set_life(&peer("beta.example.com"), HostLiveness::Gone { since: Timestamp(NOW.0 - MINUTE_MS) });
    writer.cluster()
}

fn find(cluster: &Cluster, kind: ViewKind, search: &str) -> (View, SearchResult) {
    let view = View::of(cluster, kind, ViewOptions::default());
    let search = Search::parse(search).unwrap_or_else(|error| panic!("{search}: {error}"));
    let result = search.find(&view, cluster, NOW);
    (view, result)
}

/// The labels of the nodes that a search finds, with the reasons.
fn found(cluster: &Cluster, kind: ViewKind, search: &str) -> BTreeMap<String, Vec<String>> {
    let (view, result) = find(cluster, kind, search);
    let label = |id| Summary::of(view.node(id).expect("a node of the view"), cluster, NOW).label;
    result.matches.iter().map(|(id, reasons)| (label(id), reasons.clone())).collect()
}

fn labels(cluster: &Cluster, kind: ViewKind, search: &str) -> String {
    found(cluster, kind, search).into_keys().collect::<Vec<_>>().join(" ")
}

#[test]
fn a_search_finds_containers() {
    let everything = "The Internet api cache db old web";
    let cases = [
        // Words are searched in names, images, hosts, commands, addresses and labels.
        ("", everything),
        ("  ", everything),
        ("web", "web"),
        ("WEB", "web"),
        ("nginx", "old web"),
        ("nginx:1.27", "web"),
        ("registry:5000/shop", "api"),
        ("team=front", "web"),
        ("env=prod", "web"),
        ("beta", "db"),
        ("172.17.0.2", "old web"),
        ("\"172.17.0.2\"", "web"),
        ("616c7068612f776562", "web"),
        ("6562", ""),
        ("nothing", ""),
        ("internet", "The Internet"),
        // Quotes find whole words.
        ("shop", "api web"),
        ("\"shop\"", "api web"),
        ("project:shop", "api web"),
        ("project:\"shop\"", "web"),
        ("stack: shop-dev", "api"),
        ("\"and\"", ""),
        // Words combined.
        ("nginx alpha", "old web"),
        ("nginx and 1.27", "web"),
        ("web or api", "api web"),
        ("nginx 1.27 OR redis", "cache web"),
        ("nginx (1.27 or redis)", "web"),
        ("(web or(api))cache", ""),
        ("nginx -web", "old"),
        ("nginx not web", "old"),
        ("nginx -(web or api)", "old"),
        ("nginx --web", ""),
        ("nginx not -web", "web"),
        // Fields.
        ("name:web", "web"),
        ("Name: web", "web"),
        ("name:nginx", ""),
        ("host:beta", "db"),
        ("host:\"beta\"", "db"),
        ("host:\"beta.example\"", ""),
        ("image:\"nginx\"", "old web"),
        ("state:exited", "old"),
        ("health:healthy", "web"),
        ("label:team=frontend", "web"),
        ("env:mode=fast", "api"),
        ("env:token", "api"),
        ("mount:/data", "cache"),
        ("mount:cache-data", "cache"),
        ("network:host", "db"),
        ("ip:172.17.0.3", "api"),
        ("is:stale", "db"),
        ("stale", "db"),
        ("is:gone", "db"),
        ("is:suspect", ""),
        ("is:trouble", "api cache"),
        ("trouble -unhealthy", "cache"),
        ("\"out of memory\"", "cache"),
        // Numbers.
        ("port:80", "web"),
        ("port:8080", "web"),
        ("port:6379", "cache"),
        ("port:5432", "db"),
        ("port > 5000 port<=6379", "cache db web"), // `web` has two ports, 80 and 8080
        ("restarts:5", "cache"),
        ("restarts:8", ""),
        ("new:10m", "web"),
        ("new:2h", "api web"),
        ("age > 1h", "api"),
        ("cpu > 50%", "web"),
        ("cpu>50", "web"),
        ("cpu:12.5%", "api web"),
        ("cpu < 50 %", "api"),
        ("memory >= 2GB", "web"),
        ("memory > 80%", "api"),
        ("memory <= 25 %", "web"),
        ("network-in > 1mb", "web"),
        ("network-out < 1 KB/s", "web"),
        ("disk-read < 1", "api"),
        ("disk-written:20k", "api"),
        ("memory < 1 gb image:api", "api"),
        // Edges.
        ("talks-to:redis", "api"),
        ("talks-to:api", "web"),
        ("talks-to:port:5432", "api"),
        ("talks-to:(cache or api)", "api web"),
        ("talks-to:internet", "api"),
        ("used-by:api", "The Internet cache db"),
        ("used-by:used-by:web", "The Internet cache db"),
    ];
    let cluster = shop();
    for (search, want) in cases {
        assert_eq!(labels(&cluster, ViewKind::Containers, search), want, "{search}");
    }
}

#[test]
fn a_search_works_in_every_view() {
    let cases = [
        (ViewKind::Hosts, "alpha", "alpha"),
        (ViewKind::Hosts, "stale", "beta"),
        (ViewKind::Hosts, "ip:10.0.0.2", "beta"),
        (ViewKind::Processes, "command:jar", "java"),
        (ViewKind::Processes, "image:nginx", "nginx"),
        (ViewKind::Processes, "container:cache", "redis-server"),
        (ViewKind::Processes, "port:22", "sshd"),
        (ViewKind::Processes, "id:30", "java"),
        (ViewKind::Processes, "new:61m", "java nginx postgres redis-server sshd"),
        // A group has the values of its members.
        (ViewKind::ProcessesByName, "project:\"shop\"", "nginx"),
        (ViewKind::ContainersByImage, "nginx", "nginx"),
        (ViewKind::ContainersByImage, "name:web", "nginx"),
        (ViewKind::ContainersByImage, "state:exited", "nginx"),
        (ViewKind::ContainersByImage, "cpu > 50%", "nginx"),
        (ViewKind::ContainersByImage, "port:9000", "registry:5000/shop/api"),
        (ViewKind::ContainersByHostname, "health:unhealthy", "api"),
    ];
    let cluster = shop();
    for (kind, search, want) in cases {
        assert_eq!(labels(&cluster, kind, search), want, "{search} in {}", kind.id());
    }
}

#[test]
fn stopped_containers_that_the_view_leaves_out_do_not_count_for_their_group() {
    let cluster = shop();
    let running = View::of(&cluster, ViewKind::ContainersByImage, ViewOptions::defaults(ViewKind::ContainersByImage));
    let result = Search::parse("state:exited").expect("correct").find(&running, &cluster, NOW);
    assert_eq!(result.matches.len(), 0);
}

#[test]
fn a_result_says_why_each_node_matches() {
    let cases = [
        ("nginx host:alpha", "web", "image: nginx:1.27, host: alpha"),
        ("cpu > 50% -stale", "web", "cpu: 75%"),
        ("network-in > 1MB/s", "web", "network-in: 2MB/s"),
        ("memory:1GB new:1h", "web", "memory: 2GB, new: 5m"),
        ("redis or trouble", "cache", "image: redis:7"),
        ("unhealthy", "api", "is: trouble (unhealthy)"),
        ("port:5432", "db", "port: 5432"),
        ("talks-to:redis", "api", "talks-to: cache"),
        ("-web", "api", ""),
    ];
    let cluster = shop();
    for (search, node, want) in cases {
        assert_eq!(found(&cluster, ViewKind::Containers, search)[node].join(", "), want, "{search}");
    }
}

#[test]
fn a_result_has_the_nodes_with_the_edges_between_them() {
    let cluster = shop();
    let (view, result) = find(&cluster, ViewKind::Containers, "web or api or old");
    assert_eq!((result.matches.len(), result.hidden), (3, 3));
    let edges: Vec<usize> = result.nodes(&view).iter().map(|node| node.adjacency.len()).collect();
    assert_eq!(edges.iter().sum::<usize>(), 1, "only from web to api");
}

#[test]
fn an_error_names_the_place_and_the_way_out() {
    let long = "x".repeat(2000);
    let many = "x ".repeat(40);
    let deep = "(".repeat(900);
    let cases = [
        ("web or", 7, "a text is missing here, for example web"),
        ("web and ", 9, "a text is missing here, for example web"),
        ("-()", 3, "a text is missing here, for example web"),
        ("größe host:", 12, "a text is missing here, for example host:db1"),
        ("web \"two words", 5, "this quote is not closed: add a \" after the text"),
        ("\"\"", 1, "there is no text between these quotes"),
        ("a (b or c", 3, "this parenthesis is not closed: add a ), or write the text in quotes"),
        ("state:runing", 7, "the values of `state` are created, running, paused, restarting, removing, exited, dead"),
        ("port:http", 6, "a number is needed here, for example port:443"),
        ("port:80/tcp", 6, "a number is needed here, for example port:443"),
        (
            "new:10",
            5,
            "a number of seconds (s), minutes (m), hours (h) or days (d) is needed here, for example new:10m",
        ),
        ("cpu > ", 7, "a number of percent is needed here, for example cpu > 50%"),
        ("memory > 1XB", 10, "a number of B, KB, MB, GB or TB is needed here, for example memory > 1GB"),
        (
            "image > 5",
            7,
            "write this text in quotes, or compare one of these fields: port, new, age, restarts, cpu, memory, \
            network-in, network-out, disk, disk-read, disk-written, requests, errors, latency, load, files",
        ),
        (&long, 1001, "a search has at most 1000 bytes"),
        (&many, 61, "a search has at most 30 terms"),
        (&deep, 31, "a search has at most 30 terms"),
    ];
    for (search, position, problem) in cases {
        let error = Search::parse(search).expect_err(search);
        assert_eq!((error.position, error.problem.as_str()), (position, problem), "{search}");
    }
}

#[test]
fn completion_lists_all_fields_with_their_most_frequent_values() {
    let cluster = shop();
    let view = View::of(&cluster, ViewKind::Containers, ViewOptions::default());
    let fields = completions(&view, &cluster, NOW);
    for field in &fields {
        assert!(Search::parse(field.example).is_ok(), "{}", field.example);
        assert!(field.example.starts_with(field.name), "{}", field.example);
        for value in &field.values {
            let search = format!("{}:\"{value}\"", field.name);
            let result = Search::parse(&search).unwrap_or_else(|error| panic!("{search}: {error}"));
            let is_choice = ["is", "state", "health"].contains(&field.name);
            assert!(is_choice || !result.find(&view, &cluster, NOW).matches.is_empty(), "{search}");
        }
    }
    let values = |name: &str| &fields.iter().find(|field| field.name == name).expect("a field").values;
    assert_eq!(values("host"), &["alpha", "beta", "beta.example.com"]);
    assert_eq!(values("project"), &["shop", "shop-dev"]);
    assert_eq!(values("health"), &["starting", "healthy", "unhealthy"]);
    assert_eq!(values("used-by"), &["api", "web"]);
    assert!(values("port").is_empty() && values("id").is_empty());
}
