//! The rules that find the cause, each with a case in which it must not apply.

use std::net::Ipv4Addr;

use diagnosis::{Basis, KindClass, Severity};
use topology::FactKey;
use topology::model::fact::{
    ContainerExit, ContainerHealth, ContainerState, Direction, ExitCause, Fact, Failure, Limit, ProbeStatus,
    SourceState, SourceStatus,
};
use topology::model::graph::FactChange;
use topology::model::metrics::RequestCounts;
use topology::model::metrics::RequestProtocol::{Http, Other, Postgres, Tls};
use topology::model::signal::{Holder, Signal};

use crate::shop::{
    ADMIN, API, API_AT, DB, DB_AT, Incident, PAYMENT, PAYMENT_AT, Service, Shop, WEB, WORKER, after, fast, unanswered,
};

const OUTSIDE_AT: &str = "203.0.113.9:80";
const ADMIN_AT: &str = "172.17.1.6:80";

/// A shop whose customers call `web`, and in which scope sees the errors on the edges to `db`. All other edges are opaque.
fn busy_shop() -> Shop {
    let mut shop = Shop::new();
    shop.serve_outside(WEB, fast(8, 0));
    shop.call(API, DB_AT, Postgres, fast(4, 0));
    shop.call(WORKER, DB_AT, Postgres, fast(4, 0));
    shop.pass(80);
    shop
}

/// Breaks a busy shop in each way, and compares its problems a minute later.
#[track_caller]
fn check(cases: &[(&str, Incident, &[&str])]) {
    for (what, incident, want) in cases {
        let mut shop = busy_shop();
        incident(&mut shop);
        shop.pass(60);
        assert_eq!(shop.lines(), *want, "{what}: {:#?}", shop.problems());
    }
}

impl Shop {
    fn hurt_customers(&mut self) {
        self.serve_outside(WEB, fast(8, 4));
    }

    /// From now on, scope sees the errors of `api`.
    fn see_api(&mut self) {
        self.call(WEB, API_AT, Http, fast(8, 0));
        self.pass(80);
    }

    fn fail_api(&mut self) {
        self.call(WEB, API_AT, Http, fast(8, 4));
        self.hurt_customers();
    }

    fn set_docker(&mut self, host: &str, state: SourceState) {
        let status = SourceStatus { state, mode: String::new(), reason: String::new() };
        self.put(host, Fact::Status(ProbeStatus { sources: [("docker".to_owned(), status)].into() }));
    }

    fn fill_disk(&mut self, host: &'static str, holder: Holder, max: u64) {
        self.signals
            .push((host, Signal::Usage { holder, limit: Limit::Space, object: "/data".to_owned(), percent: 100, max }));
    }

    /// The kernel kills the container, and its restart policy starts it again.
    fn kill_for_memory(&mut self, service: Service) {
        let at = self.now.at;
        self.change(service, |container| {
            container.last_exit = Some(ContainerExit { at, code: 137, cause: ExitCause::OutOfMemory });
            container.started_at = Some(at);
        });
    }
}

#[test]
fn a_deployment_behind_opaque_edges_is_probably_the_cause() {
    let mut shop = busy_shop();
    shop.deploy(PAYMENT);
    shop.hurt_customers();
    shop.pass(60);
    let problem = shop.problem();
    let summary =
        "shop/payment is probably broken since it changed from payment:1 to payment:2: shop/web fails 50 % of requests";
    assert_eq!((&*problem.summary, problem.basis, problem.class), (summary, Basis::Change, KindClass::Degraded));
    assert_eq!(problem.path, ["shop/payment", "shop/api", "shop/web"]);
    assert_eq!(problem.suspects, ["shop/payment", "shop/web", "shop/api"]);
    assert_eq!(problem.evidence[1..], ["shortly before, shop/payment was replaced: image payment:1 → payment:2"]);
    assert_eq!((problem.parties.len(), &problem.explains[..]), (1, &["shop/web".to_owned()][..]));

    shop.restart_peers();
    shop.pass(10);
    assert_eq!(shop.problem().summary, summary, "after a restart of the peers");
}

