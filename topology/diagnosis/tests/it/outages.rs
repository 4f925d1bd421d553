//! Failing connections, limits and crashes, from the signals to the problems.

use std::time::Duration;

use diagnosis::{Severity, Silence, SilenceKind, Silences};
use topology::model::fact::{ContainerExit, ContainerHealth, ContainerState, Direction, ExitCause, Failure, Limit};
use topology::model::signal::{Holder, Signal};
use topology::{HostLiveness, Timestamp};

use crate::shop::{ADMIN, API, DB, DB_AT, Incident, PAYMENT, PAYMENT_AT, Shop, WEB, WORKER, fast, peer};

#[test]
fn a_killed_database_is_one_problem_until_it_works_again() {
    let mut shop = Shop::new();
    shop.lose_db(137, ExitCause::OutOfMemory);
    shop.pass(10);
    let [early] = &shop.problems()[..] else { panic!("{:?}", shop.lines()) };
    shop.pass(40);
    let [problem] = &shop.problems()[..] else { panic!("{:?}", shop.lines()) };
    assert_eq!((early.severity, problem.severity, &early.id), (Severity::Warning, Severity::Critical, &problem.id));
    assert_eq!(problem.summary, "shop/db was killed: out of memory (limit 48 MB)");
    assert_eq!(problem.impact, "shop/api and shop/worker cannot reach it");

    let version = |shop: &mut Shop| Vec::from_iter(shop.detectors["a"].facts());
    let before = version(&mut shop);
    shop.pass(600);
    assert_eq!(version(&mut shop), before, "a lasting outage causes traffic in the mesh");

    shop.signals.clear();
    shop.change(DB, |_| {});
    [API, WORKER].into_iter().for_each(|client| shop.open(client, Direction::Outgoing, DB_AT));
    shop.attempt(WORKER, DB_AT, None, 1);
    shop.pass(2);
    shop.signals.clear();
    shop.pass(22);
    assert_eq!(shop.lines(), [""; 0]);
}

#[test]
fn the_problem_of_a_stopped_server_says_that_visitors_get_errors() {
    let mut shop = Shop::new();
    shop.serve_outside(API, fast(8, 0));
    shop.pass(80);
    shop.lose_db(0, ExitCause::Requested);
    shop.serve_outside(API, fast(8, 8));
    shop.pass(60);
    let impact = "shop/api and shop/worker cannot reach it. As a result, shop/api fails 100 % of requests";
    assert_eq!(shop.problem().impact, impact);
}

#[test]
fn a_problem_has_its_failing_edges_before_they_make_it_critical() {
    let mut shop = Shop::new();
    shop.lose_db(137, ExitCause::OutOfMemory);
    shop.pass(16);
    let problem = shop.problem();
    let clients = Vec::from_iter(problem.edges.iter().map(|edge| edge.client.name.as_str()));
    assert_eq!((problem.severity, clients), (Severity::Warning, vec!["shop/api", "shop/worker"]));
    assert_eq!(problem.impact, "shop/api and shop/worker cannot reach it");
}

#[test]
fn a_file_system_that_will_soon_be_full_is_a_warning_also_under_a_server_in_use() {
    let mut shop = Shop::new();
    let holder = Holder::Container(DB.container().id);
    shop.signals.push(("a", Signal::Filling { holder, object: "/data".to_owned(), max: 8 << 30 }));
    shop.pass(120);
    let problem = shop.problem();
    assert_eq!(problem.severity, Severity::Warning);
    assert_eq!(problem.summary, "shop/db will run out of disk space within a day: /data (8.0 GB)");
}

