//! Causes behind edges whose errors scope cannot see.

use super::*;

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
fn impact_in_front_of_several_opaque_servers_lists_the_suspects() {
    let mut shop = busy_shop();
    shop.open(API, Direction::Outgoing, ADMIN_AT);
    shop.see_api();
    shop.fail_api();
    shop.close(API, PAYMENT_AT);
    shop.pass(60);
    let problem = shop.problem();
    let summary = "shop/api fails 50 % of requests, and is probably the cause itself";
    assert_eq!((&*problem.summary, &*problem.impact), (summary, "As a result, shop/web fails 50 % of requests"));
    assert_eq!((problem.basis, problem.suspects.len()), (Basis::DeepestImpact, 3));
}

#[test]
fn the_silence_of_an_only_server_matters_only_if_its_client_waits() {
    for (impact, want) in [(unanswered(4), "Critical db failing [worker]"), (fast(4, 4), "Critical worker failing []")]
    {
        let mut shop = busy_shop();
        shop.serve_outside(WORKER, fast(4, 0));
        shop.pass(80);
        shop.call(WORKER, DB_AT, Postgres, fast(0, 0));
        shop.serve_outside(WORKER, impact);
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
        // A worker that used to respond faster would be critical by itself.
        shop.serve_outside(WORKER, after(4, 300));
        shop.pass(120);
        incident(&mut shop);
        shop.serve_outside(WORKER, unanswered(1));
        shop.pass(70);
        assert_eq!(shop.lines(), [want]);
    }
}

#[test]
fn waits_for_a_server_outside_are_a_warning_while_its_client_does_not_fail() {
    for own_requests in [fast(1, 0), after(1, 20_000)] {
        let mut shop = busy_shop();
        shop.open(WORKER, Direction::Outgoing, OUTSIDE_AT);
        shop.call(WORKER, OUTSIDE_AT, Http, after(4, 300));
        shop.serve_outside(WORKER, fast(1, 0));
        shop.pass(120);
        shop.call(WORKER, OUTSIDE_AT, Http, unanswered(1));
        shop.serve_outside(WORKER, own_requests);
        shop.pass(70);
        assert_eq!(shop.lines(), ["Warning 203.0.113.9 failing [worker]"]);
    }
}

/// The subject that gets the blame if `worker`, which calls a server over TLS, begins to affect its customers.
fn subject_behind_worker(server: &str, impact: RequestCounts) -> String {
    let mut shop = busy_shop();
    shop.open(WORKER, Direction::Outgoing, server);
    shop.call(WORKER, server, Tls, fast(1, 0));
    shop.serve_outside(WORKER, fast(4, 0));
    shop.pass(120);
    shop.serve_outside(WORKER, impact);
    shop.pass(70);
    shop.problem().subject
}

#[test]
fn errors_that_come_at_once_do_not_wait_for_a_server_outside() {
    assert_eq!(subject_behind_worker(OUTSIDE_AT, fast(4, 4)), "shop/worker");
    assert_eq!(subject_behind_worker(OUTSIDE_AT, after(4, 2000)), "shop/worker");
    assert_eq!(subject_behind_worker(OUTSIDE_AT, unanswered(4)), "203.0.113.9");
}

#[test]
fn requests_that_hang_wait_for_the_last_opaque_server_and_slow_ones_do_not() {
    assert_eq!(subject_behind_worker(ADMIN_AT, unanswered(4)), "shop/admin");
    assert_eq!(subject_behind_worker(ADMIN_AT, after(4, 5000)), "shop/worker");
}

#[test]
fn an_only_server_is_suspected_of_the_impact_that_its_protocol_hides() {
    let cases =
        [(Postgres, fast(8, 4), "shop/worker"), (Other, fast(8, 4), "shop/db"), (Other, after(8, 5000), "shop/worker")];
    for (protocol, impact, want) in cases {
        let mut shop = Shop::new();
        shop.call(WORKER, DB_AT, protocol, fast(40, 0));
        shop.serve_outside(WORKER, fast(8, 0));
        shop.pass(120);
        shop.serve_outside(WORKER, impact);
        shop.pass(70);
        assert_eq!(shop.problem().subject, want, "{protocol:?}");
    }
}