#[test]
fn a_change_explains_only_harm_that_follows_at_once() {
    check(&[
        (
            "an old change",
            |shop| {
                shop.deploy(PAYMENT);
                shop.pass(40);
                shop.hurt_customers();
            },
            &["Critical api failing [web]"],
        ),
        (
            "a change in reaction to the harm",
            |shop| {
                shop.hurt_customers();
                shop.pass(30);
                shop.deploy(PAYMENT);
            },
            &["Critical api failing [web]"],
        ),
        (
            "a change behind a healthy edge",
            |shop| {
                shop.deploy(DB);
                for client in [API, WORKER] {
                    shop.call(client, DB_AT, Postgres, fast(0, 0));
                    shop.open(client, Direction::Outgoing, DB_AT);
                    shop.call(client, DB_AT, Postgres, fast(4, 0));
                }
                shop.hurt_customers();
            },
            &["Critical api failing [web]"],
        ),
        (
            "a deployment causes errors of its database",
            |shop| {
                shop.deploy(API);
                shop.call(API, DB_AT, Postgres, fast(4, 4));
                shop.call(WORKER, DB_AT, Postgres, fast(4, 4));
            },
            &["Critical api failing [web worker]"],
        ),
        (
            "a deployment does not close the port of its server",
            |shop| {
                shop.deploy(API);
                shop.fail(API, [PAYMENT_AT; 2], Failure::Refused);
            },
            &["Critical payment refused [api]"],
        ),
        (
            "a fault is a better explanation than a change",
            |shop| {
                shop.deploy(WEB);
                shop.exit(PAYMENT, 137, ExitCause::Killed);
                shop.hurt_customers();
            },
            &["Critical payment killed [api web]"],
        ),
        (
            "a fresh change is a better explanation than an old fault",
            |shop| {
                shop.use_up(PAYMENT, Limit::Cpu, 90);
                shop.pass(120);
                shop.deploy(WEB);
                shop.hurt_customers();
            },
            &["Critical payment throttled [api]", "Critical web failing []"],
        ),
        (
            "an effect can come minutes later",
            |shop| {
                shop.use_up(PAYMENT, Limit::Cpu, 90);
                shop.pass(120);
                shop.hurt_customers();
            },
            &["Critical payment throttled [api web]"],
        ),
    ]);
}

#[test]
fn a_deployment_that_starts_slowly_still_explains_its_first_requests() {
    let mut shop = busy_shop();
    shop.serve_outside(WEB, fast(0, 0));
    shop.deploy(WEB);
    shop.pass(90);
    shop.hurt_customers();
    shop.pass(60);
    let problem = shop.problem();
    assert_eq!(problem.summary, "shop/web fails 50 % of requests since it changed from web:1 to web:2");
    assert_eq!(problem.evidence[1..], ["1 min before, shop/web was replaced: image web:1 → web:2"]);
    assert_eq!(problem.suspects, [""; 0]);
}

#[test]
fn a_deployment_that_has_worked_for_a_while_does_not_explain_its_errors() {
    let mut shop = busy_shop();
    shop.deploy(WEB);
    shop.serve_outside(WEB, fast(8, 0));
    shop.pass(120);
    shop.hurt_customers();
    shop.pass(60);
    let summary = shop.problem().summary;
    assert!(!summary.contains("web:2"), "{summary}");
}

#[test]
fn a_harmless_warning_about_a_server_does_not_explain_the_errors_of_its_client() {
    let mut shop = busy_shop();
    shop.open(WEB, Direction::Outgoing, ADMIN_AT);
    shop.pass(80);
    shop.attempt(API, "metrics", Some(Failure::NoSuchName), 1);
    shop.hurt_customers();
    shop.pass(60);
    assert_eq!(shop.lines(), ["Critical web failing []", "Warning api failing-destination []"]);
}

