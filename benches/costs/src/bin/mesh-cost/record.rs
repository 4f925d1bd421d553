//! Records the changes of real hosts for the simulator. `gossip/sim/src/recording.rs` explains the files.

use std::collections::HashMap;
use std::fmt::Write as _;
use std::time::Duration;
use std::{fs, thread};

use jiff::Timestamp;
use testkit::hosts::lab::Lab;
use testkit::peers::peer;

use crate::load::{self, MeshLoad};
use crate::{at_once, warm_up};

const DIRECTORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../gossip/sim/recordings");

/// A multiple of the periods of all loads, so that the simulator can repeat a recording.
const LENGTH: Duration = Duration::from_secs(60);

/// The name of each file, and of its load.
const RECORDINGS: [(&str, &str); 6] = [
    ("rest", "rest-1"),
    ("short-processes", "busy-10"),
    ("containers", "containers"),
    ("deployment", "deployment"),
    ("restarts", "restarts"),
    ("clients", "clients-300"),
];

pub(crate) fn all() {
    at_once(RECORDINGS, |(file, name)| record(file, load::named(name)));
}

fn record(file: &str, load: &MeshLoad) {
    let lab = Lab::named(&format!("mesh-cost.record.{file}"));
    // Two hosts are enough, because the changes of a host do not depend on the size of the mesh.
    let hosts = load::hosts(&lab, load.hosts.min(2));
    let running = (load.start)(&hosts);
    let mesh = load::launch(hosts, &peer::program(), "gossip::publish_queue=trace");
    thread::sleep(warm_up());
    let start = Timestamp::now();
    thread::sleep(LENGTH);
    let log = mesh.peers[0].output();
    drop(running);

    let mut text = format!("# The first host of the load \"{}\"\n{}\n", load.title, LENGTH.as_millis());
    let mut numbers = HashMap::new();
    for (time, [key, priority, bytes]) in log.lines().filter_map(parse) {
        let Some(at) = Duration::try_from(time.duration_since(start)).ok().filter(|at| *at < LENGTH) else { continue };
        let next = numbers.len();
        let number = numbers.entry(key).or_insert(next);
        writeln!(text, "{} {number} {priority} {bytes}", at.as_millis()).expect("writing to a String cannot fail");
    }
    println!("{file}: {} changes of {} keys", text.lines().count() - 2, numbers.len());
    fs::write(format!("{DIRECTORY}/{file}.txt"), text).expect("the checkout is writable");
}

/// Reads a line of the log: `2026-01-01T00:00:00.0Z TRACE change key=host priority=Urgent(0) bytes=80`.
fn parse(line: &str) -> Option<(Timestamp, [&str; 3])> {
    let (time, rest) = line.split_once(" TRACE change key=")?;
    let (key, rest) = rest.split_once(" priority=")?;
    let (priority, bytes) = rest.split_once(" bytes=")?;
    Some((time.trim().parse().ok()?, [key, priority, bytes]))
}
