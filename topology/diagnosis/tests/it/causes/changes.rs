//! Deployments and other changes as causes.

use super::*;

#[test]
fn a_deployment_behind_opaque_edges_is_a_suspect_until_its_log_confirms_it() {
    let mut shop = busy_shop();
    shop.deploy(PAYMENT);
    shop.hurt_customers();
    shop.pass(46);
    let problem = shop.problem();
    assert_eq!(problem.summary, "shop/web fails 50 % of requests");
    assert_eq!(problem.suspects, ["shop/web", "shop/payment"]);
    assert_eq!(texts(&problem.differences)[0], "shop/payment was replaced: image payment:1 → payment:2");

    shop.repeat(3, PAYMENT, "ERROR no price");
    let problem = shop.problem();
    let summary = "shop/payment fails since it changed from payment:1 to payment:2";
    assert_eq!((&*problem.summary, problem.basis, problem.class), (summary, Basis::Change, KindClass::Degraded));
    assert_eq!(problem.path, ["shop/payment", "shop/api", "shop/web"]);
    let last = problem.steps.last().expect("a path");
    assert_eq!((&*last.endpoint.name, &*last.impact), ("shop/web", "fails 50 % of requests"));

    shop.restart_peers();
    shop.pass(10);
    assert_eq!(shop.problem().summary, summary, "after a restart of the peers");
}

#[test]
fn only_the_newest_change_of_a_workload_is_blamed() {
    let mut shop = busy_shop();
    shop.deploy(WEB);
    shop.pass(40);
    let id = topology::ContainerId::new("new-web").unwrap();
    shop.report_change(Holder::Container(id), edit_of("/web.conf"));
    shop.hurt_customers();
    shop.pass(60);
    assert_eq!(shop.problem().summary, "shop/web fails 50 % of requests since /web.conf was edited");
}

#[test]
fn impact_from_before_a_change_does_not_make_its_problem_older() {
    let mut shop = busy_shop();
    shop.see_api();
    shop.call(API, PAYMENT_AT, Http, fast(8, 0));
    shop.pass(80);
    shop.fail_api();
    shop.pass(24);
    let deployed_at = shop.now.at;
    shop.deploy(PAYMENT);
    shop.call(API, PAYMENT_AT, Http, fast(8, 8));
    shop.pass(60);
    assert_eq!(shop.lines(), ["Critical payment failing [api web]"]);
    let problem = shop.problem();
    assert!(problem.since >= deployed_at, "{problem:?}");
}

#[test]
fn errors_of_a_rollback_that_have_ended_do_not_explain_the_next_outage() {
    let mut shop = busy_shop();
    shop.call(API, PAYMENT_AT, Http, fast(8, 0));
    shop.see_api();
    shop.fail_api();
    shop.pass(40);
    shop.deploy(PAYMENT);
    for errors in [8, 0, 8, 8, 0, 8, 8, 0, 0, 0] {
        shop.call(API, PAYMENT_AT, Http, fast(8, errors));
        shop.call(WEB, API_AT, Http, fast(8, errors / 2));
        shop.pass(4);
    }
    // From now on, `api` fails before it calls `payment`.
    shop.signals.clear();
    shop.call(API, DB_AT, Postgres, after(4, 3000));
    shop.fail_api();
    shop.pass(60);
    assert_eq!(shop.lines(), ["Critical db slow [api web worker]"]);
}

#[test]
fn a_replacement_that_fails_like_its_predecessor_is_not_blamed() {
    for seconds in [30, 60, 600] {
        let mut shop = busy_shop();
        let broken_at = shop.now.at;
        shop.hurt_customers();
        shop.pass(seconds);
        shop.deploy(WEB);
        for _ in 0..60 {
            shop.pass(2);
            for problem in shop.problems() {
                assert_eq!(problem.summary, "shop/web fails 50 % of requests", "after {seconds} s");
                assert_eq!(broken_at.seconds_until(problem.since), 2, "after {seconds} s");
            }
        }
        assert_eq!(shop.problem().severity, Severity::Critical);
    }
}

