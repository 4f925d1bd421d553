//! Tests of neighbours in a star that send messages outside their role.

use std::collections::BTreeSet;

use gossip::mesh::{Output, Role};
use gossip::wire::message::{Message, OriginHandle, ResumePosition};
use gossip::wire::signing::Heartbeat;
use gossip::{Epoch, Version};

use super::small_star;
use super::star::{Star, messages};

/// A publisher sends only handle 0. The others are beyond what a small table allows.
const HANDLES: [OriginHandle; 3] = [OriginHandle(0), OriginHandle(1), OriginHandle(u32::MAX)];

fn name(star: &Star, handle: OriginHandle, of: usize, version: u64) -> Message {
    Message::Name { handle, origin: star.peers[of].mesh.origin(), version: Version(version), silent_ms: 0 }
}

/// The name and the correctly signed facts of a publisher of another service.
fn foreign_origin(star: &mut Star, handle: OriginHandle) -> Vec<Message> {
    let service = star.add(Role::Service);
    let publisher = star.join_publisher(service);
    star.pass_ms(100);
    let push = messages(&star.peers[publisher].sent).into_iter().find_map(|message| match message {
        Message::Push { head, span, payload, .. } => Some(Message::Push { handle, head, span, payload }),
        _ => None,
    });
    vec![name(star, handle, publisher, 3), push.unwrap()]
}

#[test]
fn only_the_service_can_introduce_an_origin_and_only_to_a_viewer() {
    let (mut star, service, publishers, viewer) = small_star();
    for handle in HANDLES {
        let foreign = foreign_origin(&mut star, handle);
        for (from, to) in [(publishers[0], service), (viewer, service), (service, publishers[1])] {
            star.inject(from, to, &foreign);
        }
    }
    star.publish(viewer, "a", b"1");
    star.pass_ms(1000);
    let want = BTreeSet::from(publishers.map(|publisher| star.id(publisher)));
    assert_eq!([service, viewer].map(|at| star.origins(at)), [want.clone(), want]);
    assert_eq!(star.origins(publishers[1]), BTreeSet::new());
    assert!(!star.peers[publishers[1]].outputs.iter().any(|output| matches!(output, Output::Changed { .. })));
}

#[test]
fn a_publisher_cannot_request_anything_about_other_peers() {
    let (mut star, service, [hostile, victim, _], viewer) = small_star();
    star.peers[hostile].received.clear();
    let from = ResumePosition { epoch: Epoch(0), version: Version::ZERO, removals_after: Version::ZERO };
    for (handle, of) in HANDLES.into_iter().flat_map(|handle| [victim, service, viewer].map(|of| (handle, of))) {
        let requests = [
            name(&star, handle, of, 0),
            Message::Want { handle, from },
            Message::Graft { handle, from },
            Message::AskBeat { handle, chain: 0, count: 0 },
            Message::RollCall { id: 1 },
        ];
        star.inject(hostile, service, &requests);
    }
    star.pass_ms(6000);
    star.inject(hostile, service, &[Message::Digest([0; 16])]);
    star.publish(victim, "a", b"2");
    star.pass_ms(10_000);
    for message in messages(&star.peers[hostile].received) {
        let is_harmless = match &message {
            Message::Name { origin, .. } => origin.peer == star.id(hostile),
            Message::Have { handle, .. } => *handle == OriginHandle(0),
            other => matches!(other, Message::KeepAlive { .. } | Message::Lazy),
        };
        assert!(is_harmless, "{message:?}");
    }
}

#[test]
fn nobody_can_report_a_publisher_as_lost_or_delay_its_changes() {
    let (mut star, service, [hostile_publisher, victim, _], viewer) = small_star();
    let hostile_viewer = star.join_viewer(service);
    star.pass_ms(47_000);
    let beat = messages(&star.peers[victim].sent).into_iter().find_map(|message| match message {
        Message::Beat { beat, .. } => Some(beat),
        _ => None,
    });
    let beat: Heartbeat = beat.unwrap();
    // The victim could not respond to a report in time.
    star.freeze(victim);
    star.peers[victim].received.clear();
    let from = ResumePosition { epoch: Epoch(9), version: Version(99), removals_after: Version(99) };
    for (hostile, handle) in
        [hostile_publisher, hostile_viewer].into_iter().flat_map(|by| HANDLES.map(|handle| (by, handle)))
    {
        let lies = [
            name(&star, handle, victim, 99),
            Message::Lost { handle, beat },
            Message::Have { handle, version: Version(99) },
            Message::Graft { handle, from },
            Message::RollCall { id: 1 },
        ];
        star.inject(hostile, service, &lies);
    }
    star.pass_ms(1500);
    star.thaw(victim);
    assert_eq!(messages(&star.peers[victim].received), []);
    star.peers[hostile_viewer].received.clear();
    for value in ["2", "3"] {
        star.publish(victim, "a", value.as_bytes());
        star.pass_ms(10);
        assert_eq!(star.held(viewer, victim).as_deref(), Some(value));
    }
    star.pass_ms(1000);
    assert_eq!([service, viewer].map(|at| star.ever_suspected(at).len()), [0, 0]);
    let is_request = |message: &Message| matches!(message, Message::Want { .. } | Message::Graft { .. });
    assert!(!messages(&star.peers[hostile_viewer].received).iter().any(is_request));
    assert!(star.peers[service].mesh.peers(star.now).iter().all(|peer| peer.lag == 0));
}

#[test]
fn a_publisher_cannot_end_its_own_watch() {
    let (mut star, service, [hostile, ..], viewer) = small_star();
    star.inject(hostile, service, &[Message::KeepAlive { watch: false }, Message::Keep(false)]);
    star.freeze(hostile);
    star.pass_ms(3600);
    assert_eq!(star.ever_suspected(viewer), BTreeSet::from([star.id(hostile)]));
}
