use super::*;
use crate::wire::peer_record::PeerRecord;

/// All peers are live. Each has published an address whose port is its row.
fn neighbours(cx: &mut Context) -> Neighbours {
    let mut neighbours = Neighbours::new(cx.peers[LOCAL_PEER].id);
    for ix in cx.peers.all().skip(1) {
        let addresses = vec![address(ix.0)];
        let record = PeerRecord { agent: String::new(), addresses, chain: 0, anchor: [0; 8], beat_ms: 0 };
        cx.peers[ix].roster = Some(Box::new(record));
        neighbours.assign(ix, cx.peers[ix].id);
        neighbours.on_liveness_changed(cx, ix, PeerLiveness::Live);
    }
    neighbours
}

fn address(port: u32) -> SocketAddr {
    SocketAddr::from(([192, 0, 2, 1], port.try_into().unwrap()))
}

fn dialled_ports(cx: &mut Context) -> Vec<u16> {
    let port = |output| match output {
        Output::Dial { addresses, .. } => addresses[0].port(),
        other => panic!("unexpected {other:?}"),
    };
    cx.outputs.drain(..).map(port).collect()
}

#[test]
fn missing_neighbours_are_dialled_once() {
    let mut cx = Context::for_test(3, 1);
    let mut neighbours = neighbours(&mut cx);
    for want in [vec![2, 3], vec![]] {
        neighbours.dial_missing(&mut cx, |_| PeerLiveness::Live);
        assert_eq!(dialled_ports(&mut cx), want);
    }
}

#[test]
fn a_found_address_of_a_live_peer_is_not_dialled() {
    let mut cx = Context::for_test(1, 0);
    neighbours(&mut cx).on_found(&mut cx, vec![address(1), address(9)], |_| PeerLiveness::Live);
    assert_eq!(dialled_ports(&mut cx), [9]);
}

#[test]
fn a_link_is_closed_a_second_after_neither_side_wants_it() {
    let mut cx = Context::for_test(12, 12);
    let mut neighbours = neighbours(&mut cx);
    let mut unwanted: Vec<PeerIndex> = cx.neighbours();
    unwanted.retain(|ix| !neighbours.wanted().contains(ix));
    let kept_by_them = unwanted.pop();
    cx.links.iter_mut().for_each(|(ix, link)| link.keep_theirs = Some(*ix) == kept_by_them);
    assert_eq!(neighbours.review_links(&mut cx), []);
    assert_eq!(cx.link(unwanted[0]).control, [Message::Keep(false)]);
    cx.now += UNWANTED_FOR;
    assert_eq!(neighbours.review_links(&mut cx), unwanted);
}

/// The peer has joined over IPv4, and reaches its wanted neighbours over IPv6.
#[test]
fn the_first_link_is_no_reserve_if_the_neighbours_are_in_the_own_ipv6_network() {
    for (own, is_kept) in [("[fd00::1]:4030", false), ("[fd01::1]:4030", true)] {
        let mut cx = Context::for_test(30, 30);
        let mut neighbours = neighbours(&mut cx);
        let record = PeerRecord {
            agent: String::new(),
            addresses: vec![own.parse().unwrap()],
            chain: 0,
            anchor: [0; 8],
            beat_ms: 0,
        };
        cx.peers[LOCAL_PEER].roster = Some(Box::new(record));
        let first = cx.neighbours().into_iter().find(|ix| !neighbours.wanted().contains(ix)).unwrap();
        for ix in cx.neighbours().into_iter().filter(|ix| *ix != first) {
            let link = cx.link(ix);
            link.address = format!("[fd00::1:{}]:4030", ix.0).parse().unwrap();
            link.host = limits::network(link.address.ip());
        }
        neighbours.review_links(&mut cx);
        assert_eq!(cx.link(first).keep_ours, is_kept, "{own}");
    }
}

#[test]
fn a_peer_that_all_others_keep_makes_room_for_new_ones() {
    let mut cx = Context::for_test(64, 64);
    let mut neighbours = neighbours(&mut cx);
    cx.links.iter_mut().for_each(|(_, link)| link.keep_theirs = true);
    assert_eq!(neighbours.review_links(&mut cx), []);
    cx.now += SHED_AFTER;
    let closed = neighbours.review_links(&mut cx);
    assert!(closed.len() == 64 - LINKS_HIGH && closed.iter().all(|ix| !neighbours.wanted().contains(ix)), "{closed:?}");
}

