//! Logs that explain a problem.

use diagnosis::{LogReading, new_errors, unknowns};
use topology::Timestamp;
use topology::model::fact::ExitCause;
use topology::model::kind::Kind;

use super::*;

/// `api` fails, and scope cannot see the errors of its servers `payment` and `admin`.
fn fail_in_front_of_opaque_servers(logs: &[(Service, &str)]) -> Shop {
    let mut shop = busy_shop();
    shop.open(API, Direction::Outgoing, ADMIN_AT);
    shop.see_api();
    shop.fail_api();
    for _ in 0..6 {
        logs.iter().for_each(|(service, text)| shop.write(*service, text));
        shop.pass(10);
    }
    shop
}

#[test]
fn a_log_opens_no_problem_and_is_read_far_back_only_a_few_times() {
    let mut shop = busy_shop();
    shop.write(DB, "FATAL out of memory");
    shop.pass(120);
    assert_eq!((shop.lines().len(), shop.log_readings), (0, 0));
    shop.exit(DB, 1, ExitCause::Unknown);
    shop.pass(1200);
    assert_eq!(shop.log_readings, 4);
}

#[test]
fn the_facts_have_the_class_of_the_last_words_and_only_the_detector_has_their_text() {
    let mut shop = busy_shop();
    shop.write(DB, "FATAL unknown option \"zebra\"");
    shop.lose_db(1, ExitCause::Unknown);
    shop.pass(60);
    let problem = shop.problem();
    assert_eq!(problem.summary, "shop/db crashed with exit code 1: invalid configuration");
    let mut logs = problem.differences.iter().filter_map(|difference| difference.log.as_ref());
    let log = logs.next().unwrap();
    let detector = &shop.detectors["a"];
    assert!(!format!("{problem:?} {:?}", Vec::from_iter(detector.facts())).contains("zebra"));
    let mut quotes = shop.log_detectors["a"].quotes().iter();
    let quote = quotes.find(|quote| quote.is_called(log.container.as_str(), log.quote)).unwrap();
    assert_eq!((&*quote.message.gist, quote.message.class), ("unknown option \"zebra\"", Kind::InvalidConfiguration));
}

#[test]
fn a_crash_keeps_its_last_words_if_a_later_problem_begins_beside_it() {
    let mut shop = busy_shop();
    shop.write(WORKER, "FATAL the upload has failed");
    shop.exit(WORKER, 1, ExitCause::Unknown);
    shop.pass(40);
    shop.hurt_customers();
    shop.pass(60);
    let problems = shop.problems();
    let crash = problems.iter().find(|problem| problem.subject == "shop/worker").unwrap();
    assert!(problems.len() == 2 && crash.differences.iter().any(|it| it.log.is_some()), "{problems:#?}");
}

#[test]
fn a_new_error_decides_between_suspects() {
    let effect = (API, "ERROR the request to a server has timed out");
    let cases: [(&[_], _); 5] = [
        (&[effect], ("shop/api", Basis::DeepestImpact)),
        (&[effect, (ADMIN, "ERROR no price")], ("shop/admin", Basis::Log)),
        (&[effect, (PAYMENT, "ERROR no price")], ("shop/payment", Basis::Log)),
        (&[(ADMIN, "ERROR no price"), (PAYMENT, "ERROR no price")], ("shop/api", Basis::DeepestImpact)),
        (&[(API, "TypeError: price is not a function")], ("shop/api", Basis::DeepestImpact)),
    ];
    for (logs, want) in cases {
        let problem = fail_in_front_of_opaque_servers(logs).problem();
        assert_eq!((&*problem.subject, problem.basis), want, "{problem:#?}");
        let quoted = problem.differences.iter().filter(|difference| difference.log.is_some());
        assert_eq!(quoted.count(), logs.len(), "{problem:#?}");
    }
}

#[test]
fn a_problem_keeps_its_quoted_lines_in_each_round_after_a_restart() {
    let mut shop = busy_shop();
    shop.hurt_customers();
    shop.write(WEB, "ERROR no price");
    shop.pass(60);
    shop.restart_peers();
    for _ in 0..60 {
        shop.pass(2);
        assert!(texts(&shop.problem().differences).contains(&"shop/web logged a new error"), "{:?}", shop.now);
    }
}

#[test]
fn a_new_error_is_announced_while_it_goes_on_and_is_no_problem() {
    let mut shop = busy_shop();
    let announced = |shop: &mut Shop| texts(&new_errors(&shop.writer.cluster())).concat();
    shop.repeat(5, WORKER, "ERROR no price");
    assert_eq!(announced(&mut shop), "shop/worker keeps logging a new error, at least 10 times");
    assert_eq!(shop.lines(), [""; 0]);

    shop.deploy(WORKER);
    shop.restart_peers();
    shop.repeat(1, WORKER, "ERROR no price");
    assert_ne!(announced(&mut shop), "", "after a deployment and a restart of the peer");
    shop.pass(150);
    assert_eq!(announced(&mut shop), "");
}