#[test]
fn a_hosted_service_names_a_cause_on_another_host_like_a_mesh() {
    let incidents: [Incident; 3] = [
        |shop| shop.lose_host("b"),
        |shop| shop.change(PAYMENT, |payment| payment.state = ContainerState::Paused),
        |_| {},
    ];
    for incident in incidents {
        let [of_mesh, of_service] = [Shop::new(), Shop::of_hosted_service()].map(|mut shop| {
            incident(&mut shop);
            shop.fail(API, [PAYMENT_AT; 2], Failure::TimedOut);
            shop.pass(60);
            shop.lines()
        });
        assert!(matches!(&of_mesh[..], [only] if only.starts_with("Critical") && only.contains("api")), "{of_mesh:?}");
        assert_eq!(of_service, of_mesh);
    }
}

#[test]
fn each_cause_is_one_problem_with_the_right_subject() {
    #[track_caller]
    fn check(want: &[&str], incident: Incident) {
        let mut shop = Shop::new();
        incident(&mut shop);
        shop.pass(50);
        assert_eq!(shop.lines(), want, "{:#?}", shop.problems());
    }
    check(&["Critical db oom-kills [api worker]"], |shop| {
        for _ in 0..5 {
            let at = Some(shop.now.at);
            shop.change(DB, |db| db.oom_kill_at = at);
            shop.pass(10);
        }
    });
    // The client crashes before it can fail.
    check(&["Critical db stopped [api web worker]"], |shop| {
        shop.exit(DB, 0, ExitCause::Requested);
        shop.close(API, DB_AT);
        shop.crash_again_and_again(API);
    });
    check(&["Critical api disconnected [web]"], |shop| {
        shop.change(API, |api| api.networks.clear());
        shop.fail(API, [DB_AT, "db"], Failure::LookupError);
    });
    check(&["Critical api stale-address [web]"], |shop| {
        shop.change(DB, |db| db.networks = [("shop".to_owned(), vec![[172, 17, 1, 99].into()])].into());
        shop.fail(API, [DB_AT; 2], Failure::TimedOut);
    });
    // An old warning is not the cause.
    check(&["Critical db timed-out [api worker]"], |shop| {
        shop.attempt(DB, "metrics", Some(Failure::NoSuchName), 1);
        shop.pass(600);
        shop.fail(API, [DB_AT; 2], Failure::TimedOut);
    });
    // An old problem does not explain a new one.
    check(&["Critical db throttled [api worker]", "Critical api files-full [web]"], |shop| {
        shop.use_up(DB, Limit::Cpu, 90);
        shop.pass(600);
        shop.use_up(API, Limit::OpenFiles, 100);
    });
    check(&["Critical b host-lost [api]"], |shop| {
        shop.detectors.remove("b");
        shop.fail(API, [PAYMENT_AT; 2], Failure::Unreachable);
        shop.writer.forget(&peer("b"));
    });
    // Another server over IPv6 is no fallback.
    check(&["Critical payment refused [api]"], |shop| {
        shop.open(API, Direction::Outgoing, "[2001:db8::1]:80");
        shop.fail(API, [PAYMENT_AT; 2], Failure::Refused);
    });
    // It falls back to IPv4.
    check(&[], |shop| shop.attempt(API, "[fd00::4]:80", Some(Failure::Unreachable), 1));
    check(&["Critical DNS dns-failed [api]"], |shop| {
        shop.fail(API, [DB_AT, "db"], Failure::LookupTimedOut);
        shop.fail(API, [PAYMENT_AT, "payment"], Failure::LookupError);
    });
    check(&["Critical db stopped [api worker]"], |shop| shop.lose_db(0, ExitCause::Requested));
    check(&["Critical payment timed-out [api]"], |shop| shop.fail(API, [PAYMENT_AT; 2], Failure::TimedOut));
    check(&["Critical api wrong-destination [web]"], |shop| shop.fail(API, [DB_AT, "172.17.1.4:81"], Failure::Refused));
    check(&["Critical api wrong-destination [web]"], |shop| {
        shop.fail(API, [PAYMENT_AT, "paymnet"], Failure::NoSuchName);
    });
    check(&["Warning api failing-destination []"], |shop| shop.attempt(API, "metrics", Some(Failure::NoSuchName), 1));
    check(&["Critical api throttled [web]"], |shop| shop.use_up(API, Limit::Cpu, 90));
    check(&["Warning admin throttled []"], |shop| shop.use_up(ADMIN, Limit::Cpu, 90));
    check(&["Warning db unhealthy []"], |shop| shop.change(DB, |db| db.health = Some(ContainerHealth::Unhealthy)));
    check(&["Critical payment frozen [api web]"], |shop| {
        shop.signals.push(("b", Signal::Frozen(PAYMENT.process())));
        shop.use_up(PAYMENT, Limit::AcceptQueue, 100);
        shop.fail(API, [PAYMENT_AT; 2], Failure::TimedOut);
        shop.use_up(API, Limit::OpenFiles, 100);
    });
    check(&["Critical b host-lost [api]"], |shop| {
        shop.use_up(PAYMENT, Limit::Space, 100);
        shop.pass(60);
        shop.lose_host("b");
        shop.lose_host("c");
        shop.fail(API, [PAYMENT_AT; 2], Failure::Unreachable);
    });
    check(&["Critical payment disk-full [api]", "Critical db crashed [api worker]"], |shop| {
        shop.use_up(PAYMENT, Limit::Space, 100);
        shop.pass(2);
        shop.lose_db(1, ExitCause::Unknown);
    });
    check(&["Critical db crash-loop [api worker]"], |shop| {
        shop.lose_db(1, ExitCause::Unknown);
        shop.crash_again_and_again(DB);
    });
}

