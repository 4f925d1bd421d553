//! Measures how long a peer takes to notice an outage and a new edge while nginx is saturated.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use testkit::hosts::lab::Lab;
use testkit::peers::api::Api;
use testkit::peers::peer;
use testkit::process::Process;
use testkit::servers::scripted_dns::{Reply, serve};

use crate::saturated::{LOADS, SaturatedHost, URL};

/// The detector needs more than a minute to learn the usual requests.
const HEALTHY: Duration = Duration::from_secs(90);

/// The measurement fails if the peer needs longer than this.
const BROKEN: Duration = Duration::from_secs(120);

const NAME: &str = "payments.test";

/// The name of an event, and a function that says whether the peer shows it.
type Check = (&'static str, fn(&Api) -> bool);

const CHECKS: [Check; 3] = [
    ("the errors of nginx", |api| has_problem(api, "status 500")),
    ("the outage of DNS", |api| has_problem(api, NAME)),
    ("a new edge", |api| api.view("processes").is_ok_and(|view| view.edges().contains(&("newcomer", "nginx")))),
];

pub(crate) fn measure() {
    let lab = Lab::named("probe-cost.under-load");
    let host = SaturatedHost::start(lab.host("alpha"), "if (-f /run/broken) { return 500; } return 200 ok;");
    let is_dns_down = Arc::new(AtomicBool::new(false));
    let is_down = Arc::clone(&is_dns_down);
    let reply = Reply { addresses: vec![host.host.address()], ..Reply::default() };
    serve(53, move |name| {
        let addresses = if name == NAME { reply.addresses.clone() } else { Vec::new() };
        (!is_down.load(Ordering::Relaxed)).then(|| Reply { addresses, ..Reply::default() })
    });
    let shell = |script: &str| {
        let mut command = host.host.namespaces().command("bash");
        command.args(["-c", script]);
        Process::spawn(command)
    };
    host.host.run("sh", &["-c", "ln -s $(command -v bash) /run/newcomer"]);
    let _lookups = shell(&format!("while sleep 1; do getent ahostsv4 {NAME} >/dev/null; done"));
    for load @ (title, _) in LOADS {
        host.host.run("rm", &["-rf", "/run/broken", peer::STATE_DIR]);
        is_dns_down.store(false, Ordering::Relaxed);
        let peer = host.launch(&peer::program(), &[]);
        let _wrk = Process::spawn(host.wrk(load, HEALTHY + BROKEN));
        sleep(HEALTHY);
        assert!(CHECKS.iter().all(|(_, is_noticed)| !is_noticed(&peer.api())), "a check passes before the outage");

        host.host.run("touch", &["/run/broken"]);
        is_dns_down.store(true, Ordering::Relaxed);
        let visits = format!("while sleep 1; do curl -so /dev/null {URL}; done");
        let _newcomer = shell(&format!("exec nsenter --net=/run/netns/client /run/newcomer -c '{visits}'"));
        let start = Instant::now();
        let mut open = CHECKS.to_vec();
        while !open.is_empty() && start.elapsed() < BROKEN {
            for (what, _) in open.extract_if(.., |(_, is_noticed)| is_noticed(&peer.api())) {
                println!("{title}: {what} after {} s", start.elapsed().as_secs());
            }
            sleep(Duration::from_secs(1));
        }
        assert!(open.is_empty(), "{title}: missed {:?}", Vec::from_iter(open.iter().map(|(what, _)| what)));
    }
}

fn has_problem(api: &Api, text: &str) -> bool {
    api.json("/api/problems").is_ok_and(|response| response["problems"].to_string().contains(text))
}