#[test]
fn a_client_is_suspected_if_the_others_succeed() {
    check(&[
        ("errors", |shop| shop.call(WORKER, DB_AT, Postgres, fast(4, 4)), &["Critical worker failing-client []"]),
        (
            "timeouts",
            |shop| {
                shop.call(WORKER, DB_AT, Postgres, fast(0, 0));
                shop.fail(WORKER, [DB_AT; 2], Failure::TimedOut);
            },
            &["Critical worker failing-client []"],
        ),
        (
            "all clients fail",
            |shop| [API, WORKER].into_iter().for_each(|client| shop.call(client, DB_AT, Postgres, fast(4, 4))),
            &["Critical db failing [api worker]"],
        ),
        (
            "the other client is idle",
            |shop| {
                shop.call(API, DB_AT, Postgres, fast(0, 0));
                shop.call(WORKER, DB_AT, Postgres, fast(4, 4));
            },
            &["Critical db failing [api worker]"],
        ),
        (
            "the other client is a member of its cluster",
            |shop| {
                shop.change(API, |api| api.image = "db:1".to_owned());
                shop.call(WORKER, DB_AT, Postgres, fast(4, 4));
            },
            &["Critical db failing [api worker]"],
        ),
        (
            "the server fails its health check",
            |shop| {
                shop.change(DB, |db| db.health = Some(ContainerHealth::Unhealthy));
                shop.call(WORKER, DB_AT, Postgres, fast(4, 4));
            },
            &["Critical db failing [api worker]"],
        ),
        (
            "only clients outside succeed",
            |shop| {
                shop.serve_outside(API, fast(4, 0));
                shop.see_api();
                shop.fail_api();
            },
            &["Critical web failing-client []"],
        ),
    ]);
}

#[test]
fn a_client_whose_errors_are_hidden_proves_only_that_the_server_responds() {
    for (harm, want) in
        [(fast(4, 4), "Critical db failing [api worker]"), (after(4, 2000), "Critical worker failing-client []")]
    {
        let mut shop = Shop::new();
        shop.call(API, DB_AT, Tls, fast(4, 0));
        shop.call(WORKER, DB_AT, Postgres, fast(4, 0));
        shop.pass(80);
        shop.call(WORKER, DB_AT, Postgres, harm);
        shop.pass(60);
        assert_eq!(shop.lines(), [want]);
    }
}

#[test]
fn the_network_is_suspected_if_only_the_clients_on_one_host_fail() {
    const LOCAL: Service = Service("b", "local", 8);
    const PAYMENT_INSIDE: &str = "172.17.2.7:80";
    let mut shop = Shop::new();
    shop.add(LOCAL);
    shop.change(LOCAL, |local| local.ports.clear());
    for (client, to) in [(LOCAL, PAYMENT_INSIDE), (WORKER, PAYMENT_AT)] {
        shop.open(client, Direction::Outgoing, to);
    }
    shop.call(LOCAL, PAYMENT_INSIDE, Http, fast(4, 0));
    shop.pass(80);
    [API, WORKER].into_iter().for_each(|client| shop.fail(client, [PAYMENT_AT; 2], Failure::TimedOut));
    shop.pass(60);
    assert_eq!(shop.lines(), ["Critical the network from a to b network-failed [api worker]"]);
    assert_eq!(shop.problem().evidence.last().unwrap(), "shop/payment still serves shop/local");
}

#[test]
fn the_network_is_the_cause_if_several_servers_of_a_host_get_no_packets() {
    const LEDGER: Service = Service("b", "ledger", 8);
    const LEDGER_AT: &str = "10.0.0.2:81";
    let cases = [
        (Failure::TimedOut, &["Critical the network from a to b network-failed [api worker]"][..]),
        (Failure::Refused, &["Critical ledger refused [worker]", "Critical payment refused [api]"]),
    ];
    for (failure, want) in cases {
        let mut shop = Shop::new();
        shop.add(LEDGER);
        shop.change(LEDGER, |ledger| ledger.ports[0].published = "0.0.0.0:81".parse().ok());
        shop.open(WORKER, Direction::Outgoing, LEDGER_AT);
        shop.pass(40);
        shop.fail(API, [PAYMENT_AT; 2], failure);
        shop.fail(WORKER, [LEDGER_AT; 2], failure);
        shop.pass(60);
        assert_eq!(shop.lines(), want);
    }
}

#[test]
fn errors_that_mirror_the_requests_to_an_opaque_server_are_critical_although_they_are_few() {
    for (errors, want) in [(4, &["Critical api failing [web]"][..]), (2, &[])] {
        let mut shop = Shop::new();
        shop.serve_outside(WEB, fast(200, 0));
        shop.call(WEB, API_AT, Other, fast(4, 0));
        shop.pass(80);
        shop.serve_outside(WEB, fast(200, errors));
        shop.pass(60);
        assert_eq!(shop.lines(), want, "{errors} errors");
    }
}