#[test]
fn routine_work_is_never_critical() {
    let cases: [(&str, Incident); 9] = [
        ("a redeployment of 30 s", |shop| {
            shop.lose_db(0, ExitCause::Requested);
            shop.pass(30);
            shop.signals.clear();
        }),
        ("a stop of an unused container", |shop| shop.exit(ADMIN, 0, ExitCause::Requested)),
        ("a failed job", |shop| {
            let last_exit = Some(ContainerExit { at: shop.now.at, code: 1, cause: ExitCause::Unknown });
            shop.change(WORKER, |job| {
                job.labels.clear();
                job.name = "nifty_turing".to_owned();
                job.state = ContainerState::Exited(1);
                job.last_exit = last_exit;
            });
        }),
        ("a port scan", |shop| {
            (1000..1100).for_each(|port| shop.attempt(API, &format!("172.17.1.4:{port}"), Some(Failure::Refused), 1));
        }),
        ("a redeployment with a connection that still waits", |shop| {
            shop.deploy(DB);
            shop.attempt(API, DB_AT, Some(Failure::TimedOut), 1);
            shop.pass(28);
            shop.attempt(API, DB_AT, None, 2);
            shop.pass(14);
            shop.signals.clear();
        }),
        ("a dead optional server of a client with a rare call", |shop| {
            for round in 0..5 {
                shop.open(API, Direction::Outgoing, "192.0.2.1:443");
                shop.pass(6);
                shop.close(API, "192.0.2.1:443");
                if round == 2 {
                    shop.attempt(API, "metrics", Some(Failure::NoSuchName), 1);
                }
                shop.pass(54);
            }
            shop.open(API, Direction::Outgoing, "192.0.2.1:443");
        }),
        ("rare failures", |shop| {
            shop.attempt(API, DB_AT, None, 100);
            shop.attempt(API, DB_AT, Some(Failure::TimedOut), 1);
        }),
        ("a laptop that leaves", |shop| shop.lose_host("c")),
        ("peaks of the CPU", |shop| {
            for percent in [90, 0].repeat(10) {
                shop.signals.clear();
                shop.use_up(API, Limit::Cpu, percent);
                shop.pass(10);
            }
        }),
    ];
    for (what, work) in cases {
        let mut shop = Shop::new();
        work(&mut shop);
        shop.pass(120);
        assert!(!shop.was_critical, "{what}: {:#?}", shop.problems());
    }
}

