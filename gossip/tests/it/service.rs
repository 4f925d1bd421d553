//! Tests of a star: one service, its publishers and its viewers. In each test, all peers share one address, and the test fails
//! if a peer dials or closes a link.

mod hostile;
mod star;

use std::collections::BTreeSet;
use std::time::Duration;

use gossip::mesh::PeerLiveness::{Gone, Live, Suspect};
use gossip::mesh::{Output, Role};
use gossip::{Epoch, ReplicaLimits};

use star::{FORGET_AFTER, LATENCY, Star};

/// A service with three publishers and a viewer, after all facts have arrived.
fn small_star() -> (Star, usize, [usize; 3], usize) {
    let mut star = Star::default();
    let service = star.add(Role::Service);
    let publishers = [(); 3].map(|()| star.join_publisher(service));
    let viewer = star.join_viewer(service);
    star.pass_ms(1000);
    (star, service, publishers, viewer)
}

#[test]
fn a_publisher_sends_and_gets_the_same_frames_with_3_and_with_300_publishers() {
    let frames = |publishers: usize| {
        let mut star = Star::default();
        let service = star.add(Role::Service);
        let watched = star.add(Role::Publisher);
        let others: Vec<usize> = (1..publishers).map(|_| star.join_publisher(service)).collect();
        star.connect(watched, service); // it gets the last row of the service
        for (number, &other) in others.iter().enumerate() {
            star.publish(other, "a", b"2");
            if number % 100 == 0 {
                star.freeze(other);
            } else if number % 50 == 1 {
                star.disconnect(other, service);
                let again = star.add_run(other, Role::Publisher, 6);
                star.connect(again, service);
            }
        }
        for round in 0..4 {
            let viewers: Vec<usize> = (0..publishers / 300).map(|_| star.join_viewer(service)).collect();
            star.pass_ms(25_000);
            viewers.into_iter().for_each(|viewer| star.disconnect(viewer, service));
            if round == 0 {
                star.publish(watched, "a", b"2");
            }
        }
        assert_eq!((star.held(service, watched).as_deref(), star.life(service, watched)), (Some("2"), Live));
        assert_eq!(star.origins(watched), BTreeSet::new());
        let peer = star.peers.swap_remove(watched);
        (peer.sent, peer.received)
    };
    assert_eq!(frames(3), frames(300));
}

#[test]
fn a_thousand_publishers_behind_one_address_join_at_once_and_stay() {
    let mut star = Star::default();
    let limits = ReplicaLimits { origins_max: 1002, ..ReplicaLimits::default() };
    let service = star.add_with(Role::Service, limits);
    let viewer = star.add_with(Role::Viewer, limits);
    star.connect(viewer, service);
    let publishers: Vec<usize> = (0..1000).map(|_| star.join_publisher(service)).collect();
    star.pass(3 * LATENCY);
    assert_eq!(star.origins(service).len(), 1000);
    star.pass_ms(500);
    assert_eq!(star.origins(viewer).len(), 1000);
    star.pass_ms(15_000);
    assert!(publishers.iter().all(|publisher| star.is_linked(*publisher, service)));
    for at in [service, viewer] {
        assert_eq!(star.ever_suspected(at), BTreeSet::new());
        assert_eq!(star.peers[at].mesh.reached_limits().next(), None);
    }
}

#[test]
fn publishers_behind_one_address_can_fill_the_whole_memory() {
    let mut star = Star::default();
    let limits = ReplicaLimits { bytes_max: 100_000, ..ReplicaLimits::default() };
    let service = star.add_with(Role::Service, limits);
    let viewer = star.add_with(Role::Viewer, limits);
    star.connect(viewer, service);
    let value = "x".repeat(10_000);
    let publishers = [(); 9].map(|()| star.join_publisher(service));
    publishers.iter().for_each(|publisher| star.publish(*publisher, "a", value.as_bytes()));
    star.pass_ms(1000);
    for at in [service, viewer] {
        assert!(publishers.iter().all(|of| star.held(at, *of).as_ref() == Some(&value)));
    }
}

