//! Tests of workloads whose own state shows a fault, and that have no client that would notice it.

use std::time::Duration;

use diagnosis::{Detector, Severity};
use logs::Line;
use topology::model::fact::{Container, ContainerExit, ContainerHealth, ContainerState, ExitCause, Fact};
use topology::model::signal::Signal;
use topology::{ContainerId, Timing};

use crate::shop::{ADMIN, Shop, fast, peer};

#[derive(Clone, Copy, Debug)]
enum Fault {
    CrashLoop,
    Unhealthy,
    Frozen,
}

const FAULTS: [Fault; 3] = [Fault::CrashLoop, Fault::Unhealthy, Fault::Frozen];

impl Shop {
    /// Gives a container of `admin` a fault for some seconds, and returns the severity of the problem.
    fn suffer(&mut self, mut container: Container, fault: Fault, seconds: u64) -> Severity {
        for _ in 0..seconds / 10 {
            match fault {
                Fault::CrashLoop => {
                    container.state = ContainerState::Restarting;
                    container.started_at = Some(self.now.at);
                    container.last_exit = Some(ContainerExit { at: self.now.at, code: 1, cause: ExitCause::Unknown });
                }
                Fault::Unhealthy => container.health = Some(ContainerHealth::Unhealthy),
                Fault::Frozen => self.signals.push((ADMIN.0, Signal::Frozen(ADMIN.process()))),
            }
            self.put(ADMIN.0, Fact::Container(container.clone()));
            self.pass(10);
        }
        self.problem().severity
    }
}

#[test]
fn a_fault_is_critical_without_clients_also_after_a_restart_of_the_peer() {
    for (fault, harmless_seconds) in FAULTS.into_iter().zip([30, 110, 30]) {
        let mut shop = Shop::new();
        assert_eq!(shop.suffer(ADMIN.container(), fault, harmless_seconds), Severity::Warning, "{fault:?}");
        assert_eq!(shop.suffer(ADMIN.container(), fault, 30), Severity::Critical, "{fault:?}");
        shop.restart_peers();
        for _ in 0..15 {
            assert_eq!(shop.suffer(ADMIN.container(), fault, 10), Severity::Critical, "{fault:?}");
        }
    }
}

#[test]
fn it_is_a_warning_while_another_replica_carries_on() {
    for fault in FAULTS {
        let mut shop = Shop::new();
        shop.put("b", Fact::Container(Container { id: ContainerId::new("second").unwrap(), ..ADMIN.container() }));
        shop.suffer(ADMIN.container(), fault, 200);
        assert!(!shop.was_critical, "{fault:?}");
    }
}

#[test]
fn it_is_a_warning_if_the_server_has_served_in_spite_of_it() {
    for fault in [Fault::Unhealthy, Fault::Frozen] {
        let mut shop = Shop::new();
        shop.serve_outside(ADMIN, fast(1, 0));
        shop.suffer(ADMIN.container(), fault, 200);
        shop.signals.clear();
        shop.restart_peers();
        shop.suffer(ADMIN.container(), fault, 200);
        assert!(!shop.was_critical, "{fault:?}");
    }
}

#[test]
fn it_is_a_warning_for_a_job() {
    for fault in FAULTS {
        let mut shop = Shop::new();
        let unnamed = Container { labels: Default::default(), name: "nifty_turing".to_owned(), ..ADMIN.container() };
        shop.suffer(unnamed, fault, 200);
        assert!(!shop.was_critical, "{fault:?}");
    }
}

#[test]
fn it_is_a_warning_if_it_is_older_than_the_installation() {
    for fault in FAULTS {
        let mut shop = Shop::new();
        shop.now.uptime = Duration::ZERO;
        shop.log_detectors.clear();
        shop.detectors = [(ADMIN.0, Detector::new(peer(ADMIN.0), Timing::REAL))].into();
        shop.suffer(ADMIN.container(), fault, 200);
        shop.restart_peers();
        shop.suffer(ADMIN.container(), fault, 200);
        assert!(!shop.was_critical, "{fault:?}");
    }
}

#[test]
fn only_the_detector_has_the_output_of_the_health_check() {
    let mut shop = Shop::new();
    let output = Line { time: shop.now.at.exact(), text: "sh: 1: zebra: not found".to_owned(), ..Line::default() };
    shop.log_of(ADMIN).health_check = vec![output];
    shop.suffer(ADMIN.container(), Fault::Unhealthy, 20);
    assert_eq!(shop.problem().summary, "shop/admin fails its health check: file not found");
    assert_eq!(shop.quotes(), ["health check: sh: 1: zebra: not found"]);
    assert!(!format!("{:?}", Vec::from_iter(shop.detectors[ADMIN.0].facts())).contains("zebra"));
}
