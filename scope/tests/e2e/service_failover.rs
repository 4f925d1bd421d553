//! Tests that the tenants of a service move to another process if their process ends or hangs. The goal is an outage of at most 5 s.
//! The tests print the measured times. They do not check them, because the machine may be busy.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use testkit::lab;
use testkit::logs::{Log, measured};
use testkit::peers::browser;
use testkit::peers::service::{Marker, Tenant};
use testkit::peers::service_machines::ServiceMachines;
use testkit::process::Process;
use testkit::wait::{ensure, wait_for};

/// Interval of the requests that measure an outage.
const WATCH_INTERVAL: Duration = Duration::from_millis(100);

#[test]
fn pages_are_live_again_after_their_process_is_killed() {
    let lab = lab!();
    let mut cluster = ServiceMachines::start(&lab);
    let link = cluster.service.tenant(&["invite", cluster.customers[0].name]);
    let api = cluster.customers[0].tenant.api.clone();
    let before = Marker::start(&cluster.customers[0].host);
    let log = Log::create("browser");
    let mut page = browser::script("live-service.mjs");
    page.args(["processes", &link, &before.name, "after-the-kill"]).stdout(log.writer()).stderr(log.writer());
    let mut page = Process::spawn(page);
    let wait_page = |name: &str| {
        let line = format!("the page shows {name}");
        wait_for(&line, || ensure(log.text().contains(&line), || log.text()));
    };
    wait_page(&before.name);

    let owner = wait_for("the owner", || cluster.owner(&api));
    cluster.processes[owner].process().signal(Signal::KILL);
    let killed = Instant::now();
    let after = Marker::named(&cluster.customers[0].host, "after-the-kill".to_owned());
    measured("all maps show a new process after kill -9", cluster.wait_live(killed));
    wait_page(&after.name);
    measured("an open page shows a new process after kill -9", killed.elapsed());
    assert!(page.wait_exit().success(), "{}", log.text());
    assert_ne!(wait_for("the new owner", || cluster.owner(&api)), owner);
}

#[test]
fn all_tenants_return_during_a_rolling_restart() {
    let lab = lab!();
    let mut cluster = ServiceMachines::start(&lab);
    let tenants: Vec<_> = cluster.customers.iter().map(|customer| (customer.name, customer.tenant.clone())).collect();
    let is_done = AtomicBool::new(false);
    thread::scope(|scope| {
        let watchers: Vec<_> =
            tenants.iter().map(|(host, tenant)| scope.spawn(|| longest_outage(tenant, host, &is_done))).collect();
        let done = SetOnDrop(&is_done);
        for machine in 0..cluster.machines.len() {
            let process = &mut cluster.processes[machine];
            process.process().signal(Signal::TERM);
            assert!(process.process().wait_exit().success(), "{}", process.output());
            cluster.serve_again(machine);
            cluster.wait_live(Instant::now());
        }
        drop(done);
        let outages = watchers.into_iter().map(|watcher| watcher.join().expect("a watcher does not panic"));
        measured("the longest outage of a tenant during a rolling restart", outages.max().unwrap_or_default());
    });
}

#[test]
fn a_frozen_process_loses_its_tenants_and_gets_them_back() {
    let lab = lab!();
    let mut cluster = ServiceMachines::start(&lab);
    let api = cluster.customers[0].tenant.api.clone();
    let owner = wait_for("the owner", || cluster.owner(&api));

    // nginx does not notice that a process hangs. It still sends a third of all connections there.
    cluster.processes[owner].process().signal(Signal::STOP);
    measured("all maps show a new process after SIGSTOP", cluster.wait_live(Instant::now()));
    assert_ne!(wait_for("the new owner", || cluster.owner(&api)), owner);

    cluster.processes[owner].process().signal(Signal::CONT);
    let resumed = Instant::now();
    let Tenant { invitation, .. } = &cluster.customers[0].tenant;
    for machine in &cluster.machines {
        let direct =
            cluster.service.api_at(machine.address(), cluster.customers[0].name).with_token(Some(invitation.clone()));
        wait_for("the first owner, at each process", || {
            let now = cluster.owner(&direct)?;
            ensure(now == owner, || format!("the owner is {now}"))
        });
    }
    measured("all maps show a new process after SIGCONT", cluster.wait_live(resumed));
}

/// The longest time between two responses that show `host` as live. Asks until `is_done` is set.
fn longest_outage(tenant: &Tenant, host: &str, is_done: &AtomicBool) -> Duration {
    let mut longest = Duration::ZERO;
    let mut last_live = Instant::now();
    while !is_done.load(Ordering::Relaxed) {
        let is_live = tenant.shows_hosts(&[host]).is_ok();
        longest = longest.max(last_live.elapsed());
        if is_live {
            last_live = Instant::now();
        }
        thread::sleep(WATCH_INTERVAL);
    }
    longest
}

/// Sets a flag, also if the test panics. Otherwise the test would wait for its watchers for ever.
struct SetOnDrop<'f>(&'f AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
