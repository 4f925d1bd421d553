//! Tests of the usage that the tracker reports. The model test checks its totals for random histories.

use super::super::OPEN_REPORT_INTERVAL;
use super::*;

/// A host after its first round.
fn started(end_source: EndSource) -> World {
    let mut world = World::new(end_source);
    world.round(0.0, &[(HOST, ""), (WEB, "")], vec![]);
    world
}

/// Runs empty rounds until all usage is reported. Returns the totals as lines `PID PROGRAM ADDRESS: CONNECTIONS SENT RECEIVED`.
fn usage(world: &mut World) -> Vec<String> {
    for _ in 0..3 {
        world.round(world.seconds + 3.0, &[], vec![]);
    }
    let mut totals: BTreeMap<String, FlowUsage> = BTreeMap::new();
    for usage in std::mem::take(&mut world.usage) {
        let owner = if let FlowOwner::Process(id) = usage.key.owner { id.pid.to_string() } else { "-".to_owned() };
        let name = format!("{owner} {} {}", usage.program.as_deref().unwrap_or("-"), usage.key.remote);
        totals.entry(name).or_insert_with(|| FlowUsage::new(usage.key, usage.netns)).add(usage);
    }
    totals
        .iter()
        .map(|(name, total)| format!("{name}: {} {} {}", total.connections, total.sent, total.received))
        .collect()
}

#[test]
fn a_connection_is_either_held_or_reported() {
    let mut world = started(EndSource::Ebpf);
    let connections = |usage: &[FlowUsage]| usage.iter().map(|usage| usage.connections).sum::<u64>();
    let held = |world: &mut World| world.tracker.held_usage_if_changed(|_| None).map(|held| connections(&held));
    world.round(1.0, &[], vec![ended(WEB, &[7], "172.17.0.2:0 > 10.9.9.1:80", 3)]);
    assert_eq!((held(&mut world), connections(&world.usage)), (Some(3), 0));
    world.round(2.0, &[], vec![]);
    assert_eq!((held(&mut world), connections(&world.usage)), (None, 0));
    world.round(3.0, &[], vec![ended(WEB, &[7], "172.17.0.2:0 > 10.9.9.1:80", 1)]);
    assert_eq!((held(&mut world), connections(&world.usage)), (Some(4), 0));
    world.round(4.0, &[], vec![]);
    assert_eq!((held(&mut world), connections(&world.usage)), (Some(1), 3));
    world.round(6.0, &[], vec![]);
    assert_eq!((held(&mut world), connections(&world.usage)), (Some(0), 4));
}

#[test]
fn a_short_process_is_reported_with_its_program() {
    let mut world = started(EndSource::Ebpf);
    let mut short = ended(WEB, &[99, 7], "172.17.0.2:0 > 10.9.9.1:80", 3);
    short.task = Some(Task { id: id(99), ancestors: vec![id(7)], name: "curl".into() }.into());
    world.round(1.0, &[], vec![short]);
    assert_eq!(usage(&mut world), ["7 curl 10.9.9.1: 3 300 3000"]);
}

#[test]
fn the_last_bytes_of_an_ended_process_do_not_go_to_its_parent() {
    let mut world = started(EndSource::Ebpf);
    world.round(1.0, &[(WEB, "8 172.17.0.2:4000 > 10.9.9.1:80 10 20")], vec![]);
    assert_eq!(usage(&mut world), ["8 - 10.9.9.1: 1 10 20"]);
    world.end(8);
    world.round(20.0, &[(WEB, "")], vec![ended(WEB, &[8, 7], "172.17.0.2:4000 > 10.9.9.1:80", 1)]);
    assert_eq!(usage(&mut world), ["8 - 10.9.9.1: 0 90 980"]);
}

#[test]
fn a_connection_is_reported_only_with_its_process_and_its_real_server() {
    let mut world = started(EndSource::Ebpf);
    world.round(1.0, &[(WEB, "- 172.17.0.2:4000 > 10.96.0.1:80 10 20")], vec![]);
    let translation = AddressTranslation { source: at("172.17.0.2:4000"), destination: at("10.9.9.1:80") };
    world.nat.outgoing.push((at("10.96.0.1:80"), translation));
    world.round(3.0, &[(WEB, "7 172.17.0.2:4000 > 10.96.0.1:80 30 40")], vec![]);
    assert_eq!(usage(&mut world), ["7 - 10.9.9.1: 1 30 40"]);
}

