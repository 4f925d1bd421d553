//! Faults of containers, runtimes and hosts, and the impact that they explain.

use super::*;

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
fn hosts_and_runtimes_explain_their_containers() {
    check("the runtime ends with its containers", &["Critical b/docker runtime-down [api payment]"], |shop| {
        shop.set_docker("b", SourceState::Ok);
        shop.pass(40);
        shop.exit(PAYMENT, 0, ExitCause::Requested);
        shop.fail(API, [PAYMENT_AT; 2], Failure::Refused);
        shop.pass(10);
        shop.set_docker("b", SourceState::Off);
    });
    check("nobody is left to fail", &["Critical b/docker runtime-down [api payment]"], |shop| {
        shop.set_docker("b", SourceState::Ok);
        shop.pass(40);
        shop.apply("b", FactChange::Remove(FactKey::Container(PAYMENT.container().id)));
        shop.set_docker("b", SourceState::Off);
    });
    check(
        "its containers go on, and those of another host do not",
        &["Critical db stopped [api worker]", "Warning b/docker runtime-down []"],
        |shop| {
            shop.set_docker("b", SourceState::Ok);
            shop.pass(40);
            shop.set_docker("b", SourceState::Off);
            shop.lose_db(0, ExitCause::Requested);
        },
    );
    check(
        "a container has ended long before",
        &["Critical db stopped [api worker]", "Warning a/docker runtime-down []"],
        |shop| {
            shop.set_docker("a", SourceState::Ok);
            shop.lose_db(0, ExitCause::Requested);
            shop.pass(120);
            shop.set_docker("a", SourceState::Off);
        },
    );
    check("a runtime without containers ends", &[], |shop| {
        shop.set_docker("c", SourceState::Ok);
        shop.pass(40);
        shop.set_docker("c", SourceState::Off);
    });
    check("a volume is on the full disk of its host", &["Critical b disk-full [api payment web]"], |shop| {
        shop.fill_disk("b", Holder::Host, 1000);
        shop.fill_disk("b", Holder::Container(PAYMENT.container().id), 1000);
        shop.hurt_customers();
    });
    check(
        "a volume is another file system",
        &["Critical b disk-full []", "Critical payment disk-full [api]"],
        |shop| {
            shop.fill_disk("b", Holder::Host, 1000);
            shop.fill_disk("b", Holder::Container(PAYMENT.container().id), 10);
        },
    );
    check("a lost host is behind opaque edges", &["Critical b host-lost [api web]"], |shop| {
        shop.lose_host("b");
        shop.hurt_customers();
    });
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
    check("a listener on loopback", &["Critical payment loopback-only [api]"], |shop| {
        shop.apply("b", FactChange::Remove(FactKey::Listener(PAYMENT.listener(Ipv4Addr::UNSPECIFIED).key)));
        shop.put("b", Fact::Listener(PAYMENT.listener(Ipv4Addr::LOCALHOST)));
        shop.fail(API, [PAYMENT_AT; 2], Failure::Refused);
    });
    check("a further listener on loopback", &["Critical payment refused [api]"], |shop| {
        shop.put("b", Fact::Listener(PAYMENT.listener(Ipv4Addr::LOCALHOST)));
        shop.fail(API, [PAYMENT_AT; 2], Failure::Refused);
    });
    check("the only client is a monitor", &["Warning payment stopped []"], |shop| {
        shop.change(API, |api| api.image = "prom/prometheus:v3".to_owned());
        shop.exit(PAYMENT, 0, ExitCause::Requested);
        shop.fail(API, [PAYMENT_AT; 2], Failure::Refused);
    });
}

