//! Measures what the peers of a mesh cost while nobody looks at the map. `scripts/mesh-cost.sh` runs this program and explains its
//! arguments.
//!
//! Each build gets its own test hosts with the same load. The builds run at the same time, so that the noise of the machine affects
//! them alike. Missed targets are only printed.

mod containers;
mod cost;
mod large;
mod load;
mod record;
mod record_facts;
mod waits;

use std::sync::Barrier;
use std::thread;
use std::time::Duration;

use costs::setting;
use testkit::peers::peer;

use load::{LOADS, MeshLoad};

/// A program to measure.
struct Build {
    name: &'static str,
    program: String,
}

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let old = std::env::var("OLD").ok().map(|program| Build { name: "old", program });
    let builds: Vec<Build> = old.into_iter().chain([Build { name: "new", program: peer::program() }]).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["record"] => record::all(),
        ["record-facts"] => record_facts::record(),
        ["large"] => builds.iter().for_each(|build| at_once([build], large::measure)),
        ["start"] => waits::measure_start(&builds),
        ["waits"] => builds.iter().for_each(|build| at_once([build], waits::measure)),
        [] => measure(LOADS.iter().filter(|load| load.targets.is_some()).map(|load| vec![load]).collect(), &builds),
        ref groups => {
            measure(groups.iter().map(|group| group.split('+').map(load::named).collect()).collect(), &builds);
        }
    }
}

/// Measures one group of loads after another. The loads of a group run at the same time.
fn measure(groups: Vec<Vec<&MeshLoad>>, builds: &[Build]) {
    cost::print_head();
    for group in groups {
        let runs: Vec<_> = group.into_iter().flat_map(|load| builds.iter().map(move |build| (load, build))).collect();
        let together = Barrier::new(runs.len());
        at_once(runs, |(load, build)| cost::measure(load, build, &together));
    }
}

/// Each item needs its own thread, because a thread remains in the network namespace that it created. A panic ends the program,
/// because the other threads may wait for the failed one.
fn at_once<T: Send>(items: impl IntoIterator<Item = T>, work: impl Fn(T) + Sync) {
    thread::scope(|scope| {
        for item in items {
            let work = std::panic::AssertUnwindSafe(|| work(item));
            scope.spawn(|| std::panic::catch_unwind(work).unwrap_or_else(|_| std::process::exit(1)));
        }
    });
}

/// Time between the start of a load and its measurement. By then, a busy host has used up the bytes that it may publish at once.
fn warm_up() -> Duration {
    Duration::from_secs(setting("WARM_UP", 90))
}
