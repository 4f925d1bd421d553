//! Traffic that ends, moves or breaks up, together with a new error in a log.

use topology::model::fact::{Direction, ExitCause, Fact, ProbeStatus, SourceMode, SourceState, SourceStatus};
use topology::model::metrics::RequestProtocol::Http;
use topology::model::signal::Signal;

use crate::shop::{API, API_AT, DB, DB_AT, Incident, PAYMENT, PAYMENT_AT, Service, Shop, WEB, WORKER, fast};

const NONE: [&str; 0] = [];
const ERROR: &str = "ERROR the queue has no such topic";

/// The serial of the flow from `api` to `payment`.
const TO_PAYMENT: u32 = 4;

impl Shop {
    fn deploy_worker_without_db(&mut self) {
        self.deploy(WORKER);
        self.close(WORKER, DB_AT);
    }
}

#[test]
fn an_anomaly_is_an_outage_of_the_end_that_logs_a_new_error() {
    let cases: [(Incident, Service, &str, &str); 4] = [
        (
            Shop::deploy_worker_without_db,
            WORKER,
            "shop/worker",
            "no longer calls shop/db, since it changed from worker:1",
        ),
        (|shop| shop.close(WORKER, DB_AT), DB, "shop/db", "no longer gets traffic from shop/worker"),
        (
            |shop| {
                shop.deploy(DB);
                shop.close(WORKER, DB_AT);
                shop.open(WORKER, Direction::Outgoing, "172.17.1.4:22");
            },
            WORKER,
            "shop/worker",
            "on port 22 instead of 80",
        ),
        (
            |shop| {
                shop.deploy(PAYMENT);
                shop.signals.push((API.0, Signal::ShortConnections(vec![TO_PAYMENT])));
            },
            PAYMENT,
            "shop/payment",
            "has only short connections from shop/api",
        ),
    ];
    for (deployment, writer, subject, words) in cases {
        let mut shop = Shop::with_known_logs();
        deployment(&mut shop);
        shop.repeat(3, writer, ERROR);
        let problem = shop.problem();
        assert!(shop.was_critical && problem.subject == subject && problem.summary.contains(words), "{problem:#?}");
        let logs = problem.differences.iter().filter(|difference| difference.log.is_some());
        assert_eq!((logs.count(), shop.quotes(), problem.suspects.len()), (1, vec![ERROR], 2), "{problem:#?}");
    }
}

#[test]
fn a_client_that_fails_at_another_server_does_not_blame_the_one_that_it_no_longer_calls() {
    let mut shop = Shop::with_known_logs();
    shop.deploy(PAYMENT);
    shop.close(API, PAYMENT_AT);
    shop.lose_db(137, ExitCause::OutOfMemory);
    shop.repeat(3, API, ERROR);
    assert_eq!(shop.problem().subject, "shop/db");
}

#[test]
fn half_of_the_evidence_is_no_problem() {
    let cases: [(&str, Incident); 8] = [
        ("no errors", Shop::deploy_worker_without_db),
        ("no shift", |shop| {
            shop.deploy(WORKER);
            shop.repeat(5, WORKER, ERROR);
        }),
        ("an error long after the traffic has ended", |shop| {
            shop.close(WORKER, DB_AT);
            shop.pass(300);
            shop.repeat(5, WORKER, ERROR);
        }),
        ("the errors of the old container", |shop| {
            shop.repeat(5, WORKER, ERROR);
            shop.restart_peers();
            shop.deploy_worker_without_db();
            shop.repeat(5, WORKER, ERROR);
        }),
        ("a search for updates", |shop| {
            shop.deploy(WORKER);
            shop.open(WORKER, Direction::Outgoing, "203.0.113.9:443");
            shop.pass(40);
            shop.close(WORKER, "203.0.113.9:443");
            shop.repeat(5, WORKER, ERROR);
        }),
        ("a new port that works", |shop| {
            shop.deploy_worker_without_db();
            shop.open(WORKER, Direction::Outgoing, "172.17.1.4:81");
            shop.call(WORKER, "172.17.1.4:81", Http, fast(1, 0));
            shop.repeat(5, WORKER, ERROR);
        }),
        ("the errors of a start", |shop| {
            shop.deploy_worker_without_db();
            shop.repeat(1, WORKER, ERROR);
        }),
        ("a client that nobody calls any more", |shop| {
            shop.serve_outside(WEB, fast(1, 0));
            shop.pass(120);
            shop.signals.clear();
            shop.deploy(WEB);
            shop.close(WEB, API_AT);
            shop.repeat(5, WEB, ERROR);
        }),
    ];
    for (what, work) in cases {
        let mut shop = Shop::with_known_logs();
        work(&mut shop);
        shop.pass(120);
        assert!(!shop.was_critical && shop.lines().is_empty(), "{what}");
    }
}

#[test]
fn it_lasts_until_the_traffic_returns_or_the_errors_cease() {
    let ends: [Incident; 2] = [
        |shop| {
            shop.open(WORKER, Direction::Outgoing, DB_AT);
            shop.repeat(1, WORKER, ERROR);
        },
        |shop| shop.pass(300),
    ];
    for end in ends {
        let mut shop = Shop::with_known_logs();
        shop.deploy_worker_without_db();
        shop.repeat(20, WORKER, ERROR);
        shop.restart_peers();
        shop.repeat(2, WORKER, ERROR);
        assert_eq!(shop.problem().subject, "shop/worker");
        end(&mut shop);
        assert_eq!(shop.lines(), NONE);
    }
}

#[test]
fn errors_that_cease_with_the_visitors_need_a_good_visit_or_a_start_at_either_end() {
    let ends: [Incident; 3] = [
        |shop| shop.serve_outside(API, fast(1, 0)),
        |shop| shop.deploy(DB),
        |shop| {
            let off = SourceStatus { state: SourceState::Off, mode: SourceMode::None, reason: String::new() };
            shop.put(API.0, Fact::Status(ProbeStatus::of([("requests".to_owned(), off)].into())));
            shop.open(WEB, Direction::Outgoing, API_AT);
        },
    ];
    for end in ends {
        let mut shop = Shop::with_known_logs();
        shop.deploy(API);
        shop.close(API, DB_AT);
        shop.repeat(5, API, ERROR);
        shop.close(WEB, API_AT);
        shop.pass(1200);
        shop.restart_peers();
        shop.pass(1200);
        shop.serve_outside(API, fast(1, 1));
        shop.pass(2);
        shop.signals.clear();
        assert_eq!(shop.problem().subject, "shop/api");
        end(&mut shop);
        shop.pass(10);
        assert_eq!(shop.lines(), NONE);
    }
}
