//! Measures the checks of 50 sites with HTTPS, which nginx on the host serves.

use std::thread::sleep;
use std::time::Duration;

use costs::usage::Usage;
use testkit::hosts::lab::Lab;
use testkit::peers::peer::Peer;
use testkit::runtimes::dockerd::Dockerd;
use testkit::servers::nginx;

/// After this time, each site has been found and checked.
const WARM_UP: Duration = Duration::from_secs(150);

pub(crate) fn measure(duration: Duration) {
    let lab = Lab::named("probe-cost.sites");
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    for number in 0..10 {
        let names = ["a", "b", "c", "d", "e"].map(|letter| format!("{letter}{number}.shop.test")).join(",");
        docker.run(&format!("app{number}"), &[&format!("--env=VIRTUAL_HOST={names}")], &["sleep", "100000"]);
    }
    let _nginx = nginx::start(&host, &["*.shop.test"], "server { listen 443 ssl; return 200; }");
    for flags in [&["--no-checks"][..], &[]] {
        let mut peer = Peer::launch(&host, flags);
        sleep(WARM_UP);
        let requests = || host.run("cat", &["/run/access.log"]).lines().count();
        let before = requests();
        let pid = peer.process().pid().expect("the peer runs");
        let cpu_before = Usage::of(pid).cpu;
        sleep(duration);
        let share = (Usage::of(pid).cpu - cpu_before).div_duration_f64(duration);
        println!("{} checks: {:.2} % of a core", requests() - before, 100.0 * share);
    }
}
