//! Real clients in containers send known numbers of requests to real servers.

use std::fs;

use rustix::process::Signal;
use serde_json::{Value, json};
use testkit::hosts::host::Host;
use testkit::hosts::sockets::Awaited;
use testkit::lab;
use testkit::peers::mesh::Mesh;
use testkit::runtimes::dockerd::Dockerd;
use testkit::servers::tls::CertificateAuthority;
use testkit::wait::{ensure, wait_for};

const NGINX: &str = "daemon off; pid /tmp/pid; user root; events {} http { access_log off; keepalive_requests 100000;
    client_body_temp_path /tmp; proxy_temp_path /tmp; fastcgi_temp_path /tmp; uwsgi_temp_path /tmp; scgi_temp_path /tmp;
    server { listen 80 deferred; listen 81; listen 443 ssl; listen 444 ssl; listen 445 ssl http2;
        ssl_certificate /run/tls.crt; ssl_certificate_key /run/tls.key; ssl_protocols TLSv1.3;
        location /ok { return 200 ok; } location /missing { return 404; } location /broken { return 500; } } }";

/// The name, the options, the ports and the script of each server.
const SERVERS: [(&str, &str, &[u16], &str); 4] = [
    ("nginx", "--volume=/run:/run:ro", &[80, 81, 443, 444, 445], "exec nginx -e stderr -c /run/nginx.conf"),
    ("redis", "--user=65534", &[6379], "exec -a redis-server redis-check-rdb --protected-mode no --save ''"),
    (
        "mariadb",
        "--user=65534",
        &[3306],
        "exec mariadbd --no-defaults -h /tmp --socket /tmp/socket --skip-grant-tables --skip-name-resolve --skip-innodb \
         --default-storage-engine=memory",
    ),
    (
        "postgres",
        "--user=65534",
        &[5432],
        "initdb --no-sync -U postgres /tmp/db; echo host all all all trust > /tmp/db/pg_hba.conf; exec postgres -D /tmp/db -h '*' -k /tmp",
    ),
];

/// Starts a container that has the programs of this machine.
fn run(docker: &Dockerd, name: &str, options: &[String], script: &str) {
    let shared =
        ["/usr", "/lib", "/lib64", "/etc/passwd", "/etc/group"].into_iter().filter(|path| fs::metadata(path).is_ok());
    let mounts = Vec::from_iter(shared.map(|path| format!("--volume={path}:{path}:ro")));
    let options = mounts.iter().chain(options).map(String::as_str).chain(["--tmpfs=/tmp:uid=65534"]);
    let script =
        format!("exec 2>&1; programs=(/usr/lib/postgresql/*/bin); PATH=$programs:/usr/sbin:/usr/bin; {script}");
    docker.run(name, &Vec::from_iter(options), &["/usr/bin/bash", "-c", &script]);
}