#[test]
fn the_tables_of_a_service_and_its_neighbours_can_differ_in_size() {
    let small = ReplicaLimits { origins_max: 3, ..ReplicaLimits::default() };
    let (mut star, large_service, _, viewer) = small_star();
    let publisher = star.add_with(Role::Publisher, small);
    let small_viewer = star.add_with(Role::Viewer, small);
    star.connect(publisher, large_service);
    star.connect(small_viewer, large_service);
    star.publish(publisher, "a", b"1");
    star.pass_ms(1000);
    assert_eq!(star.origins(small_viewer).len(), 1);
    // The publisher has row 5 in the table of the viewer.
    let small_service = star.add_with(Role::Service, small);
    for client in [publisher, viewer] {
        star.disconnect(client, large_service);
        star.connect(client, small_service);
    }
    star.publish(publisher, "a", b"2");
    star.pass_ms(1000);
    assert_eq!(star.held(viewer, publisher).as_deref(), Some("2"));
}

#[test]
fn viewers_that_come_and_go_do_not_push_out_a_silent_publisher() {
    let mut star = Star::default();
    let service = star.add_with(Role::Service, ReplicaLimits { origins_max: 3, ..ReplicaLimits::default() });
    let publisher = star.join_publisher(service);
    star.pass_ms(1000);
    star.disconnect(publisher, service);
    star.pass_ms(40_000);
    for _ in 0..20 {
        let viewer = star.join_viewer(service);
        star.pass_ms(100);
        assert_eq!(star.origins(viewer), BTreeSet::from([star.id(publisher)]));
        star.disconnect(viewer, service);
    }
    assert_eq!(star.peers[service].mesh.peers(star.now).len(), 2);
    assert_eq!(star.peers[service].mesh.reached_limits().next(), None);
}

#[test]
fn a_viewer_gets_all_facts_and_later_changes() {
    let (mut star, service, publishers, viewer) = small_star();
    assert_eq!(publishers.map(|of| star.held(viewer, of).unwrap()), ["1"; 3]);
    star.publish(publishers[1], "a", b"2");
    star.pass(2 * LATENCY);
    assert_eq!(publishers.map(|of| star.held(viewer, of).unwrap()), ["1", "2", "1"]);
    let late = star.join_publisher(service);
    star.pass_ms(100);
    assert_eq!(star.held(viewer, late).as_deref(), Some("1"));
}

#[test]
fn a_star_at_rest_stays_live_and_its_service_wakes_only_for_keep_alives() {
    let (mut star, service, _, viewer) = small_star();
    let before = star.peers[service].ticks;
    star.pass_ms(1_000_000);
    let ticks = star.peers[service].ticks - before;
    assert!(ticks <= 600, "{ticks} ticks in 1,000 s");
    assert_eq!([service, viewer].map(|at| star.ever_suspected(at).len()), [0, 0]);
}

#[test]
fn only_the_dead_publisher_is_suspect_then_gone_then_forgotten() {
    // Columns: whether the link closes; milliseconds until the publisher is suspect.
    for (closes, ms) in [(true, 1100), (false, 3600)] {
        let (mut star, service, [dead, ..], viewer) = small_star();
        star.pass_ms(1010); // a keep-alive has just arrived
        star.freeze(dead);
        if closes {
            star.disconnect(dead, service);
        }
        star.pass_ms(ms);
        assert_eq!([service, viewer].map(|at| star.life(at, dead)), [Suspect; 2], "closes: {closes}");
        let late = star.join_viewer(service);
        star.pass_ms(1100);
        assert_eq!(star.life(late, dead), Suspect);
        star.pass_ms(32_000);
        assert_eq!([service, viewer, late].map(|at| star.life(at, dead)), [Gone; 3]);
        star.disconnect(dead, service);
        star.pass(FORGET_AFTER);
        for at in [service, viewer, late] {
            assert_eq!(star.held(at, dead), None);
            assert_eq!(star.ever_suspected(at), BTreeSet::from([star.id(dead)]));
        }
        // Another publisher takes its row on the service. Then it returns.
        let other = star.join_publisher(service);
        star.thaw(dead);
        star.connect(dead, service);
        star.pass_ms(100);
        assert_eq!([dead, other].map(|of| (star.held(viewer, of).is_some(), star.life(viewer, of))), [(true, Live); 2]);
    }
}