#[test]
fn a_problem_says_that_its_failing_container_was_replaced_until_the_requests_decide() {
    for is_repaired in [true, false] {
        let mut shop = busy_shop();
        shop.hurt_customers();
        shop.pass(60);
        assert_eq!(shop.problem().impact, "");
        shop.deploy(WEB);
        if is_repaired {
            shop.serve_outside(WEB, fast(8, 0));
        }
        shop.pass(6);
        assert_eq!(
            shop.problem().impact,
            "shop/web has a new container, and the next requests will show whether that has helped"
        );
        shop.pass(40);
        let impacts = Vec::from_iter(shop.problems().into_iter().map(|problem| problem.impact));
        assert_eq!(impacts, if is_repaired { &[][..] } else { &[""] });
    }
}

#[test]
fn a_change_explains_only_impact_that_follows_at_once() {
    let bases: [(Incident, Basis); 3] = [
        (|shop| shop.deploy(WEB), Basis::Change),
        (
            |shop| {
                shop.deploy(WEB);
                shop.pass(40);
            },
            Basis::DeepestImpact,
        ),
        (
            |shop| {
                shop.hurt_customers();
                shop.pass(30);
                shop.report_change(Holder::Container(WEB.container().id), edit_of("/web.conf"));
            },
            Basis::DeepestImpact,
        ),
    ];
    for (position, (change, basis)) in bases.into_iter().enumerate() {
        let mut shop = busy_shop();
        change(&mut shop);
        shop.hurt_customers();
        shop.pass(60);
        assert_eq!(shop.problem().basis, basis, "case {position}");
    }
    check("a deployment need not cause the errors of its database", &["Critical db failing [api worker]"], |shop| {
        shop.deploy(API);
        shop.call(API, DB_AT, Postgres, fast(4, 4));
        shop.call(WORKER, DB_AT, Postgres, fast(4, 4));
    });
    check("a deployment does not close the port of its server", &["Critical payment refused [api]"], |shop| {
        shop.deploy(API);
        shop.fail(API, [PAYMENT_AT; 2], Failure::Refused);
    });
    check("a fault is a better explanation than a change", &["Critical payment killed [api web]"], |shop| {
        shop.deploy(WEB);
        shop.exit(PAYMENT, 137, ExitCause::Killed);
        shop.hurt_customers();
    });
    check(
        "a fresh change is a better explanation than an old fault",
        &["Critical payment throttled [api]", "Critical web failing []"],
        |shop| {
            shop.use_up(PAYMENT, Limit::Cpu, 90);
            shop.pass(120);
            shop.deploy(WEB);
            shop.hurt_customers();
        },
    );
    check("an effect can come minutes later", &["Critical payment throttled [api web]"], |shop| {
        shop.use_up(PAYMENT, Limit::Cpu, 90);
        shop.pass(120);
        shop.hurt_customers();
    });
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
    assert_eq!(texts(&problem.differences)[0], "shop/web was replaced: image web:1 → web:2");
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
fn rejections_of_one_client_are_critical_only_after_a_change_and_in_place_of_successes() {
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
fn rejections_are_an_outage_for_several_clients_or_through_a_proxy_whoever_has_changed() {
    let rejected = || RequestCounts { client_errors: 7, ..fast(8, 0) };
    let cases: [(&str, &[Service], bool, bool); 4] = [
        ("one client with an expired token", &[WORKER], false, false),
        ("one client that is a proxy", &[WEB], false, false),
        ("two clients", &[WEB, WORKER], false, true),
        ("through a proxy", &[WEB], true, true),
    ];
    for (what, clients, passes_them_on, is_outage) in cases {
        let mut shop = Shop::new();
        shop.open(WORKER, Direction::Outgoing, API_AT);
        shop.serve_outside(WEB, fast(8, 0));
        clients.iter().for_each(|client| shop.call(*client, API_AT, Http, fast(8, 0)));
        shop.pass(80);
        clients.iter().for_each(|client| shop.call(*client, API_AT, Http, rejected()));
        if passes_them_on {
            shop.serve_outside(WEB, rejected());
        }
        shop.pass(70);
        assert_eq!((&*shop.problem().subject, shop.was_critical), ("shop/api", is_outage), "{what}");
    }
}

#[test]
fn a_deployment_explains_its_outage_for_days_and_is_forgotten_after_the_repair() {
    let mut shop = Shop::new();
    shop.serve_outside(ADMIN, fast(8, 0));
    shop.pass(80);
    shop.deploy(ADMIN);
    shop.serve_outside(ADMIN, RequestCounts { client_errors: 7, ..fast(8, 0) });
    shop.pass(70);
    shop.signals.clear();
    shop.now.at.0 += 3 * 86_400_000;
    shop.restart_peers();
    shop.pass(1000);
    assert_eq!(shop.lines(), ["Critical admin rejecting []"]);

    shop.serve_outside(ADMIN, fast(8, 0));
    shop.pass(60);
    assert_eq!(shop.lines(), [""; 0]);
    assert!(shop.detectors[ADMIN.0].reports().iter().all(|report| report.changes.is_empty()));
}

#[test]
fn an_edit_counts_at_once_and_again_with_the_next_start() {
    for (seconds, restarts, is_blamed) in [(10, false, true), (120, false, false), (1200, true, true)] {
        let mut shop = busy_shop();
        shop.report_change(Holder::Container(WEB.container().id), edit_of("/web.conf"));
        shop.pass(seconds);
        let at = shop.now.at;
        shop.change(WEB, |web| web.started_at = web.started_at.max(restarts.then_some(at)));
        shop.hurt_customers();
        shop.pass(60);
        assert_eq!(shop.problem().summary.ends_with("since /web.conf was edited"), is_blamed, "{seconds} s");
    }
}

#[test]
fn a_flood_of_requests_is_among_the_differences_of_a_slow_server() {
    let mut shop = busy_shop();
    shop.see_api();
    shop.serve_outside(WEB, after(400, 3000));
    shop.pass(60);
    let problem = shop.problem();
    assert!(texts(&problem.differences)[0].contains("requests from outside spiked"), "{problem:?}");
}

#[test]
fn a_namesake_from_another_project_is_a_change_of_its_client() {
    let mut shop = busy_shop();
    shop.see_api();
    shop.change(ADMIN, |other| {
        other.labels.values_mut().zip(["staging", "api"]).for_each(|(old, new)| *old = new.into());
    });
    shop.open(WEB, Direction::Outgoing, ADMIN_AT);
    shop.hurt_customers();
    shop.pass(60);
    assert!(shop.problem().summary.ends_with("since it began to call staging/api instead of shop/api"));
}

#[test]
fn the_edit_of_a_file_that_several_workloads_mount_is_one_line_and_gets_no_blame() {
    for (mounting, basis) in [(&[WEB][..], Basis::Change), (&[WEB, API], Basis::DeepestImpact)] {
        let mut shop = busy_shop();
        let at = Some(shop.now.at);
        for service in mounting {
            let holder = Holder::Container(service.container().id);
            let detail = edit_of("/etc/shop.yml");
            shop.signals.push(("a", Signal::Changed { holder, detail, at }));
            shop.pass(2);
            shop.signals.pop();
        }
        shop.hurt_customers();
        shop.pass(60);
        let problem = shop.problem();
        let edits = texts(&problem.differences).into_iter().filter(|text| text.contains("/etc/shop.yml"));
        assert_eq!((problem.basis, edits.count()), (basis, 1), "{problem:#?}");
    }
}

#[test]
fn a_firewall_explains_lost_connections_but_no_crash() {
    let cases: [(Incident, &str); 2] = [
        (|shop| shop.fail(WORKER, [DB_AT; 2], Failure::TimedOut), "a"),
        (
            |shop| {
                shop.exit(DB, 139, ExitCause::Unknown);
                shop.fail(WORKER, [DB_AT; 2], Failure::Refused);
            },
            "shop/db",
        ),
    ];
    for (incident, subject) in cases {
        let mut shop = Shop::new();
        shop.report_change(Holder::Host, ChangeDetail::ForwardedPacketsDropped);
        shop.pass(120);
        incident(&mut shop);
        shop.pass(60);
        assert_eq!(shop.problem().subject, subject);
    }
}
