//! Logs that explain a problem.

use topology::model::fact::ExitCause;
use topology::model::kind::Kind;

use super::*;

/// `api` fails, and scope cannot see the errors of its servers `payment` and `admin`.
fn fail_in_front_of_opaque_servers(logs: &[(Service, &str)]) -> Shop {
    let mut shop = busy_shop();
    shop.open(API, Direction::Outgoing, ADMIN_AT);
    shop.see_api();
    shop.fail_api();
    logs.iter().for_each(|(service, text)| shop.write(*service, text));
    shop.pass(60);
    shop
}

#[test]
fn a_log_is_read_only_a_few_times_and_opens_no_problem() {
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
    let [log] = &problem.logs[..] else { panic!("{problem:?}") };
    assert_eq!((&*log.name, log.class), ("shop/db", Kind::InvalidConfiguration));
    let detector = &shop.detectors["a"];
    assert!(!format!("{problem:?} {:?}", Vec::from_iter(detector.facts())).contains("zebra"));
    let quote = shop.log_detectors["a"]
        .quotes()
        .iter()
        .find(|quote| quote.is_called(log.container.as_str(), log.quote))
        .unwrap();
    let mut with_role = problem.clone();
    with_role.add_quotes(log, &quote.messages);
    assert_eq!(with_role.summary, "shop/db crashed with exit code 1: unknown option \"zebra\"");
}

#[test]
fn a_new_error_decides_between_suspects() {
    let effect = (API, "ERROR the request to a server has timed out");
    let cases: [(&[_], _); 5] = [
        (&[effect], ("shop/api", Basis::DeepestImpact)),
        (&[effect, (ADMIN, "ERROR no price")], ("shop/admin", Basis::OpaqueEdge)),
        (&[effect, (PAYMENT, "ERROR no price")], ("shop/payment", Basis::OpaqueEdge)),
        (&[(ADMIN, "ERROR no price"), (PAYMENT, "ERROR no price")], ("shop/api", Basis::DeepestImpact)),
        (&[(API, "TypeError: price is not a function")], ("shop/api", Basis::OpaqueEdge)),
    ];
    for (logs, want) in cases {
        let problem = fail_in_front_of_opaque_servers(logs).problem();
        assert_eq!((&*problem.subject, problem.basis), want, "{problem:#?}");
        assert_eq!(problem.logs.len(), logs.len(), "{problem:#?}");
    }
}

#[test]
fn the_log_of_a_server_shows_an_outage_only_if_its_responses_have_no_status() {
    for (protocol, want) in [(Other, &["Critical payment failing-in-log [api]"][..]), (Http, &[])] {
        let mut shop = Shop::new();
        shop.count(PAYMENT, Direction::Incoming, None, protocol, fast(1, 0));
        for text in [["payment accepted"; 10], ["ERROR cannot load the key"; 10]].concat() {
            shop.write(PAYMENT, text);
            shop.pass(20);
        }
        assert_eq!(shop.lines(), want);
        assert_eq!(shop.quotes(), vec!["ERROR cannot load the key"; want.len()]);
        shop.write(PAYMENT, "payment accepted");
        shop.pass(30);
        assert_eq!(shop.lines(), [""; 0]);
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
            let is_reported =
                shop.problems().iter().any(|it| it.summary.contains("shop/api probably fails its clients"));
            assert!(is_reported || visit < 15, "at visit {visit}: {:?}", shop.lines());
        }
    }
}