#[test]
fn a_publisher_that_stalls_is_live_again_with_its_next_frame() {
    // The service has reported the publisher after 2.5 s, and it is suspect after 3.5 s.
    for (stall_ms, suspected) in [(2600, 0), (3200, 0), (10_000, 1)] {
        let (mut star, service, [slow, ..], viewer) = small_star();
        star.pass_ms(1010);
        star.freeze(slow);
        star.pass_ms(stall_ms);
        star.thaw(slow);
        star.pass_ms(50);
        assert_eq!([service, viewer].map(|at| star.life(at, slow)), [Live; 2]);
        star.pass_ms(5000);
        assert_eq!([service, viewer].map(|at| star.ever_suspected(at).len()), [suspected; 2], "{stall_ms} ms");
    }
}

#[test]
fn a_viewer_shows_all_as_suspect_until_its_link_works_again() {
    let (mut star, service, publishers, viewer) = small_star();
    let lives = |star: &Star| publishers.map(|of| star.life(viewer, of));
    star.disconnect(viewer, service);
    star.pass_ms(1100);
    assert_eq!(lives(&star), [Suspect; 3]);
    star.disconnect(publishers[2], service);
    star.connect(viewer, service);
    star.pass(LATENCY);
    assert_eq!(lives(&star), [Live, Live, Suspect]);

    // The service stalls, and the link stays open.
    star.freeze(service);
    star.pass_ms(3600);
    assert_eq!(lives(&star), [Suspect; 3]);
    star.thaw(service);
    star.pass_ms(50);
    assert_eq!(lives(&star), [Live, Live, Suspect]);
}

#[test]
fn a_viewer_that_was_away_for_long_gets_all_facts_again() {
    let (mut star, service, publishers, viewer) = small_star();
    star.disconnect(viewer, service);
    star.pass(FORGET_AFTER + Duration::from_secs(5));
    assert_eq!(star.origins(viewer).len(), 0);
    star.connect(viewer, service);
    star.pass(3 * LATENCY);
    assert_eq!(publishers.map(|of| (star.held(viewer, of).is_some(), star.life(viewer, of))), [(true, Live); 3]);
}

#[test]
fn a_new_service_has_all_facts_after_one_and_a_half_round_trips() {
    for viewer_is_first in [true, false] {
        let (mut star, old, publishers @ [first, second, dead], viewer) = small_star();
        publishers.into_iter().chain([viewer]).for_each(|client| star.disconnect(client, old));
        star.publish(first, "a", b"2");
        star.pass_ms(2000);
        let new = star.add(Role::Service);
        if viewer_is_first {
            star.connect(viewer, new);
            star.pass_ms(100);
        }
        [second, first].into_iter().for_each(|publisher| star.connect(publisher, new));
        star.pass(3 * LATENCY);
        assert_eq!([first, second].map(|of| star.held(new, of).unwrap()), ["2", "1"]);
        if !viewer_is_first {
            star.connect(viewer, new);
        }
        star.pass_ms(50);
        assert_eq!([first, second, dead].map(|of| star.life(viewer, of)), [Live, Live, Suspect]);
        star.publish(second, "a", b"3");
        star.pass(2 * LATENCY);
        assert_eq!(publishers.map(|of| star.held(viewer, of).unwrap()), ["2", "3", "1"]);
    }
}

