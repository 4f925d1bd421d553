//! Tests a service on several machines whose database does not respond for a minute. Tests start in the order of their names. So this
//! long test starts early, and runs beside the others.

use std::time::{Duration, Instant};

use rustix::process::Signal;
use testkit::lab;
use testkit::logs::{Log, measured};
use testkit::peers::service::FEW_SOURCES;
use testkit::peers::service_machines::ServiceMachines;
use testkit::peers::topology_websocket::TopologyWebSocket;
use testkit::process::Process;
use testkit::wait::{ensure, holds_for};

const OUTAGE: Duration = Duration::from_secs(60);

/// The test starts new processes on the hosts at this interval. More changes would use up the hosts' budget.
const FACT_INTERVAL: Duration = Duration::from_secs(5);

#[test]
fn the_maps_of_a_service_stay_live_while_its_database_is_away() {
    let lab = lab!();
    let mut cluster = ServiceMachines::start(&lab);
    let unused_invitation = cluster.service.invite(cluster.customers[0].name);
    // A database that drops packets is harder to notice than one that refuses connections.
    cluster.database.filter_input("tcp dport 5432 drop");
    let cut = Instant::now();
    let log = Log::create("tenant-add");
    let mut add = cluster.service.tenant_command(&["add", "late"]);
    add.stdout(log.writer()).stderr(log.writer());
    let mut add = Process::spawn(add);

    let mut slowest = Duration::ZERO;
    while cut.elapsed() + FACT_INTERVAL < OUTAGE {
        slowest = slowest.max(cluster.wait_live(Instant::now()));
        holds_for("`scope tenant add` waits", FACT_INTERVAL, || ensure(add.status().is_none(), || log.text()));
    }
    measured("the slowest new process on all maps without the database", slowest);

    let customer = &mut cluster.customers[0];
    customer.peer.process().signal(Signal::TERM);
    customer.peer.process().wait_exit();
    customer.peer = cluster.service.launch(&customer.host, &customer.tenant.token, &FEW_SOURCES);
    measured("a restarted host is on the map without the database", cluster.wait_live(Instant::now()));
    let mut new_browser = TopologyWebSocket::open(&unused_invitation.api, "hosts", "");
    new_browser.wait_until("the host", |view| view.has(&[cluster.customers[0].name]));
    holds_for("`scope tenant add` waits", OUTAGE.saturating_sub(cut.elapsed()), || {
        ensure(add.status().is_none(), || log.text())
    });

    cluster.database.remove_firewall();
    let returned = Instant::now();
    assert!(add.wait_exit().success(), "{}", log.text());
    measured("`scope tenant add` ends after the database has returned", returned.elapsed());
    let late = cluster.service.invite("late");
    let host = lab.host("late");
    let _peer = cluster.service.launch(&host, &late.token, &FEW_SOURCES);
    late.wait_hosts(&["late"]);
    cluster.wait_live(Instant::now());
}
