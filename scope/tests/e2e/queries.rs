//! Tests the commands that ask all hosts about their history.

use std::net::TcpListener;

use serde_json::Value;
use testkit::hosts::host::Host;
use testkit::hosts::lab::ip;
use testkit::lab;
use testkit::logs::Log;
use testkit::peers::mesh::Mesh;
use testkit::peers::peer::{self, Peer};
use testkit::process::Process;
use testkit::runtimes::dockerd::Dockerd;
use testkit::runtimes::image::TRAFFIC;
use testkit::wait::{ensure, wait_for};

/// An address in the Internet. The lab's router has it.
const OUTSIDE: &str = "203.0.113.9";

/// A new table reports no connection as new for 10 s after its probe has first seen connections.
const WARM_UP_SECONDS: i64 = 12;

/// Exit code of an incomplete response.
const INCOMPLETE: i32 = 3;

/// The services `web` and `db` run on beta. All queries are asked on alpha, whose container `client` uses `web`.
#[test]
fn a_peer_responds_to_queries_about_the_history_of_all_hosts() {
    let lab = lab!();
    let hosts = ["alpha", "beta"].map(|name| lab.host(name));
    let [alpha, beta] = &hosts;
    let [on_alpha, on_beta] = hosts.each_ref().map(Dockerd::start);
    ip(&format!("address add {OUTSIDE}/32 dev lab0"));
    let _outside = TcpListener::bind((OUTSIDE, 443)).expect("the lab has the address");
    on_beta.docker(&["network", "create", "shop"]);
    run_service(&on_beta, "db", &[], 5432);
    run_service(&on_beta, "web", &["--publish", "8080:80"], 80);
    let mut peers = Mesh::launch_on(&hosts, &[]);
    // Only eBPF sees short connections with their process.
    for (peer, host) in peers.iter().zip(["alpha", "beta"]) {
        wait_for("eBPF", || {
            let source = peer.api().source_of(host, "ebpf")?;
            ensure(source["state"] == "ok", || source.to_string())
        });
        peer.api().wait_view("containers", |view| view.has(&["web", "db"]));
    }
    wait_for_tables(alpha, 2, WARM_UP_SECONDS);
    // The command also prints recent changes, so it does not matter when it has connected.
    let follow = |name: &str, flags: &[&str]| {
        let log = Log::create(name);
        let mut command = peer::command(alpha, "changes");
        command.arg("--follow").args(flags).stdout(log.writer()).stderr(log.writer());
        (log, Process::spawn(command))
    };
    let (events, _all) = follow("changes", &[]);
    let (destinations, _outside) = follow("destinations", &["--new-outside"]);

    // Each of these processes lives for some milliseconds.
    let db = on_beta.address("db", "shop", "IPAddress");
    for target in [format!("{db}:5432"), format!("{OUTSIDE}:443")] {
        on_beta.docker(&["exec", "web", TRAFFIC, "check", &target]);
    }
    on_alpha.run_client("client", &[], &beta.address().to_string(), 8080);
    wait_line(alpha, "changes", &["--new-outside"], &["beta/shop/web", TRAFFIC, OUTSIDE, "443/tcp"]);
    wait_line(alpha, "changes", &[], &["new connection", "beta/shop/web", "to beta/shop/db 5432/tcp"]);
    wait_line(alpha, "changes", &[], &["new connection", "alpha/client", "to beta/shop/web 80/tcp"]);

    on_beta.docker(&["rm", "--force", "db"]);
    run_service(&on_beta, "db", &["--env=DB_PASSWORD=other", "--pids-limit=99"], 5432);
    wait_line(
        alpha,
        "changes",
        &[],
        &["replaced", "beta/shop/db", "variables added: DB_PASSWORD; process limit none → 99"],
    );
    wait_for("the event", || has_line(&events.text(), &["replaced", "beta/shop/db"]));
    assert_eq!(events.text().matches("alpha/client  to beta/shop/web 80/tcp").count(), 1);
    wait_for("the destination", || has_line(&destinations.text(), &["beta/shop/web", OUTSIDE]));
    assert!(!destinations.text().contains("beta/shop/db"), "{}", destinations.text());

    let week = ask(alpha, "changes", &["--since", "7d"]);
    assert!(week.code == 0 && week.notes.contains("but the query needs 7 d"), "{week:?}");

    drop(peers.pop());
    let without_beta = ask(alpha, "changes", &["--since", "1h"]);
    assert!(
        without_beta.code == INCOMPLETE && without_beta.notes.contains("no response from beta"),
        "{without_beta:?}"
    );
    assert!(without_beta.rows.contains("alpha/client"), "{without_beta:?}");
    wait_for("the note", || has_line(&events.text(), &["no response from beta"]));
    wait_line(alpha, "changes", &[], &["host lost  ", "  beta  ", "seen from alpha"]);
}

