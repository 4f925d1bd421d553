//! Errors and latency of requests, and long polls.

use topology::model::fact::{Direction, ExitCause, Limit};
use topology::model::metrics::{RequestCounts, RequestProtocol};
use topology::model::signal::Signal;

use crate::shop::{API, DB, Incident, PAYMENT, PAYMENT_AT, Service, Shop, after, fast, texts, unanswered};

impl Shop {
    /// In each round, the server gets four requests, with this many errors and this latency.
    fn serve(&mut self, server: Service, server_errors: u32, micros: u64) {
        self.serve_outside(server, RequestCounts { server_errors, ..after(4, micros / 1000) });
    }
}

#[test]
fn requests_are_a_problem_of_the_last_server_whose_requests_have_become_worse() {
    const FAST: (u32, u64) = (0, 2000);
    const SLOW: (u32, u64) = (0, 2_000_000);
    const FAILING: (u32, u64) = (4, 2000);
    // The usual errors and latency of api and db, the later ones, and for how many seconds.
    let cases = [
        ([FAST; 2], [FAILING, FAST], 50, "Critical api failing [web]"),
        ([FAST; 2], [SLOW; 2], 50, "Critical db slow [api web worker]"),
        ([FAST; 2], [(1, 2000), FAST], 50, "Warning api failing []"),
        ([FAST; 2], [FAILING; 2], 18, ""),
        ([FAST; 2], [FAILING; 2], 24, "Critical db failing [api web worker]"),
        ([SLOW; 2], [SLOW; 2], 600, ""),
        ([FAILING; 2], [FAILING; 2], 600, ""),
    ];
    for (usual, later, seconds, want) in cases {
        let mut shop = Shop::new();
        let mut run = |[api, db]: [(u32, u64); 2], seconds| {
            shop.signals.clear();
            shop.serve(API, api.0, api.1);
            shop.serve(DB, db.0, db.1);
            shop.pass(seconds);
            (shop.lines().concat(), shop.was_critical)
        };
        run(usual, 60);
        assert_eq!(run(later, seconds).0, want, "{later:?}");
        assert_eq!(run(usual, 32), (String::new(), want.starts_with("Critical")), "after {later:?}");
    }
}

#[test]
fn errors_soon_after_the_first_requests_do_not_become_the_usual_ones() {
    // The number of good rounds, and the errors among the four requests of each later round. The last two cases
    // have too few good requests for their share of errors.
    let cases = [(3, 4, true), (6, 4, true), (8, 2, true), (1, 4, false), (3, 1, false)];
    for (rounds, errors, is_critical) in cases {
        let mut shop = Shop::new();
        shop.serve(API, 0, 2000);
        shop.pass(2 * rounds);
        shop.signals.clear();
        shop.serve(API, errors, 2000);
        shop.pass(300);
        assert_eq!(shop.was_critical, is_critical, "{rounds} rounds, {errors} errors");
        if is_critical {
            assert_eq!(texts(&shop.problem().differences)[0], "before, shop/api failed 0 % of the requests to port 80");
        }
    }
}

#[test]
fn early_errors_of_all_replicas_stay_critical_while_their_share_swings() {
    const REPLICA: Service = Service("a", "api-2", 8);
    let mut shop = Shop::new();
    shop.add(REPLICA);
    shop.change(REPLICA, |replica| replica.labels = API.container().labels);
    for (errors, seconds, is_critical) in [(0, 4, false), (4, 80, true), (2, 80, true), (4, 80, true), (0, 40, false)] {
        shop.signals.clear();
        [API, REPLICA].into_iter().for_each(|replica| shop.serve(replica, errors, 2000));
        shop.pass(seconds);
        let want = if is_critical { "Critical api failing [web]" } else { "" };
        assert_eq!(shop.lines().concat(), want, "{errors} errors");
    }
}

#[test]
fn replicas_with_different_shares_of_errors_give_one_figure() {
    const REPLICA: Service = Service("b", "api-2", 8);
    let mut shop = Shop::new();
    shop.add(REPLICA);
    shop.change(REPLICA, |replica| replica.labels = API.container().labels);
    for [one, other] in [[0, 0], [4, 3]] {
        shop.signals.clear();
        shop.serve(API, one, 2000);
        shop.serve(REPLICA, other, 2000);
        shop.pass(60);
    }
    let problem = shop.problem();
    let text = format!("{} {:?}", problem.summary, texts(&problem.differences));
    assert_ne!(text.contains("100 %"), text.contains("75 %"), "{text}");
}