#[test]
fn publishers_and_viewers_keep_nothing_of_a_thousand_earlier_services() {
    let mut star = Star::default();
    // Each table has room for one service.
    let limits = |origins_max| ReplicaLimits { origins_max, ..ReplicaLimits::default() };
    let clients @ [publisher, viewer] =
        [star.add_with(Role::Publisher, limits(2)), star.add_with(Role::Viewer, limits(3))];
    for round in 0..1000 {
        let service = star.add(Role::Service);
        star.publish(publisher, "a", round.to_string().as_bytes());
        clients.into_iter().for_each(|client| star.connect(client, service));
        star.pass_ms(60);
        assert_eq!(star.held(viewer, publisher), Some(round.to_string()));
        assert_eq!(star.peers[publisher].mesh.live_peers(), 2);
        clients.into_iter().for_each(|client| star.disconnect(client, service));
        star.freeze(service);
    }
    assert_eq!(clients.map(|at| star.peers[at].mesh.peers(star.now).len()), [1, 2]);
    assert_eq!(clients.map(|at| star.peers[at].mesh.reached_limits().next()), [None; 2]);
}

/// Starts another run of a publisher, whose key `a` has the value `again`, and connects it.
fn run_again(star: &mut Star, publisher: usize, epoch: u64, service: usize) -> usize {
    let again = star.add_run(publisher, Role::Publisher, epoch);
    star.publish(again, "a", b"again");
    star.connect(again, service);
    star.pass_ms(100);
    again
}

fn superseded(star: &Star, at: usize) -> Vec<Epoch> {
    let epoch = |output: &Output| if let Output::Superseded { epoch, .. } = output { Some(*epoch) } else { None };
    star.peers[at].outputs.iter().filter_map(epoch).collect()
}

#[test]
fn the_facts_of_a_restarted_publisher_replace_its_old_facts() {
    let (mut star, service, [publisher, ..], viewer) = small_star();
    star.disconnect(publisher, service);
    star.pass_ms(5000);
    let again = run_again(&mut star, publisher, 6, service);
    assert_eq!(superseded(&star, again), []);
    for at in [service, viewer] {
        assert_eq!((star.held(at, again).as_deref(), star.life(at, again)), (Some("again"), Live));
    }
}

#[test]
fn a_publisher_with_a_restored_state_directory_learns_of_its_later_run() {
    for away in [Duration::ZERO, FORGET_AFTER * 3 / 4] {
        let (mut star, service, [publisher, ..], viewer) = small_star();
        star.disconnect(publisher, service);
        star.pass(away);
        let copy = run_again(&mut star, publisher, 4, service);
        assert_eq!(superseded(&star, copy), [Epoch(5)], "after {away:?}");
        // The caller may be unable to restart at once, so the service repeats it.
        star.pass_ms(45_000);
        assert_eq!(superseded(&star, copy), [Epoch(5); 2]);
        star.peers[copy].mesh.restart(star.now, Epoch(6));
        star.carry_out(copy);
        star.pass_ms(100);
        assert_eq!([service, viewer].map(|at| star.held(at, copy).unwrap()), ["again"; 2]);
    }
}

#[test]
fn a_viewer_follows_a_new_service_to_an_older_run_of_a_publisher() {
    let (mut star, old, [publisher, ..], viewer) = small_star();
    let new = star.add(Role::Service);
    star.disconnect(viewer, old);
    star.connect(viewer, new);
    let copy = run_again(&mut star, publisher, 4, new);
    assert_eq!((star.held(viewer, copy).as_deref(), star.life(viewer, copy)), (Some("again"), Live));
}

#[test]
fn a_viewer_with_the_key_of_a_publisher_does_not_keep_its_facts_live() {
    let (mut star, service, [publisher, ..], viewer) = small_star();
    star.disconnect(publisher, service);
    let same_key = star.add_run(publisher, Role::Viewer, 6);
    star.connect(same_key, service);
    star.pass_ms(2000);
    assert_eq!((star.held(service, publisher), star.life(viewer, publisher)), (None, Suspect));
    assert_eq!(star.origins(same_key).len(), 2);
}