#[test]
fn changes_keep_the_causes_that_docker_reports() {
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    let peer = Peer::launch(&host, &[]);
    // Containers that are older than the table are no changes.
    peer.api().wait_source("docker", &["ok"]);
    wait_for_tables(&host, 1, 1);
    let on_request = |then: &str| format!("until busybox rm /go; do sleep 1; done 2>/dev/null; {then}");
    docker.run("crashing", &["--restart=always"], &["sh", "-c", &on_request("exit 3")]);
    docker.run("job", &["--rm"], &["sh", "-c", &on_request("exit 4")]);
    // Docker can miss a kill that ends the container at once. So the first process ends later, as a supervisor does.
    docker.run("hungry", &["--memory=16m"], &["sh", "-c", &on_request("busybox tail /dev/zero; sleep 1; exit 137")]);
    docker.run("worker", &["--memory=16m"], &["sh", "-c", &on_request("busybox tail /dev/zero; sleep 100000")]);
    let names = ["crashing", "job", "hungry", "worker"];
    for name in names {
        wait_line(&host, "changes", &[], &["created", name]);
        docker.docker(&["exec", "--detach", name, "sh", "-c", "echo >/go"]);
    }
    // Docker refuses to update a container while it exits.
    wait_line(&host, "changes", &[], &["restarted", "crashing", "by its restart policy"]);
    docker.docker(&["update", "--cpus=0.5", "crashing"]);
    docker.docker(&["network", "create", "back"]);
    docker.docker(&["network", "connect", "back", "worker"]);
    wait_line(&host, "ps", &["is:trouble"], &["hungry", "Exited (137), out of memory"]);
    docker.docker(&["start", "hungry"]);
    peer.api().wait_view("containers", |view| view.has(&["hungry"]));
    for row in [
        ["stopped", "crashing", "exit code 3"],
        ["stopped", "job", "exit code 4"],
        ["stopped", "hungry", "exit code 137, out of memory (limit 16 MB)"],
        ["out of memory", "worker", "a process was killed"],
        ["updated", "crashing", "CPU limit none → 0.5"],
        ["updated", "worker", "networks added: back"],
    ] {
        wait_line(&host, "changes", &[], &row);
    }
    let in_trouble = ask(&host, "ps", &["--all", "is:trouble"]).rows;
    assert!(!names.iter().any(|name| in_trouble.contains(name)), "{in_trouble}");
}

/// Starts a server with the labels of a service of the Compose project `shop`.
fn run_service(docker: &Dockerd, name: &str, options: &[&str], port: u16) {
    let service = format!("com.docker.compose.service={name}");
    let own = ["--network", "shop", "--label", "com.docker.compose.project=shop", "--label", &service];
    docker.run_server(name, &[&own, options].concat(), port);
}

/// Waits until the tables of this many hosts respond, and have recorded for some more seconds.
fn wait_for_tables(host: &Host, hosts: u32, seconds: i64) {
    let start = jiff::Timestamp::now().as_second();
    wait_for("the tables of all hosts", || {
        let response: Value =
            serde_json::from_str(&ask(host, "changes", &["--json"]).rows).map_err(|error| error.to_string())?;
        let second = |field: &str| Some(response[field].as_str()?.parse::<jiff::Timestamp>().ok()?.as_second());
        let known_since = second("knownSince").filter(|second| *second > 0);
        let age = second("time").zip(known_since).map(|(now, since)| now - since.max(start));
        ensure(response["hosts"] == hosts && age >= Some(seconds), || response.to_string())
    });
}

/// The result of a command.
#[derive(Debug)]
pub(crate) struct Printed {
    pub(crate) code: i32,
    pub(crate) rows: String,
    pub(crate) notes: String,
}

pub(crate) fn ask(host: &Host, command: &str, flags: &[&str]) -> Printed {
    let output = peer::run(host, command, flags);
    let [rows, notes] = [output.stdout, output.stderr].map(|text| String::from_utf8_lossy(&text).into_owned());
    Printed { code: output.status.code().expect("no signal"), rows, notes }
}

/// Repeats a command until one line of its output contains all `parts`. Returns the output.
#[track_caller]
pub(crate) fn wait_line(host: &Host, command: &str, flags: &[&str], parts: &[&str]) -> String {
    wait_for(&format!("scope {command} {flags:?}"), || {
        let Printed { rows, notes, .. } = ask(host, command, flags);
        has_line(&rows, parts).map_err(|why| why + &notes)?;
        Ok(rows)
    })
}

fn has_line(text: &str, parts: &[&str]) -> Result<(), String> {
    let has_all = |line: &str| parts.iter().all(|part| line.contains(part));
    ensure(text.lines().any(has_all), || format!("no line with {parts:?} in\n{text}"))
}