#[test]
fn a_sender_that_no_blocklist_has_is_no_problem_even_after_a_lost_query() {
    for name in ["9.2.0.192.list.example", &format!("{}list.example", "f.".repeat(32)), "a.test.dbl.list.example"] {
        let mut shop = Shop::new();
        for (failure, seconds) in [(Failure::TimedOut, 2), (Failure::NoSuchName, 120)] {
            shop.signals.clear();
            shop.attempt(API, name, Some(failure), 1);
            shop.pass(seconds);
        }
        assert_eq!(shop.lines(), [""; 0], "{name}");
    }
}

#[test]
fn a_limit_stays_exhausted_between_delayed_samples() {
    let mut shop = Shop::new();
    for _ in 0..4 {
        shop.use_up(API, Limit::Cpu, 90);
        shop.signals.push((API.0, Signal::SamplesDelayed(Duration::from_secs(30))));
        shop.pass(2);
        shop.signals.clear();
        shop.pass(28);
    }
    assert_eq!(shop.lines(), ["Critical api throttled [web]"]);
    shop.pass(90);
    assert_eq!(shop.lines(), [""; 0]);
}

#[test]
fn a_port_scan_does_not_hide_an_outage() {
    let mut shop = Shop::new();
    (1000..1100).for_each(|port| shop.attempt(API, &format!("172.17.1.6:{port}"), Some(Failure::Refused), 1));
    shop.pass(60);
    shop.lose_db(137, ExitCause::OutOfMemory);
    shop.pass(50);
    assert_eq!(shop.lines()[0], "Critical db out-of-memory [api worker]");
}

#[test]
fn a_scan_of_new_ports_does_not_displace_a_wrong_destination() {
    let mut shop = Shop::new();
    for round in 0..25 {
        shop.signals.clear();
        for port in (1000..1064).filter(|_| round > 0) {
            shop.attempt(API, &format!("172.17.1.6:{}", port + 64 * round), Some(Failure::Refused), 1);
        }
        shop.fail(API, [DB_AT, "172.17.1.4:81"], Failure::Refused);
        shop.pass(2);
    }
    assert_eq!(shop.lines(), ["Critical api wrong-destination [web]"]);
}

#[test]
fn a_peer_that_loses_all_others_doubts_itself() {
    let mut shop = Shop::new();
    shop.lose_host("b");
    let doubts =
        |shop: &mut Shop| shop.problems()[0].differences.iter().any(|line| line.text.contains("cut off itself"));
    assert!(!doubts(&mut shop));
    shop.lose_host("c");
    assert!(doubts(&mut shop));
}

#[test]
fn an_outage_outlasts_a_restart_of_its_peer() {
    let mut shop = Shop::new();
    shop.fail(API, [PAYMENT_AT; 2], Failure::TimedOut);
    shop.pass(50);
    let before = shop.problems();
    shop.restart_peers();
    for _ in 0..60 {
        shop.pass(2);
        assert_eq!(shop.problems(), before);
    }
}

#[test]
fn a_silenced_loss_and_maintenance_together_cover_a_peer_that_is_left_alone() {
    let mut shop = Shop::new();
    shop.lose_host("b");
    shop.pass(60);
    let (cause, from) = (Some(shop.problems()[0].cause()), shop.now.at);
    let of_b = Silence { kind: SilenceKind::Problem, subject: "b".to_owned(), cause, from, ..Silence::default() };
    shop.pass(600);
    shop.lose_host("c");
    let (cluster, problems) = (shop.writer.cluster(), shop.problems());
    let of_c = Silence { subject: "c".to_owned(), ..Silence::default() };
    for (silences, want) in [(vec![of_b.clone()], false), (vec![of_b, of_c], true)] {
        let silences = Silences::new(&cluster, silences);
        assert_eq!(silences.covering(&cluster, &problems[0], shop.now.at).is_some(), want);
        assert_eq!(silences.listed(&cluster, &problems, shop.now.at)[0].subject, "b");
    }
}

