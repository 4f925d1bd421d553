//! Causes that the packets and the kernel show: error codes, requests that wait, TLS handshakes, stalls, loss and noisy neighbours.

use RequestProtocol::{Grpc, Http, Mysql, Redis, Tls};
use topology::model::fact::{Direction, Stall};
use topology::model::metrics::{ErrorCode, RequestCounts, RequestDetails, RequestProtocol};
use topology::model::signal::Signal;

use crate::shop::{API, API_AT, DB, DB_AT, PAYMENT_AT, Shop, WEB, WORKER, after, fast};

/// The shop, in which `web` has called `api`, and `api` has called `db` and `payment`, for two minutes.
fn busy_shop(of_db: RequestProtocol) -> Shop {
    let mut shop = Shop::new();
    shop.call(WEB, API_AT, Http, fast(20, 0));
    shop.call(API, DB_AT, of_db, fast(20, 0));
    shop.call(API, PAYMENT_AT, Grpc, fast(20, 0));
    shop.pass(120);
    shop
}

/// The severity and the summary of each problem after a minute.
fn outcome(shop: &mut Shop) -> Vec<String> {
    shop.pass(70);
    shop.problems().iter().map(|problem| format!("{:?}: {}", problem.severity, problem.summary)).collect()
}

fn errors(protocol: RequestProtocol, number: u32, count: u32) -> RequestCounts {
    let mut counts = fast(20 - count, 0);
    counts.add(&RequestCounts::of_responses(count, ErrorCode { protocol, number }));
    counts
}

fn waiting(count: u32) -> RequestCounts {
    let details = RequestDetails { waiting: count, waited_micros: 30_000_000, ..RequestDetails::default() };
    RequestCounts { details, ..RequestCounts::default() }
}

fn handshakes(count: u32, requests: u32) -> RequestCounts {
    let mut counts = fast(requests, 0);
    counts.details.add_failed_handshakes(count, ErrorCode { protocol: Tls, number: 45 });
    counts
}

#[test]
fn the_code_of_an_error_names_the_cause() {
    let cases: [(RequestProtocol, u32, u32, &[&str]); 4] = [
        (Mysql, 1045, 20, &["Critical: shop/db refuses the login of shop/api (error 1045, access denied)"]),
        (Mysql, 1064, 20, &["Critical: shop/db fails 100 % of requests (error 1064, syntax error)"]),
        (Mysql, 1062, 20, &[]),
        (
            Redis,
            u32::from_be_bytes(*b"OOM "),
            2,
            &["Warning: shop/db is out of memory at its maxmemory, and refuses writes (OOM)"],
        ),
    ];
    for (protocol, number, count, want) in cases {
        let mut shop = busy_shop(protocol);
        shop.call(API, DB_AT, protocol, errors(protocol, number, count));
        assert_eq!(outcome(&mut shop), want);
    }
}

#[test]
fn a_server_that_is_read_only_is_the_cause_although_its_readers_succeed() {
    let mut shop = busy_shop(Mysql);
    shop.call(WORKER, DB_AT, Mysql, fast(20, 0));
    shop.pass(60);
    shop.call(API, DB_AT, Mysql, errors(Mysql, 1290, 20));
    assert_eq!(
        outcome(&mut shop),
        ["Critical: shop/db is read-only, and refuses writes (error 1290, forbidden by a server option)"]
    );
}

#[test]
fn waiting_requests_are_critical_unless_they_can_be_one_long_query() {
    let with_others = || {
        let mut counts = fast(20, 0);
        counts.add(&waiting(2));
        counts
    };
    let cases: [(RequestProtocol, RequestCounts, &[&str]); 5] = [
        (Mysql, waiting(3), &["Critical: shop/db hangs: 3 queries have been waiting for 30.0 s"]),
        (Mysql, waiting(1), &["Warning: shop/db hangs: a query has been waiting for 30.0 s"]),
        (Mysql, with_others(), &[]),
        (Http, waiting(3), &["Critical: shop/db hangs: 3 requests have been waiting for 30.0 s"]),
        (Http, waiting(200), &["Critical: shop/db hangs"]),
    ];
    for (protocol, counts, want) in cases {
        let mut shop = busy_shop(protocol);
        shop.call(API, DB_AT, protocol, counts);
        let found = outcome(&mut shop);
        assert!(
            found.len() == want.len() && found.iter().zip(want).all(|(found, start)| found.starts_with(start)),
            "{found:?}"
        );
    }
}

