//! Information that arrives late or is lost: translations, processes, byte counts and namespaces.

use super::*;

const VIRTUAL: &str = "7 172.17.0.2:4000 > 10.9.9.9:80 100 1000";

fn to_server() -> (SocketAddr, AddressTranslation) {
    let real = AddressTranslation { source: at("172.17.0.2:4000"), destination: at("172.17.0.3:8000") };
    (at("10.9.9.9:80"), real)
}

fn udp(client: &str, server: &str) -> UdpFlow {
    let client = at(client);
    let server = at(server);
    UdpFlow {
        has_ended: false,
        protocol: Protocol::Udp,
        client,
        requested: server,
        server,
        translated_client: client,
        has_reply: true,
        is_stream: false,
    }
}

#[test]
fn the_kernel_is_asked_once_for_each_new_connection() {
    let mut world = World::new(EndSource::Ebpf);
    world.nat = Nat { entries: vec![to_server()], is_dump_old: true, ..Nat::default() };
    let sockets = format!("{VIRTUAL}\n7 172.17.0.2:4001 > 10.8.8.8:80");
    for second in [0.0, 1.0, 2.0] {
        world.round(second, &[(WEB, &sockets)], Vec::new());
        world.expect("7.70/to/10.8.8.8/80 1/1\n7.70/to/172.17.0.3/8000 1/1 via 10.9.9.9:80");
    }
    assert_eq!(world.nat.queries.get(), 2);
}

#[test]
fn short_connections_need_several_queries_only_if_their_remote_address_is_translated() {
    let (requested, balanced) = to_server();
    let masqueraded = AddressTranslation { source: at("10.0.0.1:4000"), destination: requested };
    for (entries, want) in [(vec![], 1), (vec![(requested, masqueraded)], 1), (vec![(requested, balanced)], 3)] {
        let mut world = World::new(EndSource::Ebpf);
        world.nat.entries = entries;
        let sum = ended(WEB, &[7], "172.17.0.2:0 > 10.9.9.9:80", 50);
        world.round(0.0, &[], vec![EndedConnections { last_client_ports: vec![4000, 4001, 4002], ..sum }]);
        assert_eq!(world.nat.queries.get(), want);
    }
}

#[test]
fn a_closed_udp_socket_waits_for_the_dump_that_lists_its_flow() {
    for (dumped_at, owner) in [(8.0, "7.70"), (31.0, "net.2")] {
        let mut world = World::new(EndSource::Ebpf);
        let task = Arc::new(Task { id: id(7), ancestors: Vec::new(), name: String::new() });
        world.tracker.note_closed_udp(vec![ClosedUdpSocket { netns: WEB, port: 5000, task }], world.now().clock);
        world.full_round(dumped_at - 1.0, &[], vec![], Some(Vec::new()));
        world.tracker.note_closed_udp(Vec::new(), world.now().clock);
        world.full_round(dumped_at, &[], vec![], Some(vec![udp("172.17.0.2:5000", "10.9.9.9:53")]));
        world.expect(&format!("{owner}/outgoing/udp/10.9.9.9/53 0/1"));
    }
}

#[test]
fn the_end_of_a_connection_counts_for_the_server_that_it_led_to() {
    // Two servers share one address. Conntrack knows the server of an open connection.
    let mut world = World::new(EndSource::Ebpf);
    let (requested, first) = to_server();
    let second = AddressTranslation { destination: at("172.17.0.4:8000"), ..first };
    world.nat.entries = vec![(requested, first), (requested, second)];
    world.round(0.0, &[(WEB, VIRTUAL)], Vec::new());
    world.expect("7.70/to/172.17.0.3/8000 1/1 via 10.9.9.9:80");
    world.round(1.0, &[(WEB, "")], vec![ended(WEB, &[7], ENDED, 1)]);
    for interval in 1..3 {
        world.round(5.0 * f64::from(interval), &[], Vec::new());
        world.expect("7.70/to/172.17.0.3/8000 0/1 via 10.9.9.9:80");
    }
}