/// The script that sends 200 requests to a port of `$SERVER`, and what scope must show.
fn client(port: u16) -> (String, Value) {
    let curl = |flags: &str, scheme: &str| {
        let base = format!("{scheme}://$SERVER:{port}");
        format!(r#"curl -sk {flags} "{base}/ok?[1-170]" "{base}/missing?[1-10]" "{base}/broken?[1-20]""#)
    };
    let lines = |good: &str, bad: &str| format!("{{ yes '{good}' | head -180; yes '{bad}' | head -20; }}");
    let close = "-H 'Connection: close'";
    let queries = lines("select 1;", "select nothing;");
    let counted = |protocol: &str, errors: Value| json!({ "protocol": protocol, "total": 200, "totalErrors": errors });
    match port {
        80 => (curl(close, "http"), counted("http", 20.into())),
        81 => (curl("", "http"), counted("http", 20.into())),
        443 => (curl("", "https"), counted("tls", Value::Null)),
        444 => (curl(close, "https"), counted("tls", Value::Null)),
        445 => (curl("--parallel --parallel-max 10", "https"), json!({ "protocol": "multiplexed" })),
        3306 => (format!("{queries} | mariadb --no-defaults -f -h $SERVER"), counted("mysql", 20.into())),
        5432 => (format!("{queries} | psql -h $SERVER -U postgres"), counted("postgres", 20.into())),
        _ => {
            let command = |count, text| format!("redis-cli -h $SERVER -r {count} {text}");
            (format!("{}; {}", command(180, "PING"), command(20, "GET")), counted("redis", 20.into()))
        }
    }
}

#[test]
fn requests_and_errors_of_real_servers_are_counted_and_survive_a_killed_peer() {
    let lab = lab!();
    check_real_servers(Vec::from(["alpha", "beta"].map(|name| lab.host(name))), "ok", 1);
}

/// Part of `make test-all`. The kernel itself still has BTF here; `kernels::without_btf` boots one that has none.
mod without_btf {
    use super::*;

    #[test]
    fn the_same_requests_are_counted() {
        let lab = lab!();
        let hosts = Vec::from(["alpha", "beta"].map(|name| lab.host(name)));
        hosts.iter().for_each(|host| _ = host.run("mount", &["-t", "tmpfs", "tmpfs", "/sys/kernel/btf"]));
        // Without the tracer, the process is known only for some connections of a client.
        check_real_servers(hosts, "degraded", 2);
    }
}

/// `state` is that of the source `requests`. The requests of a client to one port are in at most `relations_max` relations.
fn check_real_servers(hosts: Vec<Host>, state: &str, relations_max: usize) {
    let [alpha, beta] = [0, 1].map(|at| Dockerd::start(&hosts[at]));
    let address = hosts[1].address();
    let tls = CertificateAuthority::new().issue(hosts[1].address());
    for (name, text) in [("nginx.conf", NGINX), ("tls.crt", &tls.certificate), ("tls.key", &tls.key)] {
        fs::write(hosts[1].namespaces().path(&format!("/run/{name}")), text).expect("/run has room");
    }
    let mut mesh = Mesh::on(hosts, &[]);
    for (name, option, ports, script) in SERVERS {
        let published = ports.iter().map(|port| format!("--publish={port}:{port}"));
        run(&beta, name, &Vec::from_iter(published.chain([option.to_owned()])), script);
    }
    SERVERS.iter().for_each(|(name, _, ports, _)| beta.wait_socket(name, Awaited::Listener(ports[0])));
    mesh.wait_met();
    mesh.peers.iter().for_each(|peer| _ = peer.api().wait_source("requests", &[state]));

    let cases = || SERVERS.iter().flat_map(|(name, _, ports, _)| ports.iter().map(move |port| (*name, *port)));
    let routes = [("bridge", &beta), ("published", &beta), ("remote", &alpha)];
    for (route, docker) in routes {
        let step = |(name, port)| {
            let server =
                if route == "bridge" { beta.address(name, "bridge", "IPAddress") } else { address.to_string() };
            format!("SERVER={server}; {}; ", client(port).0)
        };
        run(docker, route, &[], &format!("{}exec sleep 100000", String::from_iter(cases().map(step))));
    }
    let api = mesh.peers[0].api();
    let check = |route: &str, name: &str, port: u16| {
        let view = api.view("containers")?;
        let id = |node: &Value| node["id"].as_str().unwrap_or_default().to_owned();
        let edge = api.edge("containers", &id(view.find(route)?), &id(view.find(name)?))?;
        let want = client(port).1;
        let relations = edge["relations"].as_array().into_iter().flatten().filter(|relation| relation["port"] == port);
        let found = Vec::from_iter(relations.filter_map(|relation| relation.get("requests")));
        let sum = |field: &str| found.iter().map(|requests| requests[field].as_u64()).sum::<Option<u64>>();
        let is_right = (1..=relations_max).contains(&found.len())
            && found.iter().all(|requests| requests["protocol"] == want["protocol"])
            && ["total", "totalErrors"].into_iter().all(|field| sum(field) == want[field].as_u64());
        ensure(is_right, || json!(found).to_string())
    };
    // The edges disappear 45 seconds after their last connection, so each is checked while the clients go on to the next port.
    let mut open = Vec::from_iter(routes.iter().flat_map(|(route, _)| cases().map(move |case| (*route, case))));
    while !open.is_empty() {
        wait_for("the requests to one more port", || {
            let before = open.len();
            let mut errors = Vec::new();
            open.retain(|(route, (name, port))| {
                let Err(error) = check(route, name, *port) else { return false };
                errors.push(format!("{route} to port {port}: {error}"));
                true
            });
            ensure(open.len() < before, || errors.join("\n"))
        });
    }

    for peer in &mut mesh.peers {
        peer.process().signal(Signal::KILL);
        peer.process().wait_exit();
    }
    assert_eq!(mesh.hosts[0].run("curl", &["-s", &format!("http://{address}/ok")]), "ok");
}