#[test]
fn a_log_that_was_empty_for_long_needs_no_time_to_be_learned() {
    for (age_s, want) in [(3600, 1), (0, 0)] {
        let mut shop = Shop::new();
        let started_at = Timestamp(shop.now.at.0 - 1000 * age_s);
        let silent = Service("a", "silent", 9);
        shop.add(silent);
        shop.change(silent, |container| container.started_at = Some(started_at));
        shop.pass(10);
        for _ in 0..150 {
            (0..20).for_each(|_| shop.write(silent, "ERROR the queue is gone"));
            shop.pass(2);
        }
        assert_eq!(new_errors(&shop.writer.cluster()).len(), want, "after {age_s} s");
    }
}

#[test]
fn a_log_that_fails_to_be_read_is_an_unknown_and_claims_no_error() {
    let mut shop = busy_shop();
    let banner = |shop: &mut Shop| {
        let cluster = shop.writer.cluster();
        [texts(&new_errors(&cluster)).concat(), unknowns(&cluster).concat()]
    };
    // The runtime keeps no log of this container.
    *shop.log_of(ADMIN) = LogReading::empty(ADMIN.container().id);
    shop.repeat(5, WORKER, "ERROR no price");
    let failed = LogReading { has_failed: true, ..LogReading::empty(WORKER.container().id) };
    let log = std::mem::replace(shop.log_of(WORKER), failed);
    shop.pass(60);
    assert_eq!(banner(&mut shop), ["", "The log of shop/worker cannot be read on a"]);

    *shop.log_of(WORKER) = log;
    shop.repeat(1, WORKER, "ERROR no price");
    assert_eq!(banner(&mut shop), ["shop/worker keeps logging a new error, at least 10 times", ""]);
}

#[test]
fn a_new_error_in_place_of_the_usual_work_is_an_outage_of_any_workload() {
    let cases: [(&str, Incident); 3] = [
        ("a worker", |_| {}),
        ("a web server", |shop| shop.serve_outside(WORKER, fast(1, 0))),
        ("after a deployment", |shop| shop.deploy(WORKER)),
    ];
    for (what, prepare) in cases {
        let mut shop = Shop::new();
        shop.repeat(11, WORKER, "INFO job done");
        prepare(&mut shop);
        shop.repeat(3, WORKER, "ERROR cannot load the key");
        assert_eq!(shop.lines(), ["Critical worker failing-in-log []"], "{what}");
        assert!(shop.quotes().contains(&"ERROR cannot load the key"));
        shop.repeat(1, WORKER, "INFO job done");
        assert_eq!(shop.lines(), [""; 0], "{what}");
    }
}

#[test]
fn ceased_work_is_noticed_in_a_log_with_60_errors_a_second() {
    let mut shop = Shop::new();
    shop.repeat(11, WORKER, "INFO job done");
    for _ in 0..90 {
        (0..120).for_each(|_| shop.write(WORKER, "ERROR cannot load the key"));
        shop.pass(2);
    }
    assert_eq!(shop.lines(), ["Critical worker failing-in-log []"]);
}

#[test]
fn a_failing_health_check_is_critical_at_once_with_a_new_error() {
    for (text, severity) in [("INFO job done", Severity::Warning), ("ERROR no price", Severity::Critical)] {
        let mut shop = Shop::with_known_logs();
        shop.repeat(3, ADMIN, text);
        shop.change(ADMIN, |admin| admin.health = Some(ContainerHealth::Unhealthy));
        shop.pass(20);
        assert_eq!(shop.problem().severity, severity);
    }
}

#[test]
fn an_outage_in_a_log_lasts_if_another_workload_gets_the_blame_or_an_alert_matches() {
    let deploy_its_server: Incident = |shop| shop.deploy(ADMIN);
    let match_the_alert: Incident = |shop| shop.exit(WORKER, 0, ExitCause::Requested);
    for event in [deploy_its_server, match_the_alert] {
        let mut shop = Shop::with_alert("-state:running for 10s");
        shop.open(API, Direction::Outgoing, ADMIN_AT);
        shop.call(API, ADMIN_AT, Other, fast(1, 0));
        shop.count(API, Direction::Incoming, None, Other, fast(1, 0));
        for visit in 0..30 {
            if visit == 10 {
                event(&mut shop);
            }
            shop.write(API, if visit < 10 { "order accepted" } else { "ERROR cannot store the order" });
            shop.pass(20);
            let is_reported = shop
                .problems()
                .iter()
                .any(|it| it.summary.contains("shop/api logs a new error instead of its usual work"));
            assert!(is_reported || visit < 17, "at visit {visit}: {:?}", shop.lines());
        }
    }
}