#[test]
fn of_several_opaque_servers_the_one_whose_requests_mirror_the_errors_is_the_cause() {
    let mut shop = Shop::new();
    shop.serve_outside(WEB, fast(200, 0));
    shop.call(WEB, API_AT, Other, fast(4, 0));
    shop.open(WEB, Direction::Outgoing, ADMIN_AT);
    shop.call(WEB, ADMIN_AT, Other, fast(40, 0));
    shop.pass(80);
    shop.serve_outside(WEB, fast(200, 4));
    shop.pass(60);
    assert_eq!(shop.lines(), ["Critical api failing [web]"]);
}

#[test]
fn harm_in_front_of_several_opaque_servers_lists_the_suspects() {
    let mut shop = busy_shop();
    shop.open(API, Direction::Outgoing, ADMIN_AT);
    shop.see_api();
    shop.fail_api();
    shop.close(API, PAYMENT_AT);
    shop.pass(60);
    let problem = shop.problem();
    let summary =
        "shop/api fails 50 % of requests; the cause is probably there, or behind it in shop/payment or shop/admin";
    assert_eq!((&*problem.summary, &*problem.impact), (summary, "As a result, shop/web fails 50 % of requests"));
    assert_eq!((problem.basis, problem.suspects.len()), (Basis::DeepestHarm, 3));
}

#[test]
fn the_silence_of_an_only_server_matters_only_if_its_client_waits() {
    for (harm, want) in [(unanswered(4), "Critical db failing [worker]"), (fast(4, 4), "Critical worker failing []")] {
        let mut shop = busy_shop();
        shop.serve_outside(WORKER, fast(4, 0));
        shop.pass(80);
        shop.call(WORKER, DB_AT, Postgres, fast(0, 0));
        shop.serve_outside(WORKER, harm);
        shop.pass(60);
        assert_eq!(shop.lines()[0].replace("api ", ""), want);
    }
}

#[test]
fn a_server_outside_that_stops_responding_is_critical_if_its_client_fails() {
    let cases: [(Incident, &str); 3] = [
        (|shop| shop.call(WORKER, OUTSIDE_AT, Tls, fast(0, 0)), "Critical 203.0.113.9 failing [worker]"),
        (|_| {}, "Warning worker failing []"),
        (
            |shop| {
                shop.call(WORKER, OUTSIDE_AT, Tls, fast(0, 0));
                shop.close(WORKER, OUTSIDE_AT);
            },
            "Warning worker failing []",
        ),
    ];
    for (incident, want) in cases {
        let mut shop = busy_shop();
        shop.open(WORKER, Direction::Outgoing, OUTSIDE_AT);
        shop.call(WORKER, OUTSIDE_AT, Tls, fast(1, 0));
        shop.serve_outside(WORKER, fast(1, 0));
        shop.pass(120);
        incident(&mut shop);
        shop.serve_outside(WORKER, unanswered(1));
        shop.pass(70);
        assert_eq!(shop.lines(), [want]);
    }
}

#[test]
fn rejections_are_critical_only_after_a_change_and_in_place_of_successes() {
    // Whether it has changed, its responses in a round, and the rejections among them.
    let cases = [
        (true, (8, 7), "Critical admin rejecting []"),
        (false, (8, 7), "Warning admin rejecting []"),
        (true, (48, 40), ""),
    ];
    for (has_change, (responses, client_errors), want) in cases {
        let mut shop = Shop::new();
        shop.serve_outside(ADMIN, fast(8, 0));
        shop.pass(80);
        if has_change {
            shop.deploy(ADMIN);
        }
        shop.serve_outside(ADMIN, RequestCounts { client_errors, ..fast(responses, 0) });
        shop.pass(70);
        assert_eq!(shop.lines().concat(), want);
    }
}

