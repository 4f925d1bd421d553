//! Measures what a peer and Docker spend on following the logs. Two hosts have the same load at the same time, and the peer of one of
//! them reads no logs.

use std::thread::sleep;
use std::time::Duration;

use costs::usage::Usage;
use testkit::hosts::lab::Lab;
use testkit::peers::peer::Peer;
use testkit::runtimes::dockerd::Dockerd;

/// After this time, each log has been read once, and the errors of the last load have begun.
const WARM_UP: Duration = Duration::from_secs(160);

struct Load {
    name: &'static str,
    containers: usize,
    script: &'static str,
}

const LOADS: [Load; 3] = [
    Load {
        name: "65 containers with a line a minute",
        containers: 65,
        script: "while sleep 60; do echo INFO cache refreshed; done",
    },
    Load {
        name: "10,000 lines a second",
        containers: 1,
        script: "while sleep 1; do busybox yes INFO order 4711 of customer 17 stored in 3 ms | busybox head -n 10000 & done",
    },
    Load {
        name: "10,000 new errors a second",
        containers: 1,
        script: "for second in $(busybox seq 130); do sleep 1; echo INFO order stored; done
            while sleep 1; do busybox yes ERROR cannot store order 4711: connection refused | busybox head -n 10000 & done",
    },
];

pub(crate) fn measure(duration: Duration) {
    println!("% of a core, without and with the reading of logs");
    for load in &LOADS {
        let lab = Lab::named("probe-cost.logs");
        let hosts = ["without", "with"].map(|name| lab.host(name));
        let daemons = hosts.each_ref().map(Dockerd::start);
        for docker in &daemons {
            for number in 0..load.containers {
                let options = ["--network=none", "--log-opt=max-size=20m"];
                docker.run(&format!("app{number}"), &options, &["sh", "-c", load.script]);
            }
        }
        let mut peers = [Peer::launch(&hosts[0], &["--controls", "view"]), Peer::launch(&hosts[1], &[])];
        sleep(WARM_UP);

        let [blind, reading] = peers.each_mut().map(|peer| peer.process().pid().expect("the peer runs"));
        let pids = [blind, reading, daemons[0].pid(), daemons[1].pid()];
        let before = pids.map(|pid| (pid, Usage::of(pid).cpu));
        sleep(duration);
        let [blind, reading, docker_of_blind, docker_of_reading] =
            before.map(|(pid, cpu)| 100.0 * (Usage::of(pid).cpu - cpu).div_duration_f64(duration));
        println!(
            "{}: the peer {blind:.2} and {reading:.2}, Docker {docker_of_blind:.2} and {docker_of_reading:.2}",
            load.name
        );
    }
}
