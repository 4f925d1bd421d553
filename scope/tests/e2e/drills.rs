//! Breaks an application in several independent ways at once. Each cause must be one critical problem, until it is repaired.
//! The tests in `all` are part of `make test-all`.

use rustix::process::Signal;
use serde_json::Value;
use testkit::hosts::host::Host;
use testkit::hosts::lab::{Lab, ip};
use testkit::hosts::sockets::Awaited;
use testkit::lab;
use testkit::peers::mesh::Mesh;
use testkit::peers::peer::{self, Peer, STATE_DIR};
use testkit::runtimes::dockerd::Dockerd;
use testkit::servers::scripted_dns::{Reply, serve};
use testkit::wait::{ensure, wait_for};

use crate::queries::{ask, wait_line};

/// One way to break the server `shop/NAME` or its client `shop/NAME-client`.
struct Drill {
    name: &'static str,
    /// The beginning of the summary of the problem.
    summary: &'static str,
    inflict: fn(&Shop<'_>, &str),
    repair: fn(&Shop<'_>, &str),
}

const KILLED: Drill = Drill {
    name: "db",
    summary: "shop/db was killed: out of memory (limit 16 MB)",
    inflict: |shop, name| shop.exec(name, "echo >/fill"),
    repair: |shop, name| shop.docker(&["start", name]),
};

const STOPPED: Drill = Drill {
    name: "cache",
    summary: "shop/cache was stopped on request",
    inflict: |shop, name| shop.docker(&["stop", name]),
    repair: |shop, name| shop.docker(&["start", name]),
};

const FIREWALL: Drill = Drill {
    name: "payment",
    summary: "shop/payment does not respond at",
    inflict: |shop, name| {
        shop.nft(name, "table ip drill { chain in { type filter hook input priority 0; tcp dport 80 drop; }; }");
    },
    repair: |shop, name| shop.nft(name, "delete table ip drill"),
};

/// Compose services with one client each.
struct Shop<'a> {
    host: &'a Host,
    docker: Dockerd,
}

impl<'a> Shop<'a> {
    fn start(host: &'a Host) -> Self {
        let shop = Self { host, docker: Dockerd::start(host) };
        shop.docker(&["network", "create", "shop"]);
        shop
    }

    fn docker(&self, arguments: &[&str]) {
        self.docker.docker(arguments);
    }

    fn exec(&self, name: &str, script: &str) {
        self.docker(&["exec", "--detach", name, "sh", "-c", script]);
    }

    fn nft(&self, name: &str, rules: &str) {
        let pid = self.docker.engine().inspect(name)["State"]["Pid"].to_string();
        self.host.run("nsenter", &["--net", "--target", &pid, "nft", rules]);
    }

    fn run(&self, name: &str, more: &[&str], script: &str) {
        let service = format!("--label=com.docker.compose.service={name}");
        let options = ["--network=shop", "--memory=16m", "--label=com.docker.compose.project=shop", &service];
        self.docker.run(name, &[&options[..], more].concat(), &["sh", "-c", script]);
    }

    fn run_server(&self, name: &str, more: &[&str]) {
        // Docker can miss a kill that ends the container at once. So the first process ends later, as a supervisor does.
        let fill = "until busybox rm /fill; do sleep 1; done 2>/dev/null; busybox tail /dev/zero; sleep 1; exit 137";
        let limits = ["--tmpfs=/data:size=1m", "--ulimit=nofile=128", "--sysctl=net.core.somaxconn=8"];
        self.run(name, &[&limits, more].concat(), &format!("trap exit TERM; traffic serve 80 & echo $! >/pid; {fill}"));
        self.docker.wait_socket(name, Awaited::Listener(80));
    }

    /// `to` is a name and a port.
    fn run_client(&self, name: &str, to: &str) {
        self.run(&format!("{name}-client"), &[], &format!("while sleep 1; do nc -w 1 {to} -e true && echo ok; done"));
    }