#[test]
fn hosts_and_runtimes_explain_their_containers() {
    check(&[
        (
            "the runtime ends with its containers",
            |shop| {
                shop.set_docker("b", SourceState::Ok);
                shop.pass(40);
                shop.exit(PAYMENT, 0, ExitCause::Requested);
                shop.fail(API, [PAYMENT_AT; 2], Failure::Refused);
                shop.pass(10);
                shop.set_docker("b", SourceState::Off);
            },
            &["Critical b/docker runtime-down [api payment]"],
        ),
        (
            "nobody is left to fail",
            |shop| {
                shop.set_docker("b", SourceState::Ok);
                shop.pass(40);
                shop.apply("b", FactChange::Remove(FactKey::Container(PAYMENT.container().id)));
                shop.set_docker("b", SourceState::Off);
            },
            &["Critical b/docker runtime-down [api payment]"],
        ),
        (
            "its containers go on, and those of another host do not",
            |shop| {
                shop.set_docker("b", SourceState::Ok);
                shop.pass(40);
                shop.set_docker("b", SourceState::Off);
                shop.lose_db(0, ExitCause::Requested);
            },
            &["Critical db stopped [api worker]", "Warning b/docker runtime-down []"],
        ),
        (
            "a container has ended long before",
            |shop| {
                shop.set_docker("a", SourceState::Ok);
                shop.lose_db(0, ExitCause::Requested);
                shop.pass(120);
                shop.set_docker("a", SourceState::Off);
            },
            &["Critical db stopped [api worker]", "Warning a/docker runtime-down []"],
        ),
        (
            "a runtime without containers ends",
            |shop| {
                shop.set_docker("c", SourceState::Ok);
                shop.pass(40);
                shop.set_docker("c", SourceState::Off);
            },
            &[],
        ),
        (
            "a volume is on the full disk of its host",
            |shop| {
                shop.fill_disk("b", Holder::Host, 1000);
                shop.fill_disk("b", Holder::Container(PAYMENT.container().id), 1000);
                shop.hurt_customers();
            },
            &["Critical b disk-full [api payment web]"],
        ),
        (
            "a volume is another file system",
            |shop| {
                shop.fill_disk("b", Holder::Host, 1000);
                shop.fill_disk("b", Holder::Container(PAYMENT.container().id), 10);
            },
            &["Critical b disk-full []", "Critical payment disk-full [api]"],
        ),
        (
            "a lost host is behind opaque edges",
            |shop| {
                shop.lose_host("b");
                shop.hurt_customers();
            },
            &["Critical b host-lost [api web]"],
        ),
    ]);
}

#[test]
fn members_of_a_cluster_that_end_together_are_one_cause() {
    let cases = [("db:1", 0, 1), ("admin:1", 0, 2), ("db:1", 120, 2)];
    for (image, seconds_between, want) in cases {
        let mut shop = Shop::new();
        shop.open(API, Direction::Outgoing, ADMIN_AT);
        shop.pass(40);
        shop.lose_db(137, ExitCause::Killed);
        shop.pass(seconds_between);
        let last_exit = Some(ContainerExit { at: shop.now.at, code: 137, cause: ExitCause::Killed });
        shop.change(ADMIN, |admin| {
            admin.image = image.to_owned();
            admin.state = ContainerState::Exited(137);
            admin.last_exit = last_exit;
        });
        shop.fail(API, [ADMIN_AT; 2], Failure::Unreachable);
        shop.pass(60);
        assert_eq!(shop.problems().len(), want, "{image} after {seconds_between} s");
        if want == 1 {
            let problem = shop.problem();
            assert_eq!(problem.summary, "shop/admin was killed on request (exit code 137), together with shop/db");
            assert_eq!((&*problem.impact, problem.parties.len()), ("shop/api and shop/worker cannot reach it", 2));
        }
    }
}

#[test]
fn refused_clients_are_explained_by_the_server_and_by_dns() {
    check(&[
        (
            "a listener on loopback",
            |shop| {
                shop.apply("b", FactChange::Remove(FactKey::Listener(PAYMENT.listener(Ipv4Addr::UNSPECIFIED).key)));
                shop.put("b", Fact::Listener(PAYMENT.listener(Ipv4Addr::LOCALHOST)));
                shop.fail(API, [PAYMENT_AT; 2], Failure::Refused);
            },
            &["Critical payment loopback-only [api]"],
        ),
        (
            "a further listener on loopback",
            |shop| {
                shop.put("b", Fact::Listener(PAYMENT.listener(Ipv4Addr::LOCALHOST)));
                shop.fail(API, [PAYMENT_AT; 2], Failure::Refused);
            },
            &["Critical payment refused [api]"],
        ),
        (
            "the only client is a monitor",
            |shop| {
                shop.change(API, |api| api.image = "prom/prometheus:v3".to_owned());
                shop.exit(PAYMENT, 0, ExitCause::Requested);
                shop.fail(API, [PAYMENT_AT; 2], Failure::Refused);
            },
            &["Warning payment stopped []"],
        ),
    ]);
}

