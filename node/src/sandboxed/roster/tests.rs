use topology::ContainerId;
use topology::cluster::ClusterWriter;
use topology::model::codec;
use topology::model::fact::{Container, ContainerState, Fact, Host};

use super::*;

const STAYS: Option<Expected> = Some(Expected { is_restarting: false });
const RESTARTS: Option<Expected> = Some(Expected { is_restarting: true });

fn host(name: &str) -> HostId {
    HostId::new(name).unwrap()
}

fn at(second: u64) -> Timestamp {
    Timestamp(1000 * second)
}

/// For a peer that has started at the second 0.
fn now(second: u64) -> Moment {
    Moment { uptime: Duration::from_secs(second), at: at(second) }
}

/// A host with this number of containers, each with a long command.
fn facts(name: &str, containers: usize) -> LastFacts {
    let container = |number| Container {
        state: ContainerState::Running,
        command: "x".repeat(1000),
        ..Container::new(ContainerId::new(&format!("{number:064}")).unwrap())
    };
    let machine = Fact::Host(Host { name: name.to_owned(), ..Host::default() });
    let all = (0..containers).map(container).map(Fact::Container).chain([machine]);
    let encoded = Vec::from_iter(all.map(|fact| (fact.key().to_string(), codec::encode(&fact))));
    LastFacts::of(encoded.iter().map(|(key, value)| (key.as_bytes(), value.as_slice())))
}

/// A roster that has last heard of `db1` at the second 100, and has given it up at the second 130.
fn with_silent_host(expected: Option<Expected>) -> Roster {
    let mut roster = Roster::default();
    roster.see(&host("db1"), HostLiveness::Live, expected, now(0));
    roster.set_facts(&host("db1"), facts("db1", 2));
    roster.see(&host("db1"), HostLiveness::Gone { since: at(100) }, expected, now(130));
    roster
}

fn state_at(roster: &mut Roster, moment: Moment) -> &'static str {
    roster.advance(moment, |_| None);
    roster.life(&host("db1")).map_or("unknown", |life| life.stale().map_or("live", |stale| stale.state))
}

#[test]
fn a_host_is_lost_at_once_unless_it_has_announced_a_restart() {
    let cases = [(None, ["unknown"; 2]), (STAYS, ["gone"; 2]), (RESTARTS, ["suspect", "gone"])];
    for (expected, want) in cases {
        let mut roster = with_silent_host(expected);
        assert_eq!([399, 400].map(|second| state_at(&mut roster, now(second))), want, "{expected:?}");
    }
}

#[test]
fn a_restart_keeps_a_loss_and_waits_for_the_other_hosts() {
    let mut live = with_silent_host(STAYS);
    live.see(&host("db1"), HostLiveness::Live, STAYS, now(140));
    let cases = [
        // the roster at the second 150; the second of the restart; the states after 44, 45, 299 and 300 seconds
        (&live, 1000, ["suspect", "suspect", "suspect", "gone"]),
        (&with_silent_host(STAYS), 1000, ["gone"; 4]),
        (&with_silent_host(RESTARTS), 1000, ["suspect", "gone", "gone", "gone"]),
        (&live, 150 + KEPT_FOR.as_secs(), ["unknown"; 4]),
    ];
    for (roster, start, want) in cases {
        let stored = serde_json::from_value(serde_json::json!(roster.stored(at(150)))).unwrap();
        let after = |uptime| Moment { at: at(start + uptime), ..now(uptime) };
        let mut next = Roster::default();
        next.restore(stored, Timing::REAL.return_within, after(0));
        assert_eq!([44, 45, 299, 300].map(|uptime| state_at(&mut next, after(uptime))), want, "{roster:?}");
    }
}

#[test]
fn a_removal_counts_only_if_the_host_has_not_responded_since() {
    for (removed, is_kept) in [(99, true), (100, false)] {
        let mut roster = with_silent_host(STAYS);
        roster.advance(now(200), |_| Some(at(removed)));
        assert_eq!(roster.life(&host("db1")).is_some(), is_kept, "removed at {removed}");
    }
}

#[test]
fn a_peer_that_joins_learns_a_loss_but_believes_no_loss_of_a_live_host() {
    let other = with_silent_host(STAYS);
    let mut knows_better = Roster::default();
    knows_better.see(&host("db1"), HostLiveness::Live, STAYS, now(0));
    for (mut roster, want) in [(Roster::default(), "gone"), (knows_better, "live")] {
        other.lost().for_each(|(host, record)| roster.learn_loss(host, record.clone(), at(500)));
        assert_eq!(state_at(&mut roster, now(500)), want);
    }
}

#[test]
fn a_map_shows_a_lost_host_with_its_workloads_until_it_is_removed() {
    let mut roster = with_silent_host(STAYS);
    let mut overlay = Overlay::default();
    let mut map = ClusterWriter::default();
    assert!(overlay.apply(&roster, &mut map) && !overlay.apply(&roster, &mut map));
    let entry = map.host(&host("db1")).unwrap();
    assert_eq!((entry.graph.name(), entry.graph.containers.len()), ("db1", 2));
    assert_eq!(entry.life, HostLiveness::Gone { since: at(100) });
    roster.remove(&host("db1"));
    assert!(overlay.apply(&roster, &mut map) && map.host(&host("db1")).is_none());
}

#[test]
fn invented_hosts_fill_the_roster_only_up_to_its_limits() {
    let mut roster = Roster::default();
    let large = facts("invented", 1000);
    for number in 0..=HOSTS_MAX {
        assert_eq!(roster.problem(), None);
        let id = host(&format!("invented{number}"));
        roster.see(&id, HostLiveness::Gone { since: at(1) }, STAYS, now(1));
        if number < 500 {
            roster.set_facts(&id, large.clone());
        }
    }
    let bytes: usize = roster.lost().map(|(_, record)| record.facts.bytes()).sum();
    assert!((BYTES_MAX / 2..BYTES_MAX + (1 << 20)).contains(&bytes), "{bytes}");
    assert!(roster.lost().count() == HOSTS_MAX && roster.problem().is_some());
}

#[test]
fn a_peer_that_has_slept_dates_its_last_contacts_before_the_sleep() {
    let mut sleep = shared::Sleep::default();
    [99, 100, 5000, 5001].into_iter().for_each(|second| sleep.note_awake(at(second)));
    let gone = |second| HostLiveness::Gone { since: at(second) };
    assert_eq!([90, 5002, 5020].map(|second| sleep.corrected(gone(second))), [90, 100, 5020].map(gone));
}
