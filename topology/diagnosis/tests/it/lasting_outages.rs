//! Tests of outages that continue after their clients have given up: a restart or a stop must not count as a repair.

use diagnosis::{Severity, Silence, SilenceKind, Silences};
use topology::model::fact::{Container, ContainerState, ExitCause, Fact, Failure, Limit, Process};
use topology::model::graph::FactChange;
use topology::{ContainerId, FactKey};

use crate::shop::{API, API_AT, DB, DB_AT, Incident, Service, Shop, WEB, WORKER, fast};

/// Longer than any detector remembers a signal.
const HOURS: u64 = 2 * 3600;

/// A reboot takes this many seconds.
const REBOOT: u64 = 120;

fn critical(shop: &mut Shop) -> Vec<String> {
    let problems = shop.problems().into_iter().filter(|problem| problem.severity == Severity::Critical);
    problems.map(|problem| problem.subject).collect()
}

fn restart(shop: &mut Shop, service: Service) {
    let started_at = Some(shop.now.at);
    shop.change(service, |container| container.started_at = started_at);
}

fn visit(shop: &mut Shop, errors: u32, seconds: u64) {
    shop.serve_outside(WEB, fast(10, errors));
    shop.pass(seconds);
    shop.signals.clear();
}

/// `web` has failed all requests, and has had no visitor since.
fn shop_with_failing_web() -> Shop {
    let mut shop = Shop::new();
    shop.close(WEB, API_AT);
    shop.pass(3600);
    visit(&mut shop, 0, 600);
    visit(&mut shop, 10, 120);
    shop.pass(600);
    assert_eq!(critical(&mut shop), ["shop/web"]);
    shop
}

#[test]
fn a_restart_or_a_stop_is_no_repair_but_the_next_good_visit_is() {
    let attempts: [Incident; 3] =
        [|shop| restart(shop, WEB), |shop| shop.deploy(WEB), |shop| shop.exit(WEB, 0, ExitCause::Requested)];
    for (number, attempt) in attempts.into_iter().enumerate() {
        let mut shop = shop_with_failing_web();
        attempt(&mut shop);
        shop.pass(HOURS);
        assert_eq!(critical(&mut shop), ["shop/web"], "attempt {number}");
        restart(&mut shop, WEB);
        visit(&mut shop, 0, 30);
        assert_eq!(critical(&mut shop), [""; 0], "attempt {number}");
    }
}

#[test]
fn the_outage_of_a_removed_workload_ends() {
    let mut shop = shop_with_failing_web();
    shop.apply("a", FactChange::Remove(FactKey::Container(WEB.container().id)));
    shop.pass(30);
    assert_eq!(critical(&mut shop), [""; 0]);
}

#[test]
fn a_stopped_unit_is_still_down_after_its_peer_has_forgotten_it() {
    let mut shop = Shop::new();
    let id = ContainerId::new("unit-postgresql").unwrap();
    let unit = Container { id: id.clone(), is_application: true, ..DB.container() };
    shop.apply("a", FactChange::Remove(FactKey::Container(DB.container().id)));
    shop.put("a", Fact::Container(unit.clone()));
    let process = Process { netns: Some(DB.netns()), container: Some(id.clone()), ..Process::new(DB.process()) };
    shop.put("a", Fact::Process(process));
    shop.pass(120);

    shop.put("a", Fact::Container(Container { state: ContainerState::Dead, ..unit.clone() }));
    [API, WORKER].into_iter().for_each(|client| shop.fail(client, [DB_AT; 2], Failure::Refused));
    shop.pass(120);
    shop.signals.clear();
    shop.pass(600);
    let before = critical(&mut shop);
    assert_eq!(before.len(), 1);

    shop.apply("a", FactChange::Remove(FactKey::Container(id)));
    shop.restart_peers_after(REBOOT);
    shop.pass(HOURS);
    assert_eq!(critical(&mut shop), before);
    assert!(shop.problems()[0].summary.ends_with("does not run"), "{:?}", shop.problems());

    shop.put("a", Fact::Container(Container { started_at: Some(shop.now.at), ..unit }));
    shop.pass(30);
    assert_eq!(critical(&mut shop), [""; 0]);
}

#[test]
fn after_a_reboot_an_outage_is_the_same_at_once_and_stays_dismissed() {
    let incidents: [Incident; 2] =
        [|shop| shop.exit(WORKER, 1, ExitCause::Unknown), |shop| shop.use_up(DB, Limit::OpenFiles, 100)];
    for incident in incidents {
        let mut shop = Shop::new();
        incident(&mut shop);
        shop.pass(120);
        let before = shop.problem();
        let dismissal = Silence {
            kind: SilenceKind::Dismissal,
            subject: before.subject.clone(),
            cause: Some(before.cause()),
            from: shop.now.at,
            ..Silence::default()
        };
        shop.restart_peers_after(REBOOT);
        shop.pass(2);
        let after = shop.problem();
        assert_eq!((after.severity, after.since), (Severity::Critical, before.since), "{}", before.summary);
        let cluster = shop.writer.cluster();
        assert!(Silences::new(&cluster, vec![dismissal]).dismissal(&cluster, &after).is_some());
    }
}