/// A peer in a mesh of 40 that has `links` links, and has used up its budget for new ones.
fn after_churn(links: u8) -> (Context, Neighbours) {
    let mut cx = Context::for_test(39, links);
    let mut neighbours = neighbours(&mut cx);
    (0..40).for_each(|_| neighbours.on_link_up(&mut cx, PeerIndex(1), address(1), LinkInitiator::Local));
    neighbours.churn.on_dial(cx.now);
    (cx, neighbours)
}

#[test]
fn after_many_new_links_a_peer_dials_once_per_pause_until_no_dial_succeeds() {
    let (mut cx, mut neighbours) = after_churn(3);
    let life = |ix: PeerIndex| if ix.0 <= 3 { PeerLiveness::Live } else { PeerLiveness::Suspect };
    // Columns: seconds since the previous row; number of dials. The pause is ten seconds.
    for (seconds, want) in [(9, 0..=0), (1, 1..=1), (9, 0..=0), (1, 1..=1), (30, 3..=8)] {
        cx.now += Duration::from_secs(seconds);
        neighbours.dial_missing(&mut cx, life);
        assert!(want.contains(&dialled_ports(&mut cx).len()), "at {:?}", cx.now);
    }
}

#[test]
fn unreachable_neighbours_do_not_take_all_throttled_dials() {
    let (mut cx, mut neighbours) = after_churn(3);
    let silent = cx.peers.all().skip(4).find(|ix| !neighbours.wanted().contains(ix)).unwrap();
    let life = |ix| if ix == silent { PeerLiveness::Suspect } else { PeerLiveness::Live };
    let is_dialled = |_| {
        cx.now += Duration::from_secs(20);
        (0..2).for_each(|_| neighbours.churn.on_link(&cx));
        neighbours.dial_missing(&mut cx, life);
        dialled_ports(&mut cx) == [silent.0 as u16]
    };
    assert!((0..500).any(is_dialled));
}

#[test]
fn a_peer_whose_working_links_lead_to_few_hosts_is_not_throttled() {
    for (live, is_one_host, want) in [(3, false, true), (2, false, false), (3, true, false)] {
        let (mut cx, neighbours) = after_churn(3);
        if is_one_host {
            let address = address(1);
            let host = address.ip();
            cx.links.values_mut().for_each(|link| (link.address, link.host) = (address, host));
        }
        let life = |ix: PeerIndex| if ix.0 <= live { PeerLiveness::Live } else { PeerLiveness::Suspect };
        assert_eq!(neighbours.is_throttled(&cx, life), want, "{live} live, one host: {is_one_host}");
    }
}

#[test]
fn a_throttled_peer_dials_found_addresses_only_of_unknown_peers() {
    let (mut cx, mut neighbours) = after_churn(3);
    let life = |ix: PeerIndex| if ix.0 <= 3 { PeerLiveness::Live } else { PeerLiveness::Suspect };
    neighbours.on_found(&mut cx, vec![address(9), address(99)], life);
    assert_eq!(dialled_ports(&mut cx), [99]);
}

#[test]
fn only_some_peers_of_a_large_mesh_dial_a_silent_one() {
    let mut cx = Context::for_test(63, 0);
    let neighbours = neighbours(&mut cx);
    let life = |ix: PeerIndex| if ix.0 == 1 { PeerLiveness::Gone } else { PeerLiveness::Live };
    let dials = (0..640).flat_map(|_| neighbours.choose_silent(&mut cx, life)).count();
    assert!((50..=110).contains(&dials), "{dials} dials in ten checks of 64 peers");
}

#[test]
fn while_the_dials_pause_other_links_replace_the_missing_neighbours() {
    let (mut cx, mut neighbours) = after_churn(39);
    let wanted = neighbours.wanted();
    cx.links.remove(wanted.first().unwrap());
    for (seconds, want) in [(0, wanted.len()), (60, wanted.len() - 1)] {
        cx.now += Duration::from_secs(seconds);
        neighbours.review_links(&mut cx);
        assert_eq!(cx.links.values().filter(|link| link.keep_ours).count(), want, "after {seconds} s");
    }
}
