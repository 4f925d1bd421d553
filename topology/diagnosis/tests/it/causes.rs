//! The rules that find the cause, each with a case in which it must not apply.

mod changes;
mod comparisons;
mod faults;
mod logs;
mod opaque_edges;
mod shared;

use std::net::Ipv4Addr;

use diagnosis::{Basis, KindClass, Severity};
use topology::FactKey;
use topology::model::fact::{
    ChangeDetail, ContainerExit, ContainerHealth, ContainerState, Direction, ExitCause, Fact, Failure, Limit,
    ProbeStatus, SourceMode, SourceState, SourceStatus,
};
use topology::model::graph::FactChange;
use topology::model::metrics::RequestCounts;
use topology::model::metrics::RequestProtocol::{Http, Other, Postgres, Tls};
use topology::model::signal::{Holder, Signal};

use crate::shop::{
    ADMIN, API, API_AT, DB, DB_AT, Incident, PAYMENT, PAYMENT_AT, Service, Shop, WEB, WORKER, after, fast, texts,
    unanswered,
};

const OUTSIDE_AT: &str = "203.0.113.9:80";
const ADMIN_AT: &str = "172.17.1.6:80";

/// A shop whose customers call `web`, and in which scope sees the errors on the edges to `db`. All other edges are opaque.
fn busy_shop() -> Shop {
    let mut shop = Shop::new();
    shop.serve_outside(WEB, fast(8, 0));
    shop.call(API, DB_AT, Postgres, fast(4, 0));
    shop.call(WORKER, DB_AT, Postgres, fast(4, 0));
    shop.pass(80);
    shop
}

/// Breaks a busy shop, and compares its problems a minute later.
#[track_caller]
fn check(what: &str, want: &[&str], incident: Incident) {
    let mut shop = busy_shop();
    incident(&mut shop);
    shop.pass(60);
    assert_eq!(shop.lines(), want, "{what}: {:#?}", shop.problems());
}

impl Shop {
    fn hurt_customers(&mut self) {
        self.serve_outside(WEB, fast(8, 4));
    }

    /// From now on, scope sees the errors of `api`.
    fn see_api(&mut self) {
        self.call(WEB, API_AT, Http, fast(8, 0));
        self.pass(80);
    }

    fn fail_api(&mut self) {
        self.call(WEB, API_AT, Http, fast(8, 4));
        self.hurt_customers();
    }

    /// A probe reports a change once.
    fn report_change(&mut self, holder: Holder, detail: ChangeDetail) {
        self.signals.push(("a", Signal::Changed { holder, detail, at: None }));
        self.pass(2);
        self.signals.pop();
    }

    fn set_docker(&mut self, host: &str, state: SourceState) {
        let status = SourceStatus { state, mode: SourceMode::None, reason: String::new() };
        self.put(host, Fact::Status(ProbeStatus::of([("docker".to_owned(), status)].into())));
    }

    fn fill_disk(&mut self, host: &'static str, holder: Holder, max: u64) {
        self.signals
            .push((host, Signal::Usage { holder, limit: Limit::Space, object: "/data".to_owned(), percent: 100, max }));
    }

    /// The kernel kills the container, and its restart policy starts it again.
    fn kill_for_memory(&mut self, service: Service) {
        let at = self.now.at;
        self.change(service, |container| {
            container.last_exit = Some(ContainerExit { at, code: 137, cause: ExitCause::OutOfMemory });
            container.started_at = Some(at);
        });
    }
}

fn edit_of(path: &str) -> ChangeDetail {
    ChangeDetail::FilesEdited { first: path.to_owned(), more: 0, object: None }
}
