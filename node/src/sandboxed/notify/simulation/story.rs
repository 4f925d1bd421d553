//! Invents what happens in a simulation.

use rand::RngExt as _;
use rand::rngs::SmallRng;
use topology::model::fact::SymptomKind;

use super::{DAY, HOUR, MINUTE, Second};

/// Number of things that go wrong in a story.
const TROUBLES: usize = 24;

/// Time between two troubles of the same thing.
const PAUSE: Second = 3 * MINUTE;

/// Hosts are numbers.
#[derive(Debug)]
pub(super) enum Event {
    /// Its workload gets a fault, or another one.
    Break(usize, SymptomKind),
    Repair(usize),
    /// The peer needs some seconds to read its sources.
    Start {
        host: usize,
        takes: Second,
    },
    /// The peer gets SIGTERM.
    Restart(usize),
    Die(usize),
    /// The side of each host.
    Split(Vec<u8>),
    SetClock {
        host: usize,
        ahead_s: i64,
    },
    Target {
        is_up: bool,
    },
    Silence(usize),
    Maintenance {
        host: usize,
        from: Second,
        until: Second,
    },
    Remove {
        host: usize,
        by: usize,
    },
    Wait,
}

/// The things that can have only one trouble at a time.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Thing {
    Workload(usize),
    Peer(usize),
    Clock(usize),
    Calendar(usize),
    Network,
    Target,
}

/// The events in the order of their seconds. In the end, everything works again.
pub(super) fn invent(hosts: usize, random: &mut SmallRng) -> Vec<(Second, Event)> {
    let mut events = Vec::from_iter((0..hosts).map(|host| (0, Event::Start { host, takes: 4 })));
    let mut busy_until: Vec<(Thing, Second)> = Vec::new();
    let mut now = 2 * MINUTE;
    for _ in 0..TROUBLES {
        now += between(10, 8 * DAY, random);
        let (thing, steps) = trouble(hosts, now, random);
        if busy_until.iter().all(|(other, until)| *other != thing || until + PAUSE <= now) {
            busy_until.extend(steps.iter().map(|(at, _)| (thing, *at)));
            events.extend(steps);
        }
    }
    events.sort_by_key(|(at, _)| *at);
    events.extend(events.last().map(|(at, _)| (at + HOUR, Event::Wait)));
    events
}

/// One thing that goes wrong at `now`, and what follows until it is over.
fn trouble(hosts: usize, now: Second, random: &mut SmallRng) -> (Thing, Vec<(Second, Event)>) {
    let host = random.random_range(0..hosts);
    let end = now + between(MINUTE, 10 * DAY, random);
    let within = now + between(1, end - now, random).min(end - now - 1);
    let start = Event::Start { host, takes: between(2, 58, random) };
    match random.random_range(0..20) {
        0..7 => {
            let mut steps = vec![(now, Event::Break(host, SymptomKind::Paused)), (end, Event::Repair(host))];
            match random.random_range(0..5) {
                0 => steps.push((within, Event::Break(host, SymptomKind::Frozen))),
                // The same fault returns after its silence.
                1 | 2 => steps.extend([
                    (within, Event::Silence(host)),
                    (end + PAUSE, Event::Break(host, SymptomKind::Paused)),
                    (end + PAUSE + HOUR, Event::Repair(host)),
                ]),
                _ => {}
            }
            (Thing::Workload(host), steps)
        }
        7..10 => {
            let mut steps = vec![(now, Event::Die(host)), (end, start)];
            if random.random_bool(0.3) {
                steps.push((within, Event::Remove { host, by: random.random_range(0..hosts) }));
            }
            (Thing::Peer(host), steps)
        }
        10..14 => (Thing::Peer(host), vec![(now, Event::Restart(host)), (now + between(2, 4 * MINUTE, random), start)]),
        14 | 15 => {
            let sides = (0..hosts).map(|_| random.random_range(0..2)).collect();
            (Thing::Network, vec![(now, Event::Split(sides)), (end, Event::Split(vec![0; hosts]))])
        }
        16 => {
            let ahead_s = between(10, DAY, random).cast_signed() * if random.random() { 1 } else { -1 };
            (
                Thing::Clock(host),
                vec![(now, Event::SetClock { host, ahead_s }), (end, Event::SetClock { host, ahead_s: 0 })],
            )
        }
        17 => (Thing::Target, vec![(now, Event::Target { is_up: false }), (end, Event::Target { is_up: true })]),
        _ => {
            let maintenance = Event::Maintenance { host, from: within, until: end };
            (Thing::Calendar(host), vec![(now, maintenance), (within, Event::Wait), (end, Event::Wait)])
        }
    }
}

/// Short times are as likely as long ones: each doubling has the same chance.
fn between(least: Second, most: Second, random: &mut SmallRng) -> Second {
    (least as f64 * (most as f64 / least as f64).powf(random.random())) as Second
}