#[test]
fn a_service_that_stays_dead_is_critical_without_clients() {
    const REPLICA: Service = Service("b", "worker", 9);
    check(&[
        ("a crash", |shop| shop.exit(WORKER, 1, ExitCause::Unknown), &["Critical worker crashed []"]),
        (
            "a crash long ago",
            |shop| {
                shop.exit(WORKER, 1, ExitCause::Unknown);
                shop.pass(960);
            },
            &["Critical worker crashed []"],
        ),
        ("a kill", |shop| shop.exit(WORKER, 137, ExitCause::Killed), &[]),
        (
            "another replica carries on",
            |shop| {
                shop.add(REPLICA);
                shop.exit(WORKER, 1, ExitCause::Unknown);
            },
            &["Warning worker crashed []"],
        ),
        (
            "a job that has succeeded before",
            |shop| {
                shop.exit(WORKER, 0, ExitCause::Unknown);
                shop.pass(2);
                shop.exit(WORKER, 1, ExitCause::Unknown);
            },
            &["Warning worker crashed []"],
        ),
        (
            "it has never worked",
            |shop| {
                let at = shop.now.at;
                shop.change(WORKER, |worker| {
                    worker.started_at = Some(at);
                    worker.state = ContainerState::Exited(1);
                    worker.last_exit = Some(ContainerExit { at, code: 1, cause: ExitCause::Unknown });
                });
            },
            &["Warning worker crashed []"],
        ),
    ]);
}

#[test]
fn the_first_oom_kill_is_a_warning_and_a_second_one_within_a_quarter_of_an_hour_is_critical() {
    for (seconds_between, want) in [(90, Severity::Critical), (840, Severity::Critical), (960, Severity::Warning)] {
        let mut shop = Shop::new();
        shop.kill_for_memory(DB);
        shop.pass(10);
        assert_eq!(shop.lines(), ["Warning db oom-kill []"]);
        shop.pass(seconds_between - 10);
        shop.kill_for_memory(DB);
        shop.pass(10);
        assert_eq!(shop.problem().severity, want, "after {seconds_between} s");
        shop.pass(960);
        assert_eq!(shop.lines(), [""; 0]);
    }
}

#[test]
fn the_symptoms_of_peers_without_reports_are_grouped_by_their_edges() {
    let mut shop = busy_shop();
    shop.lacks_reports = true;
    shop.use_up(PAYMENT, Limit::Cpu, 90);
    shop.hurt_customers();
    shop.pass(60);
    assert_eq!(shop.lines(), ["Critical payment throttled [api web]"]);

    let mut shop = busy_shop();
    shop.lacks_reports = true;
    shop.deploy(WEB);
    shop.hurt_customers();
    shop.pass(60);
    assert_eq!(shop.problem().summary, "shop/web fails 50 % of requests since it was replaced: image web:1 → web:2");
}

#[test]
fn a_hosted_service_follows_dependencies_to_other_hosts() {
    let mut shop = Shop::of_hosted_service();
    shop.serve_outside(WEB, fast(8, 0));
    shop.pass(80);
    shop.deploy(PAYMENT);
    shop.hurt_customers();
    shop.pass(60);
    assert_eq!(shop.problem().path, ["shop/payment", "shop/api", "shop/web"]);
}

#[test]
fn an_old_warning_does_not_explain_new_harm() {
    const SPARE: Service = Service("b", "web", 9);
    let mut shop = busy_shop();
    shop.add(SPARE);
    shop.exit(SPARE, 137, ExitCause::OutOfMemory);
    shop.pass(400);
    shop.hurt_customers();
    shop.pass(60);
    assert_eq!(shop.lines(), ["Critical api failing [web]"]);
}

#[test]
fn after_a_restart_of_its_peer_a_dead_service_stays_critical_and_a_stopped_one_is_not() {
    for (cause, want) in [(ExitCause::Unknown, Severity::Critical), (ExitCause::Requested, Severity::Warning)] {
        let mut shop = Shop::new();
        let at = shop.now.at;
        shop.exit(WORKER, 137, cause);
        shop.pass(if cause == ExitCause::Unknown { 1000 } else { 60 });
        shop.restart_peers();
        shop.change(WORKER, |worker| {
            worker.state = ContainerState::Exited(137);
            worker.last_exit = Some(ContainerExit { at, code: 137, cause: ExitCause::Unknown });
        });
        for _ in 0..10 {
            shop.pass(12);
            assert_eq!(shop.problem().severity, want);
        }
    }
}

