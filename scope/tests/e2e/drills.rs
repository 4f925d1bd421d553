//! Breaks an application in three independent ways at once. Each cause must be one critical problem, until it is repaired.

use std::time::Duration;

use serde_json::Value;
use testkit::hosts::sockets::Awaited;
use testkit::lab;
use testkit::peers::peer::Peer;
use testkit::runtimes::dockerd::Dockerd;
use testkit::runtimes::image::TRAFFIC;
use testkit::servers::scripted_dns::{Reply, serve};
use testkit::wait::{ensure, wait_for};

use crate::queries::{ask, wait_line};

/// Longest wait for a diagnosis, or for its end.
const PROBLEM_BOUND: Duration = Duration::from_secs(150);

/// Each server with its client.
const PAIRS: [(&str, &str); 3] = [("db", "api"), ("payment", "checkout"), ("cache", "worker")];

/// The subject of each problem, a part of its summary, and the workloads that it affects.
const CAUSES: [(&str, &str, &str); 3] = [
    ("shop/cache", "was stopped on request", r#"["shop/worker"]"#),
    ("shop/db", "was killed: out of memory (limit 16 MB)", r#"["shop/api"]"#),
    ("shop/payment", "connections time out", r#"["shop/checkout"]"#),
];

#[test]
fn three_outages_are_three_problems_with_their_causes() {
    let lab = lab!();
    let host = lab.host("alpha");
    // Docker forwards the name of a container that does not run.
    serve(53, |_| Some(Reply::default()));
    let docker = Dockerd::start(&host);
    let peer = Peer::launch(&host, &[]);
    peer.api().wait_source("ebpf", &["ok"]);
    docker.docker(&["network", "create", "shop"]);
    let run = |name: &str, script: &str| {
        let service = format!("--label=com.docker.compose.service={name}");
        let options = ["--network=shop", "--memory=16m", "--label=com.docker.compose.project=shop", &service];
        docker.run(name, &options, &["sh", "-c", script]);
    };
    // Docker can miss a kill that ends the container at once. So the first process ends later, as a supervisor does.
    let fill_memory = "until busybox rm /go; do sleep 1; done 2>/dev/null; busybox tail /dev/zero; sleep 1; exit 137";
    for (server, client) in PAIRS {
        run(server, &format!("trap exit TERM; {TRAFFIC} serve 80 & {fill_memory}"));
        docker.wait_socket(server, Awaited::Listener(80));
        run(client, &format!("while sleep 1; do nc -w 1 {server} 80 -e true; done"));
    }
    for (server, client) in PAIRS {
        wait_line(&host, "ports", &[], &[&format!("shop/{server}"), &format!("shop/{client}")]);
    }
    let critical = || {
        let response: Value = serde_json::from_str(&ask(&host, "problems", &["--json"]).rows).expect("JSON");
        let mut problems = response["problems"].as_array().expect("a list").clone();
        problems.retain(|problem| problem["severity"] == "critical");
        problems.sort_by_key(|problem| problem["subject"].to_string());
        problems
    };

    docker.docker(&["exec", "db", "sh", "-c", "echo >/go"]);
    docker.docker(&["stop", "cache"]);
    let pid = docker.engine().inspect("payment")["State"]["Pid"].to_string();
    let firewall = |rules| host.run("nsenter", &["--net", "--target", &pid, "nft", rules]);
    firewall("table ip drill { chain in { type filter hook input priority 0; tcp dport 80 drop; }; }");
    wait_for("the causes", PROBLEM_BOUND, || {
        let found = critical();
        let is_right = |(problem, (subject, summary, affected)): (&Value, (&str, &str, &str))| {
            let [text, names] = ["summary", "affected"].map(|field| problem[field].to_string());
            problem["subject"] == subject && text.contains(summary) && names == affected
        };
        ensure(found.len() == CAUSES.len() && found.iter().zip(CAUSES).all(is_right), || {
            ask(&host, "problems", &[]).rows
        })
    });
    wait_line(&host, "problems", &[], &["CRITICAL", "shop/db was killed", "shop/api cannot reach it"]);

    docker.docker(&["start", "db", "cache"]);
    firewall("delete table ip drill");
    wait_for("the recovery", PROBLEM_BOUND, || {
        let found = critical();
        ensure(found.is_empty(), || format!("{found:#?}"))
    });
}