#[test]
fn a_silence_of_a_host_covers_no_other_host_that_is_lost_with_it() {
    let mut shop = Shop::new();
    ["b", "c"].into_iter().for_each(|host| shop.lose_host(host));
    let (cluster, now) = (shop.writer.cluster(), shop.now.at);
    let problem = &shop.problems()[0];
    let maintenance = |subject: &str| Silence { subject: subject.to_owned(), ..Silence::default() };
    let of_problem = |from| Silence {
        kind: SilenceKind::Problem,
        cause: Some(problem.cause()),
        from,
        ..maintenance(&problem.subject)
    };
    let cases = [
        (vec![maintenance("b")], false),
        (vec![maintenance("b"), maintenance("c")], true),
        // The person has seen both hosts in the problem, or has not.
        (vec![of_problem(now)], true),
        (vec![of_problem(Timestamp(0))], false),
    ];
    for (silences, want) in cases {
        let covering = Silences::new(&cluster, silences.clone()).covering(&cluster, problem, now).cloned();
        assert_eq!(covering.is_some(), want, "{silences:?}");
    }
}

#[test]
fn an_outage_ends_when_its_server_starts_although_the_client_has_not_tried_again() {
    let mut shop = Shop::new();
    for _ in 0..3 {
        shop.lose_db(0, ExitCause::Requested);
        shop.pass(2);
        shop.signals.clear();
        shop.pass(40);
    }
    assert_eq!(shop.lines(), ["Critical db stopped [api worker]"]);
    let at = Some(shop.now.at);
    shop.change(DB, |db| db.started_at = at);
    shop.pass(10);
    assert_eq!(shop.lines(), [""; 0]);
}

#[test]
fn a_repair_causes_no_new_problem() {
    let mut shop = Shop::new();
    shop.writer.set_life(&peer("c"), HostLiveness::Suspect { since: shop.now.at });
    shop.writer.set_life(&peer("b"), HostLiveness::Suspect { since: shop.now.at });
    assert_eq!(shop.lines(), [""; 0], "a peer restarts");
    shop.fail(API, [PAYMENT_AT; 2], Failure::TimedOut);
    shop.pass(60);
    ["b", "c"].into_iter().for_each(|host| shop.writer.set_life(&peer(host), HostLiveness::Live));
    assert_eq!(shop.lines(), ["Critical b host-lost [api]"]);
    shop.pass(2);
    assert_eq!(shop.lines(), [""; 0]);

    let mut shop = Shop::new();
    for (client, server, at) in [(WORKER, DB, DB_AT), (WEB, API, "172.17.1.2:80")] {
        shop.exit(server, 0, ExitCause::Requested);
        shop.fail(client, [at, server.1], Failure::LookupTimedOut);
    }
    shop.pass(60);
    let at = Some(shop.now.at);
    [DB, API].into_iter().for_each(|server| shop.change(server, |container| container.started_at = at));
    assert_eq!(shop.lines(), ["Critical api restarted [web]", "Critical db restarted [api worker]"]);
}

#[test]
fn a_fault_of_a_host_is_a_warning_while_it_lasts() {
    let mut shop = Shop::new();
    let steps = [
        (Some(Signal::WrongClock), "Warning b wrong-clock []"),
        (Some(Signal::LargePacketsLost), "Warning b large-packets-lost []"),
        (None, ""),
    ];
    for (signal, want) in steps {
        shop.signals = signal.iter().map(|signal| ("b", signal.clone())).collect();
        shop.pass(10);
        // NTP sets the clock.
        shop.now.at.0 -= 3_600_000;
        shop.pass(10);
        assert_eq!(shop.lines().concat(), want);
        assert!(signal != Some(Signal::WrongClock) || shop.problems()[0].since <= shop.now.at);
    }
}
