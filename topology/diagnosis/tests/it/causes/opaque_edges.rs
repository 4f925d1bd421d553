//! Causes behind edges whose errors scope cannot see.

use super::*;

#[test]
fn a_server_is_no_suspect_just_because_scope_cannot_see_its_errors() {
    for impact in [fast(8, 4), after(8, 5000), unanswered(8)] {
        let mut shop = Shop::new();
        shop.call(WORKER, DB_AT, Other, fast(40, 0));
        shop.serve_outside(WORKER, fast(8, 0));
        shop.pass(120);
        shop.serve_outside(WORKER, impact);
        shop.pass(70);
        let problem = shop.problem();
        assert_eq!((&*problem.subject, &problem.suspects[..]), ("shop/worker", &["shop/worker".to_owned()][..]));
    }
}

#[test]
fn a_server_whose_responses_have_ended_is_a_suspect_only_if_its_client_waits() {
    for (impact, want) in [(unanswered(4), &["shop/worker", "203.0.113.9"][..]), (fast(4, 4), &["shop/worker"])] {
        let mut shop = busy_shop();
        shop.open(WORKER, Direction::Outgoing, OUTSIDE_AT);
        shop.call(WORKER, OUTSIDE_AT, Tls, fast(4, 0));
        shop.serve_outside(WORKER, fast(4, 0));
        shop.pass(120);
        shop.call(WORKER, OUTSIDE_AT, Tls, fast(0, 0));
        shop.serve_outside(WORKER, impact);
        shop.pass(70);
        assert_eq!(shop.problem().suspects, want);
    }
}

#[test]
fn clients_that_fail_at_once_in_front_of_one_opaque_server_are_one_problem() {
    let mut shop = Shop::new();
    for client in [API, WORKER] {
        shop.call(client, DB_AT, Other, fast(40, 0));
        shop.serve_outside(client, fast(8, 0));
    }
    shop.pass(120);
    [API, WORKER].into_iter().for_each(|client| shop.serve_outside(client, fast(8, 4)));
    shop.pass(70);
    assert_eq!(shop.problem().summary, "Several clients of shop/db began to fail at once");
}

#[test]
fn requests_that_may_be_long_polls_are_critical_with_a_new_error() {
    for (minutes, want) in [(0, "Warning worker failing []"), (3, "Critical worker failing []")] {
        let mut shop = busy_shop();
        // A worker that used to respond faster would be critical by itself.
        shop.serve_outside(WORKER, after(4, 300));
        shop.pass(120);
        shop.serve_outside(WORKER, unanswered(1));
        shop.repeat(minutes, WORKER, "ERROR WORKER TIMEOUT");
        shop.pass(if minutes == 0 { 70 } else { 0 });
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