#[test]
fn the_share_of_errors_beside_a_good_replica_is_not_that_of_the_whole_workload() {
    const REPLICA: Service = Service("a", "api-2", 8);
    let mut shop = Shop::new();
    shop.add(REPLICA);
    shop.change(REPLICA, |replica| replica.labels = API.container().labels);
    for errors in [0, 4] {
        shop.signals.clear();
        shop.serve(API, errors, 2000);
        shop.serve(REPLICA, 0, 2000);
        shop.pass(60);
    }
    assert_eq!(shop.problem().summary, "shop/api fails 100 % of requests on some of its replicas");
}

#[test]
fn a_problem_of_requests_changes_its_severity_and_outlasts_a_minute_without_requests() {
    let mut shop = Shop::new();
    let steps = [
        (Some(0), 60, ""),
        (Some(1), 50, "Warning api failing []"),
        (Some(4), 20, "Warning api failing []"),
        (Some(4), 30, "Critical api failing [web]"),
        (None, 60, "Critical api failing [web]"),
        (Some(4), 10, "Critical api failing [web]"),
        (Some(1), 80, "Warning api failing []"),
    ];
    for (errors, seconds, want) in steps {
        shop.signals.clear();
        if let Some(errors) = errors {
            shop.serve(API, errors, 2000);
        }
        shop.pass(seconds);
        assert_eq!(shop.lines().concat(), want, "{errors:?} for {seconds} s");
    }
}

#[test]
fn a_few_slow_requests_in_the_past_hide_nothing_and_a_client_blames_its_server() {
    // The protocol of the calls of the API, and whether its own requests become slow too.
    let cases = [
        (RequestProtocol::Http, true, "Critical payment slow [api web]"),
        (RequestProtocol::Other, true, "Critical payment slow [api web]"),
        (RequestProtocol::Other, false, "Warning payment slow [api]"),
    ];
    for (protocol, has_effect, want) in cases {
        let mut shop = Shop::new();
        for (micros, seconds) in [(2000, 60), (900_000, 2), (2000, 40), (2_000_000, 56)] {
            shop.signals.clear();
            shop.serve(API, 0, micros);
            shop.signals.retain(|_| has_effect);
            shop.call(API, PAYMENT_AT, protocol, after(4, micros / 1000));
            shop.pass(seconds);
        }
        assert_eq!(shop.lines(), [want]);
    }
}

#[test]
fn a_server_that_hangs_is_found_although_few_requests_end() {
    let mut shop = Shop::new();
    shop.serve(API, 0, 2000);
    shop.pass(60);
    for _ in 0..4 {
        shop.signals.clear();
        shop.pass(58);
        shop.serve(API, 4, 60_000_000);
        shop.pass(2);
    }
    shop.signals.clear();
    shop.pass(50);
    assert_eq!(shop.lines(), ["Critical api failing [web]"]);
}

/// A client sends a number of HTTP requests to the payment service in a period of seconds. Each gets its response after a time
/// in milliseconds, or the client gives up.
#[derive(Clone, Copy, Debug)]
struct Load(u32, u64, Option<u64>);

impl Shop {
    /// Both ends count the requests of the API to the payment service. The other signals go on.
    fn call_payment(&mut self, Load(count, period, millis): Load, seconds: u64) {
        let counts = millis.map_or_else(|| unanswered(count), |millis| after(count, millis));
        let others = self.signals.len();
        for _ in 0..seconds / period {
            self.pass(period - 2);
            self.call(API, PAYMENT_AT, RequestProtocol::Http, counts.clone());
            self.serve_outside(PAYMENT, counts.clone());
            self.pass(2);
            self.signals.truncate(others);
        }
    }
}

#[test]
fn a_long_poll_that_becomes_idle_is_never_critical() {
    // The load while events flow, and while the polls wait for their timeout.
    let cases = [
        (Load(10, 2, Some(5)), Load(1, 20, Some(20_000))),
        (Load(10, 2, Some(300)), Load(1, 30, None)),
        (Load(10, 2, Some(300)), Load(1, 10, None)),
        // 100 consumers.
        (Load(2000, 2, Some(5)), Load(100, 20, Some(20_000))),
        (Load(2000, 2, Some(300)), Load(10, 2, None)),
        // Four workers whose jobs take longer than the timeout.
        (Load(4, 30, Some(5)), Load(4, 20, Some(20_000))),
        // 200 browsers that get rare events.
        (Load(40, 2, Some(10_000)), Load(20, 2, None)),
    ];
    let is_critical = |(busy, idle): &(Load, Load)| {
        let mut shop = Shop::new();
        for (load, seconds) in [(busy, 420), (idle, 240), (busy, 60), (idle, 240)] {
            shop.call_payment(*load, seconds);
        }
        shop.was_critical
    };
    assert_eq!(format!("{:?}", Vec::from_iter(cases.into_iter().filter(is_critical))), "[]");
}