#[test]
fn the_end_of_a_runtime_is_a_warning_if_its_workloads_run_elsewhere() {
    let mut shop = Shop::new();
    shop.set_docker("b", SourceState::Ok);
    shop.pass(40);
    shop.add(Service("c", "payment", 7));
    shop.exit(PAYMENT, 0, ExitCause::Requested);
    shop.set_docker("b", SourceState::Off);
    shop.pass(60);
    assert_eq!(shop.lines(), ["Warning b/docker runtime-down []"]);
}

#[test]
fn the_strongest_reason_to_blame_a_subject_gives_its_summary() {
    let mut shop = busy_shop();
    shop.call(WORKER, DB_AT, Postgres, fast(4, 4));
    shop.use_up(WORKER, Limit::Cpu, 90);
    shop.pass(60);
    assert_eq!((&*shop.problem().subject, shop.problem().basis), ("shop/worker", Basis::Fault));
}

#[test]
fn only_related_workloads_with_the_same_fault_are_one_cluster() {
    const WORKER_AT: &str = "172.17.1.3:80";
    const BOTH_WAYS: &[(Service, &str)] = &[(ADMIN, WORKER_AT), (WORKER, ADMIN_AT)];
    let ended = (ContainerState::Exited(137), ExitCause::OutOfMemory);
    // The edges between admin and worker, the image and the state of admin, and the number of problems. The worker is out of memory.
    let cases = [
        (BOTH_WAYS, "admin:1", ended, 1),
        (&BOTH_WAYS[..1], "admin:1", ended, 2),
        (&BOTH_WAYS[..1], "worker:1", ended, 1),
        (&BOTH_WAYS[1..], "worker:1", ended, 1),
        (&[], "worker:1", ended, 2),
        (&BOTH_WAYS[1..], "worker:1", (ContainerState::Exited(137), ExitCause::Unknown), 1),
        (BOTH_WAYS, "worker:1", (ContainerState::Paused, ExitCause::Requested), 2),
    ];
    for (number, (edges, image, (state, cause), want)) in cases.into_iter().enumerate() {
        let mut shop = Shop::new();
        edges.iter().for_each(|(client, to)| shop.open(*client, Direction::Outgoing, to));
        shop.pass(40);
        shop.exit(WORKER, 137, ExitCause::OutOfMemory);
        let last_exit = Some(ContainerExit { at: shop.now.at, code: 137, cause });
        shop.change(ADMIN, |admin| {
            admin.image = image.to_owned();
            admin.state = state;
            admin.last_exit = last_exit;
        });
        shop.pass(60);
        assert_eq!(shop.problems().len(), want, "case {number}");
    }
}

#[test]
fn a_halted_server_explains_its_clients_also_over_an_edge_that_is_rarely_used() {
    let halts: [(Incident, &str); 3] = [
        (|shop| shop.change(DB, |db| db.state = ContainerState::Paused), "Critical db paused"),
        (|shop| shop.signals.push(("a", Signal::Frozen(DB.process()))), "Critical db frozen"),
        (|shop| shop.exit(DB, 137, ExitCause::Killed), "Warning db killed"),
    ];
    for (halt, want) in halts {
        let mut shop = Shop::new();
        shop.serve_outside(WORKER, fast(1, 0));
        shop.call(WORKER, DB_AT, Postgres, fast(1, 0));
        shop.pass(2);
        shop.call(WORKER, DB_AT, Postgres, fast(0, 0));
        shop.pass(300);
        halt(&mut shop);
        shop.serve_outside(WORKER, unanswered(1));
        shop.pass(70);
        assert!(matches!(&shop.lines()[..], [only] if only.starts_with(want)), "{:?}", shop.lines());
    }
}

