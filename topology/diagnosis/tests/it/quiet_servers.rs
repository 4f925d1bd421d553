//! Servers with one visit a minute.

use topology::model::fact::{Direction, Failure};
use topology::model::metrics::RequestProtocol::Http;
use topology::model::metrics::{ErrorCode, Histogram, RequestCounts, RequestDetails};

use crate::shop::{API, API_AT, DB_AT, PAYMENT_AT, Shop, WEB, after, fast, unanswered};

const NONE: [&str; 0] = [];

impl Shop {
    /// In each of some minutes, `web` gets these requests in one burst.
    fn visit(&mut self, minutes: usize, counts: &RequestCounts) {
        for _ in 0..minutes {
            self.serve_outside(WEB, counts.clone());
            self.pass(2);
            self.signals.clear();
            self.pass(58);
        }
    }
}

/// The shop after ten good visits. `web` has long had no server that could be a suspect.
fn quiet_shop() -> Shop {
    let mut shop = Shop::new();
    shop.close(WEB, API_AT);
    shop.pass(3600);
    shop.visit(10, &fast(3, 0));
    shop
}

#[test]
fn three_failed_visits_are_an_outage_however_many_requests_each_has() {
    for failed in [fast(1, 1), fast(6, 1), fast(500, 500), unanswered(1)] {
        let mut shop = quiet_shop();
        shop.visit(2, &failed);
        assert_eq!(shop.lines(), NONE, "{failed:?}");
        shop.visit(1, &failed);
        assert_eq!(shop.lines(), ["Critical web failing []"], "{failed:?}");
    }
}

#[test]
fn only_good_visits_end_an_outage() {
    let mut shop = quiet_shop();
    shop.visit(3, &fast(1, 1));
    shop.pass(3600);
    assert_eq!(shop.lines(), ["Critical web failing []"]);
    shop.visit(2, &fast(3, 0));
    assert_eq!(shop.lines(), NONE);
}

#[test]
fn what_is_usual_survives_a_restart_of_the_peer() {
    let mut shop = quiet_shop();
    shop.restart_peers();
    shop.visit(3, &fast(1, 1));
    assert_eq!(shop.lines(), ["Critical web failing []"]);
}

#[test]
fn a_server_that_often_fails_needs_more_failed_visits() {
    let mut shop = quiet_shop();
    for _ in 0..20 {
        shop.visit(1, &fast(1, 1));
        shop.visit(4, &fast(3, 0));
    }
    shop.visit(4, &fast(1, 1));
    assert!(!shop.was_critical);
    shop.visit(4, &fast(1, 1));
    assert!(shop.was_critical);
}

#[test]
fn a_new_edge_is_evaluated_by_the_past_of_its_client() {
    for (earlier, is_problem) in [(fast(4, 0), true), (fast(4, 4), false), (fast(0, 0), false)] {
        let mut shop = Shop::new();
        shop.call(API, DB_AT, Http, earlier);
        shop.pass(120);
        shop.open(API, Direction::Outgoing, "203.0.113.9:80");
        shop.call(API, "203.0.113.9:80", Http, fast(1, 1));
        shop.pass(60);
        assert_eq!(shop.lines(), Vec::from_iter(is_problem.then_some("Warning 203.0.113.9 failing [api]")));
    }
}

#[test]
fn failed_connections_add_up_across_the_pauses_between_visits() {
    let mut shop = Shop::new();
    for _ in 0..3 {
        assert_eq!(shop.lines(), NONE);
        shop.fail(API, [PAYMENT_AT; 2], Failure::Refused);
        shop.pass(4);
        shop.signals.clear();
        shop.pass(300);
    }
    assert_eq!(shop.lines(), ["Critical payment refused [api]"]);
}

#[test]
fn a_usual_long_poll_is_no_problem_when_the_visitors_have_left() {
    let mut shop = Shop::new();
    for poll in 0..80 {
        for seconds in (2..30).step_by(2) {
            let details =
                RequestDetails { waiting: 1, waited_micros: seconds * 1_000_000, ..RequestDetails::default() };
            let visit = if poll < 20 && seconds == 10 { 30 } else { 0 };
            shop.serve_outside(WEB, RequestCounts { details, ..fast(visit, 0) });
            shop.pass(2);
        }
        shop.serve_outside(WEB, after(1, 30_000));
        shop.pass(2);
        assert_eq!(shop.lines(), NONE, "poll {poll}");
    }
}

#[test]
fn new_long_polls_are_no_problem_once_the_first_has_its_response() {
    for waiting in [1, 3] {
        let mut shop = Shop::new();
        shop.serve_outside(WEB, fast(8, 0));
        shop.pass(80);
        let mut wait = |seconds_max: u64| {
            for seconds in (2..seconds_max).step_by(2) {
                let details = RequestDetails { waiting, waited_micros: seconds * 1_000_000, ..Default::default() };
                shop.serve_outside(WEB, RequestCounts { details, ..fast(2, 0) });
                shop.pass(2);
            }
            let lines = shop.lines();
            shop.serve_outside(WEB, after(waiting, 1000 * seconds_max));
            shop.pass(2);
            lines.concat()
        };
        let last_polls = Vec::from_iter((0..8).map(|_| wait(44)).skip(1));
        assert_eq!(last_polls, [""; 7], "{waiting}");
    }
}

#[test]
fn a_scanner_or_some_slower_pages_are_no_problem_but_a_refused_key_is() {
    let status = |number| RequestCounts::of_responses(8, ErrorCode { protocol: Http, number });
    for (visit, want) in [(status(404), ""), (after(1, 400), ""), (status(403), "Warning web rejecting []")] {
        let mut shop = quiet_shop();
        shop.visit(5, &visit);
        assert_eq!(shop.lines().concat(), want);
    }
}

#[test]
fn what_is_usual_outlasts_a_night_without_visitors() {
    let mut shop = quiet_shop();
    shop.pass(7 * 3600);
    shop.visit(3, &fast(1, 1));
    assert_eq!(shop.lines(), ["Critical web failing []"]);
}

#[test]
fn calls_that_are_cancelled_after_the_same_time_are_too_slow() {
    for (millis, words) in [([2000, 2010], "is too slow"), ([1000, 9000], "fails 100 % of requests")] {
        let mut shop = quiet_shop();
        let cancelled = Histogram::of(millis.map(|millis| (1000 * millis, 1)));
        shop.visit(3, &RequestCounts { cancelled, ..unanswered(2) });
        assert!(shop.was_critical && shop.problem().summary.contains(words), "{:?}", shop.problem());
    }
}

#[test]
fn a_visit_has_failed_even_if_its_first_page_has_loaded() {
    let mut shop = quiet_shop();
    for _ in 0..3 {
        shop.serve_outside(WEB, fast(1, 0));
        shop.pass(4);
        shop.visit(1, &fast(3, 3));
    }
    assert_eq!(shop.lines(), ["Critical web failing []"]);
}
