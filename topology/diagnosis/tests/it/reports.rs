//! The reports that a host publishes about its workloads while nothing is wrong.

use topology::model::fact::{
    Container, ContainerExit, Direction, ExitCause, Fact, Traffic, Visibility, WorkloadReport,
};
use topology::model::graph::FactChange;
use topology::model::metrics::RequestProtocol;
use topology::model::workload::MONITORS;
use topology::{ContainerId, FactKey, Timestamp};

use crate::shop::{API, DB_AT, Shop, WORKER, fast};

impl Shop {
    pub(crate) fn report(&self, name: &str) -> WorkloadReport {
        self.detectors["a"].reports().iter().find(|report| report.subject.name == name).unwrap().clone()
    }

    /// Passes time, and returns how often the reports have changed.
    fn count_updates(&mut self, seconds: u64) -> usize {
        let has_changed = |_: &u64| {
            let before = self.detectors["a"].reports().to_vec();
            self.pass(2);
            before != self.detectors["a"].reports()
        };
        (0..seconds / 2).filter(has_changed).count()
    }
}

#[test]
fn a_dependency_outlasts_its_edge_for_an_hour() {
    let mut shop = Shop::new();
    shop.call(WORKER, DB_AT, RequestProtocol::Postgres, fast(4, 0));
    shop.pass(10);
    let state = |shop: &Shop| {
        shop.report("shop/worker").servers.iter().map(|server| (server.visibility, server.traffic)).collect::<Vec<_>>()
    };
    assert_eq!(state(&shop), [(Visibility::Errors, Traffic::Steady)]);

    let ended_at = shop.now.at;
    shop.signals.clear();
    shop.close(WORKER, DB_AT);
    shop.pass(3500);
    assert_eq!(state(&shop), [(Visibility::Errors, Traffic::Ended(ended_at))]);
    shop.pass(200);
    assert!(shop.detectors["a"].reports().iter().all(|report| report.subject.name != "shop/worker"));
}

#[test]
fn steady_traffic_bursts_and_a_crawler_cause_nearly_no_traffic_in_the_mesh() {
    let mut shop = Shop::new();
    shop.call(API, DB_AT, RequestProtocol::Postgres, fast(4, 0));
    shop.pass(60);
    assert_eq!(shop.count_updates(600), 0);

    let mut updates = 0;
    for step in 0..30 {
        let to = format!("203.0.113.{step}:443");
        shop.open(API, Direction::Outgoing, &to);
        shop.call(API, DB_AT, RequestProtocol::Postgres, fast(4 * (step % 2), 0));
        updates += shop.count_updates(10);
        shop.close(API, &to);
        updates += shop.count_updates(50);
    }
    assert_eq!(updates, 1, "only the first pause is news");
}

#[test]
fn restarts_on_request_and_updates_are_changes_but_restarts_after_a_crash_are_not() {
    let mut shop = Shop::new();
    for (cause, pid) in [(ExitCause::Unknown, 20), (ExitCause::Requested, 21)] {
        let at = shop.now.at;
        shop.change(API, |api| {
            api.last_exit = Some(ContainerExit { at, code: 1, cause });
            api.started_at = Some(Timestamp(at.0 + 1));
            api.init_pid = Some(pid);
        });
        shop.pass(10);
    }
    shop.change(API, |api| {
        api.limits = Some(Default::default());
        api.init_pid = Some(21);
    });
    shop.pass(10);
    shop.deploy(API);
    shop.pass(10);
    let changes: Vec<String> =
        shop.report("shop/api").changes.iter().map(|change| change.sentence("").replace(" was ", "")).collect();
    assert_eq!(
        changes,
        ["restarted", "updated: memory limit 48 MB → none", "replaced: image api:1 → api:2; memory limit none → 48 MB"]
    );
}

#[test]
fn a_further_replica_is_a_change_only_if_it_takes_the_place_of_another_one() {
    for (has_ended, want) in [(false, 0), (true, 1)] {
        let mut shop = Shop::new();
        if has_ended {
            shop.exit(API, 0, ExitCause::Requested);
        }
        let id = ContainerId::new("further").unwrap();
        shop.put(
            "a",
            Fact::Container(Container {
                id,
                created_at: shop.now.at,
                started_at: Some(shop.now.at),
                ..API.container()
            }),
        );
        shop.pass(10);
        assert_eq!(shop.report("shop/api").changes.len(), want);
    }
}

#[test]
fn the_page_knows_the_same_monitors() {
    assert!(include_str!("../../../../ui/web/src/core/overview/common-edges.ts").contains(&format!("/{MONITORS}/")));
}

#[test]
fn a_replacement_has_only_its_own_differences() {
    let mut shop = Shop::new();
    shop.deploy(API);
    shop.pass(60);
    shop.apply("a", FactChange::Remove(FactKey::Container(ContainerId::new("new-api").unwrap())));
    let at = shop.now.at;
    shop.change(API, |api| {
        *api = Container { image: "api:2".into(), created_at: at, started_at: Some(at), ..api.clone() }
    });
    shop.pass(10);
    assert_eq!(Vec::from_iter(shop.report("shop/api").changes.iter().map(|it| it.differences.len())), [1, 0]);
}
