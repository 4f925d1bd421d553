//! Measures how much CPU and memory a peer uses. `scripts/probe-cost.sh` runs this program. Its arguments are names of
//! [`LOADS`], `controls`, `requests`, `sites`, names of a [`SoakPart`], or `soak` for all parts of the soak test.
//!
//! Each load runs on its own test host, with its own Docker daemon and real containers. The peer is the optimised build. CPU
//! is the user and system time of the peer's process, in percent of one core. The peer's eBPF program runs inside other
//! processes, so its time has a separate column. High costs are only printed. They are not treated as a failure. But the
//! program fails if a part of the soak test needs too much memory.

mod controls;
mod cost;
mod requests;
mod sites;
mod soak;
mod table;

use std::time::Duration;

use costs::load::{LOADS, Load};
use costs::setting;
use testkit::hosts::lab::Lab;
use testkit::peers::peer::{Peer, program};

use soak::SoakPart;

/// Default time between the start of a peer and its measurement, in seconds. By then, the expensive first scans are over,
/// and the sources have used up the extra CPU time that they may spend at the start.
const WARM_UP_SECS: u64 = 30;

/// The flags of the measured peers: the first uses all sources, the second does not use eBPF.
const MODES: [&[&str]; 2] = [&[], &["--no-ebpf"]];

fn main() {
    let named: Vec<String> = std::env::args().skip(1).collect();
    let is_named = |name: &str| named.iter().any(|argument| argument == name);
    let wanted = |name: &str| named.is_empty() || is_named(name);
    let known = || {
        LOADS
            .iter()
            .map(|load| load.name)
            .chain(SoakPart::ALL.map(SoakPart::name))
            .chain(["controls", "requests", "sites", "soak"])
    };
    if let Some(unknown) = named.iter().find(|name| !known().any(|known| known == **name)) {
        panic!("unknown load {unknown}: choose from {}", known().collect::<Vec<_>>().join(", "));
    }
    if LOADS.iter().any(|load| wanted(load.name)) {
        table::head();
    }
    for load in LOADS.iter().filter(|load| wanted(load.name)) {
        // Each load needs a new thread, because a thread remains in the network namespace that it created.
        on_a_thread(|| measure(load));
    }
    if wanted("controls") {
        on_a_thread(|| controls::measure(setting("KEYS", 500), setting("LOG_MB", 200)));
    }
    if wanted("requests") {
        on_a_thread(|| requests::measure(Duration::from_secs(setting("DURATION", 60))));
    }
    if wanted("sites") {
        on_a_thread(|| sites::measure(Duration::from_secs(setting("DURATION", 60))));
    }
    // The soak test takes long, so it runs only if it is named.
    let length = Duration::from_secs(60 * setting("MINUTES", 30));
    let parts = SoakPart::ALL.into_iter().filter(|part| is_named("soak") || is_named(part.name()));
    let failed: Vec<_> = parts.filter(|part| !on_a_thread(|| part.run(length))).map(SoakPart::name).collect();
    if !failed.is_empty() {
        eprintln!("the peer needed too much memory: {}", failed.join(", "));
        std::process::exit(1);
    }
}

fn on_a_thread<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| scope.spawn(work).join().unwrap_or_else(|_| std::process::exit(1)))
}

/// Starts the load on a host. Then starts and measures one peer after another, each with other flags.
fn measure(load: &Load) {
    let duration = Duration::from_secs(setting("DURATION", 60));
    let warm_up = Duration::from_secs(setting("WARM_UP", WARM_UP_SECS));
    let lab = Lab::named(&format!("probe-cost.{}", load.name));
    let host = lab.host("alpha");
    let world = load.put_on(&host);
    let old = std::env::var("OLD").ok().map(|old| ("old build".to_owned(), old, &[][..]));
    let name = |flags: &[&str]| if flags.is_empty() { "default".to_owned() } else { flags.join(" ") };
    for (name, program, flags) in old.into_iter().chain(MODES.map(|flags| (name(flags), program(), flags))) {
        let mut peer = Peer::launch_program(&host, &program, flags);
        world.wait_seen(&peer.api());
        std::thread::sleep(warm_up);
        let cost = cost::over(duration, &mut peer, || world.opened());
        table::row(load, &name, &cost);
    }
}
