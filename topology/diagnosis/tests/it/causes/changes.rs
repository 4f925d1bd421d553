//! Deployments and other changes as causes.

use super::*;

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
    assert_eq!(problem.suspects, ["shop/payment", "shop/api", "shop/web"]);
    assert_eq!(problem.evidence[1..], ["shortly before, shop/payment was replaced: image payment:1 → payment:2"]);
    assert_eq!((problem.parties.len(), &problem.explains[..]), (1, &["shop/web".to_owned()][..]));

    shop.restart_peers();
    shop.pass(10);
    assert_eq!(shop.problem().summary, summary, "after a restart of the peers");
}

#[test]
fn a_problem_has_the_impact_and_the_changes_of_its_path() {
    let mut shop = busy_shop();
    shop.change(API, |api| api.limits = Some(Default::default()));
    shop.deploy(ADMIN);
    shop.pass(200);
    shop.deploy(PAYMENT);
    shop.hurt_customers();
    shop.pass(60);
    let problem = shop.problem();
    assert_eq!(
        Vec::from_iter(problem.changes.iter().map(|change| &change.text)),
        ["shop/payment was replaced: image payment:1 → payment:2", "shop/api was updated: memory limit 48 MB → none"]
    );
    let last = problem.steps.last().expect("a path");
    assert_eq!((&*last.endpoint.name, &*last.impact), ("shop/web", "fails 50 % of requests"));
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
fn a_change_explains_only_impact_that_follows_at_once() {
    check("an old change", &["Critical api failing [web]"], |shop| {
        shop.deploy(PAYMENT);
        shop.pass(40);
        shop.hurt_customers();
    });
    check("a change in reaction to the harm", &["Critical api failing [web]"], |shop| {
        shop.hurt_customers();
        shop.pass(30);
        shop.deploy(PAYMENT);
    });
    check("a change behind a healthy edge", &["Critical api failing [web]"], |shop| {
        shop.deploy(DB);
        for client in [API, WORKER] {
            shop.call(client, DB_AT, Postgres, fast(0, 0));
            shop.open(client, Direction::Outgoing, DB_AT);
            shop.call(client, DB_AT, Postgres, fast(4, 0));
        }
        shop.hurt_customers();
    });
    check("a deployment causes errors of its database", &["Critical api failing [web worker]"], |shop| {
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
fn an_edit_counts_for_some_minutes_and_again_with_the_next_start() {
    for (seconds, restarts, is_blamed) in [(120, false, true), (1200, false, false), (1200, true, true)] {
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
fn a_flood_of_requests_explains_a_slow_server() {
    let mut shop = busy_shop();
    shop.see_api();
    shop.serve_outside(WEB, after(400, 3000));
    shop.pass(60);
    assert!(shop.problem().summary.contains("since requests from outside spiked"), "{:?}", shop.problem());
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
fn an_old_edit_explains_nothing_if_several_workloads_mount_the_file() {
    for (mounting, basis) in [(&[WEB][..], Basis::Change), (&[WEB, ADMIN], Basis::OpaqueEdge)] {
        let mut shop = busy_shop();
        let at = Some(shop.now.at);
        for service in mounting {
            let holder = Holder::Container(service.container().id);
            let detail = edit_of("/etc/shop.yml");
            shop.signals.push(("a", Signal::Changed { holder, detail, at }));
            shop.pass(2);
            shop.signals.pop();
        }
        shop.pass(120);
        shop.hurt_customers();
        shop.pass(60);
        assert_eq!(shop.problem().basis, basis);
    }
}