    /// Waits until the client has used its server regularly.
    fn wait_used(&self, name: &str, connections: usize) {
        wait_line(self.host, "edges", &[], &[&format!("{name}-client")]);
        wait_for("the connections", || {
            let log = self.docker.docker(&["logs", &format!("{name}-client")]);
            ensure(log.lines().count() >= connections, || log)
        });
    }

    /// The critical problems, ordered by their subjects.
    fn critical(&self, flags: &[&str]) -> Vec<Value> {
        let response: Value =
            serde_json::from_str(&ask(self.host, "problems", &[&["--json"], flags].concat()).rows).expect("JSON");
        let mut problems = response["problems"].as_array().expect("a list").clone();
        problems.retain(|problem| problem["severity"] == "critical");
        problems.sort_by_key(|problem| problem["subject"].to_string());
        problems
    }

    /// Waits until exactly these problems are critical.
    #[track_caller]
    fn wait_critical(&self, summaries: &[&str]) -> Vec<Value> {
        wait_for(&format!("{summaries:?}"), || {
            let found = self.critical(&[]);
            let has = |summary: &&str| {
                found.iter().any(|problem| problem["summary"].as_str().is_some_and(|text| text.starts_with(summary)))
            };
            ensure(found.len() == summaries.len() && summaries.iter().all(has), || {
                ask(self.host, "problems", &[]).rows
            })?;
            Ok(found)
        })
    }

    /// Starts the servers and their clients, and breaks them after a number of connections. Returns the problems.
    fn inflict(&self, drills: &[Drill], connections: usize) -> Vec<Value> {
        for Drill { name, .. } in drills {
            self.run_server(name, &[]);
            self.run_client(name, &format!("{name} 80"));
        }
        drills.iter().for_each(|drill| self.wait_used(drill.name, connections));
        drills.iter().for_each(|drill| (drill.inflict)(self, drill.name));
        self.wait_critical(&Vec::from_iter(drills.iter().map(|drill| drill.summary)))
    }

    fn repair(&self, drills: &[Drill]) {
        drills.iter().for_each(|drill| (drill.repair)(self, drill.name));
        self.wait_critical(&[]);
    }
}

fn launch(host: &Host) -> Peer {
    let peer = Peer::launch(host, &[]);
    peer.api().wait_source("ebpf", &["ok"]);
    peer
}

/// This drill runs in real time, so it checks the holds that users get.
///
/// The network has no DNS server. So Docker gets no response when it forwards the name of a container that does not run.
#[test]
fn three_outages_are_three_problems_with_their_causes_also_after_a_restart() {
    let lab = lab!();
    let host = lab.host("alpha");
    let shop = Shop::start(&host);
    let mut peer = launch(&host);
    let drills = [KILLED, STOPPED, FIREWALL];
    for problem in shop.inflict(&drills, 5) {
        assert_eq!(
            problem["affected"][0].as_str(),
            problem["subject"].as_str().map(|subject| format!("{subject}-client")).as_deref()
        );
    }
    wait_line(&host, "problems", &[], &["CRITICAL", "shop/db was killed", "shop/db-client cannot reach it"]);
    wait_line(&host, "edges", &[], &["payment-client", "FAILING", "does not respond"]);
    let of_one = wait_line(&host, "edges", &["payment-client"], &["FAILING"]);
    assert_eq!(of_one.matches("FAILING").count(), 1, "{of_one}");

    assert!(ask(&host, "silence", &["shop", "--from", "3h"]).rows.contains("shop is under maintenance on alpha"));
    assert!(ask(&host, "silence", &["db"]).rows.contains("shop/db is silenced on alpha until it recovers"));
    wait_for("the stored symptoms", || {
        let stored = host.run("cat", &[&format!("{STATE_DIR}/front/symptoms.json")]);
        let settings = host.run("cat", &[&format!("{STATE_DIR}/front/shared-settings.json")]);
        ensure(stored.matches("has_worked").count() >= drills.len() && settings.contains("kind=silence"), || stored)
    });
    let beginnings = |problems: Vec<Value>| Vec::from_iter(problems.iter().map(|problem| problem["since"].clone()));
    let before = beginnings(shop.critical(&[]));
    peer.process().signal(Signal::KILL);
    drop(peer);
    let _peer = launch(&host);
    wait_for("the same problems", || {
        ensure(beginnings(shop.critical(&[])) == before, || ask(&host, "problems", &[]).rows)
    });
    wait_line(&host, "problems", &[], &["silenced on alpha until it recovers"]);
    shop.repair(&drills);
}

mod all {
    use std::sync::atomic::AtomicBool;
    use std::sync::atomic::Ordering::Relaxed;