#[test]
fn byte_counts_that_are_missing_once_stay_as_they_were() {
    let mut world = World::new(EndSource::ScansOnly);
    for (at, counters) in [(0.0, "1000000000 0"), (5.0, "?"), (10.0, "1000000000 0")] {
        world.round(at, &[(WEB, &format!("7 172.17.0.2:4000 > 10.9.9.9:80 {counters}"))], Vec::new());
        world.expect("7.70/to/10.9.9.9/80 1/1");
    }
}

#[test]
fn a_udp_flow_keeps_its_process_when_its_socket_is_closed() {
    let dns = udp("172.17.0.2:5000", "10.0.0.1:53");
    let mut world = World::new(EndSource::Ebpf);
    world.full_round(0.0, &[(WEB, "udp 7 *:5000")], vec![], Some(vec![dns]));
    let want = "7.70/outgoing/udp/10.0.0.1/53 1/1\nnet.1/incoming/udp/172.17.0.2/53 1/1";
    world.expect(want);
    world.full_round(1.0, &[(WEB, "")], vec![], Some(vec![dns]));
    world.expect(&want.replace("1/1", "0/1"));
}

#[test]
fn a_udp_exchange_with_a_client_elsewhere_is_open_only_if_it_goes_on() {
    let query = udp("10.9.9.9:5000", "10.0.0.1:53");
    let mut world = World::new(EndSource::Ebpf);
    world.full_round(0.0, &[(HOST, "udp 9 *:53")], vec![], Some(vec![query]));
    world.expect("9.90/incoming/udp/10.9.9.9/53 0/1");
    world.full_round(2.0, &[], vec![], Some(vec![UdpFlow { is_stream: true, ..query }]));
    world.expect("9.90/incoming/udp/10.9.9.9/53 1/1");
}

#[test]
fn a_connected_udp_socket_replaces_its_flow_in_conntrack() {
    let dns = udp("172.17.0.2:5000", "10.9.9.9:53");
    let mut world = World::new(EndSource::Ebpf);
    world.full_round(0.0, &[(WEB, "")], vec![], Some(vec![dns]));
    world.expect("net.2/outgoing/udp/10.9.9.9/53 0/1");
    let connected = &[(WEB, "udp 7 172.17.0.2:5000 > 10.9.9.9:53")];
    world.full_round(1.0, connected, vec![], Some(vec![dns]));
    world.expect("7.70/outgoing/udp/10.9.9.9/53 1/1");
}

#[test]
fn a_closed_udp_socket_is_not_counted_again_while_conntrack_lists_it() {
    let dns = udp("172.17.0.2:5000", "10.9.9.9:53");
    let another = "udp 7 172.17.0.2:5001 > 10.9.9.9:53";
    let mut world = World::new(EndSource::Ebpf);
    world.full_round(
        0.0,
        &[(WEB, &format!("{another}\nudp 7 172.17.0.2:5000 > 10.9.9.9:53"))],
        vec![],
        Some(vec![dns]),
    );
    world.expect("7.70/outgoing/udp/10.9.9.9/53 2/2");
    for interval in 1..12 {
        world.full_round(10.0 * f64::from(interval), &[(WEB, another)], vec![], Some(vec![dns]));
        world.expect("7.70/outgoing/udp/10.9.9.9/53 1/2");
    }
}

#[test]
fn an_old_connection_that_there_was_no_room_for_does_not_raise_the_rate() {
    let both = "7 172.17.0.2:4000 > 10.9.9.9:80 1000 0\n8 172.17.0.2:4001 > 10.9.9.9:81 90000000 0";
    for is_truncated in [true, false] {
        let mut world = World::new(EndSource::Ebpf);
        world.is_truncated = is_truncated;
        world.round(0.0, &[(WEB, "7 172.17.0.2:4000 > 10.9.9.9:80 1000 0")], Vec::new());
        world.is_truncated = false;
        world.round(4.0, &[(WEB, both)], Vec::new());
        world.round(5.0, &[], Vec::new());
        assert_eq!(world.flows().contains("B/s"), !is_truncated, "{}", world.flows());
    }
}