#[test]
fn a_server_hangs_until_it_responds_to_any_client_although_the_first_ones_have_stopped_waiting() {
    let mut shop = busy_shop(Mysql);
    shop.count(DB, Direction::Incoming, None, Mysql, fast(20, 0));
    shop.pass(120);
    shop.call(API, DB_AT, Mysql, waiting(3));
    shop.count(DB, Direction::Incoming, None, Mysql, waiting(3));
    shop.pass(70);
    shop.signals.clear();
    shop.pass(1200);
    assert_eq!(outcome(&mut shop), ["Critical: shop/db hangs: 3 queries have been waiting for 30.0 s"]);
    shop.count(DB, Direction::Incoming, None, Mysql, fast(20, 0));
    assert_eq!(outcome(&mut shop), [""; 0]);
}

#[test]
fn a_hang_that_only_the_client_sees_lasts_until_it_gets_a_response() {
    let mut shop = busy_shop(Mysql);
    shop.call(API, DB_AT, Mysql, waiting(3));
    shop.pass(70);
    shop.signals.clear();
    shop.pass(1200);
    assert_eq!(outcome(&mut shop), ["Critical: shop/db hangs: 3 queries have been waiting for 30.0 s"]);
    shop.call(API, DB_AT, Mysql, fast(20, 0));
    assert_eq!(outcome(&mut shop), [""; 0]);
}

#[test]
fn the_long_queries_of_a_batch_job_are_no_problem() {
    let mut shop = busy_shop(Mysql);
    shop.call(API, DB_AT, Mysql, fast(0, 0));
    shop.pass(1200);
    shop.call(API, DB_AT, Mysql, waiting(3));
    assert_eq!(outcome(&mut shop), [""; 0]);
}

#[test]
fn failed_handshakes_are_a_problem_only_if_they_replace_the_requests() {
    let cases: [(RequestCounts, &[&str]); 2] = [
        (handshakes(5, 0), &["Critical: shop/db has an expired TLS certificate (TLS alert 45, certificate expired)"]),
        (handshakes(5, 20), &[]),
    ];
    for (counts, want) in cases {
        let mut shop = busy_shop(Tls);
        shop.call(API, DB_AT, Tls, counts);
        assert_eq!(outcome(&mut shop), want);
    }
}

#[test]
fn an_expired_certificate_is_no_effect_of_a_server_that_fails_at_the_same_time() {
    let mut shop = busy_shop(Mysql);
    shop.call(WEB, API_AT, Tls, handshakes(5, 0));
    shop.call(API, DB_AT, Mysql, errors(Mysql, 1064, 20));
    assert_eq!(outcome(&mut shop).len(), 2);
}

#[test]
fn a_stall_or_a_noisy_neighbour_explains_slow_requests_but_is_no_problem_alone() {
    let stalled = |stall| Signal::Stalled {
        netns: API.netns(),
        local: "172.17.1.2:40000".parse().unwrap(),
        remote: DB_AT.parse().unwrap(),
        stall,
    };
    let cases = [
        (stalled(Stall::Unread), "shop/db does not read what shop/api sends: its TCP window is full"),
        (
            stalled(Stall::Unacknowledged),
            "shop/db is cut off from shop/api: the network loses all packets of an open connection",
        ),
        (
            Signal::Starved { victim: API.container().id, neighbour: WORKER.container().id },
            "shop/worker probably takes the CPU that shop/api waits for",
        ),
        (
            Signal::LockWait { server: API.container().id, has_idle_transaction: true },
            "shop/api hangs: its queries wait for a lock, probably that of a session which is idle in a transaction",
        ),
    ];
    for (signal, want) in cases {
        for is_affected in [true, false] {
            let mut shop = busy_shop(Mysql);
            shop.signals.push(("a", signal.clone()));
            shop.call(WEB, API_AT, Http, after(20, if is_affected { 2000 } else { 2 }));
            assert_eq!(outcome(&mut shop), Vec::from_iter(is_affected.then(|| format!("Critical: {want}"))));
        }
    }
}

#[test]
fn a_path_is_the_subject_if_all_its_links_lose_packets() {
    let segments =
        |netns, retransmitted| Signal::Segments { netns, remote: [10, 0, 0, 2].into(), sent: 50, retransmitted };
    for (of_other_link, want) in [(5, "the network between a and b loses packets"), (0, "shop/payment responds slowly")]
    {
        let mut shop = busy_shop(Mysql);
        shop.open(DB, topology::model::fact::Direction::Outgoing, PAYMENT_AT);
        shop.signals.extend([("a", segments(API.netns(), 10)), ("a", segments(DB.netns(), of_other_link))]);
        shop.call(WEB, API_AT, Http, after(20, 2000));
        shop.call(API, PAYMENT_AT, Grpc, after(20, 2000));
        let found = outcome(&mut shop);
        assert!(matches!(&found[..], [only] if only.starts_with(&format!("Critical: {want}"))), "{found:?}");
    }
}