#[test]
fn bytes_are_complete_if_they_are_seldom_read() {
    let mut world = started(EndSource::Ebpf);
    for (seconds, bytes) in [(1.0, "10 20"), (10.0, "?"), (61.0, "50 600"), (70.0, "?")] {
        world.round(seconds, &[(WEB, &format!("7 172.17.0.2:4000 > 10.9.9.1:80 {bytes}"))], vec![]);
    }
    world.round(80.0, &[(WEB, "")], vec![]);
    world.round(90.0, &[], vec![ended(WEB, &[7], "172.17.0.2:4000 > 10.9.9.1:80", 1)]);
    assert_eq!(usage(&mut world), ["7 - 10.9.9.1: 1 100 1000"]);
}

#[test]
fn a_connection_without_a_cookie_is_reported_once() {
    let mut world = started(EndSource::Ebpf);
    world.has_cookies = false;
    world.round(1.0, &[(WEB, "7 172.17.0.2:4000 > 10.9.9.1:80 ?")], vec![]);
    world.round(10.0, &[], vec![]);
    world.round(11.0, &[(WEB, "")], vec![ended(WEB, &[7], "172.17.0.2:0 > 10.9.9.1:80", 1)]);
    assert_eq!(usage(&mut world), ["7 - 10.9.9.1: 1 100 1000"]);
}

#[test]
fn connections_and_bytes_from_before_the_start_of_the_peer_are_left_out() {
    let mut world = World::new(EndSource::Ebpf);
    world.round(0.0, &[(WEB, "7 172.17.0.2:4000 > 10.9.9.1:80 9000 9000")], vec![]);
    world.round(5.0, &[(WEB, "7 172.17.0.2:4000 > 10.9.9.1:80 9010 9020")], vec![]);
    assert_eq!(usage(&mut world), ["7 - 10.9.9.1: 0 10 20"]);
}

#[test]
fn an_idle_connection_of_the_first_round_is_reported_with_its_process() {
    let mut world = World::new(EndSource::Ebpf);
    world.round(0.0, &[(WEB, "- 172.17.0.2:4000 > 10.9.9.1:80 10 20")], vec![]);
    world.round(1.0, &[(WEB, "7 172.17.0.2:4000 > 10.9.9.1:80 10 20")], vec![]);
    assert_eq!(usage(&mut world), ["7 - 10.9.9.1: 0 0 0"]);
}

#[test]
fn an_idle_connection_is_reported_seldom_and_when_it_closes() {
    let mut world = started(EndSource::ScansOnly);
    let socket = [(WEB, "7 172.17.0.2:4000 > 10.9.9.1:80 10 20")];
    let seconds = 2 * u32::try_from(OPEN_REPORT_INTERVAL.as_secs()).unwrap() + 10;
    (1..seconds).for_each(|second| world.round(second.into(), &socket, vec![]));
    (seconds..seconds + 100).for_each(|second| world.round(second.into(), &[(WEB, "")], vec![]));
    let reports: Vec<_> = world.usage.iter().map(|usage| (usage.connections, usage.is_open)).collect();
    assert_eq!(reports, [(1, true), (0, true), (0, true), (0, false)]);
}

#[test]
fn each_address_in_a_sum_is_reported() {
    let mut world = started(EndSource::Ebpf);
    world.tracker.set_internet_test(Box::new(|_, _| true));
    let connections = (100..200).map(|last| ended(WEB, &[7], &format!("172.17.0.2:0 > 203.0.113.{last}:443"), 2));
    world.round(1.0, &[], connections.collect());
    world.round(4.0, &[], vec![]);
    assert_eq!(world.tracker.len(), 33);
    assert_eq!(world.usage.iter().filter(|usage| usage.name.is_some()).count(), 100 - 32);
    let want: Vec<_> = (100..200).map(|last| format!("7 - 203.0.113.{last}: 2 200 2000")).collect();
    assert_eq!(usage(&mut world), want);
}

#[test]
fn the_usage_of_an_ended_namespace_is_reported_at_once() {
    let mut world = started(EndSource::Ebpf);
    world.round(1.0, &[], vec![ended(WEB, &[7], "172.17.0.2:0 > 10.9.9.1:80", 1)]);
    world.namespaces.pop();
    world.round(1.1, &[], vec![]);
    assert_eq!(world.usage.iter().map(|usage| usage.connections).sum::<u64>(), 1);
}