    use super::*;

    /// A client has lost a server only if it has used it for 20 seconds.
    const REGULAR_USE: usize = 30;

    const WRONG_PORT: Drill = Drill {
        name: "queue",
        summary: "shop/queue-client cannot connect to shop/queue at",
        inflict: |shop, name| shop.replace_client(name, "queue 81"),
        repair: |shop, name| shop.replace_client(name, "queue 80"),
    };

    const WRONG_NAME: Drill = Drill {
        name: "mail",
        summary: "shop/mail-client cannot resolve mial: no such name",
        inflict: |shop, name| shop.replace_client(name, "mial 80"),
        repair: |shop, name| shop.replace_client(name, "mail 80"),
    };

    const THROTTLED: Drill = Drill {
        name: "api",
        summary: "shop/api is throttled",
        inflict: |shop, name| {
            shop.docker(&["update", "--cpus=0.02", name]);
            shop.exec(name, "until [ -e /stop ]; do true; done");
        },
        repair: |shop, name| {
            shop.docker(&["update", "--cpus=1", name]);
            shop.exec(name, "echo >/stop");
        },
    };

    const FULL: Drill = Drill {
        name: "receipts",
        summary: "shop/receipts is out of disk space: /data",
        inflict: |shop, name| shop.exec(name, "cat /dev/zero >/data/file"),
        repair: |shop, name| shop.exec(name, "busybox rm /data/file"),
    };

    const FROZEN: Drill = Drill {
        name: "search",
        summary: "shop/search is frozen",
        inflict: |shop, name| shop.exec(name, "kill -STOP $(cat /pid)"),
        repair: |shop, name| shop.exec(name, "kill -CONT $(cat /pid)"),
    };

    const LEAK: Drill = Drill {
        name: "web",
        summary: "shop/web is at its limit of 128 open files",
        inflict: |shop, name| shop.exec(name, "traffic answer 81 & exec traffic hold 120 127.0.0.1:81"),
        repair: |shop, name| shop.docker(&["restart", name]),
    };

    impl Shop<'_> {
        fn replace_client(&self, name: &str, to: &str) {
            self.docker(&["rm", "--force", &format!("{name}-client")]);
            self.run_client(name, to);
        }
    }

    #[test]
    fn each_outage_is_one_problem_and_routine_work_is_none() {
        let lab = lab!();
        let host = lab.host("alpha");
        serve(53, |_| Some(Reply::default()));
        let shop = Shop::start(&host);
        let _peer = launch(&host);
        ["unused", "redeployed"].into_iter().for_each(|name| shop.run_server(name, &[]));
        shop.run_client("redeployed", "redeployed 80");
        let drills = [KILLED, STOPPED, FIREWALL, WRONG_PORT, WRONG_NAME, THROTTLED, FULL, FROZEN, LEAK];
        shop.wait_used("redeployed", 5);
        shop.docker(&["stop", "unused", "redeployed"]);
        shop.docker(&["rm", "redeployed"]);
        shop.run_server("redeployed", &[]);
        shop.inflict(&drills, REGULAR_USE);
        shop.repair(&drills);
        let mut subjects =
            Vec::from_iter(shop.critical(&["--since=1h"]).iter().map(|problem| problem["subject"].to_string()));
        subjects.dedup();
        assert_eq!(subjects.len(), drills.len(), "{subjects:?}");
    }