#[test]
fn long_waits_are_critical_if_they_cannot_be_long_polls() {
    const RARE: Load = Load(1, 4, Some(20_000));
    let cases: [(Load, Incident, &[&str]); 9] = [
        (RARE, |_| {}, &["Warning payment slow [api]"]),
        // It used to respond in milliseconds, and now responds to nothing.
        (Load(1, 4, None), |_| {}, &["Critical payment failing [api]"]),
        // The clients do not wait for each other.
        (Load(4, 2, None), |_| {}, &["Critical payment failing [api]"]),
        (Load(4, 2, Some(20_000)), |_| {}, &["Critical payment slow [api]"]),
        // No long poll has such a short timeout.
        (Load(1, 2, Some(2000)), |_| {}, &["Critical payment slow [api]"]),
        (RARE, |shop| shop.signals.push(("b", Signal::Frozen(PAYMENT.process()))), &["Critical payment frozen [api]"]),
        (RARE, |shop| shop.use_up(PAYMENT, Limit::Cpu, 90), &["Critical payment throttled [api]"]),
        // The API fails after it has waited, or for its own reasons.
        (RARE, |shop| shop.serve(API, 4, 3_000_000), &["Critical payment slow [api web]"]),
        (RARE, |shop| shop.serve(API, 4, 2000), &["Critical api failing [web]", "Warning payment slow [api]"]),
    ];
    for (number, (load, incident, want)) in cases.into_iter().enumerate() {
        let mut shop = Shop::new();
        shop.serve(API, 0, 2000);
        shop.call_payment(Load(4, 2, Some(5)), 120);
        shop.signals.clear();
        incident(&mut shop);
        shop.call_payment(load, 80);
        assert_eq!(shop.lines(), want, "case {number}");
    }
}

#[test]
fn errors_after_idle_long_polls_are_critical_only_if_they_last() {
    let mut shop = Shop::new();
    for (errors, period, seconds, want) in
        [(0, 2, 120, false), (0, 30, 300, false), (4, 2, 20, false), (4, 2, 40, true)]
    {
        for _ in 0..seconds / period {
            shop.signals.clear();
            shop.pass(period - 2);
            shop.serve(API, errors, if period == 2 { 2000 } else { 30_000_000 });
            shop.pass(2);
        }
        assert_eq!(shop.was_critical, want, "{errors} errors for {seconds} s");
    }
}

#[test]
fn the_errors_of_unknown_clients_end_when_only_known_ones_call_and_succeed() {
    let mut shop = Shop::new();
    shop.open(DB, Direction::Incoming, "172.17.1.2:80");
    for (flow, errors, problems) in [(None, 0, 0), (None, 4, 1), (Some(6), 0, 0)] {
        shop.signals.clear();
        shop.count(DB, Direction::Incoming, flow, RequestProtocol::Postgres, fast(4, errors));
        shop.pass(60);
        assert_eq!(shop.lines().len(), problems);
    }
}

#[test]
fn the_errors_of_a_masqueraded_client_end_when_other_requests_succeed() {
    let mut shop = Shop::new();
    shop.open(API, Direction::Incoming, "10.0.0.3:80");
    let from_host = Some(6);
    for errors in [0, 4] {
        shop.count(API, Direction::Incoming, from_host, RequestProtocol::Http, fast(4, errors));
        shop.pass(60);
    }
    assert!(shop.was_critical);
    shop.signals.clear();
    shop.serve(API, 0, 2000);
    shop.pass(90);
    assert_eq!(shop.lines().concat(), "");
}

#[test]
fn an_outage_does_not_begin_with_errors_from_before_a_good_minute() {
    let mut shop = Shop::new();
    let mut serve = |counts, seconds| {
        let began_at = shop.now.at;
        shop.serve_outside(API, counts);
        shop.pass(seconds);
        began_at
    };
    serve(fast(4, 0), 120);
    for errors in [4, 0].repeat(8) {
        serve(fast(4, errors), 2);
    }
    serve(fast(4, 0), 26);
    serve(fast(0, 0), 60);
    let began_at = serve(fast(4, 4), 60);
    assert!(shop.problem().since >= began_at);
}

#[test]
fn errors_that_go_on_belong_to_the_server_that_fails_now() {
    let mut shop = Shop::new();
    for errors in [0, 4] {
        shop.serve(API, errors, 2000);
        shop.pass(100);
    }
    shop.lose_db(1, ExitCause::Unknown);
    shop.pass(60);
    assert_eq!(shop.problem().subject, "shop/db");
}