#[test]
fn connections_of_a_namespace_that_ended_are_closed_though_their_process_lives() {
    let mut world = World::new(EndSource::ScansOnly);
    let on_host = "7 10.0.0.1:4000 > 10.9.9.9:80";
    world.round(0.0, &[(HOST, on_host)], Vec::new());
    world.round(1.0, &[(WEB, OPEN)], Vec::new());
    world.expect("7.70/to/10.9.9.9/80 2/2");
    world.namespaces.retain(|(netns, _)| *netns != WEB);
    world.round(2.0, &[], Vec::new());
    world.expect("7.70/to/10.9.9.9/80 1/2");
    // The result is the same if the flow was first seen in the namespace that ends.
    let mut world = World::new(EndSource::ScansOnly);
    world.round(0.0, &[(WEB, OPEN)], Vec::new());
    world.round(1.0, &[(HOST, on_host)], Vec::new());
    world.namespaces.retain(|(netns, _)| *netns != WEB);
    world.round(2.0, &[], Vec::new());
    world.expect("7.70/to/10.9.9.9/80 1/2");
}

#[test]
fn a_new_namespace_with_the_number_of_an_old_one_starts_without_flows() {
    let mut world = World::new(EndSource::Ebpf);
    world.round(0.0, &[(WEB, &format!("7 *:80\n{OPEN}"))], Vec::new());
    world.tracker.forget(WEB);
    world.round(1.0, &[(WEB, "")], Vec::new());
    world.expect("");
}

#[test]
fn an_end_without_a_process_counts_for_the_process_that_had_the_connection() {
    let mut world = World::new(EndSource::Ebpf);
    let both = "7 172.17.0.2:80 < 10.9.9.9:1\n8 172.17.0.2:80 < 10.9.9.9:2";
    world.round(0.0, &[(WEB, both)], Vec::new());
    // The clients reset their connections, first the connection to process 8 and then the connection to process 7. The
    // report of a reset names no process.
    let reset = |client: u16| vec![ended(WEB, &[], &format!("172.17.0.2:80 < 10.9.9.9:{client}"), 1)];
    world.round(1.0, &[(WEB, "7 172.17.0.2:80 < 10.9.9.9:1")], reset(2));
    world.expect("7.70/from/10.9.9.9/80 1/1\n8.80/from/10.9.9.9/80 0/1");
    world.round(2.0, &[(WEB, "")], reset(1));
    world.round(7.0, &[], Vec::new());
    world.round(12.0, &[], Vec::new());
    world.round(12.5, &[], Vec::new());
    world.expect("7.70/from/10.9.9.9/80 0/1\n8.80/from/10.9.9.9/80 0/1");
}

#[test]
fn a_late_report_does_not_count_for_the_next_namespace_with_the_same_number() {
    // The container of process 8 has ended. The next one has got its number and its address, and runs process 70.
    for (pid, want) in [(8, ""), (71, "net.2/to/10.9.9.9/80 0/1")] {
        let mut world = World::new(EndSource::Ebpf);
        [7, 8].into_iter().for_each(|pid| world.end(pid));
        world.start(70, 50, WEB);
        world.round(0.0, &[], vec![ended(WEB, &[pid, 50], "172.17.0.2:0 > 10.9.9.9:80", 1)]);
        world.expect(want);
    }
}

#[test]
fn the_flow_of_an_ended_incoming_connection_starts_at_the_previous_round() {
    let mut world = World::new(EndSource::Ebpf);
    world.round(1.0, &[], Vec::new());
    let previous_round = world.now().at;
    world.round(3.0, &[], vec![ended(WEB, &[7], "172.17.0.2:80 < 172.17.0.9:0", 1)]);
    let starts: Vec<_> = world.tracker.flows.flows().map(|flow| flow.first_seen).collect();
    assert_eq!(starts, [previous_round]);
}
