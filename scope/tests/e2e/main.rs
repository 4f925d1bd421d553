//! End-to-end tests: the real `scope` program on several hosts, with Docker daemons, containers that connect to each other,
//! and a browser.
//!
//! Each test creates its own network and hosts from namespaces (the crate `testkit`). This needs root and the packages that `make
//! setup` installs. `cargo test` does not run these tests. `make e2e` does, `make e2e NAME=published` runs only the tests whose names
//! contain `published`, and `make test` those in `quick.txt`. The logs and screenshots of a run remain in `target/e2e/`.

mod changed_settings;
mod clock;
mod command_line;
mod containers;
mod controls;
mod cross_host;
mod daemon;
mod database_outage;
mod dead_addresses;
mod discovery;
mod dist;
mod doctor;
mod drills;
mod edges;
mod exhausted_limits;
mod failed_attempts;
mod history;
mod host_reach;
mod host_workloads;
mod identity;
mod joining;
mod kernels;
mod kubernetes;
mod large_packets;
mod launch;
mod link_local_peers;
mod logins;
mod logs;
mod lost_hosts;
mod matrix;
mod mesh;
mod metrics;
mod notifications;
mod openapi;
mod other_builds;
mod own_addresses;
mod owner_changes;
mod packages;
mod page;
mod partition;
mod peer_container;
mod pod_controls;
mod pods;
mod public_server;
mod queries;
mod remote_controls;
mod remote_metrics;
mod requests;
mod reverse_proxy;
mod runtimes;
mod scale;
mod secret;
mod service;
mod service_failover;
mod service_problems;
mod settings;
mod shared_monitoring;
mod shop;
mod single_sign_on;
mod sites;
mod slow_dns;
mod stock_debian;
mod untrusted;
mod upgrade;
mod views;
mod wire_evidence;
mod workload_charts;

/// Otherwise a renamed test would leave `make test` without notice.
#[test]
fn each_line_of_the_quick_list_selects_a_test() {
    let program = std::env::current_exe().expect("the path of this program");
    let tests = testkit::command::succeed(std::process::Command::new(program).arg("--list"));
    for line in include_str!("quick.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        assert!(tests.lines().any(|test| test.starts_with(line)), "no test begins with {line}");
    }
}