#[test]
fn a_service_that_stays_dead_is_critical_without_clients() {
    const REPLICA: Service = Service("b", "worker", 9);
    check("a crash", &["Critical worker crashed []"], |shop| shop.exit(WORKER, 1, ExitCause::Unknown));
    check("a crash long ago", &["Critical worker crashed []"], |shop| {
        shop.exit(WORKER, 1, ExitCause::Unknown);
        shop.pass(960);
    });
    check("a kill", &[], |shop| shop.exit(WORKER, 137, ExitCause::Killed));
    check("another replica carries on", &["Warning worker crashed []"], |shop| {
        shop.add(REPLICA);
        shop.exit(WORKER, 1, ExitCause::Unknown);
    });
    check("a job that has succeeded before", &["Warning worker crashed []"], |shop| {
        shop.exit(WORKER, 0, ExitCause::Unknown);
        shop.pass(2);
        shop.exit(WORKER, 1, ExitCause::Unknown);
    });
    check("a second crash soon after the repair", &["Critical worker crashed []"], |shop| {
        shop.exit(WORKER, 1, ExitCause::Unknown);
        shop.pass(120);
        let at = shop.now.at;
        shop.change(WORKER, |worker| (worker.state, worker.started_at) = (ContainerState::Running, Some(at)));
        shop.pass(40);
        let exit = ContainerExit { at: shop.now.at, code: 1, cause: ExitCause::Unknown };
        shop.change(WORKER, |worker| (worker.state, worker.last_exit) = (ContainerState::Exited(1), Some(exit)));
    });
    check("it has never worked", &["Warning worker crashed []"], |shop| {
        let at = shop.now.at;
        shop.change(WORKER, |worker| {
            worker.started_at = Some(at);
            worker.state = ContainerState::Exited(1);
            worker.last_exit = Some(ContainerExit { at, code: 1, cause: ExitCause::Unknown });
        });
    });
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
fn a_hosted_service_follows_dependencies_to_other_hosts() {
    let mut shop = Shop::of_hosted_service();
    shop.serve_outside(WEB, fast(8, 0));
    shop.pass(80);
    shop.deploy(PAYMENT);
    shop.hurt_customers();
    shop.pass(60);
    assert_eq!(shop.problem().suspects, ["shop/web", "shop/payment"]);
}

#[test]
fn an_old_warning_does_not_explain_new_impact() {
    const SPARE: Service = Service("b", "web", 9);
    let mut shop = busy_shop();
    shop.add(SPARE);
    shop.exit(SPARE, 137, ExitCause::OutOfMemory);
    shop.pass(400);
    shop.hurt_customers();
    shop.pass(60);
    assert_eq!(shop.lines(), ["Critical web failing []"]);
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
    let halts: [(Incident, &str); 4] = [
        (|shop| shop.crash_again_and_again(DB), "Critical db crash-loop"),
        (|shop| shop.change(DB, |db| db.state = ContainerState::Paused), "Critical db paused"),
        (|shop| shop.signals.push(("a", Signal::Frozen(DB.process()))), "Critical db frozen"),
        (|shop| shop.exit(DB, 137, ExitCause::Killed), "Critical db killed"),
    ];
    for (halt, want) in halts {
        let mut shop = Shop::new();
        shop.serve_outside(WORKER, fast(4, 0));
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
fn a_dead_server_explains_a_client_that_knows_it_by_an_alias() {
    check("an alias", &["Critical db crashed [api web worker]"], |shop| {
        shop.exit(DB, 1, ExitCause::Unknown);
        shop.fail(API, [DB_AT, "database"], Failure::NoSuchName);
    });
}

#[test]
fn servers_have_two_minutes_to_start_after_a_reboot() {
    let mut shop = Shop::new();
    shop.report_change(Holder::Host, ChangeDetail::HostRebooted);
    let at = shop.now.at;
    shop.change(DB, |db| db.started_at = Some(at));
    shop.fail(API, [DB_AT; 2], Failure::Refused);
    for is_critical in [false, true] {
        shop.pass(100);
        assert_eq!(shop.was_critical, is_critical);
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

#[test]
fn only_a_higher_limit_ends_the_problem_of_a_kill() {
    let mut shop = Shop::new();
    let killed_at = shop.now.at;
    // A lower limit kills at once, so the probe can learn of it after the kill.
    for (mib, count) in [(48, 1), (30, 1), (40, 0)] {
        shop.change(DB, |db| {
            db.oom_kill_at = Some(killed_at);
            db.limits.get_or_insert_default().memory_bytes = Some(mib << 20);
        });
        shop.pass(20);
        assert_eq!(shop.lines().len(), count, "{mib} MiB");
    }
}