    /// The client reaches the proxy through `docker-proxy`, and the proxy calls the API.
    #[test]
    fn errors_and_latency_are_a_problem_of_the_last_server() {
        let lab = lab!();
        let host = lab.host("alpha");
        serve(53, |_| Some(Reply::default()));
        let shop = Shop::start(&host);
        let _peer = launch(&host);
        let run_server = |name: &str, option: &str, respond: &str| {
            shop.run(name, &[option], &format!("exec nc -ll -p 80 -e sh -c 'read line; {respond}'"));
            shop.docker.wait_socket(name, Awaited::Listener(80));
        };
        let get = |to: &str| format!("{{ echo GET / HTTP/1.0; sleep 3; }} | nc {to}");
        let deploy = |status: u16| {
            run_server("api", &format!("--env=STATUS={status}"), "[ -e /slow ] && sleep 1; echo HTTP/1.0 $STATUS .");
        };
        deploy(200);
        run_server("proxy", "--publish=8080:80", &get("api 80"));
        let calls = format!("while sleep 0.3; do {} & done", get(&format!("{} 8080", host.address())));
        shop.run("proxy-client", &[], &calls);
        shop.wait_used("proxy", 180);

        shop.exec("api", "echo >/slow");
        shop.wait_critical(&["shop/api responds slowly: 1."]);
        shop.exec("api", "busybox rm /slow");
        shop.wait_critical(&[]);
        shop.docker(&["rm", "--force", "api"]);
        deploy(500);
        shop.wait_critical(&["shop/api fails 100 % of requests (status 500) since its variable STATUS was changed"]);
    }

    /// Clients on the first host use two servers on the second one, by names in DNS.
    fn two_hosts(
        lab: &Lab,
        breaks_dns: impl Fn() -> bool + Send + Sync + 'static,
        drill: impl FnOnce(&Shop<'_>, &Host),
    ) {
        let mesh = Mesh::launch(lab, &["alpha", "beta"], &[]);
        let shop = Shop::start(&mesh.hosts[0]);
        let remote = Shop::start(&mesh.hosts[1]);
        let addresses = vec![remote.host.address()];
        serve(53, move |name| {
            let addresses = if name.ends_with(".shop.test") { addresses.clone() } else { Vec::new() };
            (!breaks_dns()).then(|| Reply { addresses, ..Reply::default() })
        });
        for (name, port) in [("payment", 81), ("ledger", 82)] {
            remote.run_server(name, &[&format!("--publish={port}:80")]);
            shop.run_client(name, &format!("{name}.shop.test {port}"));
        }
        ["payment", "ledger"].into_iter().for_each(|name| shop.wait_used(name, 10));
        drill(&shop, remote.host);
        shop.wait_critical(&[]);
    }

    #[test]
    fn a_lost_host_is_one_problem() {
        two_hosts(
            &lab!(),
            || false,
            |shop, remote| {
                ip(&format!("link set {} down", remote.port()));
                shop.wait_critical(&["beta does not respond"]);
                wait_line(shop.host, "problems", &[], &["shop/ledger-client and shop/payment-client cannot reach it"]);
                ip(&format!("link set {} up", remote.port()));
            },
        );
    }

    #[test]
    fn a_silent_dns_server_is_one_problem() {
        peer::at_double_speed();
        static IS_BROKEN: AtomicBool = AtomicBool::new(false);
        two_hosts(
            &lab!(),
            || IS_BROKEN.load(Relaxed),
            |shop, _| {
                IS_BROKEN.store(true, Relaxed);
                shop.wait_critical(&["DNS is down"]);
                IS_BROKEN.store(false, Relaxed);
            },
        );
    }
}