#[test]
fn waits_for_a_server_outside_are_a_warning_while_its_client_does_not_fail() {
    for own_requests in [fast(1, 0), after(1, 20_000)] {
        let mut shop = busy_shop();
        shop.open(WORKER, Direction::Outgoing, OUTSIDE_AT);
        shop.call(WORKER, OUTSIDE_AT, Http, fast(1, 0));
        shop.serve_outside(WORKER, fast(1, 0));
        shop.pass(120);
        shop.call(WORKER, OUTSIDE_AT, Http, unanswered(1));
        shop.serve_outside(WORKER, own_requests);
        shop.pass(70);
        assert_eq!(shop.lines(), ["Warning 203.0.113.9 failing [worker]"]);
    }
}

#[test]
fn a_comparison_needs_the_same_port_and_no_harm_outside() {
    const OTHER_PORT: &str = "172.17.1.4:81";
    let mut shop = busy_shop();
    shop.serve_outside(DB, fast(4, 0));
    shop.pass(80);
    shop.serve_outside(DB, fast(4, 4));
    shop.call(WORKER, DB_AT, Postgres, fast(4, 4));
    shop.pass(60);
    assert_eq!(shop.problem().subject, "shop/db", "customers fail too");

    let mut shop = busy_shop();
    shop.open(ADMIN, Direction::Outgoing, OTHER_PORT);
    shop.pass(80);
    shop.fail(ADMIN, [OTHER_PORT; 2], Failure::Refused);
    shop.pass(60);
    assert_eq!(shop.problem().subject, "shop/db", "the others use another port");
}

#[test]
fn the_network_is_no_suspect_if_a_client_on_the_same_host_succeeds() {
    let mut shop = Shop::new();
    [WORKER, ADMIN].into_iter().for_each(|client| shop.open(client, Direction::Outgoing, PAYMENT_AT));
    shop.call(ADMIN, PAYMENT_AT, Http, fast(4, 0));
    shop.pass(80);
    [API, WORKER].into_iter().for_each(|client| shop.fail(client, [PAYMENT_AT; 2], Failure::TimedOut));
    shop.pass(60);
    assert_eq!(shop.problem().subject, "shop/payment");
}

#[test]
fn errors_that_come_at_once_do_not_wait_for_a_server_outside() {
    for (harm, want) in [(fast(4, 4), "shop/worker"), (after(4, 2000), "shop/worker"), (unanswered(4), "203.0.113.9")] {
        let mut shop = busy_shop();
        shop.open(WORKER, Direction::Outgoing, OUTSIDE_AT);
        shop.call(WORKER, OUTSIDE_AT, Tls, fast(1, 0));
        shop.serve_outside(WORKER, fast(4, 0));
        shop.pass(120);
        shop.serve_outside(WORKER, harm);
        shop.pass(70);
        assert_eq!(shop.problem().subject, want);
    }
}

#[test]
fn requests_that_hang_wait_for_the_last_opaque_server_and_slow_ones_do_not() {
    for (harm, want) in [(unanswered(4), "shop/admin"), (after(4, 5000), "shop/worker")] {
        let mut shop = busy_shop();
        shop.open(WORKER, Direction::Outgoing, ADMIN_AT);
        shop.call(WORKER, ADMIN_AT, Tls, fast(1, 0));
        shop.serve_outside(WORKER, fast(4, 0));
        shop.pass(120);
        shop.serve_outside(WORKER, harm);
        shop.pass(70);
        assert_eq!(shop.problem().subject, want);
    }
}

#[test]
fn an_only_server_is_suspected_of_the_harm_that_its_protocol_hides() {
    let cases =
        [(Postgres, fast(8, 4), "shop/worker"), (Other, fast(8, 4), "shop/db"), (Other, after(8, 5000), "shop/worker")];
    for (protocol, harm, want) in cases {
        let mut shop = Shop::new();
        shop.call(WORKER, DB_AT, protocol, fast(40, 0));
        shop.serve_outside(WORKER, fast(8, 0));
        shop.pass(120);
        shop.serve_outside(WORKER, harm);
        shop.pass(70);
        assert_eq!(shop.problem().subject, want, "{protocol:?}");
    }
}

#[test]
fn a_volume_belongs_only_to_a_disk_of_its_own_host() {
    let mut shop = busy_shop();
    shop.fill_disk("b", Holder::Host, 1000);
    shop.fill_disk("a", Holder::Container(API.container().id), 1000);
    shop.pass(60);
    assert_eq!(shop.lines(), ["Critical b disk-full []", "Critical api disk-full [web]"]);
}
