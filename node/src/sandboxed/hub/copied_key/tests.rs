//! Tests of hubs with one key, which take turns to connect to a third peer.

use bytes::Bytes;
use gossip::ReplicaLimits;
use gossip::mesh::{Input, Output};
use libp2p_identity::Keypair;

use super::*;
use crate::sandboxed::hub::tests::hub_with_key;

/// A hub whose run has this age in seconds. It has published `name`. Its snapshot has at least three parts.
fn run(key: &Keypair, name: u8, age: u64) -> (Hub, Time) {
    let (mut hub, _) = hub_with_key(ReplicaLimits::default(), key, name);
    let now = MESH_TIME_AT_START + Duration::from_secs(age);
    // Values that compress very well would use up the budget of their sender.
    let value: Vec<u8> = (0..25_000_u32).flat_map(u32::to_be_bytes).collect();
    let large = (0..3).map(|number| (vec![b'a', number], value.clone()));
    let entries = large.chain([(b"name".to_vec(), vec![name])]);
    hub.mesh
        .publish(now, entries.map(|(key, value)| (EntryKey::new(&key).unwrap(), Some(Bytes::from(value)))))
        .unwrap();
    (hub, now)
}

/// Connects two hubs until they have nothing to send.
fn visit(mut hubs: [&mut (Hub, Time); 2]) {
    let ids = hubs.each_ref().map(|hub| hub.0.mesh.origin().peer);
    let address = ([192, 0, 2, 1], 4030).into();
    for (side, (hub, now)) in hubs.iter_mut().enumerate() {
        hub.mesh.handle(*now, Input::Up { peer: ids[1 - side], address, dialed: side == 0 });
    }
    for side in [0, 1].repeat(30) {
        let mut frames = Vec::new();
        let (hub, now) = &mut *hubs[side];
        while let Some(output) = hub.mesh.poll_output() {
            match output {
                Output::Superseded { epoch, statement } => hub.superseded(*now, epoch, statement.as_deref()),
                Output::Send { to, frame } => {
                    hub.mesh.handle(*now, Input::Sent { to, bytes: frame.len() });
                    frames.push(frame);
                }
                _ => {}
            }
        }
        let (hub, now) = &mut *hubs[1 - side];
        frames.into_iter().for_each(|frame| hub.mesh.handle(*now, Input::Received { from: ids[side], frame }));
    }
    for (side, (hub, now)) in hubs.iter_mut().enumerate() {
        hub.mesh.handle(*now, Input::Down { peer: ids[1 - side] });
        while hub.mesh.poll_output().is_some() {}
    }
}

/// The final decision of each run, and the name that the third peer holds.
fn outcome(runs: &[(u64, u64)]) -> (Vec<&'static str>, u8) {
    let key = Keypair::generate_ed25519();
    let mut third = run(&Keypair::generate_ed25519(), 99, 0);
    let mut hubs: Vec<_> = (0..).zip(runs).map(|(name, (age, _))| run(&key, name, *age)).collect();
    hubs.iter_mut().zip(runs).for_each(|((hub, now), (_, epoch))| hub.mesh.restart(*now, Epoch(*epoch)));
    for number in (0..runs.len()).cycle().take(12 * runs.len()) {
        let (hub, now) = &mut hubs[number];
        if !hub.copied_key.needs_new_key && *now >= hub.copied_key.paused_until {
            // Makes the versions of the runs differ.
            let noise =
                (0..number).map(|start| (EntryKey::new(&[b'n'; 9][start..]).unwrap(), Some(format!("{now:?}").into())));
            hub.mesh.publish(*now, noise).unwrap();
            visit([&mut hubs[number], &mut third]);
            hubs.iter_mut().for_each(|(_, now)| *now += Duration::from_secs(1));
        }
    }
    let state = |(hub, now): &(Hub, Time)| match &hub.copied_key {
        key if key.needs_new_key => "new key",
        key if key.problem(*now).is_none() => "stays",
        key if *now < key.paused_until => "problem, pause",
        _ => "problem",
    };
    let held = third.0.mesh.replica().origin(hubs[0].0.mesh.origin().peer).unwrap();
    (hubs.iter().map(state).collect(), held.get(b"name").unwrap()[0])
}

#[test]
fn the_run_that_started_first_keeps_the_key_and_its_facts() {
    // Each run has an age in seconds and an epoch.
    assert_eq!(outcome(&[(9000, 2), (0, 3)]), (vec!["stays", "new key"], 0));
    assert_eq!(outcome(&[(0, 2), (9000, 7)]), (vec!["new key", "stays"], 1));
    // Copies of one image have the same epoch. The second run has the higher version.
    assert_eq!(outcome(&[(20, 2), (0, 2)]), (vec!["stays", "new key"], 0));
    assert_eq!(outcome(&[(0, 2), (20, 2)]), (vec!["new key", "stays"], 1));
    assert_eq!(outcome(&[(0, 3), (9000, 2), (5, 3), (0, 3)]), (vec!["new key", "stays", "new key", "new key"], 1));
}

#[test]
fn of_runs_that_start_together_exactly_one_keeps_the_key() {
    let (states, held) = outcome(&[(0, 2); 3]);
    assert_eq!(states.iter().filter(|state| **state == "new key").count(), 2, "{states:?}");
    assert_eq!(states[usize::from(held)], "stays");
}

#[test]
fn two_old_runs_report_a_problem_and_the_later_one_pauses() {
    assert_eq!(outcome(&[(9000, 2), (100, 3)]), (vec!["problem", "problem, pause"], 0));
    assert_eq!(outcome(&[(100, 2), (9000, 3)]), (vec!["problem, pause", "problem"], 1));
}

#[test]
fn states_of_earlier_runs_only_raise_the_epoch() {
    let key = Keypair::generate_ed25519();
    let (mut hub, now) = run(&key, 1, 0);
    let (earlier, _) = run(&key, 2, 9000);
    for epoch in (1..=2 * RAISES_BURST).map(|number| Epoch(u64::from(number) * 10)) {
        hub.superseded(now, epoch, Some(&earlier.copied_key.statements.statement(PAUSE)));
    }
    assert_eq!(hub.mesh.origin().epoch, Epoch(u64::from(RAISES_BURST) * 10 + 1));
    assert_eq!(hub.copied_key.superseded.borrow().0 + 1, hub.mesh.origin().epoch.0);
    assert_eq!((hub.copied_key.needs_new_key, hub.copied_key.problem(now)), (false, None));
}
